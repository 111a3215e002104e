//! Exposes the event queue to callers that choose the order of events themselves.

use super::queue::Entry;
use super::{Scheduled, Sim};
use crate::api::decider::Decider;
use crate::api::event::Event;
use crate::api::host::Host;
use crate::api::protocol::Protocol;
use crate::base::ids::{NodeId, Time};

/// A scheduled entry that has not been executed yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PendingEntry {
    /// The sequence number to pass to [`Sim::execute_pending`].
    pub sequence: u64,
    /// The time at which the entry is due.
    pub at: Time,
    /// The sender and destination if the entry is an in-flight message, otherwise `None`.
    pub message: Option<(NodeId, NodeId)>,
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Returns all scheduled entries in execution order.
    #[must_use]
    pub fn pending(&self) -> Vec<PendingEntry> {
        self.core.queue.entries().into_iter().map(|entry| self.describe_entry(entry)).collect()
    }

    /// Executes the entry with the given sequence number out of order and returns its events. The
    /// result is empty if there is no such entry or the entry had no effect.
    pub fn execute_pending(&mut self, sequence: u64) -> &[Event] {
        self.core.events.clear();
        if let Some(at) = self.core.queue.move_to_front(sequence) {
            self.core.now = self.core.now.max(at);
            self.catch_halt(Self::execute_next_entry);
        }
        &self.core.events
    }

    pub(super) fn describe_entry(&self, entry: Entry) -> PendingEntry {
        let message = match entry.action {
            Scheduled::Packet { packet: flight } => Some(self.sessions.packet_link(flight)),
            Scheduled::Message { envelope, to } => Some((self.messages.get(envelope).from, to)),
            _ => None,
        };
        PendingEntry { sequence: entry.sequence, at: entry.at, message }
    }
}
