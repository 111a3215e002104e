//! Lists the experiments of a scenario, in the order in which they run.
//!
//! Each write is first paired with itself. A survey then sends each request alone, and all later
//! experiments follow from its results.

use crate::control_plans::without_load;
use crate::experiment::Request;
use crate::kinds::{KINDS, Name};
use crate::operations::{is_read, list_usable};
use crate::planning::{Entry, Planning, Surveyed};
use crate::survey::{self, Survey};
use crate::{Class, Summary};
use squall_config::programs::Config;
use squall_engine::plan::Plan;
use squall_engine::run::Outcome;
use squall_engine::scenario::Roster;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

pub struct Search {
    base: Plan,
    config: Config,
    roster: Roster,
    entries: Vec<(Name, Entry)>,
    /// The results of the survey, by the index of their entry.
    surveys: Mutex<BTreeMap<usize, Survey>>,
    summary: Mutex<Summary>,
}

impl Search {
    /// Plans the survey of a scenario's plan, or says what the scenario lacks.
    pub fn new(plan: &Plan) -> Result<Search, String> {
        let config = Config::of_plan(plan).filter(|config| !config.operations.is_empty());
        let config = config.ok_or("real programs with `--api` or `config.operations`")?;
        let (reads, writes): (Vec<_>, Vec<_>) =
            list_usable(&config).partition(|name| is_read(&config, name));
        if reads.is_empty() {
            return Err("an operation that reads: a `GET`, or one in `config.compare.reads`".into());
        } else if writes.is_empty() {
            return Err("an operation that writes".into());
        }
        let (base, mut entries) = (without_load(plan), Vec::new());
        let roster = Roster::new(&base.cluster, &[]);
        let planning = Planning { config: &config, roster: &roster, surveyed: &[] };
        for kind in KINDS {
            let listed = writes.iter().flat_map(|name| (kind.for_operation)(&planning, name));
            entries.extend(listed.map(|entry| ((kind.name)(), entry)));
        }
        let surveys = writes.iter().chain(&reads).flat_map(|name| survey::list(&planning, name));
        entries.extend(surveys.map(|entry| (survey::NAME, entry)));
        let (surveys, summary) = Default::default();
        let mut search = Search { base, config, roster, entries: Vec::new(), surveys, summary };
        search.append(entries);
        Ok(search)
    }

    fn append(&mut self, mut entries: Vec<(Name, Entry)>) {
        entries.sort_by_key(|(_, entry)| (entry.stage, entry.rank));
        for (kind, _) in &entries {
            lock(&self.summary).counts.of(*kind).planned += 1;
        }
        self.entries.extend(entries);
    }

    /// Returns the number of runs that have been planned so far.
    pub fn count(&self) -> usize {
        self.entries.len()
    }

    pub fn plan(&self, index: usize) -> Option<Plan> {
        let (_, entry) = self.entries.get(index)?;
        Some(entry.experiment().to_plan(&self.base))
    }

    pub fn record(&self, index: usize, outcome: &Outcome) {
        let (kind, entry) = &self.entries[index];
        lock(&self.surveys).extend(Survey::of_outcome(outcome).map(|survey| (index, survey)));
        lock(&self.summary).add(*kind, &entry.experiment().name(), outcome);
    }

    pub fn summary(&self) -> Summary {
        lock(&self.summary).clone()
    }

    /// Plans the experiments. Call this once, after the survey.
    pub fn extend(&mut self) {
        let surveys = std::mem::take(&mut *lock(&self.surveys)).into_iter();
        let surveyed = Vec::from_iter(surveys.map(|(index, survey)| {
            let (_, entry) = &self.entries[index];
            let request = entry.experiment().requests.swap_remove(0);
            let succeeds = survey.class == Class::Succeeded;
            Surveyed { request: Request { succeeds, ..request }, survey }
        }));
        let planning = Planning { config: &self.config, roster: &self.roster, surveyed: &surveyed };
        // A request that fails alone may still succeed after another.
        let is_useful = |own: &&Surveyed| own.request.is_plain() || !own.survey.changed.is_empty();
        let (useful, mut entries) = (Vec::from_iter(surveyed.iter().filter(is_useful)), Vec::new());
        for kind in KINDS {
            let mut listed = Vec::new();
            for (index, one) in useful.iter().enumerate() {
                for other in &useful[index..] {
                    listed.extend((kind.for_pair)(&planning, [one, other]));
                }
            }
            listed.extend(surveyed.iter().flat_map(|own| (kind.for_request)(&planning, own)));
            entries.extend(listed.into_iter().map(|entry| ((kind.name)(), entry)));
        }
        self.append(entries);
    }
}
