//! Generates small candidate plans by sampling from the operations of a failing run.
//!
//! Invariant: sampled operations keep their start times, and the samples depend only on the plan.

use super::Shrinker;
use super::network::{constant_network, has_constant_network, typical_latency};
use super::operations::{earliest_start, flatten_operations, set_operations};
use squall_engine::ids::Time;
use squall_engine::plan::{Plan, PlannedOperation};
use squall_engine::scenario::tables::Network;
use squall_engine::sorted::VecSet;
use squall_engine::stream::{Stream, StreamKind};
use squall_engine::units::{Ratio, Span};
use squall_engine::violation_class::ViolationClass;
use std::ops::Range;

/// Number of seeds that candidates choose from.
const SEEDS: u64 = 1_000;
/// Factors by which a degraded network multiplies its loss, duplication, corruption and reordering
/// rates.
const DEGRADATION_FACTORS: [u32; 3] = [3, 6, 10];
/// Upper limit on each multiplied rate.
const DEGRADED_RATE_MAX: Ratio = Ratio::ppm(200_000);
/// A candidate's duration is extended by the time of the violation divided by this number.
const EXTENSION_DIVISOR: u64 = 4;

/// The operations that started before a violation.
pub(super) struct OperationPool {
    /// The plan with all operations removed.
    base_plan: Plan,
    /// All operations in order of start time, each with its client index.
    operations: Vec<(usize, PlannedOperation)>,
    /// Indices of the operations that witness the violation.
    witness_indices: Vec<usize>,
    /// For each injected fault, the number of operations that had started before the injection.
    fault_positions: Vec<usize>,
    /// Whether to try a degraded network. False for liveness violations, because degradation would
    /// slow down recovery.
    may_degrade: bool,
}

impl Shrinker<'_, '_> {
    /// Collects the operations of the current best plan.
    pub(super) fn operation_pool(&self) -> OperationPool {
        let is_safety = self.class == ViolationClass::Safety;
        let violation_time = match self.violation() {
            Some(violation) if is_safety => violation.at.since(Time::ZERO),
            _ => self.best.scenario.duration,
        };
        let mut operations = flatten_operations(&self.best);
        operations.retain(|(_, operation)| earliest_start(operation) <= violation_time);
        operations.sort_by_key(|(_, operation)| earliest_start(operation));
        let index_of = |(client, at): (usize, Span)| {
            operations
                .iter()
                .position(|(other, operation)| *other == client && earliest_start(operation) == at)
        };
        let witness_indices = self.witness_operations().into_iter().filter_map(index_of).collect();
        let injected =
            self.report.outcome.strikes.iter().filter(|injection| injection.skipped.is_none());
        let started_before = |at: Time| {
            operations.partition_point(|(_, operation)| Time::ZERO + earliest_start(operation) < at)
        };
        let fault_positions = injected.map(|injection| started_before(injection.at)).collect();
        let mut base_plan = Plan { operations: None, ..self.best.clone() };
        if is_safety && base_plan.scenario.calm == Span::ZERO {
            base_plan.scenario.duration += violation_time / EXTENSION_DIVISOR;
        }
        OperationPool {
            base_plan,
            operations,
            witness_indices,
            fault_positions,
            may_degrade: is_safety,
        }
    }
}

impl OperationPool {
    pub(super) fn len(&self) -> usize {
        self.operations.len()
    }

    pub(super) fn witness_count(&self) -> usize {
        self.witness_indices.len()
    }

    /// Returns an endless sequence of plans with `count` operations each. Each `round` yields a
    /// different sequence.
    pub(super) fn sample_plans(&self, count: usize, round: u32) -> impl Iterator<Item = Plan> {
        assert!(count <= self.len(), "{count} of {} operations", self.len());
        let name = format!("shrink to {count} in round {round}");
        let mut stream = Stream::named(self.base_plan.seed, StreamKind::Chaos, &name);
        (0..).map(move |trial| {
            let kept = self.sample_indices(count, trial / 3, &mut stream);
            let mut plan =
                vary_network_and_seed(&self.base_plan, trial, self.may_degrade, &mut stream);
            set_operations(&mut plan, kept.into_iter().map(|index| self.operations[index].clone()));
            plan
        })
    }

    /// Samples `count` operation indices. Most trials include the witness operations. The remaining
    /// indices come from the end of the run, from around a fault, or from the whole run.
    fn sample_indices(&self, count: usize, trial: u64, stream: &mut Stream) -> VecSet<usize> {
        let mut kept = VecSet::new();
        if trial % 3 != 2 {
            kept.extend(self.witness_indices.iter().rev().take(count));
        }
        if trial.is_multiple_of(9) {
            let last = (0..self.len()).rev().filter(|index| !kept.contains(index));
            let last: Vec<usize> = last.take(count - kept.len()).collect();
            kept.extend(last);
        }
        let other = match self.fault_positions.len() {
            0 => 0..self.len(),
            _ if stream.below(4) == 0 => 0..self.len(),
            fault_count => self.window_around(
                self.fault_positions[random_index(fault_count, stream)],
                count,
                stream,
            ),
        };
        let end = self.window_around(self.len(), count, stream);
        // The probability of sampling from the end of the run is `late / 4`.
        let late = stream.below(5);
        while kept.len() < count {
            let window = if stream.below(4) < late { &end } else { &other };
            kept.insert(window.start + random_index(window.len(), stream));
        }
        kept
    }

    /// Returns a range of indices around `index` that is 2, 4, 8 or 16 times as wide as `count`.
    fn window_around(&self, index: usize, count: usize, stream: &mut Stream) -> Range<usize> {
        let width = (count << (1 + stream.below(4))).min(self.len());
        let first = index.saturating_sub(width * 3 / 4).min(self.len() - width);
        first..first + width
    }
}

/// Varies the plan by trial number, cycling through the original network, a constant-latency
/// network and a degraded network. The first three trials use the plan's seed, and later trials use
/// other seeds.
fn vary_network_and_seed(plan: &Plan, trial: u64, may_degrade: bool, stream: &mut Stream) -> Plan {
    let mut plan = plan.clone();
    match trial % 3 {
        0 => {}
        _ if has_constant_network(&plan) => {}
        1 => plan.network = constant_network(&plan.network, typical_latency(plan.network.latency)),
        _ if may_degrade => degrade_network(
            &mut plan.network,
            DEGRADATION_FACTORS[random_index(DEGRADATION_FACTORS.len(), stream)],
        ),
        _ => {}
    }
    if trial >= 3 {
        plan.seed = plan.seed.wrapping_add(stream.below(SEEDS));
        plan.network_seed = None;
    }
    plan
}

/// Multiplies the rates of message faults by `factor`. A later pass turns the relevant faults into
/// overrides.
fn degrade_network(network: &mut Network, factor: u32) {
    let rates = [
        &mut network.loss,
        &mut network.duplication,
        &mut network.corruption,
        &mut network.reordering.share,
    ];
    for rate in rates.into_iter().filter(|rate| **rate < DEGRADED_RATE_MAX) {
        let scaled = rate.as_ppm().saturating_mul(factor);
        *rate = Ratio::ppm(scaled).min(DEGRADED_RATE_MAX);
    }
}

fn random_index(bound: usize, stream: &mut Stream) -> usize {
    stream.below(bound as u64) as usize
}
