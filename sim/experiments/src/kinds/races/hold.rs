//! Holds one request at a point while another runs. The result must be that of one of their orders.

use super::rules;
use super::simultaneous::Simultaneous;
use crate::compare::judge::{Allowed, Judge, Nearest};
use crate::data::{Call, Experiment, Hold, Order, Reason, Step, Survey, Trial, shorten};
use crate::explain::wording::letter;
use crate::kinds::Kind;
use crate::run::script::{HOLD, ScriptCaller};
use crate::run::system::{Action, Watch};
use crate::run::watching::Performance;
use squall_engine::subject::PlanError;

/// Holds the first call at the watched point, while the second one runs.
pub(super) fn hold_first(
    caller: &mut ScriptCaller<'_>,
    calls: &[Call],
    watch: Watch,
) -> Performance {
    let (held, other) = (&calls[0], &calls[1]);
    let reached = caller.send_until(held, Watch { holds: true, ..watch });
    caller.system.send(other);
    caller.wait_while(HOLD, &|system| system.is_busy(other.client));
    caller.system.apply(Action::Release);
    let replies = calls.iter().map(|call| caller.finish(call.client)).collect();
    Performance { replies, reached, steps: caller.system.take_steps() }
}

/// Names the steps around the point that a trial has reached.
pub(super) fn describe_place(trial: &Trial) -> Option<String> {
    let is_named = |step: &&Step| {
        step.is_reached
            || step.file.is_some()
            || step.point.is_some() && !step.call.as_ref().is_some_and(|call| call.is_upkeep())
    };
    let points = Vec::from_iter(trial.steps.iter().filter(is_named));
    let quote = |index: usize| format!("`{}`", shorten(&points[index].text));
    Some(match points.iter().position(|step| step.is_reached)? {
        0 => format!("before {}", quote(0)),
        index => format!("between {} and {}", quote(index - 1), quote(index)),
    })
}

impl Kind for Hold {
    fn perform(&self, caller: &mut ScriptCaller<'_>, calls: &[Call]) -> Performance {
        hold_first(caller, calls, Watch { point: Some(self.0.clone()), ..Watch::default() })
    }

    fn allowed(&self, clients: Order, trial: &Trial) -> Allowed {
        if trial.reached.is_some() {
            return Allowed::either_order(trial);
        }
        // The first request had ended before the second began.
        Allowed::new(vec![clients, vec![0], vec![1], Vec::new()], trial)
    }

    fn list_excused(
        &self,
        judge: &Judge<'_>,
        trial: &Trial,
        nearest: &Trial,
    ) -> Result<Vec<String>, PlanError> {
        rules::list_excused(judge, trial, nearest)
    }

    fn classify(&self, judge: &Judge<'_>, _: &Trial, _: &mut Nearest) -> Result<Reason, PlanError> {
        rules::classify(judge)
    }

    fn describe(&self, experiment: &Experiment, trial: &Trial) -> Option<String> {
        Some(format!(
            "squall delayed {} {}.",
            letter(experiment.requests[0].client),
            describe_place(trial)?
        ))
    }

    fn list_variants(&self, experiment: &Experiment, surveys: &[Survey]) -> Vec<Experiment> {
        Simultaneous.list_variants(experiment, surveys)
    }
}
