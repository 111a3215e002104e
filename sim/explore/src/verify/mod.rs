//! Decides whether the failure of a repro is fixed, from variants of its plan.
//!
//! Invariant: the order of the variants and the number that a fix needs do not depend on the host.
//! A time limit can end the sequence early, but the verdict is then never [`Verdict::Fixed`].

mod exercised;
mod experiment;
mod measure;
mod variants;

pub use experiment::Doubt;
pub(crate) use experiment::is_experiment;
pub(crate) use measure::recheck;
pub use measure::{Recheck, measure, needs_measuring};

use crate::annex::Annex;
use crate::repro::{FailureRate, Family, StoredRepro};
use crate::repro_test::ReproReruns;
use crate::{Coverage, Executor, FinishedRun, WorkerPool};
use exercised::{list_excuses, list_exercised};
use squall_engine::plan::Plan;
use squall_engine::subject::PlanError;
use variants::{Evidence, Sample, Variants};

/// The minimum number of variants per family, even if the stored rate is high. A code change can
/// shift the timing on which the measured family depends, so a few similar runs are not enough.
const ROUNDS: u32 = 30;
/// The number of variants of each family for a repro without a stored rate.
const UNMEASURED_ROUNDS: u32 = 100;
/// The maximum number of variants per family for Rust nodes. Their runs are cheap, so many can be
/// used to catch a fix that only makes the bug rarer.
const RUST_ROUNDS_MAX: u64 = 1_000;
/// The budget for fresh variants of Rust nodes. `ROUNDS` variants run even if they cost more.
const RUST_FRESH_COST: u64 = 20_000_000;
/// The maximum number of variants that are tried per required pass.
const ATTEMPTS_PER_PASS: u32 = 4;

/// The answer to whether a failure is fixed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Enough variants pass, and none fails.
    Fixed,
    /// A run has the recorded signature and cause.
    StillFails,
    /// No run has the recorded failure, but one has another violation.
    FailsDifferently,
    /// No run fails, but the repro has no stored failure rate, so the passes do not show a fix.
    Unmeasured,
    /// The verification was stopped before enough variants had run.
    OutOfTime,
    /// The variants test too little. The text gives the reason.
    Vacuous(String),
    /// A run has no verdict, which may hide the failure. The text gives the reason.
    Undecided(String),
}

/// A run that failed during a verification.
#[derive(Debug)]
pub struct FailedRun {
    /// The run.
    pub run: FinishedRun,
    /// The family of the variant, or `None` for the repro's own run and its reruns.
    pub family: Option<Family>,
    /// Whether the plan is a shrunk plan or a variant of one.
    pub is_shrunk: bool,
}

/// The result of [`verify`].
#[derive(Debug)]
pub struct Verification {
    /// The verdict.
    pub verdict: Verdict,
    /// The run behind [`Verdict::StillFails`] or [`Verdict::FailsDifferently`].
    pub failure: Option<FailedRun>,
    /// The number of variants of all families.
    pub runs: u32,
    /// The number of variants of the measured family that passed and were not vacuous.
    pub passed: u32,
    /// The repro's stored failure rate, if variants of its family can still be generated.
    pub before: Option<FailureRate>,
}

impl Verification {
    /// Returns a sentence with the figures behind the verdict.
    #[must_use]
    pub fn describe(&self) -> String {
        let Verification { runs, passed, .. } = self;
        let family = self.failure.as_ref().and_then(|failure| failure.family);
        let failed = family.map_or("a rerun of the repro".into(), |it| format!("a {it} variant"));
        let none_fails = format!("0 of {runs} variants fail");
        match (&self.verdict, &self.before) {
            (Verdict::Fixed, Some(before)) => format!(
                "0 of {passed} {} variants fail; {:.0}% did before (confidence {:.0}%, {runs} \
                 variants in all)",
                before.family,
                100.0 * f64::from(before.failing) / f64::from(before.runs),
                100.0 * FailureRate::CONFIDENCE
            ),
            (Verdict::Fixed, None) => {
                format!("{none_fails}; they are all schedules of the experiment")
            }
            (Verdict::OutOfTime, None) => format!("{none_fails}, but time ran out"),
            (Verdict::StillFails, _) if *runs == 0 => format!("{failed} has the recorded failure"),
            (Verdict::StillFails, _) => format!("{failed} has the recorded failure ({runs} tried)"),
            (Verdict::FailsDifferently, _) => {
                format!("0 of {runs} variants have the recorded failure, but {failed} has another")
            }
            (Verdict::Vacuous(reason), _) => {
                format!("{none_fails}, but they are vacuous: {reason}")
            }
            (Verdict::Undecided(reason), _) => {
                format!("{none_fails}, but a run has no verdict: {reason}")
            }
            (Verdict::OutOfTime, Some(before)) => format!(
                "{none_fails}, but time ran out: a fix needs at least {ROUNDS} of each family, and \
                 {} {} ones that pass",
                before.required_passes(),
                before.family
            ),
            (Verdict::Unmeasured, _) => {
                format!("{none_fails}, but the repro has no failure rate to compare that with")
            }
        }
    }
}

