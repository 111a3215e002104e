//! Finds the programs that stop fetching work. A deadlocked consumer fails no request: it only
//! ceases to send its own, or to read what a broker sends.

use super::exchange::{head_of, is_http_request, request_line, route_of};
use super::probes::LONG_POLL_TIMEOUT;
use super::queues::Command;
use super::routes::{Connection, LISTED_MAX, ROUTES_MAX};
use super::service::{Endpoint, RESOLUTION, RESPONSE_TIME};
use super::{Moment, Timeline, allow_hint};
use crate::host::Run;
use crate::preview::{self, Labels, Meaning, RequestEvent};
use squall::engine::scenario::{Roster, Waiver};
use squall::engine::sim::ProtocolWarning;
use squall::prelude::{NodeId, Span, Time};
use squall::sorted::VecMap;
use squall_tracer::ipc::{Packet, Response, SegmentKind};
use std::net::SocketAddrV4;

/// Fewer requests are not a routine.
const MIN_REQUESTS: u32 = 4;
/// A queue that gets fewer entries may be one for a reply that nobody awaits any more.
const MIN_ENTRIES: u32 = 3;
/// A shorter pause is not a stop.
const MIN_SILENCE: Span = Span::secs(3);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    /// The key of a queue in Redis.
    Queue(String),
    /// An HTTP route, a gRPC method, or the start of a command or query.
    Request(String),
    /// The server's port, if the protocol is not decoded.
    Port(u16),
}

/// The similar requests of one node to the servers of one kind.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct FlowKey {
    subject: Subject,
    sender: NodeId,
    server_kind: Option<usize>,
    /// Limits the flow to an open connection, so that other threads do not hide one that stops.
    client: Option<SocketAddrV4>,
}

struct Flow {
    first: Time,
    /// The latest request or response.
    last: Moment,
    /// The number of requests, at most one in each [`RESOLUTION`].
    count: u32,
    last_counted: Time,
    /// The start and the end of each long pause.
    pauses: Vec<(Time, Time)>,
}

impl Flow {
    fn new(now: Moment) -> Flow {
        Flow { first: now.at, last: now, count: 1, last_counted: now.at, pauses: Vec::new() }
    }

    fn record_request(&mut self, now: Moment) {
        if self.last.at + RESOLUTION * 5 <= now.at {
            self.pauses.push((self.last.at, now.at));
        }
        if self.last_counted + RESOLUTION <= now.at {
            (self.count, self.last_counted) = (self.count + 1, now.at);
        }
        self.last = now;
    }

    /// Returns when the next request is overdue. A pause under a fault counts only in the mean.
    fn due(&self, timeline: &Timeline, minimum: Span) -> Time {
        let length = self.last_counted.since(self.first);
        let mean = Span::nanos(length.as_nanos() / u64::from(self.count));
        let usual = self.pauses.iter().filter(|(from, to)| !timeline.is_disturbed(*from, *to));
        let longest = usual.map(|(from, to)| to.since(*from)).fold(mean, Span::max);
        self.last.at + minimum.max(longest * 2)
    }
}

/// The latest request on a connection or an HTTP/2 stream.
struct Request {
    flows: Vec<FlowKey>,
    /// Whether the sender awaits a response that may take long, or that other checks await too.
    is_waiting: bool,
}

/// Something that a node has stopped doing.
struct Stop {
    node: NodeId,
    activity: String,
    since: Moment,
    /// The queue, if it kept growing and no other node took from it.
    abandoned: Option<String>,
}

#[derive(Default)]
pub(super) struct Consumers {
    flows: VecMap<FlowKey, Flow>,
    requests: VecMap<(Connection, u32), Request>,
    /// The entries that each queue has received since any node last asked for one.
    backlogs: VecMap<String, u32>,
    /// When each node last answered a client of the scenario.
    last_demands: VecMap<NodeId, Time>,
    /// A connection of each node on which data keeps arriving, and is not read.
    unread: VecMap<NodeId, (SocketAddrV4, Moment)>,
    stops: Vec<Stop>,
}

