//! Exempts load generators from the faults of `[chaos]`.

use crate::config::{Config, Program, initial_nodes_of};
use crate::host::Run;
use crate::requests::Route;
use squall::engine::plan::Plan;
use squall::engine::scenario::Scenario;
use squall::prelude::NodeId;

fn may_be_job(program: &Program) -> bool {
    program.ready.as_ref().is_some_and(|ready| ready.completes && ready.settles.is_some())
}

/// Adds the node kinds that only run tests to `budget.spare`, which exempts them from chaos.
/// Returns true if [`spare_observed`] may find more load generators.
pub(super) fn spare_declared(scenario: &mut Scenario, config: &Config) -> bool {
    if scenario.budget.down.is_some() {
        return false;
    }
    for (kind, program) in &config.programs {
        // The command of `squall exec` names the only node of its kind.
        let runs_test = config
            .drivers
            .iter()
            .any(|it| it.test && it.on == *kind || it.exec && it.on == format!("{kind}1"));
        if program.test || runs_test && !program.may_have_command() {
            scenario.budget.spare(kind);
        }
    }
    config.programs.len() > 1 && config.programs.values().any(may_be_job)
}

/// Adds a node kind to `budget.spare` if its nodes acted only as clients before time 0.
pub(super) fn spare_observed(plan: &mut Plan, config: &Config, run: &Run) {
    let is_generator = |node: NodeId| {
        let health = run.health();
        let rows = health.requests.table.rows.keys().filter(|(peers, _)| peers.client == node);
        let routes: Vec<&Route> =
            rows.map(|(_, it)| it).filter(|it| **it != Route::Connect).collect();
        let is_http_client = !routes.is_empty() && routes.iter().all(|it| it.is_http());
        !health.network.is_reachable(node)
            && (is_http_client || run.cluster().driver_nodes().any(|other| other == node))
    };
    for (kind, program) in &config.programs {
        if may_be_job(program) && initial_nodes_of(kind, &run.roster).all(is_generator) {
            plan.budget.spare(kind);
            run.health().load_generators.push(kind.clone());
        }
    }
}
