//! Implements `squall merge`, which combines the results of a sharded sweep.
//!
//! The merged results equal those of a single sweep over all seeds.

use super::args::MergeArgs;
use super::host::SweepHost;
use super::measuring::measure_failures;
use super::recheck::{RecheckResults, ShardResult};
use super::report::{Report, ReportOptions, print_report};
use super::shrinking::{Finalizer, ShrinkMode};
use super::sweep_report::SweepReport;
use super::{code_coverage, github, output};
use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::ops::limits::job_count;
use crate::ops::test_result::{TestResult, warning_file};
use crate::output::formatting::{format_number, shell_quote_path, to_single_line};
use squall_explore::sweep::failures::FailureStore;
use squall_explore::sweep::{
    Finding, Findings, OutputDir, Shard, Summary, SweepStatus, read_output_dir,
};
use std::fs;
use std::path::Path;

/// Maximum number of missing shards to list individually.
const MAX_MISSING_LISTED: usize = 20;

/// Runs `squall merge` on the result directories named in `options`.
pub(crate) fn merge(
    catalogue: &Catalogue,
    options: &MergeArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let mode = options.shrinking.time_limit()?.map_or(ShrinkMode::Disabled, ShrinkMode::Shrink);
    let jobs = job_count(options.jobs)?;
    let locked = withdraw_merged_pass(options)?;
    let shard_results = read_shard_results(catalogue, options)?;
    let mut merged = merge_summaries(&shard_results)?;
    let mut report: Box<dyn Report> = match merge_tests(&shard_results)? {
        Some(test) => Box::new(test),
        None => Box::new(SweepReport { is_merge: true }),
    };
    let coverage = code_coverage::read_shards(&shard_results)?;
    let dir = locked.map_or_else(|| OutputDir::open(Path::new(&options.out)), Ok)?;
    dir.recover()?;
    let controls = Default::default();
    let host = SweepHost::without_limit(&dir, &controls, console);
    let mut rechecked = RecheckResults::default();
    for shard_result in &shard_results {
        rechecked.recheck_shard(catalogue, shard_result, &host)?;
    }
    let finalizer = Finalizer { catalogue, host: &host, jobs, mode };
    let deadline = super::measuring::deadline(mode, console);
    let finished = finalizer.finalize(&group_findings(&rechecked), console)?;
    merge_failures(options, &finished.variants).map_err(CliError::Usage)?;
    (merged.groups, merged.unshrunk) = (finished.groups, finished.unshrunk);
    let problems = describe_incomplete_shards(&shard_results, &merged.shards);
    merged.state =
        if problems.is_empty() { SweepStatus::Finished } else { SweepStatus::Interrupted };
    let least = if problems.is_empty() { Exit::Fine } else { Exit::Undecided };
    copy_warnings(report.warnings(), &options.dirs, &dir);
    code_coverage::remove_files(&dir)?;
    let coverage = code_coverage::write_files(&coverage, &dir);
    let paths = output::host_paths(&merged, &options.out, console);
    let failures = super::shrinking::with_variants(&merged.groups, &finished.variants);
    output::store_causes(catalogue, &failures, &dir);
    let mut lines = Default::default();
    let traced = copy_recorded_traces(&failures, &rechecked, &dir)
        .and_then(|others| output::write_traces(catalogue, &others, &host, &mut lines, console));
    let exit = report.conclude(&mut merged, &mut lines).max_severity(least);
    merged.exit = exit.code();
    let command = format_command(options, &console.program);
    let (out, json, obstacles) = (options.out.as_str(), options.json, finished.obstacles);
    let report_options = ReportOptions {
        out,
        json,
        command,
        limit: None,
        obstacles,
        faults: finished.faults,
        variants: finished.variants,
        lines,
    };
    let divergence = traced
        .and_then(|cause| output::write_results(&merged, &*report, &dir, &paths).map(|()| cause));
    print_report(&merged, &*report, coverage.as_ref(), &report_options, console)?;
    console.flush()?;
    for remark in problems.iter().chain(&rechecked.warnings) {
        console.eprint_line(&format!("squall: {}", to_single_line(remark)));
    }
    github::report_to_github(&merged, &*report, &report_options, &paths, console)?;
    if let Some(cause) = divergence?.as_ref().or(rechecked.divergence.as_ref()) {
        cause.report_divergence(console);
        return Ok(exit.max_severity(Exit::Nondeterministic));
    }
    measure_failures(catalogue, &merged, &failures, (&host, deadline), exit, console)?;
    Ok(exit)
}

