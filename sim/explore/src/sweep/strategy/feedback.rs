//! Runs a plan with the observers that its strategy learns from.

use super::states::StateCollector;
use super::{Strategy, Task};
use crate::exec::watchdog::Watchdog;
use crate::sweep::{SweepEnvironment, SweepError};
use crate::{Executor, FinishedRun, RunHandles};
use squall_engine::plan::Plan;
use squall_engine::scenario::Roster;
use squall_engine::subject::{PlanError, RunOptions, Subject};
use squall_engine::trace::Reader;

/// Runs the plan of a task. Also returns the states for [`Strategy::lesson`].
pub(crate) fn run_for_strategy(
    strategy: &dyn Strategy,
    (task, plan): (Task, Plan),
    subject: &dyn Subject,
    host: &dyn SweepEnvironment,
    watchdog: &mut Watchdog,
    handles: &RunHandles,
) -> Result<(FinishedRun, Vec<u64>), SweepError> {
    let to_error = |error: PlanError| SweepError::Words(error.to_string());
    // The packets of real programs have no kinds.
    if strategy.surveys(task) && !subject.capabilities().opaque_messages {
        let mut options = RunOptions::default().without_history();
        options.choice_points = true;
        let clock = || host.clock();
        let result =
            Executor::new(subject, &clock, watchdog).with_handles(handles).run_with(plan, options);
        let (run, recording) = result.map_err(to_error)?;
        let roster = Roster::new(&run.plan.cluster, &subject.facts().kinds);
        let points = recording.choice_points.unwrap_or_default();
        strategy.record_survey(task, &run.plan, &roster, &points);
        return Ok((run, Vec::new()));
    }
    let mut states = strategy.watches(task).then(StateCollector::default);
    let reader = states.as_mut().map(|states| states as &mut dyn Reader);
    let run = host.run_with_handles(subject, plan, reader, watchdog, handles).map_err(to_error)?;
    Ok((run, states.map(StateCollector::into_states).unwrap_or_default()))
}
