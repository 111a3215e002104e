//! Prints the final report of a sweep, as text or JSON.

use super::args::{SweepArgs, SweepStrategy};
use super::code_coverage::CoverageSummary;
use super::exhaustive;
use super::output::{
    coverage_gaps, has_denied_warning, has_unmet_expectations, lacks_expected_violation,
    sweep_exit_code,
};
use super::same_lines::{self, Lines};
use super::shrinking::Variants;
use super::test::Test;
use crate::host::console::{Console, OutputStyle};
use crate::host::exit::{CliError, Exit};
use crate::ops::test_result::TestResult;
use crate::options::LimitArgs;
use crate::output::formatting::{
    format_count, format_duration, format_number, shell_quote, shell_quote_path,
};
use crate::output::json::{VERSION, with_crashes};
use crate::output::observations::with_observations;
use crate::output::shrink_summary::{format_changed_settings, format_obstacles};
use crate::output::tally;
use crate::output::verdict::DENIED_VERDICT;
use serde_json::{Value, json};
use squall_engine::sim::CrashLosses;
use squall_explore::Gap;
use squall_explore::shrink::Obstacle;
use squall_explore::sweep::{
    Finding, ShrinkSummary, StrategyKind, Summary, SweepStatus, VariantSummary,
};
use squall_explore::{RunVerdict, Tally};
use std::collections::BTreeMap;
use std::path::Path;

/// Maximum number of failure groups for which a rerun command is printed.
const MAX_RERUN_COMMANDS: usize = 3;

/// Options for printing the final report of a sweep.
pub(super) struct ReportOptions<'a> {
    /// Path of the sweep's output directory.
    pub(super) out: &'a str,
    pub(super) json: bool,
    /// Whether the summary combines shards, of which some may be missing.
    pub(super) is_merge: bool,
    /// The full command line that repeats the sweep.
    pub(super) command: String,
    /// The sweep's `--isolate` and `--handler-timeout`, which its runs need again.
    pub(super) limit: Option<&'a LimitArgs>,
    /// The reasons why each group's run is no smaller, indexed by the group's file stem.
    pub(super) obstacles: BTreeMap<String, Vec<Obstacle>>,
    /// The number of faults in each shrunk run, including dropped messages, by file stem.
    pub(super) faults: BTreeMap<String, u64>,
    pub(super) variants: Variants,
    pub(super) lines: Lines,
    /// The result, if the sweep is that of `squall test`.
    pub(super) test: Option<TestResult>,
}

impl<'a> ReportOptions<'a> {
    /// Returns the options of a sweep that has no results yet.
    pub(super) fn new(options: &'a SweepArgs, test: Option<&Test>, program: &str) -> Self {
        ReportOptions {
            out: &options.out,
            json: options.json,
            is_merge: false,
            command: test
                .map_or_else(|| options.format_rerun_command(program), |own| own.command.clone()),
            limit: Some(&options.limit),
            obstacles: BTreeMap::new(),
            faults: BTreeMap::new(),
            variants: Variants::new(),
            lines: Lines::new(),
            test: None,
        }
    }

    /// Orders the findings by their source lines, and stores those in the result of a test.
    pub(super) fn gather_same_lines(&mut self, summary: &mut Summary) {
        if let Some(test) = &mut self.test {
            test.lines.append(&mut self.lines);
            self.lines.clone_from(&test.lines);
            same_lines::gather(&self.lines, &mut test.warnings);
        }
        same_lines::gather(&self.lines, &mut summary.groups);
    }

    fn variants_of(&self, group: &Finding) -> impl Iterator<Item = &Finding> {
        self.variants.get(&group.stem).into_iter().flatten()
    }
}

