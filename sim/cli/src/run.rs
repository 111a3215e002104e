//! `squall run`: runs scenarios and repros and prints their verdicts.
//!
//! The seed is always printed before the run starts.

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
use serde_json::Value;
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_engine::scenario::Roster;
use squall_engine::subject::{PlanError, Report, Subject};
use squall_engine::trace::Reader;
use squall_explore::capture::Capture;
use squall_explore::determinism::Observer;
use squall_explore::repro::{Origin, Repro};
use squall_explore::story::{Story, Teller};
use squall_explore::trace_file::TraceFile;
use squall_explore::watch::Watchdog;
use squall_explore::{Executor, Ran, Readers, Tally};
use std::ops::RangeInclusive;

/// Runs the scenarios or repros named on the command line.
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
                if options.keep.is_some() {
                    return Err(Stop::Words(KEEP_NEEDS_ONE_RUN.to_string()));
                }
                many::many_repros(catalogue, paths, options, console, &mut watchdog)
            }
            _ => {
                Err(Stop::Words(format!("{path} is a repro: run scenarios and repros separately")))
            }
        };
    }
    let seeds = wanted_seeds(options)?;
    // Quote the value, or a directory name such as `7` would be parsed as a number.
    let kept = options.keep.iter().map(|folder| format!("config.keep={}", Value::from(&**folder)));
    let sets: Vec<String> = options.sets.iter().cloned().chain(kept).collect();
    let chosen = inputs::chosen(catalogue, &options.scenarios, &sets)?;
    let several = chosen.len() > 1;
    if !matches!(seeds, Wanted::Many(_)) {
        chosen.iter().for_each(|chosen| warn_of_obstructed_chaos(chosen, console));
    }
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
    if several || range.start() != range.end() {
        refuse_keep(&chosen, *range.start())?;
    }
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

/// Warns if the scenario has `[chaos]` faults that no seed can inject. This is only a warning,
/// because a single run never counts as vacuous.
fn warn_of_obstructed_chaos(chosen: &Chosen<'_>, console: &mut Console<'_>) {
    for gap in Tally::of(&chosen.planner).coverage.gaps(true) {
        console.remark(&format!("squall: warning: {}: {}", chosen.called, gap.sentence()));
    }
}

/// Rejects options that apply only to a single run.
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

const KEEP_NEEDS_ONE_RUN: &str =
    "--keep and `config.keep` need a single run: name one scenario and one --seed";

/// Rejects `--keep` for multiple runs, whose files would overwrite each other.
fn refuse_keep(chosen: &[Chosen<'_>], seed: u64) -> Result<(), Stop> {
    for Chosen { planner, .. } in chosen {
        if planner.subject().starts_programs() && planner.plan(seed)?.config["keep"].is_string() {
            return Err(Stop::Words(KEEP_NEEDS_ONE_RUN.to_string()));
        }
    }
    Ok(())
}

/// Returns the plan to run for a repro. Removes any stored `config.keep`, which points to the
/// original run's directory, and applies `--keep` instead.
fn repro_plan(subject: &dyn Subject, repro: &Repro, options: &RunArgs) -> Result<Plan, Stop> {
    let mut plan = repro.plan.clone();
    if !subject.starts_programs() {
        if options.keep.is_some() {
            return Err(Stop::Words("--keep is for real programs, and this repro has none".into()));
        }
    } else if let Some(config) = plan.config.as_object_mut() {
        config.remove("keep");
        config.extend(options.keep.iter().map(|folder| ("keep".into(), Value::from(&**folder))));
    }
    Ok(plan)
}

/// Rejects options that would change the run stored in a repro.
fn refuse_with_repro(path: &str, options: &RunArgs) -> Result<(), Stop> {
    let given = [
        ("--seed", options.seed.is_some()),
        ("--seeds", options.seeds.is_some()),
        ("--set", !options.sets.is_empty()),
    ];
    match given.into_iter().find(|(_, given)| *given) {
        None => Ok(()),
        Some((option, _)) => Err(Stop::Words(format!(
            "{path} is a repro, which already determines the run: omit {option}"
        ))),
    }
}

/// The seeds requested on the command line.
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
    one_plan(&case, repro_plan(subject, &repro, options)?, options, console, watchdog)
}

/// The subject of a single run, with the follow-up commands to suggest after the verdict.
struct Case<'a> {
    called: &'a str,
    subject: &'a dyn Subject,
    again: String,
    watch: String,
    more: Option<String>,
    smaller: Option<String>,
    /// The `squall explain` command. Suggested only for repros.
    why: Option<String>,
    origin: Origin,
    /// The repro being run, if any.
    written: Option<&'a Repro>,
}

