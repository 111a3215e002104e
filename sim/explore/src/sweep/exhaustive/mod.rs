//! Bounded exhaustive search: tries every run that differs from a base run by at most a given
//! number of deviations, fewest first.
//!
//! The runs with one number of deviations are a level. Each level is a depth-first walk, which is
//! divided among shards and threads by the first deviation. No run is pruned, except that
//! `crashes.rs` skips the duplicate crash states of real programs.
//!
//! Invariant: results are added in the order of the walk, whichever thread finishes first.

mod choices;
mod crashes;
mod deviation;
mod estimate;
mod results;
mod tree;

pub(super) use crashes::{FAULT_NAME, first_attempts};
pub(super) use deviation::Deviation;
pub use estimate::{estimate_exhaustive_runs, estimate_search_runs};

use super::{CrashPointResult, Progress, Sweep, SweepEnvironment, SweepError, Task};
use crate::exec::threads::{lock, run_on_threads};
use crate::exec::watchdog::Watchdog;
use crate::{CrashCounts, Executor, RunHandles};
use choices::Choice;
use results::{Batch, Results};
use squall_engine::stream::philox_hash;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use tree::{Node, Tree, Walker};

/// The largest bound of an exhaustive search.
pub const BOUND_MAX: u32 = 16;

/// The settings of an exhaustive search.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ExhaustiveOptions {
    /// The largest number of deviations in a run.
    pub bound: u32,
    /// If set, the only deviations are crashes of these nodes.
    pub crash_nodes: Option<Vec<String>>,
    /// The maximum number of power-loss outcomes to try at one crash point of a real program.
    pub crash_states: u32,
    /// Whether to try duplicate crash states. A state is a duplicate if an earlier state has the
    /// same disk and the same acknowledged operations.
    pub keeps_duplicates: bool,
    /// Whether a fault point, another small random choice and a late timer are deviations too.
    pub node_deviations: bool,
}

impl ExhaustiveOptions {
    /// Returns the default settings for a bound.
    #[must_use]
    pub fn new(bound: u32) -> ExhaustiveOptions {
        let (keeps_duplicates, node_deviations) = (false, false);
        Self { bound, crash_nodes: None, crash_states: 64, keeps_duplicates, node_deviations }
    }
}

/// Searches around the base run of each seed in `seeds`, which replaces the seeds of `sweep`. The
/// search of a variant ends after the first level with a violation that is not in the baseline.
/// [`Tally::bounded`](crate::Tally::bounded) has what was covered.
///
/// # Errors
/// Returns an error if the bound exceeds [`BOUND_MAX`], a scenario cannot be searched exhaustively,
/// the protocol is not deterministic, or a finding cannot be stored.
pub fn sweep_exhaustively(
    sweep: &Sweep<'_>,
    seeds: impl Iterator<Item = u64> + Clone,
    bound: u32,
    host: &dyn SweepEnvironment,
    on_progress: &mut dyn FnMut(&dyn Fn() -> Progress),
) -> Result<Progress, SweepError> {
    let options = ExhaustiveOptions::new(bound);
    Ok(search_exhaustively(sweep, seeds, &options, host, on_progress)?.0)
}

/// Like [`sweep_exhaustively`], but takes `options`. If `options.crash_nodes` is set, this also
/// returns the worst result at each crash point of a base run, even if the base run fails.
///
/// # Errors
/// See [`sweep_exhaustively`].
pub fn search_exhaustively(
    sweep: &Sweep<'_>,
    seeds: impl Iterator<Item = u64> + Clone,
    options: &ExhaustiveOptions,
    host: &dyn SweepEnvironment,
    on_progress: &mut dyn FnMut(&dyn Fn() -> Progress),
) -> Result<(Progress, Vec<CrashPointResult>), SweepError> {
    let bound = options.bound;
    if bound > BOUND_MAX {
        return Err(SweepError::Words(format!("the bound must be at most {BOUND_MAX}")));
    }
    let watchdogs = (0..sweep.jobs.max(1)).map(|thread| Mutex::new(host.watchdog(thread)));
    let search = Search {
        sweep,
        options,
        host,
        watchdogs: watchdogs.collect(),
        results: Mutex::new(Results::new(sweep, options)),
        runs: AtomicU64::new(0),
        stop: AtomicBool::new(false),
    };
    'search: for level in 0..=bound {
        for lane in 0..sweep.lanes.len() {
            let lists_points = search.lists_points(level);
            if lock(&search.results).coverage(lane).found_violation && !lists_points {
                continue;
            }
            for seed in seeds.clone() {
                if !search.search_level(Level { lane, seed, deviations: level }, on_progress)? {
                    break 'search;
                }
            }
            lock(&search.results).coverage(lane).complete_below = level + 1;
        }
    }
    let mut results = lock(&search.results);
    let mut points = std::mem::take(&mut results.points);
    crashes::merge_by_step(&mut points, options.crash_nodes.as_deref().unwrap_or_default());
    Ok((results.progress(), points))
}

