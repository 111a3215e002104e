//! The parts of the final report that `sweep` and `test` share, as text or JSON.

use super::args::SweepArgs;
use super::code_coverage::CoverageSummary;
use super::exhaustive;
use super::github::Problem;
use super::junit::TestCase;
use super::same_lines::{self, Lines};
use super::shrinking::Variants;
use crate::host::console::{Console, OutputStyle};
use crate::host::exit::{CliError, Exit};
use crate::options::LimitArgs;
use crate::output::formatting::{format_count, shell_quote, shell_quote_path};
use crate::output::json::{VERSION, with_crashes};
use crate::output::observations::with_observations;
use crate::output::shrink_summary::{format_changed_settings, format_obstacles};
use serde_json::{Map, Value, json};
use squall_engine::sim::CrashLosses;
use squall_explore::shrink::Obstacle;
use squall_explore::sweep::{
    Finding, OutputDir, OutputDirError, ShrinkSummary, Summary, SweepStatus, VariantSummary,
};
use squall_explore::{RunVerdict, Tally};
use std::collections::BTreeMap;
use std::path::Path;

/// Maximum number of failure groups for which a rerun command is printed.
const MAX_RERUN_COMMANDS: usize = 3;

/// How a command judges and presents the summary of its runs.
pub(super) trait Report {
    /// Orders the findings, and returns the exit code of a command that ran to completion. `lines`
    /// has the source lines of the traced findings, and gets those of the others.
    fn conclude(&mut self, summary: &mut Summary, lines: &mut Lines) -> Exit;

    /// Returns the findings that fail no run.
    fn warnings(&self) -> &[Finding] {
        &[]
    }

    /// Returns a line for GitHub's step summary.
    fn headline(&self) -> Option<&str> {
        None
    }

    /// Formats the verdict, the findings and what was covered.
    fn format_text(
        &self,
        summary: &Summary,
        options: &ReportOptions<'_>,
        paint: OutputStyle,
    ) -> Vec<String>;

    fn list_next_commands(
        &self,
        summary: &Summary,
        options: &ReportOptions<'_>,
        program: &str,
    ) -> Vec<NextCommand>;

    /// Returns the last lines of `--json`.
    fn to_json(&self, summary: &Summary, options: &ReportOptions<'_>) -> Vec<Value>;

    fn list_test_cases(&self, summary: &Summary) -> Vec<TestCase>;

    fn list_problems<'a>(&self, summary: &'a Summary) -> Vec<Problem<'a>>;

    fn write_summary(&self, summary: &Summary, dir: &OutputDir) -> Result<(), OutputDirError>;
}

/// A command that the report suggests.
pub(super) struct NextCommand {
    pub(super) label: &'static str,
    pub(super) command: String,
}

/// Options for printing the final report of a sweep.
pub(super) struct ReportOptions<'a> {
    /// Path of the sweep's output directory.
    pub(super) out: &'a str,
    pub(super) json: bool,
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
}

impl<'a> ReportOptions<'a> {
    /// Returns the options of a sweep that has no results yet.
    pub(super) fn new(options: &'a SweepArgs, command: String) -> Self {
        ReportOptions {
            out: &options.out,
            json: options.json,
            command,
            limit: Some(&options.limit),
            obstacles: BTreeMap::new(),
            faults: BTreeMap::new(),
            variants: Variants::new(),
            lines: Lines::new(),
        }
    }

    fn variants_of(&self, group: &Finding) -> impl Iterator<Item = &Finding> {
        self.variants.get(&group.stem).into_iter().flatten()
    }
}

pub(super) fn print_report(
    summary: &Summary,
    report: &dyn Report,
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
        return print_json(summary, report, coverage, options, console);
    }
    let mut lines = report.format_text(summary, options, console.paint);
    lines.extend(coverage.map(|coverage| coverage.format(options.out)).unwrap_or_default());
    let commands = report.list_next_commands(summary, options, &console.program);
    if !commands.is_empty() {
        lines.push(String::new());
    }
    for NextCommand { label, command } in commands {
        lines.push(format!("{}{command}", console.paint.bold(&format!("{label:<8}"))));
    }
    lines.iter().try_for_each(|line| console.print_line(line))
}

