//! Feeds a sweep with experiments, and for `squall test` also with ordinary seeds.
//!
//! The order of the runs depends on how long they take. Each run depends only on its plan.

use super::same_lines::{self, Lines};
use super::test::SeedQueue;
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_engine::scenario::ScenarioError;
use squall_engine::subject::PlanError;
use squall_experiments::{
    ExperimentResult, FindingKey, Next, Search, Ticket, TimeLimit, record_failure, write_caption,
};
use squall_explore::FinishedRun;
use squall_explore::sweep::{Finding, RunFeedback, Strategy, Task, Variant};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::{self, ThreadId};
use std::time::Duration;

/// How long a thread waits if the remaining experiments need the surveys of other threads.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

enum Work {
    Experiment(Box<Ticket>),
    Seed(u64),
    /// A run of the crash with this index.
    Crash(usize),
}

/// A difference that may be intended, with the plan that reproduces it.
pub(super) struct Warning {
    key: FindingKey,
    pub(super) finding: Finding,
    pub(super) plan: Plan,
}

/// A crash of the API trial, which the first runs try to repeat.
pub(super) struct Crash {
    pub(super) sentence: String,
    /// The plans that have yet to run.
    pub(super) plans: Vec<Plan>,
    pub(super) has_recurred: bool,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) search: Option<Search>,
    pub(super) seeds: Option<SeedQueue>,
    pub(super) crashes: Vec<Crash>,
    pub(super) warnings: Vec<Warning>,
    /// The source lines of the warnings.
    pub(super) lines: Lines,
    /// The work of each running task, and when it began.
    running: BTreeMap<u64, (Work, Duration)>,
    /// What each running task tries.
    pub(super) captions: BTreeMap<u64, String>,
    /// The result of each worker thread's latest run, until the search has recorded it.
    results: Vec<(ThreadId, ExperimentResult)>,
    /// The running tasks that repeat a finding of an earlier test.
    repeating: BTreeSet<u64>,
    /// The time limit of a test, and the value of the clock at which its search ends.
    limit: Duration,
    pub(super) search_end: Duration,
}

impl State {
    fn take_result(&mut self) -> ExperimentResult {
        let index = self.results.iter().position(|(owner, _)| *owner == thread::current().id());
        index.map(|index| self.results.remove(index).1).unwrap_or_default()
    }

    fn next_crash(&self) -> Option<usize> {
        self.crashes.iter().position(|crash| !crash.has_recurred && !crash.plans.is_empty())
    }

    fn has_repetitions(&self) -> bool {
        self.next_crash().is_some()
            || self.search.as_ref().is_some_and(Search::has_repetitions)
            || self.seeds.as_ref().is_some_and(SeedQueue::has_repetitions)
    }

    fn time_limit(&self, now: Duration) -> Option<TimeLimit> {
        let limit = TimeLimit { total: self.limit, left: self.search_end.saturating_sub(now) };
        self.seeds.is_some().then_some(limit)
    }

    fn peek(&self, now: Duration) -> Next {
        let repeats_seed = self.seeds.as_ref().is_some_and(SeedQueue::has_repetitions);
        match &self.search {
            Some(search) if search.has_repetitions() || !repeats_seed => {
                search.peek(self.time_limit(now))
            }
            Some(_) | None => Next::Seed,
        }
    }
}

/// The experiments are the sweep's first variant, and the seeds its last.
pub(super) struct Dispatcher<'a> {
    state: Mutex<State>,
    clock: &'a (dyn Fn() -> Duration + Sync),
}

impl<'a> Dispatcher<'a> {
    pub(super) fn new(
        search: Option<Search>,
        seeds: Option<SeedQueue>,
        limit: Duration,
        clock: &'a (dyn Fn() -> Duration + Sync),
    ) -> Dispatcher<'a> {
        let state = State {
            search,
            seeds,
            limit,
            search_end: clock().saturating_add(limit),
            ..State::default()
        };
        Dispatcher { state: Mutex::new(state), clock }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns true if there is nothing left to start.
    pub(super) fn is_done(&self) -> bool {
        self.state().peek((self.clock)()) == Next::Done
    }

    /// Returns true if a finding of an earlier test has yet to be repeated.
    pub(super) fn has_repetitions(&self) -> bool {
        self.state().has_repetitions()
    }

    /// Returns true until the last repetition of an earlier finding has ended.
    pub(super) fn is_repeating(&self) -> bool {
        let state = self.state();
        state.has_repetitions() || !state.repeating.is_empty()
    }

