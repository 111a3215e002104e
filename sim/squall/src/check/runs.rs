//! Runs the seeds of a check, sequentially or in parallel.
//!
//! Invariant: results are delivered in seed order, regardless of the number of jobs.

use super::failure::Failure;
use squall_engine::plan::Plan;
use squall_engine::subject::{PlanError, Planner, Subject};
use squall_explore::watchdog::{DEFAULT_TIMEOUT, Watchdog};
use squall_explore::{Executor, FinishedRun, WorkerPool};
use std::time::Duration;

/// Number of seeds that each job runs before the results are checked. The batch is small so that a
/// test stops soon after a failure.
const SEEDS_PER_JOB: usize = 4;

/// Runs the seeds and passes each result to `on_run`, stopping at the first error.
pub(super) fn run_seeds(
    planner: &Planner<'_>,
    seeds: &[u64],
    jobs: usize,
    mut on_run: impl FnMut(FinishedRun) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let pool = new_pool(planner.subject(), jobs);
    for batch in seeds.chunks(if jobs == 1 { 1 } else { jobs * SEEDS_PER_JOB }) {
        let plans = batch.iter().map(|seed| planner.plan(*seed).map_err(Failure::invalid_scenario));
        let plans = plans.collect::<Result<Vec<Plan>, Failure>>()?;
        for (seed, run) in batch.iter().zip(pool.run(&plans)) {
            on_run(run.map_err(|error| plan_failure(*seed, &error))?)?;
        }
    }
    Ok(())
}

pub(super) fn run_seed(
    planner: &Planner<'_>,
    seed: u64,
    executor: &mut Executor<'_>,
) -> Result<FinishedRun, Failure> {
    let plan = planner.plan(seed).map_err(Failure::invalid_scenario)?;
    executor.run_without_history(plan, None).map_err(|error| plan_failure(seed, &error))
}

/// Reruns a plan and returns an error if the second run differs from the first.
pub(super) fn check_determinism(subject: &dyn Subject, run: &FinishedRun) -> Result<(), Failure> {
    match new_executor(subject).first_difference(run) {
        Ok(None) => Ok(()),
        Ok(Some(difference)) => Err(Failure::nondeterministic_run(run, &difference)),
        Err(error) => Err(plan_failure(run.plan.seed, &error)),
    }
}

pub(super) fn plan_failure(seed: u64, error: &PlanError) -> Failure {
    Failure::from_message(format!("seed {seed}: {error}"))
}

pub(super) fn new_pool(subject: &dyn Subject, jobs: usize) -> WorkerPool<'_> {
    let watchdogs = std::iter::repeat_with(create_abort_on_hang_watchdog).take(jobs).collect();
    WorkerPool::new(subject, &|| Duration::ZERO, watchdogs)
}

pub(super) fn new_executor(subject: &dyn Subject) -> Executor<'_> {
    Executor::untimed(subject, create_abort_on_hang_watchdog())
}

/// Creates a watchdog that aborts the process, which is the only way to stop a handler that never
/// returns.
pub(super) fn create_abort_on_hang_watchdog() -> Watchdog {
    Watchdog::new(DEFAULT_TIMEOUT, |stuck| {
        squall_explore::watchdog::print_before_exit(format!("squall: {stuck}"));
        squall_explore::watchdog::cleanup::run();
        std::process::abort();
    })
}
