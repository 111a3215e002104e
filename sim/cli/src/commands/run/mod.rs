//! `squall run`: runs scenarios and repros and prints their verdicts.
//!
//! The seed is always printed before the run starts.

mod args;
mod multi_run;
mod seed_checks;
mod slow_property;
mod stale_repro;
mod strace;

pub(crate) use args::RunArgs;

use crate::catalogue::Catalogue;
use crate::host::console::{Console, create_hang_watchdog, ignore_broken_pipe};
use crate::host::exit::{CliError, Exit};
use crate::ops::determinism::Cause;
use crate::ops::inputs::SelectedScenario;
use crate::ops::run_progress::{RunProgress, show_on_stderr};
use crate::ops::shrinking::is_shrunk_program_run;
use crate::ops::skipping::select_runnable_scenarios;
use crate::ops::{determinism, inputs, repro_file};
use crate::output::event_log::EventLog;
use crate::output::formatting::{shell_quote, shell_quote_path};
use crate::output::json;
use crate::output::program_logs::ProgramLogs;
use crate::output::verdict::{VerdictInput, format_heading, format_verdict};
use serde_json::Value;
use slow_property::find_slow_property;
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_engine::scenario::Roster;
use squall_engine::subject::{PlanError, Report, Subject};
use squall_engine::trace::Reader;
use squall_explore::breakpoint::Breakpoint;
use squall_explore::capture::Capture;
use squall_explore::determinism::Observer;
use squall_explore::repro::{Origin, Repro};
use squall_explore::story::{Story, StoryBuilder};
use squall_explore::trace_file::TraceFile;
use squall_explore::watchdog::Watchdog;
use squall_explore::{Executor, FinishedRun, Readers, Tally};
use stale_repro::StaleRepro;
use std::ops::RangeInclusive;
use strace::StraceLog;

/// Runs the scenarios or repros named on the command line.
pub(crate) fn run(
    catalogue: &Catalogue,
    options: &RunArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    if let Some(path) = &options.pin {
        repro_file::check_path("--pin", path)?;
    }
    let mut watchdog = create_hang_watchdog(options.handler_timeout()?);
    let is_repro = |path: &String| path.ends_with(repro_file::EXTENSION);
    if let Some(path) = options.scenarios.iter().find(|path| is_repro(path)) {
        reject_repro_overrides(path, options)?;
        return match options.scenarios.as_slice() {
            [path] => run_repro(catalogue, path, options, console, &mut watchdog),
            paths if paths.iter().all(is_repro) => {
                reject_single_run_options(options)?;
                if options.keep.is_some() {
                    return Err(CliError::Usage(KEEP_NEEDS_ONE_RUN.to_string()));
                }
                multi_run::run_repros(catalogue, paths, options, console, &mut watchdog)
            }
            _ => Err(CliError::Usage(format!(
                "{path} is a repro: run scenarios and repros separately"
            ))),
        };
    }
    let seeds = parse_seed_selection(options)?;
    // Quote the value. Otherwise a directory name such as `7` would be parsed as a number.
    let keep_override =
        options.keep.iter().map(|dir| format!("config.keep={}", Value::from(&**dir)));
    let sets: Vec<String> = options.sets.iter().cloned().chain(keep_override).collect();
    let selected = select_runnable_scenarios(catalogue, &options.scenarios, &sets, console)?;
    let several = selected.len() > 1;
    if !matches!(seeds, SeedSelection::Many(_)) {
        selected.iter().for_each(|selected| warn_if_chaos_faults_cannot_occur(selected, console));
    }
    let single_seed = match &seeds {
        SeedSelection::Many(_) => None,
        SeedSelection::One(seed) if !several => Some(*seed),
        SeedSelection::Random if !several => Some((console.entropy)()),
        SeedSelection::One(_) | SeedSelection::Random => None,
    };
    if let (Some(seed), [selected]) = (single_seed, selected.as_slice()) {
        return run_single_seed(selected, seed, options, console, &mut watchdog);
    }
    reject_single_run_options(options)?;
    let (range, single) = match seeds {
        SeedSelection::Many(range) => (range, false),
        SeedSelection::One(seed) => (seed..=seed, true),
        SeedSelection::Random => {
            let seed = (console.entropy)();
            (seed..=seed, true)
        }
    };
    if several || range.start() != range.end() {
        reject_output_settings(&selected, *range.start())?;
    }
    let variants = selected.into_iter().map(SelectedScenario::into_variant);
    if single {
        return multi_run::run_scenarios(variants.collect(), *range.start(), options, console);
    }
    let mut exit = Exit::Fine;
    for (index, variant) in variants.enumerate() {
        if index > 0 && !options.json {
            console.print_line("")?;
        }
        exit = exit.max_severity(multi_run::run_seed_range(variant, &range, options, console)?);
    }
    Ok(exit)
}

