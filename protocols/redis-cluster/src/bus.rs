//! The cluster bus: pings, failure detection and slot ownership (src/cluster_legacy.c).
//!
//! Invariant: a node is marked FAIL once a majority of the masters that own slots have recently
//! reported it as unreachable.

use super::config::Bug;
use super::data::Offset;
use super::message::{Header, Message};
use super::node::{Cx, Server};
use super::nodes_conf::Shard;
use super::slots::{Epoch, Slot, SlotSet};
use squall::prelude::*;
use squall::sorted::VecMap;

/// The number of peers sampled each second. The one that has been silent the longest is pinged.
const PING_SAMPLE_SIZE: usize = 5;
/// How long a failure report stays valid, in multiples of `node_timeout`. The FAIL flag of a master
/// that was not replaced can be cleared after the same time.
const FAIL_VALIDITY_FACTOR: u64 = 2;
/// The bounds on the delay before a node serves again after losing the majority. The delay is
/// `node_timeout`, clamped to this range.
const REJOIN_DELAY_BOUNDS: (Span, Span) = (Span::millis(500), Span::secs(5));

/// The state that a node tracks for each of its peers.
#[derive(Debug, Default)]
pub(super) struct Peer {
    pub(super) last_received_at: LocalTime,
    /// The send time of the oldest unanswered ping. `sent_at` is the time of the latest ping.
    pinged_at: Option<LocalTime>,
    sent_at: LocalTime,
    /// Whether a ping to the peer has timed out (the PFAIL flag).
    pub(super) is_suspected: bool,
    /// The time at which the peer was marked FAIL.
    pub(super) failed_at: Option<LocalTime>,
    /// The masters that reported the peer as unreachable, with the time of their latest report.
    reports: VecMap<NodeId, LocalTime>,
    pub(super) master: Option<NodeId>,
    /// The peer's shard, or `None` until the peer has announced it.
    pub(super) shard: Option<Shard>,
    /// The peer's config epoch.
    pub(super) config: Epoch,
    pub(super) offset: Offset,
    /// The time at which this node last voted for one of the peer's replicas.
    pub(super) voted_at: Option<LocalTime>,
}

impl Server {
    /// Sends pings and detects unresponsive peers. Runs ten times per second.
    pub(super) fn check_peers(&mut self, cx: &mut Cx<'_>) {
        let (now, timeout) = (cx.now(), self.config.node_timeout);
        let mut due: Vec<NodeId> = Vec::new();
        if self.cron_count.is_multiple_of(10) {
            let idle = self.peers.iter().filter(|(_, peer)| peer.pinged_at.is_none());
            let mut sample: Vec<NodeId> = idle.map(|(id, _)| *id).collect();
            cx.random().shuffle(&mut sample);
            sample.truncate(PING_SAMPLE_SIZE);
            due.extend(sample.into_iter().min_by_key(|id| self.peers[id].last_received_at));
        }
        for (id, peer) in &mut self.peers {
            // Redis re-establishes a silent connection, and the new connection starts with a ping.
            let last = if peer.pinged_at.is_none() { peer.last_received_at } else { peer.sent_at };
            if now.since(last) > timeout / 2 {
                due.push(*id);
            }
            peer.is_suspected |= peer.pinged_at.is_some_and(|at| now.since(at) > timeout);
        }
        let header = self.build_header();
        for id in due {
            if let Some(peer) = self.peers.get_mut(&id) {
                peer.pinged_at.get_or_insert(now);
                peer.sent_at = now;
            }
            cx.send(id, Message::Ping(header.clone()));
        }
        self.detect_failures(cx);
        self.check_majority_reachable(now);
    }

    /// Returns the number of slot-owning masters that form a majority.
    pub(super) fn majority(&self) -> usize {
        self.conf.slots.owners().len() / 2 + 1
    }

