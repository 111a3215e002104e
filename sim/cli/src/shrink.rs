//! `squall shrink`: reduces a failing run to a small one that fails in the same way.
//!
//! The shrunk plan is rerun before it is written, to confirm that it still fails in the same way.

use crate::args::{FailureArgs, LimitArgs, SearchArgs};
use crate::catalogue::Catalogue;
use crate::console::{Console, Paint, watchdog};
use crate::exit::{Exit, Stop};
use crate::inputs;
use crate::repro_file;
use crate::sweep::cores;
use crate::verdict::heading;
use crate::words::{count, number, quoted_path, span, wrapped_list};
use serde_json::json;
use squall_engine::plan::Plan;
use squall_engine::subject::Subject;
use squall_explore::repro::Origin;
use squall_explore::shrink::{
    Effort, Ended, Run, RunMany, SettingChange, ShrinkError, Shrunk, Size, shrink as make_smaller,
};
use squall_explore::{Crew, Executor};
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
const JOBS_MAX: usize = 64;

/// Time and parallelism limits for a command that runs many plans.
#[derive(Clone, Copy)]
pub(crate) struct Limits {
    handler_timeout: Duration,
    /// The time on the console's clock after which no new run is started.
    deadline: Option<Duration>,
    jobs: usize,
}

impl Limits {
    /// Builds the limits from command-line options. The deadline is measured from now.
    pub(crate) fn of(
        search: &SearchArgs,
        handler_timeout: Duration,
        console: &Console<'_>,
    ) -> Result<Limits, Stop> {
        let lasts = search.lasts.as_deref().map(|text| inputs::duration("--for", text));
        let deadline = lasts.transpose()?.map(|lasts| (console.clock)().saturating_add(lasts));
        let jobs = search.jobs.unwrap_or_else(cores).min(JOBS_MAX);
        if jobs == 0 {
            return Err(Stop::Words("--jobs 0: must be at least 1".to_string()));
        }
        Ok(Limits { handler_timeout, deadline, jobs })
    }

    /// Returns a copy whose deadline is halfway between now and the current deadline.
    pub(crate) fn halved(self, console: &Console<'_>) -> Limits {
        let now = (console.clock)();
        Limits { deadline: self.deadline.map(|end| now + end.saturating_sub(now) / 2), ..self }
    }

    /// Returns a closure that is true once the deadline has passed or the user has interrupted the
    /// command.
    pub(crate) fn stop<'c>(self, console: &Console<'c>) -> impl Fn() -> bool + Sync + use<'c> {
        let (clock, interrupted) = (console.clock, console.interrupted);
        move || interrupted() || self.deadline.is_some_and(|deadline| clock() >= deadline)
    }

    pub(crate) fn executor<'a, 'c: 'a>(
        self,
        subject: &'a dyn Subject,
        console: &Console<'c>,
    ) -> Executor<'a> {
        Executor::new(subject, console.clock, watchdog(self.handler_timeout))
    }

    /// Returns a function that runs plans in parallel, or `None` if there is only one job.
    pub(crate) fn parallel<'a, 'c: 'a>(
        self,
        subject: &'a dyn Subject,
        console: &Console<'c>,
    ) -> Option<Box<RunMany<'a>>> {
        if self.jobs == 1 {
            return None;
        }
        let watchdogs = (0..self.jobs).map(|_| watchdog(self.handler_timeout)).collect();
        let (crew, stop) = (Crew::new(subject, console.clock, watchdogs), self.stop(console));
        Some(Box::new(move |plans| crew.run_until(plans, &stop)))
    }
}

/// A failing run selected on the command line.
pub(crate) struct Given<'a> {
    pub(crate) subject: &'a dyn Subject,
    pub(crate) plan: Plan,
    pub(crate) origin: Origin,
    /// The scenario name or file path, shown in the heading.
    pub(crate) called: String,
}

/// Resolves the arguments, either a repro or a scenario and a seed, to a failing run.
pub(crate) fn given<'a>(
    catalogue: &'a Catalogue,
    arguments: &FailureArgs,
    console: &mut Console<'_>,
    limits: Limits,
) -> Result<Given<'a>, Stop> {
    let FailureArgs { what, seed, sets } = arguments;
    let called = what.clone();
    if what.ends_with(repro_file::END) {
        if seed.is_some() {
            let message =
                format!("{what} is a repro, which already determines the run: omit --seed");
            return Err(Stop::Words(message));
        }
        let (subject, repro) = repro_file::read(catalogue, what)?;
        let ran = limits.executor(subject, console).search(repro.plan.clone(), None)?;
        let plan = match repro_file::instead(subject, &repro, &ran.report.outcome) {
            Some(original) => {
                repro_file::tell_instead(what, &repro.origin, console);
                original
            }
            None => repro.plan,
        };
        return Ok(Given { subject, plan, origin: repro.origin, called });
    }
    if let Some(stem) = what.strip_suffix(".trace") {
        let beside = format!("{stem}{}", repro_file::END);
        return Err(Stop::Words(match Path::new(&beside).is_file() {
            true => format!("{what} is a trace; use the repro next to it, {beside}"),
            false => format!("{what} is a trace; use a repro, or a scenario with --seed"),
        }));
    }
    let Some(seed) = seed else {
        // Report an unknown scenario name before complaining about the missing seed.
        inputs::documents(catalogue, what)?;
        let message = format!("{what} is a scenario: add --seed N to choose a run");
        return Err(Stop::Words(message));
    };
    let seed = inputs::seed(seed)?;
    let chosen = inputs::chosen(catalogue, std::slice::from_ref(what), sets)?;
    let [chosen] = chosen.as_slice() else {
        return Err(Stop::Words(format!("{what} matches several scenarios; name one")));
    };
    let plan = chosen.planner.plan(seed)?;
    let origin = repro_file::origin(chosen, seed, sets);
    Ok(Given { subject: chosen.planner.subject(), plan, origin, called })
}