/// Returns a query without its literals and parameters.
fn statement_of(text: &str) -> String {
    let end = text.find(|it: char| it.is_ascii_digit() || "'$".contains(it)).unwrap_or(text.len());
    preview::truncate(text[..end].trim_start_matches("prepare ").trim_end(), 60)
}

fn subjects_of(command: &Command) -> Vec<Subject> {
    if command.sources().is_empty() {
        // A script's first argument identifies it. Otherwise, a key's prefix names its purpose.
        let first = command.arguments.first().map_or("", String::as_str);
        let is_script = command.name.starts_with("EVAL");
        let end = first.find(|it: char| !is_script && !it.is_ascii_alphabetic());
        let prefix = preview::truncate(&first[..end.unwrap_or(first.len())], 40);
        return vec![Subject::Request(format!("{} {prefix}", command.name).trim_end().to_string())];
    }
    command.sources().iter().cloned().map(Subject::Queue).collect()
}

impl Consumers {
    pub(super) fn record_start(&mut self, node: NodeId) {
        self.flows.retain(|key, _| key.sender != node || key.client.is_none());
        self.requests.retain(|((to, _), _), request| {
            to.node != node && request.flows.iter().all(|it| it.sender != node)
        });
        self.unread.remove(&node);
    }

    pub(super) fn record_demand(&mut self, node: NodeId) {
        self.last_demands.insert(node, Moment::now().at);
    }

    /// Records the responses of `node`, and the state of its connections.
    pub(super) fn observe(&mut self, node: NodeId, response: &Response) {
        if let Some(connections) = &response.connections {
            match connections.iter().find(|it| it.is_unread) {
                Some(it) => _ = self.unread.entry(node).or_insert((it.peer, Moment::now())),
                None => _ = self.unread.remove(&node),
            }
        }
        for packet in response.packets.iter().flatten() {
            let endpoint = Endpoint { node, port: Some(packet.source().port()) };
            let connection = (endpoint, packet.destination());
            if !packet.payload().is_empty() {
                self.record_response((connection, 0));
            } else if is_close(packet) {
                self.record_close(connection);
            }
        }
    }

    fn record_response(&mut self, key: (Connection, u32)) {
        let Some(request) = self.requests.get_mut(&key) else { return };
        request.is_waiting = false;
        for key in request.flows.iter().filter(|it| !matches!(it.subject, Subject::Port(_))) {
            if let Some(flow) = self.flows.get_mut(key) {
                flow.last = Moment::now();
            }
        }
    }

    fn record_close(&mut self, connection: Connection) {
        self.requests.retain(|(other, _), _| *other != connection);
        self.flows.retain(|key, _| key.client != Some(connection.1));
    }

    /// Records a packet that has arrived at an open port.
    pub(super) fn record_received(
        &mut self,
        (sender, node): (NodeId, NodeId),
        packet: &Packet,
        (labels, index): (&Labels, usize),
        roster: &Roster,
    ) {
        let (port, payload) = (packet.destination().port(), packet.payload());
        let key = ((Endpoint { node, port: Some(port) }, packet.source()), 0);
        let Packet::Tcp(segment) = packet else { return };
        if is_close(packet) {
            self.record_close(key.0);
        }
        if payload.is_empty() {
            return;
        }
        let commands = Command::parse_all(payload);
        for command in &commands {
            if let Some(count) = command.destination().and_then(|it| self.backlogs.get_mut(it)) {
                *count += 1;
            }
        }
        let last = self.requests.get(&key).and_then(|it| it.flows.first()).map(|it| &it.subject);
        let is_http = is_http_request(payload);
        let subjects = if !commands.is_empty() {
            commands.iter().flat_map(subjects_of).collect()
        } else if is_http {
            vec![route_subject(request_line(&head_of(payload)))]
        } else if let Some(meaning) = labels.meaning(index) {
            // The types of PostgreSQL's messages are letters. HTTP/2 has stream events instead.
            if meaning != Meaning::Data || !matches!(payload, [b'A'..=b'Z', 0, ..]) {
                return;
            }
            vec![Subject::Request(statement_of(&labels.describe(index, packet)))]
        } else if segment.sequence() == 0 || matches!(last, None | Some(Subject::Port(_))) {
            vec![Subject::Port(port)]
        } else {
            return;
        };
        let is_waiting = is_http || matches!(subjects.last(), Some(Subject::Queue(_)));
        self.record_request(key, sender, subjects, is_waiting, roster);
    }

