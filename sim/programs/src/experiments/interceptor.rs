//! Records the downstream calls and file operations of an experiment's requests, and disturbs one.

use super::locator::Locator;
use super::recorder::{Flow, Login, Recorder};
use crate::config::kind_of;
use crate::server::Message;
use crate::wire::messages::describe_delivery;
use squall::engine::scenario::Roster;
use squall::prelude::NodeId;
use squall::sorted::{VecMap, VecSet};
use squall_experiments::{Action, Delivery, Point, Remark, Step, Watch};
use squall_tracer::ipc::{
    CallSite, Connection, ConnectionAction, ConnectionFault, Input, JobId, Packet, Segment,
    SegmentKind, SyscallClass, SyscallFault,
};

/// The response of [`Action::Refuse`].
const UNAVAILABLE: &[u8] =
    b"HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";

/// How many steps back the parent of a call is looked for.
const PARENT_DISTANCE_MAX: usize = 400;

/// The call at the watched point.
struct WatchedCall {
    flow: Flow,
    server: NodeId,
    /// The first segment that has data.
    segment: Segment,
    shape: Option<String>,
}

/// The latest call on a connection.
#[derive(Clone, Copy)]
struct LatestCall {
    client: Option<u32>,
    /// The sequence number at which the call began, or `None` before the connection's first call.
    sequence: Option<u64>,
}

#[derive(Default)]
pub(crate) struct Interceptor {
    pub(crate) watch: Option<Watch>,
    pub(crate) steps: Vec<Step>,
    pub(crate) reached: Option<NodeId>,
    /// The decoders of the connections that each node has opened before time 0. Other runs leave
    /// those undecoded, because their fingerprints depend on the text of messages.
    pub(crate) streams: VecMap<NodeId, crate::preview::Streams>,
    /// The clients whose requests are in progress.
    pub(crate) pending: Vec<u32>,
    /// The senders and receivers of the data that has passed during a watch.
    pub(crate) exchanges: VecSet<(NodeId, NodeId)>,
    /// The client whose request has caused the current step of a node.
    cause: Option<u32>,
    flows: VecMap<Flow, LatestCall>,
    /// Present in a run with a script. Other runs save the cost of decoding whole calls.
    recorder: Option<Recorder>,
    /// Present if the experiment [locates](squall_experiments::Experiment::locates).
    locator: Option<Locator>,
    calls: u32,
    /// How many calls have had the shape of the watched point.
    matches: u32,
    watched: Option<WatchedCall>,
    /// See [`squall_experiments::System::has_given_up`].
    pub(crate) has_given_up: bool,
    /// The node whose messages are withheld, and those messages with their receivers.
    holder: Option<NodeId>,
    held: Vec<(NodeId, Message)>,
    /// The node that has got each client's latest request.
    servers: VecMap<u32, NodeId>,
    /// The clients whose connections each node closes at its next step.
    hang_ups: VecMap<NodeId, Vec<NodeId>>,
    /// How many file operations each node has listed so far.
    files: VecMap<NodeId, u32>,
    /// The inputs for each node's next step.
    inputs: VecMap<NodeId, Vec<Input>>,
}

impl Interceptor {
    /// Gives steps their calls and responses. Call this before the nodes boot.
    pub(crate) fn record_calls(&mut self, revision: u32) {
        self.recorder = Some(Recorder::new(revision));
    }

    pub(crate) fn locate_calls(&mut self) {
        self.locator = Some(Locator::default());
    }

    /// Returns true if the next step of a node must report its call sites. Those of a database
    /// server explain nothing, and finding them takes seconds.
    pub(crate) fn wants_call_sites(&self, node: &str) -> bool {
        let is_query = |step: &Step| {
            step.node == node && step.call.as_ref().is_some_and(|call| call.is_to_database())
        };
        self.locator.is_some() && self.watch.is_some() && !self.steps.iter().any(is_query)
    }

