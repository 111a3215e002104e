//! Tracks which nodes one kind of chaos fault may still affect.
//!
//! The number of affected nodes never exceeds `[budget]`. The default limit is a minority of each
//! kind of node.

use crate::base::ids::NodeId;
use crate::base::stream::Stream;
use crate::base::units::Span;
use crate::config::scenario::budget::{Budget, BudgetCategory};
use crate::config::scenario::roster::Roster;
use crate::config::scenario::tables::Nodes;

/// The nodes that one kind of fault currently affects, and the remaining budget.
pub(crate) struct Capacity<'a> {
    roster: &'a Roster,
    /// The number of additional nodes that may be affected, indexed by node kind.
    remaining: Vec<u32>,
    /// The number of additional nodes that may be affected across all node kinds.
    total: u32,
    /// The affected nodes, each with the end time of its fault.
    held: Vec<(NodeId, Span)>,
    /// By node index: true if the node is affected, spared, or reserved for step-triggered crashes.
    taken: Vec<bool>,
    /// The end time of an exclusive fault. No node can be acquired until then.
    exclusive_until: Option<Span>,
    /// Whether `budget.at_least` is set. Such a budget may allow all servers to be affected
    /// concurrently.
    has_floor: bool,
    spared: Vec<NodeId>,
}

