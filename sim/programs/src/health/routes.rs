//! Records how the last requests to each HTTP/1, HTTP/2 and gRPC route ended.
//!
//! Only the key `long_polls` exempts a route here. The other checks leave out whatever a correct
//! server may do, and this record lets the run say what they have left out.

use super::cadence::Cadence;
use super::exchange::{has_target, route_of};
use super::outage::MIN_UNANSWERED;
use super::polls::is_timeout;
use super::service::{Endpoint, RESOLUTION, RESPONSE_TIME};
use super::{Moment, Timeline, allow_hint};
use crate::preview::RequestEvent;
use squall::engine::scenario::{Roster, Waiver};
use squall::engine::sim::ProtocolWarning;
use squall::prelude::{NodeId, Span, Time};
use squall::sorted::VecMap;
use std::net::SocketAddrV4;

pub(super) const ROUTES_MAX: usize = 1024;
pub(super) const LISTED_MAX: usize = 6;
/// A response that follows a cancellation this closely was caused by it.
const REACTION_TIME: Span = Span::millis(10);
/// How long a request must be open without a fault to get a warning.
const HANG_TIME: Span = Span::secs(5);

/// A server's port and a client's address.
pub(super) type Connection = (Endpoint, SocketAddrV4);

struct Request {
    sender: NodeId,
    route: String,
    moment: Moment,
    /// The times of the request, and of the parts of its response.
    cadence: Cadence,
    has_data: bool,
    cancelled: Option<Time>,
    /// False if the request asks the server to wait, or if the epilogue judges it.
    can_warn: bool,
    /// Whether `long_polls` names the route, so that only its errors count.
    may_wait: bool,
}

struct LateResponse {
    request: Moment,
    at: Time,
    is_stream: bool,
}

struct Failure {
    moment: Moment,
    ended: Time,
    /// The error response, or `None` if the client stopped waiting.
    error: Option<String>,
    can_warn: bool,
}

#[derive(Default)]
struct Failures {
    /// The failures since the route's last success.
    latest: Vec<Failure>,
    /// The earlier requests whose clients stopped waiting.
    timeouts: Vec<Failure>,
}

/// A route whose last requests were not served.
pub(super) struct Finding {
    pub(super) endpoint: Endpoint,
    /// The route, as it appears in a sentence.
    pub(super) text: String,
    pub(super) since: Moment,
    pub(super) kind: FindingKind,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FindingKind {
    /// No response ended, and nothing suggests a long poll or a fault.
    Hanging,
    Open,
    Failed,
    /// The route is a long poll or an event stream.
    Waiting,
}

#[derive(Default)]
pub(super) struct Routes {
    /// The key `long_polls` of each node that has it.
    pub(super) long_polls: VecMap<NodeId, Vec<String>>,
    /// When each node first became ready. Earlier requests may fail.
    pub(super) ready_at: VecMap<NodeId, Time>,
    first_successes: VecMap<Endpoint, Time>,
    /// The open requests, by connection and HTTP/2 stream.
    requests: VecMap<(Connection, u32), Request>,
    failures: VecMap<(Endpoint, String), Failures>,
    /// The longest latency of a success on each route.
    latencies: VecMap<(Endpoint, String), Span>,
    /// The first request to each route of a long poll or an event stream.
    polled: VecMap<(Endpoint, String), Moment>,
    /// The last late response to each client of a route, which may be an undeclared poll or stream.
    late: VecMap<(Endpoint, String, NodeId), LateResponse>,
}

impl Routes {
    /// Returns true if the key `long_polls` of `node` names the target of a request line.
    pub(super) fn is_declared(&self, node: NodeId, line: &str) -> bool {
        self.long_polls.get(&node).is_some_and(|all| all.iter().any(|it| has_target(line, it)))
    }

    pub(super) fn begin(
        &mut self,
        key: (Connection, u32),
        sender: NodeId,
        line: &str,
        can_warn: bool,
        moment: Moment,
    ) {
        let request = Request {
            sender,
            route: route_of(line),
            moment,
            cadence: Cadence::new(moment.at),
            has_data: false,
            cancelled: None,
            can_warn,
            may_wait: self.is_declared(key.0.0.node, line),
        };
        self.requests.insert(key, request);
    }