/// Runs one plan, prints the verdict, and writes the requested trace and repro files.
fn one_plan(
    case: &Case<'_>,
    plan: Plan,
    options: &RunArgs,
    console: &mut Console<'_>,
    watchdog: &mut Watchdog,
) -> Result<Exit, Stop> {
    let executor = &mut Executor::new(case.subject, console.clock, watchdog);
    let kinds = case.subject.facts().kinds;
    let mut trace =
        options.trace.as_ref().map(|path| TraceFile::begin(path, &plan, &kinds)).transpose()?;
    announce(&heading(case.called, &plan), options, console)?;

    let mut capture = case.subject.starts_programs().then(Capture::new);
    let mut observer = options.check_determinism.then(Observer::default);
    let (paint, flush) = (console.paint, case.subject.starts_programs());
    let mut log =
        options.events.then_some(Log { out: &mut *console.out, paint, flush, failed: None });
    let mut readers = Readers::default()
        .and(log.as_mut().map(|log| log as _))
        .and(trace.as_mut().map(|trace| trace as _))
        .and(capture.as_mut().map(|capture| capture as _))
        .and(observer.as_mut().map(|observer| observer as _));
    executor.keep_next_run();
    // The history of a passing run is needed only for a trace or a determinism check.
    let ran = if options.trace.is_some() || options.check_determinism {
        executor.run(plan, readers.as_reader())?
    } else {
        executor.search(plan, readers.as_reader())?
    };
    unless_closed(log.and_then(|log| log.failed).map_or(Ok(()), Err))?;
    let finished = Finished { ran: &ran, capture: capture.as_ref() };

    let strayed = strayed(case, &ran, options, console, executor)?;
    let mut exit = show(case, finished, strayed.as_ref(), options, console, executor)?;
    if let Some(observer) = observer {
        let (observed, timeout) = (observer.finish(&ran), options.patience()?);
        let comparison = determinism::compare(executor, &ran, &observed, timeout)?;
        exit = exit.worse(comparison.print(options.json, console)?);
    }
    if let Some(repro) = case.written {
        let changes = repro_file::changes(repro, &ran, |reader| finished.reread(executor, reader))?;
        console.flush()?;
        changes.iter().for_each(|line| console.remark(&format!("squall: {}: {line}", case.called)));
    }
    if let Some(path) = &options.pin {
        repro_file::write(path, &finished.pin(executor, case.origin.clone())?)?;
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

/// A finished run whose events can be replayed. Runs of real programs are captured, so the programs
/// need not be started again. For Rust nodes, rerunning is cheaper than capturing.
#[derive(Clone, Copy)]
struct Finished<'a> {
    ran: &'a Ran,
    capture: Option<&'a Capture>,
}

impl Finished<'_> {
    /// Feeds the run's events to `reader`, from the capture or by rerunning the plan.
    fn reread(
        self,
        executor: &mut Executor<'_>,
        reader: &mut dyn Reader,
    ) -> Result<Report, PlanError> {
        let plan = &self.ran.plan;
        let Some(capture) = self.capture else {
            return Ok(executor.search(plan.clone(), Some(reader))?.report);
        };
        capture.replay(Roster::new(&plan.cluster, &executor.subject().facts().kinds), reader);
        Ok(self.ran.report.clone())
    }

    /// Creates a repro of the run, with faults pinned to the times and targets that were injected.
    fn pin(self, executor: &mut Executor<'_>, origin: Origin) -> Result<Repro, PlanError> {
        let plan = self.ran.plan.pinned(self.ran.report.faults.clone());
        if self.capture.is_none() {
            return executor.record_repro(plan, origin);
        }
        // Pinning does not change the run, so the capture is also valid for the pinned plan.
        Repro::record(plan, origin, &mut |_, reader| self.reread(executor, reader))
    }

    /// Returns the story of the violation, or `None` if no property was violated.
    fn story(self, executor: &mut Executor<'_>) -> Result<Option<Story>, PlanError> {
        let report = &self.ran.report;
        let Ending::Violated(violation) = &report.outcome.ending else { return Ok(None) };
        let mut teller = Teller::new(violation);
        let second = self.reread(executor, &mut teller)?;
        Ok(Some(teller.story(report, &second)))
    }
}

/// Prints the heading before the first run. With `--json`, the heading goes to standard error.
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

/// Checks whether a repro is stale, and if so runs the original plan.
fn strayed<'a>(
    case: &Case<'a>,
    ran: &Ran,
    options: &RunArgs,
    console: &mut Console<'_>,
    executor: &mut Executor<'_>,
) -> Result<Option<Strayed<'a>>, Stop> {
    let Some(repro) = case.written else { return Ok(None) };
    let mut begin = |plan: &Plan| {
        let line = "the repro runs differently with this code, so the original run is checked:";
        announce(line, options, console)?;
        announce(&heading(&repro.origin.scenario, plan), options, console)
    };
    Strayed::of(executor, repro, ran, &mut begin)
}

/// Prints the verdict of a run. For a stale repro, prints the verdict of the original run.
fn show(
    case: &Case<'_>,
    finished: Finished<'_>,
    strayed: Option<&Strayed<'_>>,
    options: &RunArgs,
    console: &mut Console<'_>,
    executor: &mut Executor<'_>,
) -> Result<Exit, Stop> {
    let Case { called, subject, again, watch, more, smaller, why, .. } = case;
    let own = finished.ran;
    let original = strayed.and_then(Strayed::original);
    let decisive = original.map_or(finished, |ran| Finished { ran, capture: None });
    let ran = decisive.ran;
    // Print the verdict even if building the story fails.
    let (story, trouble) = match decisive.story(executor) {
        Ok(story) => (story, None),
        Err(error) => (None, Some(error.to_string())),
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
    let slow = slow_property(executor, ran)?;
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

/// Formats the command that repeats a run.
pub(crate) fn again(program: &str, called: &str, seed: u64, options: &RunArgs) -> String {
    command(program, called, &format!("--seed {seed}"), options)
}

/// Formats the command that repeats a range of seeds.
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