    /// Completes the plan of an experiment that has failed. For one that has only warned, `squall
    /// test` keeps a plan that fails, which `rerun` runs once for each group of warnings.
    pub(super) fn complete_run(
        &self,
        run: &mut FinishedRun,
        result: &ExperimentResult,
        scenario: &str,
        rerun: &mut dyn FnMut(Plan) -> Result<FinishedRun, PlanError>,
    ) -> Result<(), PlanError> {
        self.state().take_result();
        self.state().results.push((thread::current().id(), result.clone()));
        let outcome = &run.report.outcome;
        if outcome.ending != Ending::Passed {
            record_failure(&mut run.plan, result);
            return Ok(());
        }
        // A run with a denied warning is stored too, and its plan must defer no confirmation.
        record_failure(&mut run.plan, &ExperimentResult::default());
        let Some(comparison) = outcome.stats.observations().comparison else { return Ok(()) };
        if let Some(key) = comparison.warning.and(result.finding.clone())
            && self.state().seeds.is_some()
        {
            if let Some(known) = self.state().warnings.iter_mut().find(|own| own.key == key) {
                known.finding.runs += 1;
                return Ok(());
            }
            let mut plan = run.plan.clone();
            record_failure(&mut plan, result);
            if let Some(finding) = Finding::from_run(scenario, &rerun(plan.clone())?) {
                let State { warnings, lines, .. } = &mut *self.state();
                same_lines::record(lines, &finding, outcome);
                match warnings.iter_mut().find(|own| own.key == key) {
                    Some(of_other_thread) => of_other_thread.finding.runs += 1,
                    None => warnings.push(Warning { key, finding, plan }),
                }
            }
        }
        Ok(())
    }

    /// A task's number and seed mean nothing here, and one for the wrong variant is skipped.
    fn start(&self, variant: &Variant<'_>, task: Task) -> Result<Option<Plan>, ScenarioError> {
        let (mut guard, now) = (self.state(), (self.clock)());
        let state = &mut *guard;
        let is_experiment = state.search.is_some() && task.lane == 0;
        let limit = state.time_limit(now);
        let repetition = state.has_repetitions().then_some(task.number);
        if let Some(index) = state.next_crash() {
            if task.lane != 0 {
                return Ok(None);
            }
            state.repeating.extend(repetition);
            state.running.insert(task.number, (Work::Crash(index), now));
            return Ok(state.crashes[index].plans.pop());
        }
        match (state.peek(now), &mut state.search, &mut state.seeds) {
            (Next::Seed, _, Some(seeds)) if !is_experiment => {
                let seed = seeds.start_next();
                state.repeating.extend(repetition);
                state.running.insert(task.number, (Work::Seed(seed), now));
                drop(guard);
                return variant.planner.plan(seed).map(Some);
            }
            (Next::Experiment, Some(search), _) if is_experiment => {
                let (ticket, plan) = search.start_next(limit).expect("an experiment is due");
                state.repeating.extend(repetition);
                state.running.insert(task.number, (Work::Experiment(ticket.into()), now));
                return Ok(Some(plan));
            }
            (Next::Wait, ..) => {
                drop(guard);
                thread::sleep(POLL_INTERVAL);
            }
            _ => {}
        }
        Ok(None)
    }
}

impl Strategy for &Dispatcher<'_> {
    fn plan(&self, variant: &Variant<'_>, task: Task) -> Result<Option<Plan>, ScenarioError> {
        let plan = self.start(variant, task)?;
        let caption = plan.as_ref().map(|plan| (task.number, write_caption(plan)));
        self.state().captions.extend(caption);
        Ok(plan)
    }

    /// All runs are one generation, since a new one would boot again.
    fn generation(&self) -> Option<u64> {
        Some(u64::MAX)
    }

    fn lesson(&self, task: Task, run: &FinishedRun, states: Vec<u64>) -> RunFeedback {
        let state = &mut *self.state();
        let (work, began) = state.running.remove(&task.number).expect("the task was planned here");
        state.repeating.remove(&task.number);
        state.captions.remove(&task.number);
        let elapsed = (self.clock)().saturating_sub(began);
        let result = state.take_result();
        match (work, &mut state.search, &mut state.seeds) {
            (Work::Experiment(ticket), Some(search), seeds) => {
                // Without seeds, all runs count alike, so that one job always has the same order.
                let time = if seeds.is_some() { elapsed } else { Duration::from_secs(1) };
                search.record(*ticket, &run.report.outcome, result, time);
            }
            (Work::Seed(seed), search, Some(seeds)) => {
                seeds.record(seed, run);
                if let Some(search) = search {
                    search.record_seed(elapsed);
                }
            }
            (Work::Crash(index), ..) => {
                state.crashes[index].has_recurred |= run.report.outcome.ending != Ending::Passed;
            }
            _ => unreachable!("work comes from the search or from the seeds"),
        }
        // A sweep keeps the feedback of a whole generation, and the configuration is large.
        let plan = Plan { config: serde_json::Value::Null, ..run.plan.clone() };
        RunFeedback { task, plan, states, point: None }
    }

    fn learn(&mut self, _: Vec<RunFeedback>) -> bool {
        false
    }
}
