//! Collects the requests of a run's clients by route, with what a rollout was doing at the time.

use super::Rollouts;
use super::steps::{Phase, Step};
use crate::external::Route;
use crate::host::Run;
use crate::requests::{FailureKind, Sample, Source, Status, Table};
use squall::prelude::*;
use squall::sorted::VecMap;
use std::fmt::{self, Display};

#[derive(Clone, Default)]
pub(crate) struct Traffic {
    pub(super) routes: VecMap<RouteKey, Series>,
    /// How many requests, from clients or from other services, have reached the new version.
    pub(super) new_requests: Option<u64>,
    pub(super) has_begun: bool,
    pub(super) is_unfinished: bool,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RouteKey {
    /// Such as `GET /orders/*`.
    pub(super) line: String,
    pub(super) service: String,
}

/// The requests of one route, in the order in which they were sent.
#[derive(Clone, Default)]
pub(super) struct Series {
    pub(super) requests: Vec<ClientRequest>,
    /// The declared operations that send these requests.
    pub(super) operations: Vec<String>,
    /// Whether the external client sends some of the requests.
    pub(super) is_external: bool,
}

#[derive(Clone)]
pub(super) struct ClientRequest {
    pub(super) sent: Time,
    pub(super) ended: Time,
    pub(super) status: Status,
    pub(super) event: Option<EventId>,
    /// The phase in which the request ended, or `None` if it does not count for a rollout.
    pub(super) phase: Option<Phase>,
    pub(super) version: Version,
    /// How the request has failed, if it counts.
    pub(super) symptom: Option<Symptom>,
}

/// The version that has handled a request, in all services that the request may have passed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Version {
    Old,
    Either,
    New,
}

#[derive(Clone)]
pub(super) struct Symptom {
    /// Such as `cut in flight`.
    pub(super) kind: String,
    /// Whether a replica refused the request while the rollout had stopped it.
    pub(super) is_downtime: bool,
}

