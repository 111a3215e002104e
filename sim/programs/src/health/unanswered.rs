//! Finds the HTTP requests between programs that never get a response.
//!
//! Each [`Class`] is judged on its own, because a server whose writes hang often still reads. A
//! request that is open at the end may be a long poll, so the epilogue waits for it.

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

/// A set of requests, in which a response to one shows that the others can be served.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Class {
    Update,
    Get,
    /// A method and a path, without the query and with `*` for each segment that has a digit.
    Route(String),
}

fn route(line: &str) -> Class {
    let route = line.split('?').next().unwrap_or(line);
    let route = route.rsplit_once(" HTTP/").map_or(route, |(route, _)| route);
    let mask = |it| if str::contains(it, |c: char| c.is_ascii_digit()) { "*" } else { it };
    Class::Route(route.split('/').map(mask).collect::<Vec<_>>().join("/"))
}

/// The latest request on a connection.
struct Request {
    sender: NodeId,
    sequence: u64,
    /// The sequence number at which the body ends, until that has arrived.
    missing_end: Option<u64>,
    moment: Moment,
    /// The class of the method, and the route unless the request may rightly stay open.
    classes: Vec<Class>,
    is_answered: bool,
    /// Whether the client waits for a prompt response, and no later one on its route has come.
    is_awaited: bool,
}

impl Request {
    fn new(sender: NodeId, sequence: u64, payload: &[u8]) -> Request {
        let text = String::from_utf8_lossy(&payload[..payload.len().min(HEAD_BYTES_MAX)]);
        let head = text.split("\r\n\r\n").next().unwrap_or_default();
        let lowercase = head.to_ascii_lowercase();
        let (line, headers) = lowercase.split_once('\n').unwrap_or((&lowercase, ""));
        let is_long_poll = WAITING_WORDS.iter().any(|word| line.contains(word));
        let is_awaited = !is_long_poll && !headers.contains("transfer-encoding:");
        let mut classes = vec![if head.starts_with("GET") { Class::Get } else { Class::Update }];
        if is_awaited {
            classes.push(route(&head[..line.len()]));
        }
        let length = headers.lines().find_map(|it| it.strip_prefix("content-length:"));
        let length = length.and_then(|it| it.trim().parse::<u32>().ok());
        let missing_end = length.map(|it| sequence + head.len() as u64 + 4 + u64::from(it));
        let moment = Moment::now();
        Request { sender, sequence, missing_end, moment, classes, is_answered: false, is_awaited }
    }
}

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
    requests: VecMap<(Endpoint, SocketAddrV4), Request>,
    /// Each port's requests since it last answered one of their class. Probes cover [`Class::Get`].
    outages: VecMap<(Endpoint, Class), Outage>,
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
            let request = Request::new(sender, sequence, payload);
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
            request.is_awaited &= segment.kind() != SegmentKind::Fin;
        }
    }

    fn record_sent(&mut self, node: NodeId, packet: &Packet) {
        let Packet::Tcp(segment) = packet else { return };
        let endpoint = Endpoint { node, port: Some(packet.source().port()) };
        let (key, payload) = ((endpoint, packet.destination()), packet.payload());
        let Some(request) = self.requests.get_mut(&key) else { return };
        if !payload.is_empty() && !std::mem::replace(&mut request.is_answered, true) {
            let classes = request.classes.clone();
            for ((to, _), other) in self.requests.iter_mut() {
                other.is_awaited &= *to != endpoint || other.classes != classes;
            }
            let is_success = payload.get("HTTP/1.1 ".len()) != Some(&b'5');
            for class in classes {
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

    /// Records that a port has served a probe's repetition of the request `get`.
    pub(super) fn record_served_probe(&mut self, endpoint: Endpoint, get: &[u8]) {
        for class in Request::new(endpoint.node, 0, get).classes {
            self.suspect(endpoint, &class).into_iter().for_each(|it| it.has_succeeded = Some(true));
        }
    }

    fn suspect(&mut self, endpoint: Endpoint, class: &Class) -> Option<&mut Suspect> {
        self.suspects.iter_mut().find(|it| it.endpoint == endpoint && it.class == *class)
    }

    fn awaited(&self, endpoint: Endpoint) -> impl Iterator<Item = &Request> {
        let is_intact = !self.silenced.contains(&endpoint);
        let own = self.requests.iter().filter(move |((to, _), _)| is_intact && *to == endpoint);
        own.map(|(_, it)| it).filter(|it| it.is_awaited && it.missing_end.is_none())
    }

    /// Makes the epilogue wait for the overdue requests of a port.
    pub(super) fn watch(&mut self, endpoint: Endpoint, timeline: &Timeline) {
        let mut overdue = VecMap::new();
        for request in self.awaited(endpoint) {
            if request.moment.at + RESPONSE_TIME <= timeline.end {
                for class in &request.classes {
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
            self.awaited(suspect.endpoint).any(|it| it.classes.contains(&suspect.class));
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
