//! Background convergence of replicas: gossip, hinted handoff and Merkle tree repair
//! (hints/HintsService.java, repair/Validator.java).

use super::Timer;
use super::gossip::{self, States};
use super::join::Standing;
use super::message::{Message, Rows};
use super::node::{Cx, Server};
use super::table::{Cell, digest, mixed};
use squall::prelude::*;
use std::collections::BTreeSet;

/// Name of the file that stores hints.
const HINTS: &str = "hints";
/// Number of leaves in a Merkle tree.
const LEAVES: usize = 16;

/// The contents of the hints file: the writes that each node has missed.
type Kept = Vec<(NodeId, Rows)>;

/// Returns the index of the Merkle tree leaf that covers a key.
fn leaf(key: Key) -> usize {
    mixed(u64::from(key.0) + 1) as usize % LEAVES
}

impl Server {
    /// Runs once per second: updates the failure detector and gossips with a random peer.
    pub(super) fn spread(&mut self, cx: &mut Cx<'_>, own: NodeId, restarts: u32) {
        cx.set_timer(Timer::Gossip, gossip::INTERVAL);
        self.look_at_ring(cx);
        if self.standing != Standing::New {
            self.gossip.beat(own, restarts, self.standing != Standing::Member);
        }
        for _ in self.gossip.judge(self.config.phi_convict_threshold.get(), cx.now()) {
            cx.mark("convicted");
        }
        // Include peers that are marked down, since this gossip may be their only way to learn that
        // other nodes are alive.
        let others = self.others(cx);
        if !others.is_empty() {
            let drawn = cx.random().below(others.len() as u64) as usize;
            cx.send(others[drawn], Message::Gossip(self.gossip.states.clone(), true));
        }
        self.purge(cx);
    }

    /// Returns all other known nodes in sorted order.
    fn others(&self, cx: &Cx<'_>) -> Vec<NodeId> {
        let heard = self.gossip.states.keys().copied().filter(|node| *node != cx.id());
        cx.peers().chain(heard).collect::<BTreeSet<_>>().into_iter().collect()
    }

    pub(super) fn on_gossip(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        states: &States,
        wants: bool,
    ) {
        self.learn_ring(cx, states);
        for node in self.gossip.hear(cx.id(), states, cx.now()) {
            self.send_hints(cx, node);
        }
        if wants {
            cx.send(from, Message::Gossip(self.gossip.states.clone(), false));
        }
    }

    /// Stores a hint for a node that missed a write, unless the node has been down for at least
    /// `max_hint_window`. Returns true if the hint was stored.
    pub(super) fn hint(&mut self, cx: &mut Cx<'_>, node: NodeId, key: Key, cell: Cell) -> bool {
        let down_for = self.gossip.down_for(node, cx.now()).unwrap_or(Span::ZERO);
        if down_for >= self.config.max_hint_window {
            return false;
        }
        cx.mark("hinted");
        let held = self.hints.entry(node).or_default().entry(key).or_insert(cell);
        *held = (*held).max(cell);
        true
    }

    fn send_hints(&self, cx: &mut Cx<'_>, node: NodeId) {
        if let Some(rows) = self.hints.get(&node).filter(|rows| !rows.is_empty()) {
            let rows = rows.iter().map(|(key, cell)| (*key, *cell)).collect();
            cx.send(node, Message::Hints(rows));
        }
    }

    pub(super) fn drop_hints(&mut self, node: NodeId, taken: &Rows) {
        if let Some(hints) = self.hints.get_mut(&node) {
            hints.retain(|key, cell| !taken.contains(&(*key, *cell)));
        }
    }

    /// Writes the hints to disk and sends them to the nodes that are up.
    pub(super) fn flush_hints(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Hints, self.config.hints_flush_period);
        let hints = self
            .hints
            .iter()
            .map(|(node, rows)| (*node, rows.iter().map(|(key, cell)| (*key, *cell)).collect()));
        let kept: Kept = hints.collect();
        cx.disk().slot(HINTS).write(&kept);
        for node in self.hints.keys().copied().collect::<Vec<_>>() {
            if self.gossip.down_for(node, cx.now()).is_none() {
                self.send_hints(cx, node);
            }
        }
    }

    pub(super) fn load_hints(&mut self, cx: &mut Cx<'_>) {
        let kept: Kept = cx.disk().slot(HINTS).read().unwrap_or_default();
        self.hints =
            kept.into_iter().map(|(node, rows)| (node, rows.into_iter().collect())).collect();
    }

    /// Returns the rows in the given leaves that both nodes replicate.
    fn shared(&self, own: NodeId, other: NodeId, leaves: &[usize]) -> Rows {
        let rows = self.rows.iter().filter(|(key, _)| leaves.contains(&leaf(**key)));
        let both = rows.filter(|(key, _)| {
            let replicas = self.ring.replicas(**key);
            replicas.contains(&own) && replicas.contains(&other)
        });
        both.map(|(key, cell)| (*key, *cell)).collect()
    }

    fn tree(&self, own: NodeId, other: NodeId) -> Vec<u64> {
        let mut leaves = vec![0; LEAVES];
        for (key, cell) in self.shared(own, other, &(0..LEAVES).collect::<Vec<_>>()) {
            leaves[leaf(key)] = mixed(leaves[leaf(key)] ^ digest(key, Some(cell)));
        }
        leaves
    }

    /// Starts a repair, as `nodetool repair` does, by sending Merkle trees to all peers.
    pub(super) fn repair(&mut self, cx: &mut Cx<'_>) {
        cx.mark("repair");
        if let Some(every) = self.config.repair_every {
            cx.set_timer(Timer::Repair, every);
        }
        let own = cx.id();
        for other in self.others(cx) {
            cx.send(other, Message::Tree(self.tree(own, other)));
        }
    }

    pub(super) fn on_tree(&mut self, cx: &mut Cx<'_>, from: NodeId, theirs: &[u64]) {
        let own = self.tree(cx.id(), from);
        let differ: Vec<usize> = (0..LEAVES).filter(|one| own[*one] != theirs[*one]).collect();
        if !differ.is_empty() {
            let rows = self.shared(cx.id(), from, &differ);
            cx.send(from, Message::Stream(differ, rows, true));
        }
    }

    pub(super) fn on_stream(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        leaves: Vec<usize>,
        rows: Rows,
        wants: bool,
    ) {
        cx.mark("streamed");
        let own = self.shared(cx.id(), from, &leaves);
        rows.into_iter().for_each(|(key, cell)| self.take(cx, key, cell));
        if wants {
            cx.send(from, Message::Stream(leaves, own, false));
        }
    }
}
