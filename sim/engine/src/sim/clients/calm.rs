//! Client behaviour in the fault-free final phase when `progress_within` is set. Each client
//! reserves one operation for that phase and keeps issuing operations until it gets a response.
//! Operations listed in a plan are invoked exactly as listed.

use super::{Client, Clients};
use crate::base::ids::Time;
use crate::base::units::Span;
use crate::sim::checks::progress::WaitingOperation;
use crate::sim::core::Core;

impl Client {
    /// Returns the wait carried over from abandoned operations, with its idle time as of `now`.
    fn abandoned_wait(&self, now: Time) -> Option<WaitingOperation> {
        let waiting = self.abandoned?;
        let idle = self.idle_since.map_or(Span::ZERO, |since| now.since(since));
        Some(WaitingOperation { idle: waiting.idle + idle, ..waiting })
    }
}

impl Clients {
    /// Returns the operations that are waiting for a response at `now`, ordered by client. `calm`
    /// is the start of the fault-free final phase. Time spent waiting before then is not counted.
    pub(in crate::sim) fn awaiting_response(
        &self,
        calm: Time,
        now: Time,
    ) -> impl Iterator<Item = WaitingOperation> {
        self.clients.iter().flat_map(move |state| {
            let lanes = state.lanes.iter().filter_map(|lane| lane.waiting);
            lanes.chain(state.abandoned_wait(now)).map(move |waiting| waiting.starting_at(calm))
        })
    }

    /// Removes and returns the wait carried over from a client's abandoned operations. A new
    /// operation continues that wait, and a response ends it.
    pub(in crate::sim) fn take_abandoned(
        &mut self,
        client: u32,
        now: Time,
    ) -> Option<WaitingOperation> {
        let state = &mut self.clients[client as usize];
        let waiting = state.abandoned_wait(now)?;
        (state.abandoned, state.idle_since) = (None, None);
        Some(waiting)
    }

    /// Ends all of a client's waits for abandoned operations at a response, including those that
    /// its concurrent operations have taken over. Returns the longest.
    pub(in crate::sim) fn end_carried_waits(
        &mut self,
        client: u32,
        now: Time,
    ) -> Option<WaitingOperation> {
        let mut longest = self.take_abandoned(client, now);
        let state = &mut self.clients[client as usize];
        if std::mem::take(&mut state.has_carried_wait) {
            for waiting in state.lanes.iter_mut().flat_map(|lane| &mut lane.waiting) {
                let since = self.calls[waiting.index].called_at;
                if waiting.since < since {
                    longest = Some(waiting.merge(longest, now));
                    *waiting = WaitingOperation { since, idle: Span::ZERO, ..*waiting };
                }
            }
        }
        longest
    }

    /// Returns the history position of the first operation invoked at or after `at`, or `u64::MAX`
    /// if there is none.
    pub(in crate::sim) fn history_position_at(&self, at: Time) -> u64 {
        let index = self.calls.partition_point(|call| call.called_at < at);
        self.calls.get(index).map_or(u64::MAX, |call| call.called.0)
    }
}

impl Core {
    /// Returns true if the client has only one operation left and must reserve it for the
    /// fault-free final phase.
    pub(super) fn must_wait_for_final_phase(&self, client: u32) -> bool {
        let state = &self.clients.clients[client as usize];
        self.progress.within.is_some()
            && state.listed.is_none()
            && state.quota == Some(state.generated + 1)
            && !self.is_calm()
    }

    /// Returns true if the client has issued all its operations but must issue another because it
    /// abandoned the last one.
    pub(super) fn needs_extra_operation(&self, client: u32) -> bool {
        let state = &self.clients.clients[client as usize];
        self.progress.within.is_some()
            && state.listed.is_none()
            && state.quota.is_some_and(|left| state.generated >= left)
            && state.abandoned.is_some()
    }

    /// Records an abandoned operation. In the calm, its waiting time carries over to the client's
    /// next operations, until one of them gets a response.
    pub(super) fn record_abandoned(&mut self, waiting: WaitingOperation) {
        if !self.is_calm() {
            return;
        }
        let (client, now) = (waiting.client, self.now);
        let earlier = self.clients.take_abandoned(client, now);
        let waiting = waiting.starting_at(self.storm_end()).merge(earlier, now);
        // Do not pause an overdue wait that was never paused before: its deadline would move.
        let Some(within) = self.progress.within else { return };
        let can_pause = waiting.idle > Span::ZERO || waiting.waited(now) <= within;
        let is_idle = can_pause && !self.clients.is_busy(client as usize);
        let state = &mut self.clients.clients[client as usize];
        (state.abandoned, state.idle_since) = (Some(waiting), is_idle.then_some(now));
    }
}
