//! Charges virtual time for *steps*, which are trapped syscalls and breakpoints, and ends a run in
//! which a loop never blocks.
//!
//! Steps put the node's clocks ahead of the simulator's, which catch up while the node is idle.

use super::Node;
use super::dispatch::Flow;
use super::process::Tid;
use super::scheduler::{Interruption, Wait};
use crate::error::Error;
use crate::ipc::Clock;
use crate::stack::stack_of;

/// A thread sleeps once per this many passes through polling sites. The number is prime, so the
/// sleeps rotate through a loop's sites and do not always occur while the loop holds its lock.
const PASSES_PER_SLEEP: u64 = 61;
/// A polling thread's sleeps grow until one loop pass is charged as this many steps. That is about
/// what a pass really costs on the host.
const STEPS_PER_PASS_MAX: u64 = 16;
const STEP_TIME_MIN: u64 = 1_000;
/// The longest that a node may run without blocking, in nanoseconds, before the run is ended.
const BUSY_MAX: u64 = 15_000_000_000;
/// A busy period ends `IDLE_STEPS * step_time` after its last forced sleep.
const IDLE_STEPS: u64 = 10_000;
/// The minimum interval between Go's garbage collections, in nanoseconds. A collection follows at
/// least 4 MB of allocations, which take about this long on a real machine.
const COLLECTION_INTERVAL: u64 = 4_000_000;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Steps {
    /// The nanoseconds by which the node's clocks are ahead of those in the latest request.
    lead: u64,
    /// The monotonic times at which the latest busy period began, and at which it ends.
    busy_since: u64,
    busy_until: u64,
    /// The monotonic time before which no garbage collection begins.
    next_collection: u64,
    /// The thread that has exceeded [`BUSY_MAX`].
    runaway: Option<Tid>,
}

impl Node {
    pub(super) fn has_step_limit(&self) -> bool {
        self.boot.preemption.step_time > 0 || super::sync_sites::searches_all_files(&self.boot)
    }

    /// Returns the node's clocks for a new request: `requested` plus the node's remaining `lead`.
    pub(super) fn catch_up(&mut self, requested: Clock) -> Clock {
        let elapsed = requested.monotonic.abs_diff(self.clock.monotonic - self.steps.lead);
        let lead = self.steps.lead.saturating_sub(elapsed);
        self.steps.lead = lead;
        Clock { monotonic: requested.monotonic + lead, wall: requested.wall + lead }
    }

    pub(super) fn charge_step(&mut self) {
        let (step_time @ 1.., Some(page)) = (self.boot.preemption.step_time, &self.clock_page)
        else {
            return;
        };
        let nanos = step_time + page.take_read_time();
        self.steps.lead += nanos;
        self.clock =
            Clock { monotonic: self.clock.monotonic + nanos, wall: self.clock.wall + nanos };
        page.set_time(self.clock);
        self.scheduler.expire(self.clock);
    }

    pub(super) fn pass_poll_site(&mut self, tid: Tid) -> Flow {
        self.thread_mut(tid).site_polls += 1;
        let passes = self.threads[&tid].site_polls;
        if !passes.is_multiple_of(PASSES_PER_SLEEP) {
            return Flow::Continue;
        }
        let steps = (passes / PASSES_PER_SLEEP).min(STEPS_PER_PASS_MAX);
        let nanos = PASSES_PER_SLEEP * steps * self.boot.preemption.step_time.max(STEP_TIME_MIN);
        if steps == STEPS_PER_PASS_MAX {
            self.record_busy(tid, nanos);
        }
        self.charge_cpu_time(self.threads[&tid].pid, nanos);
        self.sleep(tid, nanos, Wait::new(Interruption::Never));
        Flow::EndTurn
    }

    /// Delays a garbage collection that closely follows another, so that time passes in a loop
    /// that only allocates.
    pub(super) fn pace_collection(&mut self, tid: Tid) -> Flow {
        let now = self.clock.monotonic;
        let nanos = self.steps.next_collection.saturating_sub(now).min(COLLECTION_INTERVAL);
        self.steps.next_collection = now + nanos + COLLECTION_INTERVAL;
        if nanos == 0 {
            return Flow::Continue;
        }
        self.record_busy(tid, nanos);
        self.sleep(tid, nanos, Wait::new(Interruption::Never));
        Flow::EndTurn
    }

    /// Records that the tracer forces a busy thread to sleep for `nanos`.
    pub(super) fn record_busy(&mut self, tid: Tid, nanos: u64) {
        let now = self.clock.monotonic;
        if !(self.steps.busy_since..=self.steps.busy_until).contains(&now) {
            self.steps.busy_since = now;
        }
        let idle = IDLE_STEPS * self.boot.preemption.step_time.max(STEP_TIME_MIN);
        self.steps.busy_until = now + nanos + idle;
        if now - self.steps.busy_since > BUSY_MAX && self.has_step_limit() {
            self.steps.runaway = Some(tid);
        }
    }

    pub(super) fn check_step_limit(&self) -> Result<(), Error> {
        let Some(thread) = self.steps.runaway.and_then(|tid| self.threads.get(&tid)) else {
            return Ok(());
        };
        Err(Error::StepLimit { nanos: BUSY_MAX, stack: stack_of(&thread.tracee) })
    }
}
