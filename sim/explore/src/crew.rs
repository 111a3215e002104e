//! A crew: plans that run side by side, each on one thread.

use crate::threads::{in_order, lock};
use crate::watch::Watchdog;
use crate::{Executor, Ran};
use squall_engine::plan::Plan;
use squall_engine::subject::{PlanError, Subject};
use std::sync::Mutex;
use std::time::Duration;

/// Threads that run plans of one protocol.
pub struct Crew<'a> {
    subject: &'a dyn Subject,
    clock: &'a (dyn Fn() -> Duration + Sync),
    threads: usize,
    /// Those that watch nobody now.
    watchdogs: Mutex<Vec<Watchdog>>,
}

impl<'a> Crew<'a> {
    /// As many threads as there are watchdogs.
    #[must_use]
    pub fn new(
        subject: &'a dyn Subject,
        clock: &'a (dyn Fn() -> Duration + Sync),
        watchdogs: Vec<Watchdog>,
    ) -> Crew<'a> {
        Crew { subject, clock, threads: watchdogs.len(), watchdogs: Mutex::new(watchdogs) }
    }

    /// Runs plans and returns what came of each, in order.
    pub fn run(&self, plans: &[Plan]) -> Vec<Result<Ran, PlanError>> {
        self.run_until(plans, &|| false)
    }

    /// As [`Crew::run`], but starts no run once `stop` returns true. The rest give an error.
    pub fn run_until(
        &self,
        plans: &[Plan],
        stop: &(dyn Fn() -> bool + Sync),
    ) -> Vec<Result<Ran, PlanError>> {
        in_order(self.threads, plans.len(), &|index| {
            if stop() {
                return Err(PlanError("stopped before the run began".to_string()));
            }
            let watchdog = lock(&self.watchdogs).pop();
            let mut watchdog = watchdog.expect("there is one for each thread");
            let plan = plans[index].clone();
            let ran = Executor::new(self.subject, self.clock, &mut watchdog).search(plan, None);
            lock(&self.watchdogs).push(watchdog);
            ran
        })
    }
}

impl std::fmt::Debug for Crew<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Crew").field("threads", &self.threads).finish_non_exhaustive()
    }
}
