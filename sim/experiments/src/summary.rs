//! Counts what a search has covered.

use crate::kinds::{KINDS, Name};
use crate::survey;
use serde::ser::{Serialize, SerializeMap, Serializer};
use squall_engine::run::Outcome;
use std::collections::{BTreeMap, BTreeSet};

/// Lists of operations and pairs, by what was seen.
type Notes = BTreeMap<String, BTreeSet<String>>;

#[derive(Clone, Debug, Default, serde::Serialize)]
pub struct Summary {
    #[serde(flatten)]
    pub counts: Counts,
    pub vacuous_runs: u64,
    pub vacuous: Notes,
    pub excused: Notes,
    /// By field, the experiments that failed, and those that only warned.
    pub failed: Notes,
    pub warned: Notes,
}

#[derive(Clone, Copy, Debug, Default, serde::Serialize)]
pub struct Count {
    pub done: u64,
    pub planned: u64,
}

/// The number of surveys, and then of the experiments of each kind.
#[derive(Clone, Debug)]
pub struct Counts(Vec<(Name, Count)>);

impl Default for Counts {
    fn default() -> Counts {
        let names = [survey::NAME].into_iter().chain(KINDS.iter().map(|kind| (kind.name)()));
        Counts(names.map(|name| (name, Count::default())).collect())
    }
}

impl Serialize for Counts {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        for (name, count) in &self.0 {
            map.serialize_entry(name.key, count)?;
        }
        map.end()
    }
}

impl Counts {
    /// Returns each count with the noun for one of its experiments.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, Count)> {
        self.0.iter().map(|(name, count)| (name.noun, *count))
    }

    pub(crate) fn of(&mut self, kind: Name) -> &mut Count {
        let found = self.0.iter_mut().find_map(|(name, count)| (*name == kind).then_some(count));
        found.expect("every kind has a count")
    }
}

impl Summary {
    /// Adds the outcome of an experiment with the given operations.
    pub(crate) fn add(&mut self, kind: Name, operations: &str, outcome: &Outcome) {
        let comparison = outcome.stats.observations().comparison.unwrap_or_default();
        let add_note = |notes: &mut Notes, note: &String| {
            notes.entry(note.clone()).or_default().insert(operations.to_string());
        };
        self.counts.of(kind).done += 1;
        if let Some(reason) = &comparison.vacuous {
            self.vacuous_runs += 1;
            add_note(&mut self.vacuous, reason);
        }
        for excuse in &comparison.excused {
            add_note(&mut self.excused, excuse);
        }
        if let Some([field, ..]) = comparison.differences.first() {
            let has_failed = outcome.violation().is_some();
            add_note(if has_failed { &mut self.failed } else { &mut self.warned }, field);
        }
    }
}
