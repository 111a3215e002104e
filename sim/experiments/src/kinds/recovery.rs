//! Waits two more hours before something counts as broken for good, since job queues and locks
//! often recover after minutes or an hour.

use super::hangs::HANG;
use crate::compare::differences::{Difference, compare};
use crate::compare::judge::{Judge, Nearest};
use crate::data::{
    Delay, Experiment, Extension, Later, Reason, Reply, State, Trial, Variation, Verdict,
};
use crate::run::waits::LONG_WAIT;
use squall_engine::scenario::Waiver;
use squall_engine::subject::PlanError;
use squall_engine::units::Span;
use std::sync::Arc;

pub(crate) const STILL_FAILS: Reason = Reason::Violation("still-fails");
/// Most recoveries take less than this, which is far cheaper to wait for.
pub(crate) const SHORT_WAIT: Span = Span::secs(5 * 60);

impl Delay {
    pub(crate) fn to_reason(self, violation: Reason) -> Reason {
        match self {
            Delay::Recovered(_) => Reason::Warning(Waiver::SlowRecovery),
            Delay::Lasting | Delay::Deferred | Delay::Cut(_) | Delay::Unknown => violation,
        }
    }

    pub(crate) fn describe(self) -> String {
        self.describe_wait(LONG_WAIT)
    }

    pub(crate) fn describe_wait(self, limit: Span) -> String {
        match self {
            Delay::Recovered(span) => format!("That ends within another {span}."),
            Delay::Lasting => format!("The problem remains {limit} later."),
            Delay::Cut(span) => {
                format!(
                    "The problem remains {span} later; the programs are too busy to wait longer."
                )
            }
            Delay::Deferred => "The service may still recover.".to_string(),
            Delay::Unknown => "A longer wait for a recovery has failed.".to_string(),
        }
    }
}

fn defer(judge: &Judge<'_>) -> Delay {
    judge.has_deferred.set(true);
    Delay::Deferred
}

/// Repeats the experiment, and then its later request at `index` until that succeeds.
fn wait_for_request(judge: &Judge<'_>, index: usize) -> Result<Delay, PlanError> {
    if judge.defers_confirmation {
        return Ok(defer(judge));
    }
    let extended =
        Experiment { extension: Some(Extension::Request(index)), ..judge.experiment.clone() };
    Ok(judge.run_control(&extended)?.map_or(Delay::Unknown, |trial| trial.delay))
}

/// Repeats the experiment, and then its reads for `limit`.
pub(crate) fn repeat_reads(
    judge: &Judge<'_>,
    limit: Span,
) -> Result<Option<Arc<Trial>>, PlanError> {
    let extension = Some(Extension::Reads(limit));
    judge.run_control(&Experiment { extension, ..judge.experiment.clone() })
}

impl Trial {
    /// Returns the time of the first later state that has all reads and satisfies `is_right`.
    pub(crate) fn find_recovery(&self, is_right: &dyn Fn(&State) -> bool) -> Option<Span> {
        let is_complete = |state: &State| self.state.keys().all(|key| state.contains_key(key));
        let mut states = self.later_states.iter();
        states.find(|(_, state)| is_complete(state) && is_right(state)).map(|(time, _)| *time)
    }
}

/// Repeats the experiment with further reads, until `is_right` holds for them.
pub(crate) fn wait_for_state(
    judge: &Judge<'_>,
    is_right: &dyn Fn(&State) -> bool,
) -> Result<Delay, PlanError> {
    if judge.defers_confirmation {
        return Ok(defer(judge));
    }
    for limit in [SHORT_WAIT, LONG_WAIT] {
        let Some(trial) = repeat_reads(judge, limit)? else { return Ok(Delay::Unknown) };
        if let Some(time) = trial.find_recovery(is_right) {
            return Ok(Delay::Recovered(time));
        } else if let Delay::Cut(_) = trial.delay {
            return Ok(trial.delay);
        }
    }
    Ok(Delay::Lasting)
}

/// Waits until the first difference from `nearest` ends.
pub(crate) fn wait_for_reads(judge: &Judge<'_>, nearest: &Nearest) -> Result<Delay, PlanError> {
    wait_for_state(judge, &|state| {
        !nearest.differences[0].is_among(&compare(&judge.masks, state, &nearest.reference.state))
    })
}

/// Returns the reply to the write that follows a sequential run. Without an earlier request, that
/// write is the first.
pub(crate) fn find_later_reply(
    judge: &Judge<'_>,
    order: &[u32],
) -> Result<Option<Reply>, PlanError> {
    if order.is_empty() {
        let alone = judge.reference(&[0], &Variation::Plain)?;
        return Ok(alone.map(|trial| trial.replies[&0].clone()));
    }
    let reference = judge.reference(order, &Variation::Plain)?;
    Ok(reference.and_then(|trial| Some(trial.later.first()?.reply.clone())))
}

/// Reports the later request at `index`, which has failed unlike in the references.
pub(crate) fn report_request(
    judge: &Judge<'_>,
    index: usize,
    later: &Later,
    sentence: String,
    verdict: &mut Verdict,
) -> Result<(), PlanError> {
    let delay = wait_for_request(judge, index)?;
    let reason = delay.to_reason(if later.reply.is_unanswered() { HANG } else { STILL_FAILS });
    let sentence = format!("{sentence} It succeeds in the sequential runs. {}", delay.describe());
    let difference =
        Difference::new(&later.operation, later.reply.describe_status(), "a success".into());
    verdict.fail_without_field(reason, sentence, difference, "in sequence");
    Ok(())
}
