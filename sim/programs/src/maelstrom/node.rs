//! A node whose program speaks Maelstrom's protocol over its standard input and output.

use super::operation::{Answer, Clients};
use super::service::Service;
use super::shared::Shared;
use super::wire::{self, Envelope, ProtocolError};
use super::{Config, Topology, Workload, rpc};
use crate::host::Run;
use crate::preview;
use crate::process::{Process, StdoutUse, Timer};
use serde_json::{Value, json};
use squall::prelude::*;
use squall::sorted::VecMap;
use squall_tracer::ipc::{Input, Stream};
use std::borrow::Cow;
use std::collections::VecDeque;
use std::fmt::{self, Debug};
use std::rc::Rc;

/// How long a node may take to respond to `init` and `topology`.
const INIT_TIMEOUT: Span = Span::secs(10);
/// The client that sends `init` and `topology`.
const SETUP_CLIENT: &str = "c0";

/// A message between nodes, or between a node and a client.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Message {
    /// A message from one node to another: the JSON line that the sender printed.
    Line(Rc<str>),
    /// A client's request.
    Ask(Request<Clients>),
    /// The response to a client's request.
    Answer(Reply<Clients>),
}

impl Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Message::Line(line) => f.write_str(&preview::shorten(&wire::summarize(line))),
            Message::Ask(request) => request.fmt(f),
            Message::Answer(reply) => reply.fmt(f),
        }
    }
}

/// The purpose of an RPC to the program.
enum Rpc {
    Init,
    Topology,
    /// Fetches the committed offsets before a new consumer's first poll.
    ListOffsets(Request<Clients>),
    Operation(Request<Clients>),
    /// Commits a consumer's offsets after a poll. The variant holds the poll's result, which is
    /// sent to the client once the commit succeeds.
    Commit(Request<Clients>, Answer),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    /// The node has not answered `init` yet, so all other messages are deferred.
    Started,
    /// The node has answered `init` and receives messages from other nodes, but no client requests
    /// yet.
    Initialized,
    /// The node has finished initializing, and receives client requests as well as messages from
    /// other nodes.
    Ready,
}

/// A simulated node that runs a Maelstrom program.
pub struct Node {
    pub(super) process: Process,
    /// The first protocol error in the program's standard output.
    pub(super) protocol_error: Option<ProtocolError>,
    shared: Rc<Shared>,
    workload: Workload,
    topology: Topology,
    phase: Phase,
    /// Incoming messages that the program cannot receive in its current [`Phase`].
    deferred: Vec<Message>,
    /// Lines that are queued for the program's standard input.
    stdin: VecDeque<String>,
    last_rpc_id: u64,
    /// The unanswered RPCs by message id, with their request bodies.
    pending: VecMap<u64, (Rpc, Value)>,
    lines_printed: u64,
}

impl Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node").field("name", &self.process.name).finish_non_exhaustive()
    }
}

impl Node {
    pub(super) fn new(config: &Config, boot: &Boot, run: Rc<Run>, shared: Rc<Shared>) -> Node {
        Node {
            process: Process::new(run, boot, config.program(), StdoutUse::Messages),
            protocol_error: None,
            shared,
            workload: config.workload,
            topology: config.topology,
            phase: Phase::Started,
            deferred: Vec::new(),
            stdin: VecDeque::new(),
            last_rpc_id: 0,
            pending: VecMap::new(),
            lines_printed: 0,
        }
    }

    fn run(&mut self, cx: &mut Context<'_, Self>, inputs: Vec<Input>) {
        let Some((response, lines)) = self.process.run(cx, inputs) else { return };
        let (messages, log): (Vec<_>, Vec<_>) =
            lines.into_iter().partition(|line| line.stream == Stream::Stdout);
        for line in messages.iter().map(|line| line.text.as_str()) {
            self.lines_printed += 1;
            if let Err(error) = self.route(cx, line) {
                let (node, number) = (&self.process.name, self.lines_printed);
                let message = format!("line {number} that {node} printed {}", error.message);
                self.protocol_error.get_or_insert(ProtocolError { message, ..error });
            }
        }
        self.process.finish(cx, &response, &log);
    }

    /// Writes the queued lines to the program's standard input, and runs the program after each
    /// line.
    fn flush_stdin(&mut self, cx: &mut Context<'_, Self>) {
        while let Some(line) = self.stdin.pop_front() {
            self.run(cx, vec![self.process.stdin_line(line)]);
        }
    }

