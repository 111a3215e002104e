//! `squall run`: scenarios, seeds, and what came of each run.
//!
//! A seed is printed before its run begins.

use crate::args::RunArgs;
use crate::catalogue::Catalogue;
use crate::console::{Console, unless_closed, watchdog};
use crate::exit::{Exit, Stop};
use crate::inputs::Chosen;
use crate::log::Log;
use crate::slow::slow_property;
use crate::strayed::Strayed;
use crate::verdict::heading;
use crate::verdict::{Page, verdict};
use crate::words::quoted;
use crate::{determinism, inputs, json, many, repro_file};
use squall_engine::event::Event;
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_engine::subject::Subject;
use squall_engine::trace::{Reader, Scene};
use squall_explore::repro::{Origin, Repro};
use squall_explore::story::{Story, Teller};
use squall_explore::trace_file::TraceFile;
use squall_explore::watch::Watchdog;
use squall_explore::{Ran, execute};
use std::ops::RangeInclusive;

/// Runs what the arguments say.
pub(crate) fn run(
    catalogue: &Catalogue,
    options: &RunArgs,
    console: &mut Console<'_>,
) -> Result<Exit, Stop> {
    if let Some(path) = &options.pin {
        repro_file::check_path("--pin", path)?;
    }
    let mut watchdog = watchdog(options.patience()?);
    let is_repro = |path: &String| path.ends_with(repro_file::END);
    if let Some(path) = options.scenarios.iter().find(|path| is_repro(path)) {
        refuse_with_repro(path, options)?;
        return match options.scenarios.as_slice() {
            [path] => repro(catalogue, path, options, console, &mut watchdog),
            paths if paths.iter().all(is_repro) => {
                refuse_with_many(options)?;
                many::many_repros(catalogue, paths, options, console, &mut watchdog)
            }
            _ => {
                Err(Stop::Words(format!("{path} is a repro: run scenarios and repros separately")))
            }
        };
    }
    let seeds = wanted_seeds(options)?;
    let kept = options.keep.iter().map(|folder| format!("config.keep={folder}"));
    let sets: Vec<String> = options.sets.iter().cloned().chain(kept).collect();
    let chosen = inputs::chosen(catalogue, &options.scenarios, &sets)?;
    let several = chosen.len() > 1;
    let alone = match &seeds {
        Wanted::Many(_) => None,
        Wanted::One(seed) if !several => Some(*seed),
        Wanted::Any if !several => Some((console.entropy)()),
        Wanted::One(_) | Wanted::Any => None,
    };
    if let (Some(seed), [chosen]) = (alone, chosen.as_slice()) {
        return one(chosen, seed, options, console, &mut watchdog);
    }
    refuse_with_many(options)?;
    let (range, single) = match seeds {
        Wanted::Many(range) => (range, false),
        Wanted::One(seed) => (seed..=seed, true),
        Wanted::Any => {
            let seed = (console.entropy)();
            (seed..=seed, true)
        }
    };
    let lanes = chosen.into_iter().map(Chosen::into_lane);
    if single {
        return many::many_scenarios(lanes.collect(), *range.start(), options, console);
    }
    let mut exit = Exit::Fine;
    for (index, lane) in lanes.enumerate() {
        if index > 0 && !options.json {
            console.line("")?;
        }
        exit = exit.worse(many::many_seeds(lane, &range, options, console)?);
    }
    Ok(exit)
}

/// Refuses options that are about a single run.
fn refuse_with_many(options: &RunArgs) -> Result<(), Stop> {
    let given = [
        ("--trace", options.trace.is_some()),
        ("--pin", options.pin.is_some()),
        ("--check-determinism", options.check_determinism),
        ("--events", options.events),
    ];
    match given.into_iter().find(|(_, given)| *given) {
        None => Ok(()),
        Some((option, _)) => Err(Stop::Words(format!(
            "{option} needs a single run: name one scenario and one --seed"
        ))),
    }
}

/// Refuses options that would change what a repro runs.
fn refuse_with_repro(path: &str, options: &RunArgs) -> Result<(), Stop> {
    let given = [
        ("--seed", options.seed.is_some()),
        ("--seeds", options.seeds.is_some()),
        ("--set", !options.sets.is_empty()),
    ];
    match given.into_iter().find(|(_, given)| *given) {
        None => Ok(()),
        Some((option, _)) => Err(Stop::Words(format!(
            "{path} is a repro, which already fixes the run: leave out {option}"
        ))),
    }
}

/// The seeds that the user asks for.
enum Wanted {
    Any,
    One(u64),
    Many(RangeInclusive<u64>),
}

fn wanted_seeds(options: &RunArgs) -> Result<Wanted, Stop> {
    Ok(match (&options.seed, &options.seeds) {
        (Some(seed), _) => Wanted::One(inputs::seed(seed)?),
        (None, Some(range)) => Wanted::Many(inputs::seeds(range)?),
        (None, None) => Wanted::Any,
    })
}

