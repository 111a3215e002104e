//! Finds the HTTP requests between programs that never get a response.
//!
//! Each [`Class`] is judged on its own, because a server whose writes hang often still reads. A
//! request that is open at the end may be a long poll, so the epilogue waits for it. If a
//! client's timeout or a fault has cut the wait short, the epilogue repeats the request.

use super::exchange::{Class, Exchange, is_http_request, is_long_poll, route_of};
use super::outage::{MIN_UNANSWERED, Outage};
use super::polls::Poll;
use super::probes::{LONG_POLL_TIMEOUT, RECOVERY_TIMEOUT};
use super::repetition::{Answer, Repetition};
use super::routes::{Connection, Finding, FindingKind, ROUTES_MAX, Routes};
use super::service::{Endpoint, RESOLUTION, RESPONSE_TIME};
use super::{Moment, Timeline, allow_hint};
use crate::host::{Epilogue, Run};
use crate::preview::RequestEvent;
use squall::engine::scenario::{Roster, Waiver};
use squall::engine::sim::ProtocolWarning;
use squall::prelude::{NodeId, Span, Time};
use squall::sorted::{VecMap, VecSet};
use squall_tracer::ipc::{ConnectionAction, NetworkEvent, Packet, Response, SegmentKind};
use std::cmp::Reverse;

/// A client that closes after this many times the route's latency has given up on a hang.
const LATENCY_FACTOR: u64 = 10;
/// More connections to one port could fill its accept queue.
const REPETITIONS_MAX: usize = 16;
/// How long the epilogue starts further repetitions when earlier ones end.
const BACKLOG_TIME: Span = Span::secs(3);

/// A port's requests of one class that had no response when the run ended.
struct Suspect {
    endpoint: Endpoint,
    class: Class,
    since: Moment,
    /// The requests that are known to be unanswered although no fault was active.
    count: usize,
    /// Whether the route had served updates, and the last ones then timed out without a fault.
    is_failing_update: bool,
    /// Whether a response in the epilogue was a success, once there is one.
    has_succeeded: Option<bool>,
}

impl Suspect {
    fn new(endpoint: Endpoint, class: Class, since: Moment, count: usize) -> Suspect {
        Suspect { endpoint, class, since, count, is_failing_update: false, has_succeeded: None }
    }

    fn finding(&self, kind: FindingKind) -> Finding {
        let Suspect { endpoint, since, .. } = *self;
        let text = match &self.class {
            Class::Update => "request other than GET",
            Class::Get => "GET",
            Class::Route(it) | Class::Target(it) => return Finding::new(endpoint, it, since, kind),
        };
        Finding { endpoint, text: text.to_string(), since, kind }
    }
}

#[derive(Default)]
pub(super) struct Unanswered {
    pub(super) routes: Routes,
    pub(super) kinds: VecMap<NodeId, Option<usize>>,
    /// The time in the epilogue, once that has begun.
    epilogue_time: Option<Time>,
    /// The last request on each route in `outages`.
    last_requests: VecMap<(Endpoint, Class), Vec<u8>>,
    repetitions: Vec<Repetition>,
    /// The requests that wait for a repetition, because their port has [`REPETITIONS_MAX`].
    backlog: Vec<Suspect>,
    requests: VecMap<Connection, Exchange>,
    /// Each port's requests since it last answered one of their class. Probes cover [`Class::Get`].
    outages: VecMap<(Endpoint, Class), Outage>,
    /// The latency of the last response on each route that a client has waited for.
    latencies: VecMap<(Endpoint, Class), Span>,
    suspects: Vec<Suspect>,
    /// The ports with a connection that a fault has silenced, so that the server sees no requests.
    silenced: VecSet<Endpoint>,
}

impl Unanswered {
    pub(super) fn record_start(&mut self, node: NodeId) {
        self.routes.cancel(&|(to, _), _, sender| to.node == node || sender == node, self.now().at);
        self.requests.retain(|(to, _), request| to.node != node && request.sender != node);
        self.outages.retain(|key, _| key.0.node != node || self.last_requests.contains_key(key));
        self.latencies.retain(|(endpoint, _), _| endpoint.node != node);
    }

    pub(super) fn infers_polls(&self, node: NodeId) -> bool {
        !self.routes.long_polls.contains_key(&node)
    }

