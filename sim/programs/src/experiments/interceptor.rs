//! Records the downstream calls and file operations of an experiment's requests, and holds one.

use crate::config::kind_of;
use crate::server::Message;
use squall::engine::scenario::Roster;
use squall::prelude::NodeId;
use squall::sorted::{VecMap, VecSet};
use squall_experiments::{Point, Step, Watch};
use squall_tracer::ipc::{
    Connection, ConnectionAction, ConnectionFault, Input, JobId, Packet, SegmentKind, SyscallClass,
    SyscallFault,
};
use std::net::SocketAddrV4;

/// The source and the destination of a connection's calls.
type Flow = (SocketAddrV4, SocketAddrV4);

fn flow_of(packet: &Packet) -> Flow {
    (packet.source(), packet.destination())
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
    /// The client whose request has caused the current step of a node.
    cause: Option<u32>,
    /// For each flow, the client of its latest call, and the offset at which that call began.
    flows: VecMap<Flow, (Option<u32>, Option<u64>)>,
    calls: u32,
    watched_flow: Option<Flow>,
    held: Vec<(NodeId, Message)>,
    /// How many file operations each node has listed so far.
    files: VecMap<NodeId, u32>,
    /// The inputs for each node's next step.
    inputs: VecMap<NodeId, Vec<Input>>,
}

impl Interceptor {
    fn is_holding(&self) -> bool {
        self.reached.is_some() && self.watch.as_ref().is_some_and(|it| it.holds)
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
    pub(crate) fn note(&mut self, client: Option<u32>, node: String, text: String) {
        if self.watch.is_some() {
            self.steps.push(Step { client, point: None, node, text });
        }
    }

    pub(crate) fn on_request(&mut self, client: u32, node: &str) {
        if self.watch.is_some() && !self.pending.contains(&client) {
            self.pending.push(client);
            self.cause = Some(client);
            self.note(self.cause, node.to_string(), format!("arrives at {node}"));
        }
    }

    /// Adds to the inputs of a node's step. Returns the messages whose hold has ended.
    pub(crate) fn begin_step(
        &mut self,
        (node, name): (NodeId, &str),
        job: Option<JobId>,
        inputs: &mut Vec<Input>,
    ) -> Vec<(NodeId, Message)> {
        if let Some(watch) = &self.watch {
            if let Some(Input::Packet(packet)) = inputs.first() {
                let (from, to) = flow_of(packet);
                self.cause = [(from, to), (to, from)].iter().find_map(|it| self.flows.get(it)?.0);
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
                let stall = SyscallFault::Stall { job, class: SyscallClass::Disk, skip };
                inputs.push(Input::BeginFault(SyscallFault::LISTING_ID, stall));
            }
        }
        inputs.extend(self.inputs.remove(&node).unwrap_or_default());
        if self.reached == Some(node) && !self.is_holding() {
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
            self.add_point(node, point, name.to_string(), syscall);
        }
        self.cause = None;
    }

    /// Returns true if the point is the watched one.
    fn add_point(&mut self, at: NodeId, point: Point, node: String, text: String) -> bool {
        let (client, point) = (self.owner(), Some(point));
        let is_watched = self.watch.as_ref().is_some_and(|it| it.point == point);
        self.steps.push(Step { client, point, node, text });
        if is_watched {
            self.reached = Some(at);
            if self.is_holding() {
                self.note(client, String::new(), "(that step is held)".to_string());
            }
        }
        is_watched
    }

    /// Splits messages that carry packets of several connections, so that each can be held alone.
    pub(crate) fn separate_flows(&self, messages: &mut Vec<Vec<Packet>>) {
        if self.watch.is_some() {
            let parts = messages.iter().flat_map(|it| it.chunk_by(|a, b| flow_of(a) == flow_of(b)));
            *messages = parts.map(<[Packet]>::to_vec).collect();
        }
    }

    /// Returns a node's message, unless it is held. New data is a call if the node has opened the
    /// connection, or sends it to one of its replicas. Other data is a response.
    pub(crate) fn filter(
        &mut self,
        (from, to): (NodeId, NodeId),
        message: Message,
        connections: &[Connection],
        roster: &Roster,
    ) -> Option<Message> {
        let (Some(_), Some(first)) = (&self.watch, message.packets().first()) else {
            return Some(message);
        };
        let flow = flow_of(first);
        if matches!(first, Packet::Tcp(segment) if segment.kind() == SegmentKind::Syn) {
            self.flows.insert(flow, (self.owner(), None));
        }
        if let Some((Packet::Tcp(segment), text)) = message.first_payload()
            && self.flows.get(&flow).is_none_or(|it| it.1 < Some(segment.sequence()))
            && !self.pending.is_empty()
            && (self.flows.contains_key(&flow)
                || connections.iter().any(|it| it.outgoing && it.peer == flow.1)
                || kind_of(from, roster) == kind_of(to, roster))
        {
            self.flows.insert(flow, (self.owner(), Some(segment.sequence())));
            self.calls += 1;
            if self.add_point(from, Point::Call(self.calls - 1), roster.name(to), text) {
                self.watched_flow = Some(flow);
            }
        }
        if self.is_holding() && self.watched_flow == Some(flow) {
            self.held.push((to, message));
            return None;
        }
        Some(message)
    }

    /// Ends any hold or stall. Returns the nodes that must run for that.
    pub(crate) fn release(&mut self) -> VecSet<NodeId> {
        let mut nodes = VecSet::new();
        if self.is_holding() {
            self.note(self.pending.first().copied(), String::new(), "(the hold ends)".to_string());
            nodes.extend(self.reached);
        }
        self.watch = self.watch.take().map(|_| Watch::default());
        for (node, _) in std::mem::take(&mut self.files) {
            self.inputs.entry(node).or_default().push(Input::EndFault(SyscallFault::LISTING_ID));
            nodes.insert(node);
        }
        nodes
    }

    /// Resets the connections to the server of the watched call. Returns the node that must run.
    pub(crate) fn cut(&mut self) -> Option<NodeId> {
        let (node, (_, server)) = self.reached.zip(self.watched_flow)?;
        let mut fault = ConnectionFault::default();
        (fault.action, fault.peers) = (ConnectionAction::Reset, vec![*server.ip()]);
        (fault.id, fault.count) = (u32::MAX, u32::MAX);
        self.inputs.entry(node).or_default().push(Input::BreakConnections(fault));
        self.note(Some(0), String::new(), "(the connection is reset)".to_string());
        Some(node)
    }
}
