//! Sends messages: decides the delivery outcome of each message and schedules its arrival.
//!
//! Invariant: only this module makes the delivery decision for a message. It does so once, and
//! always consumes the message's four random values.

use super::core::Core;
use super::{Overflow, Sim, Travelling, What};
use crate::decider::Decider;
use crate::host::{Host, MessageOf};
use crate::ids::{EventId, NodeId, Time};
use crate::network::{Course, Envelope, Fate, Loss, Passage};
use crate::node::Node;
use crate::protocol::Protocol;
use crate::stream::hashed;

/// Salt for deriving the random values that corrupt a message.
const REPLACEMENT: u64 = 0x636f_7272_7570_7432;

impl Core {
    /// Remembers which server a client program uses, for partitions with `clients = "follow"`.
    #[cold]
    fn note_server(&mut self, program: NodeId, to: NodeId) {
        if !to.is_client() && !self.roster.is_client_program(to) {
            self.last_server.insert(program, to);
        }
    }

    #[inline]
    fn exists(&self, id: NodeId) -> bool {
        match id.is_client() {
            true => id <= self.roster.operator(),
            false => id.index() < self.nodes.len(),
        }
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Sends a message. This is the only function that generates a message's random values.
    #[inline(never)]
    pub(super) fn post(&mut self, from: NodeId, to: NodeId, message: MessageOf<P>, event: EventId) {
        let (stream_id, count) = self.next_message(from);
        self.core.stats.sent += 1;
        // Separate variables stay in registers, whereas an array would be stored and reloaded.
        let [first, second, third, fourth] = self.decider.fate_words(stream_id, count);
        let words = || [first, second, third, fourth];
        if !self.core.exists(to) {
            return self.post_to_nobody((from, to), &message, event);
        }
        if Self::HAS_SESSIONS && self.core.roster.is_client_program(from) {
            self.core.note_server(from, to);
        }
        if Self::HAS_SESSIONS && from != to && !P::Node::is_datagram(&message) {
            return self.post_in_session((from, to), message, words(), event);
        }
        match self.core.network.plain_arrival(Passage { from, to }, words()) {
            Some(after) if !self.alters => self.carry(from, to, message, event, after),
            Some(_) | None => self.post_altered((from, to), message, event, words()),
        }
    }

    #[cold]
    fn post_to_nobody(
        &mut self,
        (from, to): (NodeId, NodeId),
        message: &MessageOf<P>,
        event: EventId,
    ) {
        self.core.sent_to_nobody((from, to), &|| P::Node::kind(message), event);
        self.lose(from, (from, to), Loss::Nobody, event, message);
    }

    /// Slow path for a message that may be lost, duplicated, corrupted, overridden or recorded.
    #[cold]
    #[inline(never)]
    fn post_altered(
        &mut self,
        (from, to): (NodeId, NodeId),
        message: MessageOf<P>,
        event: EventId,
        words: [u32; 4],
    ) {
        let envelope = Envelope { from, to, at: self.core.now, message: &message };
        let mut fate = self.fate(envelope, words);
        self.settle((from, to), &message, event, &mut fate);
        self.core.oversights.replaced |= fate.replace.is_some();
        if let Some(after) = fate.copy {
            self.carry_rare((from, to), message.clone(), event, after);
        }
        match fate.arrival {
            Ok(after) => {
                let message = fate.replace.unwrap_or(message);
                self.carry_rare((from, to), message, event, after);
            }
            Err(loss) => self.lose(from, (from, to), loss, event, &message),
        }
    }

    /// Makes the delivery decision for a message by applying the link's settings, then corruption,
    /// then the protocol's own network model.
    pub(super) fn fate(
        &mut self,
        envelope: Envelope<'_, MessageOf<P>>,
        words: [u32; 4],
    ) -> Fate<MessageOf<P>> {
        let Envelope { from, to, at, message } = envelope;
        let size = || <P::Node as Node>::size(message);
        let course = self.core.network.course(Passage { from, to }, at, words, size);
        let mut fate = Fate { arrival: course.arrival, copy: course.copy, replace: None };
        if course.corrupted && fate.arrival.is_ok() {
            let words = hashed(words, REPLACEMENT);
            fate.replace = <P::Node as Node>::corrupt(envelope.message, words);
            if fate.replace.is_none() {
                fate.arrival = Err(Loss::Corrupted);
            }
        }
        match &mut self.model {
            Some(model) if envelope.from != envelope.to => model.fate(envelope, words, fate),
            _ => fate,
        }
    }

    /// Replaces the delivery decision if the plan overrides this message, and records the send if
    /// recording is enabled.
    pub(super) fn settle(
        &mut self,
        (from, to): (NodeId, NodeId),
        message: &MessageOf<P>,
        event: EventId,
        fate: &mut Fate<MessageOf<P>>,
    ) {
        if !self.core.sends.as_ref().is_some_and(|sends| sends.follows((from, to))) {
            return;
        }
        let kind = P::Node::kind(message);
        let found = Course { arrival: fate.arrival, copy: fate.copy, corrupted: false };
        if let Some(named) = self.core.settle(Passage { from, to }, &kind, event, found) {
            *fate = Fate { arrival: named.arrival, copy: named.copy, replace: None };
        }
    }

    #[inline(always)]
    fn carry(
        &mut self,
        from: NodeId,
        to: NodeId,
        message: MessageOf<P>,
        sent_by: EventId,
        after: u64,
    ) {
        let core = &mut self.core;
        if self.messages.len() >= core.plan.limits.in_flight {
            core.overflow = core.overflow.or(Some(Overflow::InFlight));
            return;
        }
        let (sent_at, sequence) = (core.now, core.next_sequence());
        let at = Time::from_nanos(sent_at.as_nanos().saturating_add(after));
        let envelope = self.messages.insert(|| Travelling { from, to, sent_by, sent_at, message });
        core.queue.push(sent_at, at, sequence, What::Message { envelope, to });
    }

    /// Non-inlined version of [`Sim::schedule_arrival`] for the slow path.
    #[inline(never)]
    fn carry_rare(
        &mut self,
        (from, to): (NodeId, NodeId),
        message: MessageOf<P>,
        sent_by: EventId,
        after: u64,
    ) {
        self.carry(from, to, message, sent_by, after);
    }

    /// Removes and returns the message with the given envelope id.
    #[inline(always)]
    pub(super) fn take_message(&mut self, envelope: u32) -> Travelling<MessageOf<P>> {
        self.messages.remove(envelope)
    }

    /// Returns the sender's stream id and allocates the sequence number of its next message.
    #[inline]
    fn next_message(&mut self, from: NodeId) -> (u64, u64) {
        if from.is_client() {
            return self.next_message_outside(from);
        }
        let state = &mut self.core.nodes[from.index()];
        state.sent += 1;
        (state.stream_id, state.sent - 1)
    }
}
