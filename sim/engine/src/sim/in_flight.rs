//! Drops the messages that are in flight when a partition begins, for `network.in_flight = "drop"`.

use super::core::Core;
use super::queue::Entry;
use super::{InFlight, Scheduled, Sim};
use crate::api::decider::Decider;
use crate::api::host::Host;
use crate::api::protocol::Protocol;
use crate::base::ids::NodeId;
use crate::env::network::{Loss, Transit};

impl Core {
    fn is_link_cut(&self, (from, to): (NodeId, NodeId)) -> bool {
        // A client and its program are on the same machine.
        let is_client = |id: NodeId| id.is_client() || self.roster.is_client_program(id);
        let is_local = from == to || (is_client(from) && is_client(to));
        !is_local && self.network.is_blocked(Transit { from, to })
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    #[cold]
    pub(super) fn drop_blocked_messages(&mut self) {
        let is_blocked = |entry: &Entry| {
            self.describe_entry(*entry).message.is_some_and(|link| self.core.is_link_cut(link))
        };
        let (blocked, others): (Vec<Entry>, _) =
            self.core.queue.entries().into_iter().partition(is_blocked);
        if blocked.is_empty() {
            return;
        }
        self.core.queue.rebuild(others);
        for entry in blocked {
            match entry.action {
                Scheduled::Message { envelope, .. } => {
                    let InFlight { from, to, sent_by, message, .. } = self.take_message(envelope);
                    self.record_lost_message(from, (from, to), Loss::Cut, sent_by, &message);
                }
                Scheduled::Packet { packet } => self.drop_packet(packet),
                _ => unreachable!("only messages and packets are on a link"),
            }
        }
    }
}
