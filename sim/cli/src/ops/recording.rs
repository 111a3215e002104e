//! Loads or records the run that `replay`, `report` and `export` operate on.

use crate::catalogue::Catalogue;
use crate::host::console::{Console, create_hang_watchdog};
use crate::host::exit::CliError;
use crate::host::slow_build;
use crate::ops::inputs::SelectedScenario;
use crate::ops::load_progress::LoadProgress;
use crate::ops::run_progress::{RunProgress, show_on_stderr};
use crate::ops::{inputs, repro_file};
use crate::options::SourceArgs;
use crate::output::formatting::{shell_quote, shell_quote_path};
use squall_engine::ids::EventId;
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_engine::subject::Subject;
use squall_engine::trace::Reader;
use squall_explore::RunHandles;
use squall_explore::files::{self, format_read_error};
use squall_explore::job::Job;
use squall_explore::log_filter;
use squall_explore::repro::{Origin, StoredRepro};
use squall_explore::sweep::failures::FailureIndex;
use squall_explore::{Executor, Readers};
use squall_replay::{Recording, RecordingBuilder};
use std::fs::File;
use std::path::Path;
use std::time::Duration;

/// A recorded run, with the command-line arguments that select it.
pub(crate) struct LoadedRun<'a> {
    pub(crate) recording: Recording,
    /// The arguments that follow the subcommand, such as `raft/partition --seed 3`.
    pub(crate) args: String,
    /// The protocol and the origin of the plan. `None` for a trace file, which cannot be rerun.
    pub(crate) code: Option<(&'a dyn Subject, Origin)>,
    /// Whether the run comes from a shrunk repro. A trace file does not say.
    pub(crate) is_shrunk: bool,
}

/// Loads a run from a trace file, a repro file, or a scenario and a seed.
pub(crate) fn load_run<'a>(
    catalogue: &'a Catalogue,
    source: &SourceArgs,
    console: &mut Console<'_>,
) -> Result<LoadedRun<'a>, CliError> {
    load_run_in_job(catalogue, source, None, console)
}

/// Like [`load_run`]. A `job` receives the progress of the runs, and can cancel them.
pub(crate) fn load_run_in_job<'a>(
    catalogue: &'a Catalogue,
    source: &SourceArgs,
    job: Option<&Job>,
    console: &mut Console<'_>,
) -> Result<LoadedRun<'a>, CliError> {
    let handles = &RunHandles::default().with_job(job);
    let name = source.source.as_str();
    let args = format!("{}{}", shell_quote_path(name), source.limit.format_flags());
    let timeout = source.limit.parse_handler_timeout()?;
    if is_stored_run(name) && (source.seed.is_some() || !source.sets.is_empty()) {
        let message = format!("{name} already determines the run: omit --seed and --set");
        return Err(CliError::Usage(message));
    }
    if name.ends_with(".trace") {
        let mut recording = read_trace(name, console)?;
        recording.set_log_filter(log_filter::active());
        return Ok(LoadedRun { recording, args, code: None, is_shrunk: false });
    }
    if repro_file::is_repro(name) {
        let (subject, repro) = repro_file::read(catalogue, name)?;
        repro_file::announce_commands(subject, &repro, name, console);
        repro_file::warn_changed_files(subject, &repro, name, console);
        let mut recording =
            record_with_progress(subject, repro.plan.clone(), timeout, handles, console)?;
        let mut is_shrunk = repro.is_shrunk(Some(subject));
        let executor = &mut Executor::new(subject, console.clock, create_hang_watchdog(timeout))
            .with_handles(handles);
        if let Some(substitute) =
            repro_file::find_substitute(executor, (name, &repro), &recording.outcome, console)?
        {
            recording = record_with_progress(subject, substitute.plan, timeout, handles, console)?;
            is_shrunk = substitute.is_shrunk;
        }
        let code = Some((subject, repro.repro.origin));
        return Ok(LoadedRun { recording, args, code, is_shrunk });
    }
    let (selected, seed) = select_seed(catalogue, source, console)?;
    let (subject, plan) = (selected.planner.subject(), selected.planner.plan(seed)?);
    slow_build::note_for_programs(subject, console);
    let recording = record_with_progress(subject, plan, timeout, handles, console)?;
    let sets: String =
        source.sets.iter().map(|set| format!(" --set {}", shell_quote(set))).collect();
    let origin = repro_file::build_origin(&selected, seed, &source.sets);
    let args = format!("{args} --seed {seed}{sets}");
    Ok(LoadedRun { recording, args, code: Some((subject, origin)), is_shrunk: false })
}

/// Returns true if the argument names a directory, whether it exists or not.
pub(crate) fn is_sweep_argument(catalogue: &Catalogue, source: &SourceArgs) -> bool {
    let (name, path) = (source.source.as_str(), Path::new(&source.source));
    if catalogue.scenario_text(name).is_some() {
        return false;
    }
    let is_directory_name = name == "squall-out"
        || name.ends_with('/')
        || (inputs::is_file_path(name) && path.extension().is_none());
    path.is_dir() || (is_directory_name && source.seed.is_none() && !path.exists())
}

