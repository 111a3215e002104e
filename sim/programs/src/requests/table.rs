//! The results of a run's requests, by route and client.

use super::Status;
use super::connection::{Request, Route};
use crate::preview;
use squall::engine::scenario::Roster;
use squall::engine::sim::{Injection, RouteStats};
use squall::prelude::{NodeId, Span, Time};
use squall::sorted::{VecMap, VecSet};
use std::net::Ipv4Addr;

const SEPARATORS: [char; 4] = ['/', '?', '=', '&'];
/// The maximum number of routes per port. Any further paths are merged into one route per method.
const MAX_ROUTES: usize = 200;

/// The kind of command that sends a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Source {
    Driver,
    /// An ordinary test. Its exit status alone decides the verdict.
    Test,
    /// A built-in client.
    Client,
    Program,
    FinalCheck,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Peers {
    pub(crate) source: Source,
    /// The server's node, or the destination address if that belongs to no node.
    pub(crate) server: Result<NodeId, Ipv4Addr>,
    pub(crate) port: u16,
    pub(crate) client: NodeId,
}

/// One request.
#[derive(Debug)]
pub(crate) struct Sample {
    pub(crate) sent: Time,
    /// When the response ended or the request failed, or `None` if the request is still open.
    pub(crate) ended: Option<Time>,
    pub(crate) status: Status,
    /// Whether a successful response has at least begun. An endless stream counts too.
    pub(crate) is_served: bool,
    /// Whether the request matches a pattern in the server's `long_polls` setting.
    pub(crate) is_long_poll: bool,
    /// Whether the request matches a pattern in the server's `routes` setting.
    pub(crate) is_named: bool,
    /// Present if the name of the route differs from the request's path.
    pub(crate) literal: Option<Box<Literal>>,
}

/// The actual path of a request whose route stands for several paths.
#[derive(Debug)]
pub(crate) struct Literal {
    pub(crate) route: Route,
    /// The request, if it is an HTTP/1 `GET`.
    pub(crate) get: Option<Vec<u8>>,
}

impl Sample {
    pub(crate) fn has_succeeded(&self) -> bool {
        self.ended.is_some() && self.status == Status::Succeeded
    }

    /// Returns the client error, server error or connection failure in which the request ended.
    pub(crate) fn error(&self) -> Option<&str> {
        if let Status::Rejected(error) = &self.status { Some(error) } else { self.failure() }
    }

    pub(crate) fn failure(&self) -> Option<&str> {
        if let Status::Failed(problem) = &self.status { Some(problem) } else { None }
    }
}

#[derive(Default)]
pub(crate) struct Row {
    pub(crate) samples: Vec<Sample>,
    /// The latest successful request, if it was an HTTP/1 `GET`. Long polls are ignored.
    pub(crate) get: Option<Vec<u8>>,
}

#[derive(Default)]
pub(crate) struct Table {
    pub(crate) rows: VecMap<(Peers, Route), Row>,
    /// The values of `long_polls` and of `routes` for each node.
    pub(crate) patterns: VecMap<NodeId, [Vec<String>; 2]>,
    /// When each connection of a program was opened, and when it ended. Only those that were
    /// established are listed.
    pub(crate) connections: Vec<(Peers, Time, Option<Time>)>,
    names: VecMap<u16, VecSet<String>>,
}

impl Table {
    pub(super) fn record(&mut self, peers: Peers, request: Request, ended: Option<Time>) {
        let Request { mut route, sent, status, get, last_data, is_truncated, .. } = request;
        let patterns = peers.server.ok().and_then(|node| self.patterns.get(&node));
        let [is_long_poll, is_named] = patterns.map_or([false; 2], |lists| {
            lists.each_ref().map(|list| list.iter().any(|it| matches_pattern(route.name(), it)))
        });
        let mut literal = None;
        if let Route::Named(line) = &mut route {
            let name = self.name_route(peers.port, line);
            let path = line.split('?').next().unwrap_or(line);
            let is_judged = is_named || matches!(peers.source, Source::Driver | Source::FinalCheck);
            if is_judged && path != name {
                literal =
                    Some(Box::new(Literal { route: Route::Named(path.into()), get: get.clone() }));
            }
            *line = name;
        }
        let is_served =
            is_truncated || status == Status::Succeeded && ended.or(last_data).is_some();
        let sample = Sample { sent, ended, status, is_served, is_long_poll, is_named, literal };
        debug_assert!(ended.is_none_or(|at| sent <= at), "{sample:?} ends before it begins");
        let row = self.rows.entry((peers, route)).or_default();
        if sample.has_succeeded() && !is_long_poll {
            row.get = get;
        }
        row.samples.push(sample);
    }

    fn name_route(&mut self, port: u16, line: &str) -> String {
        let (name, known) = (without_ids(line), self.names.entry(port).or_default());
        if known.contains(&name) || known.len() < MAX_ROUTES && known.insert(name.clone()) {
            return name;
        }
        name.split_once(' ')
            .map_or("(other)".to_string(), |(method, _)| format!("{method} (other)"))
    }

    /// Returns `node` and the nodes to which it has sent requests, directly or through others.
    pub(crate) fn downstream_of(&self, node: NodeId) -> Vec<NodeId> {
        let (mut nodes, mut visited) = (vec![node], 0);
        while let Some(client) = nodes.get(visited).copied() {
            for (peers, _) in self.rows.keys().filter(|(peers, _)| peers.client == client) {
                nodes.extend(peers.server.ok().filter(|it| !nodes.contains(it)));
            }
            visited += 1;
        }
        nodes
    }

