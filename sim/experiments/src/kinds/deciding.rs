//! Decides an experiment by the rules of its kind.

use super::{Kind, Role, hangs, panics};
use crate::compare::doubts;
use crate::compare::judge::{Allowed, Judge, Nearest, Reading};
use crate::compare::polls::remove_polls;
use crate::compare::rows::RowJudge;
use crate::data::{
    Delays, Experiment, Failure, FindingKey, Reason, RecordedFailure, Trial, Verdict,
};
use crate::explain::introduction::introduce;
use crate::explain::steps;
use crate::run::references::Runner;
use squall_config::programs::Config;
use squall_engine::plan::Plan;
use squall_engine::scenario::Waiver;
use squall_engine::subject::PlanError;
use std::collections::BTreeSet;

/// In a cause, this text precedes each further field. `squall_explore::symptom` has it too.
const FIELD_SEPARATOR: &str = ", also in ";
/// How many further fields a message names.
const NAMED_FIELDS_MAX: usize = 4;

/// Judges the trial of a run that has passed so far.
pub fn judge(plan: &Plan, trial: &Trial, run: Runner<'_>) -> Result<Verdict, PlanError> {
    let mut replicas = trial.replicas.clone();
    let Some((experiment, config)) = Experiment::of_plan(plan).zip(Config::of_plan(plan)) else {
        return Ok(replicas);
    };
    let mut verdict = Verdict { comparison: steps::list(trial), ..Verdict::default() };
    if replicas.failure.is_some() {
        replicas.comparison.requests = verdict.comparison.requests;
        replicas.comparison.steps = verdict.comparison.steps;
        return Ok(replicas);
    }
    if let Some(error) = &trial.setup_error {
        verdict.comparison.vacuous = Some(format!("in the setup, {error}"));
        return Ok(verdict);
    }
    let recorded = experiment.failure.as_ref();
    let decide_at = |reading, trial: &Trial| {
        let mut judge = Judge::new(plan, config.clone(), &experiment, run);
        judge.reading = reading;
        let recorded = recorded.filter(|recorded| recorded.is_late == (reading == Reading::Late));
        decide_reading(judge, recorded, trial, verdict.clone())
    };
    let mut decision = match trial.at_late_read() {
        None => decide_at(Reading::Only, trial)?,
        Some(late) => decide_at(Reading::Early, trial)?.merge(decide_at(Reading::Late, &late)?),
    };
    decision.verdict.masked.extend(replicas.masked);
    if let Some(failure) = &mut decision.verdict.failure {
        failure.sentence.insert_str(0, &introduce(&config, &experiment, trial));
    }
    Ok(decision.conclude(&experiment))
}

/// The verdict on the early or on the late read.
struct Decision {
    verdict: Verdict,
    /// Whether the failure lacks a wait for a recovery.
    is_deferred: bool,
    /// Whether this read has shown the failure of a repro.
    is_recorded: bool,
    is_denied: bool,
}

fn decide_reading(
    mut judge: Judge<'_>,
    recorded: Option<&RecordedFailure>,
    trial: &Trial,
    mut verdict: Verdict,
) -> Result<Decision, PlanError> {
    let experiment = judge.experiment.clone();
    let mut trial = trial.clone();
    remove_polls(&judge, &mut trial.steps)?;
    let trial = &trial;
    steps::store(&trial.steps, None, &mut verdict.comparison);
    verdict.comparison.operations = experiment.name();
    match experiment.schedule.role() {
        Role::Compared(kind) => decide(&mut judge, kind, trial, &mut verdict)?,
        Role::Standalone(kind) => {
            kind.decide(&mut judge, trial, &mut verdict)?;
            // These kinds compare no data, so their pass counts only as that of a repro.
            verdict.is_effective |= recorded.is_some();
        }
        Role::Reference(_) => unreachable!("a reference runs only as a control"),
    }
    if let Some(recorded) = recorded {
        recorded.review(&judge, trial, &mut verdict);
        verdict.result.doubt = recorded.find_doubt(&judge, trial)?;
    }
    if verdict.failure.is_some() && verdict.comparison.details.is_empty() && !trial.steps.is_empty()
    {
        let located = judge.locate(trial)?;
        steps::store(&located.steps, Some(&[]), &mut verdict.comparison);
        verdict.comparison.calls = judge.compare_calls(&located, &[])?;
    }
    verdict.masked = [judge.masks.list(), verdict.masked].concat();
    if let Some(failure) = &mut verdict.result.failure {
        failure.is_late = judge.reading == Reading::Late;
    }
    let reason = verdict.failure.as_ref().map(|failure| failure.reason);
    let is_denied = matches!(reason, Some(Reason::Warning(code)) if judge.denies(code));
    Ok(Decision {
        verdict,
        is_deferred: judge.has_deferred.get(),
        is_recorded: recorded.is_some(),
        is_denied,
    })
}

impl Decision {
    /// Orders decisions, from a vacuous pass to a violation.
    fn rank(&self) -> impl Ord {
        let Verdict { failure, undecided, is_effective, is_recorded_warning, .. } = &self.verdict;

        let fails = self.is_denied || *is_recorded_warning;
        (
            self.verdict.is_violation(),
            fails,
            undecided.is_some(),
            failure.is_some(),
            self.is_recorded,
            *is_effective,
        )
    }