/// The runs with one number of deviations from one base run.
#[derive(Clone, Copy, Debug)]
struct Level {
    lane: usize,
    seed: u64,
    deviations: u32,
}

struct Search<'a> {
    sweep: &'a Sweep<'a>,
    options: &'a ExhaustiveOptions,
    host: &'a dyn SweepEnvironment,
    watchdogs: Vec<Mutex<Watchdog>>,
    results: Mutex<Results>,
    /// Number of runs so far, including those that are not yet in `results`.
    runs: AtomicU64,
    stop: AtomicBool,
}

impl Search<'_> {
    fn should_stop(&self) -> bool {
        self.stop.load(Ordering::Relaxed) || self.host.enough()
    }

    /// Returns true if runs with this many deviations go into the table of crash points.
    fn lists_points(&self, deviations: u32) -> bool {
        deviations == 1 && self.options.crash_nodes.is_some()
    }

    /// Runs this shard's part of a level. Returns false if that was stopped early.
    fn search_level(
        &self,
        level: Level,
        on_progress: &mut dyn FnMut(&dyn Fn() -> Progress),
    ) -> Result<bool, SweepError> {
        if self.should_stop() {
            return Ok(false);
        }
        let variant = &self.sweep.lanes[level.lane];
        let (base, settings) = ((variant, level.seed), (self.options, level.deviations));
        let tree = self
            .with_executor(level, 0, &RunHandles::default(), |it| Tree::new(base, settings, it))?;
        // `None` stands for the base run.
        let mut parts: Vec<Option<Choice>> = match level.deviations {
            0 => vec![None],
            bound => tree.choices_after(&tree.root, bound).into_iter().map(Some).collect(),
        };
        let shard = self.sweep.space.shard;
        let mut index = 0;
        parts.retain(|_| {
            index += 1;
            // Hashed, because the kinds of deviation repeat in a cycle and differ in cost.
            let [hash, ..] = philox_hash([index, 0, 0, 0], level.seed);
            u64::from(hash) % shard.count() == shard.index() - 1
        });

        lock(&self.results).begin_level(level, &tree);
        let next = AtomicUsize::new(0);
        let work = |thread: usize| {
            let handles = RunHandles::with_new_cache();
            while !self.should_stop() {
                let index = next.fetch_add(1, Ordering::Relaxed);
                let Some(part) = parts.get(index) else { break };
                let batch = self.run_part(level, &tree, part.as_ref(), thread, &handles);
                if lock(&self.results).add(index, batch, self.sweep, self.host) {
                    self.stop.store(true, Ordering::Relaxed);
                }
            }
        };
        let progress = || Progress {
            runs: self.runs.load(Ordering::Relaxed),
            ..lock(&self.results).progress()
        };
        run_on_threads(self.watchdogs.len(), &work, &mut || on_progress(&progress));
        on_progress(&progress);
        Ok(lock(&self.results).end_level()? == parts.len())
    }

    /// Runs the part of a level that begins with the deviation `first`.
    fn run_part(
        &self,
        level: Level,
        tree: &Tree,
        first: Option<&Choice>,
        thread: usize,
        handles: &RunHandles,
    ) -> Batch {
        let variant = &self.sweep.lanes[level.lane];
        let mut batch = Batch::new(level, variant);
        let mut crash_counts = CrashCounts::default();
        let mut visit = |node: &Node| {
            batch.add(node, variant);
            if self.lists_points(level.deviations) {
                batch.point = first.and_then(|choice| results::crash_point_result(choice, node));
            }
            if node.excluded.is_none() {
                let number = self.runs.fetch_add(1, Ordering::Relaxed);
                self.host.ended(Task { number, lane: level.lane, seed: level.seed }, &node.run);
            }
        };
        let is_complete = match first {
            None => {
                visit(&tree.root);
                Ok(true)
            }
            Some(first) => self.with_executor(level, thread, handles, |executor| {
                let (level, should_stop) = (level.deviations, &|| self.should_stop());
                let mut walker =
                    Walker { executor, level, should_stop, visit: &mut visit, crash_counts };
                let is_complete = tree.walk(&mut walker, &tree.root, first);
                crash_counts = walker.crash_counts;
                is_complete
            }),
        };
        (batch.is_complete, batch.recovery) = (is_complete, crash_counts);
        batch
    }

    fn with_executor<T>(
        &self,
        level: Level,
        thread: usize,
        handles: &RunHandles,
        action: impl FnOnce(&mut Executor<'_>) -> T,
    ) -> T {
        let subject = self.sweep.lanes[level.lane].planner.subject();
        let (clock, mut watchdog) = (|| self.host.clock(), lock(&self.watchdogs[thread]));
        let handles = handles.clone().with_coverage(self.host.code_coverage());
        action(&mut Executor::new(subject, &clock, &mut *watchdog).with_handles(&handles))
    }
}
