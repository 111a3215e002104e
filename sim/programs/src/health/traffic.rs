//! Finds the requests and responses in the packets between programs, for [`super::service`].
//!
//! HTTP, gRPC, Redis and PostgreSQL say whether a response is an error. In any other protocol, and
//! under TLS, every response counts as a success unless it begins with a word for an error.
//! A run that checks nothing else gets a warning about that.

use super::consumers::Consumers;
use super::exchange::{head_of, is_http_request, request_line};
use super::outage::Outage;
use super::polls::{Poll, Polls};
use super::service::{Endpoint, PASSIVE_ROLES, RESPONSE_TIME, Reply, Service, is_redirect};
use super::unanswered::Unanswered;
use super::{Moment, Timeline, allow_hint};
use crate::preview::{self, Labels, Meaning, RequestEvent, StreamEvent};
use crate::process::Process;
use squall::engine::scenario::{Roster, Waiver};
use squall::engine::sim::ProtocolWarning;
use squall::prelude::{NodeId, Time};
use squall::sorted::{VecMap, VecSet};
use squall_tracer::ipc::{Packet, ProcessEvent, Response, SegmentKind};
use std::net::SocketAddrV4;

/// The errors of the Redis protocol that blame the request.
const REDIS_CLIENT_ERRORS: [&[u8]; 5] =
    [b"-ERR unknown", b"-ERR wrong number", b"-NOPROTO", b"-NOSCRIPT", b"-WRONGTYPE"];
const ERROR_WORDS: [&[u8]; 5] = [b"ERR ", b"ERROR", b"SERVER_ERROR", b"-ERR", b"error"];

#[derive(Default)]
struct Port {
    /// Whether the port speaks HTTP/1, in which only the start of a response has the status.
    is_http: bool,
    is_redis: bool,
    /// Whether a response in a protocol that is not decoded has counted as a success.
    has_unread_response: bool,
    /// Whether a response has been decoded as gRPC or PostgreSQL.
    has_decoded_response: bool,
    is_http2: bool,
    /// Whether the port has answered 504, as some long polls do.
    has_timeouts: bool,
    /// Whether the port has answered a participant of another kind than its node.
    has_outside_client: bool,
    /// The errors of the whole run, other than refusals, even if successes came in between.
    errors: Outage,
    /// Like `errors`, for those that may be ordinary results.
    rejections: Outage,
    last_response: Time,
}

impl Port {
    fn is_decoded(&self) -> bool {
        self.is_http || self.is_redis || self.has_decoded_response
    }
}

#[derive(Default)]
pub(crate) struct Traffic {
    pub(super) service: Service,
    pub(super) unanswered: Unanswered,
    /// The ports that each node has opened.
    ports: VecMap<(NodeId, u16), Port>,
    /// The addresses with a request that the endpoint has not answered, while it is not serving.
    waiting: VecSet<(Endpoint, SocketAddrV4)>,
    polls: Polls,
    pub(super) consumers: Consumers,
}

fn segment_kind(packet: &Packet) -> Option<SegmentKind> {
    if let Packet::Tcp(segment) = packet { Some(segment.kind()) } else { None }
}

fn is_error(payload: &[u8]) -> bool {
    let is_redis_error = matches!(payload, [b'-', b'A'..=b'Z', .., b'\r', b'\n']);
    (is_redis_error || ERROR_WORDS.iter().any(|word| payload.starts_with(word)))
        && !REDIS_CLIENT_ERRORS.iter().any(|error| payload.starts_with(error))
}

/// Returns true for a complete HTTP `GET` without a body.
fn is_plain_get(payload: &[u8]) -> bool {
    let has = |name: &[u8]| payload.windows(name.len()).any(|it| it.eq_ignore_ascii_case(name));
    payload.starts_with(b"GET /")
        && payload.ends_with(b"\r\n\r\n")
        && !has(b"\ncontent-length:")
        && !has(b"\ntransfer-encoding:")
}