/// Shortens the names of nodes. If the file `source` is in the directory of a sweep, also compares
/// the run's output with that of the sweep's passing runs.
pub(crate) fn prepare_for_people(recording: &mut Recording, source: &str) {
    recording.shorten_names();
    let find_passes = || {
        let dir = Path::new(source)
            .ancestors()
            .skip(1)
            .take(2)
            .find(|dir| dir.join("summary.json").exists())?;
        let repro = files::read(&Path::new(source).with_extension("json")).ok()?;
        FailureIndex::read(dir)
            .ok()?
            .passes
            .remove(&StoredRepro::parse(&repro).ok()?.origin.scenario)
    };
    if is_stored_run(source)
        && let Some(passes) = find_passes()
    {
        recording.compare_with(passes);
    }
}

/// Returns true if the argument names a trace or a repro, and not a scenario.
pub(crate) fn is_stored_run(name: &str) -> bool {
    name.ends_with(".trace") || repro_file::is_repro(name)
}

/// Returns the one scenario and the seed that the arguments name.
pub(crate) fn select_seed<'a>(
    catalogue: &'a Catalogue,
    source: &SourceArgs,
    console: &mut Console<'_>,
) -> Result<(SelectedScenario<'a>, u64), CliError> {
    let name = source.source.as_str();
    let Some(seed) = &source.seed else {
        // Report an unknown scenario name before complaining about the missing seed.
        inputs::load_scenarios(catalogue, name, &[], console)?;
        let message = format!("{name} is a scenario: add --seed N to choose a run");
        return Err(CliError::Usage(message));
    };
    let seed = inputs::parse_seed(seed)?;
    let mut selected =
        inputs::select_scenarios(catalogue, &[name.to_string()], &source.sets, console)?;
    match selected.pop() {
        Some(scenario) if selected.is_empty() => Ok((scenario, seed)),
        _ => Err(CliError::Usage(format!("{name} matches several scenarios; name one"))),
    }
}

/// Returns the path and contents of the repro file next to a trace, if it exists and has the same
/// plan.
pub(crate) fn find_sibling_repro(trace: &str, plan: &Plan) -> Option<(String, StoredRepro)> {
    let path = format!("{}{}", trace.strip_suffix(".trace")?, repro_file::EXTENSION);
    let repro = StoredRepro::parse(&files::read(Path::new(&path)).ok()?).ok()?;
    (repro.plan == *plan).then_some((path, repro))
}

fn read_trace(path: &str, console: &mut Console<'_>) -> Result<Recording, CliError> {
    let open_error = |error| {
        CliError::Usage(
            format_read_error(Path::new(path), &error) + &inputs::missing_file_hint(path),
        )
    };
    let file = File::open(path).map_err(open_error)?;
    let (size, clock) = (file.metadata().map_or(0, |metadata| metadata.len()), console.clock);
    let source = LoadProgress::new(file, size, clock, |status| console.show_progress(status));
    squall_replay::read_trace(source).map_err(|error| CliError::Usage(format!("{path}: {error}")))
}

/// Runs a plan and returns its recording.
pub(crate) fn record_run(
    subject: &dyn Subject,
    plan: Plan,
    timeout: Duration,
    handles: &RunHandles,
    clock: &dyn Fn() -> Duration,
) -> Result<Recording, CliError> {
    let show = |text: &str| handles.job.iter().for_each(|job| job.report_progress(text.into()));
    let mut progress = RunProgress::for_recording(subject, &plan, clock, true, show);
    record(subject, plan, timeout, handles, clock, progress.as_mut().map(|progress| progress as _))
}

fn record_with_progress(
    subject: &dyn Subject,
    plan: Plan,
    timeout: Duration,
    handles: &RunHandles,
    console: &mut Console<'_>,
) -> Result<Recording, CliError> {
    if handles.job.is_some() {
        return record_run(subject, plan, timeout, handles, console.clock);
    }
    let (clock, is_terminal) = (console.clock, console.err_is_terminal);
    let show = show_on_stderr(console.err, is_terminal);
    let mut progress = RunProgress::for_recording(subject, &plan, clock, is_terminal, show);
    record(subject, plan, timeout, handles, clock, progress.as_mut().map(|progress| progress as _))
}

fn record(
    subject: &dyn Subject,
    plan: Plan,
    timeout: Duration,
    handles: &RunHandles,
    clock: &dyn Fn() -> Duration,
    progress: Option<&mut dyn Reader>,
) -> Result<Recording, CliError> {
    let mut builder = RecordingBuilder::new(&plan, &subject.facts().kinds);
    let mut readers = Readers::default().and(Some(&mut builder)).and(progress);
    let run = Executor::new(subject, clock, create_hang_watchdog(timeout))
        .with_handles(handles)
        .run(plan, readers.as_reader())?;
    if let (Ending::Undecided(report), 0) = (&run.report.outcome.ending, run.report.outcome.events)
    {
        return Err(CliError::Hang(report.clone()));
    }
    builder.finish(run.report).map_err(CliError::Usage)
}

/// Validates the value of `--at` and returns the id of that event.
pub(crate) fn resolve_event_id(recording: &Recording, at: u64) -> Result<EventId, CliError> {
    match recording.event(EventId(at)) {
        Some(event) => Ok(event.id),
        None => {
            let last = recording.last_event_id().0;
            Err(CliError::Usage(format!("--at {at}: the run has events 1 to {last}")))
        }
    }
}
