//! Names the nodes that served none of their requests while other nodes of their kind did, and
//! those that kept failing requests after their last success.

use super::outage::Outage;
use super::polls::Poll;
use super::{Moment, Timeline, allow_hint};
use squall::engine::scenario::protocol_info::LEADER_ROLES;
use squall::engine::scenario::{Roster, Waiver};
use squall::engine::sim::ProtocolWarning;
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};

/// The roles in which a correct node may leave all requests to others.
pub(super) const PASSIVE_ROLES: [&str; 6] =
    ["backup", "candidate", "follower", "observer", "replica", "standby"];
/// Texts, in lower case, with which a node in a passive role refuses a request.
const REDIRECTS: [&str; 8] = [
    "-readonly",
    "-moved",
    "-ask ",
    "not leader",
    "not the leader",
    "not master",
    "not primary",
    "standby",
];
/// How long a request may go unanswered before that counts as a failure.
pub(super) const RESPONSE_TIME: Span = Span::secs(1);
/// Requests of one sender that arrive within this time are stored as one.
pub(super) const RESOLUTION: Span = Span::millis(100);

/// Where a node receives requests. Those of the scenario's clients have no port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Endpoint {
    pub(crate) node: NodeId,
    pub(crate) port: Option<u16>,
}

#[derive(Clone, Copy)]
pub(crate) enum Reply<'r> {
    Success,
    /// An error, with the function that describes it.
    Error(&'r dyn Fn() -> String),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Request,
    /// The start of a connection, which any response answers.
    Handshake,
    /// A connection attempt to a port that is not open.
    Refused,
}

struct Request {
    moment: Moment,
    kind: Kind,
    /// The node that sent the request, or `None` for a client of the scenario.
    sender: Option<NodeId>,
}

/// The time from an endpoint's first to its last success, within one start of its program.
struct Period {
    first: Time,
    last: Time,
    /// Whether the endpoint answered with errors before, as a standby does until it takes over.
    follows_errors: bool,
    /// Whether the node had an active role at every success.
    is_active: bool,
}

/// What an endpoint has done since its last success, while it was not serving.
#[derive(Default)]
struct Failures {
    requests: Vec<Request>,
    count: usize,
    /// Whether the node has announced a passive role, or has redirected a client.
    is_passive: bool,
    last_error: Option<String>,
}

#[derive(Default)]
struct Record {
    periods: Vec<Period>,
    /// Whether the endpoint has served a request since its program last started.
    is_serving: bool,
    failures: Failures,
    outage: Outage,
    /// Whether the latest error may have been the timeout of a long poll that is not declared.
    may_be_polled: bool,
    /// The nodes to which this node has connected on the same port. Some protocols, such as
    /// ZooKeeper's election, answer on a connection in the other direction.
    called: VecSet<NodeId>,
}

#[derive(Default)]
pub(crate) struct Service(VecMap<Endpoint, Record>);

impl Service {
    pub(super) fn record_start(&mut self, node: NodeId) {
        for (_, record) in self.0.iter_mut().filter(|(endpoint, _)| endpoint.node == node) {
            (record.is_serving, record.outage) = (false, Outage::default());
        }
    }

    pub(super) fn is_serving(&self, endpoint: Endpoint) -> bool {
        self.0.get(&endpoint).is_some_and(|record| record.is_serving)
    }

    pub(super) fn has_served(&self, endpoint: Endpoint) -> bool {
        self.0.get(&endpoint).is_some_and(|record| !record.periods.is_empty())
    }

    /// Records a request that certainly needs a response, unlike a message of a one-way protocol.
    pub(crate) fn expect_response(&mut self, endpoint: Endpoint, role: &'static str) {
        self.0.entry(endpoint).or_default().outage.record(role);
    }

    pub(super) fn record_get(&mut self, endpoint: Endpoint, request: &[u8]) {
        self.0.entry(endpoint).or_default().outage.last_get = Some(request.to_vec());
    }

