//! Runs plans of one protocol. Every command and the test harness use an [`Executor`], so they all
//! share the same watchdog, panic handling and verdicts.

use crate::RunHandles;
use crate::console_tap::{ConsoleTap, TapState};
use crate::exec::breakpoint::Breakpoint;
use crate::exec::finished_run::FinishedRun;
use crate::exec::log_filter;
use crate::exec::panics::{self, CaughtPanic};
use crate::exec::watchdog::Watchdog;
use crate::job::Job;
use crate::results::verdict::RunVerdict;
use crate::store::repro::{Origin, Repro};
use crate::store::trace_file::{TraceError, TraceFile};
use squall_engine::event::Event;
use squall_engine::handler_tracker::HandlerTracker;
use squall_engine::inspection::{Inspection, InspectionRequest};
use squall_engine::plan::Plan;
use squall_engine::scenario::Roster;
use squall_engine::sim::ChoicePoint;
use squall_engine::subject::{
    Decisions, OutputPaths, PlanError, RunOptions, RunOutput, Subject, ThreadDelay,
};
use squall_engine::trace::{Reader, RunState};
use squall_engine::units::Span;
use std::borrow::BorrowMut;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

/// A function that runs a plan, with an optional reader. See [`Executor::runner`].
pub type Run<'a> = dyn FnMut(&Plan, Option<&mut dyn Reader>) -> Result<FinishedRun, PlanError> + 'a;

/// What a run recorded besides its report, as its options requested.
#[derive(Default)]
pub(crate) struct Recording {
    pub(crate) decisions: Option<Decisions>,
    pub(crate) choice_points: Option<Vec<ChoicePoint>>,
    pub(crate) thread_delays: Vec<ThreadDelay>,
}

/// Runs plans of one protocol on the calling thread.
///
/// Every method that runs a plan returns an error if the plan is invalid for the protocol, or if
/// the protocol panics while a reader formats a node or a message. Such an error is not a verdict
/// on the run. A bug in squall is neither an error nor a violation: it unwinds as a
/// [`panics::InternalError`].
pub struct Executor<'a> {
    subject: &'a dyn Subject,
    clock: &'a dyn Fn() -> Duration,
    watchdog: Box<dyn BorrowMut<Watchdog> + 'a>,
    /// Whether the next run obeys `config.keep` and `config.strace`.
    keep_next: bool,
    next_output_paths: OutputPaths,
    core_notes: Vec<String>,
    /// The tracker that replaces the watchdog in the next run.
    breakpoint: Option<Rc<dyn HandlerTracker>>,
    handles: RunHandles,
}

