//! The counts and notes that reports have of a search.

use crate::data::{Class, Dependency, Experiment, Survey};
use crate::kinds::Name;
use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};
use squall_engine::sim::Comparison;
use std::collections::{BTreeMap, BTreeSet};

/// Lists of operations and pairs, by what was seen.
type Notes = BTreeMap<String, BTreeSet<String>>;

#[derive(Clone, Debug, Default, serde::Serialize)]
pub struct Summary {
    #[serde(flatten)]
    pub counts: Counts,
    /// How many pairs and holds have been screened, but have had no run of their own.
    pub screened: u64,
    pub vacuous_runs: u64,
    pub vacuous: Notes,
    pub excused: Notes,
    /// By field, the experiments that failed, and those that only warned.
    pub failed: Notes,
    pub warned: Notes,
    /// Facts about the programs that are no findings.
    pub notes: BTreeSet<String>,
    /// The notes that name something which experiments cannot test.
    #[serde(skip)]
    pub limits: BTreeSet<String>,
}

#[derive(Clone, Copy, Debug, Default, serde::Serialize, serde::Deserialize)]
pub struct Count {
    pub done: u64,
    pub planned: u64,
}

impl Count {
    pub(crate) fn add(&mut self, is_done: bool) {
        self.merge(Count { done: is_done.into(), planned: 1 });
    }

    pub fn merge(&mut self, other: Count) {
        self.done = self.done.saturating_add(other.done);
        self.planned = self.planned.saturating_add(other.planned);
    }
}

/// The number of surveys, and then of the experiments of each kind.
#[derive(Clone, Debug)]
pub struct Counts(Vec<(Name, Count)>);

impl Default for Counts {
    fn default() -> Counts {
        Counts(Name::ALL.map(|name| (name, Count::default())).to_vec())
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
    /// Adds the notes of an experiment with the given operations.
    pub(crate) fn add(
        &mut self,
        operations: &str,
        comparison: &Comparison,
        fields: &[String],
        has_failed: bool,
    ) {
        let add_note = |notes: &mut Notes, note: &String| {
            notes.entry(note.clone()).or_default().insert(operations.to_string());
        };
        self.notes.extend(comparison.notes.iter().cloned());
        self.limits.extend(comparison.limits.iter().cloned());
        if let Some(reason) = &comparison.vacuous {
            self.vacuous_runs += 1;
            add_note(&mut self.vacuous, reason);
        }
        for excuse in &comparison.excused {
            add_note(&mut self.excused, excuse);
        }
        for field in fields {
            add_note(if has_failed { &mut self.failed } else { &mut self.warned }, field);
        }
    }
}

/// What the searches with the same programs have covered. Summary files store this.
#[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
#[serde(default)]
pub struct Covered {
    /// By kind, such as `holds`. Surveys and screening runs do not count.
    pub experiments: BTreeMap<String, Count>,
    pub operations: BTreeMap<String, CoveredOperation>,
    /// How many of the finished experiments ran only in earlier searches.
    pub earlier: u64,
    /// How many pairs and holds have been screened, but have had no run of their own.
    pub screened: u64,
    /// Whether all surveys have ended, so that no more experiments will be planned.
    pub is_surveyed: bool,
    /// Whether any experiment could have failed.
    pub has_compared: bool,
    pub first_pass: CoveredPass,
    pub later_passes: CoveredPass,
    /// The services that others call, by their names.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub dependencies: BTreeMap<String, Dependency>,
}

#[derive(Clone, Copy, Debug, Default, serde::Serialize, serde::Deserialize)]
#[serde(default)]
pub struct CoveredPass {
    /// The pairs of operations. One is done once it has been screened or has had a separate run.
    pub pairs: Count,
    /// The steps and replies at which a request can get a fault. One is done once it has had one.
    pub places: Count,
    pub outages: Count,
    /// All runs, including surveys and screens. The pass is complete if these are done.
    pub runs: Count,
}

impl CoveredPass {
    fn merge(&mut self, other: CoveredPass) {
        self.pairs.merge(other.pairs);
        self.places.merge(other.places);
        self.outages.merge(other.outages);
        self.runs.merge(other.runs);
    }
}

#[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
#[serde(default)]
pub struct CoveredOperation {
    pub writes: bool,
    /// Whether the operation has succeeded on its own, or `None` if that is still to be seen.
    pub works: Option<bool>,
    /// Whether the operation fails on its own, although it has succeeded among other requests.
    pub fails_alone: bool,
    /// Whether some read shows the operation's effect.
    pub is_read_back: bool,
    /// Whether the operation is a write that succeeds, but changes no read and no SQL table.
    pub is_untested: bool,
    pub experiments: BTreeMap<String, Count>,
}

fn merge_counts(sums: &mut BTreeMap<String, Count>, counts: &BTreeMap<String, Count>) {
    for (kind, count) in counts {
        sums.entry(kind.clone()).or_default().merge(*count);
    }
}

impl Covered {
    pub(crate) fn add_operation<'s>(
        &mut self,
        name: &str,
        writes: bool,
        surveys: impl Iterator<Item = &'s Survey>,
        has_open_surveys: bool,
    ) {
        let works = (!has_open_surveys).then_some(false);
        let mut operation = CoveredOperation { writes, works, ..CoveredOperation::default() };
        let mut has_effect = false;
        for survey in surveys.filter(|survey| survey.class == Class::Succeeded) {
            has_effect |= survey.has_effect();
            operation.works = Some(true);
            operation.is_read_back |= !survey.changed.is_empty();
        }
        operation.is_untested = writes && operation.works == Some(true) && !has_effect;
        self.operations.insert(name.to_string(), operation);
    }

    pub(crate) fn add_experiment(&mut self, kind: Name, experiment: &Experiment, is_done: bool) {
        let add_to = |counts: &mut BTreeMap<String, Count>| {
            counts.entry(kind.key.to_string()).or_default().add(is_done);
        };
        add_to(&mut self.experiments);
        for name in
            BTreeSet::from_iter(experiment.requests.iter().map(|request| &request.operation))
        {
            add_to(&mut self.operations.entry(name.clone()).or_default().experiments);
        }
    }

    /// Returns the number of experiments of all kinds.
    pub fn total(&self) -> Count {
        let mut total = Count::default();
        self.experiments.values().for_each(|count| total.merge(*count));
        total
    }

    /// Adds what another shard has covered.
    pub fn merge(&mut self, other: &Covered) {
        merge_counts(&mut self.experiments, &other.experiments);
        for (name, more) in &other.operations {
            let operation = self.operations.entry(name.clone()).or_default();
            operation.writes |= more.writes;
            operation.works = operation.works.max(more.works);
            operation.fails_alone |= more.fails_alone;
            operation.is_read_back |= more.is_read_back;
            operation.is_untested =
                (operation.is_untested || more.is_untested) && !operation.is_read_back;
            merge_counts(&mut operation.experiments, &more.experiments);
        }
        self.earlier = self.earlier.saturating_add(other.earlier);
        self.screened = self.screened.saturating_add(other.screened);
        self.first_pass.merge(other.first_pass);
        self.later_passes.merge(other.later_passes);
        self.dependencies.extend(other.dependencies.clone());
        self.is_surveyed &= other.is_surveyed;
        self.has_compared |= other.has_compared;
    }
}
