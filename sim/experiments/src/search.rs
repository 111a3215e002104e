//! Plans the experiments of a scenario while they run.
//!
//! A request's experiments are planned once it and its setup have been surveyed, and depend on no
//! other survey. So each is the same whatever the order of the results, the jobs or the shards.

use crate::control_plans::to_base;
use crate::experiment::Request;
use crate::history::{History, Identity};
use crate::kinds::{KINDS, Name, Role, STANDALONE_KINDS, Schedule, list_for_calls, stall};
use crate::operations::{is_read, is_write, list_usable};
use crate::planning::{Entry, Operations, Planning, Selected, Stage, Surveyed, is_in_shard};
use crate::queue::Queue;
use crate::screening::Suspect;
use crate::summary::Covered;
use crate::survey::{self, Survey};
use crate::{Class, Experiment, ExperimentResult, Summary};
use squall_config::programs::Config;
use squall_engine::digest::FixedHasher;
use squall_engine::plan::Plan;
use squall_engine::run::{Ending, Outcome};
use squall_engine::scenario::Roster;
use squall_engine::sim::Comparison;
use squall_engine::subject::{PlanKey, ProgramPlan};
use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hasher;
use std::sync::Arc;

/// After this many warnings or one violation, similar experiments run last.
const WARNINGS_MAX: u32 = 3;

/// Which experiments a search has.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    /// The operations that experiments may send. If this is empty, they may send all.
    pub only: Vec<String>,
    /// The operations whose data may be lost in a fault.
    pub volatile: Vec<String>,
    /// The index of this search from 0, and the number of searches that share the experiments.
    pub shard: Option<(u64, u64)>,
}

/// Why a scenario has no experiments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lack {
    Operations,
    Reads,
    Writes,
}

/// Identifies a running experiment, until its outcome is recorded.
pub struct Ticket {
    identity: Identity,
    experiment: Experiment,
    /// Whether this is a finding of an earlier search, and not a planned experiment.
    is_repetition: bool,
}

pub enum Next {
    Run(Box<(Ticket, Plan)>),
    /// The remaining experiments depend on surveys that are running.
    Wait,
    Done,
}

/// What a search needs to know of a run's outcome.
pub(crate) struct RunResult {
    pub(crate) has_passed: bool,
    /// The signature and the cause of the violation.
    pub(crate) violation: Option<String>,
    pub(crate) comparison: Comparison,
    pub(crate) is_effective: bool,
    pub(crate) result: ExperimentResult,
}

/// An experiment of this shard, whether it has run or not.
struct Planned {
    identity: Identity,
    kind: Name,
    base: Arc<Experiment>,
    screening_key: Option<u64>,
}

/// A request whose experiments have not been planned yet.
struct Unplanned {
    name: String,
    /// The request's index among the surveys of its operation.
    index: usize,
    /// The plain surveys of its operation and its setup, which it needs besides its own.
    needs: Vec<Identity>,
}

pub struct Search {
    base: Plan,
    operations: Operations,
    shard: Option<(u64, u64)>,
    history: History,
    queue: Queue,
    planned: Vec<Planned>,
    /// The findings of earlier searches that are yet to be repeated.
    repetitions: Vec<Experiment>,
    /// The number of earlier findings that the scenario can no longer repeat.
    invalid_findings: usize,
    /// The surveys of each operation.
    surveys: BTreeMap<String, Vec<(Identity, Request)>>,
    /// The surveys that are waiting or running.
    open_surveys: BTreeSet<Identity>,
    unplanned: Vec<Unplanned>,
    /// The requests of the operations that have been planned.
    surveyed: Vec<Surveyed>,
    /// The experiments whose points a further survey will show, with that survey.
    followed: Vec<(Identity, Arc<Experiment>)>,
    /// How much each set of operations has failed and warned, in warnings.
    failures: BTreeMap<String, u32>,
    summary: Summary,
}

pub(crate) fn hash(text: &str) -> u64 {
    let mut hasher = FixedHasher::new();
    hasher.write(text.as_bytes());
    hasher.finish()
}

/// Returns a hash of everything in a plan that can change the result of an experiment.
fn identify_programs(base: &Plan, volatile: &[String]) -> String {
    let mut plan = Plan { name: String::new(), ..base.clone() };
    ProgramPlan(&mut plan).remove(&[PlanKey::Host, PlanKey::FilesFrom]);
    plan.workload.mix.clear();
    let text = serde_json::json!([plan, volatile, env!("CARGO_PKG_VERSION")]).to_string();
    format!("{:016x}", hash(&text))
}