impl<'a> Executor<'a> {
    /// Creates an executor that owns or borrows its watchdog. `clock` is used only to measure the
    /// wall time of each run, and is not visible to the simulation.
    pub fn new(
        subject: &'a dyn Subject,
        clock: &'a dyn Fn() -> Duration,
        watchdog: impl BorrowMut<Watchdog> + 'a,
    ) -> Executor<'a> {
        Executor {
            subject,
            clock,
            watchdog: Box::new(watchdog),
            keep_next: false,
            next_output_paths: OutputPaths::default(),
            core_notes: Vec::new(),
            breakpoint: None,
            handles: RunHandles::default(),
        }
    }

    /// Creates an executor that reports a wall time of zero for every run.
    pub fn untimed(
        subject: &'a dyn Subject,
        watchdog: impl BorrowMut<Watchdog> + 'a,
    ) -> Executor<'a> {
        Executor::new(subject, &|| Duration::ZERO, watchdog)
    }

    /// Passes `handles` to every run.
    #[doc(hidden)]
    #[must_use]
    pub fn with_handles(self, handles: &RunHandles) -> Executor<'a> {
        Executor { handles: handles.clone(), ..self }
    }

    pub(crate) fn replace_handles(&mut self, handles: RunHandles) -> RunHandles {
        std::mem::replace(&mut self.handles, handles)
    }

    /// Returns the handles that every run gets.
    #[doc(hidden)]
    #[must_use]
    pub fn handles(&self) -> &RunHandles {
        &self.handles
    }

    /// Passes `tap` to the runs that `work` starts, and returns what the tap has collected.
    #[doc(hidden)]
    pub fn with_tap<T>(
        &mut self,
        tap: &ConsoleTap,
        work: impl FnOnce(&mut Self) -> T,
    ) -> (T, TapState) {
        let previous = self.handles.console_tap.replace(tap.clone());
        let result = work(self);
        self.handles.console_tap = previous;
        (result, tap.take())
    }

    /// Returns the protocol that this executor runs.
    #[must_use]
    pub fn subject(&self) -> &'a dyn Subject {
        self.subject
    }

    /// Allows the next run of real programs to save its output where `config.keep` and
    /// `config.strace` say. All other runs ignore these keys, so that shrinking, explaining and
    /// sweeps cannot overwrite the saved files.
    pub fn keep_next_run(&mut self) {
        self.keep_next = true;
    }

    /// Makes the next run of real programs, and no later one, save its output at `paths`.
    pub fn save_next_run(&mut self, paths: OutputPaths) {
        self.next_output_paths = paths;
    }

    /// Returns and clears the [`core_notes`](squall_engine::subject::RunOutput::core_notes) of the
    /// runs so far.
    pub fn take_core_notes(&mut self) -> Vec<String> {
        std::mem::take(&mut self.core_notes)
    }

    /// Calls [`Subject::inspect`] under the watchdog.
    ///
    /// # Errors
    /// See that method.
    pub fn inspect(
        &mut self,
        mut plan: Plan,
        request: &InspectionRequest,
    ) -> Result<Inspection, PlanError> {
        OutputPaths::take_from_plan(self.subject, &mut plan);
        let nodes = Roster::new(&plan.cluster, &self.subject.facts().kinds).node_names();
        let (subject, label) = (self.subject, format!("{}, seed {}", plan.name, plan.seed));
        self.watch(&label, nodes, |options| subject.inspect_with(&plan, request, options))
    }

    /// Calls `work`, which runs the `nodes` with the options that it gets, under the watchdog.
    #[doc(hidden)]
    pub fn watch<T>(
        &mut self,
        label: &str,
        nodes: Vec<String>,
        work: impl FnOnce(RunOptions<'_>) -> T,
    ) -> T {
        let watchdog: &mut Watchdog = (*self.watchdog).borrow_mut();
        let mut options =
            RunOptions::default().with_tracker(Some(watchdog.begin_run(label, nodes)));
        options.handles = self.handles.clone();
        let result = work(options);
        watchdog.end_run();
        result
    }

    /// Makes the next run stop at `breakpoint`, which must also be a reader of that run. The
    /// watchdog does not watch that run.
    pub fn break_in_next_run(&mut self, breakpoint: &Breakpoint) {
        self.breakpoint = Some(breakpoint.tracker());
    }

    /// Runs a plan with the output paths that were requested for the next run. The plan in the
    /// result never contains `config.keep` or `config.strace`.
    fn run_plan(
        &mut self,
        mut plan: Plan,
        mut options: RunOptions<'_>,
    ) -> Result<(FinishedRun, Option<Decisions>), PlanError> {
        let configured = OutputPaths::take_from_plan(self.subject, &mut plan);
        options.output_paths = std::mem::take(&mut self.next_output_paths);
        if std::mem::take(&mut self.keep_next) {
            options.output_paths = options.output_paths.or(configured);
        }
        if self.subject.capabilities().output_paths_in_config {
            options.output_paths.add_to_plan(&mut plan);
        }
        let (mut run, Recording { decisions, .. }) = self.run_with(plan, options)?;
        OutputPaths::take_from_plan(self.subject, &mut run.plan);
        Ok((run, decisions))
    }

    /// Runs a plan. The report includes the history.
    ///
    /// # Errors
    /// See [`Executor`].
    pub fn run(
        &mut self,
        plan: Plan,
        reader: Option<&mut dyn Reader>,
    ) -> Result<FinishedRun, PlanError> {
        Ok(self.run_plan(plan, RunOptions::default().with_reader(reader))?.0)
    }

    /// Runs a plan without recording the history if the run passes. Use this for bulk runs, since
    /// formatting the history takes about as long as the run itself.
    ///
    /// # Errors
    /// See [`Executor`].
    pub fn run_without_history(
        &mut self,
        plan: Plan,
        reader: Option<&mut dyn Reader>,
    ) -> Result<FinishedRun, PlanError> {
        let options = RunOptions::default().with_reader(reader).without_history();
        Ok(self.run_plan(plan, options)?.0)
    }

    /// Wraps [`Executor::run_without_history`] in a closure that can be passed to `shrink` and
    /// `explain`.
    pub fn runner(
        &mut self,
    ) -> impl FnMut(&Plan, Option<&mut dyn Reader>) -> Result<FinishedRun, PlanError> + use<'_, 'a>
    {
        |plan, reader| self.run_without_history(plan.clone(), reader)
    }

    /// Runs a plan, and also returns the operations that its clients issued and the delivery
    /// decision for each message. The decisions are `None` if the protocol panicked outside its
    /// handlers.
    ///
    /// # Errors
    /// See [`Executor`].
    pub fn run_with_decisions(
        &mut self,
        plan: Plan,
    ) -> Result<(FinishedRun, Option<Decisions>), PlanError> {
        self.run_plan(plan, RunOptions::default().with_decisions().without_history())
    }

    /// Runs a plan and records the result as a repro.
    ///
    /// # Errors
    /// See [`Executor`].
    pub fn record_repro(&mut self, plan: Plan, origin: Origin) -> Result<Repro, PlanError> {
        Repro::record(plan, origin, &mut |plan, reader| {
            Ok(self.run_without_history(plan.clone(), Some(reader))?.report)
        })
    }

    /// Runs a plan and writes its trace to `path`. `reader` observes the same run.
    ///
    /// # Errors
    /// Returns an error if the file cannot be written or the plan cannot be run. No partial file is
    /// left behind.
    pub fn write_trace(
        &mut self,
        plan: Plan,
        path: &Path,
        reader: Option<&mut dyn Reader>,
    ) -> Result<FinishedRun, TraceError> {
        let kinds = self.subject.facts().kinds;
        let mut trace = TraceFile::create(&path.to_string_lossy(), &plan, &kinds)?;
        let mut readers = Readers::default().and(Some(&mut trace)).and(reader);
        let run = self.run(plan, readers.as_reader()).map_err(|error| TraceError(error.0))?;
        trace.finish(&run.report)?;
        Ok(run)
    }

    /// Runs a plan with the given options, overriding `options.tracker` with the watchdog's handler
    /// tracker, and `options.handles` with the executor's.
    pub(crate) fn run_with(
        &mut self,
        plan: Plan,
        mut options: RunOptions<'_>,
    ) -> Result<(FinishedRun, Recording), PlanError> {
        reject_cancelled(&self.handles)?;
        let nodes = Roster::new(&plan.cluster, &self.subject.facts().kinds).node_names();
        let name = format!("{}, seed {}", plan.name, plan.seed);
        let watchdog: &mut Watchdog = (*self.watchdog).borrow_mut();
        options.tracker =
            Some(self.breakpoint.take().unwrap_or_else(|| watchdog.begin_run(&name, nodes)));
        options.handles = self.handles.clone();
        if options.reader.is_some() && options.log_filter.is_none() {
            options.log_filter = log_filter::active();
        }
        let mut guard = options.reader.take().map(|reader| PanicGuard { reader, panicked: None });
        let options = options.with_reader(guard.as_mut().map(|guard| guard as &mut dyn Reader));

        let started = (self.clock)();
        let guarded = panics::guard_run(&plan, || self.subject.run_with(&plan, options));
        watchdog.end_run();
        // A run that was cut short can look like any verdict.
        reject_cancelled(&self.handles)?;
        let (output, panicked) = guarded.unwrap_or_else(|error| error.raise());
        let wall = (self.clock)().saturating_sub(started);
        let wall_ns = u64::try_from(wall.as_nanos()).unwrap_or(u64::MAX);

        if let Some(CaughtPanic { place: location, words: panic_message }) =
            guard.and_then(|guard| guard.panicked)
        {
            let message =
                format!("{name}: `view` or `Debug` panicked at {location}: {panic_message}");
            return Err(PlanError(message));
        }
        let Some(output) = output else {
            let message = panicked.as_ref().map_or("no message", |panicked| &panicked.words);
            let description = format!("the protocol panicked outside its handlers: {message}");
            let run = FinishedRun::aborted(plan, "panic", "panicked", description);
            let panicked_at = panicked.map(|panicked| panicked.place);
            return Ok((FinishedRun { wall_ns, panicked_at, ..run }, Recording::default()));
        };
        let output = output?;
        self.core_notes.extend(output.core_notes);
        let verdict = RunVerdict::from_outcome(&output.report.outcome, &plan);
        let panicked_at = panicked.map(|panicked| panicked.place);
        let RunOutput { report, decisions, choice_points, thread_delays, .. } = output;
        let run = FinishedRun { plan, report, wall_ns, judgement: verdict, panicked_at };
        Ok((run, Recording { decisions, choice_points, thread_delays }))
    }
}

