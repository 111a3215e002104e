//! Tracks which nodes one kind of chaos fault may still affect.
//!
//! The number of affected nodes never exceeds `[budget]`. The default limit is a minority of each
//! kind of node.

use crate::ids::NodeId;
use crate::scenario::budget::{Budget, Claim};
use crate::scenario::roster::Roster;
use crate::scenario::tables::Nodes;
use crate::stream::Stream;
use crate::units::Span;

/// The nodes that one kind of fault currently affects, and the remaining budget.
pub(crate) struct Room<'a> {
    roster: &'a Roster,
    /// The number of additional nodes that may be affected, indexed by node kind.
    room: Vec<u32>,
    /// The number of additional nodes that may be affected across all node kinds.
    total: u32,
    /// The affected nodes, each with the end time of its fault.
    held: Vec<(NodeId, Span)>,
    /// Whether each node is affected or is reserved for step-triggered crashes, by node index.
    taken: Vec<bool>,
    /// The end time of an exclusive fault. No node can be acquired until then.
    closed: Option<Span>,
    /// Whether `budget.at_least` is set, which may allow all servers to be affected concurrently.
    has_floor: bool,
}

impl<'a> Room<'a> {
    /// Creates a tracker for faults with the given budget claims. Without claims, the limit is a
    /// minority of each kind of node.
    pub(super) fn new(roster: &'a Roster, budget: &Budget, claims: &[Claim]) -> Room<'a> {
        let most = |(number, kind): (usize, &str)| {
            let claimed =
                claims.iter().filter_map(|claim| budget.most(*claim, number, kind, true, roster));
            claimed.min().unwrap_or_else(|| budget.default_limit(number, roster))
        };
        let room = roster.kinds().enumerate().map(most).collect();
        let totals = claims.iter().filter_map(|claim| match budget.limit(*claim) {
            Some(Nodes::Count(most)) => Some(*most),
            Some(Nodes::Kinds(_)) | None => None,
        });
        let total = totals.min().unwrap_or(u32::MAX);
        let taken = vec![false; roster.node_count() as usize];
        let has_floor = budget.at_least.is_some_and(|floor| floor > 0);
        Room { roster, room, total, held: Vec::new(), taken, closed: None, has_floor }
    }

    /// Reserves budget for `node` for the whole storm. Returns false if no budget is left.
    pub(crate) fn reserve(&mut self, node: NodeId) -> bool {
        let Some(kind) = self.roster.kind_of(node) else { return false };
        let Some(left) = self.room[kind].checked_sub(1) else { return false };
        let Some(total) = self.total.checked_sub(1) else { return false };
        (self.room[kind], self.total) = (left, total);
        self.taken[node.index()] = true;
        true
    }

    /// Releases the nodes whose faults ended before `at`.
    fn release(&mut self, at: Span) {
        let (roster, room, taken) = (self.roster, &mut self.room, &mut self.taken);
        let total = &mut self.total;
        self.held.retain(|(node, until)| {
            if *until >= at {
                return true;
            }
            room[roster.kind_of(*node).expect("only nodes can be affected")] += 1;
            taken[node.index()] = false;
            *total = total.saturating_add(1);
            false
        });
    }

    fn hold(&mut self, node: NodeId, until: Span) {
        let kind = self.roster.kind_of(node).expect("only nodes can be affected");
        self.room[kind] = self.room[kind].checked_sub(1).expect("the caller checked the remaining budget");
        self.total = self.total.saturating_sub(1);
        self.taken[node.index()] = true;
        self.held.push((node, until));
    }

    /// Acquires one free node, selected by `random_bits`, from `at` to `until`.
    pub(crate) fn take_any(&mut self, word: u32, at: Span, until: Span) -> Option<NodeId> {
        self.release(at);
        if self.is_closed(at) {
            return None;
        }
        let open = (0..self.room.len()).filter(|kind| self.room[*kind] > 0 && self.total > 0);
        let members = open.flat_map(|kind| self.roster.members(kind));
        let free: Vec<NodeId> = members.filter(|node| !self.taken[node.index()]).collect();
        let index = (u64::from(word) * free.len() as u64) >> 32;
        let node = *free.get(index as usize)?;
        self.hold(node, until);
        Some(node)
    }

    /// Acquires a random minority of each kind of node from `at` to `until`. Returns no nodes if
    /// any node is already affected, because the remaining budget is too small for a full minority.
    pub(crate) fn take_minority(
        &mut self,
        stream: &mut Stream,
        at: Span,
        until: Span,
    ) -> Vec<NodeId> {
        self.release(at);
        let mut cut = Vec::new();
        for (kind, count) in self.room.iter().enumerate() {
            let mut members: Vec<NodeId> = self.roster.members(kind).collect();
            stream.shuffle(&mut members);
            members.truncate(*count as usize);
            members.sort();
            cut.extend(members);
        }
        if !self.held.is_empty() || self.is_closed(at) {
            return Vec::new();
        }
        cut.truncate(self.total as usize);
        // A partition with all servers on one side would block no links.
        if self.has_floor && cut.len() > 1 && self.roster.servers().all(|node| cut.contains(&node))
        {
            stream.shuffle(&mut cut);
            cut.truncate(cut.len() / 2);
            cut.sort();
        }
        cut.iter().for_each(|node| self.hold(*node, until));
        cut
    }

    /// Acquires all of `nodes` if the budget allows it. Otherwise acquires none and returns false.
    pub(crate) fn take_all(&mut self, nodes: &[NodeId], at: Span, until: Span) -> bool {
        self.release(at);
        let roster = self.roster;
        let node = |id: &NodeId| {
            !id.is_client() && !roster.is_spare(*id) && !roster.is_client_program(*id)
        };
        let nodes: Vec<NodeId> = nodes.iter().copied().filter(node).collect();
        let mut needed = vec![0; self.room.len()];
        for kind in nodes.iter().filter_map(|node| self.roster.kind_of(*node)) {
            needed[kind] += 1;
        }
        let fits = needed.iter().zip(&self.room).all(|(needed, room)| needed <= room);
        let fits = fits && nodes.len() as u64 <= u64::from(self.total);
        let free = nodes.iter().all(|node| !self.taken[node.index()]);
        if !fits || !free || self.is_closed(at) {
            return false;
        }
        nodes.iter().for_each(|node| self.hold(*node, until));
        true
    }

    /// Blocks all other acquisitions until `until`, for a partition that leaves every node
    /// connected to a majority or has no node count. Returns false if another fault is active.
    pub(crate) fn take_alone(&mut self, at: Span, until: Span) -> bool {
        self.release(at);
        if !self.held.is_empty() || self.is_closed(at) {
            return false;
        }
        self.closed = Some(until);
        true
    }

    /// Acquires exclusive access and returns the nodes that may be affected one at a time.
    pub(crate) fn take_one_by_one(&mut self, at: Span, until: Span) -> Option<Vec<NodeId>> {
        let open = (0..self.room.len()).filter(|kind| self.room[*kind] > 0);
        let nodes: Vec<NodeId> = open.flat_map(|kind| self.roster.members(kind)).collect();
        (self.take_alone(at, until) && !nodes.is_empty()).then_some(nodes)
    }

    fn is_closed(&self, at: Span) -> bool {
        self.closed.is_some_and(|until| until >= at)
    }
}
