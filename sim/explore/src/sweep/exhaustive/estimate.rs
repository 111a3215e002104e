//! Estimates the size of an exhaustive search from random paths through its tree (Knuth,
//! "Estimating the efficiency of backtrack programs", 1975).

use super::ExhaustiveOptions;
use super::tree::{Node, Tree};
use crate::Executor;
use crate::sweep::{SweepEnvironment, SweepError, Variant};
use squall_engine::stream::{Stream, StreamKind};
use std::time::Duration;

/// The largest number of paths in an estimate.
const PATHS_MAX: u64 = 400;
/// An estimate takes fewer paths if their base runs would have more events than this in total.
const EVENTS_MAX: u64 = 400_000;
/// An estimate takes no further path after this time. Its value decides nothing.
const TIME_MAX: Duration = Duration::from_secs(2);

/// Estimates how many runs differ from the base run of `seed` by at most `bound` deviations.
///
/// # Errors
/// Returns an error if the scenario cannot be searched exhaustively.
pub fn estimate_exhaustive_runs(
    variant: &Variant<'_>,
    seed: u64,
    bound: u32,
    host: &dyn SweepEnvironment,
) -> Result<u64, SweepError> {
    estimate_search_runs(variant, seed, &ExhaustiveOptions::new(bound), host)
}

/// Like [`estimate_exhaustive_runs`], for [`search_exhaustively`](super::search_exhaustively).
///
/// # Errors
/// Returns an error if the scenario cannot be searched exhaustively.
pub fn estimate_search_runs(
    variant: &Variant<'_>,
    seed: u64,
    options: &ExhaustiveOptions,
    host: &dyn SweepEnvironment,
) -> Result<u64, SweepError> {
    let bound = options.bound;
    let mut executor = Executor::untimed(variant.planner.subject(), host.watchdog(0));
    let tree = Tree::new((variant, seed), (options, bound), &mut executor)?;
    if let Some(crashes) = tree.crashes_after(&tree.root).filter(|_| bound == 1) {
        return Ok(1 + crashes.choices.len() as u64);
    }
    let paths = (EVENTS_MAX / tree.root.run.report.outcome.events.max(1)).clamp(8, PATHS_MAX);
    let random = Stream::named(seed, StreamKind::Chaos, "exhaustive");
    let mut sampler = Sampler { tree: &tree, executor, random, bound };
    let deadline = host.clock() + TIME_MAX;
    let (mut sum, mut sampled) = (0_u128, 0);
    while sampled == 0 || (sampled < paths && host.clock() < deadline && !host.enough()) {
        sum += u128::from(sampler.count_from(&tree.root)?);
        sampled += 1;
    }
    Ok(u64::try_from(sum / u128::from(sampled)).expect("a mean is at most the largest value"))
}

struct Sampler<'a, 'e> {
    tree: &'a Tree,
    executor: Executor<'e>,
    random: Stream,
    bound: u32,
}

impl Sampler<'_, '_> {
    /// Estimates the number of runs at and below `node`. Follows one choice at random, and takes it
    /// to be typical of the others.
    fn count_from(&mut self, node: &Node) -> Result<u64, SweepError> {
        let own = u64::from(node.excluded.is_none());
        let choices = self.tree.choices_after(node, self.bound);
        if choices.is_empty() {
            return Ok(own);
        }
        let choice = &choices[self.random.below(choices.len() as u64) as usize];
        let child = self.tree.child(&mut self.executor, node, choice, self.bound)?;
        Ok(self.count_from(&child)?.saturating_mul(choices.len() as u64).saturating_add(own))
    }
}