/// One scenario with one seed.
fn one(
    chosen: &Chosen<'_>,
    seed: u64,
    options: &RunArgs,
    console: &mut Console<'_>,
    watchdog: &mut Watchdog,
) -> Result<Exit, Stop> {
    let plan = chosen.planner.plan(seed)?;
    let called = chosen.called.as_str();
    let program = console.program.as_str();
    let again = again(program, called, seed, options);
    let more = Some(command(program, called, "--seeds 1000", options));
    let this = format!("--seed {seed}");
    let smaller = Some(command_of(program, "shrink", called, &this, options));
    let watch = command_of(program, "replay", called, &this, options);
    let origin = repro_file::origin(chosen, seed, &options.sets);
    let subject = chosen.planner.subject();
    let why = None;
    let case = Case { called, subject, again, watch, more, smaller, why, origin, written: None };
    one_plan(&case, plan, options, console, watchdog)
}

/// A repro.
fn repro(
    catalogue: &Catalogue,
    path: &str,
    options: &RunArgs,
    console: &mut Console<'_>,
    watchdog: &mut Watchdog,
) -> Result<Exit, Stop> {
    let (subject, repro) = repro_file::read(catalogue, path)?;
    let case = Case {
        called: path,
        subject,
        again: format!("{} run {}", console.program, quoted(path)),
        watch: format!("{} replay {}", console.program, quoted(path)),
        more: None,
        smaller: Some(format!("{} shrink {}", console.program, quoted(path))),
        why: Some(format!("{} explain {}", console.program, quoted(path))),
        origin: repro.origin.clone(),
        written: Some(&repro),
    };
    one_plan(&case, repro.plan.clone(), options, console, watchdog)
}

/// What is run, and the commands that run it again, open it, and run it with many seeds.
struct Case<'a> {
    called: &'a str,
    subject: &'a dyn Subject,
    again: String,
    watch: String,
    more: Option<String>,
    /// The command that makes it smaller.
    smaller: Option<String>,
    /// The command that explains it, if it is a repro.
    why: Option<String>,
    origin: Origin,
    /// The repro that it is run from.
    written: Option<&'a Repro>,
}

/// One plan.
fn one_plan(
    case: &Case<'_>,
    plan: Plan,
    options: &RunArgs,
    console: &mut Console<'_>,
    watchdog: &mut Watchdog,
) -> Result<Exit, Stop> {
    let kinds = case.subject.facts().kinds;
    let mut trace =
        options.trace.as_ref().map(|path| TraceFile::begin(path, &plan, &kinds)).transpose()?;
    announce(&heading(case.called, &plan), options, console)?;
    let ran = match (trace.as_mut(), options.events) {
        (None, false) => execute(case.subject, plan, None, console.clock, watchdog)?,
        readers => ran_and_read(case.subject, plan, readers, console, watchdog)?,
    };
    let strayed = strayed(case, &ran, options, console, watchdog)?;
    let mut exit = show(case, &ran, strayed.as_ref(), options, console, watchdog)?;
    if options.check_determinism {
        console.line("")?;
        let patience = options.patience()?;
        let checked = determinism::check(case.subject, &ran, patience, console, watchdog)?;
        exit = exit.worse(checked);
    }
    if let Some(repro) = case.written {
        let changes = repro_file::changes(case.subject, repro, &ran, console, watchdog)?;
        console.flush()?;
        changes.iter().for_each(|line| console.remark(&format!("squall: {}: {line}", case.called)));
    }
    if let Some(path) = &options.pin {
        let plan = ran.plan.pinned(ran.report.faults.clone());
        let origin = case.origin.clone();
        let repro = repro_file::record(case.subject, plan, origin, console, watchdog)?;
        repro_file::write(path, &repro)?;
        console.flush()?;
        console.remark(&format!("repro written to {path}"));
    }
    if let (Some(trace), Some(path)) = (trace, &options.trace) {
        trace.finish(&ran.report)?;
        console.flush()?;
        console.remark(&format!("trace written to {path}"));
    }
    Ok(exit)
}

/// Prints the line before the first run: data for people, words beside JSON.
pub(crate) fn announce(
    line: &str,
    options: &RunArgs,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    match options.json {
        true => console.remark(line),
        false => console.title(line)?,
    }
    Ok(())
}

/// Runs while the log and the trace read on.
fn ran_and_read(
    subject: &dyn Subject,
    plan: Plan,
    (trace, events): (Option<&mut TraceFile>, bool),
    console: &mut Console<'_>,
    watchdog: &mut Watchdog,
) -> Result<Ran, Stop> {
    let (paint, clock) = (console.paint, console.clock);
    let mut log = events.then_some(Log { out: &mut *console.out, paint, failed: None });
    let trace = trace.map(|trace| trace as &mut dyn Reader);
    let mut both = Both(log.as_mut().map(|log| log as &mut dyn Reader), trace);
    let ran = execute(subject, plan, Some(&mut both), clock, watchdog)?;
    unless_closed(log.and_then(|log| log.failed).map_or(Ok(()), Err))?;
    Ok(ran)
}

