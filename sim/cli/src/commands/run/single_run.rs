//! `squall run` with one seed or one repro: executes the run, prints its verdict and writes the
//! requested files.

use super::output_paths::prepare_single_run_paths;
use super::replayable::ReplayableRun;
use super::slow_property::find_slow_property;
use super::stale_repro::StaleRepro;
use super::suggestions::{
    format_command, format_repro_command, format_rerun_command, format_run_command,
};
use super::{RunArgs, print_heading, validate, warn_if_chaos_faults_cannot_occur};
use crate::catalogue::Catalogue;
use crate::host::console::{Console, ignore_broken_pipe};
use crate::host::exit::{CliError, Exit};
use crate::ops::determinism::Cause;
use crate::ops::inputs::SelectedScenario;
use crate::ops::measuring::Measurement;
use crate::ops::run_progress::{RunProgress, show_on_stderr};
use crate::ops::secrets;
use crate::ops::{determinism, repro_file};
use crate::output::event_log::EventLog;
use crate::output::json;
use crate::output::verdict::{VerdictInput, format_heading, format_verdict};
use squall_engine::plan::Plan;
use squall_engine::subject::{OutputPaths, PlanKey, ProgramPlan, Subject};
use squall_explore::breakpoint::Breakpoint;
use squall_explore::capture::Capture;
use squall_explore::determinism::Observer;
use squall_explore::repro::{Origin, StoredRepro};
use squall_explore::shrink::{SettingChange, diff_settings};
use squall_explore::trace_file::TraceFile;
use squall_explore::watchdog::Watchdog;
use squall_explore::{Executor, FinishedRun, Readers};

pub(super) fn run_single_seed(
    selected: &SelectedScenario<'_>,
    seed: u64,
    options: &RunArgs,
    console: &mut Console<'_>,
    watchdog: &mut Watchdog,
) -> Result<Exit, CliError> {
    let has_denied_gap = warn_if_chaos_faults_cannot_occur(selected, console);
    let plan = selected.planner.plan(seed)?;
    let name = selected.name.as_str();
    let program = console.program.as_str();
    let rerun_command = format_rerun_command(program, name, seed, options);
    let more_seeds_command = Some(format_run_command(program, name, "--seeds 1000", options));
    let seed_flag = format!("--seed {seed}");
    let shrink_command = format_command(program, "shrink", name, &seed_flag, options);
    let replay_command = format_command(program, "replay", name, &seed_flag, options);
    let origin = repro_file::build_origin(selected, seed, &options.settings());
    let subject = selected.planner.subject();
    let explain_command = None;
    let case = RunCase {
        name,
        subject,
        rerun_command,
        replay_command,
        inspect_command: format_command(program, "inspect", name, &seed_flag, options),
        more_seeds_command,
        shrink_command,
        explain_command,
        origin,
        repro: None,
        is_shrunk: false,
        has_denied_gap,
    };
    run_plan(&case, plan, options, console, watchdog)
}

pub(super) fn run_repro(
    catalogue: &Catalogue,
    path: &str,
    options: &RunArgs,
    console: &mut Console<'_>,
    watchdog: &mut Watchdog,
) -> Result<Exit, CliError> {
    let (subject, mut repro) = repro_file::read(catalogue, path)?;
    repro_file::warn_changed_files(subject, &repro, path, console);
    let is_shrunk = repro.is_shrunk(Some(subject));
    options.apply_to_repro(&mut repro.repro);
    let command = |subcommand| format_repro_command(&console.program, subcommand, path, options);
    let case = RunCase {
        name: path,
        subject,
        rerun_command: command("run"),
        replay_command: command("replay"),
        inspect_command: command("inspect"),
        more_seeds_command: None,
        shrink_command: command("shrink"),
        explain_command: Some(command("explain")),
        origin: repro.origin.clone(),
        repro: Some(&repro),
        is_shrunk,
        has_denied_gap: false,
    };
    // Ignore the repro's `config.keep` and `config.strace`. They name files of the original run,
    // which may have been on someone else's machine.
    let mut plan = repro.plan.clone();
    OutputPaths::take_from_plan(subject, &mut plan);
    run_plan(&case, plan, options, console, watchdog)
}

