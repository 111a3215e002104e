//! `squall run` with several seeds, scenarios or repros: prints a line for each notable run and a
//! summary. The runs use a single-threaded sweep so that results appear in order.

use crate::args::RunArgs;
use crate::catalogue::Catalogue;
use crate::console::{Console, Paint, watchdog};
use crate::exit::{Exit, Stop};
use crate::json;
use crate::repro_file;
use crate::run::{again, again_many, announce};
use crate::strayed::Strayed;
use crate::tally;
use crate::words::{count, one_line, quoted, shortened};
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_engine::subject::{PlanError, Subject};
use squall_engine::trace::Reader;
use squall_explore::repro::Repro;
use squall_explore::sweep::{
    Finding, Findings, Kind, Lane, Outside, Shard, Space, Sweep, Task, sweep,
};
use squall_explore::watch::Watchdog;
use squall_explore::{Executor, Judgement, Ran, Tally};
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

/// The maximum number of non-passing seeds that are listed individually.
const LISTED: usize = 10;

/// Runs one scenario with every seed in a range.
pub(crate) fn many_seeds(
    lane: Lane<'_>,
    seeds: &RangeInclusive<u64>,
    options: &RunArgs,
    console: &mut Console<'_>,
) -> Result<Exit, Stop> {
    let (first, last) = (*seeds.start(), *seeds.end());
    announce(&format!("seeds {first} to {last} · {}", lane.called), options, console)?;
    let (called, program, paint) = (lane.called.clone(), console.program.clone(), console.paint);
    let width = last.to_string().len();
    let line = |_: Task, ran: &Ran| {
        let seed = ran.plan.seed;
        if options.json {
            return Some(
                json::run(&called, ran, &again(&program, &called, seed, options)).to_string(),
            );
        }
        let listed = ran.judgement.is_bad() || ran.judgement == Judgement::AsExpected;
        listed.then(|| format!("  seed {seed:>width$}  {}", in_a_line(ran, width + 7, paint)))
    };
    let most = if options.json { usize::MAX } else { LISTED };
    let tallies = run_each(vec![lane], seeds, (&line, most), options, console)?;
    let tally = &tallies[0];
    if options.json {
        console.line(&tally::json(tally, &called, (first, last)).to_string())?;
        return Ok(tally::exit(tally));
    }
    for line in tally::lines(tally, console.paint) {
        console.line(&line)?;
    }
    let examples = tally::examples(tally);
    let mut commands: Vec<String> =
        examples.into_iter().map(|seed| again(&program, &called, seed, options)).collect();
    if commands.is_empty() && tally::exit(tally) != Exit::Fine {
        commands.push(again_many(&program, &called, seeds, options));
    }
    for command in commands {
        console.line(&format!("{}   {command}", console.paint.name("again")))?;
    }
    Ok(tally::exit(tally))
}

/// Runs several scenarios with the same seed.
pub(crate) fn many_scenarios(
    lanes: Vec<Lane<'_>>,
    seed: u64,
    options: &RunArgs,
    console: &mut Console<'_>,
) -> Result<Exit, Stop> {
    let names: Vec<String> = lanes.iter().map(|lane| lane.called.clone()).collect();
    let what = count(names.len() as u64, "scenario");
    announce(&format!("seed {seed} · {what}"), options, console)?;
    let (program, paint) = (console.program.clone(), console.paint);
    let width = names.iter().map(|name| name.chars().count()).max().unwrap_or(0);
    let line = |task: Task, ran: &Ran| {
        let name = &names[task.lane];
        Some(match options.json {
            true => json::run(name, ran, &again(&program, name, seed, options)).to_string(),
            false => format!("  {name:<width$}  {}", in_a_line(ran, width + 2, paint)),
        })
    };
    let tallies = run_each(lanes, &(seed..=seed), (&line, usize::MAX), options, console)?;
    let exits: Vec<Exit> = tallies.iter().map(tally::exit).collect();
    let failed = names.iter().zip(&exits).filter(|(_, exit)| **exit != Exit::Fine);
    let mut commands = failed.map(|(name, _)| again(&program, name, seed, options)).peekable();
    if !options.json && commands.peek().is_some() {
        console.line("")?;
        for command in commands {
            console.line(&format!("{}   {command}", console.paint.name("again")))?;
        }
    }
    Ok(exits.into_iter().fold(Exit::Fine, Exit::worse))
}