/// Warns if the scenario has `[chaos]` faults that no seed can inject. It is not an error, because
/// the vacuity rules do not apply to a single run.
fn warn_if_chaos_faults_cannot_occur(selected: &SelectedScenario<'_>, console: &mut Console<'_>) {
    for gap in Tally::for_planner(&selected.planner).coverage.gaps(true) {
        console.eprint_line(&format!("squall: warning: {}: {}", selected.name, gap.message()));
    }
}

/// Rejects options that apply only to a single run.
fn reject_single_run_options(options: &RunArgs) -> Result<(), CliError> {
    let flags = [
        ("--trace", options.trace.is_some()),
        ("--pin", options.pin.is_some()),
        ("--strace", options.strace.is_some()),
        ("--check-determinism", options.check_determinism && options.seeds.is_none()),
        ("--events", options.events),
        ("--logs", options.logs),
        ("--once", options.once),
        ("--break", options.break_at.is_some()),
    ];
    match flags.into_iter().find(|(_, is_set)| *is_set) {
        None => Ok(()),
        Some((option, _)) => Err(CliError::Usage(format!(
            "{option} needs a single run: name one scenario and one --seed"
        ))),
    }
}

const KEEP_NEEDS_ONE_RUN: &str =
    "--keep and `config.keep` need a single run: name one scenario and one --seed";

