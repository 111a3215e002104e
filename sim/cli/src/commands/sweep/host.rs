//! Provides the host services that a sweep needs: a clock, a stop condition, watchdogs and an
//! output directory.

use super::SweepSettings;
use super::boots::BootCosts;
use super::experiments::Dispatcher;
use crate::host::console::{Console, create_hang_watchdog};
use squall_engine::plan::Plan;
use squall_engine::subject::{PlanError, Subject};
use squall_engine::trace::Reader;
use squall_explore::RunHandles;
use squall_explore::code_coverage::Collector;
use squall_explore::controls::Controls;
use squall_explore::job::Job;
use squall_explore::repro::Repro;
use squall_explore::sweep::failures::FailureStore;
use squall_explore::sweep::{Finding, OutputDir, Progress, Sweep, SweepEnvironment, Task};
use squall_explore::watchdog::{DEFAULT_TIMEOUT, Watchdog};
use squall_explore::{Executor, FinishedRun};
use std::time::Duration;

/// Lets a command follow the runs of its search.
pub(super) trait Observer: Sync {
    /// Called on a worker thread, after each run that was not abandoned.
    fn record_run(&self, run: &FinishedRun);

    /// Called whenever the summary is saved. A write error is recorded in `dir`.
    fn save_progress(&self, sweep: &Sweep<'_>, dir: &OutputDir);

    /// Called after that, in place of the sweep's own display of its progress.
    fn show_progress(&self, progress: &Progress, dir: &OutputDir, console: &mut Console<'_>);

    /// Replaces the last call of [`Observer::show_progress`].
    fn end_progress(&self, progress: &Progress, dir: &OutputDir, console: &mut Console<'_>);
}

/// The host environment in which a sweep runs.
#[derive(Clone, Copy)]
pub(super) struct SweepHost<'a> {
    pub(super) dir: &'a OutputDir,
    pub(super) clock: &'a (dyn Fn() -> Duration + Sync),
    pub(super) interrupted: &'a (dyn Fn() -> bool + Sync),
    /// The value of `clock` after which no new run starts.
    pub(super) deadline: Option<Duration>,
    /// Cancelling this job also abandons the runs in progress.
    pub(super) job: Option<&'a Job>,
    pub(super) observer: Option<&'a dyn Observer>,
    pub(super) handler_timeout: Duration,
    pub(super) controls: &'a Controls,
    pub(super) coverage: Option<&'a Collector>,
    /// The source of the runs, if they are experiments.
    pub(super) dispatcher: Option<&'a Dispatcher<'a>>,
    pub(super) boots: Option<&'a BootCosts>,
    /// Receives the runs of the search, but not those of the shrinker.
    pub(super) failures: Option<(&'a FailureStore, &'a Sweep<'a>)>,
}

impl<'a> SweepHost<'a> {
    /// Creates the host of a sweep that starts now.
    pub(super) fn new<'c: 'a>(
        dir: &'a OutputDir,
        controls: &'a Controls,
        settings: &SweepSettings,
        console: &Console<'c>,
    ) -> SweepHost<'a> {
        SweepHost {
            deadline: settings.time_limit.map(|time_limit| (console.clock)() + time_limit),
            handler_timeout: settings.handler_timeout,
            ..SweepHost::without_limit(dir, controls, console)
        }
    }

    pub(super) fn without_limit<'c: 'a>(
        dir: &'a OutputDir,
        controls: &'a Controls,
        console: &Console<'c>,
    ) -> SweepHost<'a> {
        SweepHost {
            dir,
            clock: console.clock,
            interrupted: console.interrupted,
            deadline: None,
            job: None,
            observer: None,
            handler_timeout: DEFAULT_TIMEOUT,
            controls,
            coverage: None,
            dispatcher: None,
            boots: None,
            failures: None,
        }
    }

    pub(super) fn is_cancelled(&self) -> bool {
        self.job.is_some_and(Job::is_cancelled)
    }

    /// Returns the handles of a run that starts from a fresh boot.
    pub(super) fn handles(&self) -> RunHandles {
        RunHandles::default().with_controls(self.controls).with_job(self.job)
    }
}

impl SweepEnvironment for SweepHost<'_> {
    fn clock(&self) -> Duration {
        (self.clock)()
    }

    fn enough(&self) -> bool {
        let is_past_deadline = self.deadline.is_some_and(|deadline| self.clock() >= deadline);
        // The time limit must not hide the findings of an earlier test.
        let is_due = is_past_deadline && !self.dispatcher.is_some_and(Dispatcher::has_repetitions);
        (self.interrupted)()
            || is_due
            || self.is_cancelled()
            || self.dispatcher.is_some_and(Dispatcher::is_done)
            || self.dir.first_write_error().is_some()
    }

    fn watchdog(&self, thread: usize) -> Watchdog {
        create_hang_watchdog(self.handler_timeout).with_seed_file(self.dir.seed_file_path(thread))
    }

    fn deadline(&self) -> Option<Duration> {
        self.deadline
    }

    fn job(&self) -> Option<&Job> {
        self.job
    }

    fn run_with_handles(
        &self,
        subject: &dyn Subject,
        plan: Plan,
        reader: Option<&mut dyn Reader>,
        watchdog: &mut Watchdog,
        handles: &RunHandles,
    ) -> Result<FinishedRun, PlanError> {
        let handles = &handles.clone().with_controls(self.controls);
        let mut executor = Executor::new(subject, self.clock, watchdog).with_handles(handles);
        let Some((_, sweep)) = self.failures.filter(|_| subject.starts_programs()) else {
            return executor.run_without_history(plan, reader);
        };
        let (started, run) = (self.clock(), executor.run(plan, reader));
        if let Some(boots) = self.boots {
            boots.add_run(handles, self.clock().saturating_sub(started));
        }
        let mut run = run?;
        if let Some(dispatcher) = self.dispatcher {
            let scenario = &sweep.lanes[0].called;
            let result = handles.experiment_result.take().unwrap_or_default();
            let mut rerun = |plan| executor.run(plan, None);
            dispatcher.complete_run(&mut run, &result, scenario, &mut rerun)?;
        }
        Ok(run)
    }

    fn ended(&self, task: Task, run: &FinishedRun) {
        if let Some((_, sweep)) = self.failures {
            self.rerun_ended(task, run, &sweep.sets);
        }
    }

    fn rerun_ended(&self, task: Task, run: &FinishedRun, sets: &[String]) {
        if let Some(observer) = self.observer {
            observer.record_run(run);
        }
        if let Some((store, sweep)) = self.failures {
            self.dir.record_message(store.add(&sweep.lanes, task, run, sets));
        }
    }

    fn code_coverage(&self) -> Option<&Collector> {
        self.coverage
    }

    fn found(&self, finding: &Finding, repro: &Repro) -> Result<(), String> {
        // A write error stops the sweep and is reported at the end, together with the findings.
        self.dir.record_error(self.dir.write_repro(&finding.stem, repro));
        Ok(())
    }
}
