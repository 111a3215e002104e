//! Probes the clients that are still waiting at the end of a run, but have waited for less than
//! `progress_within`. The cause may be one lost message or a deadlock. To tell which, each such
//! client retries its last operation for the rest of `progress_within`.
//!
//! Invariant: these probes run after the outcome is built, and affect only the progress verdict.
//! They are in no trace, digest or history, where a repeated write could mislead other checks.

use super::WaitingOperation;
use crate::api::decider::Decider;
use crate::api::host::Host;
use crate::api::protocol::Protocol;
use crate::base::handler_tracker::Callback;
use crate::base::ids::Time;
use crate::base::units::Span;
use crate::config::scenario::protocol_info::PANIC;
use crate::sim::core::Core;
use crate::sim::{Sim, Violation};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// A client that may be stuck. A response removes it from the list of suspects.
#[derive(Debug)]
pub(in crate::sim) struct Suspect {
    /// The client's wait at the planned end of the run.
    pub(in crate::sim) waiting: WaitingOperation,
    /// The violation to report if the probes get no response either.
    pub(in crate::sim) violation: Violation,
}

/// The result of probing the suspects.
pub(in crate::sim) enum ProbeResult {
    Answered,
    Stuck(Violation),
    /// A panic or a limit stopped the probes.
    Stopped,
}

impl Core {
    /// Returns true if some clients may be stuck, and no other failure takes precedence.
    pub(in crate::sim) fn needs_progress_probes(&self) -> bool {
        let has_precedence =
            |it: &Violation| self.extension.is_active() || it.property == PANIC.name;
        !self.progress.suspects.is_empty()
            && self.overflow.is_none()
            && self.false_assumption.is_none()
            && !self.violation.as_ref().is_some_and(has_precedence)
    }

    /// Returns the earliest deadline and its suspect's index, if probing begins at `start`.
    fn next_probe_deadline(&self, start: Time) -> Option<(Time, usize)> {
        let (end, within) = (Time::ZERO + self.plan.scenario.duration, self.progress.within?);
        let left = |it: &Suspect| within.saturating_sub(it.waiting.waited(end));
        let left: Option<(Span, usize)> = self.progress.suspects.iter().map(left).zip(0..).min();
        left.map(|(left, index)| (start + left, index))
    }

    fn idle_suspect(&self) -> Option<WaitingOperation> {
        let mut suspects = self.progress.suspects.iter().map(|suspect| suspect.waiting);
        suspects.find(|waiting| !self.clients.is_busy(waiting.client as usize))
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Probes the suspects. Then restores the history and the other records that probing changed.
    #[cold]
    pub(in crate::sim) fn probe_progress(&mut self) -> ProbeResult {
        let operations = self.operations.history.operations.clone();
        let core = &mut self.core;
        let records = (core.sends.take(), core.choice_points.take(), core.violation.take());
        core.begin_probes();
        let result = catch_unwind(AssertUnwindSafe(|| self.run_progress_probes()));
        self.operations.history.operations = operations;
        let core = &mut self.core;
        (core.sends, core.choice_points, core.violation) = records;
        core.enter_callback(Callback::Drop);
        result.unwrap_or(ProbeResult::Stopped)
    }

    fn run_progress_probes(&mut self) -> ProbeResult {
        let _scope = self.enter_scope();
        let start = self.core.now;
        while let Some((deadline, first)) = self.core.next_probe_deadline(start) {
            if self.core.overflow.is_some() {
                return ProbeResult::Stopped;
            }
            if let Some(WaitingOperation { client, index, .. }) = self.core.idle_suspect() {
                let operation = self.operations.history.operations[index].operation.clone();
                self.issue_operation(client, 0, operation);
            } else if !self.advance(deadline) {
                return ProbeResult::Stuck(
                    self.core.progress.suspects.swap_remove(first).violation,
                );
            }
            self.core.violation = None;
            self.clear_logs();
        }
        ProbeResult::Answered
    }
}
