//! Few operations, found from below: a handful of those that are listed, under many streams.
//!
//! Leaving operations out one by one gets stuck: each that goes shifts what its senders draw
//! later, and most candidates fail by chance. A run with a handful of operations is so short that
//! hundreds can be tried. How many operations a bug needs is not known, so every number gets a few
//! runs before any gets many.

use super::candidate::Candidate;
use super::pool::Pool;
use super::{FEW, List, PIECES, Shrinking};

/// How many operations are tried, from below.
const LADDER: [usize; 13] = [0, 1, 2, 3, 4, 5, 8, 16, 32, 64, 128, 256, 512];
/// How many runs each of these numbers gets in the first round. Each round triples that.
const TRIALS: u64 = 9;
/// Which part of all events each of those runs may take, on average.
const PART: u64 = 20_000;
/// After how many rounds without success the search ends.
pub(super) const ROUNDS: u32 = 4;
/// The same where there is little left to find.
pub(super) const ROUNDS_SHORT: u32 = 2;
/// How many operations are a handful.
const HANDFUL: usize = 16;

impl Shrinking<'_, '_> {
    /// Looks for runs with fewer operations, until so many rounds in a row have found none.
    pub(super) fn few_operations(&mut self, rounds: u32) {
        let first = self.pool();
        let (mut round, mut first_round) = (0, 0);
        while !self.is_spent() {
            let patience = match List::Operations.len(&self.best) {
                ..=FEW => ROUNDS_SHORT,
                // With so many, every later step would be slow.
                many if many > PIECES => rounds + 1,
                _ => rounds,
            };
            if round >= patience {
                return;
            }
            // A lucky run may have lost the operations with which the bug shows most easily, so
            // the first pool gets each of the cheaper rounds too, once.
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

    /// Leaves out large pieces, which finds what needs its own seed. Whether that left a handful.
    /// If not, all are put back: what only just fails is a poor pool to choose from.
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

    /// Goes up the ladder once. Whether a run was found.
    fn climb(&mut self, pool: &Pool, round: u32) -> bool {
        self.what = "few operations";
        let trials = TRIALS * 3_u64.pow(round);
        let events = trials * (self.effort.events / PART);
        // The costly rounds believe a violation that speaks of several operations.
        let least = if round < ROUNDS_SHORT { 0 } else { pool.told().min(3) };
        let now = pool.len().min(List::Operations.len(&self.best));
        let mut counts = LADDER.into_iter().filter(|count| *count >= least && count * 5 < now * 4);
        counts.any(|count| {
            let plans = pool.plans(count, round).take(trials as usize);
            self.take_first(events, plans.map(Candidate::new))
        })
    }
}
