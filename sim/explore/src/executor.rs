//! Runs plans of one protocol. Every command and the test harness run plans through an
//! [`Executor`], so all of them get the same watchdog, panic handling and judgement.

use crate::judgement::Judgement;
use crate::panics::{self, Panicked};
use crate::ran::Ran;
use crate::repro::{Origin, Repro};
use crate::trace_file::{TraceError, TraceFile};
use crate::watch::Watchdog;
use squall_engine::event::Event;
use squall_engine::plan::Plan;
use squall_engine::scenario::Roster;
use squall_engine::subject::{Decisions, PlanError, RunOptions, Subject};
use squall_engine::trace::{Reader, Scene};
use std::borrow::BorrowMut;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::time::Duration;

/// A function that runs a plan, with an optional reader. See [`Executor::runner`].
pub type Run<'a> = dyn FnMut(&Plan, Option<&mut dyn Reader>) -> Result<Ran, PlanError> + 'a;

/// Runs plans of one protocol on the calling thread.
///
/// Every method that runs a plan returns an error if the plan does not fit the protocol, or if the
/// protocol panics while a reader formats a node or a message. Neither says anything about the run.
/// A bug in squall is neither an error nor a violation: it unwinds as a [`panics::InternalError`].
pub struct Executor<'a> {
    subject: &'a dyn Subject,
    clock: &'a dyn Fn() -> Duration,
    watchdog: Box<dyn BorrowMut<Watchdog> + 'a>,
    keep_next: bool,
}

impl<'a> Executor<'a> {
    /// Creates an executor that owns or borrows its watchdog. `clock` measures how long a run
    /// takes; the run never sees it.
    pub fn new(
        subject: &'a dyn Subject,
        clock: &'a dyn Fn() -> Duration,
        watchdog: impl BorrowMut<Watchdog> + 'a,
    ) -> Executor<'a> {
        Executor { subject, clock, watchdog: Box::new(watchdog), keep_next: false }
    }

    /// Creates an executor that reports a wall time of zero for every run.
    pub fn untimed(
        subject: &'a dyn Subject,
        watchdog: impl BorrowMut<Watchdog> + 'a,
    ) -> Executor<'a> {
        Executor::new(subject, &|| Duration::ZERO, watchdog)
    }

    /// The protocol.
    #[must_use]
    pub fn subject(&self) -> &'a dyn Subject {
        self.subject
    }

    /// Lets the next run of real programs write to the folder that `config.keep` names. No other
    /// run does, so shrinking, explaining and sweeps cannot overwrite the run that a user kept.
    pub fn keep_next_run(&mut self) {
        self.keep_next = true;
    }

    /// Runs a plan, without its `config.keep` unless that was asked for. The result never has it.
    fn run_plan(
        &mut self,
        mut plan: Plan,
        options: RunOptions<'_>,
    ) -> Result<(Ran, Option<Decisions>), PlanError> {
        if !std::mem::take(&mut self.keep_next) {
            remove_keep(self.subject, &mut plan);
        }
        let (mut ran, decisions) = self.run_with(plan, options)?;
        remove_keep(self.subject, &mut ran.plan);
        Ok((ran, decisions))
    }

    /// Runs a plan. The report includes the history.
    ///
    /// # Errors
    /// See [`Executor`].
    pub fn run(&mut self, plan: Plan, reader: Option<&mut dyn Reader>) -> Result<Ran, PlanError> {
        Ok(self.run_plan(plan, RunOptions::default().with_reader(reader))?.0)
    }

    /// Runs a plan as one of many: the report of a run that passes has no history, which would
    /// take about as long to format as the run itself.
    ///
    /// # Errors
    /// See [`Executor`].
    pub fn search(
        &mut self,
        plan: Plan,
        reader: Option<&mut dyn Reader>,
    ) -> Result<Ran, PlanError> {
        let options = RunOptions::default().with_reader(reader).without_history();
        Ok(self.run_plan(plan, options)?.0)
    }

    /// [`Executor::search`] as the function that shrinking and explaining take.
    pub fn runner(
        &mut self,
    ) -> impl FnMut(&Plan, Option<&mut dyn Reader>) -> Result<Ran, PlanError> + use<'_, 'a> {
        |plan, reader| self.search(plan.clone(), reader)
    }

    /// Runs a plan, and also returns the operations that its clients issued and the fate of each
    /// message. There are none if the protocol panicked outside its handlers.
    ///
    /// # Errors
    /// See [`Executor`].
    pub fn record(&mut self, plan: Plan) -> Result<(Ran, Option<Decisions>), PlanError> {
        self.run_plan(plan, RunOptions::default().with_decisions().without_history())
    }

    /// Runs a plan and makes a repro of it.
    ///
    /// # Errors
    /// See [`Executor`].
    pub fn record_repro(&mut self, plan: Plan, origin: Origin) -> Result<Repro, PlanError> {
        Repro::record(plan, origin, &mut |plan, reader| {
            Ok(self.search(plan.clone(), Some(reader))?.report)
        })
    }

    /// Runs a plan and writes its trace to `path`. `reader` sees the same run.
    ///
    /// # Errors
    /// The file cannot be written, or the plan cannot be run. No file is left.
    pub fn write_trace(
        &mut self,
        plan: Plan,
        path: &Path,
        reader: Option<&mut dyn Reader>,
    ) -> Result<Ran, TraceError> {
        let kinds = self.subject.facts().kinds;
        let mut trace = TraceFile::begin(&path.to_string_lossy(), &plan, &kinds)?;
        let mut readers = Readers::default().and(Some(&mut trace)).and(reader);
        let ran = self.run(plan, readers.as_reader()).map_err(|error| TraceError(error.0))?;
        trace.finish(&ran.report)?;
        Ok(ran)
    }

    /// Runs a plan with these options. The executor supplies the pulse.
    pub(crate) fn run_with(
        &mut self,
        plan: Plan,
        mut options: RunOptions<'_>,
    ) -> Result<(Ran, Option<Decisions>), PlanError> {
        let nodes = Roster::new(&plan.cluster, &self.subject.facts().kinds).node_names();
        let name = format!("{}, seed {}", plan.name, plan.seed);
        let watchdog: &mut Watchdog = (*self.watchdog).borrow_mut();
        options.pulse = Some(watchdog.begin(&name, nodes));
        let mut guard = options.reader.take().map(|reader| PanicGuard { reader, panicked: None });
        let options = options.with_reader(guard.as_mut().map(|guard| guard as &mut dyn Reader));

        let started = (self.clock)();
        let guarded = panics::guard_run(&plan, || self.subject.run_with(&plan, options));
        watchdog.end();
        let (output, panicked) = guarded.unwrap_or_else(|error| error.raise());
        let wall = (self.clock)().saturating_sub(started);
        let wall_ns = u64::try_from(wall.as_nanos()).unwrap_or(u64::MAX);

        if let Some(Panicked { place, words }) = guard.and_then(|guard| guard.panicked) {
            let message = format!("{name}: `view` or `Debug` panicked at {place}: {words}");
            return Err(PlanError(message));
        }
        let Some(output) = output else {
            let message = panicked.as_ref().map_or("no message", |panicked| &panicked.words);
            let sentence = format!("the protocol panicked outside its handlers: {message}");
            let ran = Ran::broken_off(plan, "panic", "panicked", sentence);
            let panicked_at = panicked.map(|panicked| panicked.place);
            return Ok((Ran { wall_ns, panicked_at, ..ran }, None));
        };
        let output = output?;
        let judgement = Judgement::of(&output.report.outcome, &plan);
        let panicked_at = panicked.map(|panicked| panicked.place);
        let ran = Ran { plan, report: output.report, wall_ns, judgement, panicked_at };
        Ok((ran, output.decisions))
    }
}

