//! Bootstrapping: how a new node joins the ring (service/StorageService.java,
//! dht/BootStrapper.java).
//!
//! Invariant: a new node serves a row only after it has copied the data of the replica that it
//! replaces. Every write since before that copy has been sent to both nodes.

use super::Timer;
use super::gossip::States;
use super::message::{Message, Rows};
use super::node::{Cx, Server};
use super::paxos::Paxos;
use squall::prelude::*;
use std::collections::BTreeSet;

/// Name of the file that stores ring membership (`system.peers` and `system.local`).
const PEERS: &str = "peers";

/// How long a joining node may be silent before it is removed from the ring (`fatClientTimeout`).
const FAT_CLIENT_TIMEOUT: Span = Span::secs(30);

/// The contents of the `PEERS` file: the members and the joining nodes.
type StoredRing = (BTreeSet<NodeId>, BTreeSet<NodeId>);

/// A node's progress in joining the ring.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum JoinState {
    /// The node has not announced itself yet.
    New,
    /// The node has announced its tokens and is waiting for gossip to spread them.
    Announced,
    /// The node is waiting for these members to stream their rows.
    Fetching(BTreeSet<NodeId>),
    /// The node is a full member and serves requests.
    Member,
}

impl Server {
    /// Restores ring membership from disk.
    pub(super) fn load_ring(&mut self, cx: &mut Cx<'_>) {
        let (members, joining): StoredRing = cx.disk().slot(PEERS).read().unwrap_or_default();
        if members.contains(&cx.id()) {
            self.join_state = JoinState::Member;
        }
        members.into_iter().for_each(|node| _ = self.ring.insert_node(node, false));
        joining.into_iter().for_each(|node| _ = self.ring.insert_node(node, true));
    }

    /// Persists ring membership. With an outdated ring after a restart, writes would miss a
    /// replica.
    fn persist_ring(&self, cx: &mut Cx<'_>) {
        let stored: StoredRing = (self.ring.members().clone(), self.ring.joining().clone());
        cx.disk().slot(PEERS).write(&stored);
        cx.disk().sync();
    }

    /// Updates the ring from newer heartbeats. Must run before those heartbeats are merged into the
    /// gossip state.
    pub(super) fn update_ring_from_gossip(&mut self, cx: &mut Cx<'_>, states: &States) {
        let own = cx.id();
        let newer = states.iter().filter(|(node, heartbeat)| {
            **node != own && self.gossip.is_newer_heartbeat(**node, heartbeat)
        });
        let mut changed = false;
        for (node, heartbeat) in newer {
            changed |= self.ring.insert_node(*node, heartbeat.joining);
        }
        if changed {
            self.persist_ring(cx);
        }
    }

    /// Runs once per second. Removes joining nodes that have timed out. A new node announces its
    /// tokens once it has received gossip and no other node is joining.
    pub(super) fn maintain_ring(&mut self, cx: &mut Cx<'_>) {
        let now = cx.now();
        let silent =
            |node: &NodeId| self.gossip.time_since_heartbeat(*node, now) > FAT_CLIENT_TIMEOUT;
        let gone: Vec<NodeId> = self.ring.joining().iter().copied().filter(silent).collect();
        for node in &gone {
            self.ring.remove_joining_node(*node);
        }
        if !gone.is_empty() {
            self.persist_ring(cx);
        }
        let is_alone = self.gossip.states.is_empty();
        if self.join_state == JoinState::New && !is_alone && self.ring.joining().is_empty() {
            cx.mark("joining");
            self.join_state = JoinState::Announced;
            cx.set_timer(Timer::Join, self.config.ring_delay);
        }
    }

    /// Requests existing rows from all members. By now, every node forwards new writes to this
    /// node.
    pub(super) fn request_rows(&mut self, cx: &mut Cx<'_>) {
        let members = self.ring.members().clone();
        members.iter().for_each(|node| cx.send(*node, Message::Fetch));
        self.join_state = JoinState::Fetching(members);
    }

    /// Repeats the request for rows if the connection to `from` broke before they arrived.
    pub(super) fn retry_row_request(&self, cx: &mut Cx<'_>, from: NodeId) {
        if let JoinState::Fetching(remaining) = &self.join_state
            && remaining.contains(&from)
        {
            cx.send(from, Message::Fetch);
        }
    }

    /// Sends a joining node the rows and Paxos state for which it replaces this node.
    pub(super) fn hand_over_rows(&self, cx: &mut Cx<'_>, to: NodeId) {
        let own = cx.id();
        let is_handed = |key: &Key| self.ring.predecessor(*key, to) == Some(own);
        let rows = self.rows.iter().filter(|(key, _)| is_handed(key));
        let rows = rows.map(|(key, cell)| (*key, *cell)).collect();
        let paxos = self.paxos.iter().filter(|(key, _)| is_handed(key));
        let paxos = paxos.map(|(key, paxos)| (*key, *paxos)).collect();
        cx.send(to, Message::HandOver(rows, paxos));
    }

    /// Applies the rows that a member handed over. The node becomes a member after the last
    /// handover.
    pub(super) fn on_handover(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        rows: Rows,
        paxos: Vec<(Key, Paxos)>,
    ) {
        let JoinState::Fetching(remaining) = &mut self.join_state else { return };
        remaining.remove(&from);
        let is_last = remaining.is_empty();
        rows.into_iter().for_each(|(key, cell)| self.apply_mutation(cx, key, cell));
        self.make_rows_durable(cx);
        for (key, theirs) in paxos {
            let own = self.paxos.entry(key).or_default();
            *own = own.merge(theirs);
            self.persist_paxos(cx, key);
        }
        if is_last {
            self.join_state = JoinState::Member;
            self.ring.insert_node(cx.id(), false);
            self.persist_ring(cx);
            cx.mark("joined");
        }
    }
}
