//! Client behaviour in the calm when `progress_within` is set. Each client reserves one operation
//! for the calm and keeps issuing operations until it gets a response. Operations listed in a plan
//! are invoked exactly as listed.

use super::Clients;
use crate::ids::Time;
use crate::sim::core::Core;
use crate::sim::progress::Waiting;

impl Clients {
    /// Returns the operations that are waiting for a response. Waiting time counts from `calm`, the
    /// start of the calm, at the earliest.
    pub(in crate::sim) fn waiting(&self, calm: Time) -> impl Iterator<Item = Waiting> {
        self.clients.iter().enumerate().flat_map(move |(client, state)| {
            let lanes = state.lanes.iter().filter_map(|lane| lane.waiting);
            let waiting = lanes.chain(state.given_up);
            waiting.map(move |(since, place)| Waiting {
                since: since.max(calm),
                client: client as u32,
                place,
            })
        })
    }

    /// Clears a client's abandoned operations after it gets a response, because they no longer
    /// indicate a lack of progress.
    pub(in crate::sim) fn forget_given_up(&mut self, client: u32) {
        self.clients[client as usize].given_up = None;
    }

    /// Returns the history position of the first operation invoked at or after `at`, or `u64::MAX`
    /// if there is none.
    pub(in crate::sim) fn position_at(&self, at: Time) -> u64 {
        let place = self.calls.partition_point(|call| call.called_at < at);
        self.calls.get(place).map_or(u64::MAX, |call| call.called.0)
    }
}

impl Core {
    /// Returns true if the client has only one operation left and must reserve it for the calm.
    pub(super) fn keeps_operation(&self, client: u32) -> bool {
        let state = &self.clients.clients[client as usize];
        self.progress.within.is_some()
            && state.listed.is_none()
            && state.left == Some(state.drawn + 1)
            && !self.is_calm()
    }

    /// Returns true if the client has issued all its operations but must issue another because it
    /// abandoned the last one.
    pub(super) fn owes_operation(&self, client: u32) -> bool {
        let state = &self.clients.clients[client as usize];
        self.progress.within.is_some()
            && state.listed.is_none()
            && state.left.is_some_and(|left| state.drawn >= left)
            && state.given_up.is_some()
    }

    /// Records an abandoned operation. In the calm, the client then counts as waiting until it gets
    /// a response.
    pub(super) fn give_up(&mut self, waiting: Waiting) {
        if self.is_calm() {
            let state = &mut self.clients.clients[waiting.client as usize];
            let since = state.given_up.map_or(waiting.since, |(since, _)| since.min(waiting.since));
            state.given_up = Some((since, waiting.place));
        }
    }
}