    /// Takes the call sites of a node's step. Call this before [`Interceptor::filter`].
    pub(crate) fn on_call_sites(&mut self, (node, name): (NodeId, &str), sites: Vec<CallSite>) {
        if sites.is_empty() {
            return;
        }
        let client = self.owner();
        let depth = self.find_depth(name, client);
        if let Some(locator) = &mut self.locator {
            let blank = Step { client, depth, node: name.to_string(), ..Step::default() };
            let mut background = Vec::new();
            let steps = if self.pending.is_empty() { &mut background } else { &mut self.steps };
            locator.add_sites(node, sites, &blank, steps);
        }
    }

    /// See [`Recorder::logins`].
    pub(crate) fn logins(&self) -> &[Login] {
        self.recorder.as_ref().map_or(&[], Recorder::logins)
    }

    /// Decodes the packets that a node sends before time 0, since their connections may stay open.
    pub(crate) fn on_prelude_packets(&mut self, node: NodeId, packets: &[Packet]) {
        if let Some(recorder) = &mut self.recorder {
            recorder.observe(packets, None, &mut self.steps);
            self.streams.entry(node).or_default().label(packets);
        }
    }

    /// Starts to record steps, which are numbered from 0.
    pub(crate) fn begin(&mut self, watch: Watch) {
        self.watch = Some(watch);
        (self.reached, self.watched, self.has_given_up) = (None, None, false);
        (self.calls, self.matches) = (0, 0);
        self.pending.clear();
    }

    fn is_holding_response(&self) -> bool {
        self.reached.is_some() && self.watch.as_ref().is_some_and(|watch| watch.holds_response)
    }

    pub(crate) fn take_hang_ups(&mut self, node: NodeId) -> Vec<NodeId> {
        self.hang_ups.remove(&node).unwrap_or_default()
    }

    fn is_holding(&self) -> bool {
        self.reached.is_some() && self.watch.as_ref().is_some_and(|watch| watch.holds)
    }

    /// Returns the client to which a step belongs. A request that is held causes none.
    fn owner(&self) -> Option<u32> {
        match self.pending[..] {
            [only] => Some(only),
            [_, second] if self.is_holding() => Some(second),
            _ => self.cause,
        }
    }

    /// Records a step that is no point.
    pub(crate) fn note(&mut self, client: Option<u32>, remark: Remark, text: String) {
        if self.watch.is_some() {
            self.steps.push(Step { client, remark: Some(remark), text, ..Step::default() });
        }
    }

    /// Returns the depth of a step of `node`. It has a parent only if exactly one request or call
    /// that may be of the same client awaits a response from that node.
    fn find_depth(&self, node: &str, client: Option<u32>) -> u8 {
        let is_open = |step: &&Step| match &step.call {
            _ if step.node != node => false,
            _ if step.client.zip(client).is_some_and(|(one, other)| one != other) => false,
            Some(call) => {
                !call.is_upkeep()
                    && step.response.as_ref().is_none_or(|response| !response.is_complete)
            }
            None => {
                step.remark == Some(Remark::Arrival)
                    && step.client.is_some_and(|client| self.pending.contains(&client))
            }
        };
        let recent = self.steps.iter().rev().take(PARENT_DISTANCE_MAX);
        let mut open = recent.take_while(|step| step.remark != Some(Remark::Fault)).filter(is_open);
        match (open.next(), open.next()) {
            (Some(parent), None) => parent.depth.saturating_add(1),
            _ => 0,
        }
    }

    pub(crate) fn on_request(&mut self, client: u32, (id, node): (NodeId, &str)) {
        self.servers.insert(client, id);
        if self.watch.is_some() && !self.pending.contains(&client) {
            self.pending.push(client);
            self.cause = Some(client);
            let (remark, text) = (Some(Remark::Arrival), format!("arrives at {node}"));
            let arrival = Step { client: self.cause, remark, text, ..Step::default() };
            self.steps.push(Step { node: node.to_string(), ..arrival });
        }
    }

