//! The consumer group coordinator (group-coordinator, `ClassicGroup`), which runs on the broker
//! that leads the offsets partition.
//!
//! Invariant: new generations and consumer offsets take effect only after they are committed to the
//! offsets partition, so the next coordinator can resume from that log.

use super::Timer;
use super::broker::{Broker, Cx};
use super::log::{Content, Incarnation, Partition, Place};
use super::message::{Group, Message};
use squall::prelude::*;
use std::collections::BTreeMap;

/// The coordinator's state for the consumer group.
#[derive(Debug, Default)]
pub(super) struct Coordinator {
    /// Number of entries of the offsets partition that have been replayed.
    read: u64,
    generation: u32,
    members: BTreeMap<Incarnation, Member>,
    committed: BTreeMap<Partition, Place>,
    rebalance: Option<Rebalance>,
}

/// A consumer in the group.
#[derive(Clone, Copy, Debug)]
struct Member {
    heard_at: LocalTime,
    /// Whether the member has joined and is waiting for the next generation.
    joins: bool,
}

/// A rebalance in progress.
#[derive(Clone, Copy, Debug)]
struct Rebalance {
    until: LocalTime,
    /// Whether this is the initial rebalance, which always waits until the deadline for more
    /// members.
    is_first: bool,
    /// Whether the new generation has been appended to the log and is awaiting commit.
    is_written: bool,
}

impl Coordinator {
    fn present(&self) -> Vec<Incarnation> {
        self.members.keys().copied().collect()
    }
}

/// Returns the contiguous range of partitions assigned to one member, like Kafka's `RangeAssignor`.
fn assigned(partitions: u32, members: u32, member: u32) -> impl Iterator<Item = Partition> {
    let (each, more) = (partitions / members, partitions % members);
    let first = each * member + more.min(member);
    (first..first + each + u32::from(member < more)).map(Partition)
}

impl Broker {
    /// Returns true if this broker is the active group coordinator.
    pub(super) fn coordinates(&self) -> bool {
        let offsets = self.replicas.get(&self.metadata.offsets());
        // Entries from previous leaders must be committed and replayed first.
        let leading = offsets.and_then(|replica| replica.leading.as_ref());
        leading.is_some_and(|leading| self.group.read >= leading.since)
    }

    /// Called on becoming leader of a partition. For the offsets partition, rebuilds the group
    /// state from the start of the log.
    pub(super) fn begin_group(&mut self, cx: &mut Cx<'_>, partition: Partition) {
        if partition == self.metadata.offsets() {
            self.group = Coordinator::default();
            self.read_group(cx, partition);
        }
    }

    /// Applies newly committed entries of the offsets partition to the group state.
    pub(super) fn read_group(&mut self, cx: &mut Cx<'_>, partition: Partition) {
        if partition != self.metadata.offsets() {
            return;
        }
        let Some(replica) = self.replicas.get(&partition) else { return };
        let (from, to) = (self.group.read, replica.high_watermark);
        let entries = replica.log.range(from, to).to_vec();
        self.group.read = to.max(from);
        for entry in entries {
            match entry.content {
                Content::Commit(partition, place) => {
                    self.group.committed.insert(partition, place);
                }
                Content::Generation(generation, members) => {
                    self.begin_generation(cx, generation, &members);
                }
                Content::Record { .. } => {}
            }
        }
    }

    /// Starts a committed generation. If this broker ran the rebalance, also sends each member its
    /// assignment.
    fn begin_generation(&mut self, cx: &mut Cx<'_>, generation: u32, members: &[Incarnation]) {
        let now = cx.now();
        let is_own = self.group.rebalance.take().is_some();
        self.group.generation = generation;
        self.group.members.retain(|id, member| members.contains(id) || member.joins);
        let partitions = self.config.partitions.get();
        for (index, id) in (0..).zip(members) {
            self.group.members.insert(*id, Member { heard_at: now, joins: false });
            if is_own {
                let own = assigned(partitions, members.len() as u32, index);
                let own = own.map(|one| (one, self.group.committed.get(&one).copied())).collect();
                cx.send(id.node, Message::Group(Group::Joined(*id, generation, own)));
            }
        }
        if self.group.members.values().any(|member| member.joins) {
            self.rebalance(cx);
        }
    }

