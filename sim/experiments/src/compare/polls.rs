//! Tells background work from polling. The calls of a request's background work are those whose
//! shape an idle run lacks: workers also poll, with new arguments each time.

use super::judge::Judge;
use crate::data::traffic::Call;
use crate::data::{Delivery, Experiment, Schedule, Step, Variation};
use squall_engine::subject::PlanError;
use std::collections::BTreeSet;

/// Returns the shapes of the calls that the programs make without any request.
pub(crate) fn list_idle_shapes(judge: &Judge<'_>) -> Result<Option<BTreeSet<String>>, PlanError> {
    let schedule = Schedule::Reference(Variation::Idle);
    let idle = Experiment::standalone(schedule);
    Ok(judge.run_control(&idle)?.map(|trial| trial.calls.keys().cloned().collect()))
}

/// Removes the steps after the last reply that also occur without a request.
pub(crate) fn remove_polls(judge: &Judge<'_>, steps: &mut Vec<Step>) -> Result<(), PlanError> {
    if steps.iter().any(|step| step.is_background) {
        let idle = list_idle_shapes(judge)?;
        steps.retain(|step| {
            let is_new = |shape| idle.as_ref().is_some_and(|idle| !idle.contains(&shape));
            let call = step.call.as_ref().filter(|call| !call.is_upkeep());
            let shape = call.map(Call::shape).or(step.delivery.as_ref().map(Delivery::shape));
            !step.is_background || step.is_reached || shape.is_some_and(is_new)
        });
    }
    Ok(())
}
