//! The consumer group coordinator (group-coordinator, `ClassicGroup`), which runs on the broker
//! that leads the offsets partition.
//!
//! Invariant: new generations and consumer offsets take effect only after they are committed to the
//! offsets partition, so the next coordinator can resume from that log.

use super::Timer;
use super::broker::{Broker, Cx};
use super::log::{EntryPayload, Incarnation, LogPosition, Partition};
use super::message::{GroupMessage, Message};
use squall::prelude::*;
use squall::sorted::VecMap;

/// The coordinator's state for the consumer group.
#[derive(Debug, Default)]
pub(super) struct Coordinator {
    /// Number of entries of the offsets partition that have been replayed.
    replayed: u64,
    generation: u32,
    members: VecMap<Incarnation, Member>,
    committed: VecMap<Partition, LogPosition>,
    rebalance: Option<Rebalance>,
}

/// A consumer in the group.
#[derive(Clone, Copy, Debug)]
struct Member {
    last_heartbeat: LocalTime,
    /// Whether the member has joined and is waiting for the next generation.
    is_joining: bool,
}

/// A rebalance in progress.
#[derive(Clone, Copy, Debug)]
struct Rebalance {
    deadline: LocalTime,
    /// Whether this is the initial rebalance, which always waits until the deadline for more
    /// members.
    is_initial: bool,
    /// Whether the new generation has been appended to the log and is awaiting commit.
    is_written: bool,
}

impl Coordinator {
    fn member_ids(&self) -> Vec<Incarnation> {
        self.members.keys().copied().collect()
    }
}

/// Returns the contiguous range of partitions assigned to one member, like Kafka's `RangeAssignor`.
fn range_assignment(partitions: u32, members: u32, member: u32) -> impl Iterator<Item = Partition> {
    let (per_member, remainder) = (partitions / members, partitions % members);
    let first = per_member * member + remainder.min(member);
    (first..first + per_member + u32::from(member < remainder)).map(Partition)
}

impl Broker {
    /// Returns true if this broker is the active group coordinator.
    pub(super) fn is_coordinator(&self) -> bool {
        let offsets = self.replicas.get(&self.metadata.offsets_partition());
        // Entries from previous leaders must be committed and replayed first.
        let leading = offsets.and_then(|replica| replica.leader_state.as_ref());
        leading.is_some_and(|leading| self.group.replayed >= leading.epoch_start_offset)
    }

    /// Called on becoming leader of a partition. For the offsets partition, rebuilds the group
    /// state from the start of the log.
    pub(super) fn load_group(&mut self, cx: &mut Cx<'_>, partition: Partition) {
        if partition == self.metadata.offsets_partition() {
            self.group = Coordinator::default();
            self.replay_group_log(cx, partition);
        }
    }

    /// Applies newly committed entries of the offsets partition to the group state.
    pub(super) fn replay_group_log(&mut self, cx: &mut Cx<'_>, partition: Partition) {
        if partition != self.metadata.offsets_partition() {
            return;
        }
        let Some(replica) = self.replicas.get(&partition) else { return };
        let (from, to) = (self.group.replayed, replica.high_watermark);
        let entries = replica.log.range(from, to).to_vec();
        self.group.replayed = to.max(from);
        for entry in entries {
            match entry.content {
                EntryPayload::Commit(partition, position) => {
                    self.group.committed.insert(partition, position);
                }
                EntryPayload::Generation(generation, members) => {
                    self.begin_generation(cx, generation, &members);
                }
                EntryPayload::Record { .. } => {}
            }
        }
    }

    /// Starts a committed generation. If this broker ran the rebalance, also sends each member its
    /// assignment.
    fn begin_generation(&mut self, cx: &mut Cx<'_>, generation: u32, members: &[Incarnation]) {
        let now = cx.now();
        let ran_rebalance = self.group.rebalance.take().is_some();
        self.group.generation = generation;
        self.group.members.retain(|id, member| members.contains(id) || member.is_joining);
        let partitions = self.config.partitions.get();
        for (index, id) in (0..).zip(members) {
            self.group.members.insert(*id, Member { last_heartbeat: now, is_joining: false });
            if ran_rebalance {
                let assignment = range_assignment(partitions, members.len() as u32, index);
                let assignment = assignment
                    .map(|partition| (partition, self.group.committed.get(&partition).copied()))
                    .collect();
                cx.send(id.node, Message::Group(GroupMessage::Joined(*id, generation, assignment)));
            }
        }
        if self.group.members.values().any(|member| member.is_joining) {
            self.advance_rebalance(cx);
        }
    }

