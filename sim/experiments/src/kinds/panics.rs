//! Finds the panics and uncaught exceptions that only concurrent requests cause.

use super::Kind;
use crate::compare::differences::Difference;
use crate::compare::judge::{Allowed, Judge};
use crate::data::{Panic, Reason, RecordedFailure, Schedule, Trial, Variation, Verdict};
use crate::explain::wording::describe_replies;
use squall_engine::subject::PlanError;
use std::collections::BTreeSet;
use std::sync::Arc;

pub(crate) const PANIC: Reason = Reason::Violation("panic");

fn list_causes(trial: &Trial) -> BTreeSet<&String> {
    trial.panics.iter().map(|panic| &panic.cause).collect()
}

/// Returns the panics of a trial that are not allowed, and that no reference has.
pub(crate) fn list_new<'t>(
    judge: &Judge<'_>,
    trial: &'t Trial,
    references: &[Arc<Trial>],
) -> Vec<&'t Panic> {
    let mut new = Vec::from_iter(trial.panics.iter().filter(|panic| !judge.allows(panic.waiver)));
    for reference in references {
        let expected = list_causes(reference);
        new.retain(|panic| !expected.contains(&panic.cause));
        // A report that quotes a random value differs between runs, and replaces its counterpart.
        if expected.difference(&list_causes(trial)).count() >= new.len() {
            new.clear();
        }
    }
    new
}

/// Reports new panics in place of a warning, or as further differences of another failure.
/// `context` describes the requests.
pub(crate) fn report(judge: &Judge<'_>, new: &[&Panic], context: &str, verdict: &mut Verdict) {
    let Some(first) = new.first() else { return };
    let has_failed = verdict.failure.as_ref().is_some_and(|failure| match failure.reason {
        Reason::Violation(_) => true,
        Reason::Warning(code) => {
            judge.denies(code) || judge.recorded_reason.as_deref() == Some(code.name())
        }
    });
    if !has_failed {
        let sentence = format!("{}. {context}", first.sentence);
        let difference = Difference::new(&first.cause, "a panic".into(), "none".into());
        let excused = std::mem::take(&mut verdict.comparison.excused);
        verdict.fail_without_field(PANIC, sentence, difference, "in sequence");
        verdict.result.failure = Some(RecordedFailure::new(PANIC, excused));
    }
    verdict.result.add_fields(new.iter().map(|panic| &panic.cause));
}

/// Compares the panics of two concurrent requests with those of their references.
pub(crate) fn evaluate(
    judge: &Judge<'_>,
    kind: &dyn Kind,
    allowed: &Allowed,
    trial: &Trial,
    verdict: &mut Verdict,
) -> Result<(), PlanError> {
    let experiment = &judge.experiment;
    if !matches!(
        experiment.schedule,
        Schedule::Simultaneous | Schedule::Hold(_) | Schedule::Stall(_)
    ) {
        return Ok(());
    }
    let mut references = Vec::new();
    for (order, variation) in allowed.list_references() {
        if list_new(judge, trial, &references).is_empty() {
            return Ok(());
        }
        let reference = judge.reference(&order, &variation)?;
        if reference.is_none() && variation == Variation::Plain {
            verdict.undecided =
                Some(format!("a program failed in a reference run of `{}`", experiment.name()));
            return Ok(());
        }
        references.extend(reference);
    }
    let place = kind.describe(experiment, trial).unwrap_or_default();
    let context = format!("No sequential run has that. {}. {place}", describe_replies(trial));
    report(judge, &list_new(judge, trial, &references), context.trim_end(), verdict);
    Ok(())
}