    /// Adds to the inputs of a node's step. Returns the messages whose hold has ended.
    pub(crate) fn begin_step(
        &mut self,
        (node, name): (NodeId, &str),
        job: Option<JobId>,
        inputs: &mut Vec<Input>,
    ) -> Vec<(NodeId, Message)> {
        if let Some(call) = self.watched.as_ref().filter(|_| self.is_holding()) {
            // The kernel of a paused node retransmits the held call without `filter`.
            inputs.retain(|input| {
                !matches!(input, Input::Packet(packet @ Packet::Tcp(segment))
                    if Flow::of(packet) == call.flow
                        && !packet.payload().is_empty()
                        && segment.sequence() >= call.segment.sequence())
            });
        }
        if let Some(watch) = &self.watch {
            if let Some(Input::Packet(packet)) = inputs.first() {
                let flow = Flow::of(packet);
                self.cause =
                    [flow, flow.reversed()].iter().find_map(|flow| self.flows.get(flow)?.client);
            }
            let skip = match &watch.point {
                Some(Point::File { node, index }) if node == name => Some(*index),
                _ => watch.lists_files.then_some(u32::MAX),
            };
            if let Some((skip, job)) = skip.zip(job)
                && !inputs.is_empty()
                && !self.files.contains_key(&node)
            {
                self.files.insert(node, 0);
                let class = if watch.has_locks { SyscallClass::Lock } else { SyscallClass::Disk };
                let stall = SyscallFault::Stall { job, class, skip };
                inputs.push(Input::BeginFault(SyscallFault::LISTING_ID, stall));
            }
        }
        inputs.extend(self.inputs.remove(&node).unwrap_or_default());
        if self.holder == Some(node) && !self.is_holding() && !self.is_holding_response() {
            std::mem::take(&mut self.held)
        } else {
            Vec::new()
        }
    }

    pub(crate) fn end_step(&mut self, (node, name): (NodeId, &str), syscalls: Vec<String>) {
        for syscall in syscalls {
            let Some(count) = self.files.get_mut(&node) else { break };
            *count += 1;
            let point = Point::File { node: name.to_string(), index: *count - 1 };
            let (syscall, text) = (Some(syscall.clone()), syscall);
            let is_watched = self.is_watched(&point);
            self.add_step(point, Step { node: name.into(), syscall, text, ..Step::default() });
            if is_watched {
                self.reach(node);
            }
        }
        self.cause = None;
    }

    fn is_watched(&self, point: &Point) -> bool {
        self.watch.as_ref().is_some_and(|watch| watch.point.as_ref() == Some(point))
    }

    fn add_step(&mut self, point: Point, step: Step) {
        let client = if step.is_background { None } else { self.owner() };
        let node = if step.syscall.is_some() { &step.node } else { &step.caller };
        let depth = self.find_depth(node, client);
        self.steps.push(Step { client, point: Some(point), depth, ..step });
    }

    fn add_delivery(&mut self, broker: String, consumer: String, delivery: Delivery) {
        let is_background = self.pending.is_empty();
        if self.watch.as_ref().is_some_and(|watch| watch.follows || !is_background) {
            self.steps.push(Step {
                client: if is_background { None } else { self.owner() },
                caller: broker,
                node: consumer,
                is_background,
                text: describe_delivery(&delivery),
                delivery: Some(delivery),
                ..Step::default()
            });
        }
    }

    /// Marks the latest step as the watched point.
    fn reach(&mut self, node: NodeId) {
        let step = self.steps.last_mut().expect("a step has been added");
        step.is_reached = true;
        let client = step.client;
        self.reached = Some(node);
        if self.is_holding() {
            self.note(client, Remark::Hold, "(squall delays that call)".to_string());
        }
    }

    /// Splits messages that carry packets of several connections, so that each can be held alone.
    pub(crate) fn separate_flows(&self, messages: &mut Vec<Vec<Packet>>) {
        if self.watch.is_some() {
            let is_same_flow = |left: &Packet, right: &Packet| Flow::of(left) == Flow::of(right);
            let parts = messages.iter().flat_map(|packets| packets.chunk_by(is_same_flow));
            *messages = parts.map(<[Packet]>::to_vec).collect();
        }
    }

