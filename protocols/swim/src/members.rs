//! The member list: a node's record of each member, and the order in which members are probed.
//!
//! Invariant: the probe order contains each member that has a record exactly once, and no other
//! node.

use super::message::{Incarnation, Record, Status};
use squall::prelude::*;

/// A node's local record of one member.
#[derive(Clone, Copy, Debug)]
pub(super) struct Member {
    pub(super) incarnation: Incarnation,
    pub(super) boot: u32,
    pub(super) status: Status,
    /// Whether this node itself declared the member dead after a suspicion timed out.
    pub(super) declared_dead_locally: bool,
    /// Time of the last status change.
    pub(super) since: LocalTime,
}

impl Member {
    /// Returns true if the member is alive or suspect, and so still counts as part of the cluster.
    pub(super) fn is_active(&self) -> bool {
        match self.status {
            Status::Alive | Status::Suspect => true,
            Status::Dead | Status::Left => false,
        }
    }
}

impl Status {
    pub(super) fn name(self) -> &'static str {
        match self {
            Status::Alive => "alive",
            Status::Suspect => "suspect",
            Status::Dead => "dead",
            Status::Left => "left",
        }
    }
}

/// All members that a node knows about, including the node itself.
#[derive(Debug, Default)]
pub(super) struct Members {
    table: Vec<Option<Member>>,
    probe_order: Vec<NodeId>,
    /// Number of members with each status.
    counts: [u32; 4],
    /// Index in `probe_order` of the next member to probe.
    next: usize,
}

impl Members {
    pub(super) fn get(&self, node: NodeId) -> Option<&Member> {
        self.table.get(node.index())?.as_ref()
    }

    /// Replaces the record of a known member. Does nothing if the node is unknown.
    pub(super) fn set(&mut self, node: NodeId, member: Member) {
        if let Some(before) = self.table.get_mut(node.index()).and_then(Option::as_mut) {
            self.counts[before.status as usize] -= 1;
            self.counts[member.status as usize] += 1;
            *before = member;
        }
    }

    /// Returns the number of members with the given status.
    pub(super) fn count(&self, status: Status) -> u32 {
        self.counts[status as usize]
    }

    pub(super) fn len(&self) -> u32 {
        self.probe_order.len() as u32
    }

    /// Adds a new member at a random position in the probe order, so that on average a new member
    /// is probed no later than any other (SWIM §4.3).
    pub(super) fn insert(&mut self, node: NodeId, member: Member, stream: &mut Stream) {
        if self.table.len() <= node.index() {
            self.table.resize(node.index() + 1, None);
        }
        self.table[node.index()] = Some(member);
        self.counts[member.status as usize] += 1;
        self.probe_order.push(node);
        let last = self.probe_order.len() - 1;
        self.probe_order.swap(stream.below(last as u64 + 1) as usize, last);
    }

    /// Returns the next member to probe, in round-robin order that is reshuffled for every round.
    /// Skips members that `eligible` rejects. At the start of a round, removes members that `keep`
    /// rejects.
    pub(super) fn next_probe_target(
        &mut self,
        stream: &mut Stream,
        eligible: impl Fn(NodeId, &Member) -> bool,
        mut keep: impl FnMut(NodeId, &Member) -> bool,
    ) -> Option<NodeId> {
        for _ in 0..=self.probe_order.len() {
            if self.next >= self.probe_order.len() {
                self.begin_round(stream, &mut keep);
            }
            let node = *self.probe_order.get(self.next)?;
            self.next += 1;
            if self.get(node).is_some_and(|member| eligible(node, member)) {
                return Some(node);
            }
        }
        None
    }

    fn begin_round(&mut self, stream: &mut Stream, keep: &mut impl FnMut(NodeId, &Member) -> bool) {
        let Members { table, probe_order: order, counts, next } = self;
        order.retain(|node| {
            let record = &mut table[node.index()];
            let kept = record.as_ref().is_some_and(|member| keep(*node, member));
            if let Some(member) = record.take_if(|_| !kept) {
                counts[member.status as usize] -= 1;
            }
            kept
        });
        stream.shuffle(order);
        *next = 0;
    }

    /// Returns up to `count` random members that satisfy `eligible`. May return fewer if eligible
    /// members are rare.
    pub(super) fn choose_random(
        &self,
        count: u32,
        stream: &mut Stream,
        eligible: impl Fn(NodeId, &Member) -> bool,
    ) -> Vec<NodeId> {
        let mut chosen = Vec::with_capacity(count as usize);
        for _ in 0..3 * self.probe_order.len() {
            if chosen.len() == count as usize {
                break;
            }
            let node = self.probe_order[stream.below(self.probe_order.len() as u64) as usize];
            let is_eligible = self.get(node).is_some_and(|member| eligible(node, member));
            if is_eligible && !chosen.contains(&node) {
                chosen.push(node);
            }
        }
        chosen
    }

    /// Returns the records of all members, for a push/pull exchange.
    pub(super) fn records(&self) -> impl Iterator<Item = Record> {
        self.probe_order.iter().filter_map(|node| {
            let Member { incarnation, boot, status, .. } = *self.get(*node)?;
            Some(Record { node: *node, incarnation, boot, status })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use squall::engine::stream::StreamKind;

    #[test]
    fn each_round_probes_members_once_and_prunes_removed_ones() {
        let mut stream = Stream::new(1, StreamKind::Node, 1);
        let mut members = Members::default();
        let nodes: Vec<NodeId> = (0..9).map(NodeId::node).collect();
        for node in &nodes {
            let (incarnation, status) = (Incarnation(1), Status::Alive);
            let since = LocalTime::ZERO;
            let member =
                Member { incarnation, boot: 0, status, declared_dead_locally: false, since };
            members.insert(*node, member, &mut stream);
        }
        let removed = nodes[3];
        let mut orders = Vec::new();
        for _ in 0..3 {
            let eligible = |node, _: &Member| node != removed;
            let keep = |_, _: &Member| true;
            let next = |_| {
                members
                    .next_probe_target(&mut stream, eligible, keep)
                    .expect("a member should be eligible")
            };
            orders.push((0..8).map(next).collect::<Vec<_>>());
        }
        assert_ne!(orders[1], orders[2]);
        for mut order in orders {
            order.sort_unstable();
            assert!(order.iter().eq(nodes.iter().filter(|node| **node != removed)));
        }
        let next = members.next_probe_target(&mut stream, |_, _| true, |node, _| node != removed);
        assert!(next.is_some());
        assert!(members.get(removed).is_none() && members.len() == 8);
    }
}