impl Search {
    /// Plans the surveys of a scenario's plan. The search continues from `history`.
    pub fn new(plan: &Plan, selection: Selection, mut history: History) -> Result<Search, Lack> {
        let config = Config::of_plan(plan).filter(|config| !config.operations.is_empty());
        let config = config.ok_or(Lack::Operations)?;
        let is_selected =
            |name: &&String| selection.only.is_empty() || selection.only.contains(name);
        let (reads, writes): (Vec<_>, Vec<_>) = list_usable(&config)
            .filter(is_selected)
            .cloned()
            .partition(|own| !is_write(&config, own));
        if !list_usable(&config).any(|name| is_read(&config, name)) {
            return Err(Lack::Reads);
        } else if writes.is_empty() {
            return Err(Lack::Writes);
        }
        let base = to_base(plan);
        history.begin(identify_programs(&base, &selection.volatile));
        let roster = Roster::new(&base.cluster, &[]);
        let mut search = Search {
            operations: Operations::new(config, roster, selection.volatile),
            base,
            shard: selection.shard,
            history,
            queue: Queue::default(),
            planned: Vec::new(),
            repetitions: Vec::new(),
            invalid_findings: 0,
            surveys: BTreeMap::new(),
            open_surveys: BTreeSet::new(),
            unplanned: Vec::new(),
            surveyed: Vec::new(),
            followed: Vec::new(),
            failures: BTreeMap::new(),
            summary: Summary::default(),
        };
        search.plan_surveys(&writes, &reads);
        search.plan_repetitions();
        search.plan_surveyed();
        search.promote_suspects();
        Ok(search)
    }

    /// Plans the surveys, each operation's after those of its setup, and what needs no survey.
    fn plan_surveys(&mut self, writes: &[String], reads: &[String]) {
        let planning = Planning { operations: &self.operations, surveyed: &[] };
        let mut entries = Vec::new();
        for name in writes.iter().chain(reads) {
            let mut setup = planning.config.list_setup(&[name]);
            setup.retain(|source| writes.contains(source) || reads.contains(source));
            for operation in setup.iter().chain([name]) {
                if !self.surveys.contains_key(operation) {
                    let surveys = survey::list(&planning, operation);
                    let to_request = |entry: &Entry| (entry.identity(), entry.first_request());
                    self.surveys
                        .insert(operation.clone(), surveys.iter().map(to_request).collect());
                    entries.extend(surveys);
                }
            }
            let needs =
                Vec::from_iter(setup.iter().chain([name]).map(|own| self.surveys[own][0].0));
            for index in 0..self.surveys[name].len() {
                self.unplanned.push(Unplanned { name: name.clone(), index, needs: needs.clone() });
            }
        }
        for kind in KINDS {
            entries.extend(writes.iter().flat_map(|name| (kind.for_operation)(&planning, name)));
        }
        let selected = Selected { writes, reads, shard: self.shard };
        entries.extend(STANDALONE_KINDS.iter().flat_map(|kind| (kind.list)(&planning, &selected)));
        self.add(entries);
    }

    fn plan_repetitions(&mut self) {
        let Operations { config, roster, .. } = &self.operations;
        for experiment in self.history.findings.values() {
            if experiment.validate(config, roster).is_err() {
                self.invalid_findings += 1;
            } else if experiment
                .list_groups()
                .iter()
                .flat_map(|group| &group.requests)
                .all(|own| self.surveys.contains_key(&own.operation))
            {
                let volatile = self.operations.volatile.clone();
                self.repetitions.push(Experiment { volatile, ..experiment.clone() });
            }
        }
    }

    fn add(&mut self, entries: Vec<Entry>) {
        for mut entry in entries {
            let (identity, kind, base) = (entry.identity(), entry.kind(), entry.base().clone());
            // Every shard needs the surveys, and standalone kinds choose their own share.
            let is_shared =
                matches!(entry.schedule().role(), Role::Survey | Role::Locks | Role::Standalone(_));
            if !is_shared && self.shard.is_some() && !is_in_shard(self.shard, base.share()) {
                continue;
            }
            if let Some(survey) = entry.awaited {
                self.followed.push((survey, base));
                continue;
            }
            let is_due = if self.history.surveys.contains_key(&identity) {
                self.history.is_complete
            } else if kind == survey::NAME {
                self.open_surveys.insert(identity)
            } else {
                self.history.is_complete || !self.history.covers(identity)
            };
            if *entry.schedule() == Schedule::Background {
                self.followed.push((identity, base.clone()));
            }
            let screening_key = entry.screening_key;
            if let Some(suspect) =
                screening_key.and_then(|key| self.history.screening.suspects.get(&key))
            {
                entry.stage = suspect.stage();
            }
            self.planned.push(Planned { identity, kind, base, screening_key });
            if is_due {
                self.queue.push(identity, entry, self.history.last_tried(identity));
            }
        }
    }

