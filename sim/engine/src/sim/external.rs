//! Messages from and to the participants outside the cluster: the clients and the operator.

use super::core::Core;
use super::{InFlight, Sim};
use crate::api::decider::Decider;
use crate::api::event::EventKind;
use crate::api::host::Host;
use crate::api::protocol::{Change, Protocol};
use crate::base::ids::{EventId, NodeId};

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Returns the stream id and the next message sequence number of a client or the operator.
    #[inline(never)]
    pub(super) fn next_external_message_id(&mut self, from: NodeId) -> (u64, u64) {
        if from == self.core.roster.operator() {
            return self.core.next_operator_message_id();
        }
        self.core.clients.next_message_id(from)
    }

    /// Delivers a message to a client or the operator.
    #[inline(never)]
    pub(super) fn deliver_to_external(&mut self, envelope: u32, to: NodeId) {
        if to != self.core.roster.operator() {
            return self.deliver_to_client(envelope);
        }
        let message = self.take_message(envelope);
        let event = self.emit_delivery(&message);
        let InFlight { from, message, .. } = message;
        self.core.running = Some(to);
        let response = P::reconfigured(&message);
        self.core.running = None;
        if let Some(response) = response {
            self.with_storm(|storm, sim| storm.on_operator_response(sim, response, from, event));
        }
    }
}

impl Core {
    /// Returns the operator's stream id and the sequence number of its next message.
    fn next_operator_message_id(&mut self) -> (u64, u64) {
        self.sent_by_operator += 1;
        (self.roster.stream_id(self.roster.operator()), self.sent_by_operator - 1)
    }

    /// Records the event in which the operator requests a membership change from a node.
    pub(super) fn emit_request_event(
        &mut self,
        change: Change,
        to: NodeId,
        cause: EventId,
    ) -> EventId {
        let text = self.text_enabled.then(|| {
            let verb = if let Change::Add(_) = change { "add" } else { "remove" };
            let (recipient, node) = (self.roster.name(to), self.roster.name(change.node()));
            format!("asks {recipient} to {verb} {node}").into_boxed_str()
        });
        let payload = (change, to.raw());
        self.emit(Some(self.roster.operator()), EventKind::Operate, cause, payload, text)
    }
}