/// Like [`output::withdraw_pass`], unless the output directory is one of the shards.
fn withdraw_merged_pass(options: &MergeArgs) -> Result<Option<OutputDir>, CliError> {
    let out = Path::new(&options.out);
    let is_out = |shard: &String| fs::canonicalize(shard).ok() == out.canonicalize().ok();
    if options.dirs.iter().any(is_out) { Ok(None) } else { output::withdraw_pass(out) }
}

/// Adds up the results of `squall test`, if the shards have any.
fn merge_tests(shard_results: &[ShardResult<'_>]) -> Result<Option<TestResult>, CliError> {
    let mut merged: Option<TestResult> = None;
    for shard in shard_results {
        match (TestResult::read(Path::new(shard.name))?, &mut merged) {
            (Some(result), Some(sum)) => sum.merge(&result),
            (Some(result), None) => merged = Some(result),
            (None, _) => {}
        }
    }
    Ok(merged)
}

/// Copies the repro of each warning from the first shard that has it.
fn copy_warnings(warnings: &[Finding], shards: &[String], dir: &OutputDir) {
    for warning in warnings {
        let read = |shard| fs::read_to_string(Path::new(shard).join(warning_file(warning))).ok();
        if let Some(text) = shards.iter().find_map(read) {
            super::test::write_warning(dir, warning, &text);
        }
    }
}

fn format_command(options: &MergeArgs, program: &str) -> String {
    let dirs: Vec<String> = options.dirs.iter().map(|name| shell_quote_path(name)).collect();
    format!("{program} merge {} --out {}", dirs.join(" "), shell_quote_path(&options.out))
}

fn merge_failures(
    options: &MergeArgs,
    variants: &super::shrinking::Variants,
) -> Result<(), String> {
    let store = FailureStore::create(Path::new(&options.out), None)?;
    options.dirs.iter().try_for_each(|shard| store.add_shard(Path::new(shard)))?;
    store.save(variants.clone().into_iter().collect())
}

/// Reads and validates the input directories before any output is written.
fn read_shard_results<'a>(
    catalogue: &Catalogue,
    options: &'a MergeArgs,
) -> Result<Vec<ShardResult<'a>>, CliError> {
    // If the output directory does not exist yet, it cannot be one of the inputs.
    let out = fs::canonicalize(&options.out).ok();
    if out.is_some() && options.dirs.iter().any(|dir| fs::canonicalize(dir).ok() == out) {
        let message = format!("--out {}: this is one of the directories to merge", options.out);
        return Err(CliError::Usage(message));
    }
    let mut shard_results = Vec::new();
    for name in &options.dirs {
        let shard_result = ShardResult { name, remains: read_output_dir(Path::new(name))? };
        shard_result.validate_repros(catalogue)?;
        shard_results.push(shard_result);
    }
    Ok(shard_results)
}

/// Groups the failing runs of all shards.
fn group_findings(RecheckResults { samples, .. }: &RecheckResults<'_>) -> Findings {
    let mut findings = Findings::default();
    for (sample, repro) in samples {
        let mut sample = sample.clone();
        // Shrunk groups from an earlier merge can share a file name but have different
        // fingerprints. They remain separate groups, so give each its own file name.
        let collides = |(other, _): &(Finding, _)| {
            other.stem == sample.stem && other.fingerprint() != sample.fingerprint()
        };
        if let Some(fingerprint) = sample.fingerprint()
            && samples.iter().any(collides)
        {
            sample.stem.push_str(&format!("+merged-{fingerprint}"));
        }
        findings.add(sample, || (*repro).clone());
    }
    findings
}