/// Rejects `--keep` and `config.strace` for multiple runs, whose files would overwrite each other.
fn reject_output_settings(selected: &[SelectedScenario<'_>], seed: u64) -> Result<(), CliError> {
    for SelectedScenario { planner, .. } in selected {
        if !planner.subject().starts_programs() {
            continue;
        }
        let config = planner.plan(seed)?.config;
        if config["keep"].is_string() {
            return Err(CliError::Usage(KEEP_NEEDS_ONE_RUN.to_string()));
        }
        if config[strace::CONFIG_KEY].is_string() {
            let message = "`config.strace` needs a single run: name one scenario and one --seed";
            return Err(CliError::Usage(message.to_string()));
        }
    }
    Ok(())
}

/// Returns the plan to run for a repro. A stored `config.keep` or `config.strace` points to the
/// original run's files, so it is removed. `--keep` is applied instead.
fn repro_plan(subject: &dyn Subject, repro: &Repro, options: &RunArgs) -> Result<Plan, CliError> {
    let mut plan = repro.plan.clone();
    if !subject.starts_programs() {
        if options.keep.is_some() {
            return Err(CliError::Usage(
                "--keep is for real programs, and this repro has none".into(),
            ));
        }
    } else if let Some(config) = plan.config.as_object_mut() {
        config.remove("keep");
        config.remove(strace::CONFIG_KEY);
        config.extend(options.keep.iter().map(|dir| ("keep".into(), Value::from(&**dir))));
    }
    Ok(plan)
}

/// Rejects options that would change the run stored in a repro.
fn reject_repro_overrides(path: &str, options: &RunArgs) -> Result<(), CliError> {
    let flags = [
        ("--seed", options.seed.is_some()),
        ("--seeds", options.seeds.is_some()),
        ("--set", !options.sets.is_empty()),
    ];
    match flags.into_iter().find(|(_, is_set)| *is_set) {
        None => Ok(()),
        Some(("--set", _))
            if options.sets.iter().any(|set| set.starts_with("config.programs.")) =>
        {
            Err(CliError::Usage(format!(
                "{path} is a repro, which already determines the run: omit --set. To check a fix, \
                 rebuild the program and rerun the repro, or run the scenario with --set"
            )))
        }
        Some((option, _)) => Err(CliError::Usage(format!(
            "{path} is a repro, which already determines the run: omit {option}"
        ))),
    }
}

/// The seeds requested on the command line.
enum SeedSelection {
    Random,
    One(u64),
    Many(RangeInclusive<u64>),
}

fn parse_seed_selection(options: &RunArgs) -> Result<SeedSelection, CliError> {
    Ok(match (&options.seed, &options.seeds) {
        (Some(seed), _) => SeedSelection::One(inputs::parse_seed(seed)?),
        (None, Some(range)) => SeedSelection::Many(inputs::parse_seed_range(range)?),
        (None, None) => SeedSelection::Random,
    })
}

fn run_single_seed(
    selected: &SelectedScenario<'_>,
    seed: u64,
    options: &RunArgs,
    console: &mut Console<'_>,
    watchdog: &mut Watchdog,
) -> Result<Exit, CliError> {
    let plan = selected.planner.plan(seed)?;
    let name = selected.name.as_str();
    let program = console.program.as_str();
    let rerun_command = format_rerun_command(program, name, seed, options);
    let more_seeds_command = Some(format_run_command(program, name, "--seeds 1000", options));
    let seed_flag = format!("--seed {seed}");
    let shrink_command = Some(format_command(program, "shrink", name, &seed_flag, options));
    let replay_command = format_command(program, "replay", name, &seed_flag, options);
    let origin = repro_file::build_origin(selected, seed, &options.sets);
    let subject = selected.planner.subject();
    let explain_command = None;
    let case = RunCase {
        name,
        subject,
        rerun_command,
        replay_command,
        more_seeds_command,
        shrink_command,
        explain_command,
        origin,
        repro: None,
    };
    run_plan(&case, plan, options, console, watchdog)
}

fn run_repro(
    catalogue: &Catalogue,
    path: &str,
    options: &RunArgs,
    console: &mut Console<'_>,
    watchdog: &mut Watchdog,
) -> Result<Exit, CliError> {
    let (subject, repro) = repro_file::read(catalogue, path)?;
    repro_file::warn_changed_files(subject, &repro, path, console);
    let command = |subcommand| format_repro_command(&console.program, subcommand, path, options);
    let case = RunCase {
        name: path,
        subject,
        rerun_command: command("run"),
        replay_command: command("replay"),
        more_seeds_command: None,
        shrink_command: (!is_shrunk_program_run(subject, &repro.plan, &repro.origin))
            .then(|| command("shrink")),
        explain_command: Some(command("explain")),
        origin: repro.origin.clone(),
        repro: Some(&repro),
    };
    run_plan(&case, repro_plan(subject, &repro, options)?, options, console, watchdog)
}

/// What a single run executes, and the follow-up commands to suggest after the verdict.
struct RunCase<'a> {
    name: &'a str,
    subject: &'a dyn Subject,
    rerun_command: String,
    replay_command: String,
    more_seeds_command: Option<String>,
    shrink_command: Option<String>,
    /// The `squall explain` command. Suggested only for repros.
    explain_command: Option<String>,
    origin: Origin,
    /// The repro being run, if any.
    repro: Option<&'a Repro>,
}