pub(super) fn print_sweep_report(
    summary: &Summary,
    coverage: Option<&CoverageSummary>,
    options: &ReportOptions<'_>,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    for warning in baseline_warnings(summary) {
        console.eprint_line(&format!("squall: warning: {warning}"));
    }
    for problem in coverage.iter().flat_map(|coverage| &coverage.problems) {
        console.eprint_line(&format!("squall: warning: incomplete code coverage: {problem}"));
    }
    if options.json {
        return print_json(summary, coverage, options, console);
    }
    let paint = console.paint;
    let mut lines = match &options.test {
        Some(test) => vec![test.format_headline(summary.exit, paint)],
        None => vec![String::new(), format_verdict(summary, options.is_merge, paint)],
    };
    if let [variant] = summary.lanes.as_slice() {
        let covered = exhaustive::describe_coverage(summary, variant);
        lines.extend(covered.iter().map(|line| format!("  {line}")));
    }
    for (index, group) in summary.groups.iter().enumerate() {
        let (before, file) =
            (Vec::from_iter(&summary.groups[..index]), plan_file_path(group, options.out));
        if let Some(short) =
            same_lines::format_repeated(&options.lines, &before, (group, &file), paint)
        {
            lines.extend(short);
            continue;
        }
        lines.extend(format_group(index, group, options.faults.get(&group.stem).copied(), paint));
        for variant in options.variants_of(group) {
            let (runs, file) =
                (format_count(variant.runs, "run"), plan_file_path(variant, options.out));
            lines.push(paint.dim(&format!("     variant: {} in {runs},", variant.signature)));
            lines.push(paint.dim(&format!("       {}", shell_quote_path(&file))));
        }
        let obstacles = options.obstacles.get(&group.stem).map_or(&[][..], Vec::as_slice);
        lines.extend(format_obstacles(obstacles, 5, paint).iter().map(|line| paint.dim(line)));
    }
    if let Some(test) = &options.test {
        lines.extend(test.format_details(summary, options.out, paint));
    } else {
        lines.extend(format_variants(summary, paint));
        let gaps: Vec<Gap> =
            summary.lanes.iter().flat_map(|it| printed_gaps(summary, it)).collect();
        lines.extend(tally::format_gap_hint(&gaps, paint));
    }
    lines.extend(unshrunk_warning(summary, options));
    lines.extend(coverage.map(|coverage| coverage.format(options.out)).unwrap_or_default());
    lines.extend(format_next_commands(summary, options, console));
    lines.iter().try_for_each(|line| console.print_line(line))
}

fn print_json(
    summary: &Summary,
    coverage: Option<&CoverageSummary>,
    options: &ReportOptions<'_>,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    for group in &summary.groups {
        console.print_line(&group_json(summary, group, options, console).to_string())?;
    }
    for line in summary.lanes.iter().filter_map(|variant| exhaustive_json(summary, variant)) {
        console.print_line(&line.to_string())?;
    }
    if let Some(coverage) = coverage {
        console.print_line(&coverage.to_json().to_string())?;
    }
    if let Some(test) = &options.test {
        let mut line = json!(test);
        line["version"] = VERSION.into();
        line["kind"] = "test".into();
        console.print_line(&line.to_string())?;
    }
    console.print_line(&summary_json(summary, options).to_string())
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

/// Returns true if the group matches the baseline only by its signature.
fn is_known_by_signature(group: &Finding) -> bool {
    group.known && group.cause.is_none() && group.fingerprint().is_none()
}

/// Returns a warning for each violation that matches the baseline but may still be a new bug.
pub(super) fn baseline_warnings(summary: &Summary) -> Vec<String> {
    let is_unsure = |group: &&Finding| {
        matches!(group.judgement, RunVerdict::Violated | RunVerdict::Otherwise)
            && is_known_by_signature(group)
    };
    let format_warning = |group: &Finding| {
        format!(
            "{}: `{}` counts as known, but may be a new bug: it was not shrunk to the end, so only \
             its signature was compared with the baseline",
            group.scenario, group.signature
        )
    };
    summary.groups.iter().filter(is_unsure).map(format_warning).collect()
}