pub(crate) fn many_repros(
    catalogue: &Catalogue,
    paths: &[String],
    options: &RunArgs,
    console: &mut Console<'_>,
    watchdog: &mut Watchdog,
) -> Result<Exit, Stop> {
    // Read all repros first, so that an invalid file is reported before anything runs.
    let read = |path: &String| repro_file::read(catalogue, path);
    let repros = paths.iter().map(read).collect::<Result<Vec<_>, Stop>>()?;
    announce(&count(paths.len() as u64, "repro"), options, console)?;
    let width = paths.iter().map(|path| path.chars().count()).max().unwrap_or(0);
    let mut exit = Exit::Fine;
    for (path, (subject, repro)) in paths.iter().zip(&repros) {
        let mut executor = Executor::new(*subject, console.clock, &mut *watchdog);
        let own = executor.search(repro.plan.clone(), None)?;
        let strayed = Strayed::of(&mut executor, repro, &own, &mut |_| Ok(()))?;
        let ran = strayed.as_ref().map_or(&own, |strayed| strayed.decides(&own));
        exit = exit.worse(ran.judgement.into());
        let line = if options.json {
            let again = format!("{} run {}", console.program, quoted(path));
            let mut object = json::run(path, &own, &again);
            strayed.iter().for_each(|strayed| strayed.add_to(&mut object));
            object.to_string()
        } else {
            let mark = strayed.as_ref().map_or("", Strayed::mark);
            let indent = width + 2 + mark.chars().count();
            format!("  {path:<width$}  {mark}{}", in_a_line(ran, indent, console.paint))
        };
        console.line(&line)?;
        console.flush()?;
    }
    Ok(exit)
}

/// A function that formats the output line for a run, or returns `None` to omit the run.
type LineOf<'a> = &'a (dyn Fn(Task, &Ran) -> Option<String> + Sync);

/// Runs every scenario with every seed sequentially, and prints at most `max_lines` result lines.
fn run_each(
    lanes: Vec<Lane<'_>>,
    seeds: &RangeInclusive<u64>,
    (line, most): (LineOf<'_>, usize),
    options: &RunArgs,
    console: &mut Console<'_>,
) -> Result<Vec<Tally>, Stop> {
    let (sender, lines) = channel();
    let patience = options.patience()?;
    let here = OneByOne {
        clock: console.clock,
        patience,
        line,
        lines: sender,
        closed: AtomicBool::new(false),
    };
    let mut strategy = Kind::Uniform.strategy(&lanes)?;
    let space = Space { lanes: lanes.len(), seeds: seeds.clone(), shard: Shard::WHOLE };
    let all = space.runs();
    let (sets, findings) = (options.sets.clone(), Findings::default());
    let sweep_all = Sweep { lanes, space, jobs: 1, sets, stop_after: None, findings };
    let mut printer = Printer { lines, most, printed: 0, failed: None };
    let swept = sweep(&sweep_all, &mut *strategy, &here, &mut |progress| {
        printer.print(console);
        here.closed.store(printer.failed.is_some() || console.is_closed(), Ordering::Relaxed);
        if console.err_is_terminal {
            let progress = progress();
            let failed = progress.tallies.iter().map(|tally| tally.runs - tally.passed).sum();
            console.progress(&tally::progress(failed, progress.runs, all));
        }
    });
    printer.print(console);
    if let Some(stop) = printer.failed {
        return Err(stop);
    }
    if printer.printed > most {
        console.line(&format!("  and {} more", printer.printed - most))?;
    }
    Ok(swept?.tallies)
}

/// Prints result lines as the sweep produces them.
struct Printer {
    lines: Receiver<String>,
    most: usize,
    /// The number of lines received, including lines that were not printed.
    printed: usize,
    /// The first write error. Nothing more is printed once it is set.
    failed: Option<Stop>,
}

impl Printer {
    fn print(&mut self, console: &mut Console<'_>) {
        console.progress("");
        for line in self.lines.try_iter() {
            self.printed += 1;
            if self.printed <= self.most && self.failed.is_none() {
                self.failed = console.line(&line).and_then(|()| console.flush()).err();
            }
        }
    }
}

/// The host interface for a sequential sweep. Sends each run's output line to the `ResultPrinter`.
struct OneByOne<'a> {
    clock: &'a (dyn Fn() -> Duration + Sync),
    patience: Duration,
    line: LineOf<'a>,
    lines: Sender<String>,
    /// Whether standard output has been closed by its reader.
    closed: AtomicBool,
}

