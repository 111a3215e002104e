//! Runs the seeds of a check, sequentially or in parallel.
//!
//! Invariant: results are delivered in seed order, regardless of the number of jobs.

use super::failure::Failure;
use squall_engine::plan::Plan;
use squall_engine::subject::{PlanError, Planner, Subject};
use squall_explore::watch::{PATIENCE, Watchdog};
use squall_explore::{Crew, Executor, Ran};
use std::time::Duration;

/// Number of seeds that each job runs before the results are checked. The batch is small so that a
/// test stops soon after a failure.
const BATCH: usize = 4;

/// Runs the seeds and passes each result to `on_run`, stopping at the first error.
pub(super) fn each(
    planner: &Planner<'_>,
    seeds: &[u64],
    jobs: usize,
    mut take: impl FnMut(Ran) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let watchdogs = std::iter::repeat_with(watchdog).take(jobs).collect();
    let crew = Crew::new(planner.subject(), &|| Duration::ZERO, watchdogs);
    for batch in seeds.chunks(if jobs == 1 { 1 } else { jobs * BATCH }) {
        let plans = batch.iter().map(|seed| planner.plan(*seed).map_err(Failure::scenario));
        let plans = plans.collect::<Result<Vec<Plan>, Failure>>()?;
        for (seed, ran) in batch.iter().zip(crew.run(&plans)) {
            take(ran.map_err(|error| not_run(*seed, &error))?)?;
        }
    }
    Ok(())
}

pub(super) fn one(
    planner: &Planner<'_>,
    seed: u64,
    executor: &mut Executor<'_>,
) -> Result<Ran, Failure> {
    let plan = planner.plan(seed).map_err(Failure::scenario)?;
    executor.search(plan, None).map_err(|error| not_run(seed, &error))
}

/// Reruns a plan and returns an error if the second run differs from the first.
pub(super) fn check_determinism(subject: &dyn Subject, ran: &Ran) -> Result<(), Failure> {
    match executor(subject).first_difference(ran) {
        Ok(None) => Ok(()),
        Ok(Some(difference)) => Err(Failure::not_deterministic(ran, &difference)),
        Err(error) => Err(not_run(ran.plan.seed, &error)),
    }
}

fn not_run(seed: u64, error: &PlanError) -> Failure {
    Failure::misused(format!("seed {seed}: {error}"))
}

pub(super) fn executor(subject: &dyn Subject) -> Executor<'_> {
    Executor::untimed(subject, watchdog())
}

/// Creates a watchdog that aborts the process, which is the only way to stop a handler that never
/// returns.
fn watchdog() -> Watchdog {
    Watchdog::new(PATIENCE, |stuck| {
        eprintln!("squall: {stuck}");
        squall_explore::watch::cleanup::run();
        std::process::abort();
    })
}
