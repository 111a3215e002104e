//! What earlier searches have tried, so that the next one continues.

use crate::data::{Discovery, Experiment, FindingKey, Identity};
use crate::kinds::work::SharedResult;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct History {
    /// The number of the current search. The first is 1.
    search: u32,
    /// A hash of the programs and settings, and the first search that had them.
    programs: String,
    first_with_programs: u32,
    /// The latest search in which each experiment or survey ran.
    tried: BTreeMap<Identity, u32>,
    /// The experiments that have failed or warned with these programs.
    failed: BTreeSet<Identity>,
    /// One experiment of each group of findings.
    pub(crate) findings: BTreeMap<String, Experiment>,
    /// The violations that still need the wait for a recovery.
    pub(crate) unconfirmed: BTreeMap<Identity, Unconfirmed>,
    pub(crate) discoveries: BTreeMap<Identity, Discovery>,
    pub(crate) shared_results: BTreeSet<SharedResult>,
    /// Whether every experiment has run with these programs. All of them are then due again, with
    /// the surveys, since a program may read files that the hash omits.
    pub(crate) is_complete: bool,
    /// Whether an experiment with these programs could have failed.
    pub(crate) has_compared: bool,
}

/// A violation, unless the service recovers within two more hours.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Unconfirmed {
    pub(crate) experiment: Experiment,
    pub key: FindingKey,
    pub sentence: String,
}

impl History {
    /// Begins a search. Only the order of the experiments and the findings outlast a new build.
    pub(crate) fn begin(&mut self, programs: String) {
        self.search = self.search.saturating_add(1);
        if self.programs != programs {
            self.programs = programs;
            self.first_with_programs = self.search;
            self.is_complete = false;
            self.has_compared = false;
            self.discoveries.clear();
            self.shared_results.clear();
            // An edit can move a bug to another point of the same requests.
            for identity in std::mem::take(&mut self.failed) {
                self.tried.remove(&identity);
            }
        }
    }

    /// Makes the next search that of a new build, even if its plan is the same.
    pub fn forget_build(&mut self) {
        self.programs.clear();
    }

    pub(crate) fn add(&mut self, identity: Identity, has_failed: bool) {
        self.tried.insert(identity, self.search);
        if has_failed {
            self.failed.insert(identity);
        }
    }

    /// Returns the latest search that has tried an experiment, or 0.
    pub(crate) fn last_tried(&self, identity: Identity) -> u32 {
        self.tried.get(&identity).copied().unwrap_or(0)
    }

    /// Returns true if an experiment has run with the current programs.
    pub(crate) fn covers(&self, identity: Identity) -> bool {
        self.last_tried(identity) >= self.first_with_programs
    }

    pub(crate) fn has_just_tried(&self, identity: Identity) -> bool {
        self.last_tried(identity) == self.search
    }
}
