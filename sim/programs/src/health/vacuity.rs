//! Recognises a run that has passed without testing anything.

use super::Moment;
use super::availability::Availability;
use crate::assertions::log_patterns::ANY_PANIC;
use crate::config::{Config, kind_of};
use crate::host::{CommandPurpose, Run};
use crate::requests::{Route, Source, Status, Table};
use squall::engine::run::Outcome;
use squall::engine::scenario::Waiver;
use squall::engine::scenario::protocol_info::ASSERTIONS;
use squall::engine::sim::{Progress, ProtocolWarning};
use squall::prelude::NodeId;

/// Returns a warning if the run has tested nothing, with the first reason that applies.
pub(super) fn warning(
    run: &Run,
    config: &Config,
    table: &Table,
    external: &Availability<'_>,
    outcome: &Outcome,
) -> Option<ProtocolWarning> {
    // If the run has clients, the engine itself checks their operations for vacuity.
    if run.roster.client_count() > 0 || config.has_tests() {
        return None;
    }
    let has_drivers = run.cluster().has_commands(CommandPurpose::Driver);
    let (code, sentence) = if !has_drivers && !external.routes.is_empty() {
        let mut samples = table.rows.values().flat_map(|row| &row.samples);
        // Requests that services send during startup, such as migrations, do not count as load.
        let started = run.cluster().last_boot().max(run.calm_start);
        let has_own_load = samples.any(|it| it.is_served && it.sent > started);
        if external.has_success() || has_own_load || has_checks(run, config, outcome) {
            return None;
        }
        (Waiver::NoSuccessfulRequests, external.describe_unserved(config)?)
    } else if !has_drivers {
        let has_traffic = !table.rows.is_empty() || !run.health().network.senders.is_empty();
        if has_traffic || has_checks(run, config, outcome) {
            return None;
        }
        let sentence = "there was no traffic, and no client, command or assertion checked anything";
        (Waiver::NoPackets, sentence.to_string())
    } else if run.cluster().has_finished_driver() {
        // A test of `squall exec` need not use the services.
        if run.exec_node.is_some() {
            return None;
        }
        let problem = describe_failed_load(run, config, table)?;
        (Waiver::NoSuccessfulRequests, format!("no request of the drivers succeeded: {problem}"))
    } else {
        (Waiver::NoFinishedDrivers, "faults kept every driver from finishing".to_string())
    };
    Some(Moment::START.warning(code.name(), sentence, 1))
}

fn describe_failed_load(run: &Run, config: &Config, table: &Table) -> Option<String> {
    let rows = || table.rows.iter().filter(|((peers, _), _)| peers.source == Source::Driver);
    // Undecoded traffic counts as served, because its messages may need no response.
    if rows().any(|((_, route), row)| {
        *route == Route::Undecoded || row.samples.iter().any(|it| it.is_served)
    }) {
        return None;
    }
    let health = run.health();
    let Some(((_, route), row)) =
        rows().max_by_key(|((_, it), row)| (*it != Route::Connect, row.samples.len()))
    else {
        // A driver on a program's node needs no packets: it can use files and Unix sockets.
        let has_program = |node: NodeId| {
            config.programs.get(kind_of(node, &run.roster)).is_some_and(|it| it.may_have_command())
        };
        let is_cut_off = |node| !has_program(node) && !health.network.senders.contains(&node);
        let is_idle =
            run.roster.nodes().any(has_program) && run.cluster().driver_nodes().all(is_cut_off);
        return is_idle.then(|| "they sent no packet".to_string());
    };
    let result = match &row.samples.last()?.status {
        Status::Rejected(error) | Status::Failed(error) => error,
        Status::Succeeded => "no response",
    };
    match route {
        Route::Named(name) => Some(format!("`{name}` ({result})")),
        _ => (!health.requests.has_driver_connected).then(|| result.to_string()),
    }
}

/// Returns true if a run has any check beyond keeping its programs up. Exit statuses count as a
/// check if all programs have finished, or if only one is still running and no program has a port.
fn has_checks(run: &Run, config: &Config, outcome: &Outcome) -> bool {
    let mut patterns = config.programs.values().flat_map(|program| &program.fail_on);
    let has_assertions = outcome.standings.iter().any(|status| {
        status.name == ASSERTIONS.name && !matches!(status.progress, Progress::Held(0))
    });
    let is_done = |node: NodeId| {
        let program = config.programs.get(kind_of(node, &run.roster));
        program.is_none_or(|it| !it.may_have_command())
            || run.health().exits.completed.contains(&node)
    };
    let is_standalone =
        run.roster.nodes().filter(|node| !is_done(*node) && !run.roster.is_spare(*node)).count()
            == 1
            && !run.health().network.has_ports()
            && config.programs.values().all(|it| it.ports.is_empty());
    is_standalone
        || run.cluster().has_commands(CommandPurpose::FinalCheck)
        || has_assertions
        || patterns.any(|pattern| pattern != ANY_PANIC)
        || run.roster.nodes().all(is_done)
}
