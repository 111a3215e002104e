//! The token ring, which maps each row to its current and pending replicas.

use super::table::mix64;
use squall::prelude::*;
use std::collections::BTreeSet;

/// A token ring: the sorted tokens of all nodes, each with its owner.
#[derive(Clone, Debug)]
pub struct Ring {
    tokens: Vec<(u64, NodeId)>,
    members: BTreeSet<NodeId>,
    /// Nodes that own tokens but have not received their rows yet.
    joining: BTreeSet<NodeId>,
    tokens_per_node: u32,
    replication_factor: usize,
}

impl Ring {
    /// Creates a ring in which each of `nodes` owns `tokens` tokens and each row has
    /// `replication_factor` replicas.
    #[must_use]
    pub fn new(nodes: &[NodeId], tokens: u32, replication_factor: u32) -> Ring {
        let (tokens_per_node, replication_factor) = (tokens, replication_factor as usize);
        let mut tokens: Vec<_> =
            nodes.iter().flat_map(|node| node_tokens(*node, tokens_per_node)).collect();
        tokens.sort_unstable();
        let members = nodes.iter().copied().collect();
        Ring { tokens, members, joining: BTreeSet::new(), tokens_per_node, replication_factor }
    }

    /// Adds a node as a member or as a joining node, or changes its status. Returns true if the
    /// ring changed.
    pub fn insert_node(&mut self, node: NodeId, is_joining: bool) -> bool {
        let (to, from) = match is_joining {
            true => (&mut self.joining, &mut self.members),
            false => (&mut self.members, &mut self.joining),
        };
        if !to.insert(node) {
            return false;
        }
        if !from.remove(&node) {
            self.tokens.extend(node_tokens(node, self.tokens_per_node));
            self.tokens.sort_unstable();
        }
        true
    }

    /// Removes a joining node and its tokens.
    pub fn remove_joining_node(&mut self, node: NodeId) {
        self.joining.remove(&node);
        self.tokens.retain(|(_, owner)| *owner != node);
    }

    /// Returns the full members of the ring.
    #[must_use]
    pub fn members(&self) -> &BTreeSet<NodeId> {
        &self.members
    }

    /// Returns the nodes that are joining the ring.
    #[must_use]
    pub fn joining(&self) -> &BTreeSet<NodeId> {
        &self.joining
    }

    /// Returns a row's replicas: the first distinct members clockwise from the row's token.
    #[must_use]
    pub fn replicas(&self, key: Key) -> Vec<NodeId> {
        self.collect_replicas(key, |node| !self.joining.contains(&node))
    }

    /// Returns the joining nodes that will become replicas of a row.
    #[must_use]
    pub fn pending(&self, key: Key) -> Vec<NodeId> {
        let joining = self.joining.iter().copied();
        joining.filter(|node| self.replicas_after_join(key, *node).contains(node)).collect()
    }

    /// Returns the replica that hands a row over to the joining `node`, or `None` if `node` will
    /// not store the row.
    ///
    /// This is the replica that `node` replaces, or the first replica if the ring has fewer nodes
    /// than the replication factor.
    #[must_use]
    pub fn predecessor(&self, key: Key, node: NodeId) -> Option<NodeId> {
        let (before, after) = (self.replicas(key), self.replicas_after_join(key, node));
        if !after.contains(&node) {
            return None;
        }
        before.iter().find(|replica| !after.contains(replica)).or(before.first()).copied()
    }

    /// Returns the replicas that a row will have after `node` has joined.
    fn replicas_after_join(&self, key: Key, node: NodeId) -> Vec<NodeId> {
        self.collect_replicas(key, |owner| owner == node || !self.joining.contains(&owner))
    }

    fn collect_replicas(&self, key: Key, is_eligible: impl Fn(NodeId) -> bool) -> Vec<NodeId> {
        let token = mix64(!u64::from(key.0));
        let begin = self.tokens.partition_point(|(position, _)| *position < token);
        let (before, after) = self.tokens.split_at(begin);
        let mut replicas = Vec::with_capacity(self.replication_factor.min(self.members.len() + 1));
        for (_, node) in after.iter().chain(before) {
            if replicas.len() == self.replication_factor {
                break;
            }
            if is_eligible(*node) && !replicas.contains(node) {
                replicas.push(*node);
            }
        }
        replicas
    }
}

/// Returns a node's tokens, each paired with the node's id.
fn node_tokens(node: NodeId, tokens_per_node: u32) -> impl Iterator<Item = (u64, NodeId)> {
    let first = (node.index() as u64 + 1) << 32;
    (1..=u64::from(tokens_per_node)).map(move |index| (mix64(first | index), node))
}