    /// Returns true if the surveys have ended that the experiments of a request depend on.
    fn is_surveyed(&self, Unplanned { name, index, needs }: &Unplanned) -> bool {
        let (surveys, has_ended) = (&self.surveys[name], |own| !self.open_surveys.contains(own));
        let (identity, _) = &surveys[*index];
        let is_rejected = |survey: &Survey| survey.class == Class::Rejected;
        needs.iter().chain([identity]).all(has_ended)
            && (!self.history.surveys.get(identity).is_some_and(is_rejected)
                || surveys.iter().all(|(other, _)| has_ended(other)))
    }

    /// Plans the experiments of each request for which the surveys have now ended.
    fn plan_surveyed(&mut self) {
        let unplanned = std::mem::take(&mut self.unplanned).into_iter();
        let (ready, waiting): (Vec<_>, _) = unplanned.partition(|own| self.is_surveyed(own));
        self.unplanned = waiting;
        let first_new = self.surveyed.len();
        for Unplanned { name, index, .. } in ready {
            let (identity, request) = &self.surveys[&name][index];
            let Some(survey) = self.history.surveys.get(identity).cloned() else { continue };
            let request = Request { succeeds: survey.class == Class::Succeeded, ..request.clone() };
            let position = (!is_write(&self.operations.config, &name), name, index);
            self.surveyed.push(Surveyed { request, survey, position });
        }
        let planning = Planning { operations: &self.operations, surveyed: &self.surveyed };
        let mut entries = Vec::new();
        for (index, new) in self.surveyed.iter().enumerate().skip(first_new) {
            let partners = self.surveyed[..=index].iter().filter(|other| other.can_be_paired());
            for other in partners.filter(|_| new.can_be_paired()) {
                let pair = if other.position <= new.position { [other, new] } else { [new, other] };
                entries.extend(KINDS.iter().flat_map(|kind| (kind.for_pair)(&planning, pair)));
            }
            entries.extend(KINDS.iter().flat_map(|kind| (kind.for_request)(&planning, new)));
        }
        self.add(entries);
        self.plan_followed();
    }

    /// Plans the faults and the stalls whose surveys have now ended.
    fn plan_followed(&mut self) {
        let planning = Planning { operations: &self.operations, surveyed: &self.surveyed };
        let mut entries = Vec::new();
        for (identity, single) in
            self.followed.extract_if(.., |(own, _)| !self.open_surveys.contains(own))
        {
            if let Some(survey) = self.history.surveys.get(&identity) {
                entries.extend(match single.schedule {
                    Schedule::Background => list_for_calls(&planning, &single, survey),
                    _ => stall::list_for_locks(&single, survey),
                });
            }
        }
        self.add(entries);
    }

    /// Lets the suspects run next, or else the surveys that they need.
    fn promote_suspects(&mut self) {
        let (suspects, mut surveys) = (&self.history.screening.suspects, BTreeMap::new());
        for suspect in suspects.values() {
            for survey in &suspect.surveys {
                let stage = surveys.entry(*survey).or_insert(suspect.stage());
                *stage = suspect.stage().min(*stage);
            }
        }
        self.queue.promote(&|identity, entry| match entry.screening_key {
            _ if entry.stage == Stage::AfterFailure => None,
            Some(key) => suspects.get(&key).map(Suspect::stage),
            None => surveys.get(&identity).copied(),
        });
    }

    /// Returns the next experiment. The findings of earlier searches come first.
    pub fn start_next(&mut self) -> Next {
        let repetition = self.repetitions.pop().map(|experiment| Ticket {
            identity: experiment.identity(),
            experiment,
            is_repetition: true,
        });
        match repetition.or_else(|| self.pop_planned()) {
            Some(ticket) => {
                let plan = ticket.experiment.to_new_plan(&self.base, &self.operations.config);
                Next::Run((ticket, plan).into())
            }
            None if self.open_surveys.is_empty() => Next::Done,
            None => Next::Wait,
        }
    }

    fn pop_planned(&mut self) -> Option<Ticket> {
        let reconsider = |entry: &Entry| {
            let has_failed = self.failures.get(&entry.base().name()) >= Some(&WARNINGS_MAX);
            let is_clean = |key| self.history.screening.clean.contains(&key);
            match entry.schedule() {
                schedule if !matches!(schedule.role(), Role::Experiment(_)) => entry.stage,
                _ if has_failed => Stage::AfterFailure,
                Schedule::Hold(_) if entry.screening_key.is_some_and(is_clean) => Stage::Screened,
                _ => entry.stage,
            }
        };
        loop {
            let (identity, entry) = self.queue.pop(&reconsider)?;
            if self.open_surveys.contains(&identity) || !self.history.has_just_tried(identity) {
                let experiment = entry.experiment();
                return Some(Ticket { identity, experiment, is_repetition: false });
            }
        }
    }

