//! Derives the warning `idle-nodes` from the request table.

use super::{Moment, Timeline, replicas_of};
use crate::config::Config;
use crate::host::Run;
use crate::requests::{Route, Sample, Source, Table};
use squall::engine::scenario::Waiver;
use squall::engine::sim::ProtocolWarning;
use squall::prelude::*;

/// How long a route must keep failing after the faults to cause a warning.
const OUTAGE: Span = Span::secs(3);

/// Returns a warning for each node with a route whose last requests have all failed.
pub(super) fn warnings(
    run: &Run,
    config: &Config,
    table: &Table,
    timeline: &Timeline,
) -> Vec<(NodeId, ProtocolWarning)> {
    let mut warnings: Vec<(NodeId, ProtocolWarning)> = Vec::new();
    let declared = run.cluster().declared.clone();
    let listed = declared.map(|declared| declared.list_listed_errors()).unwrap_or_default();
    // While a write gets the 5xx that it lists, the services behind it return that status too.
    let is_listed = |error: &str, sent: Time| {
        listed.iter().any(|(status, period)| {
            period.contains(&sent) && error.starts_with(&status.to_string())
        })
    };
    for ((peers, route), row) in &table.rows {
        let Ok(node) = peers.server else { continue };
        let is_failure = |it: &&Sample| {
            it.failure().is_some_and(|error| !is_listed(error, it.sent))
                && !it.is_served
                && !it.is_long_poll
                && timeline.faults_end <= it.sent
        };
        let Some(last) = row.samples.iter().rfind(is_failure) else { continue };
        let replicas = replicas_of(node, config, &run.roster);
        let alike = table.rows.iter().filter(|((other, other_route), _)| {
            other.port == peers.port
                && other.server.is_ok_and(|it| replicas.contains(&it))
                && (other_route == route || *route == Route::Connect)
        });
        let served = alike.flat_map(|(_, row)| &row.samples).filter(|it| {
            it.is_served
                || it.failure().is_none() && (it.ended.is_some() || *route == Route::Connect)
        });
        let last_served = served.map(|it| it.sent).max();
        let first = row.samples.iter().filter(is_failure).find(|it| last_served < Some(it.sent));
        let Some(first) = first.filter(|it| it.sent + OUTAGE <= last.sent) else { continue };
        if run.cluster().is_lost(node) || warnings.iter().any(|(other, _)| *other == node) {
            continue;
        }
        let request =
            if let Route::Named(name) = route { &format!("`{name}`") } else { "connection" };
        let hint = if peers.source == Source::Driver && run.response_limits.is_none() {
            "; `checks.responds_within` checks this"
        } else {
            ""
        };
        let (name, failure) = (run.roster.name(node), last.failure().unwrap_or_default());
        let sentence = format!(
            "{name}:{} failed every {request} from {} ms on ({failure}){hint}",
            peers.port, first.sent
        );
        let moment = Moment { at: first.sent, ..Moment::START };
        warnings.push((node, moment.warning(Waiver::IdleNodes.name(), sentence, 1)));
    }
    warnings
}
