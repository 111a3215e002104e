//! Estimates the size of an exhaustive search from random paths through its tree (Knuth,
//! "Estimating the efficiency of backtrack programs", 1975).

use super::choices::Choice;
use super::tree::{Node, Tree};
use crate::Executor;
use crate::sweep::{SweepEnvironment, SweepError, Variant};
use squall_engine::stream::{Stream, StreamKind};

/// The largest number of paths in an estimate.
const PATHS_MAX: u64 = 400;
/// An estimate takes fewer paths if their base runs would have more events than this in total.
const EVENTS_MAX: u64 = 400_000;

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
    let mut executor = Executor::untimed(variant.planner.subject(), host.watchdog(0));
    let tree = Tree::new(variant, seed, &mut executor)?;
    let paths = (EVENTS_MAX / tree.root.run.report.outcome.events.max(1)).clamp(8, PATHS_MAX);
    let random = Stream::named(seed, StreamKind::Chaos, "exhaustive");
    let mut sampler = Sampler { tree: &tree, executor, random, bound };
    let mut sum: u128 = 0;
    for _ in 0..paths {
        sum += u128::from(sampler.count_from(&tree.root)?);
    }
    Ok(u64::try_from(sum / u128::from(paths)).expect("a mean is at most the largest value"))
}

struct Sampler<'a, 'e> {
    tree: &'a Tree,
    executor: Executor<'e>,
    random: Stream,
    bound: u32,
}

impl Sampler<'_, '_> {
    /// Estimates the number of runs at and below `node`.
    fn count_from(&mut self, node: &Node) -> Result<u64, SweepError> {
        let own = u64::from(node.excluded.is_none());
        if node.deviations == self.bound {
            return Ok(own);
        }
        Ok(self.count_choices(node, &self.tree.choices_after(node))?.saturating_add(own))
    }

    /// Follows one of `choices` at random, and takes it to be typical of the others.
    fn count_choices(&mut self, parent: &Node, choices: &[Choice]) -> Result<u64, SweepError> {
        if choices.is_empty() {
            return Ok(0);
        }
        let choice = &choices[self.random.below(choices.len() as u64) as usize];
        if parent.deviations + choice.weight > self.bound {
            return Ok(0);
        }
        let child = Tree::child(&mut self.executor, parent, choice, self.bound)?;
        let delays = self.count_choices(parent, &self.tree.delays(choice, parent, &child))?;
        Ok(self.count_from(&child)?.saturating_add(delays).saturating_mul(choices.len() as u64))
    }
}
