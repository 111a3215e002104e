//! `squall shrink`: a failing run, reduced to a small one that fails in the same way.
//!
//! The invariant: the repro that is written was run once more, and failed in the same way.

use crate::args::{FailureArgs, LastsArgs, LimitArgs};
use crate::catalogue::Catalogue;
use crate::console::{Console, Paint, watchdog};
use crate::exit::{Exit, Stop};
use crate::inputs;
use crate::repro_file;
use crate::sweep::cores;
use crate::verdict::heading;
use crate::words::{count, number, quoted, span};
use serde_json::json;
use squall_engine::plan::Plan;
use squall_engine::subject::Subject;
use squall_explore::repro::Origin;
use squall_explore::shrink::{
    Effort, Ended, Run, ShrinkError, Shrunk, Size, shrink as make_smaller,
};
use squall_explore::watch::{PATIENCE, Watchdog};
use squall_explore::{Crew, execute};
use std::path::Path;
use std::time::Duration;

/// What `shrink` takes.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(crate) struct ShrinkArgs {
    #[command(flatten)]
    pub(crate) failure: FailureArgs,
    /// Write the small repro to this file; by default it is named after the input.
    #[arg(long, value_name = "FILE")]
    pub(crate) out: Option<String>,
    #[command(flatten)]
    pub(crate) lasts: LastsArgs,
    #[command(flatten)]
    pub(crate) limit: LimitArgs,
    /// Print JSON: one object on one line.
    #[arg(long)]
    pub(crate) json: bool,
}

const AFTER: &str = "\
With --json, the object has \"version\": 1, \"kind\": \"shrink\" and signature, fingerprint, before
and after (each with events, faults, operations, nodes, clients, messages, simulated_ns), runs,
wall_ns, complete, repro.";

/// What keeps a command that runs many plans from taking for ever.
pub(crate) struct Limits {
    pub(crate) watchdog: Watchdog,
    /// When no more is begun, by the clock of the console.
    deadline: Option<Duration>,
}

impl Limits {
    /// What the user has set.
    pub(crate) fn of(
        limit: &LimitArgs,
        LastsArgs { lasts }: &LastsArgs,
        console: &Console<'_>,
    ) -> Result<Limits, Stop> {
        let lasts = lasts.as_deref().map(|text| inputs::duration("--for", text)).transpose()?;
        let deadline = lasts.map(|lasts| (console.clock)().saturating_add(lasts));
        Ok(Limits { watchdog: watchdog(limit.patience()?), deadline })
    }

    /// The limits where the user can set none.
    pub(crate) fn usual() -> Limits {
        Limits { watchdog: watchdog(PATIENCE), deadline: None }
    }

    /// Does something that half of the time is for.
    pub(crate) fn halved<'c, T>(
        &mut self,
        console: &mut Console<'c>,
        work: impl FnOnce(&mut Console<'c>, &mut Limits) -> T,
    ) -> T {
        let (now, whole) = ((console.clock)(), self.deadline);
        self.deadline = whole.map(|whole| now + whole.saturating_sub(now) / 2);
        let done = work(console, self);
        self.deadline = whole;
        done
    }

    /// Whether the time is up at an instant.
    pub(crate) fn is_over(&self, now: Duration) -> bool {
        self.deadline.is_some_and(|deadline| now >= deadline)
    }
}

/// A failing run by name, by file or by repro.
pub(crate) struct Given<'a> {
    pub(crate) subject: &'a dyn Subject,
    pub(crate) plan: Plan,
    pub(crate) origin: Origin,
    /// What the heading calls it.
    pub(crate) called: String,
}

/// The run that the arguments name.
pub(crate) fn given<'a>(
    catalogue: &'a Catalogue,
    arguments: &FailureArgs,
    console: &mut Console<'_>,
    limits: &mut Limits,
) -> Result<Given<'a>, Stop> {
    let FailureArgs { what, seed, sets } = arguments;
    let called = what.clone();
    if what.ends_with(repro_file::END) {
        if seed.is_some() {
            let message =
                format!("{what} is a repro, which already fixes the run: leave out --seed");
            return Err(Stop::Words(message));
        }
        let (subject, repro) = repro_file::read(catalogue, what)?;
        let (clock, watchdog) = (console.clock, &mut limits.watchdog);
        let ran = execute(subject, repro.plan.clone(), None, clock, watchdog)?;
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
        // A name that is wrong is told first.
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
    let mut limits = Limits::of(&options.limit, &options.lasts, console)?;
    if let Some(path) = &options.out {
        repro_file::check_path("--out", path)?;
    }
    let Given { subject, plan, origin, called } =
        given(catalogue, &options.failure, console, &mut limits)?;
    let path = options.out.clone().unwrap_or_else(|| beside(&called, &origin));
    if !options.json {
        console.title(&heading(&called, &plan))?;
    }
    let begun = (console.clock)();
    let shrunk = smaller(subject, &plan, &origin, Effort::FULL, console, &mut limits);
    let shrunk = shrunk.map_err(|error| match error {
        ShrinkError::Plan(error) => error.into(),
        ShrinkError::Nothing(ending) => {
            Stop::Words(format!("{called}: nothing to shrink: no property was violated ({ending})"))
        }
    })?;
    let wall = (console.clock)().saturating_sub(begun);
    let watchdog = &mut limits.watchdog;
    let repro = repro_file::record(subject, shrunk.plan.clone(), origin, console, watchdog)?;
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
            "repro": path,
        });
        console.line(&object.to_string())?;
    } else {
        for line in table(&shrunk, wall_ns, console.paint) {
            console.line(&line)?;
        }
        console.line("")?;
        for (name, verb) in [("again", "run"), ("watch", "replay"), ("why", "explain")] {
            let name = console.paint.name(&format!("{name:<8}"));
            let program = &console.program;
            console.line(&format!("{name}{program} {verb} {}", quoted(&path)))?;
        }
    }
    console.flush()?;
    console.remark(&format!("repro written to {path}"));
    Ok(if (console.interrupted)() { Exit::Interrupted } else { Exit::Fine })
}