impl<'a> Capacity<'a> {
    /// Creates a tracker for faults that count against the budget categories in `claims`. If there
    /// are none, the limit is a minority of each kind of node.
    pub(super) fn new(
        roster: &'a Roster,
        budget: &Budget,
        claims: &[BudgetCategory],
    ) -> Capacity<'a> {
        let limit = |(kind_index, kind): (usize, &str)| {
            if budget.spares(kind) {
                return 0;
            }
            let claimed = claims
                .iter()
                .filter_map(|claim| budget.max_affected(*claim, kind_index, kind, true, roster));
            claimed.min().unwrap_or_else(|| budget.default_limit(kind_index, roster))
        };
        let remaining = roster.kinds().enumerate().map(limit).collect();
        let totals = claims.iter().filter_map(|claim| match budget.decoded_limit(*claim) {
            Some(Nodes::Count(limit)) => Some(limit),
            Some(Nodes::Kinds(_)) | None => None,
        });
        let total = totals.min().unwrap_or(u32::MAX);
        let spared = budget.spared_nodes(roster);
        let taken = roster.nodes().map(|node| spared.contains(&node)).collect();
        let has_floor = budget.at_least.is_some_and(|floor| floor > 0);
        Capacity {
            roster,
            remaining,
            total,
            held: Vec::new(),
            taken,
            exclusive_until: None,
            has_floor,
            spared,
        }
    }

    /// Reserves budget for `node` for the whole fault phase. Returns false if no budget is left.
    pub(crate) fn reserve(&mut self, node: NodeId) -> bool {
        if self.spared.contains(&node) {
            return false;
        }
        let Some(kind) = self.roster.kind_of(node) else { return false };
        let Some(left) = self.remaining[kind].checked_sub(1) else { return false };
        let Some(total) = self.total.checked_sub(1) else { return false };
        (self.remaining[kind], self.total) = (left, total);
        self.taken[node.index()] = true;
        true
    }

    /// Releases the nodes whose faults ended before `at`.
    fn release_expired(&mut self, at: Span) {
        let (roster, remaining, taken) = (self.roster, &mut self.remaining, &mut self.taken);
        let total = &mut self.total;
        self.held.retain(|(node, until)| {
            if *until >= at {
                return true;
            }
            remaining[roster.kind_of(*node).expect("only nodes can be affected")] += 1;
            taken[node.index()] = false;
            *total = total.saturating_add(1);
            false
        });
    }

    fn mark_affected(&mut self, node: NodeId, until: Span) {
        let kind = self.roster.kind_of(node).expect("only nodes can be affected");
        self.remaining[kind] =
            self.remaining[kind].checked_sub(1).expect("the caller checked the remaining budget");
        self.total = self.total.saturating_sub(1);
        self.taken[node.index()] = true;
        self.held.push((node, until));
    }

    /// Acquires one free node, selected by `random_bits`, from `at` to `until`.
    pub(crate) fn acquire_any(
        &mut self,
        random_bits: u32,
        at: Span,
        until: Span,
    ) -> Option<NodeId> {
        self.release_expired(at);
        if self.is_exclusively_held(at) {
            return None;
        }
        let open =
            (0..self.remaining.len()).filter(|kind| self.remaining[*kind] > 0 && self.total > 0);
        let members = open.flat_map(|kind| self.roster.members(kind));
        let free: Vec<NodeId> = members.filter(|node| !self.taken[node.index()]).collect();
        let index = (u64::from(random_bits) * free.len() as u64) >> 32;
        let node = *free.get(index as usize)?;
        self.mark_affected(node, until);
        Some(node)
    }

    /// Acquires a random minority of each kind of node from `at` to `until`. Returns no nodes if
    /// any node is already affected, because the remaining budget is too small for a full minority.
    pub(crate) fn acquire_minority(
        &mut self,
        stream: &mut Stream,
        at: Span,
        until: Span,
    ) -> Vec<NodeId> {
        self.release_expired(at);
        let mut minority = Vec::new();
        for (kind, count) in self.remaining.iter().enumerate() {
            let mut members: Vec<NodeId> = self.roster.members(kind).collect();
            stream.shuffle(&mut members);
            members.retain(|node| !self.spared.contains(node));
            members.truncate(*count as usize);
            members.sort();
            minority.extend(members);
        }
        if !self.held.is_empty() || self.is_exclusively_held(at) {
            return Vec::new();
        }
        minority.truncate(self.total as usize);
        // If only spared servers would remain on the other side, halve the minority. Otherwise the
        // partition would block no links, or would cut off the spared nodes.
        if self.has_floor
            && minority.len() > 1
            && self
                .roster
                .servers()
                .all(|node| minority.contains(&node) || self.spared.contains(&node))
        {
            stream.shuffle(&mut minority);
            minority.truncate(minority.len() / 2);
            minority.sort();
        }
        minority.iter().for_each(|node| self.mark_affected(*node, until));
        minority
    }

    /// Acquires all of `nodes` if the budget allows it. Otherwise acquires none and returns false.
    pub(crate) fn acquire_all(&mut self, nodes: &[NodeId], at: Span, until: Span) -> bool {
        self.release_expired(at);
        let roster = self.roster;
        let node = |id: &NodeId| {
            !id.is_client() && !roster.is_spare(*id) && !roster.is_client_program(*id)
        };
        let nodes: Vec<NodeId> = nodes.iter().copied().filter(node).collect();
        let mut needed = vec![0; self.remaining.len()];
        for kind in nodes.iter().filter_map(|node| self.roster.kind_of(*node)) {
            needed[kind] += 1;
        }
        let within_budget =
            needed.iter().zip(&self.remaining).all(|(needed, available)| needed <= available);
        let within_budget = within_budget && nodes.len() as u64 <= u64::from(self.total);
        let free = nodes.iter().all(|node| !self.taken[node.index()]);
        if !within_budget || !free || self.is_exclusively_held(at) {
            return false;
        }
        nodes.iter().for_each(|node| self.mark_affected(*node, until));
        true
    }

    /// Blocks all other acquisitions until `until`. Returns false if another fault is active. This
    /// is used for partitions that are not counted in nodes, such as those that leave every node
    /// connected to a majority.
    pub(crate) fn acquire_exclusive(&mut self, at: Span, until: Span) -> bool {
        self.release_expired(at);
        if !self.held.is_empty() || self.is_exclusively_held(at) {
            return false;
        }
        self.exclusive_until = Some(until);
        true
    }

    /// Acquires the whole budget for a fault that affects one node at a time, such as a rolling
    /// partition. Returns the nodes of each kind that has budget left.
    pub(crate) fn acquire_all_one_at_a_time(
        &mut self,
        at: Span,
        until: Span,
    ) -> Option<Vec<NodeId>> {
        let open = (0..self.remaining.len()).filter(|kind| self.remaining[*kind] > 0);
        let nodes: Vec<NodeId> = open.flat_map(|kind| self.roster.members(kind)).collect();
        (self.acquire_exclusive(at, until) && !nodes.is_empty()).then_some(nodes)
    }

    fn is_exclusively_held(&self, at: Span) -> bool {
        self.exclusive_until.is_some_and(|until| until >= at)
    }
}