    /// Returns a node's message, unless it is held.
    pub(crate) fn filter(
        &mut self,
        (from, to): (NodeId, NodeId),
        message: Message,
        connections: &[Connection],
        roster: &Roster,
    ) -> Option<Message> {
        let point = self.add_call((from, to), &message, connections, roster);
        let mut deliveries = Vec::new();
        if let Some(recorder) = &mut self.recorder {
            deliveries = recorder.observe(message.packets(), point.as_ref(), &mut self.steps);
        }
        if let (Some(locator), Some((packet, _))) = (&mut self.locator, message.first_payload()) {
            let call = point.as_ref().and(self.steps.last_mut());
            locator.on_send(from, packet.source().port(), call);
            locator.order_responses(&mut self.steps);
        }
        if let Some(point) = point {
            self.forget_shared_cause(&message);
            self.check_call((from, to), &point, &message);
        }
        for delivery in deliveries {
            self.add_delivery(roster.name(from), roster.name(to), delivery);
        }
        let (Some(call), Some(first)) = (&self.watched, message.packets().first()) else {
            return Some(message);
        };
        let has_kind = |kinds: [SegmentKind; 2]| {
            let mut packets = message.packets().iter();
            packets
                .any(|own| matches!(own, Packet::Tcp(segment) if kinds.contains(&segment.kind())))
        };
        let flow = Flow::of(first);
        self.has_given_up |= flow == call.flow && has_kind([SegmentKind::Fin, SegmentKind::Reset]);
        let is_response =
            flow == call.flow.reversed() && has_kind([SegmentKind::Data, SegmentKind::Fin]);
        if self.is_holding() && flow == call.flow || self.is_holding_response() && is_response {
            self.holder = Some(from);
            self.held.push((to, message));
            return None;
        }
        Some(message)
    }

    /// Two requests can share a connection of HTTP/2, whose packets then do not tell their cause.
    fn forget_shared_cause(&mut self, message: &Message) {
        let call = self.steps.last().and_then(|step| step.call.as_ref());
        if self.pending.len() > 1
            && call.is_some_and(|call| matches!(&*call.protocol, "grpc" | "http2"))
            && let Some(first) = message.packets().first()
            && let Some(latest) = self.flows.get_mut(&Flow::of(first))
        {
            latest.client = None;
        }
    }

    /// Checks whether the latest step, which is the call at `point`, is or repeats the watched one.
    fn check_call(&mut self, (from, to): (NodeId, NodeId), point: &Point, message: &Message) {
        let shape = || self.steps.last()?.call.as_ref().map(|call| call.shape());
        if let Some(watched) = &self.watched {
            self.has_given_up |= self.is_holding_response()
                && self.reached == Some(from)
                && watched.shape.is_some()
                && watched.shape == shape();
            return;
        }
        let is_watched = match self.watch.as_ref().and_then(|watch| watch.point.as_ref()) {
            Some(Point::Shape { shape: wanted, index }) if shape().as_ref() == Some(wanted) => {
                let is_last = self.matches == *index;
                self.matches += 1;
                is_last
            }
            wanted => wanted == Some(point),
        };
        if let (true, Some((packet @ Packet::Tcp(segment), _))) =
            (is_watched, message.first_payload())
        {
            let shape = self.steps.last().and_then(|step| Some(step.call.as_ref()?.shape()));
            let (flow, segment) = (Flow::of(packet), segment.clone());
            self.watched = Some(WatchedCall { flow, server: to, segment, shape });
            self.reach(from);
        }
    }