    /// Returns whether a request line is declared as a long poll, or asks the server to wait.
    pub(super) fn classify(&self, node: NodeId, line: &str) -> Poll {
        if self.routes.is_declared(node, line) || self.infers_polls(node) && is_long_poll(line) {
            Poll::Yes
        } else if self.infers_polls(node) {
            Poll::Unknown
        } else {
            Poll::No
        }
    }

    pub(super) fn observe(&mut self, node: NodeId, response: &Response) {
        response.packets.iter().flatten().for_each(|packet| self.record_sent(node, packet));
        for event in &response.network {
            if let NetworkEvent::Broken { action, port, outgoing: false, .. } = event
                && !matches!(action, ConnectionAction::Reset)
            {
                self.silenced.insert(Endpoint { node, port: Some(*port) });
            }
        }
    }

    fn exchange(&self, node: NodeId, sender: NodeId, sequence: u64, bytes: &[u8]) -> Exchange {
        let mut request = Exchange::new(sender, sequence, bytes, self.infers_polls(node));
        request.moment = self.now();
        request
    }

    pub(super) fn record_received(&mut self, node: NodeId, sender: NodeId, packet: &Packet) {
        let Packet::Tcp(segment) = packet else { return };
        let endpoint = Endpoint { node, port: Some(packet.destination().port()) };
        let (key, payload, sequence) =
            ((endpoint, packet.source()), packet.payload(), segment.sequence());
        let is_new = || self.requests.get(&key).is_none_or(|last| last.sequence < sequence);
        if is_http_request(payload) && is_new() {
            let mut request = self.exchange(node, sender, sequence, payload);
            let is_poll = self.classify(node, &request.line) == Poll::Yes;
            if is_poll {
                request.classes.truncate(1);
                request.silent_classes.clear();
            }
            let is_upload = request.silent_classes.is_empty() && !is_long_poll(&request.line);
            let can_warn = is_upload || !self.infers_polls(node);
            self.routes.begin((key, 0), sender, &request.line, can_warn, request.moment);
            if is_poll {
                self.routes.record_poll((key, 0));
            }
            // Peers keep replication streams open, which would otherwise extend every run.
            if self.kinds.get(&node) == self.kinds.get(&sender) && self.infers_polls(node) {
                request.response.stream_time = request.response.stream_time.min(RESPONSE_TIME);
            }
            let is_awaited = !request.silent_classes.is_empty();
            for class in if is_awaited { &request.classes[..] } else { &[] } {
                self.suspect(endpoint, class).into_iter().for_each(|suspect| suspect.count += 1);
                if *class != Class::Get {
                    self.outages.entry((endpoint, class.clone())).or_default().record("");
                }
            }
            self.requests.insert(key, request);
        }
        let now = self.now();
        if segment.kind() == SegmentKind::Fin {
            self.routes.record_half_close(key, now.at);
        } else if !payload.is_empty() {
            self.routes.update((key, 0), RequestEvent::Upload, now.at);
        }
        if matches!(segment.kind(), SegmentKind::Syn | SegmentKind::Reset) {
            self.routes.cancel(&|connection, _, _| connection == key, now.at);
            self.requests.remove(&key);
        } else if let Some(request) = self.requests.get_mut(&key) {
            if !payload.is_empty()
                && !request.response.is_complete
                && request.record_request(sequence, payload)
            {
                for route in &request.classes[1..] {
                    self.last_requests.insert((endpoint, route.clone()), request.bytes.clone());
                }
            }
            if segment.kind() == SegmentKind::Fin {
                request.closed.get_or_insert(now);
            }
        }
    }

    fn record_sent(&mut self, node: NodeId, packet: &Packet) {
        let Packet::Tcp(segment) = packet else { return };
        let endpoint = Endpoint { node, port: Some(packet.source().port()) };
        let (key, payload) = ((endpoint, packet.destination()), packet.payload());
        let now = self.now().at;
        let is_closed = matches!(segment.kind(), SegmentKind::Fin | SegmentKind::Reset);
        if is_closed {
            let is_own = |it: Connection| it == key || it.1 == packet.source();
            self.routes.cancel(&|connection, stream, _| stream > 0 && is_own(connection), now);
        }
        let Some(request) = self.requests.get_mut(&key) else { return };
        let (bytes, was_complete) =
            (request.new_part(segment.sequence(), payload), request.response.is_complete);
        request.response.append(bytes, segment.kind() == SegmentKind::Fin, now);
        if request.response.is_event_stream {
            self.routes.record_poll((key, 0));
        }
        if request.response.has_ended {
            self.routes.update((key, 0), RequestEvent::End(request.response.error.clone()), now);
        } else if is_closed {
            let error = "connection closed".to_string();
            self.routes.update((key, 0), RequestEvent::End(Some(error)), now);
        } else if !bytes.is_empty() {
            self.routes.update((key, 0), RequestEvent::Data, now);
        }
        if !was_complete
            && (request.response.is_complete || !bytes.is_empty())
            && request.response.has_begun()
        {
            self.record_response(key);
        }
        if is_closed {
            self.requests.remove(&key);
        }
    }

