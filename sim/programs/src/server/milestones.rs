//! The coverage properties `restart` and `leader-change`. A scenario lists them in
//! `checks.sometimes` to require that they occur in at least one run.

use super::Program;
use squall::engine::scenario::protocol_info::LEADER_ROLES;
use squall::prelude::*;
use squall::sorted::VecMap;

/// The role names that mark a node as a replica. A replica's promotion counts as a failover even if
/// the old primary never announced a role.
const REPLICA_ROLES: [&str; 2] = ["backup", "replica"];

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
                    .is_some_and(|(id, node)| roles.detect_failover(id, node.process.role()))
            },
        )
}

#[derive(Default)]
struct Roles {
    /// The last role that each node announced.
    last: VecMap<NodeId, &'static str>,
    /// Maps each leader role to the node that most recently took it.
    holders: VecMap<&'static str, NodeId>,
}

impl Roles {
    fn detect_failover(&mut self, node: NodeId, role: &'static str) -> bool {
        if role.is_empty() {
            return false;
        }
        let previous = self.last.insert(node, role);
        if previous == Some(role) || !LEADER_ROLES.contains(&role) {
            return false;
        }
        let replaces = self.holders.insert(role, node).is_some_and(|holder| holder != node);
        replaces || previous.is_some_and(|previous| REPLICA_ROLES.contains(&previous))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn detect_failover(announced: &[(u32, &'static str)]) -> bool {
        let mut roles = Roles::default();
        announced.iter().any(|(node, role)| roles.detect_failover(NodeId::node(*node), role))
    }

    #[test]
    fn leader_change_needs_a_new_leader_or_a_promoted_replica() {
        assert!(!detect_failover(&[(0, "follower"), (1, "follower"), (0, "leader")]));
        assert!(!detect_failover(&[(0, "leader"), (0, ""), (0, "follower"), (0, "leader")]));
        assert!(detect_failover(&[(0, "leader"), (1, "follower"), (1, "leader")]));
        assert!(detect_failover(&[(1, "replica"), (1, "primary")]));
    }
}
