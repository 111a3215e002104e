//! Decides an experiment by the rules of its kind.

use super::{Kind, Role, hangs};
use crate::compare::judge::{Judge, Nearest};
use crate::compare::polls::remove_polls;
use crate::compare::rows::RowJudge;
use crate::data::{Experiment, Failure, FindingKey, Reason, RecordedFailure, Trial, Verdict};
use crate::explain::steps;
use crate::run::references::Runner;
use squall_config::programs::Config;
use squall_engine::plan::Plan;
use squall_engine::scenario::Waiver;
use squall_engine::subject::PlanError;

/// In the cause of a failure, this text precedes the operations. `squall_explore::symptom` has it
/// too, since the causes in baselines of release 0.1.5 end before it.
const OPERATIONS_SEPARATOR: &str = ", after ";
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
    let mut judge = Judge::new(plan, config, &experiment, run);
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
            verdict.is_effective |= experiment.failure.is_some();
        }
        Role::Reference(_) => unreachable!("a reference runs only as a control"),
    }
    if let Some(recorded) = &experiment.failure {
        recorded.review(&judge, trial, &mut verdict);
    }
    if verdict.failure.is_some() && verdict.comparison.details.is_empty() && !trial.steps.is_empty()
    {
        steps::store(&judge.locate(trial)?.steps, Some(&[]), &mut verdict.comparison);
    }
    conclude(&judge, &mut verdict);
    verdict.masked = [judge.masks.list(), verdict.masked, replicas.masked].concat();
    Ok(verdict)
}

/// Completes the cause of a failure and the result, and withdraws a failure that is unconfirmed.
fn conclude(judge: &Judge<'_>, verdict: &mut Verdict) {
    verdict.result.is_effective = verdict.is_effective;
    let Some(Failure { reason, cause, .. }) = &mut verdict.failure else { return };
    if !judge.experiment.has_field_as_cause() && *cause != verdict.comparison.operations {
        *cause += &format!("{OPERATIONS_SEPARATOR}{}", verdict.comparison.operations);
    }
    verdict.result.finding =
        Some(FindingKey { reason: reason.code().to_string(), cause: cause.clone() });
    if judge.has_deferred.get() {
        verdict.comparison.unconfirmed = verdict.failure.take().map(|failure| failure.sentence);
        verdict.comparison.differences.clear();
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
    let allowed = kind.allowed(judge.experiment.clients(), trial);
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
        judge.report(&allowed, trial, reason, nearest, &describe, verdict)
    };
    if nearest.differences.is_empty() {
        verdict.comparison.excused = kind.list_excused(judge, trial, &nearest.reference)?;
        let vacuity = judge.find_vacuity(trial, &nearest.reference)?;
        verdict.comparison.vacuous = vacuity.map(String::from);
        verdict.is_effective = vacuity.is_none();
    } else if nearest.has_only_errors(&allowed, trial) {
        report(Reason::Warning(Waiver::SequentialError), &nearest, verdict)?;
    } else {
        report(kind.classify(judge, trial, &mut nearest)?, &nearest, verdict)?;
    }
    kind.review(judge, trial, &nearest, verdict)?;
    if verdict.failure.is_none() {
        let mut rows = RowJudge::default();
        if let Some(nearest) = rows.find_difference(judge, &allowed, trial)? {
            let nearest = Nearest { remark: Some("No read shows this.".to_string()), ..nearest };
            report(Reason::Warning(Waiver::RowsDiffer), &nearest, verdict)?;
        }
        verdict.masked = rows.list_masks();
    }
    Ok(())
}
