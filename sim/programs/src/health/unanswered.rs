//! Finds the HTTP requests between programs that never get a response.
//!
//! Each [`Class`] is judged on its own, because a server whose writes hang often still reads. A
//! request that is open at the end may be a long poll, so the epilogue waits for it.

use super::exchange::{Class, Exchange, is_http_request};
use super::outage::{MIN_UNANSWERED, Outage};
use super::probes::{LONG_POLL_TIMEOUT, RECOVERY_TIMEOUT};
use super::service::{Endpoint, RESOLUTION, RESPONSE_TIME};
use super::{Moment, Timeline, allow_hint};
use squall::engine::scenario::{Roster, Waiver};
use squall::engine::sim::ProtocolWarning;
use squall::prelude::{NodeId, Span};
use squall::sorted::{VecMap, VecSet};
use squall_tracer::ipc::{ConnectionAction, NetworkEvent, Packet, Response, SegmentKind};
use std::net::SocketAddrV4;

/// A client that closes after this many times the route's latency has given up on a hang.
const LATENCY_FACTOR: u64 = 10;
const ROUTES_MAX: usize = 1024;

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

#[derive(Default)]
pub(super) struct Unanswered {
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
        self.outages.retain(|(endpoint, _), _| endpoint.node != node);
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
        if is_http_request(payload) && is_new() {
            let request = Exchange::new(sender, sequence, payload);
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
            request.missing_end.take_if(|end| *end <= sequence + payload.len() as u64);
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
        if let Some(is_success) = request.record_response(segment.sequence(), payload) {
            let (classes, began, closed) =
                (request.classes.clone(), request.moment, request.closed);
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
                self.outages.remove(&(endpoint, class));
            }
        }
        if matches!(segment.kind(), SegmentKind::Fin | SegmentKind::Reset) {
            self.requests.remove(&key);
        }
    }

    /// Returns false if a route that used to be prompt has responded only after the client gave up,
    /// as a handler does that hangs until it is cancelled.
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
            let is_early = |usual: Span| waited < RESOLUTION.max(usual * LATENCY_FACTOR);
            return usual.is_none_or(|usual| is_early(usual) && !is_epilogue);
        }
        if !is_epilogue && (usual.is_some() || self.latencies.len() < ROUTES_MAX) {
            self.latencies.insert(route, waited);
        }
        true
    }

    /// Records that a port has served a probe's repetition of the request `get`.
    pub(super) fn record_served_probe(&mut self, endpoint: Endpoint, get: &[u8]) {
        for class in Exchange::new(endpoint.node, 0, get).classes {
            self.suspect(endpoint, &class).into_iter().for_each(|it| it.has_succeeded = Some(true));
        }
    }

    fn suspect(&mut self, endpoint: Endpoint, class: &Class) -> Option<&mut Suspect> {
        self.suspects.iter_mut().find(|it| it.endpoint == endpoint && it.class == *class)
    }

    fn awaited(&self, endpoint: Endpoint) -> impl Iterator<Item = &Exchange> {
        let is_intact = !self.silenced.contains(&endpoint);
        let own = self.requests.iter().filter(move |((to, _), _)| is_intact && *to == endpoint);
        own.map(|(_, it)| it).filter(|it| it.missing_end.is_none())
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
        for ((_, class), outage) in self.outages.iter().filter(|((to, _), _)| *to == endpoint) {
            if let Some((first, _)) = outage.unexplained(timeline) {
                overdue.insert(class.clone(), (first, MIN_UNANSWERED));
            }
        }
        for (class, (since, count)) in overdue {
            self.suspects.push(Suspect { endpoint, class, since, count, has_succeeded: None });
        }
    }

    fn hangs(&self, suspect: &Suspect) -> bool {
        let is_awaited =
            self.awaited(suspect.endpoint).any(|it| it.silent_classes.contains(&suspect.class));
        suspect.has_succeeded.is_none() && (is_awaited || suspect.count >= MIN_UNANSWERED)
    }

    /// Returns the time until which the epilogue must run. A client that has given up may retry.
    pub(super) fn deadline(&self) -> Option<Span> {
        let open = self.suspects.iter().filter(|it| it.has_succeeded.is_none());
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
             run; if that is intended, {}",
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