pub(crate) fn shrink(
    catalogue: &Catalogue,
    options: &ShrinkArgs,
    console: &mut Console<'_>,
) -> Result<Exit, Stop> {
    let limits = Limits::of(&options.search, options.limit.patience()?, console)?;
    if let Some(path) = &options.out {
        repro_file::check_path("--out", path)?;
    }
    let Given { subject, plan, origin, called } =
        given(catalogue, &options.failure, console, limits)?;
    let path = options.out.clone().unwrap_or_else(|| beside(&called, &origin));
    if !options.json {
        console.title(&heading(&called, &plan))?;
    }
    let begun = (console.clock)();
    let shrunk = smaller(subject, &plan, &origin, Effort::FULL, console, limits);
    let shrunk = shrunk.map_err(|error| match error {
        ShrinkError::Plan(error) => error.into(),
        ShrinkError::Nothing(ending) => {
            Stop::Words(format!("{called}: nothing to shrink: no property was violated ({ending})"))
        }
    })?;
    let wall = (console.clock)().saturating_sub(begun);
    let repro = limits.executor(subject, console).record_repro(shrunk.plan.clone(), origin)?;
    if repro.signature.as_ref() != Some(&shrunk.signature) {
        console.remark(&diverged(&shrunk.signature, repro.signature.as_deref()));
        if !options.limit.isolation.isolate {
            console.remark("squall: if the protocol keeps state outside its nodes, use --isolate");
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
            "complete": shrunk.ended == Ended::Complete,
            "changed": shrunk.changed,
            "repro": path,
        });
        console.line(&object.to_string())?;
    } else {
        for line in table(&shrunk, wall_ns, console.paint) {
            console.line(&line)?;
        }
        console.line("")?;
        for line in commands(&path, &options.limit, console) {
            console.line(&line)?;
        }
    }
    console.flush()?;
    console.remark(&format!("repro written to {path}"));
    Ok(if (console.interrupted)() { Exit::Interrupted } else { Exit::Fine })
}

/// Formats the suggested `run`, `replay` and `explain` commands for a repro.
fn commands(path: &str, limit: &LimitArgs, console: &Console<'_>) -> [String; 3] {
    let (all, path) = (limit.flags(), quoted_path(path));
    let commands = [
        ("again", "run", all.as_str()),
        ("watch", "replay", limit.isolation.flag()),
        ("why", "explain", all.as_str()),
    ];
    commands.map(|(name, verb, flags)| {
        let name = console.paint.name(&format!("{name:<8}"));
        format!("{name}{} {verb} {path}{flags}", console.program)
    })
}

/// Formats the settings that shrinking changed as wrapped, indented lines. Returns no lines if
/// nothing changed.
pub(crate) fn changed_lines(changed: &[SettingChange], indent: usize, paint: Paint) -> Vec<String> {
    let mut items: Vec<String> = changed.iter().map(ToString::to_string).collect();
    let Some(first) = items.first_mut() else { return Vec::new() };
    first.insert_str(0, "changed: ");
    let lines = wrapped_list(&items, paint.width().saturating_sub(indent));
    lines.into_iter().map(|line| format!("{:indent$}{line}", "")).collect()
}

/// Formats the error for a shrunk plan that fails differently when it is rerun.
fn diverged(first: &str, second: Option<&str>) -> String {
    let second = second.map_or("nothing".to_string(), |second| format!("`{second}`"));
    format!(
        "squall: not deterministic: the shrunk run violated `{first}`, but a rerun violated {second}; no repro was written"
    )
}

/// Shrinks a run before it is explained or reported, using half of the remaining time. Returns
/// `None` if the run is already shrunk or violates no property, or if time has run out.
pub(crate) fn shrunk_first(
    subject: &dyn Subject,
    plan: &Plan,
    origin: &Origin,
    console: &mut Console<'_>,
    limits: Limits,
) -> Result<Option<Shrunk>, Stop> {
    // An explicit list of operations means that the plan has already been shrunk.
    if plan.operations.is_some() || limits.stop(console)() {
        return Ok(None);
    }
    let limits = limits.halved(console);
    match smaller(subject, plan, origin, Effort::SHORT, console, limits) {
        Ok(shrunk) => Ok(Some(shrunk)),
        Err(ShrinkError::Nothing(_)) => Ok(None),
        Err(ShrinkError::Plan(error)) => Err(error.into()),
    }
}

