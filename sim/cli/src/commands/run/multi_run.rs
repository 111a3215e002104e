//! `squall run` with several seeds, scenarios or repros: prints a line for each notable run and a
//! summary. Seeds and scenarios run in parallel, and their lines are printed in order.

use super::hangs::Hangs;
use super::output_paths::prepare_output_paths;
use super::seed_checks::SeedChecks;
use super::stale_repro::StaleRepro;
use super::suggestions::{format_repro_command, format_rerun_command, format_rerun_range_command};
use super::{RunArgs, print_heading};
use crate::catalogue::Catalogue;
use crate::host::console::{Console, OutputStyle, exit_on_stuck_handler};
use crate::host::exit::{CliError, Exit};
use crate::ops::repro_file;
use crate::ops::run_progress::{RunProgress, show_on_stderr};
use crate::output::formatting::{format_count, to_single_line, truncate_middle};
use crate::output::verdict::DENIED_VERDICT;
use crate::output::{json, tally};
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_engine::subject::{OutputPaths, PlanError, Subject};
use squall_engine::trace::Reader;
use squall_explore::RunHandles;
use squall_explore::controls::Controls;
use squall_explore::determinism::Observer;
use squall_explore::repro::Repro;
use squall_explore::sweep::{
    Finding, Findings, RunSpace, Shard, StrategyKind, Sweep, SweepEnvironment, Task, Variant, sweep,
};
use squall_explore::watchdog::Watchdog;
use squall_explore::{Executor, FinishedRun, Readers, RunVerdict, Tally};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The maximum number of non-passing seeds that are listed individually.
const MAX_LISTED_SEEDS: usize = 10;

/// Runs one scenario with every seed in a range.
pub(super) fn run_seed_range(
    variant: Variant<'_>,
    seeds: &RangeInclusive<u64>,
    options: &RunArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let (first, last) = (*seeds.start(), *seeds.end());
    print_heading(&format!("seeds {first} to {last} · {}", variant.called), options, console)?;
    let (name, program, paint) = (variant.called.clone(), console.program.clone(), console.paint);
    let width = last.to_string().len();
    let line = |_: Task, run: &FinishedRun| {
        let seed = run.plan.seed;
        if options.json {
            return Some(
                json::run_to_json(
                    &name,
                    run,
                    &format_rerun_command(&program, &name, seed, options),
                )
                .to_string(),
            );
        }
        let listed = run.judgement.is_failure() || run.judgement == RunVerdict::AsExpected;
        listed.then(|| format!("  seed {seed:>width$}  {}", format_run_line(run, width + 7, paint)))
    };
    let max_lines = if options.json { usize::MAX } else { MAX_LISTED_SEEDS };
    let start = (console.clock)();
    let (mut tallies, checks) =
        run_in_parallel(vec![variant], seeds, (&line, max_lines), options, console)?;
    // A tally adds up the time of all threads, but the summary reports how long the user waited.
    let elapsed = (console.clock)().saturating_sub(start).as_nanos();
    tallies[0].wall_ns = tallies[0].wall_ns.min(u64::try_from(elapsed).unwrap_or(u64::MAX));
    let tally = &tallies[0];
    if options.json {
        console.print_line(&tally::summary_json(tally, &name, (first, last)).to_string())?;
        return Ok(tally::exit_code(tally));
    }
    for line in tally::format_summary(tally, console.paint) {
        console.print_line(&line)?;
    }
    let examples = tally::example_seeds(tally);
    let mut commands: Vec<String> = examples
        .into_iter()
        .map(|seed| format_rerun_command(&program, &name, seed, options))
        .collect();
    if commands.is_empty() && tally::exit_code(tally) != Exit::Fine {
        commands.push(format_rerun_range_command(&program, &name, seeds, options));
    }
    for command in commands {
        console.print_line(&format!("{}   {command}", console.paint.bold("again")))?;
    }
    let Some(checks) = checks else { return Ok(tally::exit_code(tally)) };
    let exit =
        checks.print(|seed| format_rerun_command(&program, &name, seed, options), console)?;
    Ok(exit.max_severity(tally::exit_code(tally)))
}

