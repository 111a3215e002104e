//! The failure rate of a repro's variants, and the number of passing runs needed to show a fix.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The accepted probability that a stored lower bound exceeds the true failure rate.
const BOUND_RISK: f64 = 0.04;
/// The accepted probability that all required variants pass by luck, if the rate equals its bound.
const MISS_RISK: f64 = 0.01;
/// Bounds are multiples of `1 / BOUND_STEPS`, which limits the required passes to 4,603.
const BOUND_STEPS: u32 = 1_000;
/// The maximum number of runs in a measurement.
pub(crate) const MEASURED_RUNS_MAX: u32 = 2_000;

/// A way to derive variants from a repro. Every variant has a new seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Family {
    /// The repro's plan, with its faults at slightly different times.
    Moved,
    /// The repro's plan.
    Reseeded,
    /// A new plan of the repro's scenario, with the repro's settings.
    Fresh,
}

impl fmt::Display for Family {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Family::Moved => "moved",
            Family::Reseeded => "reseeded",
            Family::Fresh => "fresh",
        })
    }
}

/// How often one family of variants showed the repro's failure, on the code that had the bug.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FailureRate {
    /// The family that failed most often for its cost.
    pub family: Family,
    /// The number of variants, without those that chose the family.
    pub runs: u32,
    /// The number of these variants that showed the failure.
    pub failing: u32,
    /// A lower bound of the rate, with a confidence of 96%.
    pub at_least: f64,
}

impl FailureRate {
    /// The confidence that a bug is fixed after [`FailureRate::required_passes`] variants pass.
    pub const CONFIDENCE: f64 = 1.0 - (BOUND_RISK + MISS_RISK);

    /// Computes a lower bound on the failure rate. Returns `None` if that bound is zero.
    ///
    /// A measurement ends after enough failures or at a time limit, and failing runs are shorter,
    /// so `runs` depends on the outcomes. The bound is therefore taken from a confidence sequence,
    /// which holds under any stopping rule: by Ville's inequality, the probability that
    /// `(n + 1) * binomial_pmf(k; n, p)` ever falls to `BOUND_RISK` is at most `BOUND_RISK`.
    #[must_use]
    pub fn new(family: Family, failing: u32, runs: u32) -> Option<FailureRate> {
        if failing == 0 || failing > runs || runs > MEASURED_RUNS_MAX {
            return None;
        }
        let (k, n) = (f64::from(failing), f64::from(runs));
        let log_choose: f64 = (1..=failing).map(f64::from).map(|i| ((n - k + i) / i).ln()).sum();
        let is_excluded = |p: &f64| {
            let log_pmf = log_choose + k * p.ln() + (n - k) * (1.0 - p).ln();
            *p < k / n && (n + 1.0) * log_pmf.exp() <= BOUND_RISK
        };
        let rates = (1..BOUND_STEPS).map(|step| f64::from(step) / f64::from(BOUND_STEPS));
        let at_least = rates.take_while(is_excluded).last()?;
        Some(FailureRate { family, runs, failing, at_least })
    }

    /// Returns true if `failing` and `runs` justify the bound `at_least`.
    pub(super) fn is_valid(&self) -> bool {
        let lowest = 1.0 / f64::from(BOUND_STEPS);
        FailureRate::new(self.family, self.failing, self.runs)
            .is_some_and(|derived| (lowest..=derived.at_least).contains(&self.at_least))
    }

    /// Returns how many variants must pass, with no failure, to rule out the measured rate.
    #[must_use]
    pub fn required_passes(&self) -> u32 {
        (MISS_RISK.ln() / (1.0 - self.at_least).ln()).ceil() as u32
    }
}

impl fmt::Display for FailureRate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let FailureRate { family, runs, failing, at_least } = self;
        let percent = at_least * 100.0;
        write!(f, "{failing} of {runs} {family} variants failed, a rate of at least {percent:.1}%")
    }
}
