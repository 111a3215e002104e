//! Searches bottom-up for a small subset of the operations that still fails, trying many seeds.
//!
//! Removing operations one at a time gets stuck: each removal shifts the random values that senders
//! use later, so most candidates miss the violation by chance. Runs with few operations are short
//! enough to try hundreds. The number of operations that a bug needs is unknown, so every subset
//! size gets a few runs before any size gets many.

use super::candidate::Candidate;
use super::pool::Pool;
use super::{FEW, List, PIECES, Shrinking};

/// The numbers of operations to try, in ascending order.
const LADDER: [usize; 13] = [0, 1, 2, 3, 4, 5, 8, 16, 32, 64, 128, 256, 512];
/// Number of runs per subset size in the first round. The number triples in each later round.
const TRIALS: u64 = 9;
/// On average, each trial may use the total event limit divided by this value.
const PART: u64 = 20_000;
/// Number of consecutive unsuccessful rounds after which the search ends.
pub(super) const ROUNDS: u32 = 4;
/// The round limit used when little further reduction is likely.
pub(super) const ROUNDS_SHORT: u32 = 2;
/// Maximum number of remaining operations for a top-down removal to be accepted.
const HANDFUL: usize = 16;

impl Shrinking<'_, '_> {
    /// Searches for failing runs with fewer operations, until about `rounds` consecutive rounds
    /// find none.
    pub(super) fn few_operations(&mut self, rounds: u32) {
        let first = self.pool();
        let (mut round, mut first_round) = (0, 0);
        while !self.is_spent() {
            let patience = match List::Operations.len(&self.best) {
                ..=FEW => ROUNDS_SHORT,
                // Search longer, because this many operations would slow down every later pass.
                many if many > PIECES => rounds + 1,
                _ => rounds,
            };
            if round >= patience {
                return;
            }
            // An accepted candidate may have dropped the operations that trigger the bug most
            // easily, so each cheap round is also tried once on the original pool.
            let is_due = round == first_round && round <= ROUNDS_SHORT;
            first_round += u32::from(is_due);
            let pool = self.pool();
            let found = self.climb(&pool, round)
                || (is_due && pool.len() < first.len() && self.climb(&first, round))
                || (round > 0 && self.descend(round));
            if found {
                self.shorten();
                round = 0;
            } else {
                round += 1;
            }
        }
    }

    /// Removes large chunks of operations, which works for bugs that need the original seed.
    /// Returns true if the count dropped to a small number. If many operations remain, restores the
    /// previous plan, because a plan that barely fails is a poor pool to sample from.
    fn descend(&mut self, round: u32) -> bool {
        let (before, report) = (self.best.clone(), self.report.clone());
        self.fewer_operations(2 << round.min(3));
        let left = List::Operations.len(&self.best);
        if left > HANDFUL && !self.is_spent() {
            (self.best, self.report, self.sent_at) = (before, report, None);
            return false;
        }
        left < List::Operations.len(&before)
    }

    /// Tries each subset size in ascending order. Returns true if a smaller failing plan was found.
    fn climb(&mut self, pool: &Pool, round: u32) -> bool {
        self.what = "operation subsets";
        let trials = TRIALS * 3_u64.pow(round);
        let events = trials * (self.effort.events / PART);
        // In the expensive rounds, assume that the bug needs as many operations as the violation
        // mentions, up to three.
        let least = if round < ROUNDS_SHORT { 0 } else { pool.told().min(3) };
        let now = pool.len().min(List::Operations.len(&self.best));
        let mut counts = LADDER.into_iter().filter(|count| *count >= least && count * 5 < now * 4);
        counts.any(|count| {
            let plans = pool.plans(count, round).take(trials as usize);
            self.take_first(events, plans.map(Candidate::new))
        })
    }
}
