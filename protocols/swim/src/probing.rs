//! Failure detection: each period, a node probes one member directly and then indirectly, and
//! updates its own health score from the result.
//!
//! Invariant: at most one probe is outstanding, and a period is never shorter than
//! `probe_interval`.

use super::agent::{Agent, Cx, Timer};
use super::message::{Claim, PacketKind, Sequence, Status, Update};
use squall::prelude::*;

/// A probe that has not been acknowledged yet.
#[derive(Debug)]
pub(super) struct Probe {
    target: NodeId,
    sequence: Sequence,
    sent_at: LocalTime,
    /// Number of nodes that were asked to ping the target indirectly.
    helpers: u32,
    /// Number of helpers that sent a nack, which shows that they can reach this node but not the
    /// target.
    nacks: u32,
}

/// A ping sent on behalf of another node.
#[derive(Debug)]
pub(super) struct RelayedPing {
    requester: NodeId,
    /// The requester's sequence number for the probe.
    sequence: Sequence,
    /// Whether a nack has been sent to the requester.
    nack_sent: bool,
}

/// Percentage of the probe timeout after which a helper sends a nack (Lifeguard §IV-A). Memberlist
/// waits for the full timeout, which is too late for a healthy requester.
const NACK_PERCENT: u64 = 80;

impl Agent {
    /// Ends the protocol period: suspects the target if it has not responded, then starts the next
    /// probe.
    pub(super) fn end_period(&mut self, cx: &mut Cx<'_>) {
        if let Some(probe) = self.probe.take() {
            self.on_probe_failure(cx, &probe);
        }
        let (id, now, retention) = (self.id, cx.now(), self.config.gossip_to_the_dead);
        let mut removed = Vec::new();
        let target = self.members.next_probe_target(
            cx.random(),
            |node, member| node != id && member.is_active(),
            |node, member| {
                let keep = node == id || member.is_active();
                let keep = keep || now.since(member.since) < retention;
                removed.extend((!keep).then_some(node));
                keep
            },
        );
        for node in removed {
            cx.mark("forgotten");
            self.mark_changed(node);
        }
        match target {
            Some(target) if self.is_member() => self.begin_probe(cx, target),
            Some(_) | None => cx.set_timer(Timer::Period, self.config.probe_interval),
        }
    }

    fn begin_probe(&mut self, cx: &mut Cx<'_>, target: NodeId) {
        let sequence = self.next_sequence();
        self.probe = Some(Probe { target, sequence, sent_at: cx.now(), helpers: 0, nacks: 0 });
        // Put the suspicion first in the ping, so that a suspected target can refute it quickly
        // (Lifeguard §IV-C).
        let suspected = self.member_state(target).filter(|(_, status)| *status == Status::Suspect);
        let first = suspected.filter(|_| self.config.uses_lifeguard()).map(|(incarnation, _)| {
            Update { node: target, incarnation, claim: Claim::Suspect { by: self.id } }
        });
        let ping = self.build_packet(PacketKind::Ping(sequence), first);
        cx.send(target, ping);
        cx.set_timer(Timer::Indirect, self.scale_timeout(self.config.probe_timeout));
        cx.set_timer(Timer::Period, self.scale_timeout(self.config.probe_interval));
    }

    /// Scales a timeout by the local health multiplier (Lifeguard §IV-A).
    fn scale_timeout(&self, timeout: Span) -> Span {
        timeout * u64::from(self.health_score + 1)
    }

    /// Asks other members to ping the target, which has not acknowledged the direct ping.
    pub(super) fn probe_indirectly(&mut self, cx: &mut Cx<'_>) {
        let Some(mut probe) = self.probe.take() else { return };
        let (id, target) = (self.id, probe.target);
        let helpers =
            self.members.choose_random(self.config.indirect_checks, cx.random(), |node, member| {
                node != id && node != target && member.status == Status::Alive
            });
        probe.helpers = helpers.len() as u32;
        for helper in helpers {
            let request = self.build_packet(PacketKind::IndirectPing(probe.sequence, target), None);
            cx.send(helper, request);
        }
        self.probe = Some(probe);
    }