    fn now(&self) -> Moment {
        self.epilogue_time.map_or_else(Moment::now, |at| Moment { at, ..Moment::START })
    }

    /// Ends the outages of the classes that a response, or its beginning, shows to be served.
    fn record_response(&mut self, key: Connection) {
        let (request, endpoint, now) = (&self.requests[&key], key.0, self.now().at);
        let (classes, began, closed) = (request.classes.clone(), request.moment.at, request.closed);
        let (is_success, is_complete) =
            (request.response.is_success(), request.response.is_complete);
        let ended = closed.map_or(now, |it| it.at);
        let waited = Span::nanos(ended.as_nanos().saturating_sub(began.as_nanos()));
        let is_timeout = !is_success && began + RESPONSE_TIME <= now;
        let responding = if is_complete { &classes[..] } else { &classes[..1] };
        for ((to, _), other) in self.requests.iter_mut() {
            other.silent_classes.retain(|class| *to != endpoint || !responding.contains(class));
        }
        for key in classes.into_iter().map(|class| (endpoint, class)) {
            if matches!(key.1, Class::Route(_) | Class::Target(_)) {
                // A client's close proves no hang if it discards a body, or if the handler goes on.
                let has_gone_on = is_success && ended + RESOLUTION <= now;
                if !is_complete || has_gone_on {
                    self.latencies.remove(&key);
                }
                let usual = self.latencies.get(&key).copied();
                let limit = RESOLUTION.max(usual.unwrap_or(Span::ZERO) * LATENCY_FACTOR);
                // A handler that hangs until it is cancelled may then respond.
                let is_slow = has_gone_on && matches!(key.1, Class::Target(_));
                if !is_complete || is_timeout || closed.is_some() && waited >= limit && !is_slow {
                    continue;
                }
                let has_room = usual.is_some() || self.latencies.len() < ROUTES_MAX;
                if closed.is_none() && has_room && matches!(key.1, Class::Route(_)) {
                    self.latencies.insert(key.clone(), waited);
                }
            }
            if let Some(suspect) = self.suspect(endpoint, &key.1) {
                suspect.has_succeeded.get_or_insert(is_success);
            }
            self.outages.remove(&key);
            self.last_requests.remove(&key);
        }
    }

    /// Records that a port has served a probe's repetition of the request `get`.
    pub(super) fn record_served_probe(&mut self, endpoint: Endpoint, get: &[u8]) {
        let Exchange { line, classes, .. } = Exchange::new(endpoint.node, 0, get, false);
        self.routes.record_success(endpoint, route_of(&line), Span::ZERO);
        for class in classes {
            for ((to, _), request) in self.requests.iter_mut() {
                request.silent_classes.retain(|other| *to != endpoint || *other != class);
            }
            // A probe reads only the status, and a repetition also the body.
            if self.repetition(endpoint, &class).is_none()
                && let Some(suspect) = self.suspect(endpoint, &class)
            {
                suspect.has_succeeded = Some(true);
            }
        }
    }

    fn suspect(&mut self, endpoint: Endpoint, class: &Class) -> Option<&mut Suspect> {
        self.suspects.iter_mut().find(|it| it.endpoint == endpoint && it.class == *class)
    }

    fn awaited(&self, endpoint: Endpoint) -> impl Iterator<Item = &Exchange> {
        let is_intact = !self.silenced.contains(&endpoint);
        let own = self.requests.iter().filter(move |((to, _), _)| is_intact && *to == endpoint);
        own.map(|(_, it)| it).filter(|it| !it.may_wait_for_client())
    }

