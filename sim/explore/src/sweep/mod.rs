//! Sweeps: executes many runs on several threads and collects their results.
//!
//! Invariant: a run's index determines its plan, regardless of the number of threads or their
//! scheduling. Memory grows with the number of findings, not with the number of runs.

mod divide;
mod findings;
mod folder;
mod known;
mod sample;
mod space;
mod strategy;
mod summary;
mod validate;
mod workers;

pub use divide::{Divided, Kept, Shrinker, divide};
pub use findings::{Finding, Findings, Sample, Smaller};
pub use folder::{EARLIER, Folder, FolderError, Leftovers, Remains, read_folder};
pub use known::{Known, KnownGroup};
pub use space::{Shard, Space, Task};
pub use strategy::{CrashPoints, Kind, Lesson, Point, Strategy};
pub use summary::{LaneSummary, SUMMARY_VERSION, State, Summary, Swept};
pub use workers::{Outside, Progress, Sweep, SweepError, sweep};

#[cfg(test)]
pub(crate) use findings::tests::example_plan;
pub(crate) use strategy::States;

use crate::repro::Origin;
use squall_engine::subject::Planner;

/// A scenario of a sweep, or a single cell of the scenario's grid.
pub struct Lane<'a> {
    /// The scenario name as given by the user.
    pub called: String,
    /// The keys and values of the grid cell.
    pub cell: Vec<(String, String)>,
    /// The planner that generates this variant's plans.
    pub planner: Planner<'a>,
}

impl Lane<'_> {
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
