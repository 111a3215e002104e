//! A route: one request that is sent to one node repeatedly, each time on a new connection. The
//! attempts never overlap.

use super::attempt::{Attempt, Context, Ended, Hop, REFUSED};
use super::request::Request;
use crate::host::{ClusterProgress, Run};
use crate::requests::{Round, Sample, Status, TRIES, Try};
use squall::prelude::*;
use squall_tracer::ipc::Input;
use std::ops::Range;

const REQUEST_INTERVAL: Span = Span::millis(500);
/// The interval between bare connections. It is long, because some servers fork and log on every
/// connection.
const CONNECT_INTERVAL: Span = Span::secs(2);
/// The fewest requests after the faults that give a verdict. A single success could hide a broken
/// replica behind a proxy.
const RECOVERY_REQUESTS: usize = 10;
/// The reason why the external client has a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// An entry of `checks.requests`.
    Declared,
    HealthCheck,
    /// An entry of `ports`, which is tried with HTTP, then gRPC, and then a bare connection.
    Port,
    /// A gRPC health check on a port that has answered `GET /` with an error.
    SecondProtocol,
    /// The target of a redirect from another node.
    Redirect,
}

pub(crate) struct Route {
    pub(crate) node: NodeId,
    pub(crate) port: u16,
    pub(crate) origin: Origin,
    pub(super) request: Request,
    /// Whether the port is known to speak the protocol of `request`.
    is_identified: bool,
    /// When the next request is due, measured from the first boot. `None` means immediately.
    pub(super) due: Option<Span>,
    /// Replaces the usual interval between requests, if it is shorter.
    pub(super) pause: Option<Span>,
    attempt: Option<Attempt>,
    /// Whether responses never end. This is known once a request has succeeded.
    is_stream: Option<bool>,
    /// The results of the requests. When the route first works, earlier results are discarded.
    pub(crate) samples: Vec<Sample>,
    /// The event at which each of `samples` ended.
    pub(crate) events: Vec<EventId>,
    /// The end time of the faults, as known when the route got its verdict. `None` until then.
    pub(crate) judged: Option<Time>,
}

impl Route {
    pub(super) fn new(node: NodeId, port: u16, request: Request, origin: Origin) -> Route {
        let is_identified =
            matches!(origin, Origin::Declared | Origin::HealthCheck | Origin::Redirect);
        let (due, attempt, is_stream, samples, events, judged) = Default::default();
        Route {
            node,
            port,
            origin,
            request,
            is_identified,
            due,
            pause: None,
            attempt,
            is_stream,
            samples,
            events,
            judged,
        }
    }

    /// Returns the route without its server, such as `GET /`.
    pub(crate) fn line(&self) -> String {
        let (method, target) = self.request.line();
        format!("{method} {target}").trim_end().to_string()
    }

    /// Returns the route as in `checks.requests`, such as `GET web:8080/`.
    pub(crate) fn name(&self, server: &str) -> String {
        let (method, target) = self.request.line();
        let port = if self.port == 80 { String::new() } else { format!(":{}", self.port) };
        format!("{method} {server}{port}{target}")
    }

    pub(crate) fn is_bare_connection(&self) -> bool {
        self.request == Request::Connect
    }

    /// Returns true if the server has ever responded with anything but a server error.
    pub(crate) fn has_worked(&self) -> bool {
        self.samples.first().is_some_and(|first| first.failure().is_none())
    }

    pub(super) fn is_closed_port(&self) -> bool {
        let is_connected =
            self.attempt.as_ref().is_some_and(|attempt| attempt.exchange.is_established());
        !self.is_identified
            && !is_connected
            && self.samples.last().and_then(Sample::failure) == Some(REFUSED)
    }

    fn interval(&self) -> Span {
        let usual = if self.is_bare_connection() { CONNECT_INTERVAL } else { REQUEST_INTERVAL };
        self.pause.map_or(usual, |pause| pause.min(usual))
    }

    fn recovery_requests(&self) -> usize {
        if self.is_bare_connection() { 1 } else { RECOVERY_REQUESTS }
    }

    pub(super) fn next_wake(&self, timeout: Span) -> Span {
        self.attempt.as_ref().map_or(self.due.unwrap_or_default(), |it| it.sent + timeout)
    }

    pub(super) fn send_if_due(&mut self, run: &Run, inputs: &mut Vec<Input>) {
        let now = run.cluster().elapsed();
        // Measure from the due time, because a request to a paused node waits in the backlog.
        let sent = self.due.unwrap_or(now);
        if self.attempt.is_some() || now < sent {
            return;
        }
        let hop = Hop { node: self.node, port: self.port, request: self.request.clone() };
        self.attempt = Some(Attempt::start(hop, sent, run, inputs));
    }

    /// Returns the result of the running request if it has ended.
    pub(super) fn observe(&mut self, cx: &Context<'_>, inputs: &mut Vec<Input>) -> Option<Ended> {
        let ended = self.attempt.as_mut()?.observe(cx, &mut self.is_stream, inputs)?;
        self.attempt = None;
        Some(ended)
    }

