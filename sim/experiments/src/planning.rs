//! What the kinds of experiment know while they list their experiments, and what they return.

use crate::Experiment;
use crate::experiment::Request;
use crate::kinds::Schedule;
use crate::operations::{is_read, list_targets, list_usable};
use crate::survey::Survey;
use squall_config::programs::Config;
use squall_engine::scenario::Roster;
use std::sync::Arc;

/// A request, and what it did when it was sent alone.
pub(crate) struct Surveyed {
    pub(crate) request: Request,
    pub(crate) survey: Survey,
}

/// Experiments run in the order of their stages.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    /// A write with itself. These precede the survey, which can use up the budget of a large API.
    Twins,
    Survey,
    SameResource,
    SameRead,
    FirstFaults,
    Unrelated,
    MoreHolds,
    MoreFaults,
    UnrelatedHolds,
}

/// Another schedule for the requests of an experiment.
#[derive(Clone)]
pub(crate) struct Rescheduling {
    /// The index of the request that becomes the first.
    pub(crate) first: usize,
    pub(crate) schedule: Schedule,
}

impl Rescheduling {
    pub(crate) fn apply(&self, experiment: &Experiment) -> Experiment {
        let mut experiment = experiment.with_schedule(self.schedule.clone());
        experiment.requests.rotate_left(self.first);
        experiment
    }
}

/// An experiment that is yet to run.
pub(crate) struct Entry {
    pub(crate) stage: Stage,
    /// How many tries of the same requests come first.
    pub(crate) rank: usize,
    base: Arc<Experiment>,
    rescheduling: Option<Rescheduling>,
}

impl Entry {
    pub(crate) fn new(stage: Stage, rank: usize, experiment: Experiment) -> Entry {
        Entry { stage, rank, base: experiment.into(), rescheduling: None }
    }

    /// Like [`Entry::new`], but shares `base` with other entries, since a pair has dozens of those.
    pub(crate) fn rescheduled(
        stage: Stage,
        rank: usize,
        base: &Arc<Experiment>,
        rescheduling: Rescheduling,
    ) -> Entry {
        Entry { stage, rank, base: base.clone(), rescheduling: Some(rescheduling) }
    }

    pub(crate) fn experiment(&self) -> Experiment {
        match &self.rescheduling {
            Some(rescheduling) => rescheduling.apply(&self.base),
            None => (*self.base).clone(),
        }
    }
}

pub(crate) struct Planning<'a> {
    pub(crate) config: &'a Config,
    pub(crate) roster: &'a Roster,
    pub(crate) surveyed: &'a [Surveyed],
}

impl Planning<'_> {
    /// Returns an experiment whose setup creates the data for `requests`.
    pub(crate) fn new_experiment(
        &self,
        requests: Vec<Request>,
        schedule: Schedule,
        reads: Vec<String>,
    ) -> Experiment {
        let names = Vec::from_iter(requests.iter().map(|request| request.operation.as_str()));
        Experiment::new(self.config.list_setup(&names), requests, schedule, reads)
    }

    pub(crate) fn surveys_of(&self, operation: &str) -> impl Iterator<Item = &Surveyed> {
        self.surveyed.iter().filter(move |surveyed| surveyed.request.operation == operation)
    }

    pub(crate) fn list_all_reads(&self) -> Vec<String> {
        list_usable(self.config).filter(|name| is_read(self.config, name)).cloned().collect()
    }

    /// Returns the reads of single resources, and those that the operations or their setup change.
    /// If the survey has seen no effect of one of the operations, returns every read.
    pub(crate) fn list_reads(&self, operations: &[&str]) -> Vec<String> {
        let (config, mut reads) = (self.config, self.list_all_reads());
        let has_unknown_effect = |name: &&str| {
            !is_read(config, name) && self.surveys_of(name).all(|own| own.survey.changed.is_empty())
        };
        if operations.iter().any(has_unknown_effect) {
            return reads;
        }
        let setup = config.list_setup(operations);
        let involved = operations.iter().copied().chain(setup.iter().map(String::as_str));
        let surveys = Vec::from_iter(involved.flat_map(|name| self.surveys_of(name)));
        reads.retain(|read| {
            !list_targets(config, read).is_empty()
                || surveys.iter().any(|surveyed| surveyed.survey.changed.contains(read))
        });
        reads
    }
}