/// Formats the event counts before and after shrinking, and the settings that changed.
pub(crate) fn summary(shrunk: &Shrunk, paint: Paint) -> Vec<String> {
    let (before, after) = (number(shrunk.before.events), count(shrunk.after.events, "event"));
    let rest = if shrunk.ended == Ended::Stopped { "; stopped, may not be minimal" } else { "" };
    let mut lines = vec![format!("shrunk from {before} to {after}{rest}")];
    lines.extend(changed_lines(&shrunk.changed, 0, paint));
    lines
}

/// Shrinks a plan while showing a progress line.
fn smaller(
    subject: &dyn Subject,
    plan: &Plan,
    origin: &Origin,
    effort: Effort<'_>,
    console: &mut Console<'_>,
    limits: Limits,
) -> Result<Shrunk, ShrinkError> {
    let (stop, many) = (limits.stop(console), limits.parallel(subject, console));
    let effort = Effort { stop: &stop, many: many.as_deref(), ..effort };
    let mut executor = limits.executor(subject, console);
    let mut run = executor.runner();
    let (clock, mut shown) = (console.clock, Duration::ZERO);
    let mut progress = |what: &str, runs: u64, best: &Plan| {
        let now = clock();
        if now.saturating_sub(shown) > Duration::from_millis(100) {
            shown = now;
            let operations = best.operations.iter().flatten().map(Vec::len).sum::<usize>();
            console.progress(&format!(
                "{what} · {} · {}, {}, {}",
                count(runs, "run"),
                count(best.faults.len() as u64, "fault"),
                count(operations as u64, "operation"),
                count(best.overrides.len() as u64, "message"),
            ));
        }
    };
    let unpinned = if stop() { None } else { unpinned(subject, plan, origin, &mut run) };
    let plan = unpinned.as_ref().unwrap_or(plan);
    let shrunk = make_smaller(subject, plan, effort, &mut run, &mut progress);
    console.progress("");
    shrunk
}

/// Returns the plan that `--pin` derived `plan` from, unless `plan` was edited or the code has
/// changed. The unpinned plan produces the same run but shrinks much better: a fault that targets
/// the leader still hits the leader when a different node wins the election.
fn unpinned(
    subject: &dyn Subject,
    plan: &Plan,
    origin: &Origin,
    run: &mut Run<'_>,
) -> Option<Plan> {
    let drawn = repro_file::drawn(subject, origin)?;
    if drawn == *plan || drawn.pinned(plan.faults.clone()) != *plan {
        return None;
    }
    (run(&drawn, None).ok()?.report.faults == plan.faults).then_some(drawn)
}

/// Returns the default repro path, such as `raft-partition-42.json` or `found-small.json`.
fn beside(called: &str, origin: &Origin) -> String {
    if let Some(stem) = called.strip_suffix(repro_file::END) {
        return format!("{stem}-small.json");
    }
    format!("{}.json", run_name(called, &origin.seed))
}

/// Returns a file stem that identifies a run, such as `raft-partition-42`.
pub(crate) fn run_name(called: &str, seed: &str) -> String {
    let stem = called.strip_suffix(".toml").unwrap_or(called);
    format!("{}-{seed}", stem.trim_start_matches(['.', '/']).replace('/', "-"))
}

/// Formats the run's size before and after shrinking, and the runs and time spent.
fn table(shrunk: &Shrunk, wall_ns: u64, paint: Paint) -> Vec<String> {
    let Shrunk { before, after, signature, .. } = shrunk;
    let mut lines =
        vec![String::new(), format!("{} {signature}", paint.bad("SHRUNK")), String::new()];
    lines.push(paint.faint(&format!("  {:<12} {:>12} {:>12}", "", "before", "after")));
    let row = |name: &str, of: fn(&Size) -> String| {
        format!("  {name:<12} {:>12} {:>12}", of(before), of(after))
    };
    lines.push(row("events", |size| number(size.events)));
    lines.push(row("faults", |size| number(size.faults)));
    lines.push(row("operations", |size| number(size.operations)));
    lines.push(row("nodes", |size| number(size.nodes)));
    lines.push(row("clients", |size| number(size.clients)));
    lines.push(row("messages", |size| number(size.messages)));
    lines.push(row("simulated", |size| span(size.simulated_ns)));
    let took = match wall_ns {
        0 => count(shrunk.runs, "run"),
        wall => format!("{} in {}", count(shrunk.runs, "run"), span(wall)),
    };
    let rest = match shrunk.ended {
        Ended::Complete => "",
        Ended::Spent => "; stopped at the search limit, may not be minimal",
        Ended::Stopped => "; stopped, may not be minimal",
    };
    lines.push(String::new());
    lines.extend(changed_lines(&shrunk.changed, 2, paint));
    lines.push(format!("  {took}{rest}"));
    let (first, last) = shrunk.fingerprints;
    let changed = if first == last { String::new() } else { format!(", was {first}") };
    lines.push(format!("  fingerprint {last}{changed}"));
    lines
}