    pub(super) fn on_group(&mut self, cx: &mut Cx<'_>, from: NodeId, group: Group) {
        if !self.coordinates() {
            return cx.send(from, Message::Group(Group::NotCoordinator));
        }
        let answer = match group {
            Group::Join(member) => {
                self.group.members.insert(member, Member { heard_at: cx.now(), joins: true });
                return self.rebalance(cx);
            }
            Group::Heartbeat(member, generation) => self.on_heartbeat(cx.now(), member, generation),
            Group::Leave(member) => {
                if self.group.members.remove(&member).is_some() {
                    self.rebalance(cx);
                }
                return;
            }
            Group::Commit(member, generation, places) => {
                if self.is_member(member, generation) {
                    let places = places.into_iter();
                    let commits = places.map(|(one, place)| Content::Commit(one, place)).collect();
                    return self.append(cx, self.metadata.offsets(), commits);
                }
                cx.mark("commit-refused");
                Group::Unknown(generation)
            }
            _ => return,
        };
        cx.send(from, Message::Group(answer));
    }

    fn is_member(&self, member: Incarnation, generation: u32) -> bool {
        self.group.generation == generation && self.group.members.contains_key(&member)
    }

    fn on_heartbeat(&mut self, now: LocalTime, member: Incarnation, generation: u32) -> Group {
        let is_member = self.is_member(member, generation);
        let rebalances = self.group.rebalance.is_some();
        match self.group.members.get_mut(&member) {
            Some(known) if known.joins || is_member => {
                known.heard_at = now;
                if rebalances && !known.joins { Group::Rebalance(generation) } else { Group::Fine }
            }
            _ => Group::Unknown(generation),
        }
    }

    /// Starts or continues a rebalance. The rebalance completes when all members have rejoined or
    /// the deadline has passed.
    fn rebalance(&mut self, cx: &mut Cx<'_>) {
        let now = cx.now();
        let is_first = self.group.members.values().all(|member| member.joins)
            && self.group.members.len() == 1
            && self.group.generation == 0;
        let wait = match is_first {
            true => self.config.initial_rebalance_delay,
            false => self.config.max_poll_interval,
        };
        if self.group.rebalance.is_none() {
            cx.mark("rebalance");
            cx.set_timer(Timer::Rebalance, wait);
        }
        let begun = Rebalance { until: now + wait, is_first, is_written: false };
        let rebalance = *self.group.rebalance.get_or_insert(begun);
        let all_in = self.group.members.values().all(|member| member.joins);
        let is_over = now >= rebalance.until || (all_in && !rebalance.is_first);
        if rebalance.is_written || !is_over {
            return;
        }
        self.group.members.retain(|_, member| member.joins);
        let next = Content::Generation(self.group.generation + 1, self.group.present());
        self.group.rebalance = Some(Rebalance { is_written: true, ..rebalance });
        self.append(cx, self.metadata.offsets(), vec![next]);
    }

    /// Completes the current rebalance when its deadline expires.
    pub(super) fn end_rebalance(&mut self, cx: &mut Cx<'_>) {
        if self.coordinates() && self.group.rebalance.is_some() {
            self.rebalance(cx);
        }
    }

    /// Periodically removes members whose session has expired.
    pub(super) fn look_after_group(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Sessions, self.config.heartbeat);
        if !self.coordinates() {
            return;
        }
        let (now, timeout) = (cx.now(), self.config.session_timeout);
        let before = self.group.members.len();
        self.group.members.retain(|_, member| now.since(member.heard_at) <= timeout);
        if self.group.members.len() < before {
            cx.mark("member-expired");
            self.rebalance(cx);
        }
    }
}
