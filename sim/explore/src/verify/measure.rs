//! Runs variants within a budget: to measure their failure rate, or to recheck a stale repro.
//!
//! Budgets are in units of `Subject::cost`, so that they do not depend on the host.

use super::exercised::{list_excuses, list_exercised};
use super::variants::{Evidence, Sample, Variants};
use crate::annex::Annex;
use crate::repro::{FailureRate, Family, MEASURED_RUNS_MAX, StoredRepro};
use crate::{Executor, FinishedRun};
use squall_engine::sorted::VecSet;

/// The cost of setting up a run.
const SETUP_COST: u64 = 100;
/// The minimum measuring budget for Rust nodes.
const BRIEF_COST: u64 = 200_000;
/// The fewest runs that are worth measuring. Fewer would rarely yield a bound.
const RUNS_MIN: u64 = 8;
/// The first family of variants to reach this many failures is selected for the measurement.
const SELECTION_FAILURES: u32 = 3;
/// The maximum number of runs per family while a family is being selected.
const SELECTION_RUNS_MAX: u32 = 300;
/// A measurement ends after this many failures. The bound is then at least a fifth of the rate.
const ESTIMATION_FAILURES: u32 = 10;
/// The fewest failures that give a useful bound. With fewer, the bound can be 50 times too low,
/// which makes verification 50 times slower.
const USEFUL_FAILURES: u32 = 5;
/// The maximum number of variants that are run to recheck a stale repro.
const RECHECK_RUNS_MAX: u32 = 60;
/// The budget for rechecking a repro of real programs.
const RECHECK_PROGRAMS_COST: u64 = 2_000_000;

#[derive(Clone, Copy)]
struct Counts {
    family: Family,
    runs: u32,
    failing: u32,
    cost: u64,
}

impl Counts {
    fn new(family: Family) -> Counts {
        Counts { family, runs: 0, failing: 0, cost: 0 }
    }
}

/// The variants that were run for a stale repro.
#[derive(Debug, Default)]
pub struct Recheck {
    /// The number of variants.
    pub runs: u32,
    /// The number of variants that passed and were not vacuous.
    pub passed: u32,
    /// The variant that shows the recorded failure.
    pub failure: Option<FinishedRun>,
    /// Whether `failure` is a variant of a shrunk plan.
    pub is_shrunk: bool,
}

impl Recheck {
    /// Describes the result of a recheck that did not find the recorded failure.
    #[must_use]
    pub fn describe_passes(&self) -> String {
        self.describe_with(&[])
    }

    /// Like [`Recheck::describe_passes`], with the first reason why a variant did not pass.
    #[doc(hidden)]
    #[must_use]
    pub fn describe_with(&self, reasons: &[String]) -> String {
        let Recheck { runs, passed, .. } = self;
        let why = reasons
            .first()
            .map(|it| format!("; an example of the others: {it}"))
            .unwrap_or_default();
        format!("{passed} of {runs} variants pass, and none has the recorded failure{why}")
    }
}

/// Sets `repro.cause` to the cause of `failure`. Sets `repro.variants` to the rate at which the
/// best family of variants fails in the same way, or to `None` if the budget yields no lower bound.
///
/// The budget is half the cost of `earlier_runs` runs like `failure`. Rust nodes get at least
/// `BRIEF_COST`. Real programs get up to three times the budget while few variants have failed.
pub fn measure(
    executor: &mut Executor<'_>,
    repro: &mut StoredRepro,
    failure: &FinishedRun,
    earlier_runs: u64,
    stop: &dyn Fn() -> bool,
) {
    repro.cause = failure.symptom().and_then(|symptom| symptom.cause);
    repro.variants = None;
    let run_cost = executor.subject().cost(failure.report.outcome.events) + SETUP_COST;
    let has_programs = executor.subject().starts_programs();
    let least = if has_programs { 0 } else { BRIEF_COST };
    let budget = (run_cost.saturating_mul(earlier_runs) / 2).max(least);
    if budget / run_cost < RUNS_MIN || super::is_experiment(repro) {
        return;
    }
    let variants = Variants::new(executor.subject(), repro);
    let Some(family) = select_family(executor, &variants, budget / 2, stop) else { return };
    let mut counts = Counts::new(family);
    let mut exercised = list_exercised(executor.subject(), repro, failure);
    let violated = Vec::from_iter(Annex::of(&failure.report.outcome.stats).comparisons.violated);
    let mut excuses = VecSet::from_iter(list_excuses(&violated, failure));
    let extended = if has_programs { (budget / 2).saturating_mul(5) } else { budget / 2 };
    while counts.failing < ESTIMATION_FAILURES
        && counts.runs < MEASURED_RUNS_MAX
        && counts.cost < if counts.failing < USEFUL_FAILURES { extended } else { budget / 2 }
        && !stop()
    {
        let evidence = run_next(executor, &variants, Sample::Estimation, &mut counts);
        if let Evidence::SameFailure(run) = evidence {
            excuses.extend(list_excuses(&violated, &run));
            let parts = list_exercised(executor.subject(), repro, &run);
            exercised.retain(|part| parts.contains(part));
        }
    }
    repro.exercised = [exercised, violated].concat();
    repro.excuses = excuses.into_iter().collect();
    repro.variants = FailureRate::new(family, counts.failing, counts.runs);
}

