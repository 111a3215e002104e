//! The worker threads that execute a sweep.
//!
//! Invariant: a thread stores each finding before it starts its next run, and every started run is
//! completed even if the sweep is stopped, unless the environment's job is cancelled.

use super::{Finding, Findings, RunFeedback, RunSpace, Strategy, Task, Variant, run_for_strategy};
use crate::RunHandles;
use crate::code_coverage::Collector;
use crate::exec::executor::{confirm_failure, is_cancelled};
use crate::exec::panics::{InternalError, catch_internal};
use crate::exec::threads::{lock, run_on_threads};
use crate::exec::watchdog::Watchdog;
use crate::job::Job;
use crate::store::repro::Repro;
use crate::{Executor, FinishedRun, Tally};
use squall_engine::plan::Plan;
use squall_engine::scenario::ScenarioError;
use squall_engine::scenario::protocol_info::ASSERTIONS;
use squall_engine::subject::{PlanError, PlanKey, ProgramPlan, Subject};
use squall_engine::trace::Reader;
use std::fmt;
use std::ops::Range;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

/// Limits the reruns of one plan, in case a program builds the ids of its assertions from data.
const LATER_FAILURES_MAX: usize = 32;

/// The configuration of a sweep.
pub struct Sweep<'a> {
    /// The scenarios or grid cells to run.
    pub lanes: Vec<Variant<'a>>,
    /// The seeds and shard to run.
    pub space: RunSpace,
    /// Number of worker threads.
    pub jobs: usize,
    /// The user's `key=value` overrides.
    pub sets: Vec<String>,
    /// Stop starting runs once this many new failure groups have been found.
    pub stop_after: Option<u64>,
    /// The findings to start from, such as those of an earlier sweep.
    pub findings: Findings,
}

/// The services that a sweep needs from its caller: a clock, a stop signal, watchdogs and storage
/// for findings.
pub trait SweepEnvironment: Sync {
    /// Returns the wall-clock time elapsed since an arbitrary fixed point.
    fn clock(&self) -> Duration;

    /// Returns true if no more runs should be started.
    fn enough(&self) -> bool;

    /// Creates the watchdog for a worker thread.
    fn watchdog(&self, thread: usize) -> Watchdog;

    /// Runs a plan. The default implementation runs it on the calling thread.
    ///
    /// # Errors
    /// Returns an error, without running anything, if the plan is invalid for the protocol.
    fn run(
        &self,
        subject: &dyn Subject,
        plan: Plan,
        reader: Option<&mut dyn Reader>,
        watchdog: &mut Watchdog,
    ) -> Result<FinishedRun, PlanError> {
        Executor::new(subject, &|| self.clock(), watchdog).run_without_history(plan, reader)
    }

    /// Like [`SweepEnvironment::run`], which the default calls. An environment for real programs
    /// overrides this method to pass `handles` to its executor.
    #[doc(hidden)]
    fn run_with_handles(
        &self,
        subject: &dyn Subject,
        plan: Plan,
        reader: Option<&mut dyn Reader>,
        watchdog: &mut Watchdog,
        handles: &RunHandles,
    ) -> Result<FinishedRun, PlanError> {
        let _ = handles;
        self.run(subject, plan, reader, watchdog)
    }

    /// Called by [`sweep`] when a worker thread takes a task, and with `None` when the thread has
    /// finished or abandoned that task.
    fn set_current_task(&self, _thread: usize, _: Option<Task>) {}

    /// Returns true to rerun a run with several failures, so that each failure gets its own repro.
    #[doc(hidden)]
    fn reruns_later_failures(&self) -> bool {
        true
    }

    /// Returns the collector for the code coverage of real programs, if that is to be measured.
    #[doc(hidden)]
    fn code_coverage(&self) -> Option<&Collector> {
        None
    }

    /// Returns the job whose cancellation abandons the runs in progress, which then count as not
    /// run. From then on, [`SweepEnvironment::enough`] must return true.
    #[doc(hidden)]
    fn job(&self) -> Option<&Job> {
        None
    }

    /// Called after each run. Blocks the worker thread until it returns.
    fn ended(&self, _: Task, _: &FinishedRun) {}

    /// Called after each rerun that reproduces one of a run's additional failures. `sets` holds the
    /// settings that the rerun overrides.
    #[doc(hidden)]
    fn rerun_ended(&self, _: Task, _: &FinishedRun, _sets: &[String]) {}

