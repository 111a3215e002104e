//! Lists the experiments of a scenario, in the order in which they run.
//!
//! Each write is first paired with itself. A survey then sends each request alone, and all later
//! experiments follow from its results.

use crate::experiment::{CLIENTS, Request, Schedule};
use crate::operations::{
    is_ignored_pair, is_read, is_source, list_setup, list_targets, list_usable,
};
use crate::references::{Cache, lock};
use crate::schedules::{Race, Survey, apply_race, list_races};
use crate::{Class, Experiment, requests};
use serde::{Deserialize, Serialize};
use squall_config::programs::{Argument, Config, Start, initial_nodes_of};
use squall_engine::plan::Plan;
use squall_engine::run::Outcome;
use squall_engine::scenario::Roster;
use squall_engine::scenario::tables::{Consistency, Workload};
use squall_engine::subject::{PlanKey, ProgramPlan};
use squall_engine::units::Span;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

/// The settings of a scenario that experiments replace, as values of `--set`.
pub const REPLACED_SETTINGS: [&str; 7] = [
    "config.rollout=[]",
    "faults=[]",
    "chaos={}",
    "measures={}",
    "checks.sometimes=[]",
    "cluster.clients=2",
    "network={latency='500us'}",
];
const TIMEOUT_MIN: Span = Span::secs(5);
/// How many tries a related pair gets before every pair has had one.
const EARLY_TRIES: usize = 5;

/// Returns a plan that boots like `plan`, but has no faults and no load.
pub(crate) fn to_base_plan(plan: &Plan) -> Plan {
    let mut plan = Plan { operations: Some(Vec::new()), reseed: None, ..plan.clone() };
    (plan.faults, plan.overrides, plan.measures) = Default::default();
    if let Some(config) = Config::of_plan(&plan) {
        let (drivers, final_checks) = Default::default();
        Config { start: Start::Shared, drivers, final_checks, ..config }.store_in(&mut plan);
    }
    if !ProgramPlan(&plan).has(PlanKey::OriginalDuration) {
        let duration = plan.scenario.duration;
        ProgramPlan(&mut plan).set_original_duration(duration);
    }
    ProgramPlan(&mut plan).remove(&[PlanKey::TestCommands]);
    (plan.scenario.duration, plan.scenario.calm) = (Span::millis(2), Span::millis(1));
    let (timeout, mix) = (plan.workload.timeout.max(TIMEOUT_MIN), plan.workload.mix);
    plan.workload = Workload { timeout, mix, keys: 1, ..Workload::default() };
    plan.varied.retain(|(key, _)| !key.starts_with("workload."));
    plan.cluster.clients = CLIENTS;
    let checks = &mut plan.checks;
    (checks.progress_within, checks.served_within, checks.eventually) = (None, None, None);
    (checks.consistency, checks.wait_for_ready) = (Some(Consistency::None), Some(true));
    plan
}

/// Experiments run in the order of their stages.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    /// A write with itself, and then the survey, which can use up the budget of a large API.
    Initial,
    SameResource,
    SameRead,
    FirstFaults,
    Unrelated,
    MoreHolds,
    MoreFaults,
    UnrelatedHolds,
}

struct Entry {
    /// The stage, and how many tries of the same requests come first.
    priority: (Stage, usize),
    experiment: Arc<Experiment>,
    race: Race,
}

/// Lists of operations and pairs, by what was seen.
type Notes = BTreeMap<String, BTreeSet<String>>;

/// What a search has covered.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Summary {
    /// The requests that were sent alone, and those that were planned.
    pub surveys: Count,
    /// The pairs that have had at least one try.
    pub pairs: Count,
    pub holds: Count,
    pub faults: Count,
    pub rejections: Count,
    pub vacuous_runs: u64,
    pub vacuous: Notes,
    pub excused: Notes,
    /// By field, the experiments that failed, and those that only warned.
    pub failed: Notes,
    pub warned: Notes,
}

#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Count {
    pub done: u64,
    pub planned: u64,
}

