//! What the kinds of experiment with two concurrent requests share.

use crate::experiment::Request;
use crate::judge::Judge;
use crate::kinds::{Order, Schedule, Simultaneous};
use crate::operations::{is_ignored_pair, is_source, is_write, list_targets};
use crate::planning::{Planning, Stage, Surveyed};
use crate::references::Variation;
use crate::{Class, Experiment, Reason, Reply, Trial};
use squall_config::programs::{Argument, Config, initial_nodes_of};
use squall_engine::subject::PlanError;
use std::sync::Arc;

pub(crate) const NO_SERIAL_ORDER: Reason = Reason::Violation("no-serial-order");

/// Returns the stage of a pair's first try, or `None` if the requests cannot conflict.
pub(crate) fn relate(planning: &Planning<'_>, pair: [&Surveyed; 2]) -> Option<Stage> {
    let requests = pair.map(|surveyed| &surveyed.request);
    adjust_for_fields(&planning.config, requests, relate_operations(planning, pair)?)
}

/// Returns the stage of two requests, given that of their operations.
pub(crate) fn adjust_for_fields(
    config: &Config,
    [one, other]: [&Request; 2],
    stage: Stage,
) -> Option<Stage> {
    let [first, second] = [one, other].map(|request| request.field(config));
    let is_same_operation = one.operation == other.operation;
    let are_neighbours = first.zip(second).is_some_and(|(first, second)| first + 1 == second);
    if first.max(second) <= Some(0) || is_same_operation && are_neighbours {
        Some(stage)
    } else if stage == Stage::Unrelated || !is_same_operation && first.min(second) > Some(0) {
        // Other pairs of the same two operations stand for this one.
        None
    } else {
        Some(Stage::MoreFields)
    }
}

/// Returns how closely two writes are related, if one changes data that the other uses: 0 for the
/// same operation, 1 if they address the same resource, and 2 if one addresses an ancestor.
pub(crate) fn measure_distance(config: &Config, first: &str, second: &str) -> Option<u8> {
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

fn relate_operations(planning: &Planning<'_>, [one, other]: [&Surveyed; 2]) -> Option<Stage> {
    let config = &planning.config;
    let (first, second) = (one.request.operation.as_str(), other.request.operation.as_str());
    if !is_write(config, first) {
        return None;
    } else if !is_write(config, second) {
        // A read that calls two other nodes may copy data from a database to a cache.
        let stage = if other.survey.nodes.len() > 2 { Stage::SameRead } else { Stage::Unrelated };
        return one.survey.changed.contains(second).then_some(stage);
    }
    if measure_distance(config, first, second).is_some() {
        Some(Stage::SameResource)
    } else if one.survey.changed.is_disjoint(&other.survey.changed) {
        Some(Stage::Unrelated)
    } else {
        Some(Stage::SameRead)
    }
}

/// Returns the ways to send two requests at once: to one replica or two, and for twins with equal
/// or distinct values.
pub(crate) fn list_pairs(
    planning: &Planning<'_>,
    [one, other]: [&Request; 2],
    reads: &[String],
) -> Vec<Experiment> {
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
            let requests =
                vec![one.clone(), Request { client: 1, replica, values, ..other.clone() }];
            let schedule = Schedule::Simultaneous(Simultaneous);
            pairs.push(planning.new_experiment(requests, schedule, reads.to_vec()));
        }
    }
    pairs
}

/// Returns both orders of two requests, and then the runs that leave some of them out.
pub(crate) fn list_orders() -> Vec<Order> {
    vec![vec![0, 1], vec![1, 0], vec![0], vec![1], Vec::new()]
}

/// Describes the statuses of a pair that neither order has.
pub(crate) fn list_excused(
    judge: &Judge<'_>,
    trial: &Trial,
    nearest: &Trial,
) -> Result<Vec<String>, PlanError> {
    let mut excused = Vec::new();
    if trial.has_same_classes(nearest) {
        return Ok(excused);
    }
    let has_only_successes = |trial: &Trial| trial.replies.values().all(Reply::is_success);
    if has_only_successes(trial)
        && !run_orders(judge)?.iter().any(|order| has_only_successes(order))
    {
        excused.push("two successes, where each order has one".to_string());
    }
    for client in list_new_errors(judge, trial, nearest)? {
        excused
            .push(format!("{}, only under concurrency", trial.replies[&client].describe_status()));
    }
    Ok(excused)
}

fn run_orders(judge: &Judge<'_>) -> Result<Vec<Arc<Trial>>, PlanError> {
    let mut orders = Vec::new();
    for order in [[0, 1], [1, 0]] {
        orders.extend(judge.reference(&order, &Variation::Plain)?);
    }
    Ok(orders)
}

/// Returns the clients that have got a 5xx or no response, although they do in neither order.
pub(crate) fn list_new_errors(
    judge: &Judge<'_>,
    trial: &Trial,
    nearest: &Trial,
) -> Result<Vec<u32>, PlanError> {
    if trial.has_same_classes(nearest) {
        return Ok(Vec::new());
    }
    let (orders, mut clients) = (run_orders(judge)?, Vec::from_iter(trial.replies.keys().copied()));
    clients.retain(|client| {
        let is_unknown = |trial: &Trial| trial.replies[client].class == Class::Unknown;
        is_unknown(trial) && !orders.iter().any(|order| is_unknown(order))
    });
    Ok(clients)
}
