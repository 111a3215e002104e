//! Load balancing policies, which choose one of the usable backends for each request.

pub(super) mod hash;
pub(super) mod round_robin;
#[cfg(test)]
mod tests;

use super::config::{Bug, Config, Policy};
use hash::Ring;
use round_robin::{Fixed, Smooth, UNIT};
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
pub(super) struct Wanted {
    pub(super) key: u32,
    /// The id of the client that sent the request.
    pub(super) client: u32,
}

/// A balancing policy and its state.
#[derive(Debug)]
pub(super) struct Chooser {
    policy: Policy,
    weights: Vec<u32>,
    smooth: Smooth,
    fixed: Fixed,
    ring: Option<Ring>,
    /// The maximum load of a backend as a percentage of the mean load, or 0 for no bound.
    factor: u32,
    bug: Bug,
}

impl Chooser {
    /// Creates the configured policy for backends with the given names and weights.
    pub(super) fn new(config: &Config, names: &[String], weights: &[u32]) -> Chooser {
        let ring = config.policy == Policy::ConsistentHash;
        let units: Vec<i64> = weights.iter().map(|weight| i64::from(*weight) * UNIT).collect();
        Chooser {
            policy: config.policy,
            weights: weights.to_vec(),
            smooth: Smooth::new(&units),
            fixed: Fixed::new(weights),
            ring: ring.then(|| Ring::new(names, weights)),
            factor: config.hash_balance_factor,
            bug: config.bug,
        }
    }

    /// Chooses a backend for a request. Returns `None` if no suitable backend is usable.
    pub(super) fn choose(
        &mut self,
        all: &[Candidate],
        wanted: Wanted,
        random: &mut Stream,
    ) -> Option<usize> {
        let usable = |index: usize| all[index].usable;
        match self.policy {
            Policy::RoundRobin => self.round_robin(all, |_| true),
            Policy::StaticRoundRobin => self.fixed.next(usable),
            Policy::LeastConnections => self.least(all),
            Policy::PowerOfTwo => power_of_two(all, random),
            Policy::IpHash => {
                let octets = hash::octets(wanted.client);
                let found = hash::by_address(octets, &self.weights, usable);
                found.or_else(|| self.round_robin(all, |_| true))
            }
            Policy::ConsistentHash => {
                let ring = self.ring.as_ref().expect("this policy has a ring");
                let most = match self.bug {
                    Bug::IgnoresLoadBound => None,
                    _ => bound(self.factor, all),
                };
                let has_room = |index: usize| most.is_none_or(|most| all[index].load < most);
                ring.at(wanted.key, |index| usable(index) && has_room(index))
            }
            Policy::Shard => {
                let index = wanted.key as usize % all.len().max(1);
                usable(index).then_some(index)
            }
        }
    }

    /// Reduces a backend's round-robin weight after a failure.
    pub(super) fn failed(&mut self, index: usize, max_fails: u32) {
        self.smooth.failed(index, i64::from(self.weights[index]) * UNIT, max_fails);
    }

    fn round_robin(&mut self, all: &[Candidate], of: impl Fn(usize) -> bool) -> Option<usize> {
        let weight = |(index, one): (usize, &Candidate)| {
            (one.usable && one.weight > 0 && of(index)).then_some(one.weight)
        };
        let weights: Vec<Option<i64>> = all.iter().enumerate().map(weight).collect();
        self.smooth.next(&weights)
    }

    /// Chooses the backend with the lowest load relative to its weight, breaking ties by round
    /// robin.
    fn least(&mut self, all: &[Candidate]) -> Option<usize> {
        let usable = |one: &&Candidate| one.usable && one.weight > 0;
        let best = all
            .iter()
            .filter(usable)
            .min_by(|a, b| (i64::from(a.load) * b.weight).cmp(&(i64::from(b.load) * a.weight)))?;
        let as_good = |index: usize| {
            i64::from(all[index].load) * best.weight == i64::from(best.load) * all[index].weight
        };
        self.round_robin(all, as_good)
    }
}

/// Samples two distinct backends at random and returns the one with the lower load relative to its
/// weight.
fn power_of_two(all: &[Candidate], random: &mut Stream) -> Option<usize> {
    let usable = |index: &usize| all[*index].usable && all[*index].weight > 0;
    let mut left: Vec<usize> = (0..all.len()).filter(usable).collect();
    if left.is_empty() {
        return None;
    }
    let first = left.remove(random.below(left.len() as u64) as usize);
    if left.is_empty() {
        return Some(first);
    }
    let second = left.remove(random.below(left.len() as u64) as usize);
    let heavier = i64::from(all[first].load) * all[second].weight
        > i64::from(all[second].load) * all[first].weight;
    Some(if heavier { second } else { first })
}

/// Returns the maximum load per backend once the new request is counted, or `None` if there is no
/// bound.
///
/// This is HAProxy's `hash-balance-factor`, based on Mirrokni, Thorup and Zadimoghaddam
/// ("Consistent Hashing with Bounded Loads", SODA 2018).
pub(super) fn bound(factor: u32, all: &[Candidate]) -> Option<u32> {
    let usable = all.iter().filter(|one| one.usable);
    let (count, load) =
        usable.fold((0u64, 0u64), |(count, load), one| (count + 1, load + u64::from(one.load)));
    if factor == 0 || count == 0 {
        return None;
    }
    u32::try_from(((load + 1) * u64::from(factor)).div_ceil(count * 100)).ok()
}
