//! Background convergence of replicas: gossip and Merkle tree repair (repair/Validator.java).

use super::Timer;
use super::gossip::{self, States};
use super::join::JoinState;
use super::message::{Message, Rows};
use super::node::{Cx, Server};
use super::table::{digest, mix64};
use squall::prelude::*;
use squall::sorted::VecSet;

/// Number of leaves in a Merkle tree.
const LEAVES: usize = 16;

/// Returns the index of the Merkle tree leaf that covers a key.
fn leaf_index(key: Key) -> usize {
    mix64(u64::from(key.0) + 1) as usize % LEAVES
}

impl Server {
    /// Starts the failure detector. Founders begin with each other up, as a cluster that has
    /// formed. At any other boot, peers are down until they respond (`Gossiper.addSavedEndpoint`).
    pub(super) fn start_gossip(&mut self, cx: &mut Cx<'_>, restarts: u32) {
        let own = cx.id();
        let ring = self.ring.members().union(self.ring.joining());
        let peers: Vec<NodeId> = ring.copied().filter(|node| *node != own).collect();
        let is_member = self.join_state == JoinState::Member;
        let are_up = is_member && restarts == 0;
        self.gossip.start(&peers, are_up, cx.now());
        if is_member && !are_up {
            self.gossip.increment_heartbeat(own, restarts, false);
            peers.into_iter().for_each(|node| self.send_gossip(cx, node, true));
        }
        cx.set_timer(Timer::Gossip, gossip::INTERVAL);
    }

    fn send_gossip(&self, cx: &mut Cx<'_>, to: NodeId, wants_reply: bool) {
        cx.send(to, Message::Gossip(self.gossip.states.clone(), wants_reply));
    }

    /// Tells the other nodes that this one is shutting down, so that they mark it down at once.
    pub(super) fn announce_shutdown(&mut self, cx: &mut Cx<'_>, restarts: u32) {
        self.gossip.record_shutdown(cx.id(), restarts);
        let message = Message::Gossip(self.gossip.states.clone(), true);
        let peers = self.known_peers(cx);
        self.gossip.send_to_live_nodes(cx, &peers, &message);
    }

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
            self.send_gossip(cx, others[index], true);
        }
        self.purge_tombstones(cx);
    }

    /// Returns all other known nodes in sorted order.
    fn known_peers(&self, cx: &Cx<'_>) -> Vec<NodeId> {
        let gossiped = self.gossip.states.keys().copied().filter(|node| *node != cx.id());
        cx.peers().chain(gossiped).collect::<VecSet<_>>().into_iter().collect()
    }

    /// Merges a peer's states. A heartbeat may be old, so a node that is down is only marked up
    /// when it replies itself. That round trip stands for Cassandra's echo request.
    pub(super) fn on_gossip(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        states: &States,
        wants_reply: bool,
    ) {
        self.update_ring_from_gossip(cx, states);
        let revived = self.gossip.merge_states(cx.id(), states, cx.now());
        if wants_reply {
            self.send_gossip(cx, from, false);
        } else if self.gossip.mark_up(from) {
            self.send_hints(cx, from);
        }
        for node in revived {
            if self.gossip.downtime(node, cx.now()).is_some() {
                self.send_gossip(cx, node, true);
            }
        }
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