    pub(super) fn update(&mut self, key: (Connection, u32), event: RequestEvent, now: Time) {
        let Some(mut request) = self.requests.remove(&key) else { return };
        let (endpoint, began) = (key.0.0, request.moment.at);
        if matches!(event, RequestEvent::Data | RequestEvent::End(None))
            && request.cancelled.is_none()
            && began + RESPONSE_TIME <= now
        {
            let late =
                LateResponse { request: request.moment, at: now, is_stream: request.has_data };
            self.late.insert((endpoint, request.route.clone(), request.sender), late);
        }
        match event {
            RequestEvent::Begin(_) | RequestEvent::Cancel => request.cancel(self, endpoint, now),
            RequestEvent::Data => {
                request.cadence.record(now);
                request.has_data = true;
                if request.cancelled.is_none() && began + RESPONSE_TIME <= now {
                    self.clear_failures(&(endpoint, request.route.clone()));
                }
                self.requests.insert(key, request);
            }
            RequestEvent::Upload => {
                // A server need not respond before a streaming upload has ended.
                request.can_warn &= request.has_data || now < began + RESPONSE_TIME;
                self.requests.insert(key, request);
            }
            RequestEvent::End(None) => {
                let is_cause = |at| began + REACTION_TIME <= at && now < at + REACTION_TIME;
                if !request.cancelled.is_some_and(is_cause) {
                    self.first_successes.entry(endpoint).or_insert(now);
                    self.record_success(endpoint, request.route, now.max(began).since(began));
                }
            }
            RequestEvent::End(error) => request.fail(self, endpoint, error, now),
        }
    }

    /// Records the FIN of an HTTP/1 client, after which the server may still respond.
    pub(super) fn record_half_close(&mut self, connection: Connection, now: Time) {
        if let Some(mut request) = self.requests.remove(&(connection, 0)) {
            request.cancel(self, connection.0, now);
            self.requests.insert((connection, 0), request);
        }
    }

    /// Cancels the requests whose connection, HTTP/2 stream and sender are selected.
    pub(super) fn cancel(&mut self, selects: &dyn Fn(Connection, u32, NodeId) -> bool, now: Time) {
        let selected = self.requests.iter().filter(|(key, it)| selects(key.0, key.1, it.sender));
        for key in selected.map(|(key, _)| *key).collect::<Vec<_>>() {
            self.update(key, RequestEvent::Cancel, now);
        }
    }

    fn clear_failures(&mut self, route: &(Endpoint, String)) {
        if let Some(Failures { latest, timeouts }) = self.failures.get_mut(route) {
            timeouts.extend(latest.drain(..).filter(|it| it.error.is_none()));
        }
    }

    pub(super) fn record_success(&mut self, endpoint: Endpoint, route: String, latency: Span) {
        let key = (endpoint, route);
        self.clear_failures(&key);
        if self.latencies.len() < ROUTES_MAX || latency >= RESOLUTION {
            let longest = self.latencies.entry(key).or_insert(latency);
            *longest = latency.max(*longest);
        }
    }

    /// Returns true if a route has recovered from `failure`, as a poll that waits longer shows.
    fn holds_poll(&self, route: &(Endpoint, String), failure: &Failure, end: Time) -> bool {
        let (began, ended) = (failure.moment.at, failure.ended);
        let limit = RESPONSE_TIME.max(ended.max(began).since(began) * 2);
        self.requests.iter().any(|(((endpoint, _), _), it)| {
            let is_own = it.may_wait && *endpoint == route.0 && it.route == route.1;
            is_own && ended <= it.moment.at && it.moment.at + limit <= end
        })
    }

    /// Records that an open request is a long poll or an event stream.
    pub(super) fn record_poll(&mut self, key: (Connection, u32)) {
        if let Some(request) = self.requests.get(&key)
            && self.polled.len() < ROUTES_MAX
        {
            self.polled.entry((key.0.0, request.route.clone())).or_insert(request.moment);
        }
    }

    /// Returns true if `sender` has an open poll or stream on a route, given without its query.
    pub(super) fn is_listening(&self, sender: NodeId, route: &str) -> bool {
        self.requests.iter().any(|(((endpoint, _), _), it)| {
            it.sender == sender
                && it.cancelled.is_none()
                && it.route.split('?').next() == Some(route)
                && self.polled.contains_key(&(*endpoint, it.route.clone()))
        })
    }

