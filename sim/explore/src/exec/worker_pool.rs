//! A pool of threads that runs plans in parallel.

use crate::exec::threads::{lock, parallel_map_with};
use crate::exec::watchdog::Watchdog;
use crate::{Executor, FinishedRun, RunHandles};
use squall_engine::plan::Plan;
use squall_engine::subject::{PlanError, Subject};
use std::sync::Mutex;
use std::time::Duration;

/// Runs plans of one protocol in parallel, with one thread per run.
pub struct WorkerPool<'a> {
    subject: &'a dyn Subject,
    clock: &'a (dyn Fn() -> Duration + Sync),
    threads: usize,
    /// Watchdogs that are not currently in use.
    watchdogs: Mutex<Vec<Watchdog>>,
}

impl<'a> WorkerPool<'a> {
    /// Creates a pool with one thread per watchdog.
    #[must_use]
    pub fn new(
        subject: &'a dyn Subject,
        clock: &'a (dyn Fn() -> Duration + Sync),
        watchdogs: Vec<Watchdog>,
    ) -> WorkerPool<'a> {
        WorkerPool { subject, clock, threads: watchdogs.len(), watchdogs: Mutex::new(watchdogs) }
    }

    pub(crate) fn threads(&self) -> usize {
        self.threads
    }

    /// Runs the plans and returns their results in the same order.
    pub fn run(&self, plans: &[Plan]) -> Vec<Result<FinishedRun, PlanError>> {
        self.run_until(plans, &|| false)
    }

    /// Like [`WorkerPool::run`], but starts no more runs once `stop` returns true. Plans that were
    /// not run yield an error.
    pub fn run_until(
        &self,
        plans: &[Plan],
        stop: &(dyn Fn() -> bool + Sync),
    ) -> Vec<Result<FinishedRun, PlanError>> {
        self.run_with_handles(plans, stop, &RunHandles::default())
    }

    /// Like [`WorkerPool::run_until`], and passes `handles` to the runs on the calling thread.
    #[doc(hidden)]
    pub fn run_with_handles(
        &self,
        plans: &[Plan],
        stop: &(dyn Fn() -> bool + Sync),
        handles: &RunHandles,
    ) -> Vec<Result<FinishedRun, PlanError>> {
        parallel_map_with(self.threads, plans.len(), handles, &|index, handles| {
            if stop() {
                return Err(PlanError("stopped before the run began".to_string()));
            }
            let watchdog = lock(&self.watchdogs).pop();
            let mut watchdog = watchdog.expect("each thread has a watchdog");
            let plan = plans[index].clone();
            let result = Executor::new(self.subject, self.clock, &mut watchdog)
                .with_handles(handles)
                .run_without_history(plan, None);
            lock(&self.watchdogs).push(watchdog);
            result
        })
    }
}

impl std::fmt::Debug for WorkerPool<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("WorkerPool").field("threads", &self.threads).finish_non_exhaustive()
    }
}