/// Returns true if a repro has no failure rate, or the rate is based on too few failures.
#[must_use]
pub fn needs_measuring(repro: &StoredRepro) -> bool {
    !super::is_experiment(repro)
        && repro.variants.as_ref().is_none_or(|rate| rate.failing < USEFUL_FAILURES)
}

/// Gives each family an equal budget. Returns the family that failed most, or `None` if none did.
fn select_family(
    executor: &mut Executor<'_>,
    variants: &Variants<'_>,
    budget: u64,
    stop: &dyn Fn() -> bool,
) -> Option<Family> {
    let mut all: Vec<Counts> = variants.families.iter().copied().map(Counts::new).collect();
    // Split the budget by family, since one run of a fresh plan could otherwise use all of it.
    let share = budget / all.len() as u64;
    let has_programs = executor.subject().starts_programs();
    while !stop() && all.iter().all(|counts| counts.failing < SELECTION_FAILURES) {
        let open = all.iter_mut().filter(|it| it.cost < share && it.runs < SELECTION_RUNS_MAX);
        // Runs of real programs are slow, so stay with a family whose variants have all failed.
        let is_promising = |it: &Counts| has_programs && it.runs > 0 && it.failing == it.runs;
        let Some(counts) = open.min_by_key(|it| (!is_promising(it), it.cost)) else { break };
        run_next(executor, variants, Sample::Selection, counts);
    }
    let failed = all.iter().filter(|counts| counts.failing > 0);
    failed.min_by_key(|it| (u32::MAX - it.failing, it.cost)).map(|counts| counts.family)
}

/// Looks for the recorded failure in a bounded number of variants, at least one of each family.
/// Adds to `reasons` why variants did not pass.
pub(crate) fn recheck(
    executor: &mut Executor<'_>,
    repro: &StoredRepro,
    reasons: &mut Vec<String>,
) -> Recheck {
    if super::is_experiment(repro) {
        let result = super::experiment::verify(executor, repro, &mut |_| false);
        let Ok(super::Verification { runs, passed, failure, .. }) = result else {
            return Recheck::default();
        };
        return Recheck { runs, passed, failure: failure.map(|it| it.run), is_shrunk: false };
    }
    let subject = executor.subject();
    let budget = if subject.starts_programs() { RECHECK_PROGRAMS_COST } else { BRIEF_COST };
    let variants = Variants::new(subject, repro);
    let mut all: Vec<Counts> = variants.families.iter().copied().map(Counts::new).collect();
    let share = budget / all.len() as u64;
    let mut recheck = Recheck::default();
    while recheck.runs < RECHECK_RUNS_MAX && recheck.failure.is_none() {
        let open = all.iter_mut().filter(|counts| counts.cost < share);
        let Some(counts) = open.min_by_key(|counts| counts.runs) else { break };
        recheck.runs += 1;
        recheck.is_shrunk = variants.is_shrunk(counts.family);
        match run_next(executor, &variants, Sample::Verification, counts) {
            Evidence::SameFailure(run) => recheck.failure = Some(run),
            Evidence::Pass => recheck.passed += 1,
            Evidence::OtherFailure(run) => {
                reasons.splice(
                    0..0,
                    run.symptom().map(|it| format!("it fails with {}", it.signature)),
                );
            }
            Evidence::Vacuous(reason) | Evidence::Undecided(reason) => reasons.push(reason),
        }
    }
    recheck
}

/// Runs the next variant of a family, and adds it to `counts`.
fn run_next(
    executor: &mut Executor<'_>,
    variants: &Variants<'_>,
    sample: Sample,
    counts: &mut Counts,
) -> Evidence {
    let plan = variants.plan(counts.family, sample, counts.runs);
    let run = plan.and_then(|plan| executor.run_without_history(plan, None));
    let events = run.as_ref().map_or(0, |run| run.report.outcome.events);
    let evidence = variants.classify(counts.family, run);
    counts.runs += 1;
    counts.cost += executor.subject().cost(events) + SETUP_COST;
    counts.failing += u32::from(matches!(evidence, Evidence::SameFailure(_)));
    evidence
}