    /// Returns a `GET` from among the last requests of an endpoint, if those have all failed.
    pub(super) fn request_to_repeat(&self, endpoint: Endpoint) -> Option<Vec<u8>> {
        let outage = &self.0.get(&endpoint)?.outage;
        if PASSIVE_ROLES.contains(&outage.role) { None } else { outage.request_to_repeat() }
    }

    /// Records that a request was served after the run, so the unanswered ones were long polls.
    pub(super) fn record_late_response(&mut self, endpoint: Endpoint) {
        let record = self.0.entry(endpoint).or_default();
        if record.outage.last_error.is_none() {
            (record.outage, record.failures) = Default::default();
        }
    }

    /// Forgets an outage without errors. The comparison with the endpoint's peers remains.
    pub(super) fn excuse_silence(&mut self, endpoint: Endpoint) {
        let record = self.0.entry(endpoint).or_default();
        if record.outage.last_error.is_none() {
            record.outage = Outage::default();
        }
    }

    pub(crate) fn record_request(
        &mut self,
        endpoint: Endpoint,
        sender: Option<NodeId>,
        role: &str,
    ) {
        self.add(endpoint, Kind::Request, sender, role);
    }

    pub(super) fn record_handshake(&mut self, endpoint: Endpoint, sender: NodeId, role: &str) {
        self.add(endpoint, Kind::Handshake, Some(sender), role);
    }

    pub(super) fn record_refused(&mut self, endpoint: Endpoint, role: &str) {
        self.add(endpoint, Kind::Refused, None, role);
    }

    fn add(&mut self, endpoint: Endpoint, kind: Kind, sender: Option<NodeId>, role: &str) {
        let Record { is_serving: false, failures, .. } = self.0.entry(endpoint).or_default() else {
            return;
        };
        let moment = Moment::now();
        failures.is_passive |= PASSIVE_ROLES.contains(&role);
        failures.count += usize::from(kind == Kind::Request);
        let mut recent =
            failures.requests.iter().rev().take_while(|it| moment.at < it.moment.at + RESOLUTION);
        if !recent.any(|it| it.kind == kind && it.sender == sender) {
            failures.requests.push(Request { moment, kind, sender });
        }
    }

    /// Records that a port has been opened, so that earlier connections were merely too early.
    pub(super) fn record_listening(&mut self, endpoint: Endpoint) {
        self.discard(endpoint, Kind::Refused);
    }

    /// Records a response that answers a handshake, but no request.
    pub(super) fn record_greeting(&mut self, endpoint: Endpoint) {
        self.discard(endpoint, Kind::Handshake);
    }

    fn discard(&mut self, endpoint: Endpoint, kind: Kind) {
        if let Some(record) = self.0.get_mut(&endpoint) {
            record.failures.requests.retain(|request| request.kind != kind);
        }
    }

    pub(super) fn record_callback(&mut self, endpoint: Endpoint, peer: NodeId) {
        self.0.entry(endpoint).or_default().called.insert(peer);
    }

    pub(crate) fn record_reply(
        &mut self,
        endpoint: Endpoint,
        role: &'static str,
        reply: Reply<'_>,
    ) {
        let (record, now) = (self.0.entry(endpoint).or_default(), Moment::now().at);
        match reply {
            Reply::Success => {
                record.outage = Outage::default();
                let follows_errors = std::mem::take(&mut record.failures).last_error.is_some();
                let is_active = LEADER_ROLES.contains(&role);
                let was_serving = std::mem::replace(&mut record.is_serving, true);
                if was_serving && let Some(period) = record.periods.last_mut() {
                    (period.last, period.is_active) = (now, period.is_active && is_active);
                } else {
                    record.periods.push(Period {
                        first: now,
                        last: now,
                        follows_errors,
                        is_active,
                    });
                }
            }
            Reply::Error(describe) => {
                let error = describe().replace(['\r', '\n'], " ");
                if !record.is_serving {
                    record.failures.is_passive |= is_redirect(&error);
                    record.failures.last_error = Some(error.clone());
                }
                record.outage.record(role);
                record.outage.last_error = Some(error);
            }
        }
    }

