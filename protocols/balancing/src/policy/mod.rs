//! Load balancing policies, which choose one of the usable backends for each request.

pub(super) mod hash;
pub(super) mod round_robin;
#[cfg(test)]
mod tests;

use super::config::{Bug, Config, Policy};
use hash::Ring;
use round_robin::{SmoothRoundRobin, StaticRoundRobin, WEIGHT_SCALE};
use squall::engine::stream::Stream;

/// The current state of a backend, as input to a balancing policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Candidate {
    /// Whether the backend may be chosen.
    pub(super) usable: bool,
    /// The backend's current weight, in hundredths.
    pub(super) weight: i64,
    /// Number of requests in flight to the backend or queued for it.
    pub(super) load: u32,
}

/// The request attributes that a policy can route by.
#[derive(Clone, Copy, Debug)]
pub(super) struct RequestInfo {
    pub(super) key: u32,
    /// The id of the client that sent the request.
    pub(super) client: u32,
}

/// A balancing policy and its state.
#[derive(Debug)]
pub(super) struct BackendPicker {
    policy: Policy,
    weights: Vec<u32>,
    smooth: SmoothRoundRobin,
    fixed: StaticRoundRobin,
    ring: Option<Ring>,
    /// The maximum load of a backend as a percentage of the mean load, or 0 for no bound.
    balance_factor: u32,
    bug: Bug,
}

impl BackendPicker {
    /// Creates the configured policy for backends with the given names and weights.
    pub(super) fn new(config: &Config, names: &[String], weights: &[u32]) -> BackendPicker {
        let ring = config.policy == Policy::ConsistentHash;
        let units: Vec<i64> =
            weights.iter().map(|weight| i64::from(*weight) * WEIGHT_SCALE).collect();
        BackendPicker {
            policy: config.policy,
            weights: weights.to_vec(),
            smooth: SmoothRoundRobin::new(&units),
            fixed: StaticRoundRobin::new(weights),
            ring: ring.then(|| Ring::new(names, weights)),
            balance_factor: config.hash_balance_factor,
            bug: config.bug,
        }
    }

    /// Chooses a backend for a request. Returns `None` if no suitable backend is usable.
    pub(super) fn choose(
        &mut self,
        candidates: &[Candidate],
        request: RequestInfo,
        random: &mut Stream,
    ) -> Option<usize> {
        let usable = |index: usize| candidates[index].usable;
        match self.policy {
            Policy::RoundRobin => self.choose_round_robin(candidates, |_| true),
            Policy::StaticRoundRobin => self.fixed.next(usable),
            Policy::LeastConnections => self.choose_least_loaded(candidates),
            Policy::PowerOfTwo => power_of_two_choices(candidates, random),
            Policy::IpHash => {
                let octets = hash::client_octets(request.client);
                let found = hash::choose_by_ip_hash(octets, &self.weights, usable);
                found.or_else(|| self.choose_round_robin(candidates, |_| true))
            }
            Policy::ConsistentHash => {
                let ring = self.ring.as_ref().expect("this policy has a ring");
                let max_load = match self.bug {
                    Bug::IgnoresLoadBound => None,
                    _ => load_bound(self.balance_factor, candidates),
                };
                let has_capacity = |index: usize| {
                    max_load.is_none_or(|max_load| candidates[index].load < max_load)
                };
                ring.find_backend(request.key, |index| usable(index) && has_capacity(index))
            }
            Policy::Shard => {
                let index = request.key as usize % candidates.len().max(1);
                usable(index).then_some(index)
            }
        }
    }

    /// Reduces a backend's round-robin weight after a failure.
    pub(super) fn record_failure(&mut self, index: usize, max_fails: u32) {
        self.smooth.record_failure(index, i64::from(self.weights[index]) * WEIGHT_SCALE, max_fails);
    }

    fn choose_round_robin(
        &mut self,
        candidates: &[Candidate],
        is_eligible: impl Fn(usize) -> bool,
    ) -> Option<usize> {
        let weight = |(index, candidate): (usize, &Candidate)| {
            (candidate.usable && candidate.weight > 0 && is_eligible(index))
                .then_some(candidate.weight)
        };
        let weights: Vec<Option<i64>> = candidates.iter().enumerate().map(weight).collect();
        self.smooth.next(&weights)
    }

    /// Chooses the backend with the lowest load relative to its weight, breaking ties by round
    /// robin.
    fn choose_least_loaded(&mut self, candidates: &[Candidate]) -> Option<usize> {
        let usable = |candidate: &&Candidate| candidate.usable && candidate.weight > 0;
        let best = candidates
            .iter()
            .filter(usable)
            .min_by(|a, b| (i64::from(a.load) * b.weight).cmp(&(i64::from(b.load) * a.weight)))?;
        let is_tied = |index: usize| {
            i64::from(candidates[index].load) * best.weight
                == i64::from(best.load) * candidates[index].weight
        };
        self.choose_round_robin(candidates, is_tied)
    }
}

/// Samples two distinct backends at random and returns the one with the lower load relative to its
/// weight.
fn power_of_two_choices(candidates: &[Candidate], random: &mut Stream) -> Option<usize> {
    let usable = |index: &usize| candidates[*index].usable && candidates[*index].weight > 0;
    let mut remaining: Vec<usize> = (0..candidates.len()).filter(usable).collect();
    if remaining.is_empty() {
        return None;
    }
    let first = remaining.remove(random.below(remaining.len() as u64) as usize);
    if remaining.is_empty() {
        return Some(first);
    }
    let second = remaining.remove(random.below(remaining.len() as u64) as usize);
    let heavier = i64::from(candidates[first].load) * candidates[second].weight
        > i64::from(candidates[second].load) * candidates[first].weight;
    Some(if heavier { second } else { first })
}

/// Returns the maximum load per backend once the new request is counted, or `None` if there is no
/// bound.
///
/// This is HAProxy's `hash-balance-factor`, based on Mirrokni, Thorup and Zadimoghaddam
/// ("Consistent Hashing with Bounded Loads", SODA 2018).
pub(super) fn load_bound(balance_factor: u32, candidates: &[Candidate]) -> Option<u32> {
    let usable = candidates.iter().filter(|candidate| candidate.usable);
    let (count, load) = usable.fold((0u64, 0u64), |(count, load), candidate| {
        (count + 1, load + u64::from(candidate.load))
    });
    if balance_factor == 0 || count == 0 {
        return None;
    }
    u32::try_from(((load + 1) * u64::from(balance_factor)).div_ceil(count * 100)).ok()
}