    /// Returns the value of the clock at which [`SweepEnvironment::enough`] becomes true.
    #[doc(hidden)]
    fn deadline(&self) -> Option<Duration> {
        None
    }

    /// Called when a failure group is created or gets a shorter run. The implementation should
    /// store `repro` immediately.
    ///
    /// # Errors
    /// Returns an error message if the repro cannot be stored, which aborts the sweep.
    fn found(&self, finding: &Finding, repro: &Repro) -> Result<(), String>;
}

/// A snapshot of a sweep's progress.
#[derive(Clone, Debug, Default)]
pub struct Progress {
    /// Number of completed runs.
    pub runs: u64,
    /// The aggregated results for each scenario variant.
    pub tallies: Vec<Tally>,
    /// The failure groups found so far.
    pub findings: Findings,
}

impl Progress {
    /// Returns the progress of a sweep that has not started yet.
    #[must_use]
    pub fn initial(sweep: &Sweep<'_>) -> Progress {
        let tallies = vec![Tally::default(); sweep.lanes.len()];
        Progress { runs: 0, tallies, findings: sweep.findings.clone() }
    }
}

/// An error that aborted a sweep.
#[derive(Debug)]
pub enum SweepError {
    /// The values sampled from `[vary]` form an invalid scenario. Earlier findings have already
    /// been reported.
    Scenario(ScenarioError),
    /// Any other error, as a message. Earlier findings have already been reported.
    Words(String),
}

impl fmt::Display for SweepError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SweepError::Scenario(error) => error.fmt(f),
            SweepError::Words(message) => f.write_str(message),
        }
    }
}

impl std::error::Error for SweepError {}

/// Runs the plans generated by `strategy` until all are done or the sweep is stopped. Calls
/// `on_progress` periodically on the calling thread.
///
/// # Errors
/// Returns an error if a generated scenario is invalid or a finding cannot be stored.
pub fn sweep(
    sweep: &Sweep<'_>,
    strategy: &mut dyn Strategy,
    host: &dyn SweepEnvironment,
    on_progress: &mut dyn FnMut(&dyn Fn() -> Progress),
) -> Result<Progress, SweepError> {
    let jobs = sweep.jobs.max(1);
    let tallies: Vec<Tally> =
        sweep.lanes.iter().map(|variant| Tally::for_planner(&variant.planner)).collect();
    let new_worker = |thread| WorkerState {
        tallies: Mutex::new(tallies.clone()),
        feedback: Mutex::new(Vec::new()),
        watchdog: Mutex::new(host.watchdog(thread)),
    };
    let shared = SharedState {
        sweep,
        host,
        workers: (0..jobs).map(new_worker).collect(),
        findings: Mutex::new(sweep.findings.clone()),
        next: AtomicU64::new(0),
        done: AtomicU64::new(0),
        stop: AtomicBool::new(false),
        error_slot: Mutex::new(None),
    };
    loop {
        let first = shared.next.load(Ordering::Relaxed);
        let end = strategy.generation().map_or(u64::MAX, |limit| first.saturating_add(limit));
        let worker_main = |thread: usize| run_worker(&shared, thread, &*strategy, end);
        run_on_threads(jobs, &worker_main, &mut || on_progress(&|| shared.progress()));
        let mut feedback = shared.take_feedback();
        feedback.sort_by_key(|entry| entry.task.number);
        debug_assert!(
            feedback.is_sorted_by(|one, next| one.task.number < next.task.number),
            "each task runs once"
        );
        debug_assert!(
            feedback.iter().all(|entry| (first..end).contains(&entry.task.number)),
            "feedback from another generation would make plans depend on the threads"
        );
        // Task indices claimed past the end of this generation belong to the next generation.
        shared.next.fetch_min(end, Ordering::Relaxed);
        let is_done = end >= sweep.space.run_count() || shared.should_stop();
        if is_done | !strategy.learn(feedback) {
            break;
        }
    }
    let progress = shared.progress();
    match lock(&shared.error_slot).take() {
        Some((_, Abort::Error(error))) => Err(error),
        Some((_, Abort::Internal(error))) => error.raise(),
        None => Ok(progress),
    }
}

/// Per-thread state. Other threads access it only occasionally, so the locks are rarely contended.
struct WorkerState {
    /// The aggregated results for each scenario variant.
    tallies: Mutex<Vec<Tally>>,
    feedback: Mutex<Vec<RunFeedback>>,
    watchdog: Mutex<Watchdog>,
}

