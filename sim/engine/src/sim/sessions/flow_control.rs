//! Tells senders how much room their streams have, wakes those that wait for room, and reports
//! overflows.
//!
//! Invariant: a node that has not called `notify_when_writable` gets no event from this module.

use crate::api::decider::Decider;
use crate::api::event::EventKind;
use crate::api::host::{Host, Input};
use crate::api::node::Session;
use crate::api::protocol::Protocol;
use crate::base::ids::{EventId, NodeId};
use crate::base::warning_codes::Waiver;
use crate::faults::storm::HandlerInput;
use crate::sim::Sim;
use crate::sim::core::Core;
use crate::sim::nodes::QueuedInput;

impl Core {
    /// Queues a call of `on_writable`, unless one is queued already. Whether there is room is
    /// checked when the node takes it from its inbox.
    pub(in crate::sim) fn enqueue_writable(&mut self, node: usize, peer: NodeId, cause: EventId) {
        let is_same = |input: &QueuedInput| match input {
            QueuedInput::Writable { peer: other, .. } => *other == peer,
            _ => false,
        };
        let state = &self.nodes[node];
        if state.up && self.participant_exists(peer) && !state.inbox.iter().any(is_same) {
            self.enqueue_input(node, QueuedInput::Writable { peer, cause });
        }
    }

    #[cold]
    pub(super) fn warn_stream_overflow(&mut self, (from, to): (NodeId, NodeId), event: EventId) {
        let (sender, peer) = (self.roster.name(from), self.roster.name(to));
        let message = format!(
            "the stream from {sender} to {peer} overflowed `network.stream.buffer` = {}: the \
             session broke, and its undelivered messages were lost",
            self.plan.network.stream.buffer
        );
        self.advise(Waiver::StreamOverflow.name(), format!("{sender} {peer}"), event, message);
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Lets handlers see the send buffers.
    pub(in crate::sim) fn share_send_buffers(&mut self) {
        for node in self.core.nodes.iter_mut() {
            node.env.send_buffers = Some(self.sessions.buffers.clone());
        }
    }

    /// Publishes the room in an endpoint's send buffer, and wakes its owner if that waits for room.
    /// Must follow every change to the buffer or to `unreported_closes`.
    #[inline]
    pub(super) fn update_send_buffer(&mut self, endpoint: u32) {
        let state = &mut self.sessions.endpoints[endpoint as usize];
        let (buffered, is_broken) = (state.unacknowledged.len(), state.unreported_closes > 0);
        let room = self.sessions.buffers.update_room(endpoint, buffered, is_broken);
        if room > 0
            && let Some(cause) = state.writable_request.take()
        {
            self.core.enqueue_writable(state.owner.index(), state.peer, cause);
        }
    }

    /// Calls a node's `on_writable` if the stream to `peer` has room, and otherwise waits for room.
    #[cold]
    pub(in crate::sim) fn handle_writable(&mut self, node: usize, peer: NodeId, cause: EventId) {
        let owner = NodeId::node(node as u32);
        if Self::HAS_SESSIONS && self.sessions.buffers.room(owner, peer) == 0 {
            let endpoint = self.sessions.get_or_create_endpoint(owner, peer);
            self.sessions.endpoints[endpoint as usize].writable_request = Some(cause);
            return;
        }
        if self.core.progress.is_recording() {
            self.record_action(owner, "has room to send", false);
        }
        let text = self.core.text_enabled.then(|| {
            let peer = self.core.roster.name(peer);
            format!("has room to send to {peer}").into_boxed_str()
        });
        let kind = EventKind::Session { peer, session: Session::Up };
        let event = self.core.emit(Some(owner), kind, cause, peer.raw(), text);
        if self.storm.waits_for_handlers() {
            let input = HandlerInput { event: "writable", message: None, ticket: None };
            self.handler_input = Some(input);
        }
        self.core.nodes[node].env.is_writable_input = true;
        self.run_handler::<false>(node, Input::Session { peer, session: Session::Up }, event);
        self.core.nodes[node].env.is_writable_input = false;
    }
}
