//! Omits from an outcome the built-in properties that do not apply to its scenario.

use crate::config::Config;
use crate::host::{CommandPurpose, Run};
use squall::engine::plan::Plan;
use squall::engine::run::Outcome;
use squall::engine::scenario::Roster;
use squall::engine::sim::Progress;
use squall::engine::subject::{PlanKey, ProgramPlan};

/// Removes the built-in properties that are irrelevant to the scenario, such as `drivers` if it has
/// none. A property always stays if it failed, was reached, or is listed in `[checks]`.
pub(super) fn omit_unused_properties(
    run: &Run,
    plan: &Plan,
    config: &Config,
    outcome: &mut Outcome,
) {
    let has_clients = Roster::new(&plan.cluster, &[]).clients().next().is_some();
    let has_roles = config.programs.values().any(|program| !program.roles.is_empty());
    let has_routes = run.cluster().has_commands(CommandPurpose::Driver)
        || config.programs.values().any(|program| !program.routes.is_empty());
    outcome.standings.retain(|status| {
        let applies = match status.name.as_str() {
            "drivers" => run.cluster().has_commands(CommandPurpose::Driver),
            "final-checks" => run.cluster().has_commands(CommandPurpose::FinalCheck),
            "serves" => {
                has_clients
                    || run.external().has_routes()
                    || run.response_limits.is_some() && has_routes
            }
            "leader-change" => has_roles,
            "restart" => !ProgramPlan(plan).has(PlanKey::Experiment),
            _ => true,
        };
        let mut named = plan.checks.always.iter().flatten().chain(&plan.checks.sometimes);
        applies
            || matches!(status.progress, Progress::Failed | Progress::Reached(_))
            || named.any(|name| *name == status.name)
    });
}
