//! `squall shrink`: reduces a failing run to a small one that fails in the same way.
//!
//! The shrunk plan is rerun before it is written, to confirm that it still fails in the same way.

use crate::args::{FailureArgs, LimitArgs, SearchArgs};
use crate::catalogue::Catalogue;
use crate::commands::sweep::available_cores;
use crate::host::console::{Console, OutputStyle, exiting_watchdog};
use crate::host::exit::{CliError, Exit};
use crate::ops::inputs;
use crate::ops::repro_file;
use crate::output::formatting::{
    format_count, format_duration, format_number, shell_quote_path, wrap_list,
};
use crate::output::verdict::format_heading;
use serde_json::json;
use squall_engine::plan::Plan;
use squall_engine::subject::Subject;
use squall_explore::repro::Origin;
use squall_explore::shrink::{
    Run, RunMany, SettingChange, ShrinkError, ShrinkLimits, ShrinkResult, Size, StopReason,
    shrink as make_smaller,
};
use squall_explore::{Executor, WorkerPool};
use std::path::Path;
use std::time::Duration;

/// Arguments of `squall shrink`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(crate) struct ShrinkArgs {
    #[command(flatten)]
    pub(crate) failure: FailureArgs,
    /// Write the shrunk repro to this file; by default it is named after the input.
    #[arg(long, value_name = "FILE")]
    pub(crate) out: Option<String>,
    #[command(flatten)]
    pub(crate) search: SearchArgs,
    #[command(flatten)]
    pub(crate) limit: LimitArgs,
    /// Print JSON: one object on one line.
    #[arg(long)]
    pub(crate) json: bool,
}

const AFTER: &str = "\
With --json, the object has \"version\": 1, \"kind\": \"shrink\" and signature, fingerprint, before
and after (each with events, faults, operations, nodes, clients, messages, simulated_ns), runs,
wall_ns, complete, changed (a list of settings, each with key, before, after), repro.";

/// The maximum number of plans that a search runs concurrently. Additional threads would be idle.
const MAX_JOBS: usize = 64;

/// Time and parallelism limits for a command that runs many plans.
#[derive(Clone, Copy)]
pub(crate) struct SearchLimits {
    handler_timeout: Duration,
    /// The time on the console's clock after which no new run is started.
    deadline: Option<Duration>,
    jobs: usize,
}

impl SearchLimits {
    /// Builds the limits from command-line options. The deadline is measured from now.
    pub(crate) fn from_args(
        search: &SearchArgs,
        handler_timeout: Duration,
        console: &Console<'_>,
    ) -> Result<SearchLimits, CliError> {
        let duration = search.lasts.as_deref().map(|text| inputs::parse_duration("--for", text));
        let deadline =
            duration.transpose()?.map(|duration| (console.clock)().saturating_add(duration));
        let jobs = search.jobs.unwrap_or_else(available_cores).min(MAX_JOBS);
        if jobs == 0 {
            return Err(CliError::Usage("--jobs 0: must be at least 1".to_string()));
        }
        Ok(SearchLimits { handler_timeout, deadline, jobs })
    }

    /// Returns a copy whose deadline is halfway between now and the current deadline.
    pub(crate) fn with_half_time(self, console: &Console<'_>) -> SearchLimits {
        let now = (console.clock)();
        SearchLimits {
            deadline: self.deadline.map(|end| now + end.saturating_sub(now) / 2),
            ..self
        }
    }

    /// Returns a closure that is true once the deadline has passed or the user has interrupted the
    /// command.
    pub(crate) fn stop_condition<'c>(
        self,
        console: &Console<'c>,
    ) -> impl Fn() -> bool + Sync + use<'c> {
        let (clock, interrupted) = (console.clock, console.interrupted);
        move || interrupted() || self.deadline.is_some_and(|deadline| clock() >= deadline)
    }

    pub(crate) fn executor<'a, 'c: 'a>(
        self,
        subject: &'a dyn Subject,
        console: &Console<'c>,
    ) -> Executor<'a> {
        Executor::new(subject, console.clock, exiting_watchdog(self.handler_timeout))
    }

    /// Returns a function that runs plans in parallel, or `None` if there is only one job.
    pub(crate) fn parallel_runner<'a, 'c: 'a>(
        self,
        subject: &'a dyn Subject,
        console: &Console<'c>,
    ) -> Option<Box<RunMany<'a>>> {
        if self.jobs == 1 {
            return None;
        }
        let watchdogs = (0..self.jobs).map(|_| exiting_watchdog(self.handler_timeout)).collect();
        let (pool, stop) =
            (WorkerPool::new(subject, console.clock, watchdogs), self.stop_condition(console));
        Some(Box::new(move |plans| pool.run_until(plans, &stop)))
    }
}