    /// Passes a message that the program printed to a node, a service or a client.
    fn route(&mut self, cx: &mut Context<'_, Self>, line: &str) -> Result<(), ProtocolError> {
        let envelope = Envelope::parse(line)?;
        let roster = &self.process.run.roster;
        if let Some(to) = roster.find(&envelope.dest).filter(|to| !to.is_client()) {
            self.shared.count_server_messages(1);
            cx.send(to, Message::Line(line.into()));
            return Ok(());
        }
        if let Some(service) = Service::named(&envelope.dest) {
            self.shared.count_server_messages(2);
            return self.call_service(cx, service, envelope.body(line)?);
        }
        if !envelope.dest.starts_with('c') {
            return Err(ProtocolError::unknown_destination(&envelope, &roster.node_names()));
        }
        let body = envelope.body(line)?;
        let Some(id) = body.get("in_reply_to").and_then(Value::as_u64) else {
            return Err(ProtocolError::missing_in_reply_to(&envelope, &body));
        };
        // Duplicate responses are ignored.
        match self.pending.remove(&id) {
            Some((rpc, request)) => self.on_response(cx, rpc, &request, &body),
            None => Ok(()),
        }
    }

    fn call_service(
        &mut self,
        cx: &mut Context<'_, Self>,
        service: Service,
        body: Value,
    ) -> Result<(), ProtocolError> {
        if let Some(problem) = service.find_request_error(&body) {
            return Err(ProtocolError::invalid_service_request(&body, &problem));
        }
        let [there, back] = [(); 2].map(|()| self.shared.latency.sample(cx.random().next_u32()));
        let arrival = cx.now().as_nanos() + there;
        let mut services = self.shared.services.borrow_mut();
        let number = services.submit(service, &self.process.name, body, arrival);
        cx.set_timer(Timer::Service(number), Span::nanos(there + back));
        Ok(())
    }

    fn send_rpc(&mut self, client: &str, rpc: Rpc, mut body: Value) {
        self.last_rpc_id += 1;
        let id = self.last_rpc_id;
        body["msg_id"] = id.into();
        let line = json!({ "id": id, "src": client, "dest": self.process.name, "body": body });
        self.stdin.push_back(line.to_string());
        self.pending.insert(id, (rpc, body));
    }

    fn start_operation(&mut self, request: Request<Clients>) {
        let (process, operation) = (request.process, request.operation());
        let Shared { consumers, keys, .. } = &*self.shared;
        let keys = || (0..*keys).map(|key| key.to_string());
        if operation.resets_offsets() {
            consumers.borrow_mut().insert(process, keys().map(|key| (key, 0)).collect());
        }
        let offsets = consumers.borrow().get(&process).cloned();
        if operation.polls() && offsets.is_none() {
            let keys: Vec<String> = keys().collect();
            let body = json!({ "type": "list_committed_offsets", "keys": keys });
            return self.send_rpc(&process.to_string(), Rpc::ListOffsets(request), body);
        }
        let body = rpc::encode_request(operation, self.workload, &offsets.unwrap_or_default());
        self.send_rpc(&process.to_string(), Rpc::Operation(request), body);
    }

    fn on_response(
        &mut self,
        cx: &mut Context<'_, Self>,
        rpc: Rpc,
        request: &Value,
        body: &Value,
    ) -> Result<(), ProtocolError> {
        let result = match error_code(request, body) {
            Ok(None) => self.on_success(cx, rpc, body),
            Ok(Some(code)) => on_error(cx, rpc, code),
            Err(problem) => Err(problem),
        };
        result.map_err(|problem| {
            ProtocolError::wrong_shape(
                request,
                body,
                &problem,
                &rpc::example_response(request, self.workload),
            )
        })
    }

    fn on_success(
        &mut self,
        cx: &mut Context<'_, Self>,
        rpc: Rpc,
        body: &Value,
    ) -> Result<(), String> {
        match rpc {
            Rpc::Init if self.workload.needs_topology() => {
                let topology =
                    rpc::encode_topology(self.topology, &self.process.run.roster.node_names());
                let body = json!({ "type": "topology", "topology": topology });
                self.send_rpc(SETUP_CLIENT, Rpc::Topology, body);
                self.enter_phase(Phase::Initialized);
            }
            Rpc::Init | Rpc::Topology => {
                self.process.set_ready(cx);
                self.enter_phase(Phase::Ready);
            }
            Rpc::ListOffsets(request) => {
                let offsets = rpc::parse_committed_offsets(body, self.shared.keys)?;
                self.shared.consumers.borrow_mut().insert(request.process, offsets);
                self.start_operation(request);
            }
            Rpc::Operation(request) => {
                let answer = rpc::parse_answer(request.operation(), self.workload, body)?;
                let processed = rpc::highest_polled_offsets(&answer);
                if processed.is_empty() {
                    respond(cx, &request, request.reply(answer));
                } else {
                    let body = json!({ "type": "commit_offsets", "offsets": processed });
                    self.send_rpc(&request.process.to_string(), Rpc::Commit(request, answer), body);
                }
            }
            Rpc::Commit(request, answer) => {
                let mut consumers = self.shared.consumers.borrow_mut();
                let offsets = consumers.entry(request.process).or_default();
                for (key, last) in rpc::highest_polled_offsets(&answer) {
                    let next = offsets.entry(key).or_default();
                    *next = (*next).max(last + 1);
                }
                respond(cx, &request, request.reply(answer));
            }
        }
        Ok(())
    }

