//! Repeats one of an experiment's writes at its end, to find a service that has stopped writing.

use super::Kind;
use crate::compare::differences::Difference;
use crate::compare::judge::Judge;
use crate::data::{Hang, Reason, Trial, Variation, Verdict};
use crate::explain::wording::describe_replies;
use squall_engine::subject::PlanError;

pub(crate) const HANG: Reason = Reason::Violation("hang");

/// Fails the verdict if the trial's write hangs, and that of no sequential run does.
pub(crate) fn evaluate(
    judge: &Judge<'_>,
    kind: &dyn Kind,
    trial: &Trial,
    verdict: &mut Verdict,
) -> Result<(), PlanError> {
    let Some(Hang { client, request, waited }) = &trial.hang else { return Ok(()) };
    let orders = kind.allowed(judge.experiment.clients(), trial).orders;
    for order in orders.iter().filter(|order| order.contains(client)) {
        let reference = judge.reference(order, &Variation::RepeatedWrite)?;
        if reference.is_none_or(|reference| reference.hang.is_some()) {
            return Ok(());
        }
    }
    let mut sentence = format!(
        "{}, and then `{request}` got no response within `checks.recovers_within`, which is \
         {waited}. It gets one after the sequential runs.",
        describe_replies(trial)
    );
    sentence.extend(kind.describe(&judge.experiment, trial).map(|text| format!(" {text}")));
    let difference =
        Difference::new(&judge.experiment.name(), "no response".into(), "a response".into());
    verdict.fail_without_field(HANG, sentence, difference, "in sequence");
    Ok(())
}
