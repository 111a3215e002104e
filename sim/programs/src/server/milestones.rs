//! What a scenario can require its programs to reach, with `checks.sometimes`.

use super::Program;
use squall::prelude::*;
use std::collections::BTreeMap;

/// The roles of the node that takes writes or holds a lock.
const LEADING: [&str; 5] = ["active", "coordinator", "leader", "master", "primary"];
/// The roles of nodes that copy another node, which need not have announced a role of its own.
const COPYING: [&str; 2] = ["backup", "replica"];

pub(super) fn with_milestones<P: Protocol<Node = Program>>(
    properties: Properties<P>,
) -> Properties<P> {
    let mut roles = Roles::default();
    properties
        .sometimes("restart", "a program was restarted and became ready again", |world, moment| {
            moment
                .node_at_rest(world)
                .is_some_and(|(_, node)| node.process.restarts > 0 && node.process.is_ready())
        })
        .sometimes(
            "leader-change",
            "a node took over a role such as leader from another node, or a replica was promoted",
            move |world, moment| {
                moment
                    .node_at_rest(world)
                    .is_some_and(|(id, node)| roles.fails_over(id, node.process.role()))
            },
        )
}

#[derive(Default)]
struct Roles {
    /// The last role that each node announced.
    last: BTreeMap<NodeId, &'static str>,
    /// The node that last entered each leading role.
    holders: BTreeMap<&'static str, NodeId>,
}

impl Roles {
    fn fails_over(&mut self, node: NodeId, role: &'static str) -> bool {
        if role.is_empty() {
            return false;
        }
        let previous = self.last.insert(node, role);
        if previous == Some(role) || !LEADING.contains(&role) {
            return false;
        }
        let replaces = self.holders.insert(role, node).is_some_and(|holder| holder != node);
        replaces || previous.is_some_and(|previous| COPYING.contains(&previous))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fails_over(announced: &[(u32, &'static str)]) -> bool {
        let mut roles = Roles::default();
        announced.iter().any(|(node, role)| roles.fails_over(NodeId::node(*node), role))
    }

    #[test]
    fn leader_change_needs_a_new_leader_or_a_promoted_replica() {
        assert!(!fails_over(&[(0, "follower"), (1, "follower"), (0, "leader")]));
        assert!(!fails_over(&[(0, "leader"), (0, ""), (0, "follower"), (0, "leader")]));
        assert!(fails_over(&[(0, "leader"), (1, "follower"), (1, "leader")]));
        assert!(fails_over(&[(1, "replica"), (1, "primary")]));
    }
}
