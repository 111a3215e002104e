//! Closes the sessions of a process that stops while its machine keeps running, for protocols with
//! `CLOSES_CONNECTIONS`.
//!
//! Invariant: the peer gets the rest of the send buffer before it learns that the session ended.

use super::endpoints::{Closing, Packet, Payload};
use super::{REPLY_SALT, RETRANSMIT_SALT};
use crate::api::decider::Decider;
use crate::api::host::{Host, MessageOf};
use crate::api::protocol::Protocol;
use crate::base::ids::{EventId, NodeId};
use crate::base::stream::philox_hash;
use crate::env::network::Transit;
use crate::sim::{InFlight, Sim};

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Must precede the end of the process, which discards its sessions.
    pub(in crate::sim) fn close_connections(&mut self, node: NodeId) {
        let state = &mut self.core.nodes[node.index()];
        if !P::CLOSES_CONNECTIONS || !state.up {
            return;
        }
        state.refuses_connections = true;
        let power_losses = state.power_losses;
        for endpoint in self.sessions.endpoints_of(node) {
            if self.sessions.endpoints[endpoint as usize].session == 0 {
                continue;
            }
            let (stream_id, count) = self.next_message_key(node);
            let state = &mut self.sessions.endpoints[endpoint as usize];
            let closing = Closing {
                segments: std::mem::take(&mut state.unacknowledged),
                first: state.first_unacknowledged,
                random: self.decider.fate_words(stream_id, count),
                since: self.core.now,
                retransmit_timeout: self.sessions.config.retransmit,
                power_losses,
            };
            let session = state.session;
            self.send_close(endpoint, session, Box::new(closing));
        }
    }

    /// Silences a node's machine: it refuses no connection and retransmits nothing.
    pub(in crate::sim) fn record_power_loss(&mut self, node: NodeId) {
        let state = &mut self.core.nodes[node.index()];
        state.refuses_connections = false;
        state.power_losses += 1;
    }

    /// Responds to a segment for a process that is down.
    pub(super) fn refuse_connection(&mut self, endpoint: u32, session: u64, random: [u32; 4]) {
        let owner = self.sessions.endpoints[endpoint as usize].owner;
        if self.core.nodes[owner.index()].refuses_connections {
            self.send_control_packet(endpoint, session, random, Payload::Reset);
        }
    }

    pub(super) fn send_close(
        &mut self,
        endpoint: u32,
        session: u64,
        mut closing: Box<Closing<MessageOf<P>>>,
    ) {
        let state = &self.sessions.endpoints[endpoint as usize];
        let (to, link) = (state.peer_endpoint, Transit { from: state.owner, to: state.peer });
        if self.core.nodes[link.from.index()].power_losses != closing.power_losses {
            return self.abandon_close(&closing);
        }
        closing.random = philox_hash(closing.random, RETRANSMIT_SALT);
        let outcome = self.core.network.transmit(link, self.core.now, closing.random, || 0);
        match outcome.arrival {
            Ok(after) if !outcome.corrupted => {
                let payload = Payload::Close(closing);
                self.schedule_packet(Packet { to, session, payload }, after);
            }
            _ => self.retry_close(endpoint, session, closing),
        }
    }

    fn retry_close(
        &mut self,
        endpoint: u32,
        session: u64,
        mut closing: Box<Closing<MessageOf<P>>>,
    ) {
        let after = closing.retransmit_timeout;
        if self.core.now.since(closing.since) + after >= self.sessions.config.session_timeout {
            return self.abandon_close(&closing);
        }
        closing.retransmit_timeout = after * 2;
        let payload = Payload::RetryClose(closing);
        self.schedule_packet(Packet { to: endpoint, session, payload }, after.as_nanos());
    }

    fn abandon_close(&mut self, closing: &Closing<MessageOf<P>>) {
        let undelivered = closing.segments.iter().filter(|segment| segment.message.is_some());
        self.core.stats.lost += undelivered.count() as u64;
    }

    /// Discards a packet in flight. Its sender retransmits, as after any other loss.
    pub(in crate::sim) fn drop_packet(&mut self, packet: u32) {
        let Packet { to, session, payload } = self.sessions.packets.remove(packet);
        let sender = self.sessions.endpoints[to as usize].peer_endpoint;
        match payload {
            Payload::Close(closing) => self.retry_close(sender, session, closing),
            Payload::RetryClose(closing) => self.retry_close(to, session, closing),
            Payload::Segment { .. } | Payload::Acknowledgement { .. } | Payload::Reset => {}
        }
    }

    pub(super) fn receive_close(
        &mut self,
        endpoint: u32,
        session: u64,
        mut closing: Closing<MessageOf<P>>,
    ) {
        let state = &self.sessions.endpoints[endpoint as usize];
        let (from, to) = (state.peer, state.owner);
        let is_up = to.is_client() || self.core.nodes[to.index()].up;
        let random = philox_hash(closing.random, REPLY_SALT);
        if !is_up || !self.accept_session(endpoint, session, random) {
            return self.abandon_close(&closing);
        }
        for (number, segment) in (closing.first..).zip(&mut closing.segments) {
            let state = &self.sessions.endpoints[endpoint as usize];
            if number < state.expected {
                continue;
            }
            if !to.is_client() && self.inbox_is_full(to.index()) {
                break;
            }
            let message = segment.message.take().expect("a segment is delivered only once");
            let (sent_by, sent_at) = (segment.sent_by, segment.sent_at);
            let envelope =
                self.messages.insert(|| InFlight { from, to, sent_by, sent_at, message });
            self.sessions.endpoints[endpoint as usize].expected += 1;
            // The node takes it from its inbox, so that a handler that halts skips nothing here.
            self.enqueue_arrival(envelope, to);
        }
        self.abandon_close(&closing);
        if self.sessions.endpoints[endpoint as usize].session == session {
            self.end_session(endpoint, EventId::BEGINNING);
        }
    }
}