/// What a single run executes, and the follow-up commands to suggest after the verdict.
struct RunCase<'a> {
    name: &'a str,
    subject: &'a dyn Subject,
    rerun_command: String,
    replay_command: String,
    inspect_command: String,
    more_seeds_command: Option<String>,
    /// The `squall shrink` command. Suggested only if the reported run is not shrunk.
    shrink_command: String,
    /// The `squall explain` command. Suggested only for repros.
    explain_command: Option<String>,
    origin: Origin,
    /// The repro being run, if any.
    repro: Option<&'a StoredRepro>,
    is_shrunk: bool,
    /// Whether `checks.deny` covers a warning about the scenario, rather than about the run.
    has_denied_gap: bool,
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
    validate::reject_unsupported_options(case.subject, options)?;
    let mut breakpoint = options.break_at.map(|event| Breakpoint::new(event, case.subject, &plan));
    breakpoint.iter().for_each(|breakpoint| executor.break_in_next_run(breakpoint));
    let paths = prepare_single_run_paths(options, case.subject, &mut plan)?;
    let mut trace =
        options.trace.as_ref().map(|path| TraceFile::create(path, &plan, &kinds)).transpose()?;
    print_heading(
        &format_heading(case.name, &plan, &case.origin, case.is_shrunk),
        options,
        console,
    )?;

    let avoids_reruns = case.subject.capabilities().expensive_runs || options.runs_once();
    let mut capture = avoids_reruns.then(Capture::new);
    let mut observer = options.check_determinism.then(Observer::default);
    let readers = Readers::default()
        .and(trace.as_mut().map(|trace| trace as _))
        .and(capture.as_mut().map(|capture| capture as _))
        .and(breakpoint.as_mut().map(|breakpoint| breakpoint as _))
        .and(observer.as_mut().map(|observer| observer as _));
    // The path is printed before the run, which may hang.
    if let Some(path) = &paths.strace {
        console.eprint_line(&format!("writing the syscall log to {path}"));
    }
    executor.save_next_run(paths);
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
        let mut changes = repro_file::describe_changes(repro, &run, |reader| {
            finished.replay_events(executor, reader)
        })?;
        changes.extend(stale.iter().flat_map(StaleRepro::warnings));
        console.flush()?;
        changes
            .iter()
            .for_each(|line| console.eprint_line(&format!("squall: {}: {line}", case.name)));
    }
    let pinned = options.pin.as_ref().map(|path| pin(case, finished, path, executor, console));
    let pinned = pinned.transpose()?;
    if let (Some(trace), Some(path)) = (trace, &options.trace) {
        trace.finish(&run.report)?;
        announce_file(&format!("trace written to {path}"), &run.plan, console)?;
    }
    let stopped = breakpoint.map_or(Ok(()), Breakpoint::finish);
    stopped.map_err(|error| CliError::Usage(format!("--break: {error}")))?;
    if let Some(pinned) = pinned {
        let (stop, handler_timeout) = (&|| options.runs_once(), options.handler_timeout()?);
        let measurement = Measurement { earlier_runs: 1, stop, job: None, handler_timeout, exit };
        measurement.add_to_file(case.subject, pinned, Some(&run), console)?;
    }
    Ok(exit)
}

/// Writes the repro for `--pin`, and returns its path and contents.
fn pin<'p>(
    case: &RunCase<'_>,
    finished: ReplayableRun<'_>,
    path: &'p str,
    executor: &mut Executor<'_>,
    console: &mut Console<'_>,
) -> Result<(&'p str, StoredRepro), CliError> {
    let repro = finished.to_pinned_repro(executor, case.origin.clone())?;
    let repro = StoredRepro::new(repro, case.is_shrunk);
    repro_file::write(path, &repro)?;
    announce_file(&format!("repro written to {path}"), &repro.plan, console)?;
    Ok((path, repro))
}

/// Prints `message` about a file that stores `plan`, and names the secrets that it can have.
fn announce_file(message: &str, plan: &Plan, console: &mut Console<'_>) -> Result<(), CliError> {
    console.flush()?;
    console.eprint_line(message);
    secrets::note_stored(plan, console);
    Ok(())
}

/// Executes the requested run. Unlike reruns, it prints its events and shows progress.
fn execute_first_run(
    executor: &mut Executor<'_>,
    plan: Plan,
    mut readers: Readers<'_>,
    options: &RunArgs,
    console: &mut Console<'_>,
) -> Result<FinishedRun, CliError> {
    let subject = executor.subject();
    let (paint, flush) =
        (console.paint, subject.capabilities().expensive_runs || options.runs_once());
    let (out, json) = (&mut *console.out, options.json);
    let (prints, only_logs) = (options.events || options.logs, !options.events);
    let log = EventLog {
        out,
        paint,
        json,
        only_logs,
        flush,
        error: None,
        boot_lines: Default::default(),
    };
    let mut log = prints.then_some(log);
    // An updating line would garble the events, which may reach the same terminal through a pipe.
    let in_place = console.err_is_terminal && !prints;
    let show = show_on_stderr(console.err, in_place);
    let mut progress = RunProgress::for_programs(subject, &plan, console.clock, in_place, show);
    let mut readers = Readers::default()
        .and(log.as_mut().map(|log| log as _))
        .and(readers.as_reader())
        .and(progress.as_mut().map(|progress| progress as _));
    // The history of a passing run is needed only for a trace or a determinism check.
    let run = if options.trace.is_some() || options.check_determinism {
        executor.run(plan, readers.as_reader())?
    } else {
        executor.run_without_history(plan, readers.as_reader())?
    };
    ignore_broken_pipe(log.and_then(|log| log.error).map_or(Ok(()), Err))?;
    Ok(run)
}

