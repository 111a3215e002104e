//! Records the abstract states that a run visits. An abstract state consists of each node's view
//! once its last handler's effects are complete. It omits node names and exact field values.
//!
//! Invariant: two clusters are in the same abstract state if their nodes have the same roles and
//! their field values have the same relative order. Node identity and exact values do not matter.

use squall_engine::digest::FixedHasher;
use squall_engine::event::Event;
use squall_engine::trace::{Reader, RunState};
use squall_engine::view::View;
use std::collections::BTreeSet;
use std::hash::{Hash, Hasher};

/// Maximum number of states recorded per run.
const STATES_MAX: usize = 10_000;

/// A trace reader that collects the abstract states of a run.
#[derive(Default)]
pub(crate) struct StateCollector {
    views: Vec<Option<View>>,
    seen: BTreeSet<u64>,
}

impl StateCollector {
    /// Returns the hashes of the visited states in sorted order.
    pub(crate) fn into_states(self) -> Vec<u64> {
        self.seen.into_iter().collect()
    }
}

impl Reader for StateCollector {
    fn wants_logs(&self) -> bool {
        false
    }

    fn words(&self) -> bool {
        false
    }

    fn event(&mut self, event: &Event, scene: &dyn RunState) {
        let Some(node) = event.place.filter(|participant| !participant.is_client()) else { return };
        if self.views.len() <= node.index() {
            self.views.resize(node.index() + 1, None);
        }
        let view = scene.view(node);
        // A busy node keeps its previous view, and a crashed node has no view.
        if view == self.views[node.index()] || self.seen.len() >= STATES_MAX {
            return;
        }
        self.views[node.index()] = view;
        self.seen.insert(hash_abstract_state(&self.views));
    }
}

/// Hashes each node's role and the rank of each of its field values among all nodes, ignoring the
/// order of the nodes.
fn hash_abstract_state(views: &[Option<View>]) -> u64 {
    let mut nodes: Vec<u64> =
        views.iter().map(|view| hash_node_view(view.as_ref(), views)).collect();
    nodes.sort();
    stable_hash(&nodes)
}

fn hash_node_view(view: Option<&View>, views: &[Option<View>]) -> u64 {
    let Some(view) = view else { return 0 };
    let ranks: Vec<(&str, usize)> =
        view.fields().map(|(name, value)| (name, field_rank(name, value, views))).collect();
    stable_hash(&(view.shown_role(), ranks))
}

/// Returns the number of distinct values of field `name` that are less than `value`.
fn field_rank(name: &str, value: &str, views: &[Option<View>]) -> usize {
    let order =
        |value: &str| (value.parse::<f64>().map_or(u64::MAX, f64_sort_key), value.to_string());
    let own_key = order(value);
    let others = views.iter().flatten().flat_map(View::fields).filter(|(other, _)| *other == name);
    let below: BTreeSet<_> =
        others.map(|(_, value)| order(value)).filter(|other| *other < own_key).collect();
    below.len()
}

/// Maps a float to an integer with the same ordering. Negative numbers are treated as zero.
fn f64_sort_key(number: f64) -> u64 {
    number.max(0.0).to_bits()
}

fn stable_hash(value: &impl Hash) -> u64 {
    let mut hasher = FixedHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view_with_role(role: &'static str, term: u64) -> Option<View> {
        let mut view = View::default();
        view.role(role);
        view.field("term", term);
        Some(view)
    }

    #[test]
    fn state_ignores_node_order_and_exact_values() {
        let base = [
            view_with_role("leader", 3),
            view_with_role("follower", 3),
            view_with_role("follower", 2),
        ];
        let other = [
            view_with_role("follower", 7),
            view_with_role("follower", 11),
            view_with_role("leader", 11),
        ];
        assert_eq!(hash_abstract_state(&base), hash_abstract_state(&other));
    }

    #[test]
    fn abstract_state_depends_on_roles_value_order_and_crashes() {
        let base = [view_with_role("leader", 3), view_with_role("follower", 3)];
        for other in [
            [view_with_role("leader", 3), view_with_role("leader", 3)],
            [view_with_role("leader", 3), view_with_role("follower", 4)],
            [view_with_role("leader", 3), None],
        ] {
            assert_ne!(hash_abstract_state(&base), hash_abstract_state(&other), "{other:?}");
        }
    }
}