    /// Detects the port's protocol from a result. Returns false if this route uses the wrong
    /// protocol. Appends the next route to try to `added`.
    pub(super) fn identify(
        &mut self,
        ended: &Ended,
        is_overdue: bool,
        added: &mut Vec<Route>,
    ) -> bool {
        let (is_understood, next) = match self.request {
            Request::Http { .. } => (ended.prefix.starts_with(b"HTTP/1."), Request::GrpcHealth),
            // An HTTP/2 server begins with a SETTINGS frame.
            Request::GrpcHealth => (matches!(*ended.prefix, [0, 0, _, 4, 0, ..]), Request::Connect),
            Request::Connect => (true, Request::Connect),
        };
        let is_http = next == Request::GrpcHealth;
        // An HTTP server may open its port long before it responds.
        let may_be_starting = is_http && ended.is_timeout && ended.prefix.is_empty() && !is_overdue;
        if self.is_identified || !ended.is_established || may_be_starting {
            return true;
        }
        if !is_understood && self.origin == Origin::Port {
            added.push(Route::new(self.node, self.port, next, Origin::Port));
        } else if is_http && ended.status != Status::Succeeded {
            added.push(Route::new(self.node, self.port, next, Origin::SecondProtocol));
        }
        self.is_identified =
            is_understood && (self.origin == Origin::Port || ended.status == Status::Succeeded);
        self.is_identified
    }

    /// Stores a result and schedules the next request. Returns a note if the result has changed.
    pub(super) fn record(&mut self, cluster: &ClusterProgress, ended: Ended) -> Option<String> {
        let has_changed = self.samples.last().is_some_and(|last| last.status != ended.status);
        let result = match &ended.status {
            Status::Succeeded => "succeeds",
            Status::Rejected(error) | Status::Failed(error) => error,
        };
        let note = format!("{} from outside: {result}", self.line());
        self.push(cluster, ended.sent..cluster.elapsed(), ended.status);
        (has_changed && !cluster.is_in_prelude()).then_some(note)
    }

    fn push(&mut self, cluster: &ClusterProgress, span: Range<Span>, status: Status) {
        let works = !matches!(status, Status::Failed(_));
        self.due = Some(span.end + self.interval());
        if cluster.is_in_prelude() && self.has_worked() && !works {
            return;
        }
        if cluster.is_in_prelude() || works && !self.has_worked() {
            (self.samples, self.events) = Default::default();
        }
        self.samples.push(Sample {
            sent: cluster.time_at(span.start),
            ended: Some(cluster.time_at(span.end)),
            is_served: status == Status::Succeeded,
            status,
            is_long_poll: false,
            is_named: false,
            literal: None,
        });
        self.events.push(squall::current().map_or(EventId::BEGINNING, |it| it.event));
    }

    /// Records the requests that failed while the node was down and thus handled no events.
    pub(super) fn record_downtime(&mut self, cluster: &ClusterProgress) {
        if let Some(Attempt { sent, .. }) = self.attempt.take() {
            let end = cluster.status_since(self.node).max(sent);
            self.push(cluster, sent..end, Status::Failed("connection reset".to_string()));
        }
        while let Some(due) = self.due.filter(|due| *due < cluster.elapsed()) {
            self.push(cluster, due..due, Status::Failed(REFUSED.to_string()));
        }
    }

    /// Returns true if no further request begins before `end`.
    pub(super) fn is_final_request(&self, end: Time) -> bool {
        self.samples.last().and_then(|it| it.ended).is_some_and(|at| end <= at + self.interval())
    }

    pub(crate) fn has_succeeded(&self) -> bool {
        self.is_stream.is_some()
    }

    /// Returns the requests that were sent from `start` on. If the route has never had more than a
    /// client error, as with `GET /` on an API, that response is what it must give again.
    pub(crate) fn tries_since(&self, start: Time) -> Vec<Try> {
        let to_try = |(sample, event): (&Sample, &EventId)| {
            let error = if self.has_succeeded() { sample.error() } else { sample.failure() };
            let (sent, ended) = (sample.sent, sample.ended.unwrap_or(sample.sent));
            Try { sent, ended, event: *event, error: error.map(String::from) }
        };
        self.samples.iter().zip(&self.events).filter(|it| start <= it.0.sent).map(to_try).collect()
    }

    /// Returns true if the route needs no more requests: it has only succeeded since the faults, or
    /// for a whole round, or it has completed the round that begins at `last_round`.
    pub(super) fn has_verdict(&self, faults_end: Time, last_round: Time) -> bool {
        let tries = self.tries_since(faults_end);
        let streak = tries.iter().rev().take_while(|it| it.error.is_none()).count();
        let needs_round = streak < tries.len() && !self.is_bare_connection();
        streak >= if needs_round { TRIES } else { self.recovery_requests() }
            || Round::first_of(&self.tries_since(last_round)).is_some()
    }

    /// The rule for the end of an outage in plans from before release 0.1.5.
    pub(super) fn has_recovered(&self, faults_end: Time) -> bool {
        let is_good = |it: &&Sample| faults_end <= it.sent && it.failure().is_none();
        self.samples.iter().rev().take_while(is_good).count() >= self.recovery_requests()
    }

    /// Returns the sample indices of the first outage that lasts for `limit` after the faults end.
    /// Only plans from before release 0.1.5 use this.
    pub(crate) fn find_lasting_outage(
        &self,
        faults_end: Time,
        limit: Span,
    ) -> Option<Range<usize>> {
        let (mut start, mut good) = (None, 0);
        for (index, sample) in self.samples.iter().enumerate() {
            good = if sample.failure().is_none() { good + 1 } else { 0 };
            if good >= self.recovery_requests() {
                start = None;
            } else if good == 0 {
                let first = *start.get_or_insert(index);
                if self.samples[first].sent.max(faults_end) + limit <= sample.sent {
                    return Some(first..index + 1);
                }
            }
        }
        None
    }
}