/// Formats a failure group: its signature, scenario, run count, message and shortest run.
fn format_group(
    index: usize,
    group: &Finding,
    faults: Option<u64>,
    paint: OutputStyle,
) -> Vec<String> {
    let note = match group.judgement {
        _ if is_known_by_signature(group) => ", known by its signature",
        _ if group.known => ", known",
        RunVerdict::AsExpected => ", as expected",
        RunVerdict::Otherwise => ", but another violation was expected",
        RunVerdict::Violated | RunVerdict::Undecided | RunVerdict::OutOfSteps => "",
        RunVerdict::Passed | RunVerdict::NotCome => {
            unreachable!("a run that passed is in no group")
        }
    };
    let signature = match group.is_new_failure() {
        true => paint.failure(&group.signature),
        false => paint.success(&group.signature),
    };
    let runs = match group.runs {
        0 => "resumed".to_string(),
        runs => format_count(runs, "run"),
    };
    let scenario = &group.scenario;
    let mut lines = vec![format!("{:>3}  {signature}{note} · {scenario} · {runs}", index + 1)];
    match group.sentence.split_once('\n') {
        // The report of a hang has a stack and advice, whose lines must stay as they are.
        Some((first, rest)) if group.judgement == RunVerdict::Undecided => {
            lines.extend(paint.wrap_message(first, 5));
            lines.extend(rest.lines().map(|line| format!("     {line}")));
        }
        _ => lines.extend(paint.wrap_message(&group.sentence, 5)),
    }
    lines.push(format!("     {}", paint.dim(&describe_shortest_run(group, faults))));
    if let Some(shrunk) = &group.shrunk {
        let is_smaller = shrunk.after.is_smaller_than(&shrunk.before);
        let changed = format_changed_settings(&shrunk.changed, is_smaller, 5, paint);
        lines.extend(changed.iter().map(|line| paint.dim(line)));
    }
    lines
}

