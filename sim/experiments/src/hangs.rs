//! Repeats one of an experiment's writes at its end, to find a service that has stopped writing.

use crate::differences::Difference;
use crate::judge::Judge;
use crate::kinds::Kind;
use crate::references::Variation;
use crate::script::ScriptCaller;
use crate::verdict::describe_replies;
use crate::{Call, Class, Reason, Trial, Verdict};
use squall_engine::subject::PlanError;
use squall_engine::units::Span;

pub(crate) const HANG: Reason = Reason::Violation("hang");
/// The pause between two tries of the write.
const PAUSE: Span = Span::secs(1);
/// The shortest timeout of an experiment's clients.
pub(crate) const TIMEOUT_MIN: Span = Span::secs(5);

/// A write that never got a response.
#[derive(Clone, Debug)]
pub(crate) struct Hang {
    client: u32,
    request: String,
    waited: Span,
}

/// Sends a write until it gets any response, for at most `limit`.
pub(crate) fn probe(caller: &mut ScriptCaller<'_>, write: &Call, limit: Span) -> Option<Hang> {
    let deadline = caller.system.now() + limit;
    let has_status = !write.declaration(caller.config).line().is_empty();
    caller.retries = 0;
    while caller.system.can_continue() {
        let sent = caller.system.now();
        let reply = caller.send(write);
        // Without a status, only its time tells an error from a timeout.
        let is_error = !has_status && caller.system.now().since(sent) < TIMEOUT_MIN;
        if reply.status != 0 || reply.class != Class::Unknown || is_error {
            break;
        } else if sent >= deadline {
            return Some(Hang { client: write.client, request: reply.request, waited: limit });
        }
        caller.wait(PAUSE);
    }
    None
}

/// Fails the verdict if the trial's write hangs, and that of no sequential run does.
pub(crate) fn evaluate(
    judge: &Judge<'_>,
    kind: &dyn Kind,
    trial: &Trial,
    verdict: &mut Verdict,
) -> Result<(), PlanError> {
    let Some(Hang { client, request, waited }) = &trial.hang else { return Ok(()) };
    let orders = kind.allowed_orders(judge.experiment.clients(), trial);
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
    verdict.comparison.sides = ["this run".to_string(), "in sequence".to_string()];
    verdict.fail(HANG, sentence, &[difference]);
    Ok(())
}
