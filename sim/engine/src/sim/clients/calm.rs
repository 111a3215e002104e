//! Client behaviour in the fault-free final phase when `progress_within` is set. Each client
//! reserves one operation for that phase and keeps issuing operations until it gets a response.
//! Operations listed in a plan are invoked exactly as listed.

use super::Clients;
use crate::base::ids::Time;
use crate::sim::checks::progress::WaitingOperation;
use crate::sim::core::Core;

impl Clients {
    /// Returns the operations that are waiting for a response. `calm` is the start of the
    /// fault-free final phase. Time spent waiting before then is not counted.
    pub(in crate::sim) fn awaiting_response(
        &self,
        calm: Time,
    ) -> impl Iterator<Item = WaitingOperation> {
        self.clients.iter().enumerate().flat_map(move |(client, state)| {
            let lanes = state.lanes.iter().filter_map(|lane| lane.waiting);
            let waiting = lanes.chain(state.abandoned);
            waiting.map(move |(since, index)| WaitingOperation {
                since: since.max(calm),
                client: client as u32,
                index,
            })
        })
    }

    /// Clears a client's abandoned operations after it gets a response, because they no longer
    /// indicate a lack of progress.
    pub(in crate::sim) fn clear_abandoned(&mut self, client: u32) {
        self.clients[client as usize].abandoned = None;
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

    /// Records an abandoned operation. In the fault-free final phase, the client then counts as
    /// waiting until it gets a response.
    pub(super) fn record_abandoned(&mut self, waiting: WaitingOperation) {
        if self.is_calm() {
            let state = &mut self.clients.clients[waiting.client as usize];
            let since =
                state.abandoned.map_or(waiting.since, |(since, _)| since.min(waiting.since));
            state.abandoned = Some((since, waiting.index));
        }
    }
}