/// Describes a group's shortest run and the result of shrinking it.
fn describe_shortest_run(group: &Finding, faults: Option<u64>) -> String {
    let Some(shrunk) = &group.shrunk else {
        return format!(
            "shortest run: seed {}, {}",
            group.seed,
            format_count(group.events, "event")
        );
    };
    let ShrinkSummary { before, after, alike: same_cause_runs, of: shrunk_runs, complete, .. } =
        shrunk;
    let shrink_note = match (shrunk.fingerprint, complete) {
        (None, _) if !after.is_smaller_than(before) => String::new(),
        (None, _) => " before time ran out".to_string(),
        (Some(_), false) => ", may not be minimal".to_string(),
        (Some(_), true) => String::new(),
    };
    let others = match group.runs.saturating_sub(*same_cause_runs) {
        0 => String::new(),
        others => format!("; {} may have the same cause", format_count(others, "other run")),
    };
    let cause_note = match same_cause_runs < shrunk_runs {
        true => format!("; {same_cause_runs} of {shrunk_runs} shrunk runs have this cause{others}"),
        false => String::new(),
    };
    format!(
        "seed {}, {}, {}, {}{shrink_note}{cause_note}",
        group.seed,
        after.describe_reduction(before),
        format_count(faults.unwrap_or(after.faults), "fault"),
        format_count(after.operations, "operation"),
    )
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

/// Returns a warning if shrinking stopped early.
fn unshrunk_warning(summary: &Summary, options: &ReportOptions<'_>) -> Option<String> {
    let remaining = format_count(summary.unshrunk, "run");
    let hint = match summary.state {
        SweepStatus::Interrupted => "",
        _ if options.test.is_some() => "; `squall shrink REPRO` continues",
        SweepStatus::Running | SweepStatus::Finished => "; raise --shrink-for",
    };
    (summary.unshrunk > 0).then(|| format!("  no time to shrink {remaining} fully{hint}"))
}

fn variant_name(variant: &VariantSummary) -> String {
    let cell: String = variant.cell.iter().map(|(key, value)| format!(" {key}={value}")).collect();
    format!("{}{cell}", variant.scenario)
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

/// Formats the suggested follow-up commands for rerunning, replaying, shrinking or explaining a
/// failure.
fn format_next_commands(
    summary: &Summary,
    options: &ReportOptions<'_>,
    console: &Console<'_>,
) -> Vec<String> {
    let groups = summary.groups.iter().filter(|group| group.is_new_failure() || !group.known);
    let mut commands: Vec<String> = groups
        .clone()
        .take(MAX_RERUN_COMMANDS)
        .map(|group| format_rerun_command(summary, group, options, &console.program))
        .collect();
    let has_passed = match options.test {
        Some(_) => summary.exit == Exit::Fine.code(),
        None => sweep_exit_code(summary) == Exit::Fine,
    };
    if !summary.groups.iter().any(Finding::is_new_failure) && !has_passed {
        commands.push(options.command.clone());
    }
    let line = |name: &str, command: &str| {
        format!("{}{command}", console.paint.bold(&format!("{name:<8}")))
    };
    let mut lines: Vec<String> = commands.iter().map(|command| line("again", command)).collect();
    let has_plan_file = |group: &&Finding| Path::new(&plan_file_path(group, options.out)).is_file();
    if let Some(first) = groups.clone().next().filter(has_plan_file) {
        let (program, file) =
            (&console.program, shell_quote_path(&plan_file_path(first, options.out)));
        let flags = options.limit.map(LimitArgs::format_flags).unwrap_or_default();
        lines.push(line("watch", &format!("{program} replay {file}{flags}")));
        // A run without a verdict has no violation to shrink or explain.
        if !matches!(first.judgement, RunVerdict::Undecided | RunVerdict::OutOfSteps) {
            let is_pairs = summary.swept.strategy == SweepStrategy::Pairs.name();
            let (name, verb) = if is_pairs || options.test.is_some() && first.shrunk.is_none() {
                ("fixed?", "verify")
            } else if first.shrunk.is_some() {
                ("why", "explain")
            } else {
                ("smaller", "shrink")
            };
            if verb == "verify" {
                lines.push(line(
                    "issue",
                    &format!("{program} export {file} --format markdown{flags}"),
                ));
            }
            lines.push(line(name, &format!("{program} {verb} {file}{flags}")));
        }
        let dir = shell_quote_path(options.out);
        lines.push(line("triage", &format!("{program} replay {dir}{flags}")));
        lines.push(line("report", &format!("{program} report {dir}{flags}")));
    }
    if lines.is_empty() && options.test.is_some() {
        let dir = shell_quote_path(options.out);
        lines.push(line("report", &format!("{} report {dir}", console.program)));
    } else if lines.is_empty() && is_plain_pass(summary) {
        lines
            .push(line("next", "in Rust protocols, `--strategy portfolio` finds rare bugs sooner"));
    }
    let blank = (!lines.is_empty()).then(String::new);
    blank.into_iter().chain(lines).collect()
}

/// Returns true if the sweep used the uniform strategy and passed without any finding.
fn is_plain_pass(summary: &Summary) -> bool {
    summary.swept.strategy == StrategyKind::Uniform.name()
        && summary.groups.is_empty()
        && sweep_exit_code(summary) == Exit::Fine
}

/// Returns the command that repeats a group's shortest run. The command uses the plan file if it
/// exists, and otherwise the scenario and seed.
pub(super) fn format_rerun_command(
    summary: &Summary,
    group: &Finding,
    options: &ReportOptions<'_>,
    program: &str,
) -> String {
    let file = plan_file_path(group, options.out);
    let flags = options.limit.map(LimitArgs::format_flags).unwrap_or_default();
    if Path::new(&file).is_file() {
        return format!("{program} run {}{flags}", shell_quote_path(&file));
    }
    let varied = group.varied.iter().map(|(key, value)| format!("{key}={value}"));
    let sets = summary.swept.sets.iter().cloned().chain(varied);
    let sets: String = sets.map(|set| format!(" --set {}", shell_quote(&set))).collect();
    format!(
        "{program} run {} --seed {}{sets}{flags}",
        shell_quote_path(&group.scenario),
        group.seed
    )
}

/// Returns the path of a failure group's plan file.
pub(super) fn plan_file_path(group: &Finding, out: &str) -> String {
    format!("{}/{}.json", out.trim_end_matches('/'), group.stem)
}

fn group_json(
    summary: &Summary,
    group: &Finding,
    options: &ReportOptions<'_>,
    console: &Console<'_>,
) -> Value {
    let variant_json = |variant: &Finding| {
        json!({
            "signature": variant.signature,
            "fingerprint": variant.fingerprint(),
            "runs": variant.runs,
            "file": plan_file_path(variant, options.out),
        })
    };
    json!({
        "version": VERSION,
        "kind": "group",
        "variants": options.variants_of(group).map(variant_json).collect::<Vec<Value>>(),
        "scenario": group.scenario,
        "signature": group.signature,
        "cause": group.cause,
        "expected": group.judgement == RunVerdict::AsExpected,
        "known": group.known,
        "runs": group.runs,
        "seed": group.seed.to_string(),
        "varied": group.varied.iter().cloned().collect::<BTreeMap<_, _>>(),
        "events": group.events,
        "sentence": group.sentence,
        "lines": options.lines.get(&group.stem).map_or(&[][..], Vec::as_slice),
        "file": plan_file_path(group, options.out),
        "shrunk": group.shrunk,
        "again": format_rerun_command(summary, group, options, &console.program),
    })
}

fn exhaustive_json(summary: &Summary, variant: &VariantSummary) -> Option<Value> {
    let covered = variant.tally.bounded()?;
    Some(json!({
        "version": VERSION,
        "kind": "exhaustive",
        "scenario": variant.scenario,
        "cell": variant.cell.iter().cloned().collect::<BTreeMap<_, _>>(),
        "all_shards": exhaustive::has_all_shards(summary),
        "covered": covered,
    }))
}

fn summary_json(summary: &Summary, options: &ReportOptions<'_>) -> Value {
    let sum = |field: fn(&Tally) -> u64| -> u64 {
        summary.lanes.iter().map(|variant| field(&variant.tally)).fold(0, u64::saturating_add)
    };
    // A test has its gaps in its own line.
    let lanes = if options.test.is_some() { &[] } else { &summary.lanes[..] };
    let gaps = lanes.iter().filter(|variant| !variant.tally.gaps().is_empty());
    let gaps: serde_json::Map<String, Value> = gaps
        .map(|variant| (variant_name(variant), tally::gaps_json(&coverage_gaps(summary, variant))))
        .collect();
    let mut crashes: Option<CrashLosses> = None;
    for losses in summary.lanes.iter().filter_map(|variant| variant.tally.crash_losses()) {
        crashes.get_or_insert_default().merge(losses);
    }
    let mut observations = serde_json::Map::new();
    for variant in &summary.lanes {
        let totals = variant.tally.observations();
        if !totals.is_empty() {
            // A test has two lanes with one name.
            let is_taken = observations.contains_key(&variant_name(variant));
            let name = variant_name(variant) + if is_taken { " seeds" } else { "" };
            observations.insert(name, with_observations(json!({}), &totals));
        }
    }
    let fields = json!({
        "version": VERSION,
        "kind": "sweep",
        "observations": observations,
        "gaps": gaps,
        "state": summary.state,
        "first_seed": summary.swept.first_seed.to_string(),
        "last_seed": summary.swept.last_seed.to_string(),
        "runs": sum(|tally| tally.runs),
        "passed": sum(|tally| tally.passed),
        "as_expected": sum(|tally| tally.as_expected),
        "groups": summary.groups.len(),
        "unshrunk": summary.unshrunk,
        "events": sum(|tally| tally.events),
        "simulated_ns": sum(|tally| tally.simulated_ns),
        "out": options.out,
        "exit": summary.exit,
    });
    with_crashes(fields, crashes)
}
