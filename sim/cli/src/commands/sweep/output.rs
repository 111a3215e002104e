//! Writes the output files of a sweep: the summary, the coverage report, a trace for each failure
//! group and a JUnit report.
//!
//! Invariant: every file is written atomically, and the summary is written last.

use super::exhaustive;
use super::host::SweepHost;
use super::report::Report;
use super::same_lines::{self, Lines};
use super::shrinking::FinalGroups;
use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::host::paths::HostPaths;
use crate::ops::determinism::Cause;
use crate::ops::repro_file;
use crate::ops::secrets;
use crate::output::formatting::{format_count, shell_quote_path};
use serde_json::{Value, json};
use squall_config::programs::Config;
use squall_engine::scenario::Waiver;
use squall_engine::subject::{PlanKey, ProgramPlan};
use squall_explore::Gap;
use squall_explore::repro::StoredRepro;
use squall_explore::sweep::{
    Finding, OutputDir, Progress, SUMMARY_VERSION, Shard, Summary, SweepEnvironment, SweepParams,
    SweepStatus, Variant, VariantSummary, read_summary,
};
use squall_explore::symptom::group_signature;
use squall_explore::{Executor, MissingCoverage, RunHandles, RunVerdict, files};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// The parts of a sweep summary that stay constant during the sweep.
pub(super) struct SummaryBuilder<'a> {
    pub(super) swept: &'a SweepParams,
    pub(super) shards: &'a [Shard],
    pub(super) variants: &'a [Variant<'a>],
}

impl SummaryBuilder<'_> {
    /// Builds the summary of the runs that have completed so far.
    pub(super) fn build_summary(
        &self,
        progress: &Progress,
        results: FinalGroups,
        state: SweepStatus,
    ) -> Summary {
        let variant = |(variant, tally): (&Variant<'_>, &squall_explore::Tally)| VariantSummary {
            scenario: variant.called.clone(),
            cell: variant.cell.clone(),
            tally: tally.clone(),
        };
        let mut summary = Summary {
            version: SUMMARY_VERSION,
            kind: "sweep".to_string(),
            squall: env!("CARGO_PKG_VERSION").to_string(),
            state,
            swept: self.swept.clone(),
            shards: self.shards.to_vec(),
            runs: progress.runs,
            lanes: self.variants.iter().zip(&progress.tallies).map(variant).collect(),
            groups: results.groups,
            unshrunk: results.unshrunk,
            exit: 0,
        };
        summary.exit = match state {
            SweepStatus::Interrupted => Exit::Interrupted.code(),
            SweepStatus::Running | SweepStatus::Finished => sweep_exit_code(&summary).code(),
        };
        summary
    }
}

/// Returns the exit code of a sweep that ran to completion.
pub(super) fn sweep_exit_code(summary: &Summary) -> Exit {
    let new_groups = summary.groups.iter().filter(|group| group.is_new_failure());
    let failure_exits = new_groups.map(|group| Exit::from(group.judgement));
    let any_unmet = summary
        .lanes
        .iter()
        .any(|it| has_unmet_expectations(summary, it) || has_denied_warning(summary, it));
    let base_exit = if any_unmet {
        Exit::Violated
    } else if exhaustive::is_cut_short(summary) {
        Exit::Undecided
    } else {
        Exit::Fine
    };
    failure_exits.fold(base_exit, Exit::max_severity)
}

/// Returns true if a scenario variant has runs, and they were vacuous or did not produce the
/// expected violation.
pub(super) fn has_unmet_expectations(summary: &Summary, variant: &VariantSummary) -> bool {
    variant.tally.runs > 0
        && !variant.tally.is_cut_short()
        && (lacks_expected_violation(summary, variant)
            || coverage_gaps(summary, variant).iter().any(|gap| gap.is_vacuous))
}

pub(super) fn has_denied_warning(summary: &Summary, variant: &VariantSummary) -> bool {
    coverage_gaps(summary, variant).iter().any(|gap| gap.is_denied)
}

/// Always false while shards are missing, because one of them may have found the violation.
pub(super) fn lacks_expected_violation(summary: &Summary, variant: &VariantSummary) -> bool {
    exhaustive::has_all_shards(summary) && variant.tally.lacks_expected_violation()
}

