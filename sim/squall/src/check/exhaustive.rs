//! Tests that try every run within a few deviations of a base run.

use super::failure::Failure;
use super::once::SingleRun;
use super::search::{Host, check_vacuity};
use super::{Check, runs};
use squall_explore::BoundedCoverage;
use squall_explore::sweep::{ExhaustiveOptions, search_exhaustively};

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
        ExhaustiveCheck { check: self, options: ExhaustiveOptions::new(bound) }
    }
}

/// A test of every run within a bound. Created by [`Check::exhaustive`].
#[derive(Clone)]
#[non_exhaustive]
#[must_use = "nothing runs before `holds` or `finds`"]
pub struct ExhaustiveCheck {
    check: Check,
    options: ExhaustiveOptions,
}

impl ExhaustiveCheck {
    /// Also takes a true `cx.chance`, another small random choice and a late timer as deviations.
    pub fn node_deviations(mut self) -> ExhaustiveCheck {
        self.options.node_deviations = true;
        self
    }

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
        let ExhaustiveCheck { mut check, options } = self;
        if let Some(single) = SingleRun::from_environment()? {
            return single.assert(&check, property).map(|_| BoundedCoverage::default());
        }
        if !check.repros.is_empty() {
            return Err(Failure::from_message("`.exhaustive` needs a scenario, not a repro"));
        }
        if check.strategy.is_some() {
            return Err(Failure::from_message("`.exhaustive` cannot be combined with `.strategy`"));
        }
        if check.seeds.is_empty() {
            check.seeds.push(0);
        }
        let prepared = check.clone().prepare()?;
        let mut index = 0;
        runs::run_seeds(&prepared.planner, &prepared.seeds, 1, |run| {
            index += 1;
            prepared.check_determinism(&run, index - 1)
        })?;

        let name = prepared.scenario_name().to_string();
        let (sweep, host) = (check.build_sweep(&prepared, 0..=0)?, Host::new(&prepared, property));
        let seeds = prepared.seeds.iter().copied();
        let (progress, _) = search_exhaustively(&sweep, seeds, &options, &host, &mut |_| {})
            .map_err(|error| Failure::from_message(error.to_string()))?;
        host.result()?;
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
