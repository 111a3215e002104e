//! What the kinds of experiment know while they list their experiments, and what they return.

use crate::Experiment;
use crate::experiment::{Request, identify};
use crate::history::Identity;
use crate::kinds::{Name, Schedule};
use crate::operations::{is_read, is_write, list_targets, list_usable};
use crate::screening;
use crate::survey::Survey;
use squall_config::programs::Config;
use squall_engine::scenario::Roster;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::sync::Arc;

/// A request, and what it did when it was sent alone.
pub(crate) struct Surveyed {
    pub(crate) request: Request,
    pub(crate) survey: Survey,
    /// Orders the requests of a pair: whether this one reads, its operation and its variant.
    pub(crate) position: (bool, String, usize),
}

impl Surveyed {
    /// A plain request that fails alone may still succeed after another.
    pub(crate) fn can_be_paired(&self) -> bool {
        self.request.is_plain() || self.survey.has_effect()
    }
}

/// The experiments of a kind run in the order of their stages.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    /// An experiment that screening suspects, or a survey that it needs.
    Suspect,
    /// The same, for a suspect that probably shows the race of an earlier one.
    SimilarSuspect,
    /// A write with itself, which needs no survey.
    Twins,
    Survey,
    FirstScreens,
    Screens,
    MoreScreens,
    SameResource,
    SameRead,
    /// The holds of unrelated requests whose statements conflict.
    Conflicting,
    FirstFaults,
    Unrelated,
    /// The holds in which screening has found nothing.
    Screened,
    MoreHolds,
    /// The pairs of single fields beyond a number that is linear in the fields.
    MoreFields,
    MoreFaults,
    UnlikelyHolds,
    UnrelatedHolds,
    RedundantHolds,
    /// The survey of a request's background work.
    Background,
    /// The faults of workers, and of calls to other services.
    DependencyFaults,
    MoreDependencyFaults,
    Bursts,
    /// The survey of a request's locks.
    Locks,
    Stalls,
    MoreStalls,
    Idle,
    /// The other experiments of operations that have already failed in this way.
    AfterFailure,
}

/// The operations that a search sends, and its share of the experiments.
pub(crate) struct Selected<'a> {
    pub(crate) writes: &'a [String],
    pub(crate) reads: &'a [String],
    pub(crate) shard: Option<(u64, u64)>,
}

impl Selected<'_> {
    pub(crate) fn is_in_shard(&self, share: u64) -> bool {
        is_in_shard(self.shard, share)
    }
}

pub(crate) fn is_in_shard(shard: Option<(u64, u64)>, share: u64) -> bool {
    shard.is_none_or(|(index, count)| share % count == index)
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
    /// Identifies this experiment in the results of screening.
    pub(crate) screening_key: Option<u64>,
    /// If set, this entry only stands for the experiments that follow from that survey.
    pub(crate) awaited: Option<Identity>,
}

impl Entry {
    pub(crate) fn new(stage: Stage, rank: usize, experiment: Experiment) -> Entry {
        Entry {
            stage,
            rank,
            base: experiment.into(),
            rescheduling: None,
            screening_key: None,
            awaited: None,
        }
    }

    /// Like [`Entry::new`], but shares `base` with other entries, since a pair has dozens of those.
    pub(crate) fn rescheduled(
        stage: Stage,
        rank: usize,
        base: &Arc<Experiment>,
        rescheduling: Rescheduling,
    ) -> Entry {
        Entry {
            stage,
            rank,
            base: base.clone(),
            rescheduling: Some(rescheduling),
            screening_key: None,
            awaited: None,
        }
    }

    pub(crate) fn awaiting(self, survey: Identity) -> Entry {
        Entry { awaited: Some(survey), ..self }
    }

    /// Lets screening decide when this pair runs. `held` is the key of the step of a hold.
    pub(crate) fn screened_as(self, held: Option<u64>) -> Entry {
        Entry { screening_key: Some(screening::to_key(self.requests(), held)), ..self }
    }

    /// Returns the experiment apart from its schedule and the order of its requests.
    pub(crate) fn base(&self) -> &Arc<Experiment> {
        &self.base
    }

    pub(crate) fn schedule(&self) -> &Schedule {
        self.rescheduling.as_ref().map_or(&self.base.schedule, |own| &own.schedule)
    }

    pub(crate) fn kind(&self) -> Name {
        self.schedule().name().expect("a reference is never planned")
    }

