//! Tests that try every run within a few deviations of a base run.

use super::failure::Failure;
use super::once::SingleRun;
use super::{Check, PreparedCheck, ViolationMatch, diagnostics, match_violation, runs};
use super::{vacuity, verdict};
use squall_explore::repro::Repro;
use squall_explore::sweep::{
    Finding, Findings, RunSpace, Shard, Sweep, SweepEnvironment, Task, Variant, sweep_exhaustively,
};
use squall_explore::watchdog::Watchdog;
use squall_explore::{BoundedCoverage, FinishedRun, Tally};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

impl Check {
    /// Tests every run that differs from the run of a seed by at most `bound` deviations: dropped,
    /// duplicated or delayed messages, partitions and crashes. Without seeds, seed 0 is used. See
    /// [Exhaustive search](crate::guide::exhaustive).
    ///
    /// ```
    /// use squall::example::Copies;
    ///
    /// let copies = squall::check::<Copies>()
    ///     .scenario("[cluster]\nnodes = 1\nclients = 1\n[workload]\noperations = 2")
    ///     .set("budget.wiped=0");
    /// let covered = copies.exhaustive(1).holds();
    /// assert!(covered.runs[1] > 0);
    /// ```
    pub fn exhaustive(self, bound: u32) -> ExhaustiveCheck {
        ExhaustiveCheck { check: self, bound }
    }
}

/// A test of every run within a bound. Created by [`Check::exhaustive`].
#[derive(Clone)]
#[non_exhaustive]
#[must_use = "nothing runs before `holds` or `finds`"]
pub struct ExhaustiveCheck {
    check: Check,
    bound: u32,
}

impl ExhaustiveCheck {
    /// Asserts that every run passes, and returns what was covered.
    ///
    /// # Panics
    /// Panics in the same cases as [`Check::holds`], with a failing run that has the fewest
    /// deviations.
    #[track_caller]
    pub fn holds(self) -> BoundedCoverage {
        match self.search(None) {
            Ok(covered) => covered,
            Err(failure) => panic!("{failure}"),
        }
    }

    /// Asserts that a run violates `property`, and that no run with as few deviations violates
    /// another property. Returns what was covered.
    ///
    /// # Panics
    /// Panics in the same cases as [`Check::finds`].
    #[track_caller]
    pub fn finds(self, property: &str) -> BoundedCoverage {
        match self.search(Some(property)) {
            Ok(covered) => covered,
            Err(failure) => panic!("{failure}"),
        }
    }

    fn search(self, property: Option<&str>) -> Result<BoundedCoverage, Failure> {
        let ExhaustiveCheck { mut check, bound } = self;
        if let Some(single) = SingleRun::from_environment()? {
            return single.assert(&check, property).map(|_| BoundedCoverage::default());
        }
        if !check.repros.is_empty() {
            return Err(Failure::from_message("`.exhaustive` needs a scenario, not a repro"));
        }
        if check.seeds.is_empty() {
            check.seeds.push(0);
        }
        let planner = check.build_planner()?;
        let prepared = check.prepare()?;
        let mut index = 0;
        runs::run_seeds(&prepared.planner, &prepared.seeds, 1, |run| {
            index += 1;
            prepared.check_determinism(&run, index - 1)
        })?;

        let name = prepared.scenario_name().to_string();
        let sweep = Sweep {
            lanes: vec![Variant { called: name.clone(), cell: Vec::new(), planner }],
            space: RunSpace { lanes: 1, seeds: 0..=0, shard: Shard::WHOLE },
            jobs: prepared.jobs,
            sets: prepared.settings.clone(),
            stop_after: None,
            findings: Findings::default(),
        };
        let host = Host {
            property,
            allowed: &prepared.allowed,
            failed: OnceLock::new(),
            is_found: AtomicBool::new(false),
        };
        let seeds = prepared.seeds.iter().copied();
        let progress = sweep_exhaustively(&sweep, seeds, bound, &host, &mut |_| {})
            .map_err(|error| Failure::from_message(error.to_string()))?;
        if let Some(run) = host.failed.get() {
            return Err(describe_failed_run(&prepared, run, property));
        }
        let tally = &progress.tallies[0];
        let covered = tally.bounded().expect("an exhaustive search has its coverage").clone();
        match property {
            None => check_vacuity(&prepared, tally)?,
            Some(_) if host.is_found.into_inner() => {}
            Some(property) => {
                let headline = format!("{name}: expected {property} to be violated");
                return Err(Failure::from_message(headline).with_lines(covered.describe(true)));
            }
        }
        // This output is visible with `cargo test -- --nocapture`.
        println!("{name}: {}", covered.describe(true).join("; "));
        Ok(covered)
    }
}

fn check_vacuity(prepared: &PreparedCheck, tally: &Tally) -> Result<(), Failure> {
    let mut coverage = vacuity::empty_coverage(&prepared.planner, &prepared.allowed);
    coverage.merge(&tally.coverage);
    let name = prepared.scenario_name();
    let gaps = vacuity::check_vacuity(name, &coverage);
    if gaps.is_empty() {
        return Ok(());
    }
    let runs = squall_check::markup::format_count(tally.runs, "run");
    Err(Failure::vacuous(name, &runs, &gaps))
}

fn describe_failed_run(
    prepared: &PreparedCheck,
    run: &FinishedRun,
    property: Option<&str>,
) -> Failure {
    let failure = match property {
        Some(property) => Failure::unexpected_violation(run, property),
        None => verdict::check_holds(run, &prepared.allowed).expect_err("the run failed"),
    };
    let origin = prepared.origin(run.plan.seed);
    let diagnostics =
        diagnostics::collect_case_diagnostics(prepared.planner.subject(), run, origin);
    failure.without_seed_in_rerun_command().with_diagnostics(diagnostics)
}

/// Compares each run with what the test expects, and stops the search at the first that fails it.
struct Host<'a> {
    property: Option<&'a str>,
    allowed: &'a [String],
    failed: OnceLock<FinishedRun>,
    is_found: AtomicBool,
}

impl SweepEnvironment for Host<'_> {
    fn clock(&self) -> Duration {
        Duration::ZERO
    }

    fn enough(&self) -> bool {
        self.failed.get().is_some()
    }

    fn watchdog(&self, _: usize) -> Watchdog {
        runs::create_abort_on_hang_watchdog()
    }

    fn ended(&self, _: Task, run: &FinishedRun) {
        let has_failed = match (self.property, run.report.outcome.violation()) {
            (None, _) => verdict::check_holds(run, self.allowed).is_err(),
            (Some(_), None) => false,
            (Some(property), Some(violation)) => {
                let matched = match_violation(violation, property);
                self.is_found.fetch_or(matched == ViolationMatch::Expected, Ordering::Relaxed);
                matched == ViolationMatch::OtherProperty
            }
        };
        if has_failed {
            self.failed.get_or_init(|| run.clone());
        }
    }

    fn found(&self, _: &Finding, _: &Repro) -> Result<(), String> {
        Ok(())
    }
}