/// Runs several scenarios with the same seed.
pub(super) fn run_scenarios(
    variants: Vec<Variant<'_>>,
    seed: u64,
    options: &RunArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let names: Vec<String> = variants.iter().map(|variant| variant.called.clone()).collect();
    let summary = format_count(names.len() as u64, "scenario");
    print_heading(&format!("seed {seed} · {summary}"), options, console)?;
    let (program, paint) = (console.program.clone(), console.paint);
    let width = names.iter().map(|name| name.chars().count()).max().unwrap_or(0);
    let line = |task: Task, run: &FinishedRun| {
        let name = &names[task.lane];
        Some(match options.json {
            true => {
                json::run_to_json(name, run, &format_rerun_command(&program, name, seed, options))
                    .to_string()
            }
            false => format!("  {name:<width$}  {}", format_run_line(run, width + 2, paint)),
        })
    };
    let (tallies, _) =
        run_in_parallel(variants, &(seed..=seed), (&line, usize::MAX), options, console)?;
    let exits: Vec<Exit> = tallies.iter().map(tally::exit_code).collect();
    let failed = names.iter().zip(&exits).filter(|(_, exit)| **exit != Exit::Fine);
    let mut commands =
        failed.map(|(name, _)| format_rerun_command(&program, name, seed, options)).peekable();
    if !options.json && commands.peek().is_some() {
        console.print_line("")?;
        for command in commands {
            console.print_line(&format!("{}   {command}", console.paint.bold("again")))?;
        }
    }
    Ok(exits.into_iter().fold(Exit::Fine, Exit::max_severity))
}

pub(super) fn run_repros(
    catalogue: &Catalogue,
    paths: &[String],
    options: &RunArgs,
    console: &mut Console<'_>,
    watchdog: &mut Watchdog,
) -> Result<Exit, CliError> {
    // Read all repros first, so that an invalid file is reported before anything runs.
    let read = |path: &String| repro_file::read(catalogue, path);
    let mut repros = paths.iter().map(read).collect::<Result<Vec<_>, CliError>>()?;
    repros.iter_mut().for_each(|(_, repro)| options.apply_to_repro(&mut repro.repro));
    print_heading(&format_count(paths.len() as u64, "repro"), options, console)?;
    let width = paths.iter().map(|path| path.chars().count()).max().unwrap_or(0);
    let mut exit = Exit::Fine;
    for (path, (subject, repro)) in paths.iter().zip(&repros) {
        let mut executor = Executor::new(*subject, console.clock, &mut *watchdog);
        repro_file::warn_changed_files(*subject, repro, path, console);
        let (clock, is_terminal) = (console.clock, console.err_is_terminal);
        let show = show_on_stderr(console.err, is_terminal);
        let mut progress =
            RunProgress::for_programs(*subject, &repro.plan, clock, is_terminal, show);
        let reader = progress.as_mut().map(|progress| progress as _);
        let repro_run = executor.run_without_history(repro.plan.clone(), reader)?;
        drop(progress);
        repro_file::note_host_differences(
            *subject,
            (path, repro),
            &repro_run.report.outcome,
            console,
        );
        let stale = StaleRepro::detect(&mut executor, repro, &repro_run, &mut |_| Ok(()))?;
        let run = stale.as_ref().and_then(StaleRepro::deciding_run).unwrap_or(&repro_run);
        exit = exit.max_severity(Exit::of_run(run));
        let line = if options.json {
            let rerun_command = format_repro_command(&console.program, "run", path, options);
            let mut object = json::run_to_json(path, &repro_run, &rerun_command);
            stale.iter().for_each(|stale| stale.add_to_json(&mut object));
            object.to_string()
        } else {
            let prefix = stale.as_ref().map(StaleRepro::verdict_prefix).unwrap_or_default();
            let indent = width + 2 + prefix.chars().count();
            format!("  {path:<width$}  {prefix}{}", format_run_line(run, indent, console.paint))
        };
        console.print_line(&line)?;
        console.flush()?;
        for warning in stale.iter().flat_map(StaleRepro::warnings) {
            console.eprint_line(&format!("squall: {path}: {warning}"));
        }
    }
    Ok(exit)
}

/// A function that formats the output line for a run, or returns `None` to omit the run.
type RunFormatter<'a> = &'a (dyn Fn(Task, &FinishedRun) -> Option<String> + Sync);