/// A failing run selected on the command line.
pub(crate) struct FailingRun<'a> {
    pub(crate) subject: &'a dyn Subject,
    pub(crate) plan: Plan,
    pub(crate) origin: Origin,
    /// The scenario name or file path, shown in the heading.
    pub(crate) name: String,
}

/// Resolves the arguments, either a repro or a scenario and a seed, to a failing run.
pub(crate) fn load_failing_run<'a>(
    catalogue: &'a Catalogue,
    arguments: &FailureArgs,
    console: &mut Console<'_>,
    limits: SearchLimits,
) -> Result<FailingRun<'a>, CliError> {
    let FailureArgs { what: source, seed, sets } = arguments;
    let name = source.clone();
    if source.ends_with(repro_file::EXTENSION) {
        if seed.is_some() {
            let message =
                format!("{source} is a repro, which already determines the run: omit --seed");
            return Err(CliError::Usage(message));
        }
        let (subject, repro) = repro_file::read(catalogue, source)?;
        let run =
            limits.executor(subject, console).run_without_history(repro.plan.clone(), None)?;
        let plan = match repro_file::fallback_plan(subject, &repro, &run.report.outcome) {
            Some(original) => {
                repro_file::warn_stale_repro(source, &repro.origin, console);
                original
            }
            None => repro.plan,
        };
        return Ok(FailingRun { subject, plan, origin: repro.origin, name });
    }
    if let Some(stem) = source.strip_suffix(".trace") {
        let repro_path = format!("{stem}{}", repro_file::EXTENSION);
        return Err(CliError::Usage(match Path::new(&repro_path).is_file() {
            true => format!("{source} is a trace; use the repro next to it, {repro_path}"),
            false => format!("{source} is a trace; use a repro, or a scenario with --seed"),
        }));
    }
    let Some(seed) = seed else {
        // Report an unknown scenario name before complaining about the missing seed.
        inputs::load_documents(catalogue, source)?;
        let message = format!("{source} is a scenario: add --seed N to choose a run");
        return Err(CliError::Usage(message));
    };
    let seed = inputs::parse_seed(seed)?;
    let selected = inputs::select_scenarios(catalogue, std::slice::from_ref(source), sets)?;
    let [selected] = selected.as_slice() else {
        return Err(CliError::Usage(format!("{source} matches several scenarios; name one")));
    };
    let plan = selected.planner.plan(seed)?;
    let origin = repro_file::build_origin(selected, seed, sets);
    Ok(FailingRun { subject: selected.planner.subject(), plan, origin, name })
}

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
    let FailingRun { subject, plan, origin, name } =
        load_failing_run(catalogue, &options.failure, console, limits)?;
    let path = options.out.clone().unwrap_or_else(|| default_repro_path(&name, &origin));
    if !options.json {
        console.print_title(&format_heading(&name, &plan))?;
    }
    let start = (console.clock)();
    let shrunk = shrink_with_progress(subject, &plan, &origin, ShrinkLimits::FULL, console, limits);
    let shrunk = shrunk.map_err(|error| match error {
        ShrinkError::Plan(error) => error.into(),
        ShrinkError::Nothing(ending) => CliError::Usage(format!(
            "{name}: nothing to shrink: no property was violated ({ending})"
        )),
    })?;
    let wall = (console.clock)().saturating_sub(start);
    let repro = limits.executor(subject, console).record_repro(shrunk.plan.clone(), origin)?;
    if repro.signature.as_ref() != Some(&shrunk.signature) {
        console.eprint_line(&nondeterminism_error(&shrunk.signature, repro.signature.as_deref()));
        if !options.limit.isolation.isolate {
            console.eprint_line(
                "squall: if the protocol keeps state outside its nodes, use --isolate",
            );
        }
        return Ok(Exit::Nondeterministic);
    }
    repro_file::write(&path, &repro)?;
    let wall_ns = u64::try_from(wall.as_nanos()).unwrap_or(u64::MAX);
    if options.json {
        let object = json!({
            "version": 1,
            "kind": "shrink",
            "signature": shrunk.signature,
            "fingerprint": shrunk.fingerprints.1,
            "before": shrunk.before,
            "after": shrunk.after,
            "runs": shrunk.runs,
            "wall_ns": wall_ns,
            "complete": shrunk.ended == StopReason::Complete,
            "changed": shrunk.changed,
            "repro": path,
        });
        console.print_line(&object.to_string())?;
    } else {
        for line in format_size_table(&shrunk, wall_ns, console.paint) {
            console.print_line(&line)?;
        }
        console.print_line("")?;
        for line in format_next_commands(&path, &options.limit, console) {
            console.print_line(&line)?;
        }
    }
    console.flush()?;
    console.eprint_line(&format!("repro written to {path}"));
    Ok(if (console.interrupted)() { Exit::Interrupted } else { Exit::Fine })
}

