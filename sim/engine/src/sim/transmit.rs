//! Sends messages: decides the delivery outcome of each message and schedules its arrival.
//!
//! Invariant: only this module makes the delivery decision for a message. It does so once, and
//! always consumes the message's four random values.

use super::core::Core;
use super::{InFlight, Overflow, Scheduled, Sim};
use crate::api::decider::Decider;
use crate::api::host::{Host, MessageOf};
use crate::api::node::Node;
use crate::api::protocol::Protocol;
use crate::base::ids::{EventId, NodeId, Time};
use crate::base::stream::philox_hash;
use crate::env::network::{DeliveryDecision, Envelope, LinkOutcome, Loss, Transit};

/// Salt for deriving the random values that corrupt a message.
const CORRUPTION_SALT: u64 = 0x636f_7272_7570_7432;

impl Core {
    /// Remembers which server a client program uses, for partitions with `clients = "follow"`.
    #[cold]
    fn record_last_server(&mut self, program: NodeId, to: NodeId) {
        if !to.is_client() && !self.roster.is_client_program(to) {
            self.last_server.insert(program, to);
        }
    }

    #[inline]
    pub(super) fn participant_exists(&self, id: NodeId) -> bool {
        match id.is_client() {
            true => id <= self.roster.operator(),
            false => id.index() < self.nodes.len(),
        }
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Sends a message. This is the only function that generates a message's random values.
    #[inline(never)]
    pub(super) fn send_message(
        &mut self,
        from: NodeId,
        to: NodeId,
        message: MessageOf<P>,
        event: EventId,
    ) {
        self.send_message_inline(from, to, message, event);
    }

    #[inline(always)]
    pub(super) fn send_message_inline(
        &mut self,
        from: NodeId,
        to: NodeId,
        message: MessageOf<P>,
        event: EventId,
    ) {
        let (stream_id, count) = self.next_message_key(from);
        self.core.stats.sent += 1;
        // Separate variables stay in registers, whereas an array would be stored and reloaded.
        let [first, second, third, fourth] = self.decider.fate_words(stream_id, count);
        let random = || [first, second, third, fourth];
        if !self.core.participant_exists(to) {
            return self.send_to_unknown_destination((from, to), &message, event);
        }
        if Self::HAS_SESSIONS && self.core.roster.is_client_program(from) {
            self.core.record_last_server(from, to);
        }
        if Self::HAS_SESSIONS && from != to && !self.host.is_datagram(&message) {
            return self.send_in_session((from, to), message, random(), event);
        }
        match self.core.network.fast_path_delay(Transit { from, to }, random()) {
            Some(after) if !self.slow_send_path => {
                self.schedule_arrival(from, to, message, event, after)
            }
            Some(_) | None => self.send_message_slow((from, to), message, event, random()),
        }
    }

    #[cold]
    fn send_to_unknown_destination(
        &mut self,
        (from, to): (NodeId, NodeId),
        message: &MessageOf<P>,
        event: EventId,
    ) {
        self.core.warn_unknown_destination((from, to), &|| P::Node::kind(message), event);
        self.record_lost_message(from, (from, to), Loss::Nobody, event, message);
    }

    /// Slow path for a message that may be lost, duplicated, corrupted, overridden or recorded.
    #[cold]
    #[inline(never)]
    fn send_message_slow(
        &mut self,
        (from, to): (NodeId, NodeId),
        message: MessageOf<P>,
        event: EventId,
        random: [u32; 4],
    ) {
        let envelope = Envelope { from, to, at: self.core.now, message: &message };
        let mut decision = self.decide_delivery(envelope, random);
        self.apply_plan_override((from, to), &message, event, &mut decision);
        self.core.warnings.message_replaced |= decision.replace.is_some();
        self.core.warnings.message_duplicated |= decision.copy.is_some();
        if let Some(after) = decision.copy {
            self.schedule_arrival_slow((from, to), message.clone(), event, after);
        }
        match decision.arrival {
            Ok(after) => {
                let message = decision.replace.unwrap_or(message);
                self.schedule_arrival_slow((from, to), message, event, after);
            }
            Err(loss) => self.record_lost_message(from, (from, to), loss, event, &message),
        }
    }

    /// Makes the delivery decision for a message by applying the link's settings, then corruption,
    /// then the protocol's own network model.
    pub(super) fn decide_delivery(
        &mut self,
        envelope: Envelope<'_, MessageOf<P>>,
        random: [u32; 4],
    ) -> DeliveryDecision<MessageOf<P>> {
        let Envelope { from, to, at, message } = envelope;
        let size = || <P::Node as Node>::size(message);
        let network = &mut self.core.network;
        let kind = network.selects_kinds().then(|| P::Node::kind(message));
        let outcome =
            network.transmit_kind(Transit { from, to }, kind.as_deref(), at, random, size);
        let mut decision =
            DeliveryDecision { arrival: outcome.arrival, copy: outcome.copy, replace: None };
        if outcome.corrupted && decision.arrival.is_ok() {
            let random = philox_hash(random, CORRUPTION_SALT);
            decision.replace = <P::Node as Node>::corrupt(envelope.message, random);
            if decision.replace.is_none() {
                decision.arrival = Err(Loss::Corrupted);
            }
        }
        match &mut self.model {
            Some(model) if envelope.from != envelope.to => model.fate(envelope, random, decision),
            _ => decision,
        }
    }

    /// Replaces the delivery decision if the plan overrides this message, and records the send if
    /// recording is enabled.
    pub(super) fn apply_plan_override(
        &mut self,
        (from, to): (NodeId, NodeId),
        message: &MessageOf<P>,
        event: EventId,
        decision: &mut DeliveryDecision<MessageOf<P>>,
    ) {
        if !self.core.sends.as_ref().is_some_and(|sends| sends.tracks_link((from, to))) {
            return;
        }
        let kind = P::Node::kind(message);
        let outcome =
            LinkOutcome { arrival: decision.arrival, copy: decision.copy, corrupted: false };
        if let Some(overridden) = self.core.track_send(Transit { from, to }, &kind, event, outcome)
        {
            *decision = DeliveryDecision {
                arrival: overridden.arrival,
                copy: overridden.copy,
                replace: None,
            };
        }
        let is_segment = Self::HAS_SESSIONS && from != to && !self.host.is_datagram(message);
        self.core.record_last_send(is_segment);
    }

    #[inline(always)]
    fn schedule_arrival(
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
        let envelope = self.messages.insert(|| InFlight { from, to, sent_by, sent_at, message });
        core.queue.push(sent_at, at, sequence, Scheduled::Message { envelope, to });
    }

    /// Non-inlined version of [`Sim::schedule_arrival`] for the slow path.
    #[inline(never)]
    fn schedule_arrival_slow(
        &mut self,
        (from, to): (NodeId, NodeId),
        message: MessageOf<P>,
        sent_by: EventId,
        after: u64,
    ) {
        self.schedule_arrival(from, to, message, sent_by, after);
    }

    /// Removes and returns the message with the given envelope id.
    #[inline(always)]
    pub(super) fn take_message(&mut self, envelope: u32) -> InFlight<MessageOf<P>> {
        self.messages.remove(envelope)
    }

    /// Returns the sender's stream id and allocates the sequence number of its next message.
    #[inline]
    pub(super) fn next_message_key(&mut self, from: NodeId) -> (u64, u64) {
        if from.is_client() {
            return self.next_external_message_id(from);
        }
        let state = &mut self.core.nodes[from.index()];
        state.sent += 1;
        (state.stream_id, state.sent - 1)
    }
}