impl Traffic {
    /// Records the ports that `node` has opened, and what it has sent even while it was paused.
    pub(crate) fn observe(&mut self, node: NodeId, response: &Response) {
        self.unanswered.observe(node, response);
        self.consumers.observe(node, response);
        let datagram_ports = response.processes.iter().filter_map(|(_, event)| match event {
            ProcessEvent::Bound(bound) if !bound.is_tcp => Some(bound.address.port()),
            _ => None,
        });
        for port in datagram_ports.chain(response.listening.iter().copied()) {
            self.ports.entry((node, port)).or_default();
            self.service.record_listening(Endpoint { node, port: Some(port) });
        }
    }

    /// Returns a warning if a server's responses could have been errors without squall noticing.
    /// If drivers get responses that are decoded, those also show how the peers' protocol works.
    pub(super) fn unread_warning(
        &self,
        roster: &Roster,
        has_drivers: bool,
    ) -> Option<ProtocolWarning> {
        let ignores_peers = has_drivers && self.ports.values().any(Port::is_decoded);
        let is_unread = |port: &Port| {
            port.has_unread_response
                && !(port.is_redis || port.is_http)
                && (port.has_outside_client || !ignores_peers)
        };
        let ((node, port), _) = self.ports.iter().find(|(_, port)| is_unread(port))?;
        let sentence = format!(
            "{} answers on port {port} under TLS or in a protocol that squall cannot read, so \
             errors count as service, and no client, final check or assertion checks it; add \
             one, or {}",
            roster.name(*node),
            allow_hint(Waiver::IdleNodes)
        );
        Some(Moment::START.warning(Waiver::IdleNodes.name(), sentence, 1))
    }

    /// Returns a note about a port on which squall reads errors, but does not follow requests.
    pub(super) fn unmatched_note(&self, roster: &Roster) -> Option<ProtocolWarning> {
        let is_unmatched = |it: &Port| it.is_decoded() && !it.is_http && !it.is_http2;
        let ((node, port), _) = self.ports.iter().find(|(_, port)| is_unmatched(port))?;
        let sentence = format!(
            "whether every request to {}:{port} got a response; add a client, a final check or an \
             assertion",
            roster.name(*node)
        );
        Some(Moment::START.warning("unmatched-requests", sentence, 1))
    }

    /// Returns a warning if `node` answered some requests with errors to the end, without a fault.
    /// Errors that may be ordinary results are left to the run's checks, if it has any.
    pub(super) fn partial_outage_warning(
        &self,
        node: NodeId,
        roster: &Roster,
        timeline: &Timeline,
        is_unchecked: bool,
    ) -> Option<ProtocolWarning> {
        let describe = |number: u16, port: &Port, errors: &Outage| {
            let ((first, last), error) =
                errors.unexplained(timeline).zip(errors.last_error.as_ref())?;
            let end = port.last_response.min(timeline.end);
            let has_ended = last.at + RESPONSE_TIME < end
                && (errors.has_ended(end) || timeline.is_disturbed(last.at, end));
            let is_standby = is_redirect(error)
                || PASSIVE_ROLES.contains(&errors.role)
                || self.service.is_standby(node, errors.role, roster);
            if has_ended || is_standby {
                return None;
            }
            let endpoint = Endpoint { node, port: Some(number) };
            if let Some(warning) = self.service.poll_warning(endpoint, error, roster, first) {
                return Some(warning);
            }
            let declare =
                if port.has_timeouts { "name the route in `long_polls`, or " } else { "" };
            let sentence = format!(
                "{} kept failing some requests on port {number} without a fault, from {} ms on; it \
                 answered `{error}`; if that is intended, {declare}{}",
                roster.name(node),
                first.at,
                allow_hint(Waiver::IdleNodes)
            );
            Some(first.warning(Waiver::IdleNodes.name(), sentence, 1))
        };
        let mut own = self.ports.iter().filter(|((other, _), _)| *other == node);
        own.find_map(|((_, number), port)| {
            let rejected =
                if is_unchecked { describe(*number, port, &port.rejections) } else { None };
            describe(*number, port, &port.errors).or(rejected)
        })
    }

