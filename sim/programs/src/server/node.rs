//! The node type of the `programs` protocol. It turns engine events into tracer inputs, and tracer
//! responses into messages.

use super::connections::Connections;
use super::line_requests::LineRequests;
use super::responses::respond;
use super::{Message, Service, Shared};
use crate::client::{self, Outcome};
use crate::config::{Config, kind_of};
use crate::host::Run;
use crate::preview;
use crate::process::{Process, StdoutUse, Timer};
use crate::workloads::declared::Attempt;
use crate::workloads::{DeclaredWorkload, WorkloadModel};
use squall::engine::class::FieldClass;
use squall::engine::digest::FixedHasher;
use squall::prelude::*;
use squall_tracer::ipc::{ClientEvent, Connection, Input};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};
use std::net::Ipv4Addr;
use std::rc::Rc;

/// A simulated node that runs a real program.
pub struct Program {
    pub(super) process: Process,
    shared: Rc<Shared>,
    clients: ClientTransport,
    /// The node's established TCP connections.
    connections: Vec<Connection>,
    /// A hash of everything that the node has sent. It is part of the node's displayed state, so
    /// comparing two runs reveals where their output first differs.
    sent: FixedHasher,
    streams: preview::Streams,
}

/// The transport for client requests: TCP connections of a built-in client, or JSON lines on
/// standard input.
enum ClientTransport {
    BuiltIn(Connections),
    Lines(LineRequests),
}

impl Debug for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Program").field("name", &self.process.name).finish_non_exhaustive()
    }
}

impl Program {
    pub(super) fn new(config: &Config, boot: &Boot, run: Rc<Run>, shared: Rc<Shared>) -> Program {
        let program = config.programs.get(kind_of(boot.id, &run.roster));
        let program = crate::files::image::complete(program.cloned().unwrap_or_default());
        let streams = run.interceptor.borrow_mut().streams.remove(&boot.id).unwrap_or_default();
        Program {
            process: Process::new(run, boot, program, StdoutUse::Log),
            shared,
            clients: match client::for_kind(config.client) {
                Some(client) => ClientTransport::BuiltIn(Connections::new(client, config.port)),
                None => ClientTransport::Lines(LineRequests::default()),
            },
            connections: Vec::new(),
            sent: FixedHasher::new(),
            streams,
        }
    }

    pub(crate) fn is_starting(&self) -> bool {
        self.process.is_starting()
    }

    fn run(&mut self, cx: &mut Context<'_, Self>, mut inputs: Vec<Input>) {
        let (run, id) = (self.process.run.clone(), self.process.id);
        let mut interceptor = run.interceptor.borrow_mut();
        for (to, message) in
            interceptor.begin_step((id, &self.process.name), self.process.job(), &mut inputs)
        {
            cx.send(to, message);
        }
        if let ClientTransport::BuiltIn(connections) = &mut self.clients {
            for client in interceptor.take_hang_ups(id) {
                inputs.extend(connections.reset(client));
            }
        }
        run.machine(id).locates_calls = interceptor.wants_call_sites(&self.process.name);
        let Some((mut response, mut lines)) = self.process.run(cx, inputs) else { return };
        interceptor
            .on_call_sites((id, &self.process.name), std::mem::take(&mut response.call_sites));
        if let ClientTransport::Lines(requests) = &mut self.clients {
            requests.deliver_responses(cx, &mut lines, &mut self.process, &self.shared);
        }
        if let Some(connections) = response.connections.take() {
            self.connections = connections;
        }
        let notes = std::mem::take(&mut self.process.run.machine(self.process.id).network.notes);
        notes.iter().for_each(|note| cx.note(note));
        interceptor.separate_flows(&mut response.packets);
        for packets in response.packets.drain(..) {
            packets.hash(&mut self.sent);
            let labels = self.streams.label(&packets);
            if let Some(to) = self.process.run.destination(&packets) {
                let message = Message::from_packets(packets, labels);
                match interceptor.filter((id, to), message, &self.connections, &run.roster) {
                    Some(message) => cx.send(to, message),
                    None => cx.note("the experiment holds its packets"),
                }
            } else if let Some(address) = packets.first().map(|it| *it.destination().ip())
                && let Some(owner) = self.process.run.participant_at(address)
            {
                let name = self.process.run.roster.name(owner);
                cx.note(format_args!("sends to {address}, which {name} no longer has"));
            }
        }
        if let ClientTransport::BuiltIn(connections) = &mut self.clients {
            for event in &response.clients {
                if let (_, ClientEvent::Data(bytes)) = event {
                    bytes.hash(&mut self.sent);
                }
                connections.on_event(cx, event, &mut self.process, &self.shared);
            }
        }
        interceptor
            .end_step((id, &self.process.name), std::mem::take(&mut response.listed_syscalls));
        self.process.finish(cx, &response, &lines);
    }

    fn run_if_inputs(&mut self, cx: &mut Context<'_, Self>, inputs: Vec<Input>) {
        if !inputs.is_empty() {
            self.run(cx, inputs);
        }
    }

    fn on_request(&mut self, cx: &mut Context<'_, Self>, request: Request<Service>) {
        let needs_stdin = matches!(self.clients, ClientTransport::Lines(_));
        if self.process.has_ended() || needs_stdin && !self.process.is_running() {
            return respond::<Service>(cx, &request, Outcome::RetryElsewhere);
        }
        let inputs = match &mut self.clients {
            ClientTransport::BuiltIn(connections) => connections.send(cx, request, &self.shared),
            ClientTransport::Lines(requests) => {
                vec![self.process.stdin_line(requests.service.add(request))]
            }
        };
        self.run_if_inputs(cx, inputs);
    }