    /// Names every long poll and event stream. Traffic cannot show that one delivers its events: a
    /// response may be empty or a heartbeat, and silence may be correct.
    pub(super) fn poll_note(
        &self,
        roster: &Roster,
        timeline: &Timeline,
    ) -> Option<ProtocolWarning> {
        let kind = FindingKind::Waiting;
        let mut findings: Vec<_> =
            self.polled.iter().map(|(it, since)| Finding::new(it.0, &it.1, *since, kind)).collect();
        for ((endpoint, route, sender), late) in &self.late {
            let is_explained = if late.is_stream {
                // A stream between peers replicates their state, and has no client.
                roster.kind_of(*sender) == roster.kind_of(endpoint.node)
            } else {
                timeline.is_disturbed(late.at, late.at)
            };
            if !is_explained {
                findings.push(Finding::new(*endpoint, route, late.request, kind));
            }
        }
        kind.report(&findings, roster, self)
    }

    /// One or two failures under a fault, or before their port's first success, are left to the
    /// run's checks, if it has any.
    /// `is_obstructed` selects the connections on which the server may be unable to respond.
    pub(super) fn findings(
        &self,
        timeline: &Timeline,
        is_unchecked: bool,
        is_obstructed: &dyn Fn(Connection) -> bool,
    ) -> Vec<Finding> {
        let (mut findings, end) = (Vec::new(), timeline.extended_end);
        for (((endpoint, client), _), request) in &self.requests {
            let latency = self.latencies.get(&(*endpoint, request.route.clone()));
            let limit = RESPONSE_TIME.max(latency.map_or(Span::ZERO, |it| *it * 2));
            if request.may_wait
                || request.cancelled.is_some()
                || !request.cadence.has_stopped(end, limit)
            {
                continue;
            }
            let last = request.cadence.last;
            let hangs = request.can_warn
                && !is_obstructed((*endpoint, *client))
                && (latency.is_some() || self.long_polls.contains_key(&endpoint.node))
                && !timeline.is_disturbed(last, last + limit)
                && last.max(timeline.quiet_since()) + HANG_TIME <= end;
            let kind = if hangs { FindingKind::Hanging } else { FindingKind::Open };
            let since = Moment { at: last, ..request.moment };
            findings.push(Finding::new(*endpoint, &request.route, since, kind));
        }
        for (route, failures) in &self.failures {
            if failures.latest.last().is_some_and(|last| self.holds_poll(route, last, end)) {
                continue;
            }
            let served_at = self.first_successes.get(&route.0).copied().unwrap_or(Time::ZERO);
            let latency = self.latencies.get(route).copied();
            findings.extend(failures.judge_latest(
                route,
                timeline,
                served_at,
                latency,
                is_unchecked,
            ));
            if let Some(latency) = latency {
                let can_warn = self.long_polls.contains_key(&route.0.node);
                findings.extend(failures.judge_timeouts(route, timeline, latency, can_warn));
            }
        }
        findings
    }
}

impl Failure {
    fn is_unexplained(&self, timeline: &Timeline) -> bool {
        self.moment.at < timeline.extended_end && !timeline.is_disturbed(self.moment.at, self.ended)
    }
}

impl Failures {
    fn judge_latest(
        &self,
        (endpoint, route): &(Endpoint, String),
        timeline: &Timeline,
        served_at: Time,
        latency: Option<Span>,
        is_unchecked: bool,
    ) -> Option<Finding> {
        let failures = || self.latest.iter().filter(|it| it.moment.at < timeline.extended_end);
        let unexplained = || failures().filter(|it| it.is_unexplained(timeline));
        let (first, last) = (failures().next()?, failures().next_back()?);
        let is_notable = (is_unchecked || unexplained().any(|it| served_at <= it.moment.at))
            && (last.error.is_some() || last.moment.at + RESOLUTION <= last.ended);
        if !is_notable && failures().count() < MIN_UNANSWERED {
            return None;
        }
        let mut finding = Finding::new(*endpoint, route, first.moment, FindingKind::Open);
        if let Some(error) = &last.error {
            finding.kind = FindingKind::Failed;
            finding.text += &format!(" ({})", error.replace(['\r', '\n'], " "));
        } else if unexplained().filter(|it| it.can_warn).count() >= MIN_UNANSWERED
            && first.moment.at + RESPONSE_TIME <= last.ended
            && latency.is_none_or(|it| last.moment.at + it <= last.ended)
        {
            finding.kind = FindingKind::Hanging;
        }
        Some(finding)
    }