    /// Records the packets that a node receives.
    pub(crate) fn record_received(
        &mut self,
        process: &Process,
        packets: &[Packet],
        labels: &Labels,
    ) {
        let (node, roster) = (process.id, &process.run.roster);
        for (index, packet) in packets.iter().enumerate() {
            let (from, port) = (packet.source(), packet.destination().port());
            let (endpoint, is_open) =
                (Endpoint { node, port: Some(port) }, self.ports.contains_key(&(node, port)));
            if is_open && let Some(sender) = process.run.participant_at(*from.ip()) {
                self.unanswered.record_received(node, sender, packet);
                self.consumers.record_received((sender, node), packet, (labels, index), roster);
            }
            let is_syn = segment_kind(packet) == Some(SegmentKind::Syn);
            let is_relevant = if is_open { !packet.payload().is_empty() } else { is_syn };
            let is_http = is_http_request(packet.payload());
            if is_http {
                let poll = self.unanswered.classify(node, request_line(&head_of(packet.payload())));
                self.polls.begin(((endpoint, from), 0), poll);
                if poll == Poll::Yes {
                    continue;
                }
            }
            if !is_relevant || !process.is_ready() {
                continue;
            }
            let is_first = matches!(packet, Packet::Tcp(segment) if segment.sequence() == 0);
            if is_open && (is_http || is_first && self.service.has_served(endpoint)) {
                self.service.expect_response(endpoint, process.role());
                if is_plain_get(packet.payload()) {
                    self.service.record_get(endpoint, packet.payload());
                }
            }
            if self.service.is_serving(endpoint) {
                continue;
            }
            let Some(sender) = process.run.participant_at(*from.ip()) else { continue };
            if !is_open {
                // Peers also try ports that only a leader opens.
                let is_peer = roster.kind_of(sender) == roster.kind_of(node);
                if !is_peer || self.ports.keys().all(|(other, _)| *other != node) {
                    self.service.record_refused(endpoint, process.role());
                }
            } else if labels.meaning(index) != Some(Meaning::Control) {
                self.waiting.insert((endpoint, from));
                self.service.record_request(endpoint, Some(sender), process.role());
            } else if is_first {
                self.waiting.insert((endpoint, from));
                self.service.record_handshake(endpoint, sender, process.role());
            }
        }
    }

    /// Records a response to a built-in client, so that its successes do not hide server errors.
    pub(crate) fn record_client_response(
        &mut self,
        process: &Process,
        is_success: bool,
        response: &[u8],
    ) {
        self.consumers.record_demand(process.id);
        let Some(number) = process.run.client_port(process.id) else { return };
        let Some(port) = self.ports.get_mut(&(process.id, number)) else { return };
        port.last_response = Moment::now().at;
        let blames_server = match response.strip_prefix(b"HTTP/1.").and_then(|it| it.get(2..5)) {
            Some(status) => status[0] == b'5' && status != b"503",
            None => is_error(response),
        };
        if !is_success && blames_server && process.is_ready() {
            port.errors.record_error(process.role(), &preview::describe(response));
        }
    }