impl fmt::Debug for Executor<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let protocol = self.subject.facts().protocol;
        f.debug_struct("Executor").field("protocol", &protocol).finish_non_exhaustive()
    }
}

/// Reruns a plan and returns its decisions, like [`Executor::run_with_decisions`]. There is no
/// watchdog, so the plan must be known to terminate.
pub(crate) fn rerun_for_decisions(
    subject: &dyn Subject,
    plan: &Plan,
    handles: &RunHandles,
) -> Option<Decisions> {
    let mut options = RunOptions::default().with_decisions().without_history();
    options.handles = handles.clone();
    rerun_unwatched(subject, plan, options)?.decisions
}

/// Reruns a plan that is known to terminate, without a watchdog and without saving files.
pub(crate) fn rerun_unwatched(
    subject: &dyn Subject,
    plan: &Plan,
    options: RunOptions<'_>,
) -> Option<RunOutput> {
    let mut plan = plan.clone();
    OutputPaths::take_from_plan(subject, &mut plan);
    let guarded = panics::guard_run(&plan, || subject.run_with(&plan, options));
    let (output, _) = guarded.unwrap_or_else(|error| error.raise());
    output?.ok()
}

pub(crate) fn is_cancelled(handles: &RunHandles) -> bool {
    handles.job.as_ref().is_some_and(Job::is_cancelled)
}

