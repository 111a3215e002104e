//! Decides which requests are worth sending together.

use crate::data::{Request, has_key, is_ignored_pair, is_source, is_write, list_targets};
use crate::kinds::planning::{Planning, Surveyed};
use crate::kinds::work::Pass;
use squall_config::programs::{Argument, Config, initial_nodes_of};

/// Returns how closely two writes are related, if one changes data that the other uses: 0 for the
/// same operation, 1 if they address the same resource, and 2 if one addresses an ancestor.
pub(crate) fn measure_distance(config: &Config, first: &str, second: &str) -> Option<usize> {
    let measure = |writer, user| {
        let (setup, addressed) = (config.list_setup(&[user]), list_targets(config, user));
        let mut targets = list_targets(config, writer);
        targets.retain(|target| setup.iter().any(|name| name == target));
        let distances = targets.iter().map(|target| if addressed.contains(target) { 1 } else { 2 });
        distances.min().filter(|_| !is_source(config, writer))
    };
    if first == second {
        return Some(0);
    }
    [measure(first, second), measure(second, first)].into_iter().flatten().min()
}

/// Returns true for a write that neither creates a resource nor addresses one. The rounds of a
/// screen would share its data.
pub(super) fn writes_shared_data(config: &Config, name: &str) -> bool {
    list_targets(config, name).is_empty()
        && !is_source(config, name)
        && !has_key(&config.operations[name])
}

/// Returns true if the surveys or the arguments of a write and another request suggest a conflict.
pub(super) fn are_related(config: &Config, [write, other]: [&Surveyed<'_>; 2]) -> bool {
    let name = &other.request.operation;
    if !is_write(config, name) {
        return write.survey.changed.contains(name);
    }
    measure_distance(config, &write.request.operation, name).is_some()
        || !write.survey.changed.is_disjoint(&other.survey.changed)
}

/// Returns the earliest pass for separate runs of two related requests, or `None` if other pairs
/// of their operations stand for them. The number of early pairs is linear in the fields.
pub(super) fn choose_pass(config: &Config, [one, other]: [&Request; 2]) -> Option<Pass> {
    let [first, second] = [one, other].map(|request| request.field(config));
    let is_same_operation = one.operation == other.operation;
    let are_neighbours =
        is_same_operation && first.zip(second).is_some_and(|(first, second)| first + 1 == second);
    let is_first = if is_same_operation && config.operations[&one.operation].bodies.len() > 1 {
        // Two whole updates hide a lost update, which two single fields show.
        are_neighbours && first == Some(0)
    } else {
        one.is_typical(config) && other.is_typical(config)
    };
    if is_first {
        Some(Pass::First)
    } else if first.max(second) <= Some(0) || are_neighbours {
        Some(Pass::Second)
    } else if is_same_operation || first.min(second) <= Some(0) {
        Some(Pass::Last)
    } else {
        None
    }
}

/// Returns each pair of `items` once, including each item with itself.
pub(super) fn combine<T>(items: &[T]) -> impl Iterator<Item = [&T; 2]> {
    (0..items.len())
        .flat_map(move |index| items[index..].iter().map(move |other| [&items[index], other]))
}

/// Returns the ways in which this shard sends two requests: to two replicas and then to one, and
/// for twins with equal or distinct values.
pub(super) fn list_pairs(planning: &Planning, [one, other]: [&Request; 2]) -> Vec<Vec<Request>> {
    let (config, mut pairs) = (&planning.config, Vec::new());
    if is_ignored_pair(config, &one.operation, &other.operation) {
        return pairs;
    }
    let mut arguments = config.operations[&one.operation].args.values();
    let has_unique = arguments.any(|kind| matches!(kind, Argument::Unique | Argument::Text(_)));
    let value_sets: &[u8] = if one == other && has_unique { &[0, 1] } else { &[1] };
    let replicas = initial_nodes_of(config.server_kind(&other.operation), &planning.roster).count();
    for replica in (0..replicas.clamp(1, 2)).rev() {
        for &values in value_sets {
            pairs.push(vec![one.clone(), Request { client: 1, replica, values, ..other.clone() }]);
        }
    }
    pairs.retain(|pair| planning.is_in_shard(pair));
    pairs
}