impl Summary {
    fn count_of(&mut self, entry: &Entry) -> &mut Count {
        match entry.experiment.schedule {
            _ if entry.race.is_some() => &mut self.holds,
            Schedule::Survey => &mut self.surveys,
            Schedule::Fault { .. } => &mut self.faults,
            Schedule::Rejection => &mut self.rejections,
            _ => &mut self.pairs,
        }
    }
}

pub struct Search {
    base: Plan,
    config: Config,
    entries: Vec<Entry>,
    /// The results of the survey, by the index of their entry.
    surveys: Mutex<BTreeMap<usize, Survey>>,
    summary: Mutex<Summary>,
    _references: Arc<Cache>,
}

fn is_plain(request: &Request) -> bool {
    request.args.is_empty() && request.body.is_none()
}

/// A request and its survey.
type Surveyed = (Request, Survey);

impl Search {
    /// Plans the survey of a scenario's plan, or says what the scenario lacks.
    pub fn new(plan: &Plan) -> Result<Search, String> {
        let config = Config::of_plan(plan).filter(|it| !it.operations.is_empty());
        let config = config.ok_or("real programs with `--api` or `config.operations`")?;
        let (reads, writes): (Vec<_>, Vec<_>) =
            list_usable(&config).cloned().partition(|it| is_read(&config, it));
        if reads.is_empty() {
            return Err("an operation that reads: a `GET`, or one in `config.compare.reads`".into());
        } else if writes.is_empty() {
            return Err("an operation that writes".into());
        }
        let (entries, surveys, summary) = Default::default();
        let mut search = Search {
            base: to_base_plan(plan),
            config,
            entries,
            surveys,
            summary,
            _references: Cache::shared(),
        };
        for name in &writes {
            let request = Request { operation: name.clone(), succeeds: true, ..Request::default() };
            for pair in search.list_pairs(&request, &request, &reads) {
                search.add((Stage::Initial, 0), pair, None);
            }
        }
        for name in writes.iter().chain(&reads) {
            let operation = &search.config.operations[name];
            let observers = if reads.contains(name) { Vec::new() } else { reads.clone() };
            let valid =
                requests::list_valid(name, operation).into_iter().map(|it| (it, observers.clone()));
            for (request, reads) in
                valid.chain(requests::make_invalid(name, operation).map(|it| (it, Vec::new())))
            {
                let experiment = search.new_experiment(vec![request], Schedule::Survey, reads);
                search.add((Stage::Initial, 0), experiment.into(), None);
            }
        }
        Ok(search)
    }

    /// Returns the number of runs that have been planned so far.
    pub fn count(&self) -> usize {
        self.entries.len()
    }

    pub fn plan(&self, index: usize) -> Option<Plan> {
        let Entry { experiment, race, .. } = self.entries.get(index)?;
        Some(apply_race(experiment, race).to_plan(&self.base))
    }

    pub fn record(&self, index: usize, outcome: &Outcome) {
        let comparison = outcome.stats.observations().comparison.unwrap_or_default();
        lock(&self.surveys)
            .extend(Survey::deserialize(&comparison.survey).ok().map(|it| (index, it)));
        let (summary, entry) = (&mut *lock(&self.summary), &self.entries[index]);
        summary.count_of(entry).done += 1;
        summary.vacuous_runs += u64::from(comparison.vacuous.is_some());
        let add = |notes: &mut Notes, key: &String| {
            notes.entry(key.clone()).or_default().insert(entry.experiment.name());
        };
        comparison.vacuous.iter().for_each(|it| add(&mut summary.vacuous, it));
        comparison.excused.iter().for_each(|it| add(&mut summary.excused, it));
        if let Some([field, ..]) = comparison.differences.first() {
            add(
                if outcome.violation().is_some() {
                    &mut summary.failed
                } else {
                    &mut summary.warned
                },
                field,
            );
        }
    }

    pub fn summary(&self) -> Summary {
        lock(&self.summary).clone()
    }