    /// Marks the nodes that a majority cannot reach as FAIL.
    fn detect_failures(&mut self, cx: &mut Cx<'_>) {
        let (now, valid) = (cx.now(), self.config.node_timeout * FAIL_VALIDITY_FACTOR);
        let (majority, owners) = (self.majority(), self.conf.slots.owners());
        let is_owner = self.conf.master.is_none() && owners.contains(&self.id);
        let mut failed = Vec::new();
        for (id, peer) in self.peers.iter_mut().filter(|(_, peer)| peer.failed_at.is_none()) {
            peer.reports.retain(|by, at| owners.contains(by) && now.since(*at) <= valid);
            if peer.is_suspected && peer.reports.len() + usize::from(is_owner) >= majority {
                failed.push(*id);
            }
        }
        for id in failed {
            self.on_fail(cx, id);
            cx.broadcast(Message::Fail(id));
        }
    }

    /// Marks a node as FAIL.
    pub(super) fn on_fail(&mut self, cx: &mut Cx<'_>, node: NodeId) {
        let now = cx.now();
        if let Some(peer) = self.peers.get_mut(&node).filter(|peer| peer.failed_at.is_none()) {
            cx.mark("failed");
            (peer.is_suspected, peer.failed_at) = (true, Some(now));
            self.save_failed_nodes(cx);
        }
    }

    fn save_failed_nodes(&mut self, cx: &mut Cx<'_>) {
        let failed = self.peers.iter().filter(|(_, peer)| peer.failed_at.is_some());
        self.conf.failed = failed.map(|(id, _)| *id).collect();
        self.save_conf(cx);
    }

    /// Suspends service while a majority is unreachable, and for the rejoin delay afterwards.
    fn check_majority_reachable(&mut self, now: LocalTime) {
        let owners = self.conf.slots.owners().into_iter();
        let reached =
            owners.filter(|owner| self.peers.get(owner).is_none_or(|peer| !peer.is_suspected));
        if reached.count() < self.majority() {
            let wait =
                self.config.node_timeout.max(REJOIN_DELAY_BOUNDS.0).min(REJOIN_DELAY_BOUNDS.1);
            self.ready_at = self.ready_at.max(now + wait);
        }
    }