    pub fn record(&mut self, ticket: Ticket, outcome: &Outcome, result: ExperimentResult) {
        let observations = outcome.stats.observations();
        let cause = outcome.cause.as_deref().unwrap_or_default();
        let result = RunResult {
            has_passed: outcome.ending == Ending::Passed,
            violation: outcome.violation().map(|own| format!("{} {cause}", own.signature())),
            comparison: observations.comparison.unwrap_or_default(),
            is_effective: observations.effective_experiments == Some(1),
            result,
        };
        self.record_result(ticket, &result);
    }

    pub(crate) fn record_result(&mut self, ticket: Ticket, result: &RunResult) {
        let Ticket { identity, experiment, is_repetition } = ticket;
        let RunResult { has_passed, violation, comparison, is_effective, result } = result;
        let has_failed = !has_passed || comparison.warning.is_some();
        let name = match (comparison.operations.as_str(), experiment.schedule.name()) {
            ("", Some(kind)) if experiment.requests.is_empty() => kind.noun.to_string(),
            ("", _) => experiment.name(),
            (operations, _) => operations.to_string(),
        };
        self.summary.add(&name, comparison, violation.is_some());
        self.history.add(identity, has_failed);
        self.history.has_compared |= is_effective;
        if is_repetition {
            self.history.findings.retain(|_, finding| finding.identity() != identity);
        } else if self.open_surveys.remove(&identity)
            || self.history.surveys.remove(&identity).is_some()
        {
            let survey = result.survey.clone();
            self.history.surveys.extend(survey.map(|survey| (identity, survey)));
            self.plan_surveyed();
        } else if let Some(screening) = result.screening.clone() {
            let has_suspects = !screening.suspects.is_empty();
            self.history.screening.merge(screening);
            if has_suspects {
                self.promote_suspects();
            }
        }
        if has_failed {
            let weight = if violation.is_some() { WARNINGS_MAX } else { 1 };
            *self.failures.entry(experiment.name()).or_default() += weight;
            let field = comparison.differences.first().map(|[field, ..]| field);
            let group = serde_json::json!([violation, comparison.warning, field, name]);
            let key = format!("{:016x}", hash(&group.to_string()));
            self.history.findings.entry(key).or_insert(experiment);
        }
    }

    pub fn has_repetitions(&self) -> bool {
        !self.repetitions.is_empty()
    }

    /// Returns the number of earlier findings whose operations or nodes the scenario now lacks.
    pub fn invalid_findings(&self) -> usize {
        self.invalid_findings
    }

    /// Returns what the next search continues from.
    pub fn history(&self) -> History {
        let is_complete = self.history.is_complete
            || self.open_surveys.is_empty()
                && self.planned.iter().all(|planned| self.history.covers(planned.identity));
        let mut history = self.history.clone();
        history.is_complete = is_complete;
        history
    }

    fn count_only_screened(&self) -> u64 {
        let screening = &self.history.screening;
        let finished = self.planned.iter().filter(|planned| self.history.covers(planned.identity));
        let keys = finished.filter_map(|planned| planned.screening_key);
        screening.count().saturating_sub(keys.filter(|key| screening.has(*key)).count()) as u64
    }

    pub fn summary(&self) -> Summary {
        let mut summary = Summary { screened: self.count_only_screened(), ..self.summary.clone() };
        for Planned { identity, kind, .. } in &self.planned {
            summary.counts.of(*kind).add(self.history.covers(*identity));
        }
        summary
    }

    /// Returns what this search and the earlier ones with the same programs have covered.
    pub fn covered(&self) -> Covered {
        let mut covered = Covered {
            is_surveyed: self.open_surveys.is_empty(),
            has_compared: self.history.has_compared,
            screened: self.count_only_screened(),
            ..Covered::default()
        };
        for (name, surveys) in &self.surveys {
            let results = surveys.iter().filter_map(|(own, _)| self.history.surveys.get(own));
            let is_open = surveys.iter().any(|(own, _)| self.open_surveys.contains(own));
            covered.add_operation(name, is_write(&self.operations.config, name), results, is_open);
        }
        for Planned { identity, kind, base, .. } in &self.planned {
            if *kind != survey::NAME && !matches!(base.schedule, Schedule::Screen(_)) {
                let is_done = self.history.covers(*identity);
                covered.earlier += u64::from(is_done && !self.history.has_just_tried(*identity));
                covered.add_experiment(*kind, base, is_done);
            }
        }
        covered
    }
}