/// Runs a repro and its variants until the recorded failure occurs or is ruled out. `stop` gets the
/// number of variants so far. The size of `pool` does not affect the result.
///
/// # Errors
/// Returns an error if the repro's own plan cannot be run.
pub fn verify(
    executor: &mut Executor<'_>,
    pool: &WorkerPool<'_>,
    repro: &StoredRepro,
    stop: &mut dyn FnMut(u32) -> bool,
) -> Result<Verification, PlanError> {
    if is_experiment(repro) {
        return experiment::verify(executor, repro, stop);
    }
    let variants = Variants::new(executor.subject(), repro);
    let mut state = Verifier::new(&variants, repro, affordable_rounds(executor, &variants));
    let run = executor.run_without_history(repro.plan.clone(), None)?;
    let mut reruns = ReproReruns::default();
    let is_stopped = stop(0);
    if !is_stopped {
        reruns = executor.rerun_changed_repro(repro, &run.report.outcome, &mut |_| {})?;
    }
    for run in std::iter::once(run).chain(reruns.delayed_failure) {
        state.record(Family::Reseeded, false, Ok(run));
    }
    if let Some(run) = reruns.original {
        state.record(Family::Fresh, false, Ok(run));
    }
    while !is_stopped && !state.is_complete() && !stop(state.runs) {
        let batch = (state.runs..).take(pool.threads()).map(|index| state.variant_at(index));
        let plan = |(family, number)| (family, variants.plan(family, Sample::Verification, number));
        let batch: Vec<(Family, Result<Plan, PlanError>)> = batch.map(plan).collect();
        let plans: Vec<Plan> = batch.iter().filter_map(|(_, plan)| plan.clone().ok()).collect();
        let mut runs = pool.run(&plans).into_iter();
        for (family, plan) in batch {
            if !state.is_complete() {
                let run = plan.and_then(|_| runs.next().expect("a run per plan"));
                state.record(family, true, run.and_then(|run| add_late_results(executor, run)));
            }
        }
    }
    let verdict = state.verdict();
    let Verifier { same_failure, other_failure, runs, passed, before, .. } = state;
    Ok(Verification { verdict, failure: same_failure.or(other_failure), runs, passed, before })
}

/// Estimates from one run how many variants per family fit the budget. Returns 0 for real programs.
fn affordable_rounds(executor: &mut Executor<'_>, variants: &Variants<'_>) -> u32 {
    if executor.subject().starts_programs() || !variants.families.contains(&Family::Fresh) {
        return 0;
    }
    let plan = variants.plan(Family::Fresh, Sample::Verification, 0);
    let Ok(run) = plan.and_then(|plan| executor.run_without_history(plan, None)) else { return 0 };
    let cost = executor.subject().cost(run.report.outcome.events);
    (RUST_FRESH_COST / cost.max(1)).min(RUST_ROUNDS_MAX) as u32
}

/// Reruns a plan with history if no operation succeeded but some were pending. Those may have
/// succeeded in the run's extension, which the statistics omit.
fn add_late_results(
    executor: &mut Executor<'_>,
    run: FinishedRun,
) -> Result<FinishedRun, PlanError> {
    let stats = &run.report.outcome.stats;
    let has_pending = stats.operations() < stats.called;
    if stats.ok == 0 && has_pending && executor.subject().starts_programs() {
        return executor.run(run.plan, None);
    }
    Ok(run)
}

struct Verifier<'a> {
    variants: &'a Variants<'a>,
    before: Option<FailureRate>,
    required_passes: u32,
    /// The number of variants of each family.
    rounds: u32,
    /// The number of initial variants that cycle through all families. Later variants all come from
    /// the measured family.
    shared_runs: u32,
    runs: u32,
    passed: u32,
    same_failure: Option<FailedRun>,
    other_failure: Option<FailedRun>,
    undecided: Option<String>,
    /// Explains the most recent vacuous run among the measured family's variants.
    vacuity: String,
    fresh_coverage: Coverage,
    /// The entries of `StoredRepro::exercised` that no run has had yet.
    unexercised: Vec<String>,
    /// The first excuse for the violated comparison that is not in `StoredRepro::excuses`.
    new_excuse: Option<String>,
}