/// The tasks that a thread has claimed and not yet started.
#[derive(Default)]
struct Claim {
    numbers: Range<u64>,
    /// The thread's latest plan, if that shares its boot with other seeds.
    shared_plan: Option<Plan>,
}

/// State shared by all worker threads of a sweep.
struct SharedState<'a> {
    sweep: &'a Sweep<'a>,
    host: &'a dyn SweepEnvironment,
    workers: Vec<WorkerState>,
    findings: Mutex<Findings>,
    next: AtomicU64,
    done: AtomicU64,
    stop: AtomicBool,
    /// The error that aborted the sweep and the index of its run. If several runs return errors,
    /// the one with the lowest index is stored.
    error_slot: Mutex<Option<(u64, Abort)>>,
}

/// The reason why a run aborted the sweep.
enum Abort {
    Error(SweepError),
    Internal(InternalError),
}

impl SharedState<'_> {
    fn progress(&self) -> Progress {
        let mut tallies = vec![Tally::default(); self.sweep.lanes.len()];
        for worker in &self.workers {
            for (sum, more) in tallies.iter_mut().zip(lock(&worker.tallies).iter()) {
                sum.merge(more);
            }
        }
        let runs = self.done.load(Ordering::Relaxed);
        Progress { runs, tallies, findings: lock(&self.findings).clone() }
    }

    fn should_stop(&self) -> bool {
        self.stop.load(Ordering::Relaxed) || self.host.enough()
    }

    /// Returns a thread's next task with an index below `end`. Returns `None` if there is none or
    /// the sweep is stopping.
    fn next_task(&self, claim: &mut Claim, end: u64) -> Option<Task> {
        if self.should_stop() {
            return None;
        }
        if claim.numbers.is_empty() {
            let mut first = self.next.load(Ordering::Relaxed);
            let count = claim.shared_plan.as_ref().map_or(1, |it| self.batch_size(it, first, end));
            first = self.next.fetch_add(count, Ordering::Relaxed);
            claim.numbers = first..first.saturating_add(count).min(end);
        }
        self.sweep.space.task(claim.numbers.next()?)
    }

    /// Counts the tasks from `first` on that have the same boot, up to a thread's share of the
    /// remaining tasks. One thread claims them all, because threads cannot share snapshots.
    fn batch_size(&self, plan: &Plan, first: u64, end: u64) -> u64 {
        let space = &self.sweep.space;
        let share = end.min(space.run_count()).saturating_sub(first) / self.workers.len() as u64;
        let boot_of = |number| space.task(number).map(|it| ProgramPlan(plan).boot_seed(it.seed));
        1 + (1..share).take_while(|later| boot_of(first + later) == boot_of(first)).count() as u64
    }

    /// Drains the feedback that all threads collected during the current generation.
    fn take_feedback(&self) -> Vec<RunFeedback> {
        let feedback =
            self.workers.iter().map(|worker| std::mem::take(&mut *lock(&worker.feedback)));
        feedback.flatten().collect()
    }

    fn run_task(
        &self,
        worker: &WorkerState,
        strategy: &dyn Strategy,
        task: Task,
        claim: &mut Claim,
        handles: &RunHandles,
    ) -> Result<(), SweepError> {
        let variant = &self.sweep.lanes[task.lane];
        let plan = strategy.plan(variant, task).map_err(SweepError::Scenario)?;
        let Some(plan) = plan else { return Ok(()) };
        let (subject, watchdog) = (variant.planner.subject(), &mut *lock(&worker.watchdog));
        let mut run =
            |plan| run_for_strategy(strategy, (task, plan), subject, self.host, watchdog, handles);
        let shares_boot = subject.starts_programs() && ProgramPlan(&plan).shares_boot();
        claim.shared_plan = shares_boot.then(|| plan.clone());
        let (mut finished, states) = if ProgramPlan(&plan).has(PlanKey::Experiment) {
            // Many experiments fail alike. Writing a group's trace repeats one from the start.
            run(plan)?
        } else if shares_boot {
            confirm_failure(handles, || run(plan.clone()))?
        } else {
            let _bypass = handles.bypass_cache();
            run(plan)?
        };
        finished.plan.varied.splice(0..0, variant.cell.iter().cloned());
        lock(&worker.tallies)[task.lane].add(&finished);
        self.host.ended(task, &finished);
        if let Some(finding) = Finding::from_run(&variant.called, &finished) {
            self.record_finding(variant, finding, &finished.plan, &self.sweep.sets)?;
        }
        if self.host.reruns_later_failures() {
            self.record_later_failures(worker, task, &finished, watchdog)?;
        }
        if strategy.generation().is_some() {
            lock(&worker.feedback).push(strategy.lesson(task, &finished, states));
        }
        self.done.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    /// Records the failures that follow a run's first one, so that a known failure cannot hide
    /// others. No rerun is needed for an assertion that has already failed in this sweep.
    fn record_later_failures(
        &self,
        worker: &WorkerState,
        task: Task,
        first: &FinishedRun,
        watchdog: &mut Watchdog,
    ) -> Result<(), SweepError> {
        let variant = &self.sweep.lanes[task.lane];
        let reason_of = |id: &str| {
            let groups = lock(&self.findings).sorted_by_severity();
            let group = groups
                .iter()
                .find(|it| it.scenario == variant.called && it.cause.as_deref() == Some(id))?;
            Some(group.signature.strip_prefix(ASSERTIONS.name)?.strip_prefix('/')?.to_string())
        };
        let mut latest = None;
        for _ in 0..LATER_FAILURES_MAX {
            let previous = latest.as_ref().unwrap_or(first);
            let Some(plan) = previous.plan_for_next_failure() else { break };
            let allowed = serde_json::json!(plan.checks.allowed_assertions());
            let mut sets = self.sweep.sets.clone();
            sets.push(format!("checks.allow_assertions={allowed}"));
            let handles = RunHandles::default().with_coverage(self.host.code_coverage());
            let handles = handles.with_job(self.host.job());
            let subject = variant.planner.subject();
            let run = || self.host.run_with_handles(subject, plan, None, watchdog, &handles);
            let rerun = match previous.derive_next_failure(&reason_of).map_or_else(run, Ok) {
                Ok(rerun) => rerun,
                Err(_) if is_cancelled(&handles) => break,
                // Ignore the error: it may result from a failure that the sweep already reports.
                Err(_) if lock(&self.findings).new_failure_count() > 0 => break,
                Err(error) => return Err(SweepError::Words(error.to_string())),
            };
            lock(&worker.tallies)[task.lane].add_failure(&rerun);
            if let Some(finding) = Finding::from_run(&variant.called, &rerun) {
                self.host.rerun_ended(task, &rerun, &sets);
                self.record_finding(variant, finding, &rerun.plan, &sets)?;
            }
            latest = Some(rerun);
        }
        Ok(())
    }

    /// Records a finding. The lock is held while the repro is stored, so that the shortest run is
    /// written last.
    fn record_finding(
        &self,
        variant: &Variant<'_>,
        finding: Finding,
        plan: &Plan,
        sets: &[String],
    ) -> Result<(), SweepError> {
        let mut findings = lock(&self.findings);
        let (seed, signature) = (finding.seed, finding.signature.clone());
        let message = finding.sentence.clone();
        let repro = || {
            let origin = variant.origin(seed, sets);
            Repro::from_violation(plan.clone(), origin, &signature, &message)
        };
        if let Some((group, repro)) = findings.add(finding, repro) {
            self.host.found(&group, &repro).map_err(SweepError::Words)?;
        }
        if self.sweep.stop_after.is_some_and(|limit| findings.new_failure_count() >= limit) {
            self.stop.store(true, Ordering::Relaxed);
        }
        Ok(())
    }

    fn abort_with_error(&self, number: u64, error: Abort) {
        self.stop.store(true, Ordering::Relaxed);
        let mut error_slot = lock(&self.error_slot);
        if error_slot.as_ref().is_none_or(|(other, _)| number < *other) {
            *error_slot = Some((number, error));
        }
    }
}

/// Runs tasks on the current thread until no task with an index below `end` remains.
fn run_worker(shared: &SharedState<'_>, thread: usize, strategy: &dyn Strategy, end: u64) {
    let worker = &shared.workers[thread];
    let handles = RunHandles::with_new_cache().with_coverage(shared.host.code_coverage());
    let handles = handles.with_job(shared.host.job());
    let mut claim = Claim::default();
    while let Some(task) = shared.next_task(&mut claim, end) {
        shared.host.set_current_task(thread, Some(task));
        let result =
            catch_internal(|| shared.run_task(worker, strategy, task, &mut claim, &handles));
        shared.host.set_current_task(thread, None);
        match result {
            Ok(Ok(())) => {}
            Ok(Err(_)) if is_cancelled(&handles) => break,
            Ok(Err(error)) => shared.abort_with_error(task.number, Abort::Error(error)),
            Err(error) => shared.abort_with_error(task.number, Abort::Internal(error)),
        }
    }
}
