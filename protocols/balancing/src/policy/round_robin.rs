//! Smooth weighted round robin, as implemented in Nginx's `ngx_http_upstream_round_robin.c`.
//!
//! Invariant: while all backends are usable and none fails, the current weights sum to zero after
//! every choice.

/// The fixed-point scale of weights, which allows fractional weights during slow start.
pub(crate) const WEIGHT_SCALE: i64 = 100;

/// The current and effective weight of each backend in smooth weighted round robin.
#[derive(Clone, Debug)]
pub(crate) struct SmoothRoundRobin {
    current: Vec<i64>,
    effective: Vec<i64>,
}

impl SmoothRoundRobin {
    /// Creates the state for backends with the given weights, in hundredths.
    pub(crate) fn new(weights: &[i64]) -> SmoothRoundRobin {
        SmoothRoundRobin { current: vec![0; weights.len()], effective: weights.to_vec() }
    }

    /// Chooses the next backend, skipping entries whose weight is `None`. Each call restores one
    /// unit of weight to backends that failed.
    pub(crate) fn next(&mut self, weights: &[Option<i64>]) -> Option<usize> {
        let mut total = 0;
        let mut best: Option<usize> = None;
        for (index, weight) in weights.iter().enumerate() {
            let Some(weight) = weight else { continue };
            let effective = &mut self.effective[index];
            *effective = (*effective).min(*weight);
            self.current[index] += *effective;
            total += *effective;
            *effective = (*effective + WEIGHT_SCALE).min(*weight);
            if best.is_none_or(|best| self.current[index] > self.current[best]) {
                best = Some(index);
            }
        }
        let best = best?;
        self.current[best] -= total;
        Some(best)
    }

    /// Reduces a backend's effective weight by `weight / max_fails`.
    pub(crate) fn record_failure(&mut self, index: usize, weight: i64, max_fails: u32) {
        if max_fails > 0 {
            let lost = weight / i64::from(max_fails);
            self.effective[index] = (self.effective[index] - lost).max(0);
        }
    }
}

/// Weighted round robin over a precomputed order of backends.
#[derive(Clone, Debug)]
pub(crate) struct StaticRoundRobin {
    order: Vec<usize>,
    next: usize,
}

impl StaticRoundRobin {
    pub(crate) fn new(weights: &[u32]) -> StaticRoundRobin {
        let max_weight = weights.iter().max().copied().unwrap_or(0);
        let round = |turn: u32| {
            let has = move |(_, weight): &(usize, &u32)| **weight > turn;
            weights.iter().enumerate().filter(has).map(|(index, _)| index)
        };
        StaticRoundRobin { order: (0..max_weight).flat_map(round).collect(), next: 0 }
    }

    /// Returns the next usable backend in the order.
    pub(crate) fn next(&mut self, usable: impl Fn(usize) -> bool) -> Option<usize> {
        for _ in 0..self.order.len() {
            let index = self.order[self.next];
            self.next = (self.next + 1) % self.order.len();
            if usable(index) {
                return Some(index);
            }
        }
        None
    }
}