    /// Returns the worse decision, or else the early one, with the fields and the masks of both.
    fn merge(self, late: Decision) -> Decision {
        let (mut worse, other) =
            if late.rank() > self.rank() { (late, self) } else { (self, late) };
        let rows_differ = |decision: &Decision| {
            decision
                .verdict
                .failure
                .as_ref()
                .map(|failure| failure.reason == Reason::Warning(Waiver::RowsDiffer))
        };
        if rows_differ(&worse) == rows_differ(&other) {
            worse.verdict.result.add_fields(&other.verdict.result.fields);
        }
        worse.verdict.masked.retain(|field| !other.verdict.masked.contains(field));
        worse.verdict.masked.extend(other.verdict.masked);
        worse
    }

    /// Completes the cause of a failure and the result, and withdraws an unconfirmed failure.
    fn conclude(self, experiment: &Experiment) -> Verdict {
        let mut verdict = self.verdict;
        verdict.result.is_effective = verdict.is_effective;
        let Some(failure) = &mut verdict.failure else { return verdict };
        let further = BTreeSet::from_iter(verdict.result.fields.iter().skip(1));
        // One panic is one finding, whichever requests have caused it.
        if !experiment.has_field_as_cause() && failure.reason != panics::PANIC {
            failure.add_operations(&verdict.comparison.operations);
        }
        let Failure { reason, cause, sentence, .. } = failure;
        if !experiment.has_field_as_cause() && !further.is_empty() {
            cause.extend(further.iter().map(|field| format!("{FIELD_SEPARATOR}{field}")));
            *sentence += &format!(" The runs also differ in {}.", name_fields(&further));
        }
        verdict.result.finding =
            Some(FindingKey { reason: reason.code().to_string(), cause: cause.clone() });
        if self.is_deferred {
            verdict.comparison.unconfirmed = verdict.failure.take().map(|failure| failure.sentence);
            verdict.comparison.differences.clear();
            verdict.result.fields.clear();
        }
        verdict
    }
}

fn name_fields(fields: &BTreeSet<&String>) -> String {
    let named = fields.iter().take(NAMED_FIELDS_MAX).map(|field| format!("`{field}`"));
    let named = Vec::from_iter(named).join(", ");
    match fields.len().saturating_sub(NAMED_FIELDS_MAX) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}

/// Compares the replies and the reads of a trial with its references, and then the rows.
fn decide(
    judge: &mut Judge<'_>,
    kind: &dyn Kind,
    trial: &Trial,
    verdict: &mut Verdict,
) -> Result<(), PlanError> {
    hangs::evaluate(judge, kind, trial, verdict)?;
    if verdict.failure.is_some() {
        return Ok(());
    } else if let Some(reason) = kind.find_vacuity(trial) {
        verdict.comparison.vacuous = Some(reason.to_string());
        return Ok(());
    }
    let delays = Some(Delays::of_trial(&judge.experiment, trial));
    let allowed = Allowed { delays, ..kind.allowed(judge.experiment.clients(), trial) };
    let Some(mut nearest) = kind.find_nearest(judge, &allowed, trial)? else {
        let name = judge.experiment.name();
        verdict.undecided = Some(format!("a program failed in a reference run of `{name}`"));
        return Ok(());
    };
    let report = |reason, nearest: &Nearest, verdict: &mut Verdict| {
        let excused = kind.list_excused(judge, trial, &nearest.reference)?;
        verdict.result.failure =
            Some(RecordedFailure::new(reason, excused).with_field(judge, nearest));
        let describe = |located: &Trial| kind.describe(&judge.experiment, located);
        judge.report(&allowed, trial, reason, nearest, &describe, verdict)?;
        doubts::record(judge, trial, &nearest.order, verdict)
    };
    if nearest.differences.is_empty() {
        verdict.comparison.excused = kind.list_excused(judge, trial, &nearest.reference)?;
        let vacuity = judge.find_vacuity(trial, &nearest.reference)?;
        verdict.comparison.vacuous = vacuity.map(String::from);
        verdict.is_effective = vacuity.is_none();
    } else if nearest.has_only_errors(&allowed, trial) && !has_listed_error(judge, &nearest) {
        report(Reason::Warning(Waiver::SequentialError), &nearest, verdict)?;
    } else {
        let all = nearest.differences.clone();
        report(kind.classify(judge, trial, &mut nearest)?, &nearest, verdict)?;
        verdict.result.add_fields(all.iter().map(|difference| &difference.field));
    }
    kind.review(judge, trial, &nearest, verdict)?;
    panics::evaluate(judge, kind, &allowed, trial, verdict)?;
    // A fault may delay the work that the rows of an early read show.
    let is_in_progress = judge.reading == Reading::Early && judge.experiment.has_fault;
    if verdict.failure.is_none() && !is_in_progress {
        let mut rows = RowJudge::default();
        if let Some(nearest) = rows.find_difference(judge, &allowed, trial)? {
            let nearest = Nearest { remark: Some("No read shows this.".to_string()), ..nearest };
            report(Reason::Warning(Waiver::RowsDiffer), &nearest, verdict)?;
        }
        verdict.masked = rows.list_masks();
    }
    Ok(())
}

/// Returns true if a reference has the 5xx with which a derived write rejects its repetition.
fn has_listed_error(judge: &Judge<'_>, nearest: &Nearest) -> bool {
    judge.experiment.requests.iter().any(|request| {
        let write = &judge.config.operations[&request.operation];
        let reply = nearest.reference.replies.get(&request.client);
        write.derived
            && reply.is_some_and(|reply| reply.status >= 500 && write.fails.contains(&reply.status))
    })
}
