//! Compares the error rates of a run and its controls.

/// A difference is significant if chance causes it in fewer than one of this many runs.
const ODDS: f64 = 1e6;

/// How many requests were sent, and how many of them had a certain error.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Rate {
    pub(super) errors: usize,
    pub(super) requests: usize,
}

impl Rate {
    /// Returns true if this rate is significantly higher than `control`, by Fisher's exact test.
    pub(super) fn exceeds(self, control: Rate) -> bool {
        let own = [self.errors, self.requests - self.errors];
        let other = [control.errors, control.requests - control.errors];
        let swap = |[errors, successes]: [usize; 2]| [successes, errors];
        (1.0 + sum_tail(own, other)) * ODDS < sum_tail(swap(own), swap(other))
    }
}

/// Takes the rows of a contingency table. Returns the probability of all tables with the same sums
/// and a greater first cell, as a multiple of the probability of this table.
fn sum_tail([hits, misses]: [usize; 2], [other_hits, other_misses]: [usize; 2]) -> f64 {
    let mut term = 1.0;
    let mut sum = 0.0;
    for moved in 0..misses.min(other_hits) {
        term *= ((misses - moved) * (other_hits - moved)) as f64;
        term /= ((hits + moved + 1) * (other_misses + moved + 1)) as f64;
        sum += term;
    }
    sum
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_improbable_excess_of_errors_is_significant() {
        // There are 705,432 ways to choose 11 of 22 requests, and 2,704,156 for 12 of 24.
        for (own, control, expected) in [
            ([11, 11], [0, 11], false),
            ([12, 12], [0, 12], true),
            ([3, 50], [16, 2000], false),
            ([10, 50], [16, 2000], true),
            ([0, 5000], [5000, 5000], false),
            ([5000, 5000], [1, 5000], true),
            ([1, 1], [0, 0], false),
        ] {
            let rate = |[errors, requests]: [usize; 2]| Rate { errors, requests };
            assert_eq!(rate(own).exceeds(rate(control)), expected, "{own:?} {control:?}");
        }
    }
}