    /// Returns `Observations::routes_before_faults`. Each tuple says that a fault began after a
    /// request to a route: (route, kind of fault, whether such a request was still open).
    pub(crate) fn routes_before(&self, faults: &[Injection]) -> VecSet<(String, String, bool)> {
        let mut found = VecSet::new();
        for ((_, route), row) in self.rows.iter() {
            let Route::Named(name) = route else { continue };
            for fault in faults.iter().filter(|fault| fault.skipped.is_none()) {
                let earlier = row.samples.iter().filter(|sample| sample.sent <= fault.at);
                let is_open = earlier.map(|it| it.ended.is_none_or(|end| fault.at <= end)).max();
                found.extend(is_open.map(|is_open| (name.clone(), fault.kind.clone(), is_open)));
            }
        }
        found
    }

    /// Lists a few errors that the ordinary tests on `node` have received, as a message suffix.
    pub(crate) fn describe_test_errors(&self, node: NodeId, roster: &Roster) -> String {
        let rows = self.rows.keys().zip(self.stats(roster));
        let own = rows.filter(|((it, _), _)| it.client == node && it.source == Source::Test);
        let describe = |(_, it): (_, RouteStats)| {
            Some(format!("; `{}` to {}:{} got {}", it.route, it.server, it.port, it.last_error?))
        };
        own.filter_map(describe).take(3).collect()
    }

    pub(crate) fn stats(&self, roster: &Roster) -> Vec<RouteStats> {
        let summarize = |((peers, route), row): (&(Peers, Route), &Row)| RouteStats {
            client: roster.name(peers.client),
            server: peers.server.map_or_else(|address| address.to_string(), |it| roster.name(it)),
            port: peers.port,
            route: route.name().to_string(),
            is_load: matches!(peers.source, Source::Driver | Source::Test | Source::Client),
            ..count_samples(&row.samples)
        };
        self.rows.iter().map(summarize).collect()
    }
}

pub(crate) fn count_samples(samples: &[Sample]) -> RouteStats {
    let mut stats = RouteStats { sent: samples.len() as u64, ..RouteStats::default() };
    let mut latencies = Vec::new();
    for sample in samples {
        match (&sample.status, sample.ended) {
            (_, None) => stats.open += 1,
            (Status::Succeeded, Some(at)) => {
                stats.succeeded += 1;
                stats.last_success = Some(at);
                latencies.push(at.since(sample.sent).as_nanos());
            }
            (Status::Rejected(_), _) => stats.rejected += 1,
            (Status::Failed(_), _) => stats.failed += 1,
        }
        let Some(error) = sample.error() else { continue };
        stats.errors.record(error);
        if stats.failed == 0 || sample.failure().is_some() {
            stats.last_error = Some(error.to_string());
        }
    }
    latencies.sort_unstable();
    stats.latency_p50 = latencies.get(latencies.len() / 2).copied().map(Span::nanos);
    stats.latency_max = latencies.last().copied().map(Span::nanos);
    stats
}

/// Drops the query of an HTTP request, and replaces each path segment that contains a digit by `*`.
/// A version such as `v1` is kept.
fn without_ids(line: &str) -> String {
    let Some((method, target)) = line.split_once(' ').filter(|(method, _)| *method != "gRPC")
    else {
        return preview::shorten(line);
    };
    let parts = target.split('?').next().unwrap_or(target).split('/').map(|part| {
        let is_version = matches!(part.as_bytes(), [b'v', _]);
        if !is_version && part.contains(|it: char| it.is_ascii_digit()) { "*" } else { part }
    });
    preview::shorten(&format!("{method} {}", parts.collect::<Vec<_>>().join("/")))
}

/// Returns true if the request `line` matches `pattern`. An HTTP or gRPC target must begin with the
/// pattern's segments, where `*` matches any one segment. A Redis or SQL command must equal it.
fn matches_pattern(line: &str, pattern: &str) -> bool {
    let Some((_, mut rest)) = line.split_once(' ') else { return line == pattern };
    let mut ends_part = true;
    for literal in pattern.split('*') {
        let Some(after) = rest.strip_prefix(literal) else { return false };
        rest = after.trim_start_matches(|it| !SEPARATORS.contains(&it));
        ends_part = rest == after || literal.is_empty() || literal.ends_with(SEPARATORS);
    }
    ends_part
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn routes_omit_ids_and_queries() {
        assert_eq!(without_ids("PUT /v1/waitlist/a7/x?id=b"), "PUT /v1/waitlist/*/x");
        assert_eq!(without_ids("gRPC /shop.v2.Pay/Charge"), "gRPC /shop.v2.Pay/Charge");
    }

    #[test]
    fn patterns_match_the_start_of_the_target() {
        assert!(matches_pattern("GET /jobs/a7/next?n=1", "/jobs/*/next"));
        assert!(matches_pattern("POST /v1/events", "/v1/"));
        assert!(matches_pattern("BRPOP", "BRPOP"));
        assert!(!matches_pattern("GET /jobs/a7/b/next", "/jobs/*/next"));
        assert!(!matches_pattern("GET /items/1", "/item"));
        assert!(!matches_pattern("GET /old/events", "/events"));
    }
}