    fn requests(&self) -> impl Iterator<Item = &Request> {
        let first = self.rescheduling.as_ref().map_or(0, |own| own.first);
        self.base.requests[first..].iter().chain(&self.base.requests[..first])
    }

    pub(crate) fn first_request(&self) -> Request {
        self.requests().next().expect("an experiment has a request").clone()
    }

    pub(crate) fn identity(&self) -> Identity {
        identify(self.requests(), self.schedule())
    }

    pub(crate) fn experiment(&self) -> Experiment {
        match &self.rescheduling {
            Some(rescheduling) => rescheduling.apply(&self.base),
            None => (*self.base).clone(),
        }
    }
}

/// The operations of a scenario, and what follows from their declarations.
pub(crate) struct Operations {
    pub(crate) config: Config,
    pub(crate) roster: Roster,
    pub(crate) volatile: Vec<String>,
    reads: Vec<String>,
    /// The reads that address a single resource.
    resource_reads: BTreeSet<String>,
    /// For each read, the other reads that give it the ids of data which the service starts with.
    lookups: BTreeMap<String, Vec<String>>,
}

fn list_lookups(config: &Config, read: &str) -> Vec<String> {
    let needs_only_reads = |name: &str| {
        let setup = config.list_setup(&[name]);
        setup.iter().map(String::as_str).chain([name]).all(|own| !is_write(config, own))
    };
    let mut lookups = config.list_setup(&[read]);
    lookups.retain(|name| config.operations[read].derived && needs_only_reads(name));
    lookups
}

impl Operations {
    pub(crate) fn new(config: Config, roster: Roster, volatile: Vec<String>) -> Operations {
        let mut reads =
            Vec::from_iter(list_usable(&config).filter(|own| is_read(&config, own)).cloned());
        // A read that writes would hide its own effect as a request from the reads after it.
        reads.sort_by_key(|read| is_write(&config, read));
        let has_target = |read: &&String| !list_targets(&config, read).is_empty();
        let resource_reads = reads.iter().filter(has_target).cloned().collect();
        let lookups =
            reads.iter().map(|read| (read.clone(), list_lookups(&config, read))).collect();
        Operations { config, roster, volatile, reads, resource_reads, lookups }
    }
}

pub(crate) struct Planning<'a> {
    pub(crate) operations: &'a Operations,
    /// The surveys so far. A kind may use those of its requests, and the plain ones of their
    /// operations and their setup. For a rejected request, it may use all of that operation.
    pub(crate) surveyed: &'a [Surveyed],
}

impl Deref for Planning<'_> {
    type Target = Operations;

    fn deref(&self) -> &Operations {
        self.operations
    }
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
        let mut setup = self.config.list_setup(&names);
        for lookup in reads.iter().flat_map(|read| &self.lookups[read]) {
            if !setup.contains(lookup) {
                setup.push(lookup.clone());
            }
        }
        Experiment {
            volatile: self.volatile.clone(),
            ..Experiment::new(setup, requests, schedule, reads)
        }
    }

    pub(crate) fn new_standalone(&self, schedule: Schedule) -> Experiment {
        Experiment::new(Vec::new(), Vec::new(), schedule, Vec::new())
    }

    pub(crate) fn surveys_of(&self, operation: &str) -> impl Iterator<Item = &Surveyed> {
        self.surveyed.iter().filter(move |surveyed| surveyed.request.operation == operation)
    }

    pub(crate) fn list_all_reads(&self) -> Vec<String> {
        self.reads.clone()
    }

    /// Returns the reads of single resources, and those that the requests or their setup change. If
    /// the surveys have seen no effect of a write or its setup, returns every read.
    pub(crate) fn list_reads(&self, requests: &[&Surveyed]) -> Vec<String> {
        let (mut reads, mut changed) = (self.list_all_reads(), BTreeSet::new());
        for surveyed in requests {
            let operation = &surveyed.request.operation;
            let setup = self.config.list_setup(&[operation]);
            let related = setup.iter().chain([operation]).flat_map(|name| self.surveys_of(name));
            let surveys = related.filter(|other| other.request.is_plain()).chain([*surveyed]);
            let own = Vec::from_iter(surveys.flat_map(|other| &other.survey.changed));
            if own.is_empty() && is_write(&self.config, operation) {
                return reads;
            }
            changed.extend(own);
        }
        reads.retain(|read| self.resource_reads.contains(read) || changed.contains(read));
        reads
    }
}