/// Runs one plan, prints the verdict, and writes the requested trace and repro files.
fn run_plan(
    case: &RunCase<'_>,
    mut plan: Plan,
    options: &RunArgs,
    console: &mut Console<'_>,
    watchdog: &mut Watchdog,
) -> Result<Exit, CliError> {
    let executor = &mut Executor::new(case.subject, console.clock, watchdog);
    let kinds = case.subject.facts().kinds;
    let mut breakpoint = set_breakpoint(executor, &plan, options)?;
    let strace = StraceLog::create(case.subject, &mut plan, options.strace.as_deref())?;
    let mut trace =
        options.trace.as_ref().map(|path| TraceFile::create(path, &plan, &kinds)).transpose()?;
    print_heading(&format_heading(case.name, &plan), options, console)?;

    let mut capture = (case.subject.starts_programs() || options.runs_once()).then(Capture::new);
    let mut observer = options.check_determinism.then(Observer::default);
    let readers = Readers::default()
        .and(trace.as_mut().map(|trace| trace as _))
        .and(capture.as_mut().map(|capture| capture as _))
        .and(breakpoint.as_mut().map(|breakpoint| breakpoint as _))
        .and(observer.as_mut().map(|observer| observer as _));
    if let Some(strace) = strace {
        strace.enable(&mut plan, console);
    }
    let run = execute_first_run(executor, plan, readers, options, console)?;
    let finished = ReplayableRun { run: &run, capture: capture.as_ref() };

    let stale = check_stale_repro(case, &run, options, console, executor)?;
    let mut exit = print_verdict(case, finished, stale.as_ref(), options, console, executor)?;
    if let Some(observer) = observer {
        let (observed, timeout) = (observer.finish(&run), options.handler_timeout()?);
        let comparison = determinism::check_determinism(executor, &run, &observed, timeout)?;
        exit = exit.max_severity(comparison.print(options.json, console)?);
    }
    if let Some(repro) = case.repro {
        let changes = repro_file::describe_changes(repro, &run, |reader| {
            finished.replay_events(executor, reader)
        })?;
        console.flush()?;
        changes
            .iter()
            .for_each(|line| console.eprint_line(&format!("squall: {}: {line}", case.name)));
    }
    if let Some(path) = &options.pin {
        repro_file::write(path, &finished.to_pinned_repro(executor, case.origin.clone())?)?;
        console.flush()?;
        console.eprint_line(&format!("repro written to {path}"));
    }
    if let (Some(trace), Some(path)) = (trace, &options.trace) {
        trace.finish(&run.report)?;
        console.flush()?;
        console.eprint_line(&format!("trace written to {path}"));
    }
    let stopped = breakpoint.map_or(Ok(()), Breakpoint::finish);
    stopped.map_err(|error| CliError::Usage(format!("--break: {error}")))?;
    Ok(exit)
}

/// Executes the run that the user asked for. Unlike reruns, it saves files, prints its events and
/// shows progress.
fn execute_first_run(
    executor: &mut Executor<'_>,
    plan: Plan,
    mut readers: Readers<'_>,
    options: &RunArgs,
    console: &mut Console<'_>,
) -> Result<FinishedRun, CliError> {
    let subject = executor.subject();
    let (paint, flush) = (console.paint, subject.starts_programs() || options.runs_once());
    let (out, json) = (&mut *console.out, options.json);
    let (prints, only_logs) = (options.events || options.logs, !options.events);
    let mut log = prints.then_some(EventLog { out, paint, json, only_logs, flush, error: None });
    // An updating line would garble the events, which may reach the same terminal through a pipe.
    let in_place = console.err_is_terminal && !prints;
    let show = show_on_stderr(console.err, in_place);
    let mut progress = RunProgress::for_programs(subject, &plan, console.clock, in_place, show);
    let mut readers = Readers::default()
        .and(log.as_mut().map(|log| log as _))
        .and(readers.as_reader())
        .and(progress.as_mut().map(|progress| progress as _));
    executor.keep_next_run();
    // The history of a passing run is needed only for a trace or a determinism check.
    let run = if options.trace.is_some() || options.check_determinism {
        executor.run(plan, readers.as_reader())?
    } else {
        executor.run_without_history(plan, readers.as_reader())?
    };
    ignore_broken_pipe(log.and_then(|log| log.error).map_or(Ok(()), Err))?;
    Ok(run)
}

/// Sets the breakpoint that `--break` requests for the executor's next run.
fn set_breakpoint(
    executor: &mut Executor<'_>,
    plan: &Plan,
    options: &RunArgs,
) -> Result<Option<Breakpoint>, CliError> {
    let Some(event) = options.break_at else { return Ok(None) };
    if executor.subject().starts_programs() {
        return Err(CliError::Usage("--break is for Rust nodes, not for real programs".into()));
    }
    let breakpoint = Breakpoint::new(event, executor.subject(), plan);
    executor.break_in_next_run(&breakpoint);
    Ok(Some(breakpoint))
}

/// A finished run whose events can be replayed. For real programs the events are captured, so the
/// programs need not be started again, and likewise with `--once`. Otherwise Rust nodes are rerun,
/// which is cheaper than capturing.
#[derive(Clone, Copy)]
struct ReplayableRun<'a> {
    run: &'a FinishedRun,
    capture: Option<&'a Capture>,
}

impl<'a> ReplayableRun<'a> {
    /// Feeds the run's events to `reader`, from the capture or by rerunning the plan.
    fn replay_events(
        self,
        executor: &mut Executor<'_>,
        reader: &mut dyn Reader,
    ) -> Result<Report, PlanError> {
        let plan = &self.run.plan;
        let Some(capture) = self.capture else {
            return Ok(executor.run_without_history(plan.clone(), Some(reader))?.report);
        };
        capture.replay(Roster::new(&plan.cluster, &executor.subject().facts().kinds), reader);
        Ok(self.run.report.clone())
    }

