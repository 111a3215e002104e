//! Finds the programs that stop fetching work. A deadlocked consumer fails no request: it only
//! ceases to send its own, or to read what a broker sends.

mod queues;
mod stops;

use super::exchange::{head_of, is_http_request, request_line, route_of};
use super::routes::{Connection, ROUTES_MAX};
use super::service::{Endpoint, RESOLUTION, RESPONSE_TIME};
use super::{Moment, Timeline};
use crate::preview::{self, Labels, Meaning, RequestEvent};
use queues::Command;
use squall::engine::scenario::Roster;
use squall::prelude::{NodeId, Span, Time};
use squall::sorted::VecMap;
use squall_tracer::ipc::{Packet, Response, SegmentKind};
use std::net::SocketAddrV4;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    /// The key of a queue in Redis.
    Queue(String),
    /// An HTTP route, a gRPC method, or the start of a command or query.
    Request(String),
    /// The server's port, if the protocol is not decoded.
    Port(u16),
}

impl Subject {
    fn is_subscription(&self) -> bool {
        let Subject::Request(text) = self else { return false };
        let name = text.split(' ').next().unwrap_or_default();
        name.ends_with("SUBSCRIBE") && !name.contains("UNSUB")
            || name.eq_ignore_ascii_case("LISTEN")
    }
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
    /// Whether the latest request began a stream, and the server has dropped its connection.
    is_cut: bool,
    /// When the sender last used the queue in a command that neither adds nor takes entries.
    inspected: Time,
}

impl Flow {
    fn new(now: Moment) -> Flow {
        Flow {
            first: now.at,
            last: now,
            count: 1,
            last_counted: now.at,
            pauses: Vec::new(),
            is_cut: false,
            inspected: now.at,
        }
    }

    fn record_request(&mut self, now: Moment) {
        if self.last.at + RESOLUTION * 5 <= now.at {
            self.pauses.push((self.last.at, now.at));
        }
        if self.last_counted + RESOLUTION <= now.at {
            (self.count, self.last_counted) = (self.count + 1, now.at);
        }
        (self.last, self.is_cut) = (now, false);
    }

    /// Returns when the next request is overdue. A pause under a fault counts only in the median.
    fn due(&self, timeline: &Timeline, minimum: Span) -> Time {
        let mut lengths: Vec<Span> = self.pauses.iter().map(|(from, to)| to.since(*from)).collect();
        lengths.sort_unstable();
        let median =
            lengths.iter().nth_back(self.count as usize / 2).copied().unwrap_or(Span::ZERO);
        let usual = self.pauses.iter().filter(|(from, to)| !timeline.is_disturbed(*from, *to));
        let longest = usual.map(|(from, to)| to.since(*from)).fold(median, Span::max);
        self.last.at + minimum.max(longest * 2)
    }
}

/// The latest request on a connection or an HTTP/2 stream.
#[derive(Default)]
struct Request {
    flows: Vec<FlowKey>,
    /// Whether the sender awaits a response that may take long, or that other checks await too.
    is_waiting: bool,
    /// Whether the request is a subscription, or its response has come in parts over a second.
    is_stream: bool,
    first_response: Option<Time>,
    /// The sequence number of the latest response, to recognise retransmissions.
    last_sequence: Option<u64>,
}

#[derive(Default)]
pub(super) struct Consumers {
    flows: VecMap<FlowKey, Flow>,
    requests: VecMap<(Connection, u32), Request>,
    /// The entries that each queue has received since any node last asked for one.
    backlogs: VecMap<String, usize>,
    /// When each node last answered a client of the scenario.
    last_demands: VecMap<NodeId, Time>,
    /// A connection of each node on which data keeps arriving, and is not read.
    unread: VecMap<NodeId, (SocketAddrV4, Moment)>,
    stops: Vec<stops::Stop>,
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
        self.cut_streams(&|(to, _)| to.node == node);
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
            if let (Packet::Tcp(segment), [_, ..]) = (packet, packet.payload()) {
                self.record_response((connection, 0), Some(segment.sequence()));
            } else if is_close(packet) {
                self.cut_streams(&|it| it == connection);
                self.record_close(connection);
            }
        }
    }

    fn record_response(&mut self, key: (Connection, u32), sequence: Option<u64>) {
        let (Some(request), now) = (self.requests.get_mut(&key), Moment::now()) else { return };
        if sequence.is_some() && sequence <= request.last_sequence {
            return;
        }
        // An HTTP/2 stream is awaited until it ends.
        request.is_waiting &= sequence.is_none();
        request.last_sequence = sequence;
        request.is_stream |=
            *request.first_response.get_or_insert(now.at) + RESPONSE_TIME <= now.at;
        for key in request.flows.iter().filter(|it| !matches!(it.subject, Subject::Port(_))) {
            if let Some(flow) = self.flows.get_mut(key) {
                flow.last = now;
            }
        }
    }

    /// Records that the server has lost or closed the selected connections.
    fn cut_streams(&mut self, selects: &dyn Fn(Connection) -> bool) {
        let streams = self.requests.iter().filter(|(key, it)| it.is_stream && selects(key.0));
        for key in streams.flat_map(|(_, it)| &it.flows).filter(|it| it.client.is_none()) {
            if let Some(flow) = self.flows.get_mut(key) {
                (flow.is_cut, flow.last) = (true, Moment::now());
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
        commands.iter().for_each(|it| self.record_command(it, sender, roster.kind_of(node)));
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

    fn record_command(&mut self, command: &Command, sender: NodeId, server_kind: Option<usize>) {
        let Some(queue) = command.arguments.first() else { return };
        let Some(backlog) = self.backlogs.get_mut(queue) else { return };
        *backlog += command.added_entries();
        let subject = Subject::Queue(queue.clone());
        let flow = self.flows.get_mut(&FlowKey { subject, sender, server_kind, client: None });
        if let (Some(flow), 0) = (flow, command.added_entries()) {
            flow.inspected = Moment::now().at;
        }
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
                self.record_response(key, None);
                self.requests.remove(&key);
            }
            RequestEvent::Data => self.record_response(key, None),
            RequestEvent::Upload => {}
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
            let is_stream = flows.iter().any(|it| it.subject.is_subscription());
            self.requests
                .insert(key, Request { flows, is_waiting, is_stream, ..Request::default() });
        }
    }
}

fn route_subject(line: &str) -> Subject {
    Subject::Request(route_of(line.split_once('?').map_or(line, |(path, _)| path)))
}

fn is_close(packet: &Packet) -> bool {
    matches!(packet, Packet::Tcp(it) if matches!(it.kind(), SegmentKind::Fin | SegmentKind::Reset))
}