    pub(super) fn record_stream_event(
        &mut self,
        key: (Connection, u32),
        sender: NodeId,
        event: &RequestEvent,
        roster: &Roster,
    ) {
        match event {
            RequestEvent::Begin(line) => {
                self.record_request(key, sender, vec![route_subject(line)], true, roster);
            }
            RequestEvent::End(_) | RequestEvent::Cancel => {
                self.record_response(key);
                self.requests.remove(&key);
            }
            RequestEvent::Upload | RequestEvent::Data => {}
        }
    }

    fn record_request(
        &mut self,
        key: (Connection, u32),
        sender: NodeId,
        subjects: Vec<Subject>,
        is_waiting: bool,
        roster: &Roster,
    ) {
        let ((server, client), now) = (key.0, Moment::now());
        let (server_kind, mut flows) = (roster.kind_of(server.node), Vec::new());
        for subject in subjects {
            if let Subject::Queue(queue) = &subject {
                self.backlogs.insert(queue.clone(), 0);
            } else if roster.kind_of(sender) == server_kind {
                // What peers send to each other changes with their roles.
                continue;
            }
            let flow = FlowKey { subject, sender, server_kind, client: None };
            if !matches!(flow.subject, Subject::Request(_)) {
                flows.push(FlowKey { client: Some(client), ..flow.clone() });
            }
            flows.push(flow);
        }
        if self.flows.len() >= ROUTES_MAX {
            let mut counts: Vec<u32> = self.flows.values().map(|it| it.count).collect();
            let median = *counts.select_nth_unstable(ROUTES_MAX / 2).1;
            self.flows.retain(|_, it| it.count > median);
        }
        for key in &flows {
            self.flows.entry(key.clone()).or_insert(Flow::new(now)).record_request(now);
        }
        if !flows.is_empty() {
            self.requests.insert(key, Request { flows, is_waiting });
        }
    }

    fn is_silent(&self, key: &FlowKey, flow: &Flow, timeline: &Timeline) -> bool {
        // For a queue with a backlog, the epilogue tells a stop from a pause.
        let due = match self.grown_queue(key) {
            Some(_) => flow.last.at + MIN_SILENCE,
            None => flow.due(timeline, MIN_SILENCE),
        };
        due <= timeline.end
            && !self.requests.values().any(|it| it.is_waiting && it.flows.contains(key))
    }

