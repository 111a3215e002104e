//! Generates small candidate plans by sampling from the operations of a failing run.
//!
//! Invariant: sampled operations keep their start times, and the samples depend only on the plan.

use super::Shrinking;
use super::class::Class;
use super::network::{calm, is_constant, usual};
use super::operations::{listed, relist, start};
use squall_engine::ids::Time;
use squall_engine::plan::{Plan, PlannedOperation};
use squall_engine::scenario::tables::Network;
use squall_engine::stream::{Stream, StreamKind};
use squall_engine::units::{Ratio, Span};
use std::collections::BTreeSet;
use std::ops::Range;

/// Number of seeds that candidates choose from.
const SEEDS: u64 = 1_000;
/// Factors by which a degraded network multiplies its loss, duplication, corruption and reordering
/// rates.
const ROUGHER: [u32; 3] = [3, 6, 10];
/// Upper limit on each multiplied rate.
const ROUGH_MAX: Ratio = Ratio::ppm(200_000);
/// A candidate's duration is extended by the time of the violation divided by this number.
const LONGER: u64 = 4;

/// The operations that started before a violation.
pub(super) struct Pool {
    /// The plan with all operations removed.
    bare: Plan,
    /// All operations in order of start time, each with its client index.
    all: Vec<(usize, PlannedOperation)>,
    /// Indices of the operations that witness the violation.
    told: Vec<usize>,
    /// For each injected fault, the number of operations that had started before the injection.
    strikes: Vec<usize>,
    /// Whether to try a degraded network. False for liveness violations, because degradation would
    /// slow down recovery.
    may_roughen: bool,
}

impl Shrinking<'_, '_> {
    /// Collects the operations of the current best plan.
    pub(super) fn pool(&self) -> Pool {
        let is_safety = self.class == Class::Safety;
        let shown = match self.violation() {
            Some(violation) if is_safety => violation.at.since(Time::ZERO),
            _ => self.best.scenario.duration,
        };
        let mut all = listed(&self.best);
        all.retain(|(_, one)| start(one) <= shown);
        all.sort_by_key(|(_, one)| start(one));
        let place = |(client, at): (usize, Span)| {
            all.iter().position(|(other, one)| *other == client && start(one) == at)
        };
        let told = self.evidence().into_iter().filter_map(place).collect();
        let struck = self.report.outcome.strikes.iter().filter(|strike| strike.skipped.is_none());
        let begun = |at: Time| all.partition_point(|(_, one)| Time::ZERO + start(one) < at);
        let strikes = struck.map(|strike| begun(strike.at)).collect();
        let mut bare = Plan { operations: None, ..self.best.clone() };
        if is_safety && bare.scenario.calm == Span::ZERO {
            bare.scenario.duration += shown / LONGER;
        }
        Pool { bare, all, told, strikes, may_roughen: is_safety }
    }
}

impl Pool {
    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    pub(super) fn told(&self) -> usize {
        self.told.len()
    }

    /// Returns an endless sequence of plans with `count` operations each. Each `round` yields a
    /// different sequence.
    pub(super) fn plans(&self, count: usize, round: u32) -> impl Iterator<Item = Plan> {
        assert!(count <= self.len(), "{count} of {} operations", self.len());
        let name = format!("shrink to {count} in round {round}");
        let mut stream = Stream::named(self.bare.seed, StreamKind::Chaos, &name);
        (0..).map(move |trial| {
            let kept = self.choose(count, trial / 3, &mut stream);
            let mut plan = varied(&self.bare, trial, self.may_roughen, &mut stream);
            relist(&mut plan, kept.into_iter().map(|place| self.all[place].clone()));
            plan
        })
    }

    /// Samples `count` operation indices. Most trials keep the witness operations; the rest are
    /// taken from the end of the run, from around a fault, or from the whole run.
    fn choose(&self, count: usize, trial: u64, stream: &mut Stream) -> BTreeSet<usize> {
        let mut kept = BTreeSet::new();
        if trial % 3 != 2 {
            kept.extend(self.told.iter().rev().take(count));
        }
        if trial.is_multiple_of(9) {
            let last = (0..self.len()).rev().filter(|place| !kept.contains(place));
            let last: Vec<usize> = last.take(count - kept.len()).collect();
            kept.extend(last);
        }
        let other = match self.strikes.len() {
            0 => 0..self.len(),
            _ if stream.below(4) == 0 => 0..self.len(),
            strikes => self.around(self.strikes[below(strikes, stream)], count, stream),
        };
        let end = self.around(self.len(), count, stream);
        // Probability, in quarters, of sampling from the end of the run.
        let late = stream.below(5);
        while kept.len() < count {
            let window = if stream.below(4) < late { &end } else { &other };
            kept.insert(window.start + below(window.len(), stream));
        }
        kept
    }

    /// Returns a range of indices around `index` that is 2, 4, 8 or 16 times as wide as `count`.
    fn around(&self, place: usize, count: usize, stream: &mut Stream) -> Range<usize> {
        let width = (count << (1 + stream.below(4))).min(self.len());
        let first = place.saturating_sub(width * 3 / 4).min(self.len() - width);
        first..first + width
    }
}

/// Cycles through the original, a constant and a degraded network. The first three trials use the
/// plan's seed, and later trials use other seeds.
fn varied(plan: &Plan, trial: u64, may_roughen: bool, stream: &mut Stream) -> Plan {
    let mut plan = plan.clone();
    match trial % 3 {
        0 => {}
        _ if is_constant(&plan) => {}
        1 => plan.network = calm(&plan.network, usual(plan.network.latency)),
        _ if may_roughen => rough(&mut plan.network, ROUGHER[below(ROUGHER.len(), stream)]),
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
fn rough(network: &mut Network, times: u32) {
    let shares = [
        &mut network.loss,
        &mut network.duplication,
        &mut network.corruption,
        &mut network.reordering.share,
    ];
    for share in shares.into_iter().filter(|share| **share < ROUGH_MAX) {
        let often = share.as_ppm().saturating_mul(times);
        *share = Ratio::ppm(often).min(ROUGH_MAX);
    }
}

fn below(bound: usize, stream: &mut Stream) -> usize {
    stream.below(bound as u64) as usize
}