pub(super) fn format_groups(
    summary: &Summary,
    options: &ReportOptions<'_>,
    paint: OutputStyle,
) -> Vec<String> {
    let mut lines = Vec::new();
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
    lines
}

fn print_json(
    summary: &Summary,
    report: &dyn Report,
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
    report
        .to_json(summary, options)
        .iter()
        .try_for_each(|line| console.print_line(&line.to_string()))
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

/// Returns a warning if shrinking stopped early.
pub(super) fn unshrunk_warning(summary: &Summary, remedy: &str) -> Option<String> {
    let remaining = format_count(summary.unshrunk, "run");
    let hint = match summary.state {
        SweepStatus::Interrupted => String::new(),
        SweepStatus::Running | SweepStatus::Finished => format!("; {remedy}"),
    };
    (summary.unshrunk > 0).then(|| format!("  no time to shrink {remaining} fully{hint}"))
}

pub(super) fn variant_name(variant: &VariantSummary) -> String {
    let cell: String = variant.cell.iter().map(|(key, value)| format!(" {key}={value}")).collect();
    format!("{}{cell}", variant.scenario)
}

/// Lists the commands for rerunning, replaying, shrinking or explaining a failure. For a group that
/// `suggests_verify` accepts, exporting and verifying replace the last two.
pub(super) fn list_failure_commands(
    summary: &Summary,
    options: &ReportOptions<'_>,
    program: &str,
    has_passed: bool,
    suggests_verify: &dyn Fn(&Finding) -> bool,
) -> Vec<NextCommand> {
    let mut groups = summary.groups.iter().filter(|group| group.is_new_failure() || !group.known);
    let mut commands = Vec::new();
    let mut add = |label, command| commands.push(NextCommand { label, command });
    for group in groups.clone().take(MAX_RERUN_COMMANDS) {
        add("again", format_rerun_command(summary, group, options, program));
    }
    if !summary.groups.iter().any(Finding::is_new_failure) && !has_passed {
        add("again", options.command.clone());
    }
    let has_plan_file = |group: &&Finding| Path::new(&plan_file_path(group, options.out)).is_file();
    let Some(first) = groups.next().filter(has_plan_file) else { return commands };
    let file = shell_quote_path(&plan_file_path(first, options.out));
    let flags = options.limit.map(LimitArgs::format_flags).unwrap_or_default();
    add("watch", format!("{program} replay {file}{flags}"));
    // A run without a verdict has no violation to shrink or explain.
    if !matches!(first.judgement, RunVerdict::Undecided | RunVerdict::OutOfSteps) {
        if suggests_verify(first) {
            add("issue", format!("{program} export {file} --format markdown{flags}"));
            add("fixed?", format!("{program} verify {file}{flags}"));
        } else if first.shrunk.is_some() {
            add("why", format!("{program} explain {file}{flags}"));
        } else {
            add("smaller", format!("{program} shrink {file}{flags}"));
        }
    }
    let dir = shell_quote_path(options.out);
    add("triage", format!("{program} replay {dir}{flags}"));
    add("report", format!("{program} report {dir}{flags}"));
    commands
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

/// Returns the last line of `--json`. `gaps` is indexed by [`variant_name`].
pub(super) fn summary_json(
    summary: &Summary,
    gaps: Map<String, Value>,
    options: &ReportOptions<'_>,
) -> Value {
    let sum = |field: fn(&Tally) -> u64| -> u64 {
        summary.lanes.iter().map(|variant| field(&variant.tally)).fold(0, u64::saturating_add)
    };
    let mut crashes: Option<CrashLosses> = None;
    for losses in summary.lanes.iter().filter_map(|variant| variant.tally.crash_losses()) {
        crashes.get_or_insert_default().merge(losses);
    }
    let mut observations = Map::new();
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
