//! What earlier searches have tried, so that the next one continues.

use crate::Experiment;
use crate::screening::Screening;
use crate::survey::Survey;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Identifies an experiment across builds: a hash of its requests and its schedule.
pub(crate) type Identity = u64;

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
    pub(crate) surveys: BTreeMap<Identity, Survey>,
    pub(crate) screening: Screening,
    /// Whether every experiment has run with these programs. All of them are then due again, with
    /// the surveys, since a program may read files that the hash omits.
    pub(crate) is_complete: bool,
    /// Whether an experiment with these programs could have failed.
    pub(crate) has_compared: bool,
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
            self.surveys.clear();
            self.screening = Screening::default();
            // An edit can move a bug to another point of the same requests.
            for identity in std::mem::take(&mut self.failed) {
                self.tried.remove(&identity);
            }
        }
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
