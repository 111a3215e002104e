//! Finds the HTTP requests between programs that never get a response.
//!
//! Each [`Class`] is judged on its own, because a server whose writes hang often still reads. A
//! request that is open at the end may be a long poll, so the epilogue waits for it. If a
//! client's timeout or a fault has cut the wait short, the epilogue repeats the request.

use super::exchange::{Class, Exchange, has_target, is_http_request};
use super::outage::{MIN_UNANSWERED, Outage};
use super::probes::{LONG_POLL_TIMEOUT, RECOVERY_TIMEOUT};
use super::service::{Endpoint, RESOLUTION, RESPONSE_TIME};
use super::{Moment, Timeline, allow_hint};
use crate::address::{PROBE_ADDRESS, probe_id};
use crate::host::{Epilogue, Run};
use squall::engine::scenario::{Roster, Waiver};
use squall::engine::sim::ProtocolWarning;
use squall::prelude::{NodeId, Span, Time};
use squall::sorted::{VecMap, VecSet};
use squall_tracer::ipc::{
    ClientAction, ClientEvent, ClientId, ConnectionAction, Input, NetworkEvent, Packet, Response,
    SegmentKind,
};
use std::net::SocketAddrV4;

/// A client that closes after this many times the route's latency has given up on a hang.
const LATENCY_FACTOR: u64 = 10;
const ROUTES_MAX: usize = 1024;
/// More connections to one port could fill its accept queue.
const REPETITIONS_MAX: usize = 16;

/// A port's requests of one class that had no response when the run ended.
struct Suspect {
    endpoint: Endpoint,
    class: Class,
    since: Moment,
    /// The requests that are known to be unanswered although no fault was active.
    count: usize,
    /// Whether a response in the epilogue was a success, once there is one.
    has_succeeded: Option<bool>,
}

/// A request that the epilogue sends again, without a timeout.
struct Repetition {
    endpoint: Endpoint,
    request: Exchange,
    /// The connection, until the response is complete.
    connection: Option<ClientId>,
}

