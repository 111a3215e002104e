//! What is scheduled, for those who take events out of their turn.

use super::queue::Entry;
use super::{Sim, What};
use crate::decider::Decider;
use crate::event::Event;
use crate::host::Host;
use crate::ids::{NodeId, Time};
use crate::protocol::Protocol;

/// Something that is scheduled, for who chooses the order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pending {
    /// Its number, for [`Sim::take`].
    pub sequence: u64,
    /// When it is due.
    pub at: Time,
    /// A message on its way, with its sender and addressee; `None` for anything else.
    pub message: Option<(NodeId, NodeId)>,
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Everything that is scheduled, in order.
    #[must_use]
    pub fn pending(&self) -> Vec<Pending> {
        self.core.queue.entries().into_iter().map(|entry| self.describe(entry)).collect()
    }

    /// Takes one of the pending events out of its turn, by its number. Returns the events that
    /// happened: none if there is no such number or nothing came of it.
    pub fn take(&mut self, sequence: u64) -> &[Event] {
        self.core.happened.clear();
        if let Some(at) = self.core.queue.bring_forward(sequence) {
            self.core.now = self.core.now.max(at);
            self.through_halt(Self::execute_first);
        }
        &self.core.happened
    }

    fn describe(&self, entry: Entry) -> Pending {
        let message = match entry.what {
            What::Flight { flight } => Some(self.sessions.passage(flight)),
            What::Message { envelope, to } => Some((self.messages.get(envelope).from, to)),
            _ => None,
        };
        Pending { sequence: entry.sequence, at: entry.at, message }
    }
}
