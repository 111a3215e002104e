//! The report of `squall sweep`.

use super::args::SweepStrategy;
use super::exhaustive;
use super::github::Problem;
use super::junit::{TestCase, variant_test_cases};
use super::output::{
    coverage_gaps, has_denied_warning, has_unmet_expectations, lacks_expected_violation,
    sweep_exit_code,
};
use super::report::{self, NextCommand, Report, ReportOptions, variant_name};
use super::same_lines::{self, Lines};
use crate::host::console::OutputStyle;
use crate::host::exit::Exit;
use crate::output::formatting::{format_count, format_duration, format_number};
use crate::output::tally;
use crate::output::verdict::DENIED_VERDICT;
use serde_json::Value;
use squall_explore::sweep::{
    Finding, OutputDir, OutputDirError, StrategyKind, Summary, SweepStatus, VariantSummary,
};
use squall_explore::{Gap, Tally};

pub(super) struct SweepReport {
    /// Whether the summary combines shards, of which some may be missing.
    pub(super) is_merge: bool,
}

impl Report for SweepReport {
    fn conclude(&mut self, summary: &mut Summary, lines: &mut Lines) -> Exit {
        same_lines::gather(lines, &mut summary.groups);
        sweep_exit_code(summary)
    }

    fn format_text(
        &self,
        summary: &Summary,
        options: &ReportOptions<'_>,
        paint: OutputStyle,
    ) -> Vec<String> {
        let mut lines = vec![String::new(), format_verdict(summary, self.is_merge, paint)];
        if let [variant] = summary.lanes.as_slice() {
            let covered = exhaustive::describe_coverage(summary, variant);
            lines.extend(covered.iter().map(|line| format!("  {line}")));
        }
        lines.extend(report::format_groups(summary, options, paint));
        lines.extend(format_variants(summary, paint));
        let gaps = summary.lanes.iter().flat_map(|lane| printed_gaps(summary, lane));
        lines.extend(tally::format_gap_hint(&Vec::from_iter(gaps), paint));
        lines.extend(report::unshrunk_warning(summary, "raise --shrink-for"));
        lines
    }

    fn list_next_commands(
        &self,
        summary: &Summary,
        options: &ReportOptions<'_>,
        program: &str,
    ) -> Vec<NextCommand> {
        if is_plain_pass(summary) {
            let hint = "in Rust protocols, `--strategy portfolio` finds rare bugs sooner";
            return vec![NextCommand { label: "next", command: hint.to_string() }];
        }
        let has_passed = sweep_exit_code(summary) == Exit::Fine;
        let is_pairs = summary.swept.strategy == SweepStrategy::Pairs.name();
        report::list_failure_commands(summary, options, program, has_passed, &|_| is_pairs)
    }

    fn to_json(&self, summary: &Summary, options: &ReportOptions<'_>) -> Vec<Value> {
        let lanes = summary.lanes.iter().filter(|lane| !lane.tally.gaps().is_empty());
        let gaps =
            lanes.map(|lane| (variant_name(lane), tally::gaps_json(&coverage_gaps(summary, lane))));
        vec![report::summary_json(summary, gaps.collect(), options)]
    }

    fn list_test_cases(&self, summary: &Summary) -> Vec<TestCase> {
        summary.lanes.iter().flat_map(|lane| variant_test_cases(summary, lane)).collect()
    }

    fn list_problems<'a>(&self, summary: &'a Summary) -> Vec<Problem<'a>> {
        let mut problems = Vec::new();
        for lane in &summary.lanes {
            problems.extend(coverage_gaps(summary, lane).into_iter().map(|gap| Problem {
                scenario: &lane.scenario,
                is_failure: gap.is_failure(),
                heading: gap.heading(),
                message: gap.message(),
                summary: gap.problem,
            }));
        }
        problems
    }

    fn write_summary(&self, summary: &Summary, dir: &OutputDir) -> Result<(), OutputDirError> {
        dir.write_summary(summary)
    }
}

fn format_variants(summary: &Summary, paint: OutputStyle) -> Vec<String> {
    match summary.lanes.as_slice() {
        [variant] => [
            format_coverage_rows(&variant.tally, paint),
            tally::format_gaps(&printed_gaps(summary, variant), paint),
        ]
        .concat(),
        variants => {
            let width = variants
                .iter()
                .map(|variant| variant_name(variant).chars().count())
                .max()
                .unwrap_or(0);
            let lines = |variant: &VariantSummary| {
                let gaps = tally::format_gaps(&printed_gaps(summary, variant), paint)
                    .into_iter()
                    .map(|line| format!("  {line}"));
                let covered = exhaustive::describe_coverage(summary, variant)
                    .into_iter()
                    .map(|line| format!("    {line}"));
                let head = format_variant_line(summary, variant, width, paint);
                std::iter::once(head).chain(covered).chain(gaps)
            };
            variants.iter().flat_map(lines).collect()
        }
    }
}