    /// Makes the epilogue wait for the overdue requests of a port.
    pub(super) fn watch(&mut self, endpoint: Endpoint, timeline: &Timeline) {
        let mut overdue = VecMap::new();
        for request in self.awaited(endpoint) {
            if request.moment.at + RESPONSE_TIME <= timeline.end {
                for class in &request.silent_classes {
                    overdue.entry(class.clone()).or_insert((request.moment, 1));
                }
            }
        }
        // In reverse, a route with a query comes before its path, which needs no second repetition.
        let mut outages: Vec<_> =
            self.outages.iter().rev().filter(|it| it.0.0 == endpoint).collect();
        outages.sort_by_cached_key(|((_, class), outage)| {
            matches!(class, Class::Target(_))
                .then(|| Reverse((outage.count(), outage.first().map(|it| it.at))))
        });
        let limit = self.repetitions.len() + REPETITIONS_MAX;
        for (key, outage) in outages {
            let (class, is_target) = (&key.1, matches!(key.1, Class::Target(_)));
            if !is_target && let Some((first, _)) = outage.unexplained(timeline) {
                overdue.insert(class.clone(), (first, MIN_UNANSWERED));
            }
            let first = outage.first().filter(|it| it.at + RESPONSE_TIME <= timeline.end);
            let (Some(first), Some(bytes)) = (first, self.last_requests.get(key)) else { continue };
            // An update whose response a fault has lost may hold a lock that blocks its duplicate.
            if is_target
                && !bytes.starts_with(b"GET")
                && outage.count() == 1
                && timeline.is_disturbed(first.at, first.at + RESPONSE_TIME)
            {
                continue;
            }
            if self.repetitions.len() < limit && self.repetition(endpoint, class).is_none() {
                let request = self.exchange(endpoint.node, endpoint.node, 0, bytes);
                self.repetitions.push(Repetition::new(endpoint, request));
            }
            if self.repetition(endpoint, class).is_some() {
                overdue.entry(class.clone()).or_insert((first, 0));
            } else {
                self.backlog.push(Suspect::new(endpoint, class.clone(), first, 0));
            }
        }
        for (class, (since, count)) in overdue {
            let is_failing_update = count >= MIN_UNANSWERED
                && matches!(&class, Class::Route(route) if !route.starts_with("GET"))
                && self.latencies.contains_key(&(endpoint, class.clone()));
            self.suspects
                .push(Suspect { is_failing_update, ..Suspect::new(endpoint, class, since, count) });
        }
    }

    fn repetition(&self, endpoint: Endpoint, route: &Class) -> Option<Answer> {
        Some(self.repetitions.iter().find(|it| it.covers(endpoint, route))?.answer)
    }

    pub(super) fn send_repetitions(&mut self, run: &Run, epilogue: &mut Epilogue<'_>) {
        self.repetitions.iter_mut().for_each(|it| it.send(run, epilogue));
    }

    /// Like [`Unanswered::observe`], and follows the repetitions.
    pub(super) fn observe_epilogue(
        &mut self,
        run: &Run,
        epilogue: &mut Epilogue<'_>,
        node: NodeId,
        response: &Response,
    ) {
        self.epilogue_time = Some(epilogue.now());
        self.observe(node, response);
        for index in 0..self.repetitions.len() {
            let repetition = &mut self.repetitions[index];
            let (endpoint, before) = (repetition.endpoint, repetition.answer);
            repetition.observe(run, epilogue, response, &mut self.routes);
            if repetition.answer != before && epilogue.elapsed < BACKLOG_TIME {
                self.repeat_next(run, epilogue, endpoint);
            }
        }
    }

    fn repeat_next(&mut self, run: &Run, epilogue: &mut Epilogue<'_>, endpoint: Endpoint) {
        // Without the settled suspects, the cost of `deadline` does not grow with the backlog.
        let mut suspects = std::mem::take(&mut self.suspects);
        suspects.retain(|it| it.count > 0 || it.has_succeeded.is_some() || self.hangs(it));
        self.suspects = suspects;
        while let Some(index) = self.backlog.iter().position(|it| it.endpoint == endpoint) {
            let suspect = self.backlog.remove(index);
            if let Some(bytes) = self.last_requests.get(&(endpoint, suspect.class.clone())) {
                let request = self.exchange(endpoint.node, endpoint.node, 0, bytes);
                let mut repetition = Repetition::new(endpoint, request);
                repetition.send(run, epilogue);
                self.repetitions.push(repetition);
                self.suspects.push(suspect);
                return;
            }
        }
    }

    fn hangs(&self, suspect: &Suspect) -> bool {
        let Suspect { endpoint, class, count, has_succeeded, .. } = suspect;
        let mut awaited = self.awaited(*endpoint).filter(|it| it.silent_classes.contains(class));
        has_succeeded.is_none()
            && match self.repetition(*endpoint, class) {
                None => awaited.next().is_some() || *count >= MIN_UNANSWERED,
                Some(Answer::Pending | Answer::TimedOut) => true,
                // A server may answer a duplicate before it reaches the code that hangs.
                Some(Answer::Prompt) if suspect.is_failing_update => true,
                // A client that keeps cancelling a long poll always has a new request open.
                Some(_) => awaited.any(|it| it.moment.event != Moment::START.event),
            }
    }

