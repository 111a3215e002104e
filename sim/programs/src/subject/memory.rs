//! Judges a run in which a node has exceeded its memory limit. The host measures memory, so the
//! moment of that can differ between runs, and the verdict needs a margin.

use crate::assertions::LateFailure;
use crate::base::memory::MemoryExcess;
use crate::config::MEMORY_CAUSE;
use crate::health::Findings;
use serde_json::json;
use squall::engine::plan::Plan;
use squall::engine::run::{Ending, Outcome};
use squall::engine::subject::PlanError;
use squall::engine::units::Bytes;
use squall::prelude::{PropertyFailure, Span};
use squall_experiments::{Trial, describe_requests, without_disturbance, without_faults};

/// Returns true if a plan has faults or requests that a control can leave out.
pub(super) fn has_control(plan: &Plan) -> bool {
    !plan.faults.is_empty() || !plan.config["operations"].is_null()
}

fn describe_faults(outcome: &Outcome) -> Option<String> {
    let latest = outcome.strikes.iter().rfind(|fault| fault.skipped.is_none())?;
    Some(format!("The latest fault was `{}`: {} of {}.", latest.fault, latest.kind, latest.whom))
}

/// Fails a run if the excess recurs, and its control stays below half the limit. `run_afresh` uses
/// no snapshot, since a restored process lacks its pages of zeros.
pub(super) fn judge(
    plan: &Plan,
    excess: &MemoryExcess,
    trial: Option<&Trial>,
    outcome: &mut Outcome,
    run_afresh: &dyn Fn(&Plan) -> Result<Findings, PlanError>,
) -> Result<(), PlanError> {
    let faults = describe_faults(outcome);
    let mut control = without_faults(plan, Span::ZERO);
    if faults.is_none() {
        control = without_disturbance(&control);
    }
    control.config["programs"][&excess.kind]["limits"]["memory"] =
        json!(Bytes::new(excess.limit / 2));
    let mut sentence = format!("{excess}.");
    sentence
        .extend(faults.or_else(|| describe_requests(plan, trial)).map(|text| format!(" {text}")));
    // An excess during the boot is an error of its run.
    let is_modest = run_afresh(&control).is_ok_and(|control| control.memory_excess.is_none());
    let recurs = run_afresh(plan)?.memory_excess.is_some_and(|again| again.kind == excess.kind);
    let cause = format!("{MEMORY_CAUSE}{}", excess.kind);
    if recurs && is_modest {
        sentence += " That recurs from a fresh boot, and the control uses less than half as much.";
        LateFailure {
            property: "runs",
            cause,
            failure: PropertyFailure::new("out-of-memory", sentence),
        }
        .apply(outcome);
        return Ok(());
    }
    let doubt =
        if recurs { "The control does not run with half as much" } else { "That does not recur" };
    outcome.ending = Ending::Undecided(format!("{sentence} {doubt}; raise `limits.memory`."));
    outcome.cause = Some(cause);
    Ok(())
}