    /// Adds a step if the message is a call, and returns its point. New data is a call if the node
    /// has opened the connection, or sends it to one of its replicas. Other data is a response.
    fn add_call(
        &mut self,
        (from, to): (NodeId, NodeId),
        message: &Message,
        connections: &[Connection],
        roster: &Roster,
    ) -> Option<Point> {
        let follows = self.watch.as_ref()?.follows;
        let first = message.packets().first()?;
        let flow = Flow::of(first);
        let client = self.owner();
        if matches!(first, Packet::Tcp(segment) if segment.kind() == SegmentKind::Syn) {
            self.flows.insert(flow, LatestCall { client, sequence: None });
        }
        let Some((Packet::Tcp(segment), text)) = message.first_payload() else { return None };
        self.exchanges.insert((from, to));
        let sequence = Some(segment.sequence());
        let is_call = match self.flows.get(&flow) {
            Some(latest) => latest.sequence < sequence,
            None => {
                connections.iter().any(|open| open.outgoing && open.peer == flow.destination)
                    || kind_of(from, roster) == kind_of(to, roster)
            }
        };
        let is_background = self.pending.is_empty();
        if !is_call || is_background && !follows {
            return None;
        }
        self.flows.insert(flow, LatestCall { client, sequence });
        let point = Point::Call(self.calls);
        self.calls += 1;
        let (node, caller) = (roster.name(to), roster.name(from));
        self.add_step(point.clone(), Step { node, caller, text, is_background, ..Step::default() });
        Some(point)
    }

    /// Applies an action at the point that was reached. Returns the nodes that must run for that.
    /// The caller kills and restarts nodes itself.
    pub(crate) fn apply(&mut self, action: Action<'_>) -> VecSet<NodeId> {
        match action {
            Action::Release => self.release(),
            Action::Reset => self.reset().into_iter().collect(),
            Action::Restart(node) => {
                self.note(Some(0), Remark::Fault, format!("({node} is killed)"));
                VecSet::new()
            }
            Action::Discard => self.discard(None),
            Action::Refuse => self.discard(Some(UNAVAILABLE)),
            Action::HangUp(client) => {
                self.note(Some(client), Remark::Hold, "(the client hangs up)".to_string());
                let server = self.servers.get(&client).copied();
                if let Some(server) = server {
                    self.hang_ups.entry(server).or_default().push(NodeId::client(client));
                }
                server.into_iter().collect()
            }
            Action::Pause(node) => {
                self.note(None, Remark::Hold, format!("({node} is paused)"));
                VecSet::new()
            }
            Action::Resume(_) => VecSet::new(),
        }
    }

    /// Ends the connection of the held call at both ends. The caller gets `response`, or an RST.
    fn discard(&mut self, response: Option<&[u8]>) -> VecSet<NodeId> {
        let Some((caller, call)) = self.reached.zip(self.watched.as_ref()) else {
            return VecSet::new();
        };
        let (server, packets) = (call.server, call.segment.respond_as_proxy(response));
        self.inputs.entry(server).or_default().push(Input::Packet(call.segment.to_reset()));
        self.inputs.entry(caller).or_default().extend(packets.into_iter().map(Input::Packet));
        self.held.clear();
        self.forget_point();
        let result = if response.is_some() { "gets status 503" } else { "its connection is reset" };
        self.note(None, Remark::Fault, format!("(that call is not delivered, and {result})"));
        [caller, server].into_iter().collect()
    }

    fn forget_point(&mut self) {
        self.watch =
            self.watch.take().map(|old| Watch { follows: old.follows, ..Watch::default() });
    }

    /// Ends any hold or stall.
    fn release(&mut self) -> VecSet<NodeId> {
        let mut nodes = VecSet::new();
        if self.is_holding() {
            self.note(self.pending.first().copied(), Remark::Hold, "(the delay ends)".to_string());
            nodes.extend(self.reached);
        } else if self.is_holding_response() {
            self.note(None, Remark::Hold, "(the delayed response is delivered)".to_string());
            nodes.extend(self.holder);
        }
        self.forget_point();
        for (node, _) in std::mem::take(&mut self.files) {
            self.inputs.entry(node).or_default().push(Input::EndFault(SyscallFault::LISTING_ID));
            nodes.insert(node);
        }
        nodes
    }