    fn on_probe_failure(&mut self, cx: &mut Cx<'_>, probe: &Probe) {
        // Missing nacks suggest that the problem is with this node rather than with the target.
        match probe.helpers {
            0 => self.degrade_health(cx, 1),
            helpers => self.degrade_health(cx, helpers.saturating_sub(probe.nacks)),
        }
        if let Some((incarnation, _)) = self.member_state(probe.target) {
            let claim = Claim::Suspect { by: self.id };
            self.apply_update(cx, Update { node: probe.target, incarnation, claim });
        }
    }

    /// Raises the local health score by `by`, up to the configured maximum.
    pub(super) fn degrade_health(&mut self, cx: &mut Cx<'_>, by: u32) {
        if by == 0 || !self.config.uses_lifeguard() {
            return;
        }
        let max_score = self.config.awareness_max_multiplier.get() - 1;
        self.health_score = (self.health_score + by).min(max_score);
        cx.mark("unhealthy");
    }

    /// Handles an ack for this node's own probe or for a relayed ping.
    pub(super) fn on_ack(&mut self, cx: &mut Cx<'_>, sequence: Sequence) {
        if let Some(relay) = self.relays.remove(&sequence) {
            cx.cancel_timer(Timer::Relay(sequence));
            let ack = self.build_packet(PacketKind::Ack(relay.sequence), None);
            return cx.send(relay.requester, ack);
        }
        let Some(probe) = self.probe.take_if(|probe| probe.sequence == sequence) else { return };
        self.health_score = self.health_score.saturating_sub(1);
        if probe.helpers > 0 {
            cx.mark("answered-late");
        } else {
            cx.cancel_timer(Timer::Indirect);
        }
        let elapsed = cx.now().since(probe.sent_at);
        cx.set_timer(Timer::Period, self.config.probe_interval.saturating_sub(elapsed));
    }

    /// Counts a nack from a helper that could not reach the target either.
    pub(super) fn on_nack(&mut self, sequence: Sequence) {
        if let Some(probe) = self.probe.as_mut().filter(|probe| probe.sequence == sequence) {
            probe.nacks += 1;
        }
    }

    /// Pings `target` on behalf of another node.
    pub(super) fn relay_ping(
        &mut self,
        cx: &mut Cx<'_>,
        origin: (NodeId, Sequence),
        target: NodeId,
    ) {
        let number = self.next_sequence();
        let relay = RelayedPing { requester: origin.0, sequence: origin.1, nack_sent: false };
        self.relays.insert(number, relay);
        let ping = self.build_packet(PacketKind::Ping(number), None);
        cx.send(target, ping);
        cx.set_timer(Timer::Relay(number), self.config.probe_timeout * NACK_PERCENT / 100);
    }

    /// Handles the timeout of a relayed ping. The first timeout sends a nack to the requester, and
    /// the second abandons the ping.
    pub(super) fn on_relay_timeout(&mut self, cx: &mut Cx<'_>, number: Sequence) {
        let Some(relay) = self.relays.get_mut(&number) else { return };
        if relay.nack_sent || !self.config.uses_lifeguard() {
            self.relays.remove(&number);
            return;
        }
        relay.nack_sent = true;
        let (requester, sequence) = (relay.requester, relay.sequence);
        let nack = self.build_packet(PacketKind::Nack(sequence), None);
        cx.send(requester, nack);
        let remaining = self.config.probe_timeout * (100 - NACK_PERCENT) / 100;
        cx.set_timer(Timer::Relay(number), remaining);
    }

    fn next_sequence(&mut self) -> Sequence {
        self.sequence.0 += 1;
        self.sequence
    }
}