/// Two readers, each of which may be missing.
struct Both<'a>(Option<&'a mut dyn Reader>, Option<&'a mut dyn Reader>);

impl Reader for Both<'_> {
    fn event(&mut self, event: &Event, scene: &dyn Scene) {
        for reader in [&mut self.0, &mut self.1].into_iter().flatten() {
            reader.event(event, scene);
        }
    }
}

/// If a repro's run has strayed, runs the one that the repro was made from.
fn strayed<'a>(
    case: &Case<'a>,
    ran: &Ran,
    options: &RunArgs,
    console: &mut Console<'_>,
    watchdog: &mut Watchdog,
) -> Result<Option<Strayed<'a>>, Stop> {
    let Some(repro) = case.written else { return Ok(None) };
    let clock = console.clock;
    let mut begin = |plan: &Plan| {
        let line = "the repro runs differently with this code, so the original run decides:";
        announce(line, options, console)?;
        announce(&heading(&repro.origin.scenario, plan), options, console)
    };
    Strayed::of(case.subject, repro, ran, &mut begin, (clock, watchdog))
}

/// Prints what came of a run, or of the one that decides in its place.
fn show(
    case: &Case<'_>,
    own: &Ran,
    strayed: Option<&Strayed<'_>>,
    options: &RunArgs,
    console: &mut Console<'_>,
    watchdog: &mut Watchdog,
) -> Result<Exit, Stop> {
    let Case { called, subject, again, watch, more, smaller, why, .. } = case;
    let ran = strayed.map_or(own, |strayed| strayed.decides(own));
    // What cannot be told does not keep the verdict from being told.
    let (story, trouble) = match story(*subject, ran, console, watchdog) {
        Err(Stop::Words(words)) => (None, Some(words)),
        told => (told?, None),
    };
    if options.json {
        let mut object = json::alone(called, own, again);
        strayed.iter().for_each(|strayed| strayed.add_to(&mut object));
        console.line(&object.to_string())?;
    } else {
        let note = strayed.map(|strayed| strayed.note(called, own));
        let note = note.as_deref();
        let (story, more) = (story.as_ref(), more.as_deref());
        let (smaller, why) = (smaller.as_deref(), why.as_deref());
        let page = Page { subject: *subject, ran, story, again, watch, more, smaller, why, note };
        for line in verdict(&page, console.paint) {
            console.line(&line)?;
        }
    }
    let slow = slow_property(*subject, ran, console, watchdog)?;
    if let Some(words) = trouble.or(slow) {
        console.flush()?;
        console.remark(&format!("squall: {words}"));
    }
    match &story {
        Some(story) if !story.same => {
            console.flush()?;
            console.remark("squall: not deterministic: a second run diverged");
            Ok(Exit::Nondeterministic)
        }
        Some(_) | None => Ok(ran.judgement.into()),
    }
}

/// What happened around a violation: the run is run again and read.
fn story(
    subject: &dyn Subject,
    ran: &Ran,
    console: &Console<'_>,
    watchdog: &mut Watchdog,
) -> Result<Option<Story>, Stop> {
    let Ending::Violated(violation) = &ran.report.outcome.ending else { return Ok(None) };
    let mut teller = Teller::new(violation);
    let second = execute(subject, ran.plan.clone(), Some(&mut teller), console.clock, watchdog)?;
    Ok(Some(teller.story(&ran.report, &second.report)))
}

/// The complete command that repeats a run.
pub(crate) fn again(program: &str, called: &str, seed: u64, options: &RunArgs) -> String {
    command(program, called, &format!("--seed {seed}"), options)
}

/// The complete command that runs many seeds.
pub(crate) fn again_many(
    program: &str,
    called: &str,
    seeds: &RangeInclusive<u64>,
    options: &RunArgs,
) -> String {
    let (first, last) = (seeds.start(), seeds.end());
    command(program, called, &format!("--seeds {first}..={last}"), options)
}

fn command(program: &str, called: &str, seeds: &str, options: &RunArgs) -> String {
    command_of(program, "run", called, seeds, options)
}

fn command_of(program: &str, verb: &str, called: &str, seeds: &str, options: &RunArgs) -> String {
    let sets: String = options.sets.iter().map(|set| format!(" --set {}", quoted(set))).collect();
    let isolate = if options.limit.isolation.isolate { " --isolate" } else { "" };
    format!("{program} {verb} {} {seeds}{sets}{isolate}", quoted(called))
}