#[derive(Default)]
pub(super) struct Unanswered {
    /// The key `long_polls` of each node that has it.
    pub(super) long_polls: VecMap<NodeId, &'static [String]>,
    /// The time in the epilogue, once that has begun.
    epilogue_time: Option<Time>,
    /// The last request on each route in `outages`.
    last_requests: VecMap<(Endpoint, Class), Vec<u8>>,
    repetitions: Vec<Repetition>,
    /// By server and client.
    requests: VecMap<(Endpoint, SocketAddrV4), Exchange>,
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
        self.requests.retain(|(to, _), request| to.node != node && request.sender != node);
        self.outages.retain(|key, _| key.0.node != node || self.last_requests.contains_key(key));
        self.latencies.retain(|(endpoint, _), _| endpoint.node != node);
    }

    /// Returns true if `packet` begins a request that the key `long_polls` of `node` names.
    pub(super) fn is_long_poll(&self, node: NodeId, packet: &Packet) -> bool {
        let mut targets = self.long_polls.get(&node).copied().into_iter().flatten();
        targets.any(|it| is_http_request(packet.payload()) && has_target(packet.payload(), it))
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

    pub(super) fn record_received(&mut self, node: NodeId, sender: NodeId, packet: &Packet) {
        let Packet::Tcp(segment) = packet else { return };
        let endpoint = Endpoint { node, port: Some(packet.destination().port()) };
        let (key, payload, sequence) =
            ((endpoint, packet.source()), packet.payload(), segment.sequence());
        let is_new = || self.requests.get(&key).is_none_or(|last| last.sequence < sequence);
        if self.is_long_poll(node, packet) {
            self.requests.remove(&key);
        } else if is_http_request(payload) && is_new() {
            let infers_polls = !self.long_polls.contains_key(&node);
            let request = Exchange::new(sender, sequence, payload, infers_polls);
            for class in &request.classes {
                self.suspect(endpoint, class).into_iter().for_each(|suspect| suspect.count += 1);
                if *class != Class::Get {
                    self.outages.entry((endpoint, class.clone())).or_default().record("");
                }
            }
            self.requests.insert(key, request);
        }
        if matches!(segment.kind(), SegmentKind::Syn | SegmentKind::Reset) {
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
                request.closed.get_or_insert_with(Moment::now);
            }
        }
    }

    fn record_sent(&mut self, node: NodeId, packet: &Packet) {
        let Packet::Tcp(segment) = packet else { return };
        let endpoint = Endpoint { node, port: Some(packet.source().port()) };
        let (key, payload) = ((endpoint, packet.destination()), packet.payload());
        let Some(request) = self.requests.get_mut(&key) else { return };
        let (bytes, was_complete) =
            (request.new_part(segment.sequence(), payload), request.response.is_complete);
        let now = self.epilogue_time.unwrap_or_else(|| Moment::now().at);
        request.response.append(bytes, segment.kind() == SegmentKind::Fin, now);
        if !was_complete
            && (request.response.is_complete || !bytes.is_empty())
            && request.response.has_begun()
        {
            let (mut classes, began, closed) =
                (request.classes.clone(), request.moment, request.closed);
            let is_success = request.response.is_success;
            if !request.response.is_complete {
                // A client may discard a body, so its closing the connection proves no hang.
                for route in classes.drain(1..) {
                    self.latencies.remove(&(endpoint, route));
                }
            }
            for ((to, _), other) in self.requests.iter_mut() {
                other.silent_classes.retain(|class| *to != endpoint || !classes.contains(class));
            }
            for class in classes {
                if matches!(class, Class::Route(_))
                    && !self.record_latency((endpoint, class.clone()), began, closed)
                {
                    continue;
                }
                if let Some(suspect) = self.suspect(endpoint, &class) {
                    suspect.has_succeeded.get_or_insert(is_success);
                }
                let key = (endpoint, class);
                self.outages.remove(&key);
                self.last_requests.remove(&key);
            }
        }
        if matches!(segment.kind(), SegmentKind::Fin | SegmentKind::Reset) {
            self.requests.remove(&key);
        }
    }

    /// Returns false if a route has responded only after the client gave up, as a handler does
    /// that hangs until it is cancelled.
    fn record_latency(
        &mut self,
        route: (Endpoint, Class),
        began: Moment,
        closed: Option<Moment>,
    ) -> bool {
        let ended = closed.unwrap_or_else(Moment::now);
        let waited = Span::nanos(ended.at.as_nanos().saturating_sub(began.at.as_nanos()));
        let is_epilogue = ended.event == Moment::START.event;
        let usual = self.latencies.get(&route).copied();
        if closed.is_some() {
            let limit = RESOLUTION.max(usual.unwrap_or(Span::ZERO) * LATENCY_FACTOR);
            return waited < limit && !is_epilogue;
        }
        if !is_epilogue && (usual.is_some() || self.latencies.len() < ROUTES_MAX) {
            self.latencies.insert(route, waited);
        }
        true
    }

    /// Records that a port has served a probe's repetition of the request `get`.
    pub(super) fn record_served_probe(&mut self, endpoint: Endpoint, get: &[u8]) {
        for class in Exchange::new(endpoint.node, 0, get, false).classes {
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
        own.map(|(_, it)| it).filter(|it| it.missing_end.is_none() && !it.response.may_be_blocked())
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
        for (key, outage) in self.outages.iter().rev().filter(|((to, _), _)| *to == endpoint) {
            let (class, unexplained) = (&key.1, outage.unexplained(timeline));
            if let Some((first, _)) = unexplained {
                overdue.insert(class.clone(), (first, MIN_UNANSWERED));
            }
            let first = outage.first().filter(|it| it.at + RESPONSE_TIME <= timeline.end);
            let (Some(first), Some(bytes)) = (first, self.last_requests.get(key)) else { continue };
            // A server may reject the duplicate of an update before it reaches the code that hangs.
            let is_proven = !bytes.starts_with(b"GET")
                && unexplained.is_some()
                && self.latencies.contains_key(key);
            let count = self.repetitions.iter().filter(|it| it.endpoint == endpoint).count();
            if !is_proven && count < REPETITIONS_MAX && self.repetition(endpoint, class).is_none() {
                overdue.entry(class.clone()).or_insert((first, 0));
                let request = Exchange::new(endpoint.node, 0, bytes, false);
                self.repetitions.push(Repetition { endpoint, request, connection: None });
            }
        }
        for (class, (since, count)) in overdue {
            self.suspects.push(Suspect { endpoint, class, since, count, has_succeeded: None });
        }
    }

    fn repetition(&self, endpoint: Endpoint, route: &Class) -> Option<&Repetition> {
        let mut own = self.repetitions.iter().filter(|it| it.endpoint == endpoint);
        own.find(|it| it.request.classes[1..].contains(route))
    }

    pub(super) fn send_repetitions(&mut self, run: &Run, epilogue: &mut Epilogue<'_>) {
        for Repetition { endpoint, request, connection } in &mut self.repetitions {
            let (id, Some(port)) = (probe_id(run.next_job_id()), endpoint.port) else { continue };
            let actions = [
                ClientAction::Connect { from: PROBE_ADDRESS, port },
                ClientAction::Send(request.bytes.clone()),
            ];
            epilogue.send(
                endpoint.node,
                RESOLUTION,
                actions.map(|it| Input::Client(id, it)).into(),
            );
            *connection = Some(id);
        }
    }

    /// Like [`Unanswered::observe`], and follows the repetitions.
    pub(super) fn observe_epilogue(
        &mut self,
        epilogue: &mut Epilogue<'_>,
        node: NodeId,
        response: &Response,
    ) {
        let now = *self.epilogue_time.insert(epilogue.now());
        self.observe(node, response);
        for (id, event) in &response.clients {
            let own = self.repetitions.iter_mut().find(|it| it.connection == Some(*id));
            let Some(Repetition { request, connection, .. }) = own else { continue };
            match event {
                ClientEvent::Connected => {}
                ClientEvent::Data(bytes) => request.response.append(bytes, false, now),
                _ => request.response.is_complete = true,
            }
            if request.response.is_complete {
                *connection = None;
                epilogue.send(node, Span::ZERO, vec![Input::Client(*id, ClientAction::Reset)]);
            }
        }
    }

    fn hangs(&self, suspect: &Suspect) -> bool {
        let Suspect { endpoint, class, count, has_succeeded, .. } = suspect;
        let mut awaited = self.awaited(*endpoint).filter(|it| it.silent_classes.contains(class));
        has_succeeded.is_none()
            && match self.repetition(*endpoint, class) {
                // A client that keeps cancelling a long poll always has a new request open.
                Some(it) => {
                    it.connection.is_some()
                        || awaited.any(|it| it.moment.event != Moment::START.event)
                }
                None => awaited.next().is_some() || *count >= MIN_UNANSWERED,
            }
    }

    /// Returns the time until which the epilogue must run. A client that has given up may retry.
    pub(super) fn deadline(&self) -> Option<Span> {
        let open = self.suspects.iter().filter(|it| {
            self.hangs(it)
                || it.has_succeeded.is_none() && self.repetition(it.endpoint, &it.class).is_none()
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

    pub(super) fn warning(&self, node: NodeId, roster: &Roster) -> Option<ProtocolWarning> {
        let suspect = self.suspects.iter().find(|it| it.endpoint.node == node && self.hangs(it))?;
        let sentence = format!(
            "{} answered no {} on port {} from {} ms on, nor in the {LONG_POLL_TIMEOUT} after the \
             run; if that is a long poll or a stream, name it in the program's `long_polls`, or {}",
            roster.name(node),
            match &suspect.class {
                Class::Update => "request other than GET".to_string(),
                Class::Get => "GET".to_string(),
                Class::Route(route) => format!("`{}`", route.escape_debug()),
            },
            suspect.endpoint.port?,
            suspect.since.at,
            allow_hint(Waiver::IdleNodes)
        );
        Some(suspect.since.warning(Waiver::IdleNodes.name(), sentence, 1))
    }
}