impl Display for RouteKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` to {}", self.line, self.service)
    }
}

impl ClientRequest {
    pub(super) fn failure(&self) -> Option<&str> {
        if let Status::Failed(error) = &self.status { Some(error) } else { None }
    }

    pub(super) fn has_succeeded(&self) -> bool {
        self.status == Status::Succeeded
    }

    pub(super) fn is_rate_limited(&self) -> bool {
        self.client_error_code() == Some(429)
    }

    pub(super) fn error(&self) -> Option<&str> {
        if let Status::Rejected(error) = &self.status { Some(error) } else { self.failure() }
    }

    /// Returns the code in the status line of an HTTP client error.
    pub(super) fn client_error_code(&self) -> Option<u16> {
        let Status::Rejected(line) = &self.status else { return None };
        line.split(' ').next()?.parse().ok()
    }
}

impl Traffic {
    pub(crate) fn collect(run: &Run, table: &Table, external: &[Route]) -> Traffic {
        let rollouts = run.rollouts.borrow();
        let mut steps = rollouts.steps.values().flatten();
        let mut traffic = Traffic {
            routes: VecMap::new(),
            new_requests: rollouts.count_new_requests(run, table, external),
            has_begun: !rollouts.phases.is_empty(),
            is_unfinished: steps.any(|step| !matches!(step, Step::Wait(_) | Step::Enter(_))),
        };
        let key_of = |line: String, server| RouteKey {
            line,
            service: rollouts.service_of(server, &run.roster).to_string(),
        };
        for route in external.iter().filter(|route| route.has_worked()) {
            let series = traffic.routes.entry(key_of(route.line(), route.node)).or_default();
            series.is_external = true;
            for (sample, event) in route.samples.iter().zip(&route.events) {
                let request = rollouts.describe(run, table, route.node, sample);
                series.requests.push(ClientRequest { event: Some(*event), ..request });
            }
        }
        let declared = run.cluster().declared.clone();
        for ((peers, route), row) in table.rows.iter() {
            let is_load = matches!(peers.source, Source::Client | Source::Driver | Source::Test)
                || run.roster.is_client_program(peers.client);
            let (true, Ok(server)) = (is_load, peers.server) else { continue };
            let (line, operations) = match &declared {
                Some(declared) if peers.source == Source::Client => {
                    declared.match_route(route.name())
                }
                _ => (route.name().to_string(), Vec::new()),
            };
            let series = traffic.routes.entry(key_of(line, server)).or_default();
            if !operations.is_empty() {
                series.operations = operations;
            }
            for sample in row
                .samples
                .iter()
                .filter(|sample| sample.error().is_some() || sample.ended.is_some())
            {
                let mut request = rollouts.describe(run, table, server, sample);
                if rollouts.is_absent(peers.client, request.ended) {
                    request.phase = None;
                }
                series.requests.push(request);
            }
        }
        for series in traffic.routes.values_mut() {
            series.requests.sort_by_key(|request| request.sent);
        }
        traffic
    }

    /// Estimates the memory that the requests use, in bytes.
    pub(crate) fn size(&self) -> usize {
        self.routes.values().map(|series| size_of_val(series.requests.as_slice())).sum()
    }

    pub(super) fn requests(&self, route: &RouteKey) -> &[ClientRequest] {
        self.routes.get(route).map_or(&[], |series| &series.requests)
    }
}

impl Rollouts {
    fn describe(&self, run: &Run, table: &Table, server: NodeId, sample: &Sample) -> ClientRequest {
        let latest = self.phases.iter().rfind(|(start, _)| Some(*start) <= sample.ended);
        let mut request = ClientRequest {
            sent: sample.sent,
            ended: sample.ended.unwrap_or(Time::MAX),
            status: sample.status.clone(),
            event: None,
            phase: None,
            version: Version::Old,
            symptom: None,
        };
        let Some(&(_, phase)) = latest else { return request };
        // A client of the service would have been sent to a replica that is in service.
        let service = self.service_of(server, &run.roster);
        let serves = |node| {
            self.service_of(node, &run.roster) == service && !self.is_absent(node, sample.sent)
        };
        if !sample.is_long_poll && (serves(server) || !run.roster.nodes().any(serves)) {
            request.phase = Some(phase);
            request.version = self.version_behind(run, server, sample.sent);
            request.symptom = sample.failure().map(|_| self.classify(run, table, server, sample));
        }
        request
    }

    /// Returns true if a rollout has started some node of the service of `node`.
    fn is_replaced(&self, run: &Run, node: NodeId) -> bool {
        let service = |node| self.service_of(node, &run.roster);
        self.versions.iter().any(|(other, ..)| service(*other) == service(node))
    }

    /// Returns the version of `server`, and of the replicas of other services that it may call.
    fn version_behind(&self, run: &Run, server: NodeId, time: Time) -> Version {
        let service = |node| self.service_of(node, &run.roster);
        let is_involved = |node: &NodeId| {
            let is_callable = service(*node) != service(server) && !self.is_absent(*node, time);
            (*node == server || is_callable) && self.is_replaced(run, *node)
        };
        let involved = Vec::from_iter(run.roster.nodes().filter(is_involved));
        match involved.iter().filter(|node| self.version(**node, time) == "new").count() {
            0 => Version::Old,
            count if count == involved.len() => Version::New,
            _ => Version::Either,
        }
    }

    /// Returns `None` if no server has been replaced.
    fn count_new_requests(&self, run: &Run, table: &Table, routes: &[Route]) -> Option<u64> {
        let rows =
            table.rows.iter().filter_map(|(key, row)| Some((key.0.server.ok()?, &row.samples)));
        let counts =
            rows.chain(routes.iter().map(|it| (it.node, &it.samples))).map(|(node, samples)| {
                let answered =
                    samples.iter().filter(|it| it.ended.is_some() && it.failure().is_none());
                answered.filter(|it| self.version(node, it.sent) == "new").count() as u64
            });
        run.roster.nodes().any(|it| self.replaces_server(run, it)).then(|| counts.sum())
    }

    /// Names the kind of a failure. If a proxy has responded, and a request to a replaced service
    /// has failed meanwhile, that one decides.
    fn classify(&self, run: &Run, table: &Table, server: NodeId, sample: &Sample) -> Symptom {
        let is_replaced = |node| self.is_replaced(run, node);
        let is_nested = |it: &&Sample| {
            it.failure().is_some() && sample.sent <= it.sent && it.ended <= sample.ended
        };
        let rows = table
            .rows
            .iter()
            .filter(|((peers, _), _)| peers.source == Source::Program && !is_replaced(server));
        let nested = rows.filter_map(|((peers, _), row)| {
            peers.server.ok().filter(|it| is_replaced(*it)).zip(row.samples.iter().rfind(is_nested))
        });
        let (node, cause) = nested.max_by_key(|it| it.1.ended).unwrap_or((server, sample));
        let failure = FailureKind::of(cause.failure().unwrap_or_default());
        let kind = match failure {
            FailureKind::Refused => "refused".to_string(),
            FailureKind::Cut => "cut in flight".to_string(),
            FailureKind::Timeout => "timed out".to_string(),
            FailureKind::Response if is_replaced(node) => {
                format!("5xx from the {} version", self.version(node, cause.sent))
            }
            FailureKind::Response => format!("5xx from {}", self.service_of(node, &run.roster)),
        };
        let is_downtime =
            matches!(failure, FailureKind::Refused) && self.is_absent(node, cause.sent);
        Symptom { kind, is_downtime }
    }
}
