//! Formats the summary of a test, and the details that `--verbose` adds.

use crate::commands::sweep::pairs::{format_facts, format_notes, format_screened};
use crate::host::console::OutputStyle;
use crate::host::exit::Exit;
use crate::ops::test_result::{Notice, Severity, TestResult, describe_impact};
use crate::output::formatting::{format_count, format_number, to_single_line};
use crate::output::observations::{format_unreached, format_unresolved_names};
use crate::output::table::{format_paragraph, format_row};
use crate::output::verdict::format_warning_hint;
use squall_engine::scenario::Waiver;
use squall_experiments::{Count, CoveredPass};
use squall_explore::Tally;
use squall_explore::sweep::Summary;
use std::collections::{BTreeMap, BTreeSet};

type Notes = BTreeMap<String, BTreeSet<String>>;

/// How many masked fields the report names.
const MASKED_MAX: usize = 12;

/// `is_planned` is false if other passes can still add to this one.
fn format_pass(
    label: &str,
    pass: CoveredPass,
    is_planned: bool,
    paint: OutputStyle,
) -> Vec<String> {
    if pass.runs.done == 0 {
        return Vec::new();
    }
    let format = |count: Count, noun| {
        format!("{} of {}", format_number(count.done), format_count(count.planned, noun))
    };
    let is_complete = is_planned && pass.runs.done == pass.runs.planned;
    let mut parts = vec![
        if is_complete { "complete" } else { "incomplete" }.to_string(),
        format!("{} of operations", format(pass.pairs, "pair")),
        format!("{} for a fault", format(pass.places, "place")),
    ];
    if pass.pairs.planned + pass.places.planned == 0 {
        parts.truncate(1);
    }
    parts.extend((pass.outages.planned > 0).then(|| format(pass.outages, "outage")));
    // A pair or a place counts after its first run, but can have several.
    let counts = [pass.pairs, pass.places, pass.outages];
    if pass.runs.done < pass.runs.planned && counts.iter().all(|count| count.done == count.planned)
    {
        parts.push(format!("only {}", format(pass.runs, "run")));
    }
    format_row(label, &parts, paint)
}

fn is_about_writes(notice: &Notice) -> bool {
    notice.code.as_deref() == Some(Waiver::FailingWrites.name())
}

impl TestResult {
    /// Formats the writes that do not work. They precede the findings, which say nothing of them.
    fn format_failing_writes(&self, paint: OutputStyle) -> Vec<String> {
        let mut lines = Vec::new();
        for notice in self.notices.iter().filter(|notice| is_about_writes(notice)) {
            lines.extend(format_paragraph(notice.severity.name(), &notice.message, paint));
        }
        if !lines.is_empty() {
            let hint =
                "put curl commands that work into a script for --api; --verbose shows the errors";
            lines.extend(format_paragraph("hint", hint, paint));
        }
        lines
    }

    /// Replaces the names in lists of experiments, such as `Create+Create-2`, by their labels.
    fn label_notes(&self, notes: &Notes) -> Notes {
        let label = |names: &String| {
            Vec::from_iter(names.split('+').map(|name| self.label(name))).join("+")
        };
        notes
            .iter()
            .map(|(note, names)| (note.clone(), names.iter().map(label).collect()))
            .collect()
    }

    fn format_headline(&self, exit: u8, paint: OutputStyle) -> Vec<String> {
        let is_whole = self.notices.is_empty() && self.warnings.iter().all(|warning| warning.known);
        let color = if exit == Exit::Violated.code() {
            OutputStyle::failure
        } else if exit == Exit::Fine.code() && is_whole {
            OutputStyle::success
        } else {
            OutputStyle::warning
        };
        paint.wrap_line(&self.headline).iter().map(|line| color(paint, line)).collect()
    }

    pub(super) fn format_dependencies(&self, paint: OutputStyle) -> Vec<String> {
        let (mut texts, mut unmeasured) = (Vec::new(), Vec::new());
        for (name, dependency) in &self.coverage.dependencies {
            if dependency.outage.is_some() {
                texts.push(format!("{name}: {}", describe_impact(dependency).join("; ")));
            } else {
                unmeasured.push(name.as_str());
            }
        }
        texts.extend(
            (!unmeasured.is_empty()).then(|| format!("not measured: {}", unmeasured.join(", "))),
        );
        let mut label = "when down";
        texts
            .iter()
            .flat_map(|text| format_paragraph(std::mem::take(&mut label), text, paint))
            .collect()
    }

