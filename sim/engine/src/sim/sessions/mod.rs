//! TCP-like sessions that deliver messages between two participants in order, in both directions.
//!
//! Invariant: within a session, each message is delivered at most once, and only after all earlier
//! messages. A message is never delivered in a later session, or after its sender or destination
//! has left the session.

mod ends;

pub(super) use ends::Sessions;

use super::nodes::Waiting;
use super::{Overflow, Sim, Travelling, What};
use crate::decider::Decider;
use crate::event::EventKind;
use crate::host::{Host, Input, MessageOf};
use crate::ids::{EventId, NodeId, Time};
use crate::network::{Envelope, Loss, Passage};
use crate::node::Session;
use crate::protocol::{Links, Protocol};
use crate::stream::hashed;
use ends::{Flight, Load, Segment};

/// Salts for deriving the random values of a message's retransmissions and of its acknowledgement
/// or reset.
const AGAIN: u64 = 0x6167_6169_6e00_0000;
const ANSWER: u64 = 0x616e_7377_6572_0000;

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Whether the protocol uses sessions. If it does not, the code in this module is never
    /// instantiated.
    pub(super) const HAS_SESSIONS: bool = matches!(P::LINKS, Links::Stream);

    /// Sends a message in the session with its destination. `random` holds the message's random
    /// values.
    pub(super) fn post_in_session(
        &mut self,
        (from, to): (NodeId, NodeId),
        message: MessageOf<P>,
        words: [u32; 4],
        event: EventId,
    ) {
        let end = self.sessions.end(from, to);
        if self.sessions.ends[end as usize].untold > 0 {
            // The message belongs to a session that has ended, although the node has not been
            // notified yet.
            return self.lose(from, (from, to), Loss::Reset, event, &message);
        }
        if self.sessions.ends[end as usize].session == 0 {
            self.sessions.open(end);
        }
        let now = self.core.now;
        let state = &mut self.sessions.ends[end as usize];
        if state.unacknowledged.len() as u64 >= u64::from(self.sessions.table.buffer) {
            self.lose(from, (from, to), Loss::Overflow, event, &message);
            return self.end_session(end, event);
        }
        let first = state.unacknowledged.is_empty();
        if first {
            state.since = now;
        }
        let number = state.first + state.unacknowledged.len() as u64;
        let message = Some(message);
        let (sent_by, sent_at) = (event, now);
        state.unacknowledged.push_back(Segment { message, words, attempts: 0, sent_by, sent_at });
        self.transmit(end, number);
        if first {
            self.wait_for_acknowledgement(end);
        }
    }

    /// Transmits or retransmits a segment.
    fn transmit(&mut self, end: u32, number: u64) {
        let state = &mut self.sessions.ends[end as usize];
        let segment = &mut state.unacknowledged[(number - state.first) as usize];
        let words = match segment.attempts {
            0 => segment.words,
            attempts => hashed(segment.words, AGAIN ^ attempts),
        };
        segment.attempts += 1;
        let (first_time, sent_by) = (segment.attempts == 1, segment.sent_by);
        let (to, session) = (state.mate, state.session);
        let Some(message) = &segment.message else {
            // The segment was already delivered, but the sender cannot know that until it is
            // acknowledged.
            let passage = Passage { from: state.own, to: state.peer };
            let course = self.core.network.course(passage, self.core.now, words, || 0);
            let load = Load::Segment { number, words, replaced: None };
            return course.arrival.map_or((), |at| self.fly(Flight { to, session, load }, at));
        };
        let (from, peer, message) = (state.own, state.peer, message.clone());
        let envelope = Envelope { from, to: peer, at: self.core.now, message: &message };
        let mut fate = self.fate(envelope, words);
        if first_time {
            self.settle((from, peer), &message, sent_by, &mut fate);
        }
        if let Some(after) = fate.copy {
            let load = Load::Segment { number, words, replaced: None };
            self.fly(Flight { to, session, load }, after);
        }
        if let Ok(after) = fate.arrival {
            let load = Load::Segment { number, words, replaced: fate.replace };
            self.fly(Flight { to, session, load }, after);
        }
    }

    /// Sends an acknowledgement or reset in reply to the segment whose random values are `random`.
    fn answer(&mut self, end: u32, session: u64, words: [u32; 4], load: Load<MessageOf<P>>) {
        let state = &self.sessions.ends[end as usize];
        let (to, passage) = (state.mate, Passage { from: state.own, to: state.peer });
        let course = self.core.network.course(passage, self.core.now, hashed(words, ANSWER), || 0);
        match course.arrival {
            Ok(after) if !course.corrupted => self.fly(Flight { to, session, load }, after),
            _ => {}
        }
    }

    fn fly(&mut self, flight: Flight<MessageOf<P>>, after: u64) {
        if self.sessions.flights.len() >= self.core.plan.limits.in_flight {
            self.core.overflow = self.core.overflow.or(Some(Overflow::InFlight));
            return;
        }
        let flight = self.sessions.flights.insert(|| flight);
        let at = Time::from_nanos(self.core.now.as_nanos().saturating_add(after));
        self.core.schedule(at, What::Flight { flight });
    }

    /// Handles the arrival of a packet at its destination endpoint.
    pub(super) fn land(&mut self, flight: u32) {
        let Flight { to: end, session, load } = self.sessions.flights.remove(flight);
        let state = &self.sessions.ends[end as usize];
        match load {
            Load::Segment { number, words, replaced } => {
                let sender = &self.sessions.ends[state.mate as usize];
                let up = state.own.is_client() || self.core.nodes[state.own.index()].up;
                if sender.session == session && up && self.contact(end, session, words) {
                    let state = &mut self.sessions.ends[end as usize];
                    if number >= state.expected {
                        state.arrived.entry(number).or_insert(replaced);
                    }
                    self.hand_on(end, words);
                }
            }
            Load::Acknowledgement { next, full } if state.session == session => {
                self.acknowledged(end, next, full);
            }
            Load::Reset if state.session == session => self.end_session(end, EventId::BEGINNING),
            Load::Acknowledgement { .. } | Load::Reset => {}
        }
    }

    /// Returns true if the endpoint accepts a segment of `session`. A segment of an old session
    /// gets a reset, and a segment of a newer session ends the current one.
    fn contact(&mut self, end: u32, session: u64, words: [u32; 4]) -> bool {
        let state = &self.sessions.ends[end as usize];
        if state.session != session && state.latest >= session {
            self.answer(end, session, words, Load::Reset);
            return false;
        }
        if state.session != session {
            if state.session != 0 {
                self.end_session(end, EventId::BEGINNING);
            }
            let wait = self.sessions.table.retransmit;
            self.sessions.ends[end as usize].enter(session, wait);
        }
        self.hear(end);
        true
    }

    /// Marks the session as established, and notifies the endpoint's owner the first time.
    fn hear(&mut self, end: u32) {
        let state = &mut self.sessions.ends[end as usize];
        if !std::mem::replace(&mut state.heard, true) {
            let (own, peer) = (state.own, state.peer);
            self.announce_session(own, peer, Session::Up, EventId::BEGINNING);
        }
    }

    /// Delivers received segments in order while the destination's inbox has space, then sends a
    /// cumulative acknowledgement.
    fn hand_on(&mut self, end: u32, words: [u32; 4]) {
        let session = self.sessions.ends[end as usize].session;
        let full = loop {
            let state = &mut self.sessions.ends[end as usize];
            // Delivering a message may end the session.
            if state.session != session || session == 0 {
                return;
            }
            let (own, number) = (state.own, state.expected);
            if !state.arrived.contains_key(&number) {
                break false;
            }
            if !own.is_client() && self.inbox_is_full(own.index()) {
                let waiting = self.sessions.pushed_back.entry(own).or_default();
                if !waiting.contains(&end) {
                    waiting.push_back(end);
                }
                break true;
            }
            if !self.hand_on_one(end, number) {
                return;
            }
        };
        let next = self.sessions.ends[end as usize].expected;
        self.answer(end, session, words, Load::Acknowledgement { next, full });
    }

    /// Delivers one segment. Returns false if its sender has left the session.
    fn hand_on_one(&mut self, end: u32, number: u64) -> bool {
        let state = &mut self.sessions.ends[end as usize];
        let (from, to, mate) = (state.peer, state.own, state.mate as usize);
        let replaced = state.arrived.remove(&number).flatten();
        let session = state.session;
        let sender = &mut self.sessions.ends[mate];
        let at = number.checked_sub(sender.first).filter(|_| sender.session == session);
        let segment = at.and_then(|at| sender.unacknowledged.get_mut(at as usize));
        let Some(segment) = segment else { return false };
        let message = segment.message.take().expect("a segment is delivered only once");
        let (sent_by, sent_at) = (segment.sent_by, segment.sent_at);
        self.sessions.ends[end as usize].expected += 1;
        let message = replaced.unwrap_or(message);
        let envelope = Travelling { from, to, sent_by, sent_at, message };
        let envelope = self.messages.insert(|| envelope);
        self.arrive(envelope, to);
        true
    }

    fn inbox_is_full(&self, node: usize) -> bool {
        let state = &self.core.nodes[node];
        state.must_wait() && state.waiting_messages >= self.core.plan.limits.inbox
    }

    /// Resumes delivery on sessions that were blocked because the node's inbox was full.
    pub(super) fn pull(&mut self, node: usize) {
        let own = NodeId::node(node as u32);
        while !self.inbox_is_full(node) {
            let waiting = self.sessions.pushed_back.get_mut(&own);
            let Some(end) = waiting.and_then(|waiting| waiting.pop_front()) else { return };
            let mate = self.sessions.ends[end as usize].mate as usize;
            let words = self.sessions.ends[mate].unacknowledged.front().map(|first| first.words);
            self.hand_on(end, words.unwrap_or_default());
        }
    }

    fn acknowledged(&mut self, end: u32, next: u64, full: bool) {
        self.hear(end);
        let now = self.core.now;
        let state = &mut self.sessions.ends[end as usize];
        let known = next.saturating_sub(state.first).min(state.unacknowledged.len() as u64);
        state.unacknowledged.drain(..known as usize);
        state.first += known;
        if known > 0 || full {
            state.since = now;
            state.wait = self.sessions.table.retransmit;
            self.wait_for_acknowledgement(end);
        }
    }

    /// Sets the endpoint's timer for the next retransmission or the session timeout, whichever
    /// comes first.
    fn wait_for_acknowledgement(&mut self, end: u32) {
        let state = &mut self.sessions.ends[end as usize];
        let give_up = state.since + self.sessions.table.session_timeout;
        let due = (self.core.now + state.wait).min(give_up);
        state.due = due;
        let late = state.alarm.is_none_or(|(at, _)| at > due);
        if late && !state.unacknowledged.is_empty() {
            self.set_alarm(end);
        }
    }

    fn set_alarm(&mut self, end: u32) {
        let due = self.sessions.ends[end as usize].due;
        let entry = self.core.schedule(due, What::Resend { end });
        self.sessions.ends[end as usize].alarm = Some((due, entry));
    }

    /// Handles an endpoint's timer. If no acknowledgement arrived in time, retransmits all
    /// unacknowledged segments and doubles the timeout, or ends the session if it has timed out.
    pub(super) fn resend(&mut self, end: u32, entry: u64) {
        let (now, limit) = (self.core.now, self.sessions.table.session_timeout);
        let state = &mut self.sessions.ends[end as usize];
        if state.alarm.take_if(|(_, alarm)| *alarm == entry).is_none() {
            return;
        }
        let Some(oldest) = state.unacknowledged.front() else { return };
        if state.due > now {
            return self.set_alarm(end);
        }
        let cause = oldest.sent_by;
        if now.since(state.since) >= limit {
            return self.end_session(end, cause);
        }
        state.wait = (state.wait * 2).min(limit);
        let (own, peer) = (state.own, state.peer);
        let (first, count) = (state.first, state.unacknowledged.len() as u64);
        let text = self.core.watched.then(|| {
            let peer = self.core.roster.name(peer);
            format!("sends {count} to {peer} again").into_boxed_str()
        });
        self.core.emit(Some(own), EventKind::Resend { to: peer }, cause, (peer.raw(), count), text);
        (first..first + count).for_each(|number| self.transmit(end, number));
        self.wait_for_acknowledgement(end);
    }

    /// Ends an endpoint's session, discards its buffered segments and notifies its owner.
    fn end_session(&mut self, end: u32, cause: EventId) {
        let state = &mut self.sessions.ends[end as usize];
        self.core.stats.lost += state.undelivered();
        let (own, peer, has_sent) = (state.own, state.peer, state.has_sent());
        state.leave();
        if !own.is_client() {
            if !has_sent && self.forgets_session(own, peer) {
                return;
            }
            self.sessions.ends[end as usize].untold += 1;
        }
        self.announce_session(own, peer, Session::Down, cause);
    }

    /// Removes the session-up notification from a node's inbox if it is the last queued input from
    /// `peer`, and returns true if it did. The node then never learns of the ended session. This
    /// bounds a stalled node's inbox, however often peers reconnect.
    fn forgets_session(&mut self, own: NodeId, peer: NodeId) -> bool {
        let inbox = &self.core.nodes[own.index()].inbox;
        let last = inbox.iter().rposition(|waiting| match waiting {
            Waiting::Message { envelope } => self.messages.get(*envelope).from == peer,
            Waiting::Session { peer: other, .. } => *other == peer,
            Waiting::Timer { .. } | Waiting::Synced(_) => false,
        });
        let up =
            |place: &usize| matches!(inbox[*place], Waiting::Session { session: Session::Up, .. });
        let Some(place) = last.filter(up) else { return false };
        let state = &mut self.core.nodes[own.index()];
        state.inbox.remove(place);
        state.look_at_leisure();
        true
    }

    /// Notifies a participant that a session went up or down. A node is notified through its inbox,
    /// and a client immediately.
    fn announce_session(&mut self, own: NodeId, peer: NodeId, session: Session, cause: EventId) {
        if own.is_client() {
            self.session_event(own, peer, session, cause);
            return;
        }
        self.core.await_node(own.index(), Waiting::Session { peer, session, cause });
    }

    /// Runs a node's handler for a session that went up or down.
    pub(super) fn handle_session(
        &mut self,
        node: usize,
        peer: NodeId,
        session: Session,
        cause: EventId,
    ) {
        let own = NodeId::node(node as u32);
        if session == Session::Down {
            let end = self.sessions.end(own, peer);
            let state = &mut self.sessions.ends[end as usize];
            state.untold = state.untold.saturating_sub(1);
        }
        if self.core.progress.records() {
            self.note_turn(own, "gets a session event", false);
        }
        let event = self.session_event(own, peer, session, cause);
        self.handle(node, Input::Session { peer, session }, event);
        let state = &mut self.core.nodes[node];
        if session == Session::Up && state.up {
            state.seat.met.insert(peer);
        }
    }

    fn session_event(
        &mut self,
        own: NodeId,
        peer: NodeId,
        session: Session,
        cause: EventId,
    ) -> EventId {
        let text = self.core.watched.then(|| {
            let up = if session == Session::Up { "up" } else { "down" };
            format!("session with {} is {up}", self.core.roster.name(peer)).into_boxed_str()
        });
        let kind = EventKind::Session { peer, session };
        self.core.emit(Some(own), kind, cause, (peer.raw(), session), text)
    }

    /// Discards all sessions of a crashed node.
    pub(super) fn forget_sessions(&mut self, node: NodeId) {
        for end in self.sessions.ends_of(node) {
            let state = &mut self.sessions.ends[end as usize];
            self.core.stats.lost += state.undelivered();
            state.leave();
            state.untold = 0;
        }
        self.sessions.pushed_back.remove(&node);
    }
}
