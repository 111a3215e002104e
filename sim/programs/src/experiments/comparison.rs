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
    Experiment, ExperimentResult, Failure, Masks, Reason, Runner, Task, Trial,
};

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
) -> Option<Task> {
    (experiment.is_some() || replica_fields.is_some()).then(|| Task {
        config: config.clone(),
        experiment,
        replica_fields,
        keys: plan.workload.keys,
        recovers_within: recovery_limit(plan).unwrap_or_default(),
    })
}

/// Judges the experiment and the replicas of a run that has no other violation.
pub(crate) fn judge(
    plan: &Plan,
    trial: Option<Trial>,
    outcome: &mut Outcome,
    run: Runner<'_>,
) -> Result<ExperimentResult, PlanError> {
    let is_experiment = ProgramPlan(plan).has(PlanKey::Experiment);
    if let Ending::Violated(violation) = &mut outcome.ending
        && outcome.reproducible
        && Experiment::of_plan(plan).is_some_and(|experiment| experiment.repeats_crash())
    {
        violation.sentence.extend(
            squall_experiments::describe_requests(plan, None).map(|text| format!("\n{text}")),
        );
    }
    if outcome.ending != Ending::Passed
        || !is_experiment && plan.config["compare"]["replicas"].is_null()
    {
        return Ok(trial.as_ref().map(ExperimentResult::without_verdict).unwrap_or_default());
    }
    let Some(trial) = trial.filter(|trial| !trial.is_interrupted) else {
        outcome.ending =
            Ending::Undecided("the data for the comparison could not be set up".into());
        return Ok(ExperimentResult::default());
    };
    let mut verdict = squall_experiments::judge(plan, &trial, run)?;
    let warning_code = match verdict.failure.as_ref().map(|failure| failure.reason) {
        Some(Reason::Warning(code)) if !verdict.is_recorded_warning => Some(code),
        Some(Reason::Warning(_) | Reason::Violation(_)) | None => None,
    };
    let warning_code =
        warning_code.filter(|code| !plan.checks.deny().contains(&Denial::Code(*code)));
    let shown = warning_code.map(Waiver::name).filter(|code| !plan.checks.allows(code));
    verdict.comparison.warning = shown.map(String::from);
    let mut observations = outcome.stats.observations();
    observations.comparison = Some(verdict.comparison);
    observations.masked_fields.extend(verdict.masked);
    observations.effective_experiments = is_experiment.then_some(verdict.is_effective.into());
    outcome.stats.set_observations(&observations);
    if let Some(reason) = verdict.undecided {
        outcome.ending = Ending::Undecided(reason);
    } else if let Some(Failure { reason, cause, sentence, witnesses }) = verdict.failure {
        if let Some(code) = warning_code {
            outcome.oversights.push(warning(code.name(), sentence));
        } else {
            let failure = PropertyFailure::new(reason.code(), sentence).with_witnesses(witnesses);
            LateFailure { property: "workload", cause, failure }.apply(outcome);
        }
    } else if !is_experiment && !verdict.is_effective {
        let sentence = "no read of `compare.replicas` got a response from two replicas";
        outcome.oversights.push(warning(Waiver::UncheckedProperties.name(), sentence.to_string()));
    }
    Ok(verdict.result)
}