/// Runs every scenario with every seed, and prints at most `max_lines` result lines.
fn run_in_parallel(
    variants: Vec<Variant<'_>>,
    seeds: &RangeInclusive<u64>,
    (line, max_lines): (RunFormatter<'_>, usize),
    options: &RunArgs,
    console: &mut Console<'_>,
) -> Result<(Vec<Tally>, Option<SeedChecks>), CliError> {
    let (sender, lines) = channel();
    let handler_timeout = options.handler_timeout()?;
    let host = RunHost {
        controls: Controls::default(),
        clock: console.clock,
        handler_timeout,
        line,
        lines: Mutex::new(OrderedLines { sender, next: 0, waiting: BTreeMap::new() }),
        output_paths: prepare_output_paths(options, OutputPaths::default())?,
        closed: AtomicBool::new(false),
        err_is_terminal: console.err_is_terminal,
        run_status: Mutex::default(),
        hangs: Arc::default(),
        checks: options.check_determinism.then(SeedChecks::default),
    };
    let mut strategy = StrategyKind::Uniform.build_strategy(&variants)?;
    let space = RunSpace { lanes: variants.len(), seeds: seeds.clone(), shard: Shard::WHOLE };
    let total_runs = space.run_count();
    let (sets, findings) = (options.settings(), Findings::default());
    let jobs = options.job_count()?.min(usize::try_from(total_runs).unwrap_or(usize::MAX));
    let sweep_all = Sweep { lanes: variants, space, jobs, sets, stop_after: None, findings };
    let mut printer = ResultPrinter { lines, max_lines, received: 0, error: None };
    let result = sweep(&sweep_all, &mut *strategy, &host, &mut |progress| {
        print_results(&mut printer, &host, console);
        host.closed.store(printer.error.is_some() || console.is_closed(), Ordering::Relaxed);
        if console.err_is_terminal {
            let progress = progress();
            let failed = progress.tallies.iter().map(|tally| tally.runs - tally.passed).sum();
            let mut status = tally::format_progress(failed, progress.runs, total_runs);
            if let Some(run_status) = &*lock(&host.run_status) {
                status = format!("{status} · {run_status}");
            }
            console.show_progress(&status);
        } else if let Some(run_status) = lock(&host.run_status).take() {
            console.eprint_line(&run_status);
        }
    });
    print_results(&mut printer, &host, console);
    if let Some(error) = printer.error {
        return Err(error);
    }
    if printer.received > max_lines {
        console.print_line(&format!("  and {} more", printer.received - max_lines))?;
    }
    Ok((result?.tallies, host.checks))
}

/// Prints the lines that are ready. If the next run has hung, reports that and ends the process.
fn print_results(printer: &mut ResultPrinter, host: &RunHost<'_>, console: &mut Console<'_>) {
    // Look for a hang before printing. If one is returned, all earlier lines are already queued.
    let hang = lock(&host.hangs).settled_report();
    printer.print_pending(console);
    if let Some(report) = hang {
        exit_on_stuck_handler(report);
    }
}

/// Ignores poisoning, because the sweep itself reports panics on its threads.
pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Sends the lines of runs in the order of their tasks, whichever thread finishes first.
struct OrderedLines {
    sender: Sender<String>,
    /// The number of the first task that has not been sent.
    next: u64,
    /// The finished tasks after `next`. `None` is a run that has no line.
    waiting: BTreeMap<u64, Option<String>>,
}

impl OrderedLines {
    fn add(&mut self, task_number: u64, line: Option<String>) {
        self.waiting.insert(task_number, line);
        while let Some(line) = self.waiting.remove(&self.next) {
            self.next += 1;
            if let Some(line) = line {
                // The receiver outlives the sweep, so sending cannot fail.
                let _ = self.sender.send(line);
            }
        }
    }
}

/// Prints result lines as the sweep produces them.
struct ResultPrinter {
    lines: Receiver<String>,
    max_lines: usize,
    /// The number of lines received, including lines that were not printed.
    received: usize,
    /// The first write error. Nothing more is printed once it is set.
    error: Option<CliError>,
}

impl ResultPrinter {
    fn print_pending(&mut self, console: &mut Console<'_>) {
        console.show_progress("");
        for line in self.lines.try_iter() {
            self.received += 1;
            if self.received <= self.max_lines && self.error.is_none() {
                self.error = console.print_line(&line).and_then(|()| console.flush()).err();
            }
        }
    }
}

/// The host interface for the sweep. Sends each run's output line to the `ResultPrinter`.
struct RunHost<'a> {
    controls: Controls,
    clock: &'a (dyn Fn() -> Duration + Sync),
    handler_timeout: Duration,
    line: RunFormatter<'a>,
    lines: Mutex<OrderedLines>,
    output_paths: OutputPaths,
    /// Whether standard output has been closed by its reader.
    closed: AtomicBool,
    err_is_terminal: bool,
    /// The latest progress of any run, for the thread that owns the console.
    run_status: Mutex<Option<String>>,
    /// The watchdogs record hangs here. The printing thread then ends the process.
    hangs: Arc<Mutex<Hangs>>,
    /// Present with `--check-determinism`.
    checks: Option<SeedChecks>,
}