impl fmt::Debug for Executor<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let protocol = self.subject.facts().protocol;
        f.debug_struct("Executor").field("protocol", &protocol).finish_non_exhaustive()
    }
}

/// [`Executor::decisions`] without a watchdog, for a plan whose run has been seen to end.
pub(crate) fn decisions_of_rerun(subject: &dyn Subject, plan: &Plan) -> Option<Decisions> {
    let options = RunOptions::default().with_decisions().without_history();
    let mut plan = plan.clone();
    remove_keep(subject, &mut plan);
    let guarded = panics::guard_run(&plan, || subject.run_with(&plan, options));
    let (output, _) = guarded.unwrap_or_else(|error| error.raise());
    output?.ok()?.decisions
}

fn remove_keep(subject: &dyn Subject, plan: &mut Plan) {
    if subject.starts_programs()
        && let Some(config) = plan.config.as_object_mut()
    {
        config.remove("keep");
    }
}

/// Several readers of one run.
#[derive(Default)]
pub struct Readers<'a>(Vec<&'a mut dyn Reader>);

impl<'a> Readers<'a> {
    /// Adds a reader, if there is one.
    #[must_use]
    pub fn and<'r: 'a>(mut self, reader: Option<&'a mut (dyn Reader + 'r)>) -> Readers<'a> {
        if let Some(reader) = reader {
            self.0.push(reader);
        }
        self
    }

    /// All of them as one reader. `None` if there are none, because a run without one is faster.
    pub fn as_reader(&mut self) -> Option<&mut dyn Reader> {
        if self.0.is_empty() { None } else { Some(self) }
    }
}

impl Reader for Readers<'_> {
    fn event(&mut self, event: &Event, scene: &dyn Scene) {
        for reader in &mut self.0 {
            reader.event(event, scene);
        }
    }
}

/// Keeps a panic in a reader from ending the run.
struct PanicGuard<'a> {
    reader: &'a mut dyn Reader,
    panicked: Option<Panicked>,
}

impl Reader for PanicGuard<'_> {
    fn event(&mut self, event: &Event, scene: &dyn Scene) {
        if self.panicked.is_none() {
            let read = catch_unwind(AssertUnwindSafe(|| self.reader.event(event, scene)));
            self.panicked = read.err().and_then(|_| panics::last());
        }
    }
}

/// The former way to run a plan: see [`Executor`]. The report has the history of a run that passes
/// only if there is a reader.
#[doc(hidden)]
pub fn execute(
    subject: &dyn Subject,
    plan: Plan,
    reader: Option<&mut dyn Reader>,
    clock: &dyn Fn() -> Duration,
    watchdog: &mut Watchdog,
) -> Result<Ran, PlanError> {
    let mut executor = Executor::new(subject, clock, watchdog);
    if reader.is_some() { executor.run(plan, reader) } else { executor.search(plan, None) }
}