/// Formats the suggested `run`, `replay` and `explain` commands for a repro.
fn format_next_commands(path: &str, limit: &LimitArgs, console: &Console<'_>) -> [String; 3] {
    let (all, path) = (limit.format_flags(), shell_quote_path(path));
    let commands = [
        ("again", "run", all.as_str()),
        ("watch", "replay", limit.isolation.format_flag()),
        ("why", "explain", all.as_str()),
    ];
    commands.map(|(name, verb, flags)| {
        let name = console.paint.bold(&format!("{name:<8}"));
        format!("{name}{} {verb} {path}{flags}", console.program)
    })
}

/// Formats the settings that shrinking changed as wrapped, indented lines. Returns no lines if
/// nothing changed.
pub(crate) fn format_changed_settings(
    changed: &[SettingChange],
    indent: usize,
    paint: OutputStyle,
) -> Vec<String> {
    let mut items: Vec<String> = changed.iter().map(ToString::to_string).collect();
    let Some(first) = items.first_mut() else { return Vec::new() };
    first.insert_str(0, "changed: ");
    let lines = wrap_list(&items, paint.wrap_width().saturating_sub(indent));
    lines.into_iter().map(|line| format!("{:indent$}{line}", "")).collect()
}

/// Formats the error for a shrunk plan that fails differently when it is rerun.
fn nondeterminism_error(first: &str, second: Option<&str>) -> String {
    let second = second.map_or("nothing".to_string(), |second| format!("`{second}`"));
    format!(
        "squall: not deterministic: the shrunk run violated `{first}`, but a rerun violated \
         {second}; no repro was written"
    )
}

/// Shrinks a run before it is explained or reported, using half of the remaining time. Returns
/// `None` if the run is already shrunk or violates no property, or if time has run out.
pub(crate) fn shrink_if_needed(
    subject: &dyn Subject,
    plan: &Plan,
    origin: &Origin,
    console: &mut Console<'_>,
    limits: SearchLimits,
) -> Result<Option<ShrinkResult>, CliError> {
    // An explicit list of operations means that the plan has already been shrunk.
    if plan.operations.is_some() || limits.stop_condition(console)() {
        return Ok(None);
    }
    let limits = limits.with_half_time(console);
    match shrink_with_progress(subject, plan, origin, ShrinkLimits::SHORT, console, limits) {
        Ok(shrunk) => Ok(Some(shrunk)),
        Err(ShrinkError::Nothing(_)) => Ok(None),
        Err(ShrinkError::Plan(error)) => Err(error.into()),
    }
}

/// Formats the event counts before and after shrinking, and the settings that changed.
pub(crate) fn format_shrink_summary(shrunk: &ShrinkResult, paint: OutputStyle) -> Vec<String> {
    let (before, after) =
        (format_number(shrunk.before.events), format_count(shrunk.after.events, "event"));
    let rest =
        if shrunk.ended == StopReason::Stopped { "; stopped, may not be minimal" } else { "" };
    let mut lines = vec![format!("shrunk from {before} to {after}{rest}")];
    lines.extend(format_changed_settings(&shrunk.changed, 0, paint));
    lines
}