fn reject_cancelled(handles: &RunHandles) -> Result<(), PlanError> {
    if is_cancelled(handles) { Err(PlanError("the run was cancelled".to_string())) } else { Ok(()) }
}

/// Calls `attempt`. If it used the cache of `handles` and failed, calls it again without the cache.
/// The first result stands if that repetition is cancelled.
pub(crate) fn confirm_failure<T, E>(
    handles: &RunHandles,
    mut attempt: impl FnMut() -> Result<(FinishedRun, T), E>,
) -> Result<(FinishedRun, T), E> {
    let (before, result) = (handles.cache_reuses(), attempt());
    if handles.cache_reuses() == before
        || result.as_ref().is_ok_and(|(run, _)| run.signature().is_none())
    {
        return result;
    }
    let _bypass = handles.bypass_cache();
    let repeated = attempt();
    if repeated.is_err() && is_cancelled(handles) { result } else { repeated }
}

/// Forwards the events of a run to several readers.
#[derive(Default)]
pub struct Readers<'a>(Vec<&'a mut dyn Reader>);

impl<'a> Readers<'a> {
    /// Adds `reader` to the set if it is `Some`.
    #[must_use]
    pub fn and<'r: 'a>(mut self, reader: Option<&'a mut (dyn Reader + 'r)>) -> Readers<'a> {
        if let Some(reader) = reader {
            self.0.push(reader);
        }
        self
    }

    /// Returns the set as a single reader, or `None` if it is empty. A run without a reader is
    /// faster.
    pub fn as_reader(&mut self) -> Option<&mut dyn Reader> {
        if self.0.is_empty() { None } else { Some(self) }
    }
}

impl Reader for Readers<'_> {
    fn boot_step(&mut self, elapsed: Span, node: &str, lines: &[String]) {
        self.0.iter_mut().for_each(|reader| reader.boot_step(elapsed, node, lines));
    }

    fn wants_logs(&self) -> bool {
        self.0.iter().any(|reader| reader.wants_logs())
    }

    fn event(&mut self, event: &Event, state: &dyn RunState) {
        for reader in &mut self.0 {
            reader.event(event, state);
        }
    }
}

/// Wraps a reader and catches its panics, so that they do not end the run.
struct PanicGuard<'a> {
    reader: &'a mut dyn Reader,
    panicked: Option<CaughtPanic>,
}

impl Reader for PanicGuard<'_> {
    fn boot_step(&mut self, elapsed: Span, node: &str, lines: &[String]) {
        self.reader.boot_step(elapsed, node, lines);
    }

    fn wants_logs(&self) -> bool {
        self.reader.wants_logs()
    }

    fn event(&mut self, event: &Event, state: &dyn RunState) {
        if self.panicked.is_none() {
            let read = catch_unwind(AssertUnwindSafe(|| self.reader.event(event, state)));
            self.panicked = read.err().and_then(|_| panics::last_run_panic());
        }
    }
}
