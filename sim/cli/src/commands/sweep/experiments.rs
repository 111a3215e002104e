//! Feeds a sweep with experiments, and for `squall test` also with ordinary seeds.
//!
//! The order of the runs depends on how long they take. Each run depends only on its plan.

use super::same_lines::{self, Lines};
use super::test::SeedQueue;
use squall_engine::plan::Plan;
use squall_engine::scenario::ScenarioError;
use squall_engine::subject::PlanError;
use squall_experiments::{ExperimentResult, Next, Search, Ticket, record_failure};
use squall_explore::FinishedRun;
use squall_explore::sweep::{Finding, RunFeedback, Strategy, Task, Variant};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::{self, ThreadId};
use std::time::Duration;

/// Experiments get this many times as long as seeds.
const EXPERIMENTS_PER_SEEDS: u32 = 4;
/// How long a thread waits if the remaining experiments need the surveys of other threads.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

enum Work {
    Experiment(Box<Ticket>),
    Seed(u64),
}

/// A difference that may be intended, with the plan that reproduces it.
pub(super) struct Warning {
    /// The warning's code, field and operations.
    key: [String; 3],
    pub(super) finding: Finding,
    pub(super) plan: Plan,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) search: Option<Search>,
    pub(super) seeds: Option<SeedQueue>,
    pub(super) warnings: Vec<Warning>,
    /// The source lines of the warnings.
    pub(super) lines: Lines,
    /// The work of each running task, and when it began.
    running: BTreeMap<u64, (Work, Duration)>,
    /// The result of each worker thread's latest run, until the search has recorded it.
    results: Vec<(ThreadId, ExperimentResult)>,
    /// The running tasks that repeat a finding of an earlier test.
    repeating: BTreeSet<u64>,
    has_started_all: bool,
    experiment_time: Duration,
    seed_time: Duration,
    is_turn_of_seeds: bool,
}

impl State {
    fn take_result(&mut self) -> ExperimentResult {
        let index = self.results.iter().position(|(owner, _)| *owner == thread::current().id());
        index.map(|index| self.results.remove(index).1).unwrap_or_default()
    }

    fn has_repetitions(&self) -> bool {
        self.search.as_ref().is_some_and(Search::has_repetitions)
            || self.seeds.as_ref().is_some_and(SeedQueue::has_repetitions)
    }

    /// Returns true if a seed should run next. `turn` is how far the experiments get ahead.
    fn prefers_seed(&mut self, turn: Duration) -> bool {
        let Some(seeds) = &self.seeds else { return false };
        let Some(search) = self.search.as_ref().filter(|_| !self.has_started_all) else {
            return true;
        };
        if search.has_repetitions() || seeds.has_repetitions() {
            return !search.has_repetitions();
        }
        let lead = self.experiment_time.saturating_sub(self.seed_time * EXPERIMENTS_PER_SEEDS);
        self.is_turn_of_seeds = lead >= turn || self.is_turn_of_seeds && !lead.is_zero();
        self.is_turn_of_seeds
    }
}

/// The experiments are the sweep's first variant, and the seeds its last.
pub(super) struct Dispatcher<'a> {
    state: Mutex<State>,
    clock: &'a (dyn Fn() -> Duration + Sync),
    /// Experiments and seeds take long turns, because each change may cost a boot.
    turn: Duration,
}

impl<'a> Dispatcher<'a> {
    pub(super) fn new(
        search: Option<Search>,
        seeds: Option<SeedQueue>,
        turn: Duration,
        clock: &'a (dyn Fn() -> Duration + Sync),
    ) -> Dispatcher<'a> {
        Dispatcher { state: Mutex::new(State { search, seeds, ..State::default() }), clock, turn }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns true if there is nothing left to start.
    pub(super) fn is_done(&self) -> bool {
        let state = self.state();
        state.has_started_all && state.seeds.is_none()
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
        let Some(comparison) = outcome.stats.observations().comparison else { return Ok(()) };
        if outcome.violation().is_some() {
            record_failure(&mut run.plan, result);
        } else if let Some((code, [field, ..])) =
            comparison.warning.zip(comparison.differences.into_iter().next())
            && self.state().seeds.is_some()
        {
            let key = [code, field, comparison.operations];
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
}

/// A task's number and seed mean nothing here, and one for the wrong variant is skipped.
impl Strategy for &Dispatcher<'_> {
    fn plan(&self, variant: &Variant<'_>, task: Task) -> Result<Option<Plan>, ScenarioError> {
        let (mut guard, now) = (self.state(), (self.clock)());
        let state = &mut *guard;
        let is_experiment = state.search.is_some() && task.lane == 0;
        if state.prefers_seed(self.turn) == is_experiment {
            return Ok(None);
        }
        let repetition = state.has_repetitions().then_some(task.number);
        if let Some(seeds) = state.seeds.as_mut().filter(|_| !is_experiment) {
            let seed = seeds.start_next();
            state.repeating.extend(repetition);
            state.running.insert(task.number, (Work::Seed(seed), now));
            drop(guard);
            return variant.planner.plan(seed).map(Some);
        }
        match state.search.as_mut().map_or(Next::Done, Search::start_next) {
            Next::Run(next) => {
                let (ticket, plan) = *next;
                state.repeating.extend(repetition);
                state.running.insert(task.number, (Work::Experiment(ticket.into()), now));
                return Ok(Some(plan));
            }
            Next::Done => state.has_started_all = true,
            Next::Wait => {
                drop(guard);
                thread::sleep(POLL_INTERVAL);
            }
        }
        Ok(None)
    }

    /// All runs are one generation, since a new one would boot again.
    fn generation(&self) -> Option<u64> {
        Some(u64::MAX)
    }

    fn lesson(&self, task: Task, run: &FinishedRun, states: Vec<u64>) -> RunFeedback {
        let state = &mut *self.state();
        let (work, began) = state.running.remove(&task.number).expect("the task was planned here");
        state.repeating.remove(&task.number);
        let elapsed = (self.clock)().saturating_sub(began);
        let result = state.take_result();
        match (work, &mut state.search, &mut state.seeds) {
            (Work::Experiment(ticket), Some(search), _) => {
                search.record(*ticket, &run.report.outcome, result);
                state.experiment_time += elapsed;
            }
            (Work::Seed(seed), _, Some(seeds)) => {
                seeds.record(seed, run);
                state.seed_time += elapsed;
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