    /// Formats the verdict, a line for each finding, and whatever limits the meaning of a pass.
    pub(super) fn format_summary(&self, summary: &Summary, paint: OutputStyle) -> Vec<String> {
        let mut lines = self.format_headline(summary.exit, paint);
        lines.extend(self.format_failing_writes(paint));
        let mut all = self.list_numbered(summary);
        all.sort_by_key(|numbered| (numbered.finding.known, numbered.heading.is_warning));
        lines.extend(all.iter().map(|numbered| numbered.format_line(paint)));
        lines.push(String::new());
        lines.extend(format_pass("first pass", self.coverage.first_pass, true, paint));
        let untested =
            self.coverage.operations.iter().filter(|(_, operation)| operation.is_untested);
        let untested = BTreeSet::from_iter(untested.map(|(name, _)| self.label(name)));
        if !untested.is_empty() {
            let note = "no read and no SQL statement shows an effect".to_string();
            lines.extend(format_notes("untested", &[(note, untested)].into(), paint));
        }
        for limit in &self.limits {
            lines.extend(format_paragraph("untested", &to_single_line(limit), paint));
        }
        let mut all = Tally::default();
        summary.lanes.iter().for_each(|lane| all.merge(&lane.tally));
        let totals = all.observations();
        lines.extend(format_unreached(&totals, paint));
        lines.extend(format_unresolved_names(&totals, paint));
        // The first notices have the whole messages of the unconfirmed violations.
        let unconfirmed = self.list_unconfirmed().count();
        if unconfirmed > 0 {
            let advice = "the next test first waits to see whether the unconfirmed violations end; \
                          raise --for if that is too short";
            lines.extend(format_paragraph(Severity::Undecided.name(), advice, paint));
        }
        for notice in
            self.notices.iter().skip(unconfirmed).filter(|notice| !is_about_writes(notice))
        {
            lines.extend(format_paragraph(notice.severity.name(), &notice.message, paint));
        }
        if self.coverage.operations.is_empty() && !self.is_trial_unfinished {
            let hint = "to find races and lost writes, add --api with OpenAPI, .proto, HAR or a \
                        curl script, or declare `config.operations`; see `squall help guide setup`";
            lines.extend(format_paragraph("hint", hint, paint));
        }
        lines
    }

    /// Formats what only `--verbose` shows.
    pub(super) fn format_details(&self, summary: &Summary, paint: OutputStyle) -> Vec<String> {
        let mut lines = Vec::new();
        lines.extend(format_pass(
            "later",
            self.coverage.later_passes,
            self.coverage.is_surveyed,
            paint,
        ));
        let mut tried = Vec::new();
        for (kind, count) in &self.coverage.experiments {
            let (done, planned) = (format_number(count.done), format_number(count.planned));
            tried.push(format!("{done} of {planned} {}", kind.replace('_', " ")));
        }
        if self.coverage.earlier > 0 {
            tried.push(format!(
                "{} of these in earlier tests",
                format_number(self.coverage.earlier)
            ));
        }
        lines.extend(format_row("tried", &tried, paint));
        lines.extend(format_screened(self.coverage.screened, paint));
        lines.extend(format_facts(&(&self.notes - &self.limits), paint));
        lines.extend(format_notes("excused", &self.label_notes(&self.excused), paint));
        lines.extend(format_notes("failed", &self.label_notes(&self.failed), paint));
        let masked =
            summary.lanes.iter().flat_map(|own| own.tally.observations().rows.masked_fields);
        let mut masked = Vec::from_iter(masked);
        if masked.len() > MASKED_MAX {
            let more = masked.drain(MASKED_MAX..).count();
            masked.push(format!("{more} more in --json"));
        }
        lines.extend(format_row("masked", &masked, paint));
        if self.notices.iter().any(|notice| notice.code.is_some()) {
            lines.extend(format_warning_hint(paint));
        }
        if self.has_experiments && summary.groups.iter().any(|own| own.is_new_failure()) {
            lines.extend(format_paragraph("hint", super::super::pairs::IGNORE_HINT, paint));
        }
        lines
    }
}
