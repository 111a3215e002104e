//! Classifies a run's outcome against what its scenario expects.

use serde::{Deserialize, Serialize};
use squall_engine::plan::Plan;
use squall_engine::run::{Ending, Outcome};

#[doc(hidden)]
pub use crate::compat::verdict::*;

/// The verdict on a run, taking into account any violation that the scenario expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RunVerdict {
    /// All properties held.
    Passed,
    /// The expected property was violated.
    AsExpected,
    /// A property was violated, and no violation was expected.
    Violated,
    /// A property other than the expected one was violated.
    Otherwise,
    /// A violation was expected, but none occurred.
    NotCome,
    /// A checker ran out of budget.
    Undecided,
    /// The run reached one of its limits.
    OutOfSteps,
}

impl RunVerdict {
    /// Returns the verdict for `outcome`, given the expectation in `plan`.
    #[must_use]
    pub fn from_outcome(outcome: &Outcome, plan: &Plan) -> RunVerdict {
        match (&outcome.ending, &plan.scenario.expect) {
            (Ending::Passed, None) => RunVerdict::Passed,
            (Ending::Passed, Some(_)) => RunVerdict::NotCome,
            (Ending::Violated(_), None) => RunVerdict::Violated,
            (Ending::Violated(violation), Some(expect)) => {
                let expected = expect.properties().any(|name| name == violation.property);
                if expected { RunVerdict::AsExpected } else { RunVerdict::Otherwise }
            }
            (Ending::Undecided(_), _) => RunVerdict::Undecided,
            (Ending::OutOfSteps(_), _) => RunVerdict::OutOfSteps,
        }
    }

    /// Returns true if the run had an unexpected violation or was inconclusive.
    #[must_use]
    pub fn is_failure(self) -> bool {
        match self {
            RunVerdict::Passed | RunVerdict::AsExpected | RunVerdict::NotCome => false,
            RunVerdict::Violated
            | RunVerdict::Otherwise
            | RunVerdict::Undecided
            | RunVerdict::OutOfSteps => true,
        }
    }
}

/// Returns the name used for an ending in JSON output.
#[must_use]
pub fn ending_name(ending: &Ending) -> &'static str {
    match ending {
        Ending::Passed => "passed",
        Ending::Violated(_) => "violated",
        Ending::Undecided(_) => "undecided",
        Ending::OutOfSteps(_) => "out_of_steps",
    }
}