    /// Resets the connections to the server of the watched call.
    fn reset(&mut self) -> Option<NodeId> {
        let (node, server) = (self.reached?, self.watched.as_ref()?.flow.destination);
        let mut fault = ConnectionFault::default();
        (fault.action, fault.peers) = (ConnectionAction::Reset, vec![*server.ip()]);
        (fault.id, fault.count) = (u32::MAX, u32::MAX);
        self.inputs.entry(node).or_default().push(Input::BreakConnections(fault));
        self.note(Some(0), Remark::Fault, "(the connection is reset)".to_string());
        Some(node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::testing::postgres_message;
    use crate::wire::{Payload, Side, Status};
    use serde_json::json;

    /// An interceptor, and one connection from the node `app` to the node `db`.
    struct Link {
        interceptor: Interceptor,
        roster: Roster,
        /// How many bytes each [`Side`] has sent.
        sent: [usize; 2],
    }

    impl Link {
        /// Opens the connection and exchanges `handshake` before time 0, then begins a request.
        fn open(handshake: &[(Side, &[u8])]) -> Link {
            let cluster =
                serde_json::from_value(json!({ "nodes": { "app": 1, "db": 1 } })).unwrap();
            let roster = Roster::new(&cluster, &[]);
            let mut link = Link { interceptor: Interceptor::default(), roster, sent: [0; 2] };
            link.interceptor.record_calls(crate::base::Rules::REVISION);
            let syn = link.segment(Side::Client, "Syn", b"");
            link.interceptor.on_prelude_packets(NodeId::node(0), &[syn]);
            for &(side, bytes) in handshake {
                let packet = link.segment(side, "Data", bytes);
                link.interceptor.on_prelude_packets(NodeId::node(side as u32), &[packet]);
            }
            link.interceptor.watch = Some(Watch::default());
            link.interceptor.on_request(0, (NodeId::node(0), "app1"));
            link
        }

        fn segment(&mut self, side: Side, kind: &str, payload: &[u8]) -> Packet {
            let (addresses, index) = (["10.0.0.1:40000", "10.0.0.2:5432"], side as usize);
            let segment = json!({
                "source": addresses[index], "destination": addresses[1 - index], "kind": kind,
                "sequence": self.sent[index], "payload": payload, "ack": 0, "ack_delay": 0,
                "connection": { "client": 1, "server": 1 }, "window_end": 0,
                "probe": false, "nagle": false,
            });
            self.sent[index] += payload.len();
            Packet::Tcp(serde_json::from_value(segment).unwrap())
        }

        /// Sends `bytes` as one message, and then retransmits them.
        fn send(&mut self, side: Side, bytes: &[u8]) {
            let packets: Vec<Packet> =
                bytes.chunks(1460).map(|payload| self.segment(side, "Data", payload)).collect();
            let (from, to) = (NodeId::node(side as u32), NodeId::node(1 - side as u32));
            let connection =
                json!({ "peer": "10.0.0.2:5432", "outgoing": true, "is_unread": false });
            let connections = [serde_json::from_value(connection).unwrap()];
            for _ in 0..2 {
                let labels = self.interceptor.streams.entry(from).or_default().label(&packets);
                let message = Message::from_packets(packets.clone(), labels);
                assert!(
                    self.interceptor
                        .filter((from, to), message, &connections, &self.roster)
                        .is_some()
                );
            }
        }
    }

    #[test]
    fn statement_prepared_before_time_0_reaches_its_step_whole() {
        let statement = format!("UPDATE stock\nSET note = '{}' WHERE id = $1", "x".repeat(40_000));
        let ready = postgres_message(b'Z', b"I");
        let parse = postgres_message(b'P', format!("s\0{statement}\0\0\0").as_bytes());
        let sync = postgres_message(b'S', b"");
        let mut link = Link::open(&[
            (Side::Client, b"\0\0\0\x09\0\x03\0\0\0"),
            (Side::Server, &[postgres_message(b'R', b"\0\0\0\0"), ready.clone()].concat()),
            (Side::Client, &[parse, sync.clone()].concat()),
            (Side::Server, &ready),
        ]);
        let bind = postgres_message(b'B', b"\0s\0\0\0\0\x01\0\0\0\x017\0\0");
        link.send(Side::Client, &[bind, sync].concat());
        link.send(Side::Server, &[postgres_message(b'C', b"UPDATE 1\0"), ready].concat());
        link.send(Side::Client, &postgres_message(b'Q', format!("{statement}\0").as_bytes()));

        let [_arrival, bound, simple] = &link.interceptor.steps[..] else {
            panic!("expected 3 steps")
        };
        assert_eq!(bound.text, format!("UPDATE stock SET note = '{}… [7]", "x".repeat(135)));
        let (call, response) = (bound.call.as_ref().unwrap(), bound.response.as_ref().unwrap());
        assert_eq!((&*call.verb, &call.statement), ("UPDATE", &statement));
        assert_eq!(call.arguments, [Some(Payload::new(b"7"))]);
        assert_eq!((&*response.code, response.is_complete), ("UPDATE 1", true));
        assert_eq!(simple.call.as_ref().unwrap().statement, statement);
        assert_eq!(simple.response, None);
    }

    #[test]
    fn step_has_a_parent_only_if_one_call_awaits_its_node() {
        let mut link = Link::open(&[]);
        let depth_at_db = |link: &Link| link.interceptor.find_depth("db1", Some(0));
        assert_eq!(depth_at_db(&link), 0);
        link.send(Side::Client, b"GET /a HTTP/1.1\r\n\r\n");
        assert_eq!((link.interceptor.steps[1].depth, depth_at_db(&link)), (1, 2));
        assert_eq!(link.interceptor.find_depth("db1", Some(1)), 0);
        link.send(Side::Client, b"GET /b HTTP/1.1\r\n\r\n");
        assert_eq!(depth_at_db(&link), 0);
        link.send(Side::Server, b"HTTP/1.1 204 No Content\r\n\r\n");
        assert_eq!(depth_at_db(&link), 2);
        link.interceptor.note(None, Remark::Fault, "(app1 is killed)".to_string());
        assert_eq!(depth_at_db(&link), 0);
    }

    #[test]
    fn pipelined_step_has_all_calls_and_the_last_response() {
        let mut link = Link::open(&[]);
        link.send(Side::Client, b"*1\r\n$5\r\nMULTI\r\n*1\r\n$4\r\nPING\r\n*1\r\n$4\r\nEXEC\r\n");
        link.send(Side::Server, b"+OK\r\n-ERR no\r\n*-1\r\n");
        let step = &link.interceptor.steps[1];
        let (call, response) = (step.call.as_ref().unwrap(), step.response.as_ref().unwrap());
        let preceding: Vec<&str> = call.preceding.iter().map(|call| &*call.verb).collect();
        assert_eq!((&*call.verb, preceding), ("EXEC", vec!["MULTI", "PING"]));
        assert_eq!(
            (&response.status, &response.body),
            (&Status::Succeeded, &Payload::new(b"*-1\r\n"))
        );
    }

    #[test]
    fn body_in_a_later_step_joins_its_call_up_to_the_limit() {
        let mut link = Link::open(&[]);
        link.send(Side::Client, b"POST /a HTTP/1.1\r\nContent-Length: 20000\r\n\r\n");
        link.send(Side::Client, &[b'x'; 20_000]);
        let [_arrival, head, body] = &link.interceptor.steps[..] else {
            panic!("expected 3 steps")
        };
        let expected = Payload { bytes: vec![b'x'; Payload::MAX_BYTES], is_truncated: true };
        assert_eq!(head.call.as_ref().unwrap().body, expected);
        assert_eq!(body.call, None);
    }
}