    fn grown_queue<'k>(&self, key: &'k FlowKey) -> Option<&'k String> {
        let Subject::Queue(queue) = &key.subject else { return None };
        (*self.backlogs.get(queue)? >= MIN_ENTRIES).then_some(queue)
    }

    /// Returns true if a flow ended together with a command, or with requests to its sender.
    fn has_lost_demand(&self, key: &FlowKey, flow: &Flow, run: &Run, timeline: &Timeline) -> bool {
        let kind = run.roster.kind_of(key.sender);
        let inbound = self.flows.iter().filter(|(other, it)| {
            other.server_kind == kind && other.client.is_none() && it.count >= MIN_REQUESTS
        });
        let mut ends: Vec<Time> = inbound.map(|(_, it)| it.last.at).collect();
        ends.extend(self.last_demands.get(&key.sender));
        // The end of a producer does not stop a consumer from polling.
        let is_queue = matches!(key.subject, Subject::Queue(_));
        let exits = run.cluster().exit_times();
        ends.extend(exits.iter().filter(|it| !is_queue || it.0 == key.sender).map(|it| it.1));
        let due = flow.due(timeline, RESPONSE_TIME);
        ends.iter().any(|end| flow.last.at <= *end + RESPONSE_TIME && *end < due)
    }

    /// Finds the stops of a run that has ended without an active fault.
    pub(super) fn judge(&mut self, run: &Run, timeline: &Timeline) {
        let is_settled = timeline.quiet_since() + MIN_SILENCE <= timeline.end;
        let (mut stops, mut last): (Vec<Stop>, Option<&FlowKey>) = (Vec::new(), None);
        for (key, flow) in &self.flows {
            let abandoned = self.grown_queue(key).filter(|_| key.client.is_none()).cloned();
            let is_routine = match &key.subject {
                Subject::Queue(name) if !name.contains(|it: char| it.is_ascii_digit()) => true,
                _ => flow.count >= MIN_REQUESTS,
            };
            if last.is_some_and(|it| it.subject == key.subject && it.sender == key.sender)
                || abandoned.is_none() && !(is_routine && is_settled)
                || !self.is_silent(key, flow, timeline)
                || self.has_lost_demand(key, flow, run, timeline)
            {
                continue;
            }
            let mut activity = match &key.subject {
                Subject::Queue(name) => format!("taking from `{}`", name.escape_debug()),
                Subject::Request(text) => format!("sending `{}`", text.escape_debug()),
                Subject::Port(port) => format!("sending to port {port}"),
            };
            if key.client.is_some() {
                activity += " on an open connection";
            }
            stops.push(Stop { node: key.sender, activity, since: flow.last, abandoned });
            last = Some(key);
        }
        for (node, (peer, since)) in &self.unread {
            let name = run.participant_at(*peer.ip()).map(|it| run.roster.name(it).to_string());
            let activity = format!("reading from {}", name.unwrap_or_else(|| peer.to_string()));
            stops.insert(0, Stop { node: *node, activity, since: *since, abandoned: None });
        }
        self.stops = stops;
    }

    /// Returns the time until which the epilogue must wait for a consumer with a long job.
    pub(super) fn deadline(&self) -> Option<Span> {
        self.stops.iter().any(|it| it.abandoned.is_some()).then_some(LONG_POLL_TIMEOUT)
    }

    /// Records a segment of the epilogue, in which a consumer may resume.
    pub(super) fn record_late_request(&mut self, payload: &[u8]) {
        for queue in Command::parse_all(payload).iter().flat_map(Command::sources) {
            self.stops.retain(|it| it.abandoned.as_ref() != Some(queue));
        }
    }

    /// Returns a warning about an abandoned queue, or else a note about the other stops.
    pub(super) fn reports(&self, roster: &Roster) -> Option<ProtocolWarning> {
        let hint = allow_hint(Waiver::IdleNodes);
        let abandoned = self.stops.iter().filter(|it| it.abandoned.is_some());
        if let Some(Stop { node, activity, since, .. }) = abandoned.max_by_key(|it| it.since.at) {
            let sentence = format!(
                "{} stopped {activity} at {} ms; entries kept arriving, and no node took one, nor \
                 in the {LONG_POLL_TIMEOUT} after the run; if that is intended, {hint}",
                roster.name(*node),
                since.at
            );
            return Some(since.warning(Waiver::IdleNodes.name(), sentence, 1));
        }
        let describe = |Stop { node, activity, since, .. }: &Stop| {
            format!("{} was meant to stop {activity} by {} ms", roster.name(*node), since.at)
        };
        let list: Vec<String> = self.stops.iter().take(LISTED_MAX).map(describe).collect();
        let sentence = format!(
            "whether {}; a consumer that hangs does the same; verify its work in a final check",
            list.join(", and ")
        );
        Some(self.stops.first()?.since.warning("stopped-clients", sentence, self.stops.len()))
    }
}

fn route_subject(line: &str) -> Subject {
    Subject::Request(route_of(line.split_once('?').map_or(line, |(path, _)| path)))
}

fn is_close(packet: &Packet) -> bool {
    matches!(packet, Packet::Tcp(it) if matches!(it.kind(), SegmentKind::Fin | SegmentKind::Reset))
}
