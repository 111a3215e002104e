//! Collects the abstract states of a run as hashes, for a strategy that watches it.
//!
//! Roles are only visible in views, which are slow to format, so they are read at a sample of the
//! events.
//!
//! Invariant: no feature depends on the identity of a node or on the fields of a view.

use squall_engine::digest::FixedHasher;
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::NodeId;
use squall_engine::trace::{Reader, RunState};
use squall_engine::view::View;
use std::collections::BTreeSet;
use std::hash::{Hash, Hasher};

/// Maximum number of features that are collected from the events of a run.
const STATES_MAX: usize = 10_000;
/// The average number of ordinary events per view that is read.
const EVENTS_PER_VIEW: usize = 32;

/// A trace reader that collects the combinations of roles in a run, and the kinds of event that
/// each role sees in them.
#[derive(Default)]
pub(crate) struct StateCollector {
    /// The hash of each node's role when it was last read, or `None` while the node is down.
    roles: Vec<Option<u64>>,
    events_until_sample: usize,
    view: View,
    seen: BTreeSet<u64>,
}

impl StateCollector {
    /// Returns the collected features in sorted order.
    pub(crate) fn into_states(self) -> Vec<u64> {
        self.seen.into_iter().collect()
    }

    fn role(&self, node: NodeId) -> Option<u64> {
        if node.is_client() { None } else { self.roles.get(node.index()).copied().flatten() }
    }

    fn sample(&mut self, node: NodeId, kind: EventKind, state: &dyn RunState) {
        for other in state.everybody().into_iter().filter(|other| !other.is_client()) {
            if self.roles.len() <= other.index() {
                self.roles.resize(other.index() + 1, None);
            }
            // A busy node has no view, and keeps its previous role.
            if state.show(other, &mut self.view) {
                self.roles[other.index()] = Some(stable_hash(&self.view.shown_role()));
            }
        }
        self.events_until_sample = EVENTS_PER_VIEW * self.roles.len();
        let mut cluster = self.roles.clone();
        cluster.sort();
        let sender = match kind {
            EventKind::Deliver { from, .. } | EventKind::Lost { from, .. } => self.role(from),
            _ => None,
        };
        self.seen.insert(stable_hash(&cluster));
        self.seen.insert(stable_hash(&(std::mem::discriminant(&kind), self.role(node), sender)));
        if is_node_fault(kind) {
            self.seen.insert(stable_hash(&(cluster, self.role(node))));
        }
    }
}

impl Reader for StateCollector {
    fn wants_logs(&self) -> bool {
        false
    }

    fn words(&self) -> bool {
        false
    }

    fn event(&mut self, event: &Event, state: &dyn RunState) {
        let Some(node) = event.place.filter(|participant| !participant.is_client()) else { return };
        self.events_until_sample = self.events_until_sample.saturating_sub(1);
        let is_due = self.events_until_sample == 0 || is_node_fault(event.kind);
        if is_due && self.seen.len() < STATES_MAX {
            self.sample(node, event.kind, state);
        }
        if event.kind == EventKind::Crash
            && let Some(role) = self.roles.get_mut(node.index())
        {
            *role = None;
        }
    }
}

fn is_node_fault(kind: EventKind) -> bool {
    matches!(kind, EventKind::Crash | EventKind::Pause)
}

fn stable_hash(value: &impl Hash) -> u64 {
    let mut hasher = FixedHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;
    use squall_engine::digest::Digest;
    use squall_engine::ids::{EventId, Time};
    use std::cell::Cell;

    /// Nodes with fixed roles and terms. Counts how many views are read.
    struct Cluster {
        nodes: Vec<(&'static str, u64)>,
        views_read: Cell<usize>,
    }

    impl RunState for Cluster {
        fn name(&self, id: NodeId) -> String {
            id.to_string()
        }

        fn show(&self, node: NodeId, view: &mut View) -> bool {
            let (role, term) = self.nodes[node.index()];
            *view = View::from_fields(role, [("term", term.to_string().as_str())]);
            self.views_read.set(self.views_read.get() + 1);
            true
        }

        fn sides(&self, _: NodeId) -> String {
            String::new()
        }

        fn everybody(&self) -> Vec<NodeId> {
            (0..self.nodes.len() as u32).map(NodeId::node).collect()
        }

        fn digest(&self) -> Digest {
            Digest::default()
        }
    }

    /// Returns the features of `kinds` of events at one node, and the number of views read.
    fn collect(nodes: &[(&'static str, u64)], at: u32, kinds: &[EventKind]) -> (Vec<u64>, usize) {
        let cluster = Cluster { nodes: nodes.to_vec(), views_read: Cell::new(0) };
        let mut collector = StateCollector::default();
        for &kind in kinds {
            let (id, place) = (EventId::BEGINNING, Some(NodeId::node(at)));
            let event = Event { id, at: Time::ZERO, place, kind, cause: id, text: None };
            collector.event(&event, &cluster);
        }
        (collector.into_states(), cluster.views_read.get())
    }

    #[test]
    fn features_depend_on_roles_but_not_on_node_order_or_fields() {
        let crash = |nodes: &[_], at| collect(nodes, at, &[EventKind::Timer, EventKind::Crash]).0;
        let base = crash(&[("leader", 3), ("follower", 2)], 0);
        assert_eq!(base, crash(&[("follower", 7), ("leader", 7)], 1));
        assert_ne!(base, crash(&[("leader", 3), ("follower", 2)], 1));
        assert_ne!(base, crash(&[("leader", 3), ("leader", 2)], 0));
    }

    #[test]
    fn views_are_read_for_a_small_share_of_events() {
        let (_, views_read) = collect(&[("follower", 1); 5], 0, &[EventKind::Timer; 3_200]);
        assert_eq!(views_read, 100);
    }
}
