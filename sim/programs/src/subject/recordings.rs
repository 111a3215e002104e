//! Gets the recorded traffic of `config.api`: reads its HAR files, and runs its tests and scripts.

use super::{Purpose, scripts, start_run};
use crate::config::{Config, kind_of, select_nodes};
use crate::host::Run;
use crate::requests::Peers;
use crate::server::Programs;
use squall::console_tap::ConsoleTap;
use squall::engine::plan::Plan;
use squall::engine::subject::{OutputPaths, PlanError, RunOptions};
use squall_config::api::{Exchange, Source};
use std::collections::BTreeSet;
use std::path::Path;

/// Returns the exchanges of each HAR file.
pub(super) fn read_files(config: &Config, directory: &Path) -> Result<Vec<Vec<Exchange>>, String> {
    let mut all = Vec::new();
    for entry in &config.api {
        let source = Source::new(entry);
        if !source.is_test(config) && source.is_har(directory) {
            let mut exchanges = source.read_whole_har(directory)?;
            exchanges.iter_mut().for_each(|exchange| exchange.source.clone_from(entry));
            all.push(exchanges);
        }
    }
    Ok(all)
}

/// What a test or a script has sent.
pub(super) struct Traffic {
    pub(super) exchanges: Vec<Exchange>,
    /// Describes the connections of a script that have given no exchange.
    pub(super) omissions: Vec<String>,
}

/// Returns the traffic of a test or a script, which `plan` runs once while it boots.
pub(super) fn record(
    source: Source<'_>,
    config: &Config,
    plan: &Plan,
    outer: &RunOptions<'_>,
) -> Result<Traffic, PlanError> {
    let (mut options, tap) = (super::inherit_options(outer), ConsoleTap::default());
    let is_script = source.is_script(config);
    if is_script {
        options.handles.console_tap = Some(tap.clone());
    }
    let started =
        start_run::<Programs>(plan, &OutputPaths::default(), Purpose::Recording, &mut options);
    let (name, console) = (source.place, tap.take());
    let planned = Config::of_plan(plan).expect("a boot has programs");
    if let Some(problem) = scripts::find_problem(&console, &planned) {
        return Err(PlanError(format!("{name} {problem}")));
    }
    let Traffic { exchanges, mut omissions } = take_traffic(source, &planned, &started?.run);
    if !is_script {
        omissions.clear();
    } else if !console.has_started {
        // Only a whole run describes why a program has failed.
        super::derivation::boot(plan, outer, &|| (), &mut |_| ())?;
    } else if exchanges.is_empty() {
        let omissions = String::from_iter(omissions.iter().map(|line| format!("; {line}")));
        let errors = scripts::quote_errors(&console);
        let problem = "has sent no HTTP/1 request to a service";
        return Err(PlanError(format!("{name} {problem}{omissions}{errors}")));
    } else if console.exit_code.is_none() {
        omissions.push(format!("left out: the rest of {name}, since a program has failed"));
    }
    Ok(Traffic { exchanges, omissions })
}

fn take_traffic(test: Source<'_>, config: &Config, run: &Run) -> Traffic {
    let driver = config.drivers.iter().find(|driver| driver.test && driver.name == test.place);
    let clients = select_nodes(driver.map_or(test.place, |driver| &driver.on), &run.roster);
    let to_source = |peers: Peers| {
        let kind = kind_of(peers.server.ok()?, &run.roster);
        let server = format!("{kind}:{}", peers.port);
        let is_wanted = test.server.is_none_or(|wanted| wanted == kind || wanted == server);
        // A server that the test itself has started does not exist in other runs.
        let is_service = config.programs[kind].may_have_command() && !config.programs[kind].test;
        (is_wanted && is_service && clients.first() == Some(&peers.client))
            .then(|| format!("{server}={}", test.place))
    };
    let traffic = run.health().requests.test_traffic.take().unwrap_or_default();
    let (exchanges, mut omissions) = (traffic.list(&to_source), Vec::new());
    for source in BTreeSet::from_iter(traffic.list_undecoded().filter_map(to_source)) {
        if exchanges.iter().all(|exchange| exchange.source != source) {
            let server = Source::new(&source).server.unwrap_or_default();
            let reason = "which were refused or are not plain HTTP/1";
            omissions.push(format!("left out: the connections to {server}, {reason}"));
        }
    }
    for lookup in run.unmet_needs.borrow().list_unresolved(&run.roster) {
        if clients.iter().any(|client| run.roster.name(*client) == lookup.node) {
            omissions
                .push(format!("left out: the requests to {}, which is no service", lookup.name));
        }
    }
    Traffic { exchanges, omissions }
}