    /// Plans the experiments. Call this once, after the survey.
    pub fn extend(&mut self) {
        let surveys = std::mem::take(&mut *lock(&self.surveys)).into_iter();
        let all = Vec::from_iter(surveys.map(|(index, it)| {
            let request = self.entries[index].experiment.requests[0].clone();
            (Request { succeeds: it.class == Class::Succeeded, ..request }, it)
        }));
        // A request that fails alone may still succeed after another.
        let useful =
            Vec::from_iter(all.iter().filter(|it| is_plain(&it.0) || !it.1.changed.is_empty()));
        for (index, one) in useful.iter().enumerate() {
            useful[index..].iter().for_each(|other| self.add_pair(one, other, &all));
            if !one.1.changed.is_empty() {
                self.add_faults(one, &all);
            }
        }
        for (invalid, _) in all.iter().filter(|it| it.1.class == Class::Rejected) {
            let valid = useful
                .iter()
                .find(|it| it.0.operation == invalid.operation && !it.1.changed.is_empty());
            let Some((valid, _)) = valid else { continue };
            let (requests, reads) = (
                vec![invalid.clone(), Request { client: 1, ..valid.clone() }],
                self.list_reads(&[&valid.operation], &all),
            );
            self.add(
                (Stage::FirstFaults, 0),
                self.new_experiment(requests, Schedule::Rejection, reads).into(),
                None,
            );
        }
        self.entries.sort_by_key(|it| it.priority);
    }

    fn add(&mut self, priority: (Stage, usize), experiment: Arc<Experiment>, race: Race) {
        let entry = Entry { priority, experiment, race };
        lock(&self.summary).count_of(&entry).planned += 1;
        self.entries.push(entry);
    }

    fn new_experiment(
        &self,
        requests: Vec<Request>,
        schedule: Schedule,
        reads: Vec<String>,
    ) -> Experiment {
        let setup = list_setup(
            &self.config,
            &Vec::from_iter(requests.iter().map(|it| it.operation.as_str())),
        );
        Experiment { setup, requests, schedule, reads, reconnects: false, reads_late: false }
    }

    /// Returns the reads of single resources, and those that the operations or their setup change.
    /// If that is none, the survey has not seen their effect, and every read is returned.
    fn list_reads(&self, names: &[&str], all: &[Surveyed]) -> Vec<String> {
        let (config, setup) = (&self.config, list_setup(&self.config, names));
        let involved = all
            .iter()
            .filter(|it| names.contains(&&*it.0.operation) || setup.contains(&it.0.operation));
        let is_unknown = |name: &&str| {
            !is_read(config, name)
                && all.iter().all(|it| it.0.operation != *name || it.1.changed.is_empty())
        };
        let reads = list_usable(config).filter(|it| is_read(config, it)).filter(|read| {
            !list_targets(config, read).is_empty()
                || involved.clone().any(|it| it.1.changed.contains(*read))
                || names.iter().any(is_unknown)
        });
        reads.cloned().collect()
    }

    fn add_faults(&mut self, (request, survey): &Surveyed, all: &[Surveyed]) {
        let reads = self.list_reads(&[&request.operation], all);
        let single = self.new_experiment(vec![request.clone()], Schedule::Survey, reads);
        let is_idempotent = self.config.operations[&request.operation].idempotent;
        for repeats in [false, true].into_iter().filter(|repeats| !repeats || is_idempotent) {
            for (index, experiment) in survey.list_faults(&single, repeats).into_iter().enumerate()
            {
                let stage = if index <= survey.nodes.len() {
                    Stage::FirstFaults
                } else {
                    Stage::MoreFaults
                };
                self.add((stage, index), experiment.into(), None);
            }
        }
    }