/// Shrinks a plan while showing a progress line.
fn shrink_with_progress(
    subject: &dyn Subject,
    plan: &Plan,
    origin: &Origin,
    effort: ShrinkLimits<'_>,
    console: &mut Console<'_>,
    limits: SearchLimits,
) -> Result<ShrinkResult, ShrinkError> {
    let (stop, many) = (limits.stop_condition(console), limits.parallel_runner(subject, console));
    let effort = ShrinkLimits { stop: &stop, many: many.as_deref(), ..effort };
    let mut executor = limits.executor(subject, console);
    let mut run = executor.runner();
    let (clock, mut last_update) = (console.clock, Duration::ZERO);
    let mut progress = |stage: &str, runs: u64, best: &Plan| {
        let now = clock();
        if now.saturating_sub(last_update) > Duration::from_millis(100) {
            last_update = now;
            let operations = best.operations.iter().flatten().map(Vec::len).sum::<usize>();
            console.show_progress(&format!(
                "{stage} · {} · {}, {}, {}",
                format_count(runs, "run"),
                format_count(best.faults.len() as u64, "fault"),
                format_count(operations as u64, "operation"),
                format_count(best.overrides.len() as u64, "message"),
            ));
        }
    };
    let unpinned =
        if stop() { None } else { recover_unpinned_plan(subject, plan, origin, &mut run) };
    let plan = unpinned.as_ref().unwrap_or(plan);
    let shrunk = make_smaller(subject, plan, effort, &mut run, &mut progress);
    console.show_progress("");
    shrunk
}

/// Returns the plan that `--pin` derived `plan` from, unless `plan` was edited or the code has
/// changed. The unpinned plan produces the same run but shrinks much better: a fault that targets
/// the leader still hits the leader when a different node wins the election.
fn recover_unpinned_plan(
    subject: &dyn Subject,
    plan: &Plan,
    origin: &Origin,
    run: &mut Run<'_>,
) -> Option<Plan> {
    let original = repro_file::regenerate_plan(subject, origin)?;
    if original == *plan || original.pinned(plan.faults.clone()) != *plan {
        return None;
    }
    (run(&original, None).ok()?.report.faults == plan.faults).then_some(original)
}

/// Returns the default repro path, such as `raft-partition-42.json` or `found-small.json`.
fn default_repro_path(name: &str, origin: &Origin) -> String {
    if let Some(stem) = name.strip_suffix(repro_file::EXTENSION) {
        return format!("{stem}-small.json");
    }
    format!("{}.json", run_file_stem(name, &origin.seed))
}

/// Returns a file stem that identifies a run, such as `raft-partition-42`.
pub(crate) fn run_file_stem(name: &str, seed: &str) -> String {
    let stem = name.strip_suffix(".toml").unwrap_or(name);
    format!("{}-{seed}", stem.trim_start_matches(['.', '/']).replace('/', "-"))
}

/// Formats the run's size before and after shrinking, and the runs and time spent.
fn format_size_table(shrunk: &ShrinkResult, wall_ns: u64, paint: OutputStyle) -> Vec<String> {
    let ShrinkResult { before, after, signature, .. } = shrunk;
    let mut lines =
        vec![String::new(), format!("{} {signature}", paint.failure("SHRUNK")), String::new()];
    lines.push(paint.dim(&format!("  {:<12} {:>12} {:>12}", "", "before", "after")));
    let row = |name: &str, cell: fn(&Size) -> String| {
        format!("  {name:<12} {:>12} {:>12}", cell(before), cell(after))
    };
    lines.push(row("events", |size| format_number(size.events)));
    lines.push(row("faults", |size| format_number(size.faults)));
    lines.push(row("operations", |size| format_number(size.operations)));
    lines.push(row("nodes", |size| format_number(size.nodes)));
    lines.push(row("clients", |size| format_number(size.clients)));
    lines.push(row("messages", |size| format_number(size.messages)));
    lines.push(row("simulated", |size| format_duration(size.simulated_ns)));
    let took = match wall_ns {
        0 => format_count(shrunk.runs, "run"),
        wall => format!("{} in {}", format_count(shrunk.runs, "run"), format_duration(wall)),
    };
    let rest = match shrunk.ended {
        StopReason::Complete => "",
        StopReason::Spent => "; stopped at the search limit, may not be minimal",
        StopReason::Stopped => "; stopped, may not be minimal",
    };
    lines.push(String::new());
    lines.extend(format_changed_settings(&shrunk.changed, 2, paint));
    lines.push(format!("  {took}{rest}"));
    let (first, last) = shrunk.fingerprints;
    let changed = if first == last { String::new() } else { format!(", was {first}") };
    lines.push(format!("  fingerprint {last}{changed}"));
    lines
}