    /// Records whether the latest error of an endpoint has ended a long poll.
    pub(super) fn record_cause(&mut self, endpoint: Endpoint, poll: Poll) {
        self.0.entry(endpoint).or_default().may_be_polled = poll == Poll::Unknown;
    }

    /// Returns the warning that replaces `idle-nodes` if an endpoint's errors may end long polls.
    pub(super) fn poll_warning(
        &self,
        endpoint: Endpoint,
        error: &str,
        roster: &Roster,
        since: Moment,
    ) -> Option<ProtocolWarning> {
        if !self.0.get(&endpoint)?.may_be_polled {
            return None;
        }
        let sentence = format!(
            "{}:{} let requests wait and then answered `{error}`, from {} ms on; that is an \
             outage, unless they are long polls; name the routes that may wait in the server's \
             `long_polls`, or set that to `[]` if there are none",
            roster.name(endpoint.node),
            endpoint.port?,
            since.at
        );
        Some(since.warning("ambiguous-request", sentence, 1))
    }

    /// Returns a warning if `node` has served nothing since its start, unlike a peer.
    pub(super) fn idle_warning(
        &self,
        node: NodeId,
        roster: &Roster,
        timeline: &Timeline,
    ) -> Option<ProtocolWarning> {
        let mut own = self.0.iter().filter(|(endpoint, _)| endpoint.node == node);
        own.find_map(|(endpoint, record)| self.warning(*endpoint, record, roster, timeline))
    }

    /// Returns a warning if `node` kept failing requests without a fault, and served none later.
    /// If no probe can show a recovery, failures under a fault count too. Requests that were only
    /// unanswered may be one-way messages, and count so only in a run without checks.
    pub(super) fn outage_warning(
        &self,
        node: NodeId,
        roster: &Roster,
        timeline: &Timeline,
        is_unchecked: bool,
    ) -> Option<ProtocolWarning> {
        let mut own = self.0.iter().filter(|(endpoint, _)| endpoint.node == node);
        own.find_map(|(endpoint, Record { outage, failures, .. })| {
            // The property `serves` checks the recovery for the scenario's own clients.
            let has_errors = outage.last_error.is_some() && endpoint.port.is_some();
            let ((first, last), advice) = match outage.unexplained(timeline) {
                Some(period) => (period, "declare a standby with `roles`"),
                None if (is_unchecked || has_errors) && outage.last_get.is_none() => (
                    outage.without_recovery(timeline)?,
                    "no later request shows that it recovers, so add a final check that asks it",
                ),
                None => return None,
            };
            let is_standby =
                |error: &String| is_redirect(error) || self.is_standby(node, outage.role, roster);
            if failures.is_passive
                || PASSIVE_ROLES.contains(&outage.role)
                || outage.last_error.as_ref().is_some_and(is_standby)
            {
                return None;
            }
            let place = endpoint.port.map(|port| format!(" on port {port}")).unwrap_or_default();
            let answer = match &outage.last_error {
                Some(error) => format!("it answered `{error}`"),
                None => "it did not answer".to_string(),
            };
            let sentence = format!(
                "{} served nothing{place} from {} ms on, although requests came for {}; {answer}; \
                 {advice}, or {}",
                roster.name(node),
                first.at,
                Span::millis(last.at.since(first.at).as_nanos() / 1_000_000),
                allow_hint(Waiver::IdleNodes)
            );
            let error = outage.last_error.as_ref();
            let poll = error.and_then(|it| self.poll_warning(*endpoint, it, roster, first));
            Some(poll.unwrap_or_else(|| first.warning(Waiver::IdleNodes.name(), sentence, 1)))
        })
    }

    /// Returns true if the nodes of a kind serve one at a time, and it is not the turn of `node`.
    pub(super) fn is_standby(&self, node: NodeId, role: &str, roster: &Roster) -> bool {
        let mut periods = Vec::new();
        for (endpoint, record) in &self.0 {
            if roster.kind_of(endpoint.node) == roster.kind_of(node) {
                periods.extend(record.periods.iter().map(|period| (endpoint.node, period)));
            }
        }
        let latest = periods.iter().max_by_key(|(_, period)| period.last);
        latest.is_some_and(|(other, _)| *other != node)
            && !LEADER_ROLES.contains(&role)
            && has_one_active_node(&periods)
    }