    pub(super) fn on_group_message(&mut self, cx: &mut Cx<'_>, from: NodeId, group: GroupMessage) {
        if !self.is_coordinator() {
            return cx.send(from, Message::Group(GroupMessage::NotCoordinator));
        }
        let response = match group {
            GroupMessage::Join(member) => {
                self.group
                    .members
                    .insert(member, Member { last_heartbeat: cx.now(), is_joining: true });
                return self.advance_rebalance(cx);
            }
            GroupMessage::Heartbeat(member, generation) => {
                self.on_heartbeat(cx.now(), member, generation)
            }
            GroupMessage::Leave(member) => {
                if self.group.members.remove(&member).is_some() {
                    self.advance_rebalance(cx);
                }
                return;
            }
            GroupMessage::Commit(member, generation, positions) => {
                if self.is_member(member, generation) {
                    let positions = positions.into_iter();
                    let commits = positions
                        .map(|(partition, position)| EntryPayload::Commit(partition, position))
                        .collect();
                    return self.append_as_leader(cx, self.metadata.offsets_partition(), commits);
                }
                cx.mark("commit-refused");
                GroupMessage::Unknown(generation)
            }
            _ => return,
        };
        cx.send(from, Message::Group(response));
    }

    fn is_member(&self, member: Incarnation, generation: u32) -> bool {
        self.group.generation == generation && self.group.members.contains_key(&member)
    }

    fn on_heartbeat(
        &mut self,
        now: LocalTime,
        member: Incarnation,
        generation: u32,
    ) -> GroupMessage {
        let is_member = self.is_member(member, generation);
        let is_rebalancing = self.group.rebalance.is_some();
        match self.group.members.get_mut(&member) {
            Some(state) if state.is_joining || is_member => {
                state.last_heartbeat = now;
                if is_rebalancing && !state.is_joining {
                    GroupMessage::Rebalance(generation)
                } else {
                    GroupMessage::Fine
                }
            }
            _ => GroupMessage::Unknown(generation),
        }
    }

    /// Starts or continues a rebalance. The rebalance completes when all members have rejoined or
    /// the deadline has passed.
    fn advance_rebalance(&mut self, cx: &mut Cx<'_>) {
        let now = cx.now();
        let is_initial = self.group.members.values().all(|member| member.is_joining)
            && self.group.members.len() == 1
            && self.group.generation == 0;
        let wait = match is_initial {
            true => self.config.initial_rebalance_delay,
            false => self.config.max_poll_interval,
        };
        if self.group.rebalance.is_none() {
            cx.mark("rebalance");
            cx.set_timer(Timer::Rebalance, wait);
        }
        let new_rebalance = Rebalance { deadline: now + wait, is_initial, is_written: false };
        let rebalance = *self.group.rebalance.get_or_insert(new_rebalance);
        let all_joined = self.group.members.values().all(|member| member.is_joining);
        let is_over = now >= rebalance.deadline || (all_joined && !rebalance.is_initial);
        if rebalance.is_written || !is_over {
            return;
        }
        self.group.members.retain(|_, member| member.is_joining);
        let next = EntryPayload::Generation(self.group.generation + 1, self.group.member_ids());
        self.group.rebalance = Some(Rebalance { is_written: true, ..rebalance });
        self.append_as_leader(cx, self.metadata.offsets_partition(), vec![next]);
    }

    /// Completes the current rebalance when its deadline expires.
    pub(super) fn on_rebalance_timeout(&mut self, cx: &mut Cx<'_>) {
        if self.is_coordinator() && self.group.rebalance.is_some() {
            self.advance_rebalance(cx);
        }
    }

    /// Periodically removes members whose session has expired.
    pub(super) fn expire_group_members(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Sessions, self.config.heartbeat);
        if !self.is_coordinator() {
            return;
        }
        let (now, timeout) = (cx.now(), self.config.session_timeout);
        let before = self.group.members.len();
        self.group.members.retain(|_, member| now.since(member.last_heartbeat) <= timeout);
        if self.group.members.len() < before {
            cx.mark("member-expired");
            self.advance_rebalance(cx);
        }
    }
}