/// Returns a variant's coverage gaps. Another shard may cover what this one missed, so a shard
/// fails only if it tested nothing or raised a denied warning.
pub(super) fn coverage_gaps(summary: &Summary, variant: &VariantSummary) -> Vec<Gap> {
    const UNTESTED: [Waiver; 8] = [
        Waiver::NoClients,
        Waiver::NoFaults,
        Waiver::NoFinishedDrivers,
        Waiver::NoOperations,
        Waiver::NoPackets,
        Waiver::NoReads,
        Waiver::NoSuccessfulRequests,
        Waiver::NoWrites,
    ];
    let mut gaps = variant.tally.gaps();
    for gap in gaps.iter_mut().filter(|gap| gap.is_failure() && !gap.is_run_warning) {
        let is_untested = gap.waiver.is_some_and(|code| UNTESTED.contains(&code));
        if !is_untested && !exhaustive::has_all_shards(summary) {
            (gap.is_vacuous, gap.is_denied) = (false, false);
            gap.fix = Some("`squall merge` fails if that is so in all shards".to_string());
        }
    }
    gaps
}

/// Returns the directories to hide in the reports of a sweep whose output directory is `out`.
pub(super) fn host_paths(summary: &Summary, out: &str, console: &Console<'_>) -> HostPaths {
    let scenarios = summary.lanes.iter().map(|variant| variant.scenario.as_str());
    HostPaths::new(console).with_inputs(scenarios).with_inputs([out])
}