    /// Starts the failure timeout, since Redis reconnects at once and counts that as a ping.
    pub(super) fn on_link_closed(&mut self, now: LocalTime, node: NodeId) {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.pinged_at.get_or_insert(now);
        }
    }

    /// Repeats an unanswered ping, which may have been lost with the previous connection.
    pub(super) fn on_link_opened(&self, cx: &mut Cx<'_>, node: NodeId) {
        if self.peers.get(&node).is_some_and(|peer| peer.pinged_at.is_some()) {
            cx.send(node, Message::Ping(self.build_header()));
        }
    }

    pub(super) fn on_pong(&mut self, from: NodeId) {
        if let Some(peer) = self.peers.get_mut(&from) {
            peer.pinged_at = None;
            peer.is_suspected = peer.failed_at.is_some();
        }
    }

    /// Processes the header of a bus message: the sender's state and its gossip about other nodes.
    pub(super) fn on_header(&mut self, cx: &mut Cx<'_>, from: NodeId, header: &Header) {
        let (now, valid) = (cx.now(), self.config.node_timeout * FAIL_VALIDITY_FACTOR);
        for (id, peer) in &mut self.peers {
            if header.master.is_none() && header.failing.contains(id) {
                peer.reports.insert(from, now);
            } else {
                peer.reports.remove(&from);
            }
        }
        let owns = !self.conf.slots.owned_by(from).is_empty();
        let Some(peer) = self.peers.get_mut(&from) else { return };
        (peer.last_received_at, peer.master, peer.offset) = (now, header.master, header.offset);
        (peer.shard, peer.config) = (Some(header.shard), header.config);
        let is_back = peer
            .failed_at
            .is_some_and(|at| header.master.is_some() || !owns || now.since(at) > valid);
        if is_back {
            cx.mark("failure-undone");
            (peer.failed_at, peer.is_suspected) = (None, false);
            self.save_failed_nodes(cx);
        }
        if header.current > self.conf.current {
            self.conf.current = header.current;
            self.save_conf(cx);
        }
        if header.master.is_none() {
            if !self.has_bug(Bug::SetslotSameEpoch) {
                self.release_unclaimed_slots(from, header.slots);
            }
            self.resolve_epoch_collision(cx, from, header.config);
            self.on_claim(cx, from, header.config, header.slots);
        } else if self.conf.master == Some(from) {
            // This node's master has become a replica, so follow the new master.
            header.master.into_iter().for_each(|master| self.become_replica(cx, master));
        }
        self.send_slot_updates(cx, from, header);
    }

    /// Lets any master claim the slots that their owner no longer claims
    /// (`owner_not_claiming_slot`).
    fn release_unclaimed_slots(&mut self, owner: NodeId, claimed: SlotSet) {
        for slot in self.conf.slots.owned_by(owner).iter().filter(|slot| !claimed.contains(*slot)) {
            self.conf.slots.set(slot, owner, Epoch::default());
        }
    }

    /// Resolves a config epoch collision: the master with the smaller id takes a new epoch.
    fn resolve_epoch_collision(&mut self, cx: &mut Cx<'_>, other: NodeId, epoch: Epoch) {
        if self.conf.master.is_none() && self.conf.config == epoch && self.id < other {
            cx.mark("epoch-collision");
            self.conf.current.0 += 1;
            self.claim_slots(cx, self.conf.current, self.conf.slots.owned_by(self.id));
        }
    }

    /// Claims `slots`, and the slots that this node already owns, in `epoch`.
    pub(super) fn claim_slots(&mut self, cx: &mut Cx<'_>, epoch: Epoch, slots: SlotSet) {
        self.conf.config = epoch;
        let own = self.conf.slots.owned_by(self.id);
        for slot in slots.iter().chain(own.iter()) {
            self.conf.slots.set(slot, self.id, epoch);
        }
        self.save_conf(cx);
    }

    /// Processes a master's claim to slots. The claim with the higher epoch wins.
    pub(super) fn on_claim(
        &mut self,
        cx: &mut Cx<'_>,
        owner: NodeId,
        epoch: Epoch,
        slots: SlotSet,
    ) {
        let leader = self.conf.master.unwrap_or(self.id);
        let (mut lost_own_slot, mut lost) = (false, Vec::new());
        let mut changed = false;
        for slot in slots.iter() {
            let (current_owner, current_epoch) =
                (self.conf.slots.owner(slot), self.conf.slots.epoch(slot));
            let is_new = current_owner != Some(owner);
            if if is_new { epoch > current_epoch } else { epoch != current_epoch } {
                self.conf.slots.set(slot, owner, epoch);
                changed = true;
                lost_own_slot |= is_new && current_owner == Some(leader);
                lost.extend(Some(slot).filter(|_| is_new));
            }
        }
        if let Some(shard) = self.shard_of(owner) {
            self.clear_migrations(cx, shard, &lost);
        }
        if changed {
            self.save_conf(cx);
        }
        if lost_own_slot && owner != self.id && self.conf.slots.owned_by(leader).is_empty() {
            self.become_replica(cx, owner);
        } else if self.conf.master.is_none() {
            self.delete_keys_in_slots(cx, &lost);
        }
    }

    /// Sends UPDATE messages to a node whose slot claims, or whose master's claims, are outdated.
    fn send_slot_updates(&self, cx: &mut Cx<'_>, from: NodeId, header: &Header) {
        let leader = header.master.unwrap_or(from);
        let mut newer = VecMap::<NodeId, (Epoch, Vec<Slot>)>::new();
        for slot in header.slots.iter() {
            let (owner, current_epoch) = (self.conf.slots.owner(slot), self.conf.slots.epoch(slot));
            if let Some(owner) =
                owner.filter(|owner| *owner != leader && current_epoch > header.config)
            {
                newer.entry(owner).or_insert((current_epoch, Vec::new())).1.push(slot);
            }
        }
        for (owner, (current_epoch, slots)) in newer {
            cx.send(from, Message::Update(owner, current_epoch, slots.into_iter().collect()));
        }
    }
}
