//! Compares a single run with what a test expects of it.

use super::failure::{self, Failure};
use super::{ViolationMatch, match_violation};
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_engine::scenario::Waiver;
use squall_explore::FinishedRun;

/// Fails if the run did not pass, or if it has a fatal warning. A warning is fatal if it is denied
/// or non-advisory. Warnings whose codes are in `allowed` are ignored.
pub(super) fn check_holds(run: &FinishedRun, allowed: &[String]) -> Result<(), Failure> {
    if run.report.outcome.ending != Ending::Passed {
        return Err(Failure::from_failed_run(run));
    }
    let is_allowed = |code: &str| {
        allowed.iter().filter_map(|name| Waiver::from_name(name)).any(|it| it.includes(code))
    };
    let mut warnings = run.report.outcome.oversights.iter().filter(|it| !is_allowed(&it.reason));
    match warnings.find(|it| !it.is_advisory() || run.plan.checks.denies(&it.reason)) {
        Some(warning) => Err(Failure::from_protocol_warning(run, warning)),
        None => Ok(()),
    }
}

/// Returns an error unless the run violates `property`.
pub(super) fn check_violates(run: &FinishedRun, property: &str) -> Result<(), Failure> {
    let outcome = &run.report.outcome;
    match &outcome.ending {
        Ending::Violated(violation) => match match_violation(violation, property) {
            ViolationMatch::Expected => Ok(()),
            ViolationMatch::OtherReason | ViolationMatch::OtherProperty => {
                Err(Failure::unexpected_violation(run, property))
            }
        },
        Ending::Undecided(_) | Ending::OutOfSteps(_) => Err(Failure::from_failed_run(run)),
        Ending::Passed => {
            let warnings = outcome.oversights.iter().map(failure::format_warning);
            let Plan { name, seed, .. } = &run.plan;
            let headline =
                format!("{name}: expected {property} to be violated, but seed {seed} passed");
            Err(Failure::from_message(headline).with_lines(warnings))
        }
    }
}
