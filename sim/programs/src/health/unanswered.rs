//! Finds the HTTP requests between programs that never get a response.
//!
//! `GET` and the other methods are judged apart, because a server whose writes hang often still
//! reads. A request that is open at the end may be a long poll, so the epilogue waits for it.

use super::outage::{MIN_UNANSWERED, Outage};
use super::probes::{LONG_POLL_TIMEOUT, RECOVERY_TIMEOUT};
use super::service::{Endpoint, RESPONSE_TIME};
use super::{Moment, Timeline, allow_hint};
use squall::engine::scenario::{Roster, Waiver};
use squall::engine::sim::ProtocolWarning;
use squall::prelude::{NodeId, Span};
use squall::sorted::{VecMap, VecSet};
use squall_tracer::ipc::{ConnectionAction, NetworkEvent, Packet, Response, SegmentKind};
use std::net::SocketAddrV4;

const METHODS: [&[u8]; 6] = [b"GET /", b"HEAD /", b"POST /", b"PUT /", b"PATCH /", b"DELETE /"];
/// The words in a request's target that announce a long poll.
const WAITING_WORDS: [&str; 4] = ["index=", "poll", "wait", "watch"];
const HEAD_BYTES_MAX: usize = 1024;

pub(super) fn is_http_request(payload: &[u8]) -> bool {
    METHODS.iter().any(|method| payload.starts_with(method))
}

/// Returns true for a long poll or an upload, either of which may rightly stay open.
fn may_stay_open(request: &[u8]) -> bool {
    let head = request[..request.len().min(HEAD_BYTES_MAX)].to_ascii_lowercase();
    let head = String::from_utf8_lossy(&head);
    let (line, rest) = head.split_once('\n').unwrap_or((&head, ""));
    WAITING_WORDS.iter().any(|word| line.contains(word)) || rest.contains("transfer-encoding:")
}

/// The latest request on a connection.
struct Request {
    sender: NodeId,
    sequence: u64,
    moment: Moment,
    is_get: bool,
    is_answered: bool,
    /// Whether the client waits for a prompt response, and no later one of its class has come.
    is_awaited: bool,
}

/// A port's requests of one class that had no response when the run ended.
struct Suspect {
    endpoint: Endpoint,
    is_get: bool,
    since: Moment,
    /// The requests that are known to be unanswered although no fault was active.
    count: usize,
    /// Whether a response in the epilogue was a success, once there is one.
    has_succeeded: Option<bool>,
}

#[derive(Default)]
pub(super) struct Unanswered {
    /// By server and client.
    requests: VecMap<(Endpoint, SocketAddrV4), Request>,
    /// Each port's requests other than `GET`, since it last answered one.
    updates: VecMap<Endpoint, Outage>,
    suspects: Vec<Suspect>,
    /// The ports with a connection that a fault has silenced, so that the server sees no requests.
    silenced: VecSet<Endpoint>,
}

impl Unanswered {
    pub(super) fn record_start(&mut self, node: NodeId) {
        self.requests.retain(|(to, _), request| to.node != node && request.sender != node);
        self.updates.retain(|endpoint, _| endpoint.node != node);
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
            let (is_get, is_awaited) = (payload.starts_with(b"GET"), !may_stay_open(payload));
            let moment = Moment::now();
            let request =
                Request { sender, sequence, moment, is_get, is_answered: false, is_awaited };
            self.requests.insert(key, request);
            self.suspect(endpoint, is_get).into_iter().for_each(|suspect| suspect.count += 1);
            if !is_get {
                self.updates.entry(endpoint).or_default().record("");
            }
        }
        match segment.kind() {
            SegmentKind::Syn | SegmentKind::Reset => _ = self.requests.remove(&key),
            SegmentKind::Fin => {
                self.requests.get_mut(&key).into_iter().for_each(|it| it.is_awaited = false);
            }
            _ => {}
        }
    }

    fn record_sent(&mut self, node: NodeId, packet: &Packet) {
        let Packet::Tcp(segment) = packet else { return };
        let endpoint = Endpoint { node, port: Some(packet.source().port()) };
        let (key, payload) = ((endpoint, packet.destination()), packet.payload());
        let Some(request) = self.requests.get_mut(&key) else { return };
        if !payload.is_empty() && !std::mem::replace(&mut request.is_answered, true) {
            let is_get = request.is_get;
            for ((to, _), other) in self.requests.iter_mut() {
                other.is_awaited &= *to != endpoint || other.is_get != is_get;
            }
            if !is_get {
                self.updates.remove(&endpoint);
            }
            if let Some(suspect) = self.suspect(endpoint, is_get) {
                suspect.has_succeeded.get_or_insert(payload.get("HTTP/1.1 ".len()) != Some(&b'5'));
            }
        }
        if matches!(segment.kind(), SegmentKind::Fin | SegmentKind::Reset) {
            self.requests.remove(&key);
        }
    }

    pub(super) fn record_served_probe(&mut self, endpoint: Endpoint) {
        self.suspect(endpoint, true).into_iter().for_each(|it| it.has_succeeded = Some(true));
    }

    fn suspect(&mut self, endpoint: Endpoint, is_get: bool) -> Option<&mut Suspect> {
        self.suspects.iter_mut().find(|it| it.endpoint == endpoint && it.is_get == is_get)
    }

    fn awaited(&self, endpoint: Endpoint, is_get: bool) -> impl Iterator<Item = Moment> {
        let is_intact = !self.silenced.contains(&endpoint);
        let own = self.requests.iter().filter(move |((to, _), _)| is_intact && *to == endpoint);
        own.filter(move |(_, it)| it.is_awaited && it.is_get == is_get).map(|(_, it)| it.moment)
    }

    /// Makes the epilogue wait for the overdue requests of a port.
    pub(super) fn watch(&mut self, endpoint: Endpoint, timeline: &Timeline) {
        let repeated = self.updates.get(&endpoint).and_then(|it| it.unexplained(timeline));
        let is_overdue = |it: &Moment| it.at + RESPONSE_TIME <= timeline.end;
        for is_get in [false, true] {
            let (since, count) = match (repeated, self.awaited(endpoint, is_get).find(is_overdue)) {
                (Some((first, _)), _) if !is_get => (first, MIN_UNANSWERED),
                (_, Some(moment)) => (moment, 1),
                _ => continue,
            };
            self.suspects.push(Suspect { endpoint, is_get, since, count, has_succeeded: None });
        }
    }

    fn hangs(&self, suspect: &Suspect) -> bool {
        let is_awaited = self.awaited(suspect.endpoint, suspect.is_get).next().is_some();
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
            if suspect.is_get { "GET" } else { "request other than GET" },
            suspect.endpoint.port?,
            suspect.since.at,
            allow_hint(Waiver::IdleNodes)
        );
        Some(suspect.since.warning(Waiver::IdleNodes.name(), sentence, 1))
    }
}
