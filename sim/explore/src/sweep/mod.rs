//! Sweeps: executes many runs on several threads and collects their results.
//!
//! Invariant: a run's index determines its plan, regardless of the number of threads or their
//! scheduling. Memory grows with the number of findings, not with the number of runs.

mod baseline;
mod exhaustive;
#[doc(hidden)]
pub mod failures;
mod file_stem;
mod findings;
mod output_dir;
mod sample;
mod space;
mod split;
mod strategy;
mod substitution;
mod summary;
mod validate;
mod variants;
mod workers;

pub use baseline::{KnownFailures, KnownGroup};
pub use exhaustive::{
    BOUND_MAX, ExhaustiveOptions, estimate_exhaustive_runs, estimate_search_runs,
    search_exhaustively, sweep_exhaustively,
};
pub use findings::{Finding, Findings, Sample, ShrinkSummary};
pub use output_dir::{
    EARLIER_SUFFIX, OutputDir, OutputDirError, RecoveredSweep, StoredSweep, read_output_dir,
    read_summary,
};
pub use space::{RunSpace, Shard, Task};
pub use split::{
    FailureGroup, MergedGroups, ShrinkOptions, SplitGroups, shrink_and_merge, shrink_and_split,
    shrink_and_split_with_obstacles,
};
pub use strategy::{CrashPointResult, CrashPoints, RunFeedback, Strategy, StrategyKind};
pub use summary::{SUMMARY_VERSION, Summary, SweepParams, SweepStatus, VariantSummary};
pub use workers::{Progress, Sweep, SweepEnvironment, SweepError, sweep};

#[doc(hidden)]
pub use crate::compat::sweep::*;

#[cfg(test)]
pub(crate) use findings::tests::example_plan;
pub(crate) use strategy::run_for_strategy;

use crate::store::repro::Origin;
use squall_engine::subject::Planner;

/// A scenario of a sweep, or a single cell of the scenario's grid.
pub struct Variant<'a> {
    /// The scenario name as given by the user.
    pub called: String,
    /// The keys and values of the grid cell.
    pub cell: Vec<(String, String)>,
    /// The planner that generates this variant's plans.
    pub planner: Planner<'a>,
}

impl Variant<'_> {
    /// Returns the origin of this variant's plan for `seed`. `sets` holds the user's `key=value`
    /// overrides.
    #[must_use]
    pub fn origin(&self, seed: u64, sets: &[String]) -> Origin {
        let cell = self.cell.iter().map(|(key, value)| format!("{key}={value}"));
        Origin {
            scenario: self.called.clone(),
            seed: seed.to_string(),
            sets: sets.iter().cloned().chain(cell).collect(),
            text: self.planner.document().text().to_string(),
        }
    }
}