    /// Returns the stage of a pair's first try, or `None` if the requests cannot conflict.
    fn relate(&self, (one, first): &Surveyed, (other, second): &Surveyed) -> Option<Stage> {
        let (config, a, b) = (&self.config, &*one.operation, &*other.operation);
        if is_read(config, a) {
            return None;
        } else if is_read(config, b) {
            // A read that calls two other nodes may copy data from a database to a cache.
            let stage = if second.nodes.len() > 2 { Stage::SameRead } else { Stage::Unrelated };
            return first.changed.contains(b).then_some(stage);
        }
        let changes_data_of = |writer, user| {
            let setup = list_setup(config, &[user]);
            !is_source(config, writer)
                && list_targets(config, writer)
                    .iter()
                    .any(|target| setup.iter().any(|it| it == target))
        };
        Some(if a == b || changes_data_of(a, b) || changes_data_of(b, a) {
            Stage::SameResource
        } else if first.changed.is_disjoint(&second.changed) {
            Stage::Unrelated
        } else {
            Stage::SameRead
        })
    }

    /// Returns the ways to send two requests at once: to one replica or two, and for twins with
    /// equal or distinct values.
    fn list_pairs(&self, one: &Request, other: &Request, reads: &[String]) -> Vec<Arc<Experiment>> {
        let (config, mut pairs) = (&self.config, Vec::new());
        if is_ignored_pair(config, &one.operation, &other.operation) {
            return pairs;
        }
        let mut kinds = config.operations[&one.operation].args.values();
        let has_unique = kinds.any(|it| matches!(it, Argument::Unique | Argument::Text(_)));
        let roster = Roster::new(&self.base.cluster, &[]);
        let replicas = initial_nodes_of(config.server_kind(&other.operation), &roster).count();
        for replica in (0..replicas.clamp(1, 2)).rev() {
            for values in u8::from(!(one == other && has_unique))..2 {
                let requests =
                    vec![one.clone(), Request { client: 1, replica, values, ..other.clone() }];
                pairs.push(
                    self.new_experiment(requests, Schedule::Simultaneous, reads.to_vec()).into(),
                );
            }
        }
        pairs
    }

    fn add_pair(&mut self, one: &Surveyed, other: &Surveyed, all: &[Surveyed]) {
        let Some(early) = self.relate(one, other) else { return };
        let (reads, is_twin) =
            (self.list_reads(&[&one.0.operation, &other.0.operation], all), one.0 == other.0);
        let points = &[one.1.list_holds(), if is_twin { Vec::new() } else { other.1.list_holds() }];
        for pair in self.list_pairs(&one.0, &other.0, &reads) {
            for (index, race) in list_races(points).into_iter().enumerate() {
                let stage = match (early, index) {
                    (_, 0) if is_twin && is_plain(&one.0) => continue,
                    (Stage::Unrelated, 1..) => Stage::UnrelatedHolds,
                    (_, EARLY_TRIES..) => Stage::MoreHolds,
                    _ => early,
                };
                self.add((stage, index), pair.clone(), race);
            }
        }
    }
}

/// Runs the plan of an experiment, and then its requests on every other schedule of the same kind.
/// Stops when `run` returns `None`.
pub fn vary(plan: &Plan, run: &mut dyn FnMut(Plan) -> Option<Outcome>) -> Option<()> {
    let (own, _references) = (Experiment::of_plan(plan)?, Cache::shared());
    run(plan.clone())?;
    let mut surveys = Vec::new();
    for request in &own.requests {
        let (requests, schedule) =
            (vec![Request { client: 0, ..request.clone() }], Schedule::Survey);
        let setup = list_setup(&Config::of_plan(plan)?, &[&request.operation]);
        let outcome =
            run(Experiment { setup, requests, schedule, reads: Vec::new(), ..own.clone() }
                .to_plan(plan))?;
        surveys.push(Survey::deserialize(&outcome.stats.observations().comparison?.survey).ok()?);
    }
    let others = match own.schedule {
        Schedule::Fault { repeats, .. } => surveys[0].list_faults(&own, repeats),
        Schedule::Simultaneous | Schedule::Hold(_) => {
            let pair = Experiment { schedule: Schedule::Simultaneous, ..own.clone() };
            list_races(&[surveys[0].list_holds(), surveys[1].list_holds()])
                .iter()
                .map(|it| apply_race(&pair, it))
                .collect()
        }
        _ => Vec::new(),
    };
    others.iter().filter(|it| **it != own).try_for_each(|it| run(it.to_plan(plan)).map(drop))
}