/// Names what the repros of `failures` have from the host.
pub(super) fn note_secrets(lanes: &[Variant<'_>], failures: &[Finding], console: &mut Console<'_>) {
    let failed = lanes.iter().filter(|lane| failures.iter().any(|it| it.scenario == lane.called));
    let configs = failed.filter_map(|lane| Config::of_document(lane.planner.document()).ok());
    let names: BTreeSet<String> = configs.flat_map(|config| config.from_host).collect();
    secrets::note_names(&Vec::from_iter(names), console);
}

/// Adds its cause to the repro of each violation of real programs. `verify` needs the cause, also
/// if the repro is never measured. An error is recorded in `dir`.
pub(super) fn store_causes(catalogue: &Catalogue, failures: &[Finding], dir: &OutputDir) {
    let store = |failure: &Finding| {
        let repro = dir.read_repro(&failure.stem)?;
        let subject = catalogue.subject(&repro.plan.scenario.protocol);
        if !subject.is_some_and(|subject| subject.starts_programs()) {
            return Ok(());
        }
        let is_shrunk = repro.digest.is_some() || failure.shrunk.is_some();
        let mut stored = StoredRepro::new(repro, is_shrunk);
        stored.cause.clone_from(&failure.cause);
        let name = format!("{}{}", failure.stem, repro_file::EXTENSION);
        dir.write(&name, stored.to_json().as_bytes())
    };
    for failure in failures.iter().filter(|failure| failure.judgement == RunVerdict::Violated) {
        dir.record_error(store(failure));
    }
}

/// Writes the trace of each group until the host's job is cancelled, and adds to `lines`. Returns
/// the cause if a run did not reproduce its result.
pub(super) fn write_traces(
    catalogue: &Catalogue,
    groups: &[Finding],
    host: &SweepHost<'_>,
    lines: &mut Lines,
    console: &mut Console<'_>,
) -> Result<Option<Cause>, CliError> {
    if let Some(message) = host.dir.first_write_error() {
        return Err(CliError::Usage(message));
    }
    let (mut divergence, shared_boot) = (None, RunHandles::with_new_cache());
    for (index, group) in groups.iter().enumerate() {
        match write_trace(catalogue, group, host, &shared_boot, lines) {
            Err(_) if host.is_cancelled() => {
                let traces = format_count((groups.len() - index) as u64, "trace");
                console.eprint_line(&format!(
                    "squall: no time to write {traces}; `replay` and `report` run the repros"
                ));
                break;
            }
            result => divergence = divergence.or(result?),
        }
    }
    Ok(divergence)
}

/// Writes the reports, and then the summary.
pub(super) fn write_results(
    summary: &Summary,
    report: &dyn Report,
    dir: &OutputDir,
    paths: &HostPaths,
) -> Result<(), CliError> {
    let mut coverage = coverage_json(summary).to_string();
    coverage.push('\n');
    dir.write("coverage.json", coverage.as_bytes())?;
    let junit = super::junit::format_junit_report(&report.list_test_cases(summary));
    dir.write("junit.xml", paths.redact(&junit).as_bytes())?;
    Ok(report.write_summary(summary, dir)?)
}

/// Locks an output directory that exists, and removes a pass from it. That pass would otherwise
/// stand for a command that fails, hangs or is killed before it has a result.
pub(super) fn withdraw_pass(out: &Path) -> Result<Option<OutputDir>, CliError> {
    if !out.is_dir() {
        return Ok(None);
    }
    let dir = OutputDir::open(out)?;
    let stale: &[&str] = match read_summary(out) {
        Ok(Summary { state: SweepStatus::Finished, exit: 0, .. }) => &["junit.xml", "summary.json"],
        Ok(Summary { state: SweepStatus::Running, .. }) => &["junit.xml"],
        Ok(_) | Err(_) => &[],
    };
    for path in stale.iter().map(|name| dir.file_path(name)).filter(|path| path.exists()) {
        fs::remove_file(&path)
            .map_err(|error| CliError::Usage(files::format_write_error(&path, &error)))?;
    }
    Ok(Some(dir))
}

/// Prints a notice if the output directory `out` holds repros that belong to none of `groups`.
pub(super) fn warn_about_earlier_repros(
    groups: &[Finding],
    dir: &OutputDir,
    out: &str,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let is_earlier_repro = |name: &String| {
        let Some(stem) = name.strip_suffix(repro_file::EXTENSION) else { return false };
        // A group's other files are named `STEM+SUFFIX`, where `STEM` is the group's stem.
        let is_own = |group: &Finding| format!("{stem}+").starts_with(&format!("{}+", group.stem));
        stem.contains('+') && !groups.iter().any(is_own) && dir.read_repro(stem).is_ok()
    };
    let entries = fs::read_dir(out).into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    let earlier: Vec<String> = names.filter(is_earlier_repro).collect();
    if let Some(first) = earlier.iter().min() {
        console.flush()?;
        console.eprint_line(&format!(
            "squall: {} still holds {} from an earlier sweep{} {}",
            shell_quote_path(out),
            format_count(earlier.len() as u64, "repro"),
            if earlier.len() == 1 { ":" } else { ", such as" },
            shell_quote_path(first)
        ));
    }
    Ok(())
}

/// Reruns a failure group's plan and writes the trace. Returns the cause if the run did not
/// reproduce the recorded signature and event count. Experiments use `shared_boot`.
fn write_trace(
    catalogue: &Catalogue,
    group: &Finding,
    host: &SweepHost<'_>,
    shared_boot: &RunHandles,
    lines: &mut Lines,
) -> Result<Option<Cause>, CliError> {
    let dir = host.dir;
    let plan = dir.read_repro(&group.stem)?.plan;
    let Some(subject) = catalogue.subject(&plan.scenario.protocol) else {
        return Ok(Some(Cause::default()));
    };
    let path = dir.file_path(&format!("{}.trace", group.stem));
    let is_experiment = ProgramPlan(&plan).has(PlanKey::Experiment);
    let handles = if is_experiment { shared_boot.clone() } else { RunHandles::default() };
    let handles = handles.with_controls(host.controls).with_job(host.job);
    let mut executor = Executor::new(subject, host.clock, host.watchdog(0)).with_handles(&handles);
    let run = executor.write_trace(plan, &path, None)?;
    same_lines::record(lines, group, &run.report.outcome);
    let reproduced = run.signature().as_deref() == Some(group_signature(&group.signature))
        && run.report.outcome.events == group.events
        || Cause::is_excused(group.cause.as_deref());
    Ok((!reproduced).then(|| Cause::find(subject, Some(&run.report.outcome))))
}

fn coverage_json(summary: &Summary) -> Value {
    let variant_json = |variant_json: &VariantSummary| {
        let never: Vec<String> = variant_json
            .tally
            .coverage
            .uncovered()
            .iter()
            .map(MissingCoverage::to_string)
            .collect();
        json!({
            "scenario": variant_json.scenario,
            "cell": variant_json.cell,
            "seen": variant_json.tally.coverage,
            "never": never,
            "gaps": crate::output::tally::gaps_json(&coverage_gaps(summary, variant_json)),
        })
    };
    json!({
        "version": SUMMARY_VERSION,
        "kind": "coverage",
        "scenarios": summary.lanes.iter().map(variant_json).collect::<Vec<Value>>(),
    })
}
