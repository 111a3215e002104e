//! Plans the runs that trace a crash to its cause.

use super::{Role, Standalone, panics};
use crate::compare::judge::Judge;
use crate::data::{
    Burst, BurstOrder, Experiment, Group, Request, Schedule, Trial, TrialCrash, Variation, Verdict,
};
use crate::explain::introduction::introduce;
use crate::explain::wording::describe_replies;
use crate::explain::{steps, tree};
use crate::run::control_plans::to_base;
use crate::run::script::Script;
use crate::run::system::Watch;
use crate::run::watching::follow_time;
use serde_json::json;
use squall_config::programs::{Config, Declaration};
use squall_engine::plan::Plan;
use squall_engine::sim::Comparison;
use squall_engine::subject::PlanError;

/// How often the API trial sends a request that succeeds.
const TRIES: usize = 2;

/// Sends a request that has crashed a program in the API trial. An exit fails the run itself.
pub(super) struct CrashRepetition;

impl Standalone for CrashRepetition {
    fn run(&self, script: &mut Script<'_, '_>, trial: &mut Trial) -> Result<(), String> {
        let earlier = script.caller.system.list_panics().len();
        for _ in 0..TRIES {
            script.send_requests(
                &|caller, calls| caller.send_in_turn(calls, Watch::default()),
                trial,
            )?;
            script.caller.wait(follow_time(script.caller.config));
            script.caller.keys += 1;
            trial.panics = script.caller.system.list_panics().into_iter().skip(earlier).collect();
            if !trial.panics.is_empty() {
                break;
            }
        }
        Ok(())
    }

    /// Reports a crash after which a restart policy has kept the run going.
    fn decide(
        &self,
        judge: &mut Judge<'_>,
        trial: &Trial,
        verdict: &mut Verdict,
    ) -> Result<(), PlanError> {
        let context = format!("{}.", describe_replies(trial));
        panics::report(judge, &panics::list_new(judge, trial, &[]), &context, verdict);
        Ok(())
    }
}

/// Returns a plan for each suspect of a crash whose setup the scenario's `plan` can perform.
pub fn plan_crash(crash: &TrialCrash, plan: &Plan) -> Vec<Plan> {
    let to_plan = |suspect: &Declaration| {
        let (mut base, mut name) = (to_base(plan), crash.operation.clone());
        let operations = Config::of_plan(&base)?.operations;
        if !suspect.prerequisites().all(|source| operations.contains_key(source)) {
            return None;
        }
        while operations.contains_key(&name) {
            name += "-crash";
        }
        let unread = Declaration { read_back: None, expect: Default::default(), ..suspect.clone() };
        base.config["operations"][&name] = json!(unread);
        let config = Config::of_plan(&base)?;
        let Group { setup, requests } = Group::of_operation(&config, &name);
        Some(
            Experiment::new(setup, requests, Schedule::Crash, Vec::new())
                .to_new_plan(&base, &config),
        )
    };
    crash.suspects.iter().filter_map(to_plan).collect()
}

/// Returns the plan of an experiment without its fault or its concurrency. If it has neither, the
/// result has no requests. For a seed, the result has no load.
pub fn without_disturbance(plan: &Plan) -> Plan {
    let Some(experiment) = Experiment::of_plan(plan) else {
        return Plan { operations: Some(Vec::new()), ..plan.clone() };
    };
    if let Schedule::Burst(burst) = &experiment.schedule {
        let in_order = Burst { sending: BurstOrder::Forwards, ..burst.clone() };
        return experiment.with_schedule(Schedule::Burst(in_order)).to_plan(plan);
    }
    if let Schedule::Outage(outage) = &experiment.schedule {
        return experiment.with_schedule(outage.to_control()).to_plan(plan);
    }
    let is_compared = matches!(experiment.schedule.role(), Role::Compared(_));
    let order = if is_compared { experiment.clients() } else { Vec::new() };
    let age = Variation::Aged(follow_time(&Config::of_plan(plan).unwrap_or_default()));
    age.to_plan(&experiment, &order, plan)
}

/// Returns the calls of a race or a fault up to the failure of a program, if it has made any.
pub fn list_calls_before_crash(plan: &Plan, trial: &Trial) -> Option<Comparison> {
    let (experiment, config) = (Experiment::of_plan(plan)?, Config::of_plan(plan)?);
    if !matches!(experiment.schedule.role(), Role::Compared(_)) || trial.steps.is_empty() {
        return None;
    }
    let mut trial = trial.clone();
    trial.tidy_steps();
    let calls = tree::list_calls(&config, &experiment, &trial, &[]);
    Some(Comparison { calls, ..steps::list(&trial) })
}

/// Describes the requests of a plan's experiment and their fault, as far as `trial` has got.
pub fn describe_requests(plan: &Plan, trial: Option<&Trial>) -> Option<String> {
    let (experiment, config) = (Experiment::of_plan(plan)?, Config::of_plan(plan)?);
    if let Schedule::Outage(outage) = &experiment.schedule {
        return Some(outage.describe());
    }
    let mut lines = Vec::new();
    for Request { operation, .. } in
        experiment.list_groups().iter().flat_map(|group| &group.requests)
    {
        let line = config.operations[operation].line();
        let line = format!("`{}`", if line.is_empty() { operation } else { line });
        if !lines.contains(&line) {
            lines.push(line);
        }
    }
    let mut text = trial.map(|trial| introduce(&config, &experiment, trial)).unwrap_or_default();
    text.truncate(text.trim_end().len());
    if text.is_empty() {
        text = format!("The experiment sends {}.", lines.join(", "));
    }
    if let (Role::Compared(kind), Some(trial)) = (experiment.schedule.role(), trial) {
        text.extend(kind.describe(&experiment, trial).map(|fault| format!(" {fault}")));
    }
    Some(text)
}
