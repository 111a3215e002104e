//! The check that follows faults: new writes must settle as they do without them.
//!
//! A control learns a [`WorkProfile`] before the run. The run then sends rounds of concurrent
//! probes until one matches. Its symptoms count if an equally concurrent control lacks them.

mod constants;
pub(crate) mod learning;
pub(crate) mod rounds;
pub(crate) mod rules;
mod selection;
pub(crate) mod sending;
mod symptoms;
mod topology;

use crate::compare::judge::Judge;
use crate::data::{Experiment, Extension, Profiling, Schedule, WorkProfile, list_usable};
use crate::run::control_plans::to_base;
use crate::run::references::{Runner, run_control};
use squall_config::programs::{Config, kind_of};
use squall_engine::plan::Plan;
use squall_engine::scenario::Roster;
use squall_engine::scenario::budget::{BudgetCategory, budget_categories};
use squall_engine::scenario::fault::Fault;
use squall_engine::subject::PlanError;
use squall_engine::units::Span;
use std::sync::Arc;

/// Runs the control that learns the profile of some operations, or of all.
fn profile_operations(
    plan: &Plan,
    operations: Vec<String>,
    run: Runner<'_>,
) -> Result<Option<Arc<WorkProfile>>, PlanError> {
    let config = Config::of_plan(plan).unwrap_or_default();
    let experiment = Experiment::standalone(Schedule::Profile(Profiling { operations }));
    let trial = run_control(&experiment.to_new_plan(&to_base(plan), &config), run)?;
    Ok(trial.and_then(|trial| trial.profile.clone()).filter(|profile| !profile.probes.is_empty()))
}

/// Returns the profile that a run needs for its rounds. A seed must [have](seed_checks_work) them.
pub fn learn_profile(plan: &Plan, run: Runner<'_>) -> Result<Option<Arc<WorkProfile>>, PlanError> {
    let Some(experiment) = Experiment::of_plan(plan) else {
        // All seeds with the same settings share this control, even if each draws its own mix.
        let mut shared = Plan { seed: 0, network_seed: None, ..plan.clone() };
        if plan.varied.iter().any(|(key, _)| key == "workload.mix") {
            shared.workload.mix.clear();
        }
        let enabled = shared.workload.mix.iter().filter(|(_, weight)| **weight > 0);
        let operations = enabled.map(|(name, _)| name.clone()).collect();
        return profile_operations(&shared, operations, run);
    };
    let is_whole =
        !experiment.locates && matches!(experiment.extension, None | Some(Extension::Work));
    let operations = match (experiment.schedule, experiment.new_work) {
        (Schedule::Outage(outage), _) => outage.operations,
        (Schedule::Dependencies(profiling), _) => profiling.operations,
        (Schedule::Fault(_), Some(profiling)) if is_whole => profiling.operations,
        _ => return Ok(None),
    };
    profile_operations(plan, operations, run)
}

/// Returns true if the servers of the experiment's request copy their data to each other.
pub(crate) fn is_replicated(judge: &Judge<'_>) -> Result<bool, PlanError> {
    let kind = judge.config.server_kind(&judge.experiment.requests[0].operation);
    let roster = Roster::new(&judge.plan.cluster, &[]);
    let executable = |kind: &str| judge.config.programs.get(kind).map(topology::find_executable);
    let alike =
        roster.nodes().filter(|node| executable(kind_of(*node, &roster)) == executable(kind));
    if alike.count() < 2 || !judge.experiment.has_cluster_rules() {
        return Ok(false);
    }
    let profile = profile_operations(judge.plan, Vec::new(), judge.run)?;
    Ok(profile.is_some_and(|profile| profile.is_replicated(kind)))
}

/// Returns true if a fault leaves another system behind than the one that has booted.
fn changes_system(fault: &Fault) -> bool {
    budget_categories(fault.kind()).contains(&BudgetCategory::Wiped)
        || fault.membership.is_some()
        || fault.spec().rollout.is_some()
        || fault.restart.as_ref().is_some_and(|restart| !restart.config.is_empty())
}

/// Returns true if a seed ends with the check. Models and final checks expect no further writes.
pub fn seed_checks_work(plan: &Plan, config: &Config) -> bool {
    !plan.faults.is_empty()
        && !plan.faults.iter().any(changes_system)
        && plan.cluster.clients > 0
        && config.compare.outage != Some(Span::ZERO)
        && config.final_checks.is_empty()
        && list_usable(config).next().is_some()
        && config
            .operations
            .values()
            .all(|operation| operation.model.is_none() && !operation.line().is_empty())
}