    fn enter_phase(&mut self, phase: Phase) {
        self.phase = phase;
        for message in std::mem::take(&mut self.deferred) {
            self.accept_or_defer(message);
        }
    }

    fn accept_or_defer(&mut self, message: Message) {
        match message {
            Message::Line(line) if self.phase >= Phase::Initialized => {
                self.stdin.push_back(line.to_string());
            }
            Message::Ask(request) if self.phase == Phase::Ready => self.start_operation(request),
            Message::Answer(_) => {}
            early => self.deferred.push(early),
        }
    }
}

/// Returns the code of an `error` response, or `None` if the response is a success. Fails if the
/// response's `type` does not match the request.
fn error_code(request: &Value, response: &Value) -> Result<Option<u64>, String> {
    match &response["type"] {
        Value::Null => Err("`type` is missing".to_string()),
        Value::String(kind) if kind == "error" => match response["code"].as_u64() {
            Some(code) => Ok(Some(code)),
            None => Err("an error has a number as its `code`".to_string()),
        },
        Value::String(kind) if kind.strip_suffix("_ok") == request["type"].as_str() => Ok(None),
        kind => Err(format!("`type` is {kind}")),
    }
}

fn on_error(cx: &mut Context<'_, Node>, rpc: Rpc, code: u64) -> Result<(), String> {
    match rpc {
        Rpc::Init | Rpc::Topology => Err("it refuses to take part".to_string()),
        Rpc::ListOffsets(request) | Rpc::Operation(request) | Rpc::Commit(request, _) => {
            let reply =
                if rpc::is_definite_error(code) { request.failed() } else { request.unknown() };
            respond(cx, &request, reply);
            Ok(())
        }
    }
}

fn respond(cx: &mut Context<'_, Node>, request: &Request<Clients>, reply: Reply<Clients>) {
    cx.send(NodeId::client(request.process.client - 1), Message::Answer(reply));
}

impl squall::prelude::Node for Node {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        let inputs = self.process.start(cx, true, Some(INIT_TIMEOUT));
        let names = self.process.run.roster.node_names();
        let init = json!({ "type": "init", "node_id": self.process.name, "node_ids": names });
        self.send_rpc(SETUP_CLIENT, Rpc::Init, init);
        self.run(cx, inputs);
        self.flush_stdin(cx);
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, _: NodeId, message: Message) {
        self.accept_or_defer(message);
        self.flush_stdin(cx);
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        match timer {
            Timer::Wake => {
                self.process.on_wake();
                self.run(cx, Vec::new());
            }
            Timer::Patience => {
                if self.process.on_timeout(cx) {
                    let rpc = if self.phase == Phase::Started { "init" } else { "topology" };
                    let problem = format!("did not answer `{rpc}` within {INIT_TIMEOUT}");
                    self.process.fail(cx, "not-ready", &problem);
                }
            }
            Timer::Ended => self.process.halt(cx),
            Timer::Service(number) => {
                let now = cx.now().as_nanos();
                self.stdin.extend(self.shared.services.borrow_mut().take_response(number, now));
            }
        }
        self.flush_stdin(cx);
    }

    fn on_disk(&mut self, cx: &mut Context<'_, Self>, sync: Ticket, result: Result<(), DiskError>) {
        if let Some(input) = self.process.sync_done(sync, result.is_ok()) {
            self.run(cx, vec![input]);
            self.flush_stdin(cx);
        }
    }

    fn view(&self, view: &mut View) {
        self.process.view_status(view);
        view.field("lines printed", self.lines_printed);
        view.field("requests", self.pending.len());
        self.process.view_log(view);
    }

    fn size(message: &Message) -> u64 {
        match message {
            Message::Line(line) => line.len() as u64,
            Message::Ask(_) | Message::Answer(_) => 100,
        }
    }

    fn kind(message: &Message) -> Cow<'static, str> {
        match message {
            Message::Line(line) => Cow::Owned(wire::kind(line)),
            Message::Ask(_) => Cow::Borrowed("request"),
            Message::Answer(_) => Cow::Borrowed("answer"),
        }
    }
}