impl SweepEnvironment for RunHost<'_> {
    fn clock(&self) -> Duration {
        (self.clock)()
    }

    /// `squall run` lists all failures of a seed and counts the seed once, so it needs no reruns.
    fn reruns_later_failures(&self) -> bool {
        false
    }

    fn enough(&self) -> bool {
        self.closed.load(Ordering::Relaxed) || lock(&self.hangs).first_task().is_some()
    }

    fn watchdog(&self, thread: usize) -> Watchdog {
        let hangs = self.hangs.clone();
        Watchdog::new(self.handler_timeout, move |report| lock(&hangs).record(thread, report))
    }

    fn set_current_task(&self, thread: usize, task: Option<Task>) {
        lock(&self.hangs).set_current_task(thread, task.map(|task| task.number));
    }

    fn run_with_handles(
        &self,
        subject: &dyn Subject,
        plan: Plan,
        reader: Option<&mut dyn Reader>,
        watchdog: &mut Watchdog,
        handles: &RunHandles,
    ) -> Result<FinishedRun, PlanError> {
        let handles = &handles.clone().with_controls(&self.controls);
        let mut executor = Executor::new(subject, self.clock, watchdog).with_handles(handles);
        // Runs cannot overwrite each other's saved files, because `squall run` rejects
        // `--keep` and `config.keep` when there is more than one seed.
        executor.keep_next_run();
        executor.save_next_run(self.output_paths.clone());
        let show = |status: &str| {
            *lock(&self.run_status) = (!status.is_empty()).then(|| status.to_string());
        };
        let mut progress =
            RunProgress::for_programs(subject, &plan, self.clock, self.err_is_terminal, show);
        let mut readers =
            Readers::default().and(reader).and(progress.as_mut().map(|progress| progress as _));
        let Some(checks) = self.checks.as_ref().filter(|checks| checks.wants(plan.seed)) else {
            return executor.run_without_history(plan, readers.as_reader());
        };
        let _bypass = handles.bypass_cache();
        let mut observer = Observer::default();
        let run = executor.run(plan, readers.and(Some(&mut observer)).as_reader())?;
        checks.check(&mut executor, &run, observer, self.handler_timeout);
        Ok(run)
    }

    fn ended(&self, task: Task, run: &FinishedRun) {
        // A hung handler may eventually return. Even then, print neither its run nor later runs.
        if lock(&self.hangs).first_task().is_some_and(|first| first <= task.number) {
            return;
        }
        let line = (self.line)(task, run);
        lock(&self.lines).add(task.number, line);
    }

    fn found(&self, _: &Finding, _: &Repro) -> Result<(), String> {
        Ok(())
    }
}

/// Returns the label for a verdict and the function that colours the label.
pub(super) fn verdict_label(
    verdict: RunVerdict,
) -> (&'static str, fn(OutputStyle, &str) -> String) {
    match verdict {
        RunVerdict::Passed => ("passed", OutputStyle::success),
        RunVerdict::AsExpected => ("VIOLATED as expected", OutputStyle::success),
        RunVerdict::Violated => ("VIOLATED", OutputStyle::failure),
        RunVerdict::Otherwise => ("VIOLATED, but not as expected", OutputStyle::failure),
        RunVerdict::NotCome => ("passed, but a violation was expected", OutputStyle::warning),
        RunVerdict::Undecided => ("UNDECIDED", OutputStyle::warning),
        RunVerdict::OutOfSteps => ("OUT OF STEPS", OutputStyle::warning),
    }
}

/// Formats the result of a run as one line.
fn format_run_line(run: &FinishedRun, indent: usize, paint: OutputStyle) -> String {
    if let Some(code) = run.denied_warning()
        && Exit::from(run.judgement) == Exit::Fine
    {
        return format!("{}  {code}", paint.failure(DENIED_VERDICT));
    }
    let outcome = &run.report.outcome;
    let details = match &outcome.ending {
        Ending::Passed => {
            format!("{}, digest {}", format_count(outcome.events, "event"), outcome.digest)
        }
        Ending::Violated(violation) => {
            let (property, event) = (&violation.property, violation.event);
            format!("{property} at {event}: {}", violation.sentence)
        }
        Ending::Undecided(reason) | Ending::OutOfSteps(reason) => {
            reason.lines().next().unwrap_or_default().to_string()
        }
    };
    let (label, color) = verdict_label(run.judgement);
    let details = match outcome.ending {
        Ending::Passed => details,
        Ending::Violated(_) | Ending::Undecided(_) | Ending::OutOfSteps(_) => {
            let width = paint.max_width().saturating_sub(indent + label.chars().count() + 2);
            truncate_middle(&to_single_line(&details), width)
        }
    };
    format!("{}  {details}", color(paint, label))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_wait_for_earlier_tasks() {
        let (sender, received) = channel();
        let mut lines = OrderedLines { sender, next: 0, waiting: BTreeMap::new() };
        lines.add(2, Some("third".to_string()));
        lines.add(1, None);
        assert_eq!(received.try_iter().count(), 0);
        lines.add(0, Some("first".to_string()));
        assert_eq!(received.try_iter().collect::<Vec<_>>(), ["first", "third"]);
    }
}
