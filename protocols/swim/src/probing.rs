//! Failure detection: each period, a node probes one member directly and then indirectly, and
//! updates its own health score from the result.
//!
//! Invariant: at most one probe is outstanding, and a period is never shorter than
//! `probe_interval`.

use super::agent::{Agent, Cx, Timer};
use super::message::{Claim, Say, Sequence, Status, Update};
use squall::prelude::*;

/// A probe that has not been acknowledged yet.
#[derive(Debug)]
pub(super) struct Probe {
    target: NodeId,
    sequence: Sequence,
    sent: LocalTime,
    /// Number of nodes that were asked to ping the target indirectly.
    helpers: u32,
    /// Number of helpers that sent a nack, which shows that they can reach this node but not the
    /// target.
    nacks: u32,
}

/// A ping sent on behalf of another node.
#[derive(Debug)]
pub(super) struct Relay {
    asker: NodeId,
    /// The requester's sequence number for the probe.
    sequence: Sequence,
    /// Whether a nack has been sent to the requester.
    told: bool,
}

/// Percentage of the probe timeout after which a helper sends a nack (Lifeguard §IV-A). Memberlist
/// waits for the full timeout, which is too late for a healthy requester.
const NACK_PERCENT: u64 = 80;

impl Agent {
    /// Ends the protocol period: suspects the target if it has not responded, then starts the next
    /// probe.
    pub(super) fn end_period(&mut self, cx: &mut Cx<'_>) {
        if let Some(probe) = self.probe.take() {
            self.probe_failed(cx, &probe);
        }
        let (id, now, patience) = (self.id, cx.now(), self.config.gossip_to_the_dead);
        let mut forgotten = Vec::new();
        let target = self.members.next_target(
            cx.random(),
            |node, member| node != id && member.is_present(),
            |node, member| {
                let keeps = node == id || member.is_present();
                let keeps = keeps || now.since(member.since) < patience;
                forgotten.extend((!keeps).then_some(node));
                keeps
            },
        );
        for node in forgotten {
            cx.mark("forgotten");
            self.touch(node);
        }
        match target {
            Some(target) if self.is_present() => self.begin_probe(cx, target),
            Some(_) | None => cx.set_timer(Timer::Period, self.config.probe_interval),
        }
    }

    fn begin_probe(&mut self, cx: &mut Cx<'_>, target: NodeId) {
        let sequence = self.next_sequence();
        self.probe = Some(Probe { target, sequence, sent: cx.now(), helpers: 0, nacks: 0 });
        // Put the suspicion first in the ping, so that a suspected target can refute it quickly
        // (Lifeguard §IV-C).
        let suspected = self.belief(target).filter(|(_, status)| *status == Status::Suspect);
        let first = suspected.filter(|_| self.config.lifeguard()).map(|(incarnation, _)| Update {
            node: target,
            incarnation,
            claim: Claim::Suspect { by: self.id },
        });
        let ping = self.packet(Say::Ping(sequence), first);
        cx.send(target, ping);
        cx.set_timer(Timer::Indirect, self.patient(self.config.probe_timeout));
        cx.set_timer(Timer::Period, self.patient(self.config.probe_interval));
    }

    /// Scales a timeout by the local health multiplier (Lifeguard §IV-A).
    fn patient(&self, timeout: Span) -> Span {
        timeout * u64::from(self.health + 1)
    }

    /// Asks other members to ping the target, which has not acknowledged the direct ping.
    pub(super) fn probe_indirectly(&mut self, cx: &mut Cx<'_>) {
        let Some(mut probe) = self.probe.take() else { return };
        let (id, target) = (self.id, probe.target);
        let helpers =
            self.members.random(self.config.indirect_checks, cx.random(), |node, member| {
                node != id && node != target && member.status == Status::Alive
            });
        probe.helpers = helpers.len() as u32;
        for helper in helpers {
            let please = self.packet(Say::IndirectPing(probe.sequence, target), None);
            cx.send(helper, please);
        }
        self.probe = Some(probe);
    }

    fn probe_failed(&mut self, cx: &mut Cx<'_>, probe: &Probe) {
        // Missing nacks suggest that the problem is with this node rather than with the target.
        match probe.helpers {
            0 => self.worsen(cx, 1),
            helpers => self.worsen(cx, helpers.saturating_sub(probe.nacks)),
        }
        if let Some((incarnation, _)) = self.belief(probe.target) {
            let claim = Claim::Suspect { by: self.id };
            self.hear(cx, Update { node: probe.target, incarnation, claim });
        }
    }

    /// Raises the local health score by `by`, up to the configured maximum.
    pub(super) fn worsen(&mut self, cx: &mut Cx<'_>, by: u32) {
        if by == 0 || !self.config.lifeguard() {
            return;
        }
        let worst = self.config.awareness_max_multiplier.get() - 1;
        self.health = (self.health + by).min(worst);
        cx.mark("unhealthy");
    }

    /// Handles an ack for this node's own probe or for a relayed ping.
    pub(super) fn on_ack(&mut self, cx: &mut Cx<'_>, sequence: Sequence) {
        if let Some(relay) = self.relays.remove(&sequence) {
            cx.cancel_timer(Timer::Relay(sequence));
            let ack = self.packet(Say::Ack(relay.sequence), None);
            return cx.send(relay.asker, ack);
        }
        let Some(probe) = self.probe.take_if(|probe| probe.sequence == sequence) else { return };
        self.health = self.health.saturating_sub(1);
        if probe.helpers > 0 {
            cx.mark("answered-late");
        } else {
            cx.cancel_timer(Timer::Indirect);
        }
        let gone = cx.now().since(probe.sent);
        cx.set_timer(Timer::Period, self.config.probe_interval.saturating_sub(gone));
    }

    /// Counts a nack from a helper that could not reach the target either.
    pub(super) fn on_nack(&mut self, sequence: Sequence) {
        if let Some(probe) = self.probe.as_mut().filter(|probe| probe.sequence == sequence) {
            probe.nacks += 1;
        }
    }

    /// Pings `target` on behalf of another node.
    pub(super) fn relay(&mut self, cx: &mut Cx<'_>, asked: (NodeId, Sequence), target: NodeId) {
        let number = self.next_sequence();
        let relay = Relay { asker: asked.0, sequence: asked.1, told: false };
        self.relays.insert(number, relay);
        let ping = self.packet(Say::Ping(number), None);
        cx.send(target, ping);
        cx.set_timer(Timer::Relay(number), self.config.probe_timeout * NACK_PERCENT / 100);
    }

    /// Handles the timeout of a relayed ping. The first timeout sends a nack to the requester, and
    /// the second abandons the ping.
    pub(super) fn relay_unanswered(&mut self, cx: &mut Cx<'_>, number: Sequence) {
        let Some(relay) = self.relays.get_mut(&number) else { return };
        if relay.told || !self.config.lifeguard() {
            self.relays.remove(&number);
            return;
        }
        relay.told = true;
        let (asker, sequence) = (relay.asker, relay.sequence);
        let nack = self.packet(Say::Nack(sequence), None);
        cx.send(asker, nack);
        let rest = self.config.probe_timeout * (100 - NACK_PERCENT) / 100;
        cx.set_timer(Timer::Relay(number), rest);
    }

    fn next_sequence(&mut self) -> Sequence {
        self.sequence.0 += 1;
        self.sequence
    }
}