    /// Creates a repro of the run. Each fault is pinned to the time and targets that it had in this
    /// run.
    fn to_pinned_repro(
        self,
        executor: &mut Executor<'_>,
        origin: Origin,
    ) -> Result<Repro, PlanError> {
        let plan = self.run.plan.pinned(self.run.report.faults.clone());
        if self.capture.is_none() {
            return executor.record_repro(plan, origin);
        }
        // Pinning the faults does not change the run, so the captured events are also valid for the
        // pinned plan.
        Repro::record(plan, origin, &mut |_, reader| self.replay_events(executor, reader))
    }

    /// Returns what the verdict shows of the logs of real programs.
    fn summarize_logs(self, subject: &dyn Subject) -> Option<ProgramLogs<'a>> {
        let capture = self.capture.filter(|_| subject.starts_programs())?;
        let mut logs = ProgramLogs::new(self.run.report.outcome.violation());
        capture.replay(Roster::new(&self.run.plan.cluster, &subject.facts().kinds), &mut logs);
        Some(logs)
    }

    /// Returns the failure excerpt, or `None` if no property was violated.
    fn build_story(self, executor: &mut Executor<'_>) -> Result<Option<Story>, PlanError> {
        let report = &self.run.report;
        let Ending::Violated(violation) = &report.outcome.ending else { return Ok(None) };
        let mut builder = StoryBuilder::new(violation);
        // A plan with an explicit list of operations has been shrunk.
        if self.run.plan.operations.is_some() {
            builder = builder.detailed();
        }
        let second = self.replay_events(executor, &mut builder)?;
        Ok(Some(builder.build(report, &second)))
    }
}

/// Prints the heading before the first run. With `--json`, the heading goes to standard error.
fn print_heading(line: &str, options: &RunArgs, console: &mut Console<'_>) -> Result<(), CliError> {
    match options.json {
        true => console.eprint_line(line),
        false => console.print_title(line)?,
    }
    Ok(())
}

/// If a repro passes but no longer matches its recorded run, runs the plan that the repro was
/// created from.
fn check_stale_repro<'a>(
    case: &RunCase<'a>,
    run: &FinishedRun,
    options: &RunArgs,
    console: &mut Console<'_>,
    executor: &mut Executor<'_>,
) -> Result<Option<StaleRepro<'a>>, CliError> {
    let Some(repro) = case.repro else { return Ok(None) };
    if options.runs_once() {
        return Ok(StaleRepro::detect_without_running(repro, run));
    }
    let mut begin = |plan: &Plan| {
        let line = "the repro runs differently with this code, so the original run is checked:";
        print_heading(line, options, console)?;
        print_heading(&format_heading(&repro.origin.scenario, plan), options, console)
    };
    StaleRepro::detect(executor, repro, run, &mut begin)
}

/// Prints the verdict of a run. For a stale repro, prints the verdict of the original run.
fn print_verdict(
    case: &RunCase<'_>,
    finished: ReplayableRun<'_>,
    stale: Option<&StaleRepro<'_>>,
    options: &RunArgs,
    console: &mut Console<'_>,
    executor: &mut Executor<'_>,
) -> Result<Exit, CliError> {
    let RunCase { name, subject, rerun_command, replay_command, .. } = case;
    let this_run = finished.run;
    let original = stale.and_then(StaleRepro::original_run);
    let decisive = original.map_or(finished, |run| ReplayableRun { run, capture: None });
    let run = decisive.run;
    // Print the verdict even if the failure excerpt cannot be built.
    let (story, story_error) = match decisive.build_story(executor) {
        Ok(story) => (story, None),
        Err(error) => (None, Some(error.to_string())),
    };
    if options.json {
        let mut object = json::run_with_time_series(name, this_run, rerun_command);
        stale.iter().for_each(|stale| stale.add_to_json(&mut object));
        console.print_line(&object.to_string())?;
    } else {
        let note = stale.map(|stale| stale.verdict_note(name, this_run));
        let logs = decisive.summarize_logs(*subject);
        let page = VerdictInput {
            subject: *subject,
            run,
            story: story.as_ref(),
            logs: logs.as_ref(),
            rerun_command,
            replay_command,
            more_seeds_command: case.more_seeds_command.as_deref(),
            shrink_command: case.shrink_command.as_deref(),
            explain_command: case.explain_command.as_deref(),
            note: note.as_deref(),
        };
        for line in format_verdict(&page, console.paint) {
            console.print_line(&line)?;
        }
    }
    let slow = if options.runs_once() { None } else { find_slow_property(executor, run)? };
    if let Some(warning) = story_error.or(slow) {
        console.flush()?;
        console.eprint_line(&format!("squall: {warning}"));
    }
    match &story {
        Some(story) if !story.same => {
            console.flush()?;
            Cause::find(*subject, Some(&run.report.outcome)).report_divergence(console);
            Ok(Exit::Nondeterministic)
        }
        Some(_) | None => Ok(run.judgement.into()),
    }
}

