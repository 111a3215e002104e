//! Runs a plan again without its faults, to see whether they are what caused a failure.
//!
//! The subject does this before it reports an outage, so every command gets the same verdict.

use super::plan_config::STRACE_KEY;
use crate::health::{Findings, Topic};
use squall::engine::plan::Plan;
use squall::engine::run::Outcome;
use squall::engine::subject::PlanError;
use squall::prelude::{Span, Time};

/// Extra time for a control run, to see whether a program exits even without faults. If it does,
/// the program is a job rather than a service, and the faults only made it exit early.
const JOB_ALLOWANCE: Span = Span::secs(120);

/// Runs a plan, and returns the checks that passed.
type Runner<'a> = &'a dyn Fn(&Plan) -> Result<Vec<Topic>, PlanError>;

/// Reports a suspected failure as a violation if its check passes in a rerun without faults.
/// Otherwise the failure is only a warning.
pub(super) fn judge(
    plan: &Plan,
    findings: Findings,
    outcome: &mut Outcome,
    run: Runner<'_>,
) -> Result<(), PlanError> {
    let Findings { suspects, has_faults, .. } = findings;
    let length = outcome.simulated.since(Time::ZERO);
    let mut passed = Vec::new();
    if has_faults && !suspects.is_empty() {
        passed = run(&without_faults(plan, length))?;
    }
    for suspect in suspects {
        let mut needs_faults = passed.contains(&suspect.topic);
        if needs_faults && matches!(suspect.topic, Topic::Service(_)) {
            let longer = without_faults(plan, length + JOB_ALLOWANCE);
            needs_faults = run(&longer)?.contains(&suspect.topic);
        }
        if needs_faults {
            suspect.confirm(outcome);
            break;
        }
        suspect.dismiss(outcome);
    }
    Ok(())
}

/// Returns the plan of the control run. It lasts `length`, including any extension of the original
/// run, because a service can also fail merely from running for long.
fn without_faults(plan: &Plan, length: Span) -> Plan {
    let mut control = Plan { faults: Vec::new(), overrides: Vec::new(), ..plan.clone() };
    let extension = length.saturating_sub(plan.scenario.duration);
    control.scenario.duration += extension;
    control.scenario.calm += extension;
    if let Some(config) = control.config.as_object_mut() {
        config.remove("keep");
        config.remove(STRACE_KEY);
    }
    control
}
