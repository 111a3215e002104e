//! Many runs on several threads: which there are, and what came of them.
//!
//! The invariant: a run and its number decide what is run; how many threads there are, and which
//! of them is first, decides nothing. Memory grows with what was found, not with the runs.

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

/// One scenario of a sweep, or one cell of its grid.
pub struct Lane<'a> {
    /// What the user calls the scenario.
    pub called: String,
    /// The keys that the grid has set, with their values.
    pub cell: Vec<(String, String)>,
    /// Plans for it.
    pub planner: Planner<'a>,
}

impl Lane<'_> {
    /// Where the plan of a seed of it comes from; `sets` is what the user has set.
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