impl Outside for OneByOne<'_> {
    fn clock(&self) -> Duration {
        (self.clock)()
    }

    fn enough(&self) -> bool {
        self.closed.load(Ordering::Relaxed)
    }

    fn watchdog(&self, _: usize) -> Watchdog {
        watchdog(self.patience)
    }

    fn run(
        &self,
        subject: &dyn Subject,
        plan: Plan,
        reader: Option<&mut dyn Reader>,
        watchdog: &mut Watchdog,
    ) -> Result<Ran, PlanError> {
        let mut executor = Executor::new(subject, self.clock, watchdog);
        // Safe because `squall run` rejects `config.keep` when there is more than one seed.
        executor.keep_next_run();
        executor.search(plan, reader)
    }

    fn ended(&self, task: Task, ran: &Ran) {
        if let Some(line) = (self.line)(task, ran) {
            // The receiver outlives the sweep, so sending cannot fail.
            let _ = self.lines.send(line);
        }
    }

    fn found(&self, _: &Finding, _: &Repro) -> Result<(), String> {
        Ok(())
    }
}

/// Returns the label for a verdict and the function that colours the label.
pub(crate) fn verdict(judgement: Judgement) -> (&'static str, fn(Paint, &str) -> String) {
    match judgement {
        Judgement::Passed => ("passed", Paint::good),
        Judgement::AsExpected => ("VIOLATED as expected", Paint::good),
        Judgement::Violated => ("VIOLATED", Paint::bad),
        Judgement::Otherwise => ("VIOLATED, but not as expected", Paint::bad),
        Judgement::NotCome => ("passed, but a violation was expected", Paint::odd),
        Judgement::Undecided => ("UNDECIDED", Paint::odd),
        Judgement::OutOfSteps => ("OUT OF STEPS", Paint::odd),
    }
}

/// Formats the result of a run as one line.
fn in_a_line(ran: &Ran, indent: usize, paint: Paint) -> String {
    let outcome = &ran.report.outcome;
    let facts = match &outcome.ending {
        Ending::Passed => {
            format!("{}, digest {}", count(outcome.events, "event"), outcome.digest)
        }
        Ending::Violated(violation) => {
            let (property, event) = (&violation.property, violation.event);
            format!("{property} at {event}: {}", violation.sentence)
        }
        Ending::Undecided(why) | Ending::OutOfSteps(why) => why.clone(),
    };
    let (head, color) = verdict(ran.judgement);
    let facts = match outcome.ending {
        Ending::Passed => facts,
        Ending::Violated(_) | Ending::Undecided(_) | Ending::OutOfSteps(_) => {
            let width = paint.room().saturating_sub(indent + head.chars().count() + 2);
            shortened(&one_line(&facts), width)
        }
    };
    format!("{}  {facts}", color(paint, head))
}
