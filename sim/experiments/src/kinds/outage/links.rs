//! Shows what each link between two services carries before, during and after an outage.

use crate::data::{LinkState, ServiceCall, WorkProfile, WorkReport, shorten};
use squall_engine::sim::CallRow;
use std::collections::BTreeSet;

const PHASES: [&str; 3] = ["before", "during", "after"];
/// How many links a message names.
const NAMED_LINKS_MAX: usize = 3;

type Link = (String, String);

impl LinkState {
    fn count_connections(&self, link: &Link) -> usize {
        self.connections.iter().filter(|other| *other == link).count()
    }

    fn list_calls(&self, (client, server): &Link) -> Vec<&ServiceCall> {
        self.calls.iter().filter(|call| call.caller == *client && call.server == *server).collect()
    }

    fn describe(&self, link: &Link) -> String {
        let connections = match self.count_connections(link) {
            0 => "no open connection".to_string(),
            1 => "1 open connection".to_string(),
            count => format!("{count} open connections"),
        };
        // The calls within a cluster depend on its leader, and are not recorded.
        if link.0 == link.1 {
            return connections;
        }
        let calls = self.list_calls(link);
        let shapes = Vec::from_iter(calls.iter().filter_map(|call| call.shape.as_deref()));
        match (calls.is_empty(), shapes.is_empty()) {
            (true, _) => format!("{connections}; sends no request"),
            (false, true) => format!("{connections}; sends data"),
            (false, false) => format!("{connections}; sends {}", shorten(&shapes.join(", "))),
        }
    }
}

/// Returns true if every round without faults uses a link, unlike the last one after the outage.
fn is_silent(link: &Link, profile: &WorkProfile, [before, _, after]: &[LinkState; 3]) -> bool {
    let is_usual = before.list_calls(link).iter().any(|call| profile.calls.contains(call));
    is_usual && after.list_calls(link).is_empty()
}

/// Returns a row for each link, with a row for each phase below it.
pub(super) fn list_rows(profile: &WorkProfile, report: &WorkReport) -> Vec<CallRow> {
    let mut links = Vec::from_iter(&profile.topology.links);
    let [before, _, after] = &report.links;
    let has_failed = |link: &Link| {
        let is_closed = before.count_connections(link) > 0 && after.count_connections(link) == 0;
        is_silent(link, profile, &report.links) || is_closed && after.list_calls(link).is_empty()
    };
    links.sort_by_key(|link| !has_failed(link));
    let mut rows = Vec::new();
    for link in links {
        let mut heading = CallRow::default();
        (heading.caller, heading.callee) = link.clone();
        heading.detail.collides = has_failed(link);
        rows.push(heading);
        for (phase, state) in PHASES.iter().zip(&report.links) {
            let mut row = CallRow::default();
            (row.depth, row.text) = (1, format!("{phase}: {}", state.describe(link)));
            rows.push(row);
        }
    }
    rows
}

/// Names the links that no longer carry the calls of new writes.
pub(super) fn describe_silent(profile: &WorkProfile, report: &WorkReport) -> Option<String> {
    let silent =
        profile.topology.links.iter().filter(|link| is_silent(link, profile, &report.links));
    let names =
        BTreeSet::from_iter(silent.map(|(client, server)| format!("`{client}` to `{server}`")));
    let named = Vec::from_iter(names.into_iter().take(NAMED_LINKS_MAX));
    (!named.is_empty()).then(|| format!("No request goes from {}.", named.join(", or from ")))
}

/// Says which clients have or have not reconnected to a server that was down.
pub(super) fn describe_connections(
    server: &str,
    profile: &WorkProfile,
    report: &WorkReport,
) -> Vec<String> {
    let (mut disconnected, mut reconnected, mut sentences) = (Vec::new(), Vec::new(), Vec::new());
    for client in profile.topology.list_callers(server) {
        let link = (client.name.clone(), server.to_string());
        let [earlier, _, open] =
            report.links.each_ref().map(|state| state.count_connections(&link));
        let name = format!("`{}`", client.name);
        if earlier == 0 {
            continue;
        } else if open == 0 {
            disconnected.push(name);
        } else if open >= earlier {
            reconnected.push(name);
        } else {
            sentences.push(format!("{name} has {open} of its {earlier} connections again."));
        }
    }
    let absence = format!("no open connection to `{server}` any more");
    for (clients, state) in [(disconnected, absence.as_str()), (reconnected, "reconnected")] {
        if !clients.is_empty() {
            let verb = if clients.len() == 1 { "has" } else { "have" };
            sentences.push(format!("{} {verb} {state}.", clients.join(", ")));
        }
    }
    sentences
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::Service;

    #[test]
    fn clients_are_grouped_by_the_state_of_their_connections() {
        let (mut profile, mut report) = (WorkProfile::default(), WorkReport::default());
        for (client, before, after) in
            [("a", 1, 0), ("b", 2, 0), ("c", 3, 1), ("d", 1, 1), ("e", 0, 0)]
        {
            let link = (client.to_string(), "nats".to_string());
            profile.topology.services.push(Service { name: client.into(), nodes: Vec::new() });
            profile.topology.links.insert(link.clone());
            report.links[0].connections.extend(vec![link.clone(); before]);
            report.links[2].connections.extend(vec![link; after]);
        }
        let expected = [
            "`c` has 1 of its 3 connections again.",
            "`a`, `b` have no open connection to `nats` any more.",
            "`d` has reconnected.",
        ];
        assert_eq!(describe_connections("nats", &profile, &report), expected);
    }
}
