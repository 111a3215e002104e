//! The file in which an output directory remembers what tests have tried.

use crate::host::exit::CliError;
use serde::{Deserialize, Serialize};
use squall_config::programs::build::{ReadFiles, remove_incidentals};
use squall_engine::digest::FixedHasher;
use squall_engine::plan::Plan;
use squall_experiments::History;
use squall_explore::sweep::{OutputDir, OutputDirError, Shard};
use squall_explore::{FinishedRun, files};
use std::collections::BTreeMap;
use std::hash::Hasher;
use std::path::Path;

const FILE: &str = "tried.json";
const VERSION: u32 = 1;

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct TriedFile {
    version: u32,
    /// By the name of the scenario.
    pub(super) scenarios: BTreeMap<String, Tried>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Tried {
    pub(super) experiments: History,
    pub(super) seeds: SeedHistory,
    /// What the programs have read in the runs that count. Older files lack this.
    pub(super) files: Option<ReadFiles>,
}

impl Tried {
    /// Starts the count again, unless all files that the programs have read are the same.
    pub(super) fn check_files(&mut self) {
        ReadFiles::start_recording();
        if !self.files.as_ref().is_some_and(ReadFiles::resume) {
            self.experiments.forget_build();
            self.seeds.programs.clear();
        }
    }
}

impl TriedFile {
    pub(super) fn read(dir: &Path) -> Result<TriedFile, CliError> {
        let path = dir.join(FILE);
        if !path.exists() {
            return Ok(TriedFile { version: VERSION, scenarios: BTreeMap::new() });
        }
        let invalid = |problem: String| {
            CliError::Usage(format!("{}: {problem}; remove it to start again", path.display()))
        };
        let file: TriedFile =
            serde_json::from_str(&files::read(&path).map_err(CliError::Usage)?)
                .map_err(|error| invalid(format!("expected what earlier tests tried: {error}")))?;
        if file.version != VERSION {
            return Err(invalid(format!("expected version {VERSION}, found {}", file.version)));
        }
        Ok(file)
    }

    pub(super) fn write(&self, dir: &OutputDir) -> Result<(), OutputDirError> {
        let text = serde_json::to_string(self).expect("the history is plain data");
        dir.write(FILE, text.as_bytes())
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct SeedHistory {
    /// A hash of the programs and settings.
    programs: String,
    /// The seeds below this one belong to earlier tests, or to their other shards.
    next: u64,
    /// How many seeds have run with these programs.
    pub(super) count: u64,
    /// One seed for each symptom.
    failures: BTreeMap<String, u64>,
}

/// The ordinary seeds of a test: those that have failed, and then new ones.
pub(in crate::commands::sweep) struct SeedQueue {
    pub(super) history: SeedHistory,
    shard: Shard,
    /// The new seeds that have started, and whether each has ended.
    started: BTreeMap<u64, bool>,
    repetitions: Vec<u64>,
}

impl SeedQueue {
    /// `plan` is that of any fixed seed, and identifies the programs.
    pub(super) fn new(mut history: SeedHistory, mut plan: Plan, shard: Shard) -> SeedQueue {
        remove_incidentals(&mut plan);
        let mut hasher = FixedHasher::new();
        hasher.write(serde_json::json!([plan, env!("CARGO_PKG_VERSION")]).to_string().as_bytes());
        let programs = format!("{:016x}", hasher.finish());
        if history.programs != programs {
            history.programs = programs;
            history.count = 0;
        }
        let mut repetitions = Vec::from_iter(history.failures.values().copied());
        repetitions.sort_unstable_by(|one, other| other.cmp(one));
        repetitions.dedup();
        SeedQueue { started: BTreeMap::new(), history, shard, repetitions }
    }

    /// Returns the history with which the next test begins at the first seed that has not ended.
    pub(super) fn to_stored(&self) -> SeedHistory {
        let mut history = self.history.clone();
        for (seed, has_ended) in self.started.iter().skip_while(|(_, has_ended)| **has_ended) {
            history.next = history.next.min(*seed);
            history.count -= u64::from(*has_ended);
        }
        history
    }

    pub(in crate::commands::sweep) fn has_repetitions(&self) -> bool {
        !self.repetitions.is_empty()
    }

    pub(in crate::commands::sweep) fn start_next(&mut self) -> u64 {
        if let Some(seed) = self.repetitions.pop() {
            return seed;
        }
        let (next, count) = (self.history.next, self.shard.count());
        let mut seed = (next - next % count).saturating_add(self.shard.index() - 1);
        if seed < next {
            seed = seed.saturating_add(count);
        }
        self.history.next = seed.saturating_add(1);
        self.started.insert(seed, false);
        seed
    }

    pub(in crate::commands::sweep) fn record(&mut self, seed: u64, run: &FinishedRun) {
        if self.started.get(&seed) == Some(&false) {
            self.started.insert(seed, true);
            self.history.count = self.history.count.saturating_add(1);
        }
        self.history.failures.retain(|_, failed| *failed != seed);
        let warning = run.denied_warning().map(String::from);
        if let Some(symptom) = run.symptom().map(|symptom| symptom.to_string()).or(warning) {
            self.history.failures.entry(symptom).or_insert(seed);
        }
    }
}
