//! Connects `squall_experiments` to a run: prepares its task, and applies its verdict.

use crate::assertions::{LateFailure, warning};
use crate::base::recovery_limit;
use crate::config::Config;
use squall::engine::plan::Plan;
use squall::engine::run::{Ending, Outcome};
use squall::engine::scenario::tables::Denial;
use squall::engine::scenario::{Roster, Waiver};
use squall::engine::subject::{PlanError, PlanKey, ProgramPlan, RunOptions};
use squall::prelude::PropertyFailure;
use squall_experiments::{
    Experiment, ExperimentResult, Failure, Masks, Reason, Runner, Task, Trial, Verdict, WorkProfile,
};
use std::sync::Arc;

pub(crate) fn validate(plan: &Plan, experiment: Option<Experiment>) -> Result<(), String> {
    let Some(experiment) = experiment else { return Ok(()) };
    let result = experiment
        .validate(&Config::of_plan(plan).unwrap_or_default(), &Roster::new(&plan.cluster, &[]));
    result.map_err(|problem| format!("plan.config.experiment: {problem}"))
}

/// Gives an experiment a prefix cache of its own if it has none, so that its references share its
/// boot. The experiment itself still runs from the start.
pub(crate) fn share_boot(plan: &Plan, options: &mut RunOptions<'_>) {
    let cache = &mut options.handles.prefix_cache;
    if ProgramPlan(plan).has(PlanKey::Experiment)
        && cache.as_ref().is_none_or(|it| it.is_bypassed())
    {
        *cache = Some(Default::default());
    }
}

pub(crate) fn create_task(
    plan: &Plan,
    config: &Config,
    experiment: Option<Experiment>,
    replica_fields: Option<Masks>,
    profile: Option<Arc<WorkProfile>>,
) -> Option<Task> {
    (experiment.is_some() || replica_fields.is_some() || profile.is_some()).then(|| Task {
        config: config.clone(),
        experiment,
        replica_fields,
        profile,
        confirms_work: false,
        clients: plan.cluster.clients,
        keys: plan.workload.keys,
        recovers_within: recovery_limit(plan).unwrap_or_default(),
    })
}

/// Names the requests and their fault, or the outage, in the message of a program's own failure.
/// After some outages, that failure is only a warning.
fn review_crash(plan: &Plan, trial: Option<&Trial>, outcome: &mut Outcome) {
    let (Ending::Violated(violation), Some(experiment)) =
        (&mut outcome.ending, Experiment::of_plan(plan))
    else {
        return;
    };
    let comparison =
        trial.and_then(|trial| squall_experiments::list_calls_before_crash(plan, trial));
    let is_described = experiment.repeats_crash() || experiment.is_outage() || comparison.is_some();
    if outcome.reproducible && is_described {
        let context =
            squall_experiments::describe_requests(plan, trial.filter(|_| comparison.is_some()));
        // The message about a memory limit already has it.
        let context = context.filter(|text| !violation.sentence.contains(text));
        violation.sentence.extend(context.map(|text| format!("\n{text}")));
    }
    if let Some(code) = experiment.waiver().filter(|code| !plan.checks.denies(code.name())) {
        outcome.oversights.push(warning(code.name(), violation.sentence.clone()));
        outcome.ending = Ending::Passed;
        outcome.cause = None;
    } else if comparison.is_some() {
        let mut observations = outcome.stats.observations();
        observations.comparison = comparison;
        outcome.stats.set_observations(&observations);
    }
}

/// Returns the code of a verdict's failure, if that only warns.
fn find_warning(plan: &Plan, verdict: &Verdict) -> Option<Waiver> {
    let Reason::Warning(code) = verdict.failure.as_ref()?.reason else { return None };
    let fails = verdict.is_recorded_warning || plan.checks.deny().contains(&Denial::Code(code));
    (!fails).then_some(code)
}

pub(crate) fn apply(plan: &Plan, verdict: &Verdict, outcome: &mut Outcome) {
    if let Some(reason) = &verdict.undecided {
        outcome.ending = Ending::Undecided(reason.clone());
    } else if let Some(Failure { reason, cause, sentence, witnesses }) = verdict.failure.clone() {
        if let Some(code) = find_warning(plan, verdict) {
            outcome.oversights.push(warning(code.name(), sentence));
        } else {
            let failure = PropertyFailure::new(reason.code(), sentence).with_witnesses(witnesses);
            LateFailure { property: "workload", cause, failure }.apply(outcome);
        }
    }
}

/// Judges the experiment and the replicas of a run that has no other violation.
pub(crate) fn judge(
    plan: &Plan,
    trial: Option<Trial>,
    outcome: &mut Outcome,
    run: Runner<'_>,
) -> Result<ExperimentResult, PlanError> {
    let is_experiment = ProgramPlan(plan).has(PlanKey::Experiment);
    if outcome.ending != Ending::Passed
        || !is_experiment && plan.config["compare"]["replicas"].is_null()
    {
        review_crash(plan, trial.as_ref(), outcome);
        return Ok(trial.as_ref().map(ExperimentResult::without_verdict).unwrap_or_default());
    }
    let Some(trial) = trial.filter(|trial| !trial.is_interrupted) else {
        outcome.ending =
            Ending::Undecided("the data for the comparison could not be set up".into());
        return Ok(ExperimentResult::default());
    };
    let mut verdict = squall_experiments::judge(plan, &trial, run)?;
    let shown =
        find_warning(plan, &verdict).map(Waiver::name).filter(|code| !plan.checks.allows(code));
    verdict.comparison.warning = shown.map(String::from);
    let mut observations = outcome.stats.observations();
    observations.comparison = Some(std::mem::take(&mut verdict.comparison));
    observations.masked_fields.extend(verdict.masked.drain(..));
    observations.effective_experiments = is_experiment.then_some(verdict.is_effective.into());
    outcome.stats.set_observations(&observations);
    apply(plan, &verdict, outcome);
    if !is_experiment && !verdict.is_effective {
        let sentence = "no read of `compare.replicas` got a response from two replicas";
        outcome.oversights.push(warning(Waiver::UncheckedProperties.name(), sentence.to_string()));
    }
    Ok(verdict.result)
}