    /// Records what a node has sent on an HTTP/2 stream. Call this before `record_sent`.
    pub(crate) fn record_stream_event(&mut self, process: &Process, sent: StreamEvent) {
        let StreamEvent { ends: (from, to), stream, is_from_client, has_failed, event } = sent;
        let (server, client) = if is_from_client { (to, from) } else { (from, to) };
        let Some(node) = process.run.participant_at(*server.ip()) else { return };
        let Some(port) = self.ports.get_mut(&(node, server.port())) else { return };
        port.is_http2 = true;
        // `record_sent` takes a segment with both data and a stream's error as a success.
        if has_failed
            && let RequestEvent::End(Some(error)) = &event
            && process.is_ready()
        {
            port.errors.record_error(process.role(), error);
        }
        let key = ((Endpoint { node, port: Some(server.port()) }, client), stream);
        self.consumers.record_stream_event(key, process.id, &event, &process.run.roster);
        match event {
            RequestEvent::Cancel if has_failed => {
                if let poll @ (Poll::Unknown | Poll::Yes) = self.polls.end(key, b"504") {
                    self.polls.last_errors.insert(key.0, poll);
                }
            }
            RequestEvent::Cancel | RequestEvent::End(_) => _ = self.polls.end(key, b""),
            _ => {}
        }
        if let RequestEvent::Begin(line) = event {
            let poll = self.unanswered.classify(node, &line);
            self.polls.begin(key, poll);
            self.unanswered.routes.begin(key, process.id, &line, poll != Poll::Yes, Moment::now());
            if poll == Poll::Yes {
                self.unanswered.routes.record_poll(key);
            }
        } else {
            self.unanswered.routes.update(key, event, Moment::now().at);
        }
    }

    /// Records the packets that a node sends.
    pub(crate) fn record_sent(&mut self, process: &Process, packets: &[Packet], labels: &Labels) {
        let (node, roster) = (process.id, &process.run.roster);
        for (index, packet) in packets.iter().enumerate() {
            let (port, to, payload) =
                (packet.source().port(), packet.destination(), packet.payload());
            if segment_kind(packet) == Some(SegmentKind::Syn)
                && let Some(peer) = process.run.participant_at(*to.ip())
            {
                self.service.record_callback(Endpoint { node, port: Some(to.port()) }, peer);
            }
            let endpoint = Endpoint { node, port: Some(port) };
            let Some(state) = self.ports.get_mut(&(node, port)) else { continue };
            let is_awaited =
                self.service.is_serving(endpoint) || self.waiting.contains(&(endpoint, to));
            if payload.is_empty() || !is_awaited && !payload.starts_with(b"HTTP/1.") {
                continue;
            }
            let status = payload.strip_prefix(b"HTTP/1.").and_then(|rest| rest.get(2..5));
            state.is_http |= status.is_some();
            state.has_decoded_response |= labels.meaning(index).is_some();
            state.has_outside_client |= process
                .run
                .participant_at(*to.ip())
                .is_none_or(|client| roster.kind_of(client) != roster.kind_of(node));
            let poll = match status {
                Some(status) => self.polls.end(((endpoint, to), 0), status),
                None => self.polls.last_errors.remove(&(endpoint, to)).unwrap_or_default(),
            };
            let has_failed = match (labels.meaning(index), status) {
                (Some(Meaning::Control), _) => {
                    self.service.record_greeting(endpoint);
                    continue;
                }
                (Some(meaning), _) => meaning != Meaning::Data,
                (None, Some(status)) => {
                    state.has_timeouts |= status == b"504" && poll == Poll::No;
                    status[0] == b'5'
                }
                (None, None) if state.is_http => continue,
                (None, None) => {
                    let is_reply =
                        matches!(payload, [b'+' | b'-' | b':' | b'$' | b'*', .., b'\r', b'\n']);
                    state.is_redis |= is_reply;
                    state.has_unread_response |= !is_error(payload);
                    is_error(payload)
                }
            };
            state.last_response = Moment::now().at;
            if !has_failed || poll == Poll::Yes {
                if !self.service.is_serving(endpoint) {
                    self.waiting.retain(|(other, _)| *other != endpoint);
                }
                self.service.record_reply(endpoint, process.role(), Reply::Success);
            } else if process.is_ready() {
                let describe = || labels.describe(index, packet);
                // A standby or a server that sheds load answers 503 on purpose.
                if status != Some(b"503") {
                    let is_rejection = labels.meaning(index) == Some(Meaning::Rejection);
                    let errors =
                        if is_rejection { &mut state.rejections } else { &mut state.errors };
                    errors.record_error(process.role(), &describe());
                }
                self.service.record_reply(endpoint, process.role(), Reply::Error(&describe));
                self.service.record_cause(endpoint, poll);
            }
        }
    }
}
