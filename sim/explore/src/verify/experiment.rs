//! Verifies the repro of an experiment. A change can move the point at which a request must be
//! held or killed, so every such point is tried, and no failure rate is needed.

use super::{FailedRun, Verdict, Verification};
use crate::annex::Annex;
use crate::captured_values::CapturedValues;
use crate::repro::StoredRepro;
use crate::{Executor, RunHandles};
use squall_engine::run::Ending;
use squall_engine::subject::{PlanError, PlanKey, ProgramPlan};

/// Why passes of all variants would not show a fix. `vary_experiment` leaves this in the
/// `experiment_result` of its handles.
#[derive(Debug)]
pub struct Doubt(pub Option<String>);

pub(crate) fn is_experiment(repro: &StoredRepro) -> bool {
    ProgramPlan(&repro.plan).has(PlanKey::Experiment)
}

pub(super) fn verify(
    executor: &mut Executor<'_>,
    repro: &StoredRepro,
    stop: &mut dyn FnMut(u32) -> bool,
) -> Result<Verification, PlanError> {
    let mut result =
        Verification { verdict: Verdict::Fixed, failure: None, runs: 0, passed: 0, before: None };
    let operations = executor.subject().declared_operations();
    let operations =
        operations.ok_or_else(|| PlanError("this protocol has no experiments".into()))?;
    let handles = RunHandles::with_new_cache();
    let (previous, mut error) = (executor.replace_handles(handles.clone()), None);
    let mut annex = Annex::default();
    let mut vacuity = "no experiment has run".to_string();
    operations.vary_experiment(&repro.plan, repro.cause.as_deref(), &handles, &mut |plan| {
        let run = executor.run_without_history(plan, None).map_err(|it| error = Some(it)).ok()?;
        let outcome = run.report.outcome.clone();
        annex = Annex::of(&outcome.stats);
        result.runs += 1;
        result.verdict = match &outcome.ending {
            Ending::Passed => {
                let seen = outcome.stats.observations();
                result.passed += u32::from(seen.effective_experiments == Some(1));
                if let Some(reason) = seen.comparison.and_then(|it| it.vacuous) {
                    vacuity = reason;
                }
                if !stop(result.runs) {
                    return Some(outcome);
                }
                Verdict::OutOfTime
            }
            Ending::Undecided(why) | Ending::OutOfSteps(why) => Verdict::Undecided(why.clone()),
            Ending::Violated(_) => {
                let is_same = repro.has_symptom_of(&run);
                result.failure = Some(FailedRun { run, family: None, is_shrunk: false });
                if is_same { Verdict::StillFails } else { Verdict::FailsDifferently }
            }
        };
        None
    });
    executor.replace_handles(previous);
    if result.verdict == Verdict::Fixed && result.passed == 0 {
        result.verdict = Verdict::Vacuous(vacuity);
    }
    if matches!(result.verdict, Verdict::Fixed | Verdict::Vacuous(_))
        && let Some(Doubt(Some(reason))) = handles.experiment_result.take()
    {
        let reason = CapturedValues::new(&annex).hide(&reason);
        result.verdict = Verdict::Vacuous(match result.verdict {
            Verdict::Vacuous(vacuity) => format!("{vacuity}; {reason}"),
            _ => reason,
        });
    }
    error.map_or(Ok(result), Err)
}