/// Formats the command that repeats a run.
fn format_rerun_command(program: &str, name: &str, seed: u64, options: &RunArgs) -> String {
    format_run_command(program, name, &format!("--seed {seed}"), options)
}

/// Formats the command that repeats a range of seeds.
fn format_rerun_range_command(
    program: &str,
    name: &str,
    seeds: &RangeInclusive<u64>,
    options: &RunArgs,
) -> String {
    let (first, last) = (seeds.start(), seeds.end());
    format_run_command(program, name, &format!("--seeds {first}..={last}"), options)
}

fn format_run_command(program: &str, name: &str, seeds: &str, options: &RunArgs) -> String {
    format_command(program, "run", name, seeds, options)
}

fn format_command(
    program: &str,
    subcommand: &str,
    name: &str,
    seeds: &str,
    options: &RunArgs,
) -> String {
    let sets: String =
        options.sets.iter().map(|set| format!(" --set {}", shell_quote(set))).collect();
    let flags = format_limit_flags(subcommand, options) + &format_log_flag(subcommand, options);
    format!("{program} {subcommand} {} {seeds}{sets}{flags}", shell_quote_path(name))
}

/// Formats the command that passes a repro to `subcommand`.
fn format_repro_command(program: &str, subcommand: &str, path: &str, options: &RunArgs) -> String {
    let flags = format_limit_flags(subcommand, options) + &format_log_flag(subcommand, options);
    format!("{program} {subcommand} {}{flags}", shell_quote_path(path))
}

/// Formats `--log` for a suggested command that accepts it.
fn format_log_flag(subcommand: &str, options: &RunArgs) -> String {
    if matches!(subcommand, "run" | "replay") { options.log.format_flag() } else { String::new() }
}

/// Formats `--isolate` and `--handler-timeout` for a suggested command. `replay` accepts only
/// `--isolate`.
fn format_limit_flags(subcommand: &str, options: &RunArgs) -> String {
    if subcommand == "replay" {
        options.limit.isolation.format_flag().to_string()
    } else {
        options.limit.format_flags()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Command, ParsedArgs, parse};
    use std::ffi::OsString;

    fn parse_command(line: &str) -> Command {
        match parse(line.split(' ').map(OsString::from)) {
            ParsedArgs::Command(_, command) => *command,
            _ => panic!("{line}: not a valid command"),
        }
    }

    #[test]
    fn suggested_commands_keep_handler_timeout() {
        for (given, subcommand, expected) in [
            ("", "run", ""),
            (" --handler-timeout 5m", "run", " --handler-timeout 5m"),
            (" --handler-timeout 5m", "explain", " --handler-timeout 5m"),
            (" --handler-timeout 5m --isolate", "shrink", " --isolate --handler-timeout 5m"),
            (" --handler-timeout 5m --isolate", "replay", " --isolate"),
        ] {
            let Command::Run(options) = parse_command(&format!("squall run a/b{given}")) else {
                panic!("expected the run command");
            };
            let for_seed = format_command("squall", subcommand, "a/b", "--seed 7", &options);
            assert_eq!(for_seed, format!("squall {subcommand} a/b --seed 7{expected}"));
            let for_repro = format_repro_command("squall", subcommand, "a.json", &options);
            assert_eq!(for_repro, format!("squall {subcommand} a.json{expected}"));
            // The subcommand must accept every option that is suggested for it.
            parse_command(&for_seed);
            parse_command(&for_repro);
        }
    }
}
