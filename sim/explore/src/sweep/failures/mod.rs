//! A sweep's `failures` subdirectory. It holds a repro of each failing run, and an index. The index
//! also counts traits (such as faults or log lines) of failing and passing runs.
//!
//! Invariant: the stored runs do not depend on the order in which runs end.

mod traits;

pub use traits::{CommonTrait, TraitCounts};

use super::{Finding, Task, Variant};
use crate::exec::threads::lock;
use crate::store::files;
use crate::store::repro::{Repro, StoredRepro};
use crate::{FinishedRun, RunVerdict};
use serde::{Deserialize, Serialize};
use squall_engine::digest::FixedHasher;
use squall_engine::sorted::{VecMap, VecSet};
use std::fs;
use std::hash::{Hash, Hasher};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

/// The name of the subdirectory.
pub const DIRECTORY: &str = "failures";
const INDEX_FILE: &str = "index.json";
/// The maximum number of runs to store for a group of (unexpected, expected) failures.
const STORED_MAX: (usize, usize) = (500, 10);
/// For Rust protocols, passing runs are counted only for this many seeds, to save time.
const COUNTED_SEEDS: u64 = 10_000;

/// The contents of the index file.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct FailureIndex {
    /// The path of the sweep's baseline.
    pub baseline: Option<String>,
    /// The variants of each group, by the group's file stem.
    pub variants: VecMap<String, Vec<Finding>>,
    /// The traits of the passing runs of each scenario.
    pub passes: VecMap<String, TraitCounts>,
    /// Sorted by key.
    groups: Vec<StoredGroup>,
}

/// Scenario, signature and cause.
type GroupKey = (String, String, Option<String>);

#[derive(Debug, Default, Serialize, Deserialize)]
struct StoredGroup {
    key: GroupKey,
    is_expected: bool,
    traits: TraitCounts,
    /// The runs with the lowest seeds, in order.
    runs: Vec<StoredFailure>,
}

/// A failing run whose repro is stored.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct StoredFailure {
    /// The run's seed.
    #[serde(with = "crate::store::decimal")]
    pub seed: u64,
    /// Distinguishes the runs that share a seed.
    #[serde(with = "crate::store::decimal")]
    hash: u64,
    /// The number of events.
    pub events: u64,
    /// The kinds of fault that were injected.
    pub faults: Vec<String>,
    /// The failure message.
    pub sentence: String,
}

impl StoredFailure {
    /// Returns the path of the repro in the sweep directory `dir`.
    #[must_use]
    pub fn path(&self, dir: &Path) -> PathBuf {
        dir.join(DIRECTORY).join(format!("{}-{:016x}.json", self.seed, self.hash))
    }
}

fn key_of(finding: &Finding) -> GroupKey {
    (finding.scenario.clone(), finding.signature.clone(), finding.cause.clone())
}

impl FailureIndex {
    /// Reads the index of the sweep directory `dir`. Returns an empty index if there is none.
    ///
    /// # Errors
    /// Returns a message if the index exists, but is unreadable or invalid.
    pub fn read(dir: &Path) -> Result<FailureIndex, String> {
        let path = dir.join(DIRECTORY).join(INDEX_FILE);
        if !path.exists() {
            return Ok(FailureIndex::default());
        }
        serde_json::from_str(&files::read(&path)?)
            .map_err(|error| format!("{}: not an index of failures: {error}", path.display()))
    }

    /// Returns a group's own finding, followed by its variants.
    pub fn with_variants<'a>(&'a self, group: &'a Finding) -> impl Iterator<Item = &'a Finding> {
        std::iter::once(group).chain(self.variants.get(&group.stem).into_iter().flatten())
    }

    fn parts(&self, group: &Finding) -> impl Iterator<Item = &StoredGroup> {
        let keys: Vec<GroupKey> = self.with_variants(group).map(key_of).collect();
        self.groups.iter().filter(move |stored| keys.contains(&stored.key))
    }

    /// Returns the stored runs whose signature and cause match `group` or one of its variants.
    pub fn failures(&self, group: &Finding) -> impl Iterator<Item = &StoredFailure> {
        self.parts(group).flat_map(|stored| &stored.runs)
    }

    /// Returns the traits that a group's failing runs share, or nothing if the runs are too few.
    #[must_use]
    pub fn common_traits(&self, group: &Finding) -> Vec<CommonTrait> {
        let mut failing = TraitCounts::default();
        self.parts(group).for_each(|stored| failing.merge(stored.traits.clone()));
        let cause = group.cause.as_deref().unwrap_or_default();
        self.passes
            .get(&group.scenario)
            .map(|passes| failing.compare(passes, cause, self.groups.len()))
            .unwrap_or_default()
    }
}

