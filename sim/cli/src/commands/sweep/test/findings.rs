//! Numbers the findings of a test in the order of their discovery, and formats them.

use super::titles::find_title;
use crate::commands::sweep::report::plan_file_path;
use crate::commands::sweep::same_lines::{self, Lines};
use crate::host::console::OutputStyle;
use crate::ops::test_result::{Heading, TestResult, warning_file};
use crate::output::formatting::{shell_quote_path, to_single_line};
use squall_explore::RunVerdict;
use squall_explore::sweep::{Finding, Summary};
use squall_explore::text::truncate_end;

/// A finding with its number, which is also its position in [`TestResult::headings`].
#[derive(Clone, Copy)]
pub(super) struct Numbered<'a> {
    pub(super) number: usize,
    pub(super) heading: &'a Heading,
    pub(super) finding: &'a Finding,
}

impl Heading {
    /// Returns the heading of a finding about which only its summary is known.
    pub(super) fn new(finding: &Finding, is_warning: bool) -> Heading {
        let is_undecided =
            matches!(finding.judgement, RunVerdict::Undecided | RunVerdict::OutOfSteps);
        let title = if is_undecided { "No verdict" } else { find_title(&finding.signature) };
        Heading {
            stem: finding.stem.clone(),
            signature: finding.signature.clone(),
            is_warning,
            title: title.to_string(),
            caption: finding.cause.clone().unwrap_or_default(),
        }
    }
}

impl Numbered<'_> {
    pub(super) fn repro_path(self, out: &str) -> String {
        if self.heading.is_warning {
            format!("{}/{}", out.trim_end_matches('/'), warning_file(self.finding))
        } else {
            plan_file_path(self.finding, out)
        }
    }

    fn level(self) -> &'static str {
        match (self.heading.is_warning, self.finding.known) {
            (true, true) => "known warning",
            (true, false) => "warning",
            (false, true) => "known",
            _ if self.finding.judgement == RunVerdict::AsExpected => "expected",
            _ if self.finding.judgement == RunVerdict::Otherwise => "unexpected",
            _ if self.finding.judgement == RunVerdict::Violated => "failure",
            _ => "undecided",
        }
    }

    fn paint_level(self, text: &str, paint: OutputStyle) -> String {
        if !self.finding.is_new_failure() {
            paint.dim(text)
        } else if self.heading.is_warning {
            paint.warning(text)
        } else {
            paint.failure(text)
        }
    }

    /// Formats the line that the summary has for the finding.
    pub(super) fn format_line(self, paint: OutputStyle) -> String {
        let Heading { title, caption, .. } = self.heading;
        let (number, level) = (self.number, self.level());
        let separator = if caption.is_empty() { "" } else { ": " };
        let text = to_single_line(&format!("{title}{separator}{caption}"));
        let text = truncate_end(&text, paint.max_width().saturating_sub(level.len() + 7));
        format!("{number:>3}  {}  {text}", self.paint_level(level, paint))
    }

    /// Formats the finding with its message, or in short if one of those `before` it explains it.
    pub(super) fn format_whole(
        self,
        before: &[Numbered<'_>],
        lines: &Lines,
        out: &str,
        paint: OutputStyle,
    ) -> Vec<String> {
        let Finding { signature, sentence, .. } = self.finding;
        let name = format!("{} {}: {}", self.level(), self.number, self.heading.title);
        let code = paint.dim(&format!("[{signature}]"));
        let mut block = vec![String::new(), format!("{} {code}", self.paint_level(&name, paint))];
        let earlier = Vec::from_iter(before.iter().map(|other| other.finding));
        if let Some((place, index)) = same_lines::find_repeated(lines, &earlier, self.finding) {
            let text = format!("{}, {place} as {}.", self.heading.caption, before[index].number);
            block.extend(paint.wrap_finding(&text, 2));
        } else if self.finding.judgement == RunVerdict::Undecided {
            // The report of a hang has a stack and advice, whose lines must stay as they are.
            block.extend(sentence.lines().map(|line| format!("  {line}")));
        } else {
            block.extend(sentence.lines().flat_map(|line| paint.wrap_finding(line, 2)));
        }
        block.push(format!("  {}", paint.dim(&shell_quote_path(&self.repro_path(out)))));
        block
    }
}

impl TestResult {
    /// Gives each finding a heading. Shrinking renames the failure of a seed, which then takes over
    /// the number of one with its signature.
    pub(super) fn number_findings(&mut self, summary: &Summary) {
        let failures = summary.groups.iter().map(|group| Heading::new(group, false));
        let warnings = self.warnings.iter().map(|warning| Heading::new(warning, true));
        let all = Vec::from_iter(failures.chain(warnings));
        for new in &all {
            if self.headings.iter().any(|heading| heading.stem == new.stem) {
                continue;
            }
            let is_renamed = |heading: &&mut Heading| {
                heading.signature == new.signature
                    && all.iter().all(|other| other.stem != heading.stem)
            };
            match self.headings.iter_mut().find(is_renamed) {
                Some(renamed) => renamed.stem.clone_from(&new.stem),
                None => self.headings.push(new.clone()),
            }
        }
    }

    /// Formats the violations that may still recover. They have neither a number nor a repro.
    pub(super) fn format_unconfirmed(&self, paint: OutputStyle) -> Vec<String> {
        let mut lines = Vec::new();
        for Finding { signature, sentence, .. } in self.list_unconfirmed() {
            let name = paint.warning(&format!("unconfirmed: {}", find_title(signature)));
            lines.extend([
                String::new(),
                format!("{name} {}", paint.dim(&format!("[{signature}]"))),
            ]);
            lines.extend(paint.wrap_finding(sentence, 2));
        }
        lines
    }

    /// Returns the findings in the order of their numbers.
    pub(super) fn list_numbered<'a>(&'a self, summary: &'a Summary) -> Vec<Numbered<'a>> {
        let to_numbered = |(number, heading): (usize, &'a Heading)| {
            let all = if heading.is_warning { &self.warnings } else { &summary.groups };
            let finding = all.iter().find(|finding| finding.stem == heading.stem)?;
            Some(Numbered { number, heading, finding })
        };
        (1..).zip(&self.headings).filter_map(to_numbered).collect()
    }
}
