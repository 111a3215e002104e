//! `squall shrink`: reduces a failing run to a small one that fails in the same way.
//!
//! The shrunk plan is rerun before it is written, to confirm that it still fails in the same way.

use crate::catalogue::Catalogue;
use crate::host::console::{Console, OutputStyle};
use crate::host::exit::{CliError, Exit};
use crate::ops::determinism::Cause;
use crate::ops::failing_run::{FailingRun, load_failing_run};
use crate::ops::limits::SearchLimits;
use crate::ops::measuring::Measurement;
use crate::ops::repro_file::run_file_stem;
use crate::ops::shrinking::shrink_with_progress;
use crate::ops::{repro_file, secrets};
use crate::options::{FailureArgs, LimitArgs, SearchArgs, heading};
use crate::output::formatting::{format_count, format_duration, format_number, shell_quote_path};
use crate::output::shrink_summary::{format_changed_settings, format_obstacles};
use crate::output::verdict::format_heading;
use crate::output::verdict::format_property;
use serde_json::json;
use squall_engine::plan::{NamedDelivery, Override};
use squall_explore::repro::{Origin, StoredRepro};
use squall_explore::shrink::{
    ShrinkError, ShrinkLimits, ShrinkOutcome, ShrinkResult, Size, StopReason,
};
use squall_explore::symptom::group_signature;

/// Arguments of `squall shrink`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(crate) struct ShrinkArgs {
    #[command(flatten)]
    pub(crate) failure: FailureArgs,
    /// Write the shrunk repro to this file; by default it is named after the input.
    #[arg(long, value_name = "FILE", help_heading = heading::OUTPUT)]
    out: Option<String>,
    #[command(flatten)]
    search: SearchArgs,
    #[command(flatten)]
    pub(crate) limit: LimitArgs,
    /// Print JSON: one object on one line.
    #[arg(long, help_heading = heading::OUTPUT)]
    pub(crate) json: bool,
}

/// Even a shrink of fewer runs gets the measuring budget of this many.
const EARLIER_RUNS_MIN: u64 = 40;
const AFTER: &str = "`squall help guide exit-codes` lists the fields of --json.";

pub(crate) fn shrink(
    catalogue: &Catalogue,
    options: &ShrinkArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let limits =
        SearchLimits::from_args(&options.search, options.limit.parse_handler_timeout()?, console)?;
    if let Some(path) = &options.out {
        repro_file::check_path("--out", path)?;
    }
    let FailingRun { subject, plan, origin, is_shrunk, name } =
        load_failing_run(catalogue, &options.failure, console, limits, false)?;
    let path = options.out.clone().unwrap_or_else(|| default_repro_path(&name, &origin));
    if !options.json {
        console.print_title(&format_heading(&name, &plan, &origin, is_shrunk))?;
    }
    let start = (console.clock)();
    // The last quarter is for measuring, which is impossible once the bug is fixed.
    let share = limits.with_quarters(3, console);
    let shrunk = shrink_with_progress(subject, &plan, &origin, ShrinkLimits::FULL, console, share);
    let outcome = shrunk.map_err(|error| match error {
        ShrinkError::Plan(error) => error.into(),
        ShrinkError::Nothing(ending) => CliError::Usage(format!(
            "{name}: nothing to shrink: no property was violated ({ending})"
        )),
    })?;
    let shrunk = &outcome.result;
    let wall = (console.clock)().saturating_sub(start);
    let repro = limits.executor(subject, console).record_repro(shrunk.plan.clone(), origin)?;
    if repro.signature.as_deref().map(group_signature) != Some(&shrunk.signature) {
        console.eprint_line(&nondeterminism_error(&shrunk.signature, repro.signature.as_deref()));
        Cause::find(subject, None).eprint(console);
        if !options.limit.isolation.isolate && !subject.capabilities().external_processes {
            console.eprint_line(
                "squall: if the protocol keeps state outside its nodes, use --isolate",
            );
        }
        return Ok(Exit::Nondeterministic);
    }
    let repro = StoredRepro::new(repro, true);
    repro_file::write(&path, &repro)?;
    let wall_ns = u64::try_from(wall.as_nanos()).unwrap_or(u64::MAX);
    if options.json {
        console.print_line(&result_to_json(&outcome, wall_ns, &path).to_string())?;
    } else {
        for line in format_result(&outcome, wall_ns, console.paint) {
            console.print_line(&line)?;
        }
        console.print_line("")?;
        for line in format_next_commands(&path, &options.limit, console) {
            console.print_line(&line)?;
        }
    }
    console.flush()?;
    console.eprint_line(&format!("repro written to {path}"));
    secrets::note_stored(&repro.plan, console);
    let (stop, handler_timeout) = (&limits.stop_condition(console), limits.handler_timeout);
    Measurement {
        earlier_runs: shrunk.runs.max(EARLIER_RUNS_MIN),
        stop,
        job: None,
        handler_timeout,
        exit: Exit::Fine,
    }
    .add_to_file(subject, (&path, repro), None, console)?;
    Ok(if (console.interrupted)() { Exit::Interrupted } else { Exit::Fine })
}

fn result_to_json(outcome: &ShrinkOutcome, wall_ns: u64, path: &str) -> serde_json::Value {
    let shrunk = &outcome.result;
    json!({
        "version": 1,
        "kind": "shrink",
        "signature": shrunk.signature,
        "fingerprint": shrunk.fingerprints.1,
        "before": shrunk.before,
        "after": shrunk.after,
        "runs": shrunk.runs,
        "wall_ns": wall_ns,
        "complete": shrunk.ended == StopReason::Complete,
        "smaller": outcome.is_smaller(),
        "obstacles": outcome.obstacles,
        "changed": shrunk.changed,
        "repro": path,
    })
}