    /// Returns the time until which the epilogue must run. A client that has given up may retry.
    pub(super) fn deadline(&self) -> Option<Span> {
        let open =
            self.suspects.iter().filter(|it| match self.repetition(it.endpoint, &it.class) {
                None => it.has_succeeded.is_none(),
                Some(answer) => answer != Answer::TimedOut && self.hangs(it),
            });
        let deadline = |it: &Suspect| {
            if self.hangs(it) {
                LONG_POLL_TIMEOUT
            } else {
                RECOVERY_TIMEOUT * (2 * it.count as u64)
            }
        };
        open.map(deadline).max()
    }

    pub(super) fn has_late_response(&self, endpoint: Endpoint) -> bool {
        self.suspects.iter().any(|it| it.endpoint == endpoint && it.has_succeeded == Some(true))
    }

    /// Returns the suspects of `node` that hang: its routes, or else one other class.
    fn hanging(&self, node: NodeId) -> Vec<&Suspect> {
        let all = self.suspects.iter().filter(|it| it.endpoint.node == node && self.hangs(it));
        let (mut routes, others): (Vec<_>, Vec<_>) =
            all.partition(|it| matches!(it.class, Class::Route(_)));
        routes.dedup_by(|later, earlier| match (&later.class, &earlier.class) {
            (Class::Route(query), Class::Route(path)) => query.starts_with(&format!("{path}?")),
            _ => false,
        });
        if routes.is_empty() { others.last().copied().into_iter().collect() } else { routes }
    }

    /// Returns true if a port hangs, unless it has a long poll that the scenario does not declare.
    pub(super) fn is_ambiguous(&self, endpoint: Endpoint) -> bool {
        self.infers_polls(endpoint.node)
            && self.hanging(endpoint.node).iter().any(|it| it.endpoint == endpoint)
    }

    /// Returns the routes whose last requests were not served.
    pub(super) fn findings(&self, timeline: &Timeline, is_unchecked: bool) -> Vec<Finding> {
        let hanging = self.kinds.keys().flat_map(|node| self.hanging(*node));
        let mut findings = Vec::new();
        for suspect in hanging {
            let mut finding = suspect.finding(FindingKind::Hanging);
            if self.repetition(suspect.endpoint, &suspect.class) == Some(Answer::TimedOut) {
                finding.text += " (except with late errors)";
            }
            findings.push(finding);
        }
        for Suspect { endpoint, class, since, .. } in &self.backlog {
            if let Class::Route(line) | Class::Target(line) = class
                && self.outages.contains_key(&(*endpoint, class.clone()))
            {
                findings.push(Finding::new(*endpoint, &route_of(line), *since, FindingKind::Open));
            }
        }
        let is_obstructed = |connection: Connection| {
            self.silenced.contains(&connection.0)
                || self.requests.get(&connection).is_some_and(Exchange::may_wait_for_client)
        };
        findings.extend(self.routes.findings(timeline, is_unchecked, &is_obstructed));
        findings
    }

    /// Returns a warning for a hang that cannot be a long poll.
    pub(super) fn warning(&self, node: NodeId, roster: &Roster) -> Option<ProtocolWarning> {
        if self.infers_polls(node) {
            return None;
        }
        let suspect = *self.hanging(node).first()?;
        let sequel = match self.repetition(suspect.endpoint, &suspect.class) {
            Some(Answer::TimedOut) => "except with late errors, also after the run".to_string(),
            Some(Answer::Prompt | Answer::Slow) => {
                "except for a duplicate after the run".to_string()
            }
            _ => format!("nor in the {LONG_POLL_TIMEOUT} after the run"),
        };
        let sentence = format!(
            "{} answered no {} on port {} from {} ms on, {sequel}; if that is a long poll or a \
             stream, name it in the program's `long_polls`, or {}",
            roster.name(node),
            suspect.finding(FindingKind::Hanging).text,
            suspect.endpoint.port?,
            suspect.since.at,
            allow_hint(Waiver::IdleNodes)
        );
        Some(suspect.since.warning(Waiver::IdleNodes.name(), sentence, 1))
    }
}
