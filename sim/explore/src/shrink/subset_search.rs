//! Searches bottom-up for a small subset of the operations that still fails, trying many seeds.
//!
//! Removing operations one at a time gets stuck. Each removal shifts the random values that senders
//! use later, so most candidates miss the violation by chance. Runs with few operations are short,
//! so hundreds can be tried instead. The number of operations that a bug needs is unknown, so the
//! search starts with a few runs of every subset size and then increases the number of runs.

use super::candidate::Candidate;
use super::pool::OperationPool;
use super::{CHUNKS_MAX, FEW_OPERATIONS, PlanList, Shrinker};

/// The numbers of operations to try, in ascending order.
const SUBSET_SIZES: [usize; 13] = [0, 1, 2, 3, 4, 5, 8, 16, 32, 64, 128, 256, 512];
/// Number of runs per subset size in the first round. The number triples in each later round.
const INITIAL_TRIALS: u64 = 9;
/// On average, each trial may use the total event limit divided by this value.
const EVENT_LIMIT_DIVISOR: u64 = 20_000;
/// Number of consecutive unsuccessful rounds after which the search ends.
pub(super) const ROUNDS: u32 = 4;
/// The round limit used when little further reduction is likely.
pub(super) const ROUNDS_SHORT: u32 = 2;
/// The result of removing large chunks is accepted only if at most this many operations remain.
const TOP_DOWN_OPERATIONS_MAX: usize = 16;

impl Shrinker<'_, '_> {
    /// Searches for failing runs with fewer operations, until about `rounds` consecutive rounds
    /// find none.
    pub(super) fn search_operation_subsets(&mut self, rounds: u32) {
        let first = self.operation_pool();
        let (mut round, mut first_round) = (0, 0);
        while !self.should_stop() {
            let max_rounds = match PlanList::Operations.len(&self.best) {
                ..=FEW_OPERATIONS => ROUNDS_SHORT,
                // Search longer, because this many operations would slow down every later pass.
                many if many > CHUNKS_MAX => rounds + 1,
                _ => rounds,
            };
            if round >= max_rounds {
                return;
            }
            // An accepted candidate may have dropped the operations that trigger the bug most
            // easily, so each cheap round is also tried once on the original pool.
            let is_due = round == first_round && round <= ROUNDS_SHORT;
            first_round += u32::from(is_due);
            let pool = self.operation_pool();
            let found = self.try_subset_sizes(&pool, round)
                || (is_due && pool.len() < first.len() && self.try_subset_sizes(&first, round))
                || (round > 0 && self.try_top_down_removal(round));
            if found {
                self.shorten_run();
                round = 0;
            } else {
                round += 1;
            }
        }
    }

    /// Removes large chunks of operations, which works for bugs that need the original seed.
    /// Returns true if only a few operations remain. Otherwise restores the previous plan, because
    /// samples from a partly reduced plan are less likely to fail.
    fn try_top_down_removal(&mut self, round: u32) -> bool {
        let (before, report) = (self.best.clone(), self.report.clone());
        self.minimise_operations(2 << round.min(3));
        let left = PlanList::Operations.len(&self.best);
        if left > TOP_DOWN_OPERATIONS_MAX && !self.should_stop() {
            (self.best, self.report, self.sent_at) = (before, report, None);
            return false;
        }
        left < PlanList::Operations.len(&before)
    }

    /// Tries each subset size in ascending order. Returns true if a smaller failing plan was found.
    fn try_subset_sizes(&mut self, pool: &OperationPool, round: u32) -> bool {
        self.current_pass = "operation subsets";
        let trials = INITIAL_TRIALS * 3_u64.pow(round);
        let events = trials * (self.limits.events / EVENT_LIMIT_DIVISOR);
        // In the expensive rounds, assume that the bug needs as many operations as the violation
        // mentions, up to three.
        let min_count = if round < ROUNDS_SHORT { 0 } else { pool.witness_count().min(3) };
        let current_count = pool.len().min(PlanList::Operations.len(&self.best));
        let mut counts = SUBSET_SIZES
            .into_iter()
            .filter(|count| *count >= min_count && count * 5 < current_count * 4);
        counts.any(|count| {
            let plans = pool.sample_plans(count, round).take(trials as usize);
            self.accept_first_failing(events, plans.map(Candidate::new))
        })
    }
}
