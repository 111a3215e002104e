//! The token ring, which maps each row to its current and pending replicas.

use super::table::mixed;
use squall::prelude::*;
use std::collections::BTreeSet;

/// A token ring: the sorted tokens of all nodes, each with its owner.
#[derive(Clone, Debug)]
pub struct Ring {
    tokens: Vec<(u64, NodeId)>,
    members: BTreeSet<NodeId>,
    /// Nodes that own tokens but have not received their rows yet.
    joining: BTreeSet<NodeId>,
    share: u32,
    copies: usize,
}

impl Ring {
    /// Creates a ring in which each of `nodes` owns `tokens` tokens and each row has
    /// `replication_factor` replicas.
    #[must_use]
    pub fn new(nodes: &[NodeId], tokens: u32, copies: u32) -> Ring {
        let (share, copies) = (tokens, copies as usize);
        let mut tokens: Vec<_> = nodes.iter().flat_map(|node| tokens_of(*node, share)).collect();
        tokens.sort_unstable();
        let members = nodes.iter().copied().collect();
        Ring { tokens, members, joining: BTreeSet::new(), share, copies }
    }

    /// Adds a node as a member or as a joining node, or changes its status. Returns true if the
    /// ring changed.
    pub fn place(&mut self, node: NodeId, joins: bool) -> bool {
        let (to, from) = match joins {
            true => (&mut self.joining, &mut self.members),
            false => (&mut self.members, &mut self.joining),
        };
        if !to.insert(node) {
            return false;
        }
        if !from.remove(&node) {
            self.tokens.extend(tokens_of(node, self.share));
            self.tokens.sort_unstable();
        }
        true
    }

    /// Removes a joining node and its tokens.
    pub fn forget(&mut self, node: NodeId) {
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
        self.clockwise(key, |node| !self.joining.contains(&node))
    }

    /// Returns the joining nodes that will become replicas of a row.
    #[must_use]
    pub fn pending(&self, key: Key) -> Vec<NodeId> {
        let joining = self.joining.iter().copied();
        joining.filter(|node| self.replicas_with(key, *node).contains(node)).collect()
    }

    /// Returns the replica that hands a row over to the joining `node`, or `None` if `node` will
    /// not store the row.
    ///
    /// This is the replica that `node` replaces, or the first replica if the ring has fewer nodes
    /// than the replication factor.
    #[must_use]
    pub fn predecessor(&self, key: Key, node: NodeId) -> Option<NodeId> {
        let (before, after) = (self.replicas(key), self.replicas_with(key, node));
        if !after.contains(&node) {
            return None;
        }
        before.iter().find(|replica| !after.contains(replica)).or(before.first()).copied()
    }

    /// Returns the replicas that a row will have after `node` has joined.
    fn replicas_with(&self, key: Key, node: NodeId) -> Vec<NodeId> {
        self.clockwise(key, |one| one == node || !self.joining.contains(&one))
    }

    fn clockwise(&self, key: Key, counts: impl Fn(NodeId) -> bool) -> Vec<NodeId> {
        let token = mixed(!u64::from(key.0));
        let begin = self.tokens.partition_point(|(place, _)| *place < token);
        let (before, after) = self.tokens.split_at(begin);
        let mut replicas = Vec::with_capacity(self.copies.min(self.members.len() + 1));
        for (_, node) in after.iter().chain(before) {
            if replicas.len() == self.copies {
                break;
            }
            if counts(*node) && !replicas.contains(node) {
                replicas.push(*node);
            }
        }
        replicas
    }
}

/// Returns a node's tokens, each paired with the node's id.
fn tokens_of(node: NodeId, share: u32) -> impl Iterator<Item = (u64, NodeId)> {
    let first = (node.index() as u64 + 1) << 32;
    (1..=u64::from(share)).map(move |place| (mixed(first | place), node))
}
