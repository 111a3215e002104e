//! Background convergence of replicas: gossip, hinted handoff and Merkle tree repair
//! (hints/HintsService.java, repair/Validator.java).

use super::Timer;
use super::gossip::{self, States};
use super::join::JoinState;
use super::message::{Message, Rows};
use super::node::{Cx, Server};
use super::table::{Cell, digest, mix64};
use squall::prelude::*;
use std::collections::BTreeSet;

/// Name of the file that stores hints.
const HINTS: &str = "hints";
/// Number of leaves in a Merkle tree.
const LEAVES: usize = 16;

/// The contents of the hints file: the writes that each node has missed.
type StoredHints = Vec<(NodeId, Rows)>;

/// Returns the index of the Merkle tree leaf that covers a key.
fn leaf_index(key: Key) -> usize {
    mix64(u64::from(key.0) + 1) as usize % LEAVES
}

impl Server {
    /// Runs once per second: updates the failure detector and gossips with a random peer.
    pub(super) fn run_gossip_round(&mut self, cx: &mut Cx<'_>, own: NodeId, restarts: u32) {
        cx.set_timer(Timer::Gossip, gossip::INTERVAL);
        self.maintain_ring(cx);
        if self.join_state != JoinState::New {
            self.gossip.increment_heartbeat(own, restarts, self.join_state != JoinState::Member);
        }
        for _ in self.gossip.detect_failures(self.config.phi_convict_threshold.get(), cx.now()) {
            cx.mark("convicted");
        }
        // Include peers that are marked down, since this gossip may be their only way to learn that
        // other nodes are alive.
        let others = self.known_peers(cx);
        if !others.is_empty() {
            let index = cx.random().below(others.len() as u64) as usize;
            cx.send(others[index], Message::Gossip(self.gossip.states.clone(), true));
        }
        self.purge_tombstones(cx);
    }

    /// Returns all other known nodes in sorted order.
    fn known_peers(&self, cx: &Cx<'_>) -> Vec<NodeId> {
        let gossiped = self.gossip.states.keys().copied().filter(|node| *node != cx.id());
        cx.peers().chain(gossiped).collect::<BTreeSet<_>>().into_iter().collect()
    }

    pub(super) fn on_gossip(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        states: &States,
        wants_reply: bool,
    ) {
        self.update_ring_from_gossip(cx, states);
        for node in self.gossip.merge_states(cx.id(), states, cx.now()) {
            self.send_hints(cx, node);
        }
        if wants_reply {
            cx.send(from, Message::Gossip(self.gossip.states.clone(), false));
        }
    }

    /// Stores a hint for a node that missed a write, unless the node has been down for at least
    /// `max_hint_window`. Returns true if the hint was stored.
    pub(super) fn store_hint(
        &mut self,
        cx: &mut Cx<'_>,
        node: NodeId,
        key: Key,
        cell: Cell,
    ) -> bool {
        let downtime = self.gossip.downtime(node, cx.now()).unwrap_or(Span::ZERO);
        if downtime >= self.config.max_hint_window {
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

    pub(super) fn drop_hints(&mut self, node: NodeId, acknowledged: &Rows) {
        if let Some(hints) = self.hints.get_mut(&node) {
            hints.retain(|key, cell| !acknowledged.contains(&(*key, *cell)));
        }
    }

    /// Writes the hints to disk and sends them to the nodes that are up.
    pub(super) fn flush_hints(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Hints, self.config.hints_flush_period);
        let hints = self
            .hints
            .iter()
            .map(|(node, rows)| (*node, rows.iter().map(|(key, cell)| (*key, *cell)).collect()));
        let stored: StoredHints = hints.collect();
        cx.disk().slot(HINTS).write(&stored);
        for node in self.hints.keys().copied().collect::<Vec<_>>() {
            if self.gossip.downtime(node, cx.now()).is_none() {
                self.send_hints(cx, node);
            }
        }
    }

    pub(super) fn load_hints(&mut self, cx: &mut Cx<'_>) {
        let stored: StoredHints = cx.disk().slot(HINTS).read().unwrap_or_default();
        self.hints =
            stored.into_iter().map(|(node, rows)| (node, rows.into_iter().collect())).collect();
    }

    /// Returns the rows in the given leaves that both nodes replicate.
    fn shared_rows(&self, own: NodeId, other: NodeId, leaves: &[usize]) -> Rows {
        let rows = self.rows.iter().filter(|(key, _)| leaves.contains(&leaf_index(**key)));
        let both = rows.filter(|(key, _)| {
            let replicas = self.ring.replicas(**key);
            replicas.contains(&own) && replicas.contains(&other)
        });
        both.map(|(key, cell)| (*key, *cell)).collect()
    }

    fn build_merkle_leaves(&self, own: NodeId, other: NodeId) -> Vec<u64> {
        let mut leaves = vec![0; LEAVES];
        for (key, cell) in self.shared_rows(own, other, &(0..LEAVES).collect::<Vec<_>>()) {
            leaves[leaf_index(key)] = mix64(leaves[leaf_index(key)] ^ digest(key, Some(cell)));
        }
        leaves
    }

    /// Starts a repair, as `nodetool repair` does, by sending Merkle trees to all peers.
    pub(super) fn start_repair(&mut self, cx: &mut Cx<'_>) {
        cx.mark("repair");
        if let Some(every) = self.config.repair_every {
            cx.set_timer(Timer::Repair, every);
        }
        let own = cx.id();
        for other in self.known_peers(cx) {
            cx.send(other, Message::Tree(self.build_merkle_leaves(own, other)));
        }
    }

    pub(super) fn on_tree(&mut self, cx: &mut Cx<'_>, from: NodeId, theirs: &[u64]) {
        let own = self.build_merkle_leaves(cx.id(), from);
        let differing: Vec<usize> =
            (0..LEAVES).filter(|index| own[*index] != theirs[*index]).collect();
        if !differing.is_empty() {
            let rows = self.shared_rows(cx.id(), from, &differing);
            cx.send(from, Message::Stream(differing, rows, true));
        }
    }

    pub(super) fn on_stream(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        leaves: Vec<usize>,
        rows: Rows,
        wants_reply: bool,
    ) {
        cx.mark("streamed");
        let own = self.shared_rows(cx.id(), from, &leaves);
        rows.into_iter().for_each(|(key, cell)| self.apply_mutation(cx, key, cell));
        if wants_reply {
            cx.send(from, Message::Stream(leaves, own, false));
        }
    }
}
