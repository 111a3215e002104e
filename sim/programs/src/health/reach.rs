//! Finds the services that the load of a run did not reach.

use super::Moment;
use crate::config::{Config, initial_nodes_of};
use crate::external::Route;
use crate::host::Run;
use squall::engine::scenario::Waiver;
use squall::engine::sim::ProtocolWarning;
use squall::prelude::NodeId;

/// Returns each service that listens on a port, and whether traffic reached it after the boot.
pub(super) fn list(run: &Run, config: &Config, routes: &[Route]) -> Vec<(String, bool)> {
    let health = run.health();
    let is_reached = |node: NodeId| {
        let is_answered =
            |it: &Route| it.node == node && it.has_worked() && !it.is_bare_connection();
        health.requests.reached.contains(&node)
            // A worker fetches its load, and listens only for metrics or health checks.
            ||  health.requests.callers.contains(&node)
            || health.network.datagram_receivers.contains(&node)
            || routes.iter().any(is_answered)
            // Clients use the standard input, and drivers may use files and Unix sockets.
            || run.roster.is_client_program(node)
            || run.cluster().driver_nodes().any(|it| it == node)
    };
    let nodes = |kind| initial_nodes_of(kind, &run.roster);
    let kinds = config.programs.iter().filter(|it| it.1.surge_of.is_none()).map(|it| it.0.as_str());
    let servers = kinds.filter(|kind| nodes(kind).any(|it| health.network.is_reachable(it)));
    servers.map(|kind| (kind.to_string(), nodes(kind).any(is_reached))).collect()
}

/// `has_other_load` is true if the run has clients or drivers.
pub(super) fn warning(
    services: &[(String, bool)],
    routes: &[Route],
    has_other_load: bool,
) -> Option<ProtocolWarning> {
    if routes.is_empty() && !has_other_load {
        return None;
    }
    let mut problems = Vec::new();
    if !has_other_load && routes.iter().all(Route::is_bare_connection) {
        problems.push("no request was answered, so squall only opened connections".to_string());
    }
    let names = Vec::from_iter(services.iter().filter(|it| !it.1).map(|it| it.0.as_str()));
    if !names.is_empty() {
        problems.push(format!("no traffic reached {} after the boot", names.join(", ")));
    }
    let advice = "add a request that does real work, as in --request 'GET SERVICE:PORT/PATH', or \
                  a driver";
    let sentence = format!("{}; {advice}", problems.join("; "));
    (!problems.is_empty())
        .then(|| Moment::START.warning(Waiver::UnreachedServices.name(), sentence, 1))
}