fn format_verdict(summary: &Summary, is_merge: bool, paint: OutputStyle) -> String {
    let total: u64 = summary.lanes.iter().map(|variant| variant.tally.runs).sum();
    let total = format_count(total, "run");
    let new_groups: Vec<&Finding> =
        summary.groups.iter().filter(|group| group.is_new_failure()).collect();
    let expected: u64 = summary.lanes.iter().map(|variant| variant.tally.as_expected).sum();
    let missing_violations =
        summary.lanes.iter().filter(|variant| variant.tally.lacks_expected_violation()).count();
    let head = match sweep_exit_code(summary) {
        _ if !new_groups.is_empty() => {
            let groups = format_count(new_groups.len() as u64, "group");
            let runs = new_groups.iter().map(|group| group.runs).sum::<u64>();
            let head = paint.failure(&format!("{groups} of failures"));
            let resumed = match new_groups.iter().filter(|group| group.runs == 0).count() {
                0 => String::new(),
                count => format!("; {count} found only by a killed sweep"),
            };
            format!("{head} in {} of {total}{resumed}", format_number(runs))
        }
        Exit::Undecided => format!("{}: {total}", paint.warning("undecided")),
        Exit::Fine if missing_violations > 0 => {
            let head = paint.warning("passed without the expected violation");
            format!("{head}: {total}; `squall merge` fails unless another shard has it")
        }
        Exit::Fine if expected > 0 => {
            let head = paint.success("VIOLATED as expected");
            format!("{head}: in {} of {total}", format_number(expected))
        }
        Exit::Fine => format!("{}: {total}", paint.success("passed")),
        _ if !summary.lanes.iter().any(|variant| has_unmet_expectations(summary, variant)) => {
            format!("{}: {total}", paint.failure(DENIED_VERDICT))
        }
        _ if missing_violations > 0 => {
            let scope = match summary.lanes.len() {
                1 => String::new(),
                variants => format!(
                    " in {missing_violations} of {}",
                    format_count(variants as u64, "scenario")
                ),
            };
            let head = paint.failure(&format!("the expected violation did not occur{scope}"));
            format!("{head}: {total}")
        }
        _ => format!("{}: {total}", paint.failure("passed, but vacuous")),
    };
    match summary.state {
        SweepStatus::Interrupted if is_merge => format!("{}, {head}", paint.warning("incomplete")),
        SweepStatus::Interrupted => format!("{}, {head}", paint.warning("interrupted")),
        SweepStatus::Running | SweepStatus::Finished => head,
    }
}

fn format_coverage_rows(tally: &Tally, paint: OutputStyle) -> Vec<String> {
    let rows = tally::format_rows(tally, tally::coverage_rows(tally), paint);
    std::iter::once(String::new()).chain(rows).collect()
}

fn printed_gaps(summary: &Summary, variant: &VariantSummary) -> Vec<Gap> {
    let mut new_groups = summary.groups.iter().filter(|group| group.is_new_failure());
    let has_failed = variant.tally.passed < variant.tally.runs;
    tally::select_gaps(
        &variant.tally,
        coverage_gaps(summary, variant),
        has_failed && new_groups.any(|group| group.scenario == variant.scenario),
    )
}

/// Formats the one-line result of a variant in a sweep over several variants.
fn format_variant_line(
    summary: &Summary,
    variant: &VariantSummary,
    width: usize,
    paint: OutputStyle,
) -> String {
    let tally = &variant.tally;
    let runs = format_count(tally.runs, "run");
    let failed = tally.runs - tally.passed - tally.as_expected;
    let head = match () {
        () if tally.runs == 0 => paint.warning("not run"),
        () if failed > 0 => paint.failure(&format!("{} failed", format_number(failed))),
        () if tally.is_cut_short() => paint.warning("undecided"),
        () if lacks_expected_violation(summary, variant) => {
            paint.failure("the expected violation did not occur")
        }
        () if has_unmet_expectations(summary, variant) => paint.failure("vacuous"),
        () if has_denied_warning(summary, variant) => paint.failure(DENIED_VERDICT),
        () if tally.as_expected > 0 => {
            paint.success(&format!("VIOLATED as expected in {}", format_number(tally.as_expected)))
        }
        () => paint.success("passed"),
    };
    let elapsed = match tally.wall_ns {
        0 => String::new(),
        wall => format!(" in {}", format_duration(wall)),
    };
    format!("  {:<width$}  {head}, {runs}{elapsed}", variant_name(variant))
}

/// Returns true if the sweep used the uniform strategy and passed without any finding.
fn is_plain_pass(summary: &Summary) -> bool {
    summary.swept.strategy == StrategyKind::Uniform.name()
        && summary.groups.is_empty()
        && sweep_exit_code(summary) == Exit::Fine
}