    /// Returns the periods in which the nodes of an endpoint's kind served. Nodes may use different
    /// ports, so all ports count if the node has answered with errors, and has served on none.
    fn periods(
        &self,
        endpoint: Endpoint,
        record: &Record,
        roster: &Roster,
    ) -> Vec<(NodeId, &Period)> {
        let is_any_port = record.failures.last_error.is_some()
            && !self.0.iter().any(|(other, it)| other.node == endpoint.node && it.is_serving);
        let mut periods = Vec::new();
        for (other, Record { periods: own, .. }) in &self.0 {
            let is_alike = roster.kind_of(other.node) == roster.kind_of(endpoint.node);
            if is_alike && (is_any_port || other.port == endpoint.port) {
                periods.extend(own.iter().map(|period| (other.node, period)));
            }
        }
        periods
    }

    /// Returns a warning if a request failed without a fault while a peer was serving.
    fn warning(
        &self,
        endpoint: Endpoint,
        record: &Record,
        roster: &Roster,
        timeline: &Timeline,
    ) -> Option<ProtocolWarning> {
        let Failures { requests, count, is_passive, last_error } = &record.failures;
        let periods = self.periods(endpoint, record, roster);
        let is_refusing =
            last_error.is_some() || requests.iter().all(|it| it.kind == Kind::Refused);
        if *is_passive || is_refusing && has_one_active_node(&periods) {
            return None;
        }
        let (request, peer) = requests.iter().find_map(|request| {
            let (at, due) = (request.moment.at, request.moment.at + RESPONSE_TIME);
            let failed_at = if last_error.is_some() { at } else { due };
            let is_called = request.sender.is_some_and(|it| record.called.contains(&it));
            if failed_at > timeline.end
                || timeline.is_disturbed(at, failed_at)
                || is_called && last_error.is_none()
            {
                return None;
            }
            let (peer, _) = periods.iter().find(|(peer, it)| {
                *peer != endpoint.node && it.first <= due && at <= it.last + RESPONSE_TIME
            })?;
            Some((request, roster.name(*peer)))
        })?;
        let place = endpoint.port.map(|port| format!(" on port {port}")).unwrap_or_default();
        let when = if record.periods.is_empty() { "" } else { " after its restart" };
        let answer = match last_error {
            Some(error) => format!("it answered `{error}`"),
            None if request.kind == Kind::Refused => "it refused connections".to_string(),
            None => "it never answered".to_string(),
        };
        let (name, count) = (roster.name(endpoint.node), requests.len().max(*count));
        let sentence = format!(
            "{name} served nothing{place}{when} (0 of {count} requests) while {peer} did; \
             {answer}; declare a standby with `roles`, or {}",
            allow_hint(Waiver::IdleNodes)
        );
        let since = request.moment;
        let poll =
            last_error.as_ref().and_then(|it| self.poll_warning(endpoint, it, roster, since));
        Some(poll.unwrap_or_else(|| since.warning(Waiver::IdleNodes.name(), sentence, count)))
    }
}

/// Returns true if the nodes are meant to serve one at a time: all served in an active role, or a
/// node that had refused requests took over from another.
fn has_one_active_node(periods: &[(NodeId, &Period)]) -> bool {
    let mut has_failover = false;
    let mut has_overlap = false;
    for (node, period) in periods {
        for (_, earlier) in
            periods.iter().filter(|(it, other)| it != node && other.first <= period.first)
        {
            has_failover |= period.follows_errors;
            has_overlap |= period.first <= earlier.last;
        }
    }
    periods.iter().all(|(_, period)| period.is_active) || has_failover && !has_overlap
}

/// Returns true if an error says that another node serves the request.
pub(super) fn is_redirect(error: &str) -> bool {
    let lower = error.to_lowercase();
    REDIRECTS.iter().any(|text| lower.contains(text))
}