/// If a repro passes but no longer matches its recorded run, runs it with more time, and then
/// runs the plan that the repro was created from.
fn check_stale_repro<'a>(
    case: &RunCase<'a>,
    run: &FinishedRun,
    options: &RunArgs,
    console: &mut Console<'_>,
    executor: &mut Executor<'_>,
) -> Result<Option<StaleRepro<'a>>, CliError> {
    let Some(repro) = case.repro else { return Ok(None) };
    repro_file::note_host_differences(
        case.subject,
        (case.name, repro),
        &run.report.outcome,
        console,
    );
    if options.runs_once() {
        return Ok(StaleRepro::detect_without_running(repro, run));
    }
    let mut begin = |plan: &Plan| {
        let line = "the repro runs differently with this code, so the original run is checked:";
        print_heading(line, options, console)?;
        print_heading(
            &format_heading(&repro.origin.scenario, plan, &repro.origin, false),
            options,
            console,
        )
    };
    StaleRepro::detect(executor, repro, run, &mut begin)
}

/// Returns the settings that differ between a shrunk plan and its scenario, if the scenario exists.
fn changed_settings(case: &RunCase<'_>, plan: &Plan) -> Vec<SettingChange> {
    let planner = repro_file::planner_from_origin(case.subject, &case.origin);
    let original = planner.and_then(|planner| planner.plan(case.origin.seed.parse().ok()?).ok());
    let Some(mut original) = original else { return Vec::new() };
    let mut plan = plan.clone();
    if case.subject.starts_programs() {
        // `note_host_differences` reports what differs on the host.
        ProgramPlan(&mut original).remove(&[PlanKey::Host]);
        ProgramPlan(&mut plan).remove(&[PlanKey::Host]);
    }
    diff_settings(&original, &plan)
}

/// Prints the verdict of a run. For a stale repro, prints the verdict of its deciding rerun.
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
    let is_shrunk = case.is_shrunk && !stale.is_some_and(StaleRepro::is_decided_by_unshrunk_run);
    let rerun = stale.and_then(StaleRepro::deciding_run);
    let decisive = rerun.map_or(finished, |run| ReplayableRun { run, capture: None });
    let run = decisive.run;
    let exit = if case.has_denied_gap { Exit::Violated } else { Exit::of_run(run) };
    // Print the verdict even if the failure excerpt cannot be built.
    let (story, story_error) = match decisive.build_story(executor, is_shrunk) {
        Ok(story) => (story, None),
        Err(error) => (None, Some(error.to_string())),
    };
    if options.json {
        let mut object = json::run_with_time_series(name, this_run, rerun_command);
        stale.iter().for_each(|stale| stale.add_to_json(&mut object));
        object["exit"] = exit.code().into();
        console.print_line(&object.to_string())?;
    } else {
        let note = stale.map(|stale| stale.verdict_note(name, this_run, &console.program));
        let logs = decisive.summarize_logs(*subject);
        let page = VerdictInput {
            subject: *subject,
            run,
            story: story.as_ref(),
            logs: logs.as_ref(),
            rerun_command,
            replay_command,
            more_seeds_command: case.more_seeds_command.as_deref(),
            shrink_command: (!is_shrunk).then_some(&case.shrink_command),
            explain_command: case.explain_command.as_deref(),
            changed: &if is_shrunk { changed_settings(case, &run.plan) } else { Vec::new() },
            note: note.as_deref(),
            is_denied: case.has_denied_gap || run.denied_warning().is_some(),
            inspect_command: subject.capabilities().saves_files.then_some(&case.inspect_command),
            core_notes: &executor.take_core_notes(),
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
        Some(story) if !story.same && !Cause::is_excused(run.report.outcome.cause.as_deref()) => {
            console.flush()?;
            Cause::find(*subject, Some(&run.report.outcome)).report_divergence(console);
            Ok(Exit::Nondeterministic)
        }
        Some(_) | None => Ok(exit),
    }
}