    /// Reports the timeouts between successes that took much longer than `latency`.
    fn judge_timeouts(
        &self,
        (endpoint, route): &(Endpoint, String),
        timeline: &Timeline,
        latency: Span,
        can_warn: bool,
    ) -> Option<Finding> {
        let limit = RESOLUTION.max(latency * 2);
        let is_overdue =
            |it: &&Failure| it.is_unexplained(timeline) && it.moment.at + limit <= it.ended;
        let overdue: Vec<_> = self.timeouts.iter().filter(is_overdue).collect();
        let recent = overdue.last_chunk::<MIN_UNANSWERED>()?;
        let mut cadence = Cadence::new(recent[0].ended);
        recent.iter().for_each(|it| cadence.record(it.ended));
        let hangs =
            can_warn && recent[0].can_warn && !cadence.has_stopped(timeline.end, RESPONSE_TIME);
        let kind = if hangs { FindingKind::Hanging } else { FindingKind::Open };
        let mut finding = Finding::new(*endpoint, route, overdue[0].moment, kind);
        finding.text += " (some requests)";
        Some(finding)
    }
}

impl Request {
    fn cancel(&mut self, routes: &mut Routes, endpoint: Endpoint, now: Time) {
        if !self.has_data || self.cadence.has_stopped(now, RESOLUTION) {
            self.fail(routes, endpoint, None, now);
        }
        self.cancelled.get_or_insert(now);
    }

    fn fail(&self, routes: &mut Routes, endpoint: Endpoint, error: Option<String>, ended: Time) {
        let began = self.moment.at;
        if self.may_wait && error.as_ref().is_none_or(|it| is_timeout(it.as_bytes(), began, ended))
        {
            return routes.clear_failures(&(endpoint, self.route.clone()));
        }
        let was_ready = routes.ready_at.get(&endpoint.node).is_some_and(|at| *at <= self.moment.at);
        if self.cancelled.is_none() && was_ready {
            let may_stream = self.has_data && !routes.long_polls.contains_key(&endpoint.node);
            let can_warn = self.can_warn && !may_stream && error.is_none();
            let failure = Failure { moment: self.moment, ended, error, can_warn };
            routes.failures.entry((endpoint, self.route.clone())).or_default().latest.push(failure);
        }
    }
}

impl Finding {
    pub(super) fn new(endpoint: Endpoint, route: &str, since: Moment, kind: FindingKind) -> Self {
        Finding { endpoint, text: format!("`{}`", route.escape_debug()), since, kind }
    }
}

impl FindingKind {
    /// Returns one report for the findings of this kind, which names each route once.
    pub(super) fn report(
        self,
        findings: &[Finding],
        roster: &Roster,
        routes: &Routes,
    ) -> Option<ProtocolWarning> {
        let mut own: Vec<&Finding> = findings.iter().filter(|it| it.kind == self).collect();
        own.sort_by_key(|it| (&it.text, roster.kind_of(it.endpoint.node), it.since.at));
        own.dedup_by_key(|it| (&it.text, roster.kind_of(it.endpoint.node)));
        let describe = |Finding { endpoint, text, since, .. }: &&Finding| {
            let (name, port) = (roster.name(endpoint.node), endpoint.port.unwrap_or_default());
            format!("{text} on {name}:{port} from {} ms on", since.at)
        };
        let mut list = own.iter().take(LISTED_MAX).map(describe).collect::<Vec<_>>().join(", ");
        if own.len() > LISTED_MAX {
            list += &format!(" and {} more", own.len() - LISTED_MAX);
        }
        let mut declare = "name the routes that may wait in the server's `long_polls`".to_string();
        if own.iter().any(|it| !routes.long_polls.contains_key(&it.endpoint.node)) {
            declare += ", or set that to `[]` if there are none";
        } else {
            declare += ", or wait for a slow response in a final check";
        }
        let (reason, sentence) = match self {
            FindingKind::Hanging => (
                "ambiguous-request",
                format!(
                    "no response ended for {list}; that is a hang, unless the route is meant to \
                     wait; {declare}"
                ),
            ),
            FindingKind::Open => {
                ("open-requests", format!("whether a response was due for {list}; {declare}"))
            }
            FindingKind::Waiting => (
                Waiver::LongPolls.name(),
                format!(
                    "whether clients missed events of {list}; if a route delivers events, compare \
                     the received with the published ones in a final check; then {}",
                    allow_hint(Waiver::LongPolls)
                ),
            ),
            FindingKind::Failed => (
                "failed-requests",
                format!(
                    "whether a request can succeed after the failures of {list}; send one in a \
                     final check, or {}",
                    allow_hint(Waiver::IdleNodes)
                ),
            ),
        };
        Some(own.first()?.since.warning(reason, sentence, own.len()))
    }
}