/// Writes the failures of a sweep while it runs. Methods return write errors as strings.
#[derive(Debug)]
pub struct FailureStore {
    dir: PathBuf,
    index: Mutex<FailureIndex>,
}

impl FailureStore {
    /// Starts an empty store in the sweep directory `dir`, and removes the repros that an earlier
    /// index lists.
    pub fn create(dir: &Path, baseline: Option<String>) -> Result<FailureStore, String> {
        let earlier = FailureIndex::read(dir).unwrap_or_default();
        for failure in earlier.groups.iter().flat_map(|group| &group.runs) {
            // The user may have moved the file.
            let _ = fs::remove_file(failure.path(dir));
        }
        let own = dir.join(DIRECTORY);
        fs::create_dir_all(&own).map_err(|error| files::format_write_error(&own, &error))?;
        let index = Mutex::new(FailureIndex { baseline, ..FailureIndex::default() });
        Ok(FailureStore { dir: dir.to_path_buf(), index })
    }

    /// Counts a run, and stores it if it has failed.
    pub fn add(
        &self,
        lanes: &[Variant<'_>],
        task: Task,
        run: &FinishedRun,
        sets: &[String],
    ) -> Result<(), String> {
        let variant = &lanes[task.lane];
        let has_programs = variant.planner.subject().starts_programs();
        let Some(finding) = Finding::from_run(&variant.called, run) else {
            if has_programs || task.number / (lanes.len() as u64) < COUNTED_SEEDS {
                let traits = TraitCounts::of_run(run, has_programs);
                lock(&self.index).passes.entry(variant.called.clone()).or_default().merge(traits);
            }
            return Ok(());
        };
        let (key, outcome) = (key_of(&finding), &run.report.outcome);
        let injected = outcome.strikes.iter().filter(|fault| fault.skipped.is_none());
        let faults: VecSet<String> = injected.map(|fault| fault.kind.clone()).collect();
        let mut hasher = FixedHasher::new();
        let identity = (&key, &finding.varied, &finding.sentence, outcome.digest.to_string());
        identity.hash(&mut hasher);
        let Finding { seed, events, sentence, signature, cause, judgement, .. } = finding;
        let (hash, faults) = (hasher.finish(), faults.into_iter().collect());
        let group = StoredGroup {
            key,
            is_expected: judgement == RunVerdict::AsExpected,
            traits: TraitCounts::of_run(run, has_programs),
            runs: vec![StoredFailure { seed, hash, events, faults, sentence }],
        };
        self.add_group(group, &|failure| {
            let (plan, origin) = (run.plan.clone(), variant.origin(seed, sets));
            let repro = Repro::from_violation(plan, origin, &signature, &failure.sentence);
            Some(StoredRepro { cause: cause.clone(), ..StoredRepro::new(repro, false) }.to_json())
        })
    }

    /// Merges the sweep directory `shard` into this store: adds its counts and copies its repros.
    pub fn add_shard(&self, shard: &Path) -> Result<(), String> {
        let FailureIndex { passes, groups, .. } = FailureIndex::read(shard)?;
        for (scenario, traits) in passes {
            lock(&self.index).passes.entry(scenario).or_default().merge(traits);
        }
        let read = |failure: &StoredFailure| files::read(&failure.path(shard)).ok();
        groups.into_iter().try_for_each(|group| self.add_group(group, &read))
    }

    fn add_group(
        &self,
        StoredGroup { key, is_expected, traits, runs }: StoredGroup,
        repro_text: &dyn Fn(&StoredFailure) -> Option<String>,
    ) -> Result<(), String> {
        let groups = &mut lock(&self.index).groups;
        let at = groups.binary_search_by(|group| group.key.cmp(&key)).unwrap_or_else(|at| {
            groups.insert(at, StoredGroup { key, is_expected, ..StoredGroup::default() });
            at
        });
        let (group, limit) =
            (&mut groups[at], if is_expected { STORED_MAX.1 } else { STORED_MAX.0 });
        group.traits.merge(traits);
        for failure in runs {
            if let Err(at) = group.runs.binary_search(&failure)
                && at < limit
                && let Some(text) = repro_text(&failure)
            {
                files::write(&failure.path(&self.dir), text)?;
                group.runs.insert(at, failure);
            }
        }
        for evicted in group.runs.drain(limit.min(group.runs.len())..) {
            let _ = fs::remove_file(evicted.path(&self.dir));
        }
        Ok(())
    }

    /// Writes the index, with the variants that shrinking has found so far.
    pub fn save(&self, variants: VecMap<String, Vec<Finding>>) -> Result<(), String> {
        let mut index = lock(&self.index);
        index.variants = variants;
        let text = serde_json::to_string(&*index).expect("the index is plain data");
        drop(index);
        files::write(&self.dir.join(DIRECTORY).join(INDEX_FILE), text)
    }
}
