//! Applies the rules of new work to a fault at one point.

use crate::compare::judge::Judge;
use crate::data::{Disturbance, Experiment, Fault, Outage, Profiling, Schedule, Trial, Verdict};
use crate::explain::wording::describe_replies;
use crate::kinds::Kind;
use crate::kinds::new_work::rules::{Context, judge_experiment};
use squall_engine::subject::PlanError;
use squall_engine::units::Span;

/// Judges the rounds of new work that have followed the fault of `experiment`, if it has any.
pub(super) fn review_new_work(
    fault: &Fault,
    judge: &Judge<'_>,
    experiment: &Experiment,
    trial: &Trial,
    verdict: &mut Verdict,
) -> Result<(), PlanError> {
    let Some(Profiling { operations }) = experiment.new_work.clone() else { return Ok(()) };
    let control = Outage {
        disturbance: Disturbance::None,
        length: Span::ZERO,
        operations,
        tracks_writes: false,
    };
    let cause = fault.describe(experiment, trial).unwrap_or_default();
    let context = Context {
        experiment: experiment.clone(),
        control: Experiment::standalone(Schedule::Outage(control)),
        fault: format!("{}. {cause}", describe_replies(trial)),
        remarks: Vec::new(),
        dependency: None,
        waiver: None,
    };
    let mut reviewed = verdict.clone();
    judge_experiment(judge, trial, context, &mut reviewed)?;
    if verdict.failure.is_none() || reviewed.is_violation() {
        *verdict = reviewed;
    }
    Ok(())
}

/// Repeats a fault with rounds through all members, since another may have become the leader.
/// Returns false if those rounds say nothing about the experiment's request.
pub(super) fn review_cluster(
    fault: &Fault,
    judge: &Judge<'_>,
    verdict: &mut Verdict,
) -> Result<bool, PlanError> {
    let new_work = Some(Profiling { operations: Vec::new() });
    let experiment = Experiment { new_work, ..judge.experiment.clone() };
    let Some(trial) = judge.run_control(&experiment)? else { return Ok(false) };
    let operation = &experiment.requests[0].operation;
    let is_checked = trial.profile.as_ref().is_some_and(|profile| {
        profile.covers(operation) || profile.has_leader(judge.config.server_kind(operation))
    });
    if is_checked {
        review_new_work(fault, judge, &experiment, &trial, verdict)?;
    }
    Ok(is_checked)
}