/// Formats the suggested `run`, `replay` and `explain` commands for a repro.
fn format_next_commands(path: &str, limit: &LimitArgs, console: &Console<'_>) -> [String; 3] {
    let (flags, path) = (limit.format_flags(), shell_quote_path(path));
    let commands = [("again", "run"), ("watch", "replay"), ("why", "explain")];
    commands.map(|(name, verb)| {
        let name = console.paint.bold(&format!("{name:<8}"));
        format!("{name}{} {verb} {path}{flags}", console.program)
    })
}

/// Formats the error for a shrunk plan that fails differently when it is rerun.
fn nondeterminism_error(first: &str, second: Option<&str>) -> String {
    let second = second.map_or("nothing".to_string(), |second| format!("`{second}`"));
    format!(
        "squall: not deterministic: the shrunk run violated `{first}`, but a rerun violated \
         {second}; no repro was written"
    )
}

/// Returns the default repro path, such as `raft-partition-42.json` or `found-small.json`.
fn default_repro_path(name: &str, origin: &Origin) -> String {
    if let Some(stem) = repro_file::stem(name) {
        return format!("{stem}-small.json");
    }
    format!("{}.json", run_file_stem(name, &origin.seed))
}

/// Formats the run's size, the reasons why it is no smaller, and the runs and time spent.
fn format_result(outcome: &ShrinkOutcome, wall_ns: u64, paint: OutputStyle) -> Vec<String> {
    let shrunk = &outcome.result;
    let head =
        if outcome.is_smaller() { paint.failure("SHRUNK") } else { paint.warning("UNCHANGED") };
    let signature = format_property(&shrunk.signature, &shrunk.plan);
    let mut lines = vec![String::new(), format!("{head} {signature}"), String::new()];
    if outcome.is_smaller() {
        lines.extend(format_size_table(shrunk, paint));
    } else {
        lines.push(format!("  no smaller run was found: {}", format_size(shrunk)));
    }
    lines.push(String::new());
    lines.extend(format_delays(shrunk));
    lines.extend(format_obstacles(&outcome.obstacles, 2, paint));
    lines.extend(format_changed_settings(&shrunk.changed, outcome.is_smaller(), 2, paint));
    lines.push(match wall_ns {
        0 => format!("  {}", format_count(shrunk.runs, "run")),
        wall => format!("  {} in {}", format_count(shrunk.runs, "run"), format_duration(wall)),
    });
    let (first, last) = shrunk.fingerprints;
    let changed = if first == last { String::new() } else { format!(", was {first}") };
    lines.push(format!("  fingerprint {last}{changed}"));
    lines
}

/// Lists the messages of the shrunk run that are duplicated, or slower than its `network.latency`.
fn format_delays(ShrinkResult { plan, .. }: &ShrinkResult) -> Vec<String> {
    const SHOWN_MAX: usize = 8;
    let mut lines = Vec::new();
    for entry in &plan.overrides {
        if let Some(delay) = entry.delay(plan) {
            let delay = format_duration(delay.as_nanos());
            lines.push(format!("    {} takes {delay}", entry.describe()));
        }
    }
    if !lines.is_empty() {
        let count = format_count(lines.len() as u64, "delayed message");
        let suffix = if lines.len() > SHOWN_MAX { ", including" } else { "" };
        lines.truncate(SHOWN_MAX);
        lines.insert(0, format!("  {count}{suffix}:"));
    }
    let is_duplicated = |it: &&Override| it.fate != NamedDelivery::Drop && it.copy.is_some();
    let duplicated = plan.overrides.iter().filter(is_duplicated).take(SHOWN_MAX);
    lines.extend(duplicated.map(|entry| format!("  {} is duplicated", entry.describe())));
    if let Some(priorities) = &plan.network.priorities {
        lines.push(format!("  link priorities delay messages (hold {})", priorities.hold));
    }
    lines
}

fn format_size(shrunk: &ShrinkResult) -> String {
    let size = &shrunk.after;
    format!(
        "{}, {}, {}, {} simulated",
        format_count(size.events, "event"),
        format_count(size.all_faults(&shrunk.plan), "fault"),
        format_count(size.operations, "operation"),
        format_duration(size.simulated_ns)
    )
}

/// Formats the run's size before and after shrinking. Omits what neither run has.
fn format_size_table(shrunk: &ShrinkResult, paint: OutputStyle) -> Vec<String> {
    let ShrinkResult { before, after, .. } = shrunk;
    let mut lines = vec![paint.dim(&format!("  {:<12} {:>12} {:>12}", "", "before", "after"))];
    let mut add_row = |name: &str, value: fn(&Size) -> u64, format: fn(u64) -> String| {
        let (before, after) = (value(before), value(after));
        if before > 0 || after > 0 {
            lines.push(format!("  {name:<12} {:>12} {:>12}", format(before), format(after)));
        }
    };
    add_row("events", |size| size.events, format_number);
    add_row("faults", |size| size.faults, format_number);
    add_row("operations", |size| size.operations, format_number);
    add_row("nodes", |size| size.nodes, format_number);
    add_row("clients", |size| size.clients, format_number);
    add_row("messages", |size| size.messages, format_number);
    add_row("simulated", |size| size.simulated_ns, format_duration);
    lines
}