impl<'a> Verifier<'a> {
    fn new(variants: &'a Variants<'a>, repro: &StoredRepro, affordable: u32) -> Verifier<'a> {
        let before = repro.variants.clone().filter(|rate| variants.families.contains(&rate.family));
        let rounds = if before.is_some() { ROUNDS.max(affordable) } else { UNMEASURED_ROUNDS };
        Verifier {
            variants,
            required_passes: before.as_ref().map_or(0, FailureRate::required_passes),
            before,
            rounds,
            shared_runs: rounds * variants.families.len() as u32,
            runs: 0,
            passed: 0,
            same_failure: None,
            other_failure: None,
            undecided: None,
            vacuity: String::new(),
            fresh_coverage: variants.empty_coverage(),
            unexercised: repro.exercised.clone(),
            new_excuse: None,
        }
    }

    /// Returns the family of a variant, and its number in that family.
    fn variant_at(&self, index: u32) -> (Family, u32) {
        let families = &self.variants.families;
        match (&self.before, index.checked_sub(self.shared_runs)) {
            (Some(rate), Some(extra)) => (rate.family, self.rounds + extra),
            _ => (families[index as usize % families.len()], index / families.len() as u32),
        }
    }

    fn is_complete(&self) -> bool {
        let is_enough = |extra: u32| {
            self.passed >= self.required_passes
                || self.rounds + extra >= self.required_passes * ATTEMPTS_PER_PASS
        };
        self.same_failure.is_some()
            || self.runs.checked_sub(self.shared_runs).is_some_and(is_enough)
    }

    /// Records a variant of `family`, or a rerun of the plan on which that family is based.
    fn record(&mut self, family: Family, is_variant: bool, run: Result<FinishedRun, PlanError>) {
        self.runs += u32::from(is_variant);
        if let (Family::Fresh, Ok(run)) = (family, &run) {
            self.fresh_coverage.add_run(run);
        }
        if let Ok(run) = &run {
            self.record_exercised(run);
        }
        let is_measured = is_variant && self.before.as_ref().is_some_and(|it| it.family == family);
        let is_shrunk = self.variants.is_shrunk(family);
        let failed = |run| FailedRun { run, family: is_variant.then_some(family), is_shrunk };
        match self.variants.classify(family, run) {
            Evidence::SameFailure(run) => self.same_failure = Some(failed(run)),
            Evidence::OtherFailure(run) => {
                self.other_failure.get_or_insert(failed(run));
            }
            Evidence::Undecided(reason) => self.undecided = Some(reason),
            Evidence::Pass if is_measured => self.passed += 1,
            Evidence::Vacuous(reason) if is_measured => self.vacuity = reason,
            Evidence::Pass | Evidence::Vacuous(_) => {}
        }
    }

    fn record_exercised(&mut self, run: &FinishedRun) {
        let repro = self.variants.repro;
        if !self.unexercised.is_empty() {
            let mut parts = list_exercised(self.variants.subject, repro, run);
            parts.extend(Annex::of(&run.report.outcome.stats).comparisons.held);
            self.unexercised.retain(|part| !parts.contains(part));
        }
        if self.new_excuse.is_none() {
            let mut excuses = list_excuses(&repro.exercised, run).into_iter();
            self.new_excuse = excuses.find(|excuse| !repro.excuses.contains(excuse));
        }
    }

    fn verdict(&self) -> Verdict {
        // Ignore gaps that cannot be waived, such as `checks.sometimes`: covering them may take far
        // more seeds.
        let mut gaps = self.fresh_coverage.gaps(true).into_iter();
        if self.same_failure.is_some() {
            Verdict::StillFails
        } else if self.other_failure.is_some() {
            Verdict::FailsDifferently
        } else if let Some(reason) = &self.undecided {
            Verdict::Undecided(reason.clone())
        } else if self.before.is_none() {
            Verdict::Unmeasured
        } else if !self.is_complete() {
            Verdict::OutOfTime
        } else if let Some(gap) = gaps.find(|gap| gap.is_vacuous && gap.waiver.is_some()) {
            Verdict::Vacuous(gap.message())
        } else if self.passed < self.required_passes {
            Verdict::Vacuous(self.vacuity.clone())
        } else if let Some(excuse) = &self.new_excuse {
            Verdict::Vacuous(format!("unlike before, {excuse}"))
        } else if let Some(part) = self.unexercised.first() {
            Verdict::Vacuous(format!("the failing runs tested `{part}`, and these do not"))
        } else {
            Verdict::Fixed
        }
    }
}
