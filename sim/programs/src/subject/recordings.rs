//! Gets the recorded traffic of `config.api`: reads its HAR files, and runs its tests once.

use super::{Purpose, start_run};
use crate::config::{Config, kind_of, select_nodes};
use crate::requests::Peers;
use crate::server::Programs;
use squall::engine::plan::Plan;
use squall::engine::subject::{OutputPaths, PlanError, RunOptions};
use squall_config::api::{Exchange, Source};
use std::path::Path;

/// Returns the exchanges of each HAR file.
pub(super) fn read_files(config: &Config, directory: &Path) -> Result<Vec<Vec<Exchange>>, String> {
    let mut all = Vec::new();
    for entry in &config.api {
        let source = Source::new(entry);
        if !source.is_test(config) && source.is_har(directory) {
            let mut exchanges = source.read_har(directory)?;
            exchanges.iter_mut().for_each(|exchange| exchange.source.clone_from(entry));
            all.push(exchanges);
        }
    }
    Ok(all)
}

pub(super) fn list_tests(config: &Config) -> impl Iterator<Item = Source<'_>> {
    config.api.iter().map(|entry| Source::new(entry)).filter(|source| source.is_test(config))
}

/// Returns the exchanges of a test, which `plan` runs once while it boots.
pub(super) fn record_test(
    test: Source<'_>,
    config: &Config,
    plan: &Plan,
    outer: &RunOptions<'_>,
) -> Result<Vec<Exchange>, PlanError> {
    let options = &mut super::inherit_options(outer);
    let run =
        start_run::<Programs>(plan, &OutputPaths::default(), Purpose::Recording, options)?.run;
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
    Ok(traffic.list(&to_source))
}