/// Copies the shard's recorded trace for each group whose run has changed since the sweep. A newly
/// recorded trace would not match the summary. Returns the unchanged groups.
fn copy_recorded_traces(
    groups: &[Finding],
    rechecked: &RecheckResults<'_>,
    dir: &OutputDir,
) -> Result<Vec<Finding>, CliError> {
    if let Some(failure) = dir.first_write_error() {
        return Err(CliError::Usage(failure));
    }
    let mut others = Vec::new();
    for group in groups {
        let repro = dir.read_repro(&group.stem)?;
        let Some((_, trace)) = rechecked.changed.iter().find(|(other, _)| **other == repro) else {
            others.push(group.clone());
            continue;
        };
        // Traces are optional for merging, so the file may be missing.
        if let Ok(bytes) = fs::read(trace) {
            dir.write(&format!("{}.trace", group.stem), &bytes)?;
        }
    }
    Ok(others)
}

/// Adds up the run counts and statistics of all shards. Failure groups are merged separately.
fn merge_summaries(shard_results: &[ShardResult<'_>]) -> Result<Summary, CliError> {
    let [first, others @ ..] = shard_results else {
        unreachable!("clap requires at least one directory")
    };
    let has_error = |shard: &&ShardResult<'_>| shard.remains.summary.exit == Exit::Usage.code();
    if let Some(ShardResult { name, .. }) = shard_results.iter().find(has_error) {
        return Err(CliError::Usage(format!(
            "{name}: its test has ended with an error; run it again"
        )));
    }
    let (first, mut merged) = (first.name, first.remains.summary.clone());
    let mismatch_error = |name: &str, reason: String| {
        CliError::Usage(format!("{name}: cannot be merged with the sweep in {first}: {reason}"))
    };
    for ShardResult { name, remains } in others {
        let summary = &remains.summary;
        let variant_keys = |summary: &Summary| -> Vec<(String, Vec<(String, String)>)> {
            let variants = summary.lanes.iter();
            variants.map(|variant| (variant.scenario.clone(), variant.cell.clone())).collect()
        };
        if summary.swept != merged.swept || variant_keys(summary) != variant_keys(&merged) {
            let reason = "its scenarios, seeds or settings differ".to_string();
            return Err(mismatch_error(name, reason));
        }
        for shard in &summary.shards {
            let count = merged.shards.iter().find(|other| other.count() != shard.count());
            if let Some(other) = count {
                return Err(mismatch_error(
                    name,
                    format!("shards {shard} and {other} have different shard counts"),
                ));
            }
            if merged.shards.contains(shard) {
                return Err(mismatch_error(name, format!("both have shard {shard}")));
            }
        }
        merged.shards.extend(&summary.shards);
        merged.runs += summary.runs;
        for (sum, addend) in merged.lanes.iter_mut().zip(&summary.lanes) {
            sum.tally.merge(&addend.tally);
        }
    }
    merged.shards.sort();
    Ok(merged)
}

/// Returns a message for each shard that is missing, was interrupted or was killed.
fn describe_incomplete_shards(shard_results: &[ShardResult<'_>], shards: &[Shard]) -> Vec<String> {
    let count = shards.first().map_or(1, |shard| shard.count());
    let has_shard = |index: u64| shards.iter().any(|shard| shard.index() == index);
    let missing = (1..=count).filter(|index| !has_shard(*index)).take(MAX_MISSING_LISTED);
    let mut messages: Vec<String> =
        missing.map(|index| format!("shard {index}/{count} is missing")).collect();
    let unlisted = count - (shards.len() + messages.len()) as u64;
    if unlisted > 0 {
        messages.push(format!("and {} more", format_number(unlisted)));
    }
    for ShardResult { name, remains } in shard_results {
        match remains.summary.state {
            SweepStatus::Finished => {}
            SweepStatus::Interrupted => messages.push(format!("{name}: its sweep was interrupted")),
            SweepStatus::Running => messages.push(format!("{name}: its sweep was killed")),
        }
    }
    messages
}