/// Why a repro is not written: its run breaks something else each time.
fn diverged(first: &str, second: Option<&str>) -> String {
    let second = second.map_or("nothing".to_string(), |second| format!("`{second}`"));
    format!(
        "squall: not deterministic: the shrunk run broke `{first}`, and run again it broke \
         {second}; no repro was written"
    )
}

/// A run as it is to be looked at: shrunk, unless it is already, or breaks no promise. Returns how
/// far it was shrunk as well, in words.
pub(crate) fn shrunk_first(
    subject: &dyn Subject,
    plan: Plan,
    origin: &Origin,
    console: &mut Console<'_>,
    limits: &mut Limits,
) -> Result<(Plan, Option<String>), Stop> {
    // Shrinking writes out the operations before all else.
    if plan.operations.is_some() {
        return Ok((plan, None));
    }
    match smaller(subject, &plan, origin, Effort::SHORT, console, limits) {
        Ok(Shrunk { plan, before, after, .. }) => {
            let (before, after) = (number(before.events), count(after.events, "event"));
            Ok((plan, Some(format!("shrunk from {before} to {after}"))))
        }
        Err(ShrinkError::Nothing(_)) => Ok((plan, None)),
        Err(ShrinkError::Plan(error)) => Err(error.into()),
    }
}

/// Shrinks with a line of progress.
fn smaller(
    subject: &dyn Subject,
    plan: &Plan,
    origin: &Origin,
    effort: Effort<'_>,
    console: &mut Console<'_>,
    Limits { watchdog, deadline }: &mut Limits,
) -> Result<Shrunk, ShrinkError> {
    let (clock, interrupted) = (console.clock, console.interrupted);
    let stop = || interrupted() || deadline.is_some_and(|deadline| clock() >= deadline);
    let dogs = (0..cores()).map(|_| crate::console::watchdog(watchdog.patience()));
    let crew = Crew::new(subject, clock, dogs.collect());
    let many = |plans: &[Plan]| crew.run(plans);
    let effort = Effort { stop: &stop, many: Some(&many), ..effort };
    let mut shown = Duration::ZERO;
    let mut run = |plan: &Plan, reader: Option<&mut dyn squall_engine::trace::Reader>| {
        execute(subject, plan.clone(), reader, clock, watchdog)
    };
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
    let unpinned = unpinned(subject, plan, origin, &mut run);
    let plan = unpinned.as_ref().unwrap_or(plan);
    let shrunk = make_smaller(subject, plan, effort, &mut run, &mut progress);
    console.progress("");
    shrunk
}

/// The plan that `--pin` made this one from, unless it was edited or the code has changed. It has
/// the same run, and shrinks far better: a fault that aims at the leader still hits it when the
/// election has gone another way.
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

/// The file of a repro that nobody named: `raft-partition-42.json`, or `found-small.json`.
fn beside(called: &str, origin: &Origin) -> String {
    if let Some(stem) = called.strip_suffix(repro_file::END) {
        return format!("{stem}-small.json");
    }
    format!("{}.json", run_name(called, &origin.seed))
}

/// The name of a run for files: `raft-partition-42`.
pub(crate) fn run_name(called: &str, seed: &str) -> String {
    let stem = called.strip_suffix(".toml").unwrap_or(called);
    format!("{}-{seed}", stem.trim_start_matches(['.', '/']).replace('/', "-"))
}

/// The sizes before and after, and what it took.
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
        Ended::Spent => "; stopped at the limit of effort, may not be minimal",
        Ended::Stopped => "; stopped, may not be minimal",
    };
    lines.push(String::new());
    lines.push(format!("  {took}{rest}"));
    let (first, last) = shrunk.fingerprints;
    let changed = if first == last { String::new() } else { format!(", was {first}") };
    lines.push(format!("  fingerprint {last}{changed}"));
    lines
}
