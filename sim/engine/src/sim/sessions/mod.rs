//! TCP-like sessions that deliver messages between two participants in order, in both directions.
//!
//! Invariant: within a session, each message is delivered at most once, and only after all earlier
//! messages. A message is never delivered in a later session, or after its destination has left the
//! session. After its sender has left, only `closing` and `orphans` deliver it.

mod closing;
mod endpoints;
mod faults;
mod flow_control;
mod orphans;

pub(super) use endpoints::Sessions;

use super::nodes::QueuedInput;
use super::process::KillReason;
use super::{InFlight, Overflow, Scheduled, Sim};
use crate::api::decider::Decider;
use crate::api::event::EventKind;
use crate::api::host::{Host, Input, MessageOf};
use crate::api::node::Session;
use crate::api::protocol::{Links, Protocol};
use crate::base::ids::{EventId, NodeId, Time};
use crate::base::stream::philox_hash;
use crate::env::network::{Envelope, Loss, Transit};
use endpoints::{Packet, Payload, Segment, count_acknowledged};

/// Salts for deriving the random values of a message's retransmissions and of its acknowledgement
/// or reset.
const RETRANSMIT_SALT: u64 = 0x6167_6169_6e00_0000;
const REPLY_SALT: u64 = 0x616e_7377_6572_0000;

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Whether the protocol uses sessions. If it does not, the code in this module is never
    /// instantiated.
    pub(super) const HAS_SESSIONS: bool = matches!(P::LINKS, Links::Stream);

    /// Sends a message in the session with its destination. `random` holds the message's random
    /// values.
    pub(super) fn send_in_session(
        &mut self,
        (from, to): (NodeId, NodeId),
        message: MessageOf<P>,
        random: [u32; 4],
        event: EventId,
    ) {
        let endpoint = self.sessions.get_or_create_endpoint(from, to);
        if self.sessions.idle_timeout.is_some() || !self.sessions.cuts.is_empty() {
            self.intercept_send(endpoint, event);
        }
        if self.sessions.endpoints[endpoint as usize].unreported_closes > 0 {
            // The message belongs to a session that has ended, although the node has not been
            // notified yet.
            return self.record_lost_message(from, (from, to), Loss::Reset, event, &message);
        }
        if self.sessions.endpoints[endpoint as usize].session == 0 {
            self.sessions.open_session(endpoint);
        }
        let now = self.core.now;
        let state = &mut self.sessions.endpoints[endpoint as usize];
        if state.unacknowledged.len() as u64 >= u64::from(self.sessions.config.buffer) {
            self.record_lost_message(from, (from, to), Loss::Overflow, event, &message);
            self.core.warn_stream_overflow((from, to), event);
            return self.end_session(endpoint, event);
        }
        state.owes_response = false;
        let was_empty = state.unacknowledged.is_empty();
        if was_empty {
            state.waiting_since = now;
        }
        let number = state.first_unacknowledged + state.unacknowledged.len() as u64;
        let message = Some(message);
        let (sent_by, sent_at) = (event, now);
        state.unacknowledged.push_back(Segment { message, random, attempts: 0, sent_by, sent_at });
        self.update_send_buffer(endpoint);
        self.transmit_segment(endpoint, number);
        if was_empty {
            self.restart_retransmit_timer(endpoint);
        }
    }

    /// Transmits or retransmits a segment.
    fn transmit_segment(&mut self, endpoint: u32, number: u64) {
        let state = &mut self.sessions.endpoints[endpoint as usize];
        state.last_packet = self.core.now;
        let segment = &mut state.unacknowledged[(number - state.first_unacknowledged) as usize];
        let random = match segment.attempts {
            0 => segment.random,
            attempts => philox_hash(segment.random, RETRANSMIT_SALT ^ attempts),
        };
        segment.attempts += 1;
        let (first_time, sent_by) = (segment.attempts == 1, segment.sent_by);
        let (to, session) = (state.peer_endpoint, state.session);
        let Some(message) = &segment.message else {
            // The segment was already delivered, but the sender cannot know that until it is
            // acknowledged.
            let link = Transit { from: state.owner, to: state.peer };
            let outcome = self.core.network.transmit(link, self.core.now, random, || 0);
            let payload = Payload::Segment { number, random, replaced: None };
            return outcome
                .arrival
                .map_or((), |at| self.schedule_packet(Packet { to, session, payload }, at));
        };
        let (from, peer, message) = (state.owner, state.peer, message.clone());
        let envelope = Envelope { from, to: peer, at: self.core.now, message: &message };
        let mut decision = self.decide_delivery(envelope, random);
        if first_time {
            self.apply_plan_override((from, peer), &message, sent_by, &mut decision);
        }
        if let Some(after) = decision.copy {
            let payload = Payload::Segment { number, random, replaced: None };
            self.schedule_packet(Packet { to, session, payload }, after);
        }
        if let Ok(after) = decision.arrival {
            let payload = Payload::Segment { number, random, replaced: decision.replace };
            self.schedule_packet(Packet { to, session, payload }, after);
        }
    }

    /// Sends an acknowledgement or reset in reply to the segment whose random values are `random`.
    fn send_control_packet(
        &mut self,
        endpoint: u32,
        session: u64,
        random: [u32; 4],
        payload: Payload<MessageOf<P>>,
    ) {
        let state = &self.sessions.endpoints[endpoint as usize];
        let (to, link) = (state.peer_endpoint, Transit { from: state.owner, to: state.peer });
        let outcome =
            self.core.network.transmit(link, self.core.now, philox_hash(random, REPLY_SALT), || 0);
        match outcome.arrival {
            Ok(after) if !outcome.corrupted => {
                self.schedule_packet(Packet { to, session, payload }, after)
            }
            _ => {}
        }
    }

    fn schedule_packet(&mut self, packet: Packet<MessageOf<P>>, after: u64) {
        if self.sessions.packets.len() >= self.core.plan.limits.in_flight {
            self.core.overflow = self.core.overflow.or(Some(Overflow::InFlight));
            return;
        }
        self.sessions.endpoints[packet.to as usize].last_packet = self.core.now;
        let packet = self.sessions.packets.insert(|| packet);
        let at = Time::from_nanos(self.core.now.as_nanos().saturating_add(after));
        self.core.schedule(at, Scheduled::Packet { packet });
    }

    /// Handles the arrival of a packet at its destination endpoint.
    pub(super) fn receive_packet(&mut self, packet: u32) {
        let Packet { to, session, payload } = self.sessions.packets.get(packet);
        if self.sessions.endpoints[*to as usize].dropped_session == *session
            && !matches!(payload, Payload::RetryClose(_))
        {
            return self.drop_packet(packet);
        }
        let Packet { to: endpoint, session, payload } = self.sessions.packets.remove(packet);
        let state = &self.sessions.endpoints[endpoint as usize];
        match payload {
            Payload::Segment { number, random, replaced } => {
                let sender = &self.sessions.endpoints[state.peer_endpoint as usize];
                let up = state.owner.is_client() || self.core.nodes[state.owner.index()].up;
                if P::CLOSES_CONNECTIONS && !up {
                    self.refuse_connection(endpoint, session, random);
                } else if up && sender.session != session {
                    self.receive_orphan((endpoint, session, number), random, replaced);
                } else if up && self.accept_session(endpoint, session, random) {
                    let state = &mut self.sessions.endpoints[endpoint as usize];
                    if number >= state.expected {
                        state.arrived.entry(number).or_insert(replaced);
                    }
                    self.deliver_segments(endpoint, random);
                }
            }
            Payload::Acknowledgement { next, full } if state.session == session => {
                self.handle_acknowledgement(endpoint, next, full);
            }
            Payload::Reset if state.session == session => {
                self.end_session(endpoint, EventId::BEGINNING)
            }
            Payload::Acknowledgement { .. } | Payload::Reset => {}
            Payload::Close(closing) => self.receive_close(endpoint, session, *closing),
            Payload::RetryClose(closing) => self.send_close(endpoint, session, closing),
        }
    }

    /// Returns true if the endpoint accepts a segment of `session`. A segment of an old session
    /// gets a reset, and a segment of a newer session ends the current one.
    fn accept_session(&mut self, endpoint: u32, session: u64, random: [u32; 4]) -> bool {
        let state = &self.sessions.endpoints[endpoint as usize];
        if state.session != session && state.latest >= session {
            self.send_control_packet(endpoint, session, random, Payload::Reset);
            return false;
        }
        if state.session != session {
            if state.session != 0 {
                self.end_session(endpoint, EventId::BEGINNING);
            }
            let retransmit_timeout = self.sessions.config.retransmit;
            self.sessions.endpoints[endpoint as usize].enter_session(session, retransmit_timeout);
        }
        self.mark_established(endpoint);
        true
    }

    /// Marks the session as established, and notifies the endpoint's owner the first time.
    fn mark_established(&mut self, endpoint: u32) {
        let state = &mut self.sessions.endpoints[endpoint as usize];
        if !std::mem::replace(&mut state.established, true) {
            let (owner, peer) = (state.owner, state.peer);
            self.notify_session_change(owner, peer, Session::Up, EventId::BEGINNING);
        }
    }

    /// Delivers received segments in order while the destination's inbox has space, then sends a
    /// cumulative acknowledgement.
    fn deliver_segments(&mut self, endpoint: u32, random: [u32; 4]) {
        let session = self.sessions.endpoints[endpoint as usize].session;
        let full = loop {
            let state = &mut self.sessions.endpoints[endpoint as usize];
            // Delivering a message may end the session.
            if state.session != session || session == 0 {
                return;
            }
            let (owner, number) = (state.owner, state.expected);
            if !state.arrived.contains_key(&number) {
                break false;
            }
            if !owner.is_client() && self.inbox_is_full(owner.index()) {
                let waiting = self.sessions.backpressured.entry(owner).or_default();
                if !waiting.contains(&endpoint) {
                    waiting.push_back(endpoint);
                }
                break true;
            }
            if !self.deliver_segment(endpoint, number) {
                return;
            }
        };
        let next = self.sessions.endpoints[endpoint as usize].expected;
        self.send_control_packet(
            endpoint,
            session,
            random,
            Payload::Acknowledgement { next, full },
        );
    }

    /// Delivers one segment. Returns false if its sender has left the session.
    fn deliver_segment(&mut self, endpoint: u32, number: u64) -> bool {
        let state = &mut self.sessions.endpoints[endpoint as usize];
        let (from, to, peer_endpoint) = (state.peer, state.owner, state.peer_endpoint as usize);
        let replaced = state.arrived.remove(&number).flatten();
        let session = state.session;
        let sender = &mut self.sessions.endpoints[peer_endpoint];
        let at =
            number.checked_sub(sender.first_unacknowledged).filter(|_| sender.session == session);
        let segment = at.and_then(|at| sender.unacknowledged.get_mut(at as usize));
        let Some(segment) = segment else { return false };
        let message = segment.message.take().expect("a segment is delivered only once");
        let (sent_by, sent_at) = (segment.sent_by, segment.sent_at);
        let state = &mut self.sessions.endpoints[endpoint as usize];
        (state.expected, state.owes_response) = (state.expected + 1, true);
        let message = replaced.unwrap_or(message);
        let envelope = InFlight { from, to, sent_by, sent_at, message };
        let envelope = self.messages.insert(|| envelope);
        self.on_message_arrival(envelope, to);
        true
    }

    fn inbox_is_full(&self, node: usize) -> bool {
        let state = &self.core.nodes[node];
        state.must_queue_input() && state.queued_messages >= self.core.plan.limits.inbox
    }

    /// Resumes delivery on sessions that were blocked because the node's inbox was full.
    pub(super) fn resume_blocked_sessions(&mut self, node: usize) {
        let owner = NodeId::node(node as u32);
        while !self.inbox_is_full(node) {
            let waiting = self.sessions.backpressured.get_mut(&owner);
            let Some(endpoint) = waiting.and_then(|waiting| waiting.pop_front()) else { return };
            let peer_endpoint = self.sessions.endpoints[endpoint as usize].peer_endpoint as usize;
            let random = self.sessions.endpoints[peer_endpoint]
                .unacknowledged
                .front()
                .map(|first| first.random);
            self.deliver_segments(endpoint, random.unwrap_or_default());
        }
    }

    fn handle_acknowledgement(&mut self, endpoint: u32, next: u64, full: bool) {
        self.mark_established(endpoint);
        let now = self.core.now;
        let state = &mut self.sessions.endpoints[endpoint as usize];
        let newly_acknowledged =
            count_acknowledged(state.first_unacknowledged, state.unacknowledged.len(), next);
        state.unacknowledged.drain(..newly_acknowledged as usize);
        state.first_unacknowledged += newly_acknowledged;
        if newly_acknowledged > 0 || full {
            state.waiting_since = now;
            state.retransmit_timeout = self.sessions.config.retransmit;
            self.restart_retransmit_timer(endpoint);
            self.update_send_buffer(endpoint);
        }
    }

    /// Sets the endpoint's timer for the next retransmission or the session timeout, whichever
    /// comes first.
    fn restart_retransmit_timer(&mut self, endpoint: u32) {
        let state = &mut self.sessions.endpoints[endpoint as usize];
        let timeout_at = state.waiting_since + self.sessions.config.session_timeout;
        let due = (self.core.now + state.retransmit_timeout).min(timeout_at);
        state.due = due;
        let late = state.timer.is_none_or(|(at, _)| at > due);
        if late && !state.unacknowledged.is_empty() {
            self.schedule_retransmit_timer(endpoint);
        }
    }

    fn schedule_retransmit_timer(&mut self, endpoint: u32) {
        let due = self.sessions.endpoints[endpoint as usize].due;
        let entry = self.core.schedule(due, Scheduled::Retransmit { endpoint });
        self.sessions.endpoints[endpoint as usize].timer = Some((due, entry));
    }

    /// Handles an endpoint's timer. If no acknowledgement arrived in time, retransmits all
    /// unacknowledged segments and doubles the timeout, or ends the session if it has timed out.
    pub(super) fn on_retransmit_timer(&mut self, endpoint: u32, entry: u64) {
        let (now, limit) = (self.core.now, self.sessions.config.session_timeout);
        let state = &mut self.sessions.endpoints[endpoint as usize];
        if state.timer.take_if(|(_, sequence)| *sequence == entry).is_none() {
            return;
        }
        let Some(oldest) = state.unacknowledged.front() else { return };
        if state.due > now {
            return self.schedule_retransmit_timer(endpoint);
        }
        let cause = oldest.sent_by;
        if now.since(state.waiting_since) >= limit {
            return self.end_session(endpoint, cause);
        }
        state.retransmit_timeout = (state.retransmit_timeout * 2).min(limit);
        let (owner, peer) = (state.owner, state.peer);
        let (first, count) = (state.first_unacknowledged, state.unacknowledged.len() as u64);
        let text = self.core.text_enabled.then(|| {
            let peer = self.core.roster.name(peer);
            format!("sends {count} to {peer} again").into_boxed_str()
        });
        self.core.emit(
            Some(owner),
            EventKind::Resend { to: peer },
            cause,
            (peer.raw(), count),
            text,
        );
        (first..first + count).for_each(|number| self.transmit_segment(endpoint, number));
        self.restart_retransmit_timer(endpoint);
    }

    /// Ends an endpoint's session, discards its buffered segments and notifies its owner.
    fn end_session(&mut self, endpoint: u32, cause: EventId) {
        let state = &mut self.sessions.endpoints[endpoint as usize];
        self.core.stats.lost += state.undelivered_count();
        let (owner, peer, has_sent) = (state.owner, state.peer, state.has_sent());
        state.leave_session();
        if !owner.is_client() {
            if !has_sent && self.cancel_session_up_notification(owner, peer) {
                return;
            }
            self.sessions.endpoints[endpoint as usize].unreported_closes += 1;
        }
        self.update_send_buffer(endpoint);
        self.notify_session_change(owner, peer, Session::Down, cause);
    }

    /// Removes a session-up notification from a node's inbox if it is the last queued input from
    /// `peer`. Returns true if it was removed, in which case the node never learns that the session
    /// existed. This keeps a stalled node's inbox from growing each time a peer reconnects.
    fn cancel_session_up_notification(&mut self, owner: NodeId, peer: NodeId) -> bool {
        let inbox = &self.core.nodes[owner.index()].inbox;
        let last = inbox.iter().rposition(|waiting| match waiting {
            QueuedInput::Message { envelope } => self.messages.get(*envelope).from == peer,
            QueuedInput::Session { peer: other, .. } => *other == peer,
            QueuedInput::Timer { .. }
            | QueuedInput::Synced(_)
            | QueuedInput::Writable { .. }
            | QueuedInput::Shutdown { .. } => false,
        });
        let up = |index: &usize| {
            matches!(inbox[*index], QueuedInput::Session { session: Session::Up, .. })
        };
        let Some(index) = last.filter(up) else { return false };
        let state = &mut self.core.nodes[owner.index()];
        state.inbox.remove(index);
        state.update_fast_path();
        true
    }

    /// Notifies a participant that a session went up or down. A node is notified through its inbox,
    /// and a client immediately.
    fn notify_session_change(
        &mut self,
        owner: NodeId,
        peer: NodeId,
        session: Session,
        cause: EventId,
    ) {
        if owner.is_client() {
            self.emit_session_event(owner, peer, session, cause);
            return;
        }
        self.core.enqueue_input(owner.index(), QueuedInput::Session { peer, session, cause });
    }

    /// Runs a node's handler for a session that went up or down.
    pub(super) fn handle_session(
        &mut self,
        node: usize,
        peer: NodeId,
        session: Session,
        cause: EventId,
    ) {
        let owner = NodeId::node(node as u32);
        if session == Session::Down {
            let endpoint = self.sessions.get_or_create_endpoint(owner, peer);
            let state = &mut self.sessions.endpoints[endpoint as usize];
            state.unreported_closes = state.unreported_closes.saturating_sub(1);
            self.update_send_buffer(endpoint);
        }
        if self.core.progress.is_recording() {
            self.record_action(owner, "gets a session event", false);
        }
        let event = self.emit_session_event(owner, peer, session, cause);
        self.handle_input(node, Input::Session { peer, session }, event);
        let state = &mut self.core.nodes[node];
        if session == Session::Up && state.up {
            state.env.session_peers.insert(peer);
        }
    }

    fn emit_session_event(
        &mut self,
        owner: NodeId,
        peer: NodeId,
        session: Session,
        cause: EventId,
    ) -> EventId {
        let text = self.core.text_enabled.then(|| {
            let up = if session == Session::Up { "up" } else { "down" };
            format!("session with {} is {up}", self.core.roster.name(peer)).into_boxed_str()
        });
        let kind = EventKind::Session { peer, session };
        self.core.emit(Some(owner), kind, cause, (peer.raw(), session), text)
    }

    /// Ends the clients' side of their sessions with a crashed node.
    pub(super) fn close_client_sessions(&mut self, node: NodeId) {
        for endpoint in self.sessions.endpoints_of(node) {
            let peer = self.sessions.endpoints[endpoint as usize].peer_endpoint;
            let state = &self.sessions.endpoints[peer as usize];
            if state.owner.is_client() && state.session != 0 {
                self.end_session(peer, self.core.last_event);
            }
        }
    }

    /// Discards all sessions of a crashed node.
    pub(super) fn discard_sessions(&mut self, node: NodeId, reason: KillReason) {
        let keeps_orphans = self.keeps_orphans(reason);
        for endpoint in self.sessions.endpoints_of(node) {
            self.core.stats.lost += self.sessions.endpoints[endpoint as usize].undelivered_count();
            if keeps_orphans {
                self.keep_orphans(endpoint);
            }
            let state = &mut self.sessions.endpoints[endpoint as usize];
            state.leave_session();
            (state.unreported_closes, state.writable_request) = (0, None);
            self.update_send_buffer(endpoint);
        }
        self.sessions.backpressured.remove(&node);
    }
}