    fn on_workload_request(
        &mut self,
        cx: &mut Context<'_, Self>,
        request: &Request<WorkloadModel>,
    ) {
        if let Some(declared) = self.shared.declared.clone() {
            return self.on_declared_request(cx, request, &declared);
        }
        let ClientTransport::Lines(requests) = &mut self.clients else {
            return respond::<WorkloadModel>(cx, request, Outcome::Refused);
        };
        if self.process.has_ended() || !self.process.is_running() {
            return respond::<WorkloadModel>(cx, request, Outcome::RetryElsewhere);
        }
        let input = self.process.stdin_line(requests.workload.add(request.clone()));
        self.run(cx, vec![input]);
    }

    fn on_declared_request(
        &mut self,
        cx: &mut Context<'_, Self>,
        request: &Request<WorkloadModel>,
        declared: &DeclaredWorkload,
    ) {
        let needs_stdin = matches!(self.clients, ClientTransport::Lines(_));
        if self.process.has_ended() || needs_stdin && !self.process.is_running() {
            return respond::<WorkloadModel>(cx, request, Outcome::RetryElsewhere);
        }
        let args = match declared.begin_attempt(request, &mut |note| cx.note(note)) {
            Attempt::Send(args) => args,
            Attempt::Refuse => return respond::<WorkloadModel>(cx, request, Outcome::Refused),
            Attempt::Wait => return,
        };
        self.process
            .run
            .interceptor
            .borrow_mut()
            .on_request(request.process.client - 1, (self.process.id, &self.process.name));
        let inputs = match &mut self.clients {
            ClientTransport::BuiltIn(connections) => {
                let bytes = match declared.encode(connections.client, request, &args) {
                    Ok(bytes) => bytes,
                    Err(problem) if declared.is_invented(request, &args) => {
                        cx.note(format_args!("is not sent, because {problem}"));
                        declared.cancel_attempt(request);
                        return respond::<WorkloadModel>(cx, request, Outcome::Refused);
                    }
                    Err(problem) => {
                        return self
                            .process
                            .run
                            .abort(&format!("cannot send `{}`: {problem}", request.operation()));
                    }
                };
                cx.note(format_args!("sends {}", declared.describe(request, &bytes)));
                connections.send_declared(request, (Default::default(), bytes), &self.shared)
            }
            ClientTransport::Lines(requests) => {
                vec![self.process.stdin_line(requests.workload.add_declared(request, args))]
            }
        };
        self.run(cx, inputs);
    }

    /// Summarizes the node's TCP connections, as in `to redis1:6379, 2 from sentinel1`.
    fn describe_connections(&self) -> String {
        let mut counts: BTreeMap<(Ipv4Addr, Option<u16>), u32> = BTreeMap::new();
        for Connection { peer, outgoing, .. } in &self.connections {
            *counts.entry((*peer.ip(), outgoing.then_some(peer.port()))).or_default() += 1;
        }
        let roster = &self.process.run.roster;
        let groups = counts.into_iter().map(|((address, port), count)| {
            let peer = self.process.run.participant_at(address);
            let name = peer.map_or_else(|| address.to_string(), |id| roster.name(id));
            let count = if count > 1 { format!("{count} ") } else { String::new() };
            match port {
                Some(port) => format!("{count}to {name}:{port}"),
                None => format!("{count}from {name}"),
            }
        });
        groups.collect::<Vec<_>>().join(", ")
    }
}

impl Node for Program {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        let has_stdin = matches!(self.clients, ClientTransport::Lines(_));
        let inputs = self.process.start(cx, has_stdin, None);
        self.run(cx, inputs);
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, _: NodeId, message: Message) {
        if let Some(request) = message.workload_request() {
            return self.on_workload_request(cx, request);
        }
        if let Message::Ask(request) = message {
            return self.on_request(cx, request);
        }
        self.run_if_inputs(cx, message.packets().iter().cloned().map(Input::Packet).collect());
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        match timer {
            Timer::Wake => {
                self.process.on_wake();
                self.run(cx, Vec::new());
            }
            Timer::Patience => self.process.enforce_stop_timeout(cx),
            Timer::Ended => self.process.halt(cx),
            Timer::Service(_) => {}
        }
    }

    fn on_disk(&mut self, cx: &mut Context<'_, Self>, sync: Ticket, result: Result<(), DiskError>) {
        if let Some(input) = self.process.sync_done(sync, result.is_ok()) {
            self.run(cx, vec![input]);
        }
    }

    fn on_session(&mut self, cx: &mut Context<'_, Self>, peer: NodeId, session: Session) {
        if session == Session::Down
            && let ClientTransport::BuiltIn(connections) = &mut self.clients
        {
            let inputs = connections.reset(peer);
            self.run_if_inputs(cx, inputs);
        }
    }

    fn view(&self, view: &mut View) {
        self.process.view_status(view);
        let clients = match &self.clients {
            ClientTransport::BuiltIn(connections) => connections.count(),
            ClientTransport::Lines(_) => 0,
        };
        view.classified_field("clients", FieldClass::Detail, &clients);
        view.classified_field("connections", FieldClass::Internal, &self.describe_connections());
        self.process.view_log(view);
        view.classified_field(
            "hash of sent bytes",
            FieldClass::Internal,
            &format_args!("{:016x}", self.sent.finish()),
        );
    }

    /// Packets bypass the engine's reliable sessions, because the tracer implements TCP itself.
    fn is_datagram(message: &Message) -> bool {
        message.has_packets()
    }

    fn size(message: &Message) -> u64 {
        message.size()
    }

    fn kind(message: &Message) -> Cow<'static, str> {
        match message.operation_name() {
            Some(name) => Cow::Owned(format!("{} {name}", message.kind())),
            None => Cow::Borrowed(message.kind()),
        }
    }
}
