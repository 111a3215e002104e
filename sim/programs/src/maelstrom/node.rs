//! A node: a program that speaks Maelstrom's protocol over its standard input and output.

use super::operation::Clients;
use super::rpc;
use super::service::Service;
use super::wire::{Heard, Wrong};
use super::{Config, Topology};
use crate::config::{Program as Spec, Threads};
use crate::held::{Held, Timer};
use crate::order::{Start, Told, What};
use crate::words;
use serde_json::{Value, json};
use squall::prelude::*;
use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::fmt::{self, Debug};
use std::rc::Rc;

/// How long a node may take to answer `init`, and `topology`.
const PATIENCE: Span = Span::secs(10);

/// What travels between nodes and clients.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Message {
    /// What a node says to another: a line, as it was printed.
    Line(Rc<str>),
    /// What a client asks.
    Ask(Request<Clients>),
    /// What it is told.
    Answer(Reply<Clients>),
}

impl Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Message::Line(line) => f.write_str(&words::short(&super::wire::shown(line))),
            Message::Ask(request) => request.fmt(f),
            Message::Answer(reply) => reply.fmt(f),
        }
    }
}

/// What a request of ours to the program is for.
enum Asked {
    Init,
    Topology,
    /// Where to begin, for a consumer that has just come.
    Offsets(Request<Clients>),
    /// An operation.
    Operation(Request<Clients>),
    /// How far a consumer is; its poll is answered with this.
    Commit(Request<Clients>, super::operation::Answer),
}

/// Since when a node takes what.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    /// It does not know its name: nothing.
    Started,
    /// It knows its name: messages of other nodes.
    Named,
    /// It knows all: clients' requests.
    Ready,
}

/// A program as a node.
pub struct Node {
    pub(super) held: Held,
    shuffled: bool,
    workload: super::Workload,
    topology: Topology,
    phase: Phase,
    /// What came before its phase.
    early: Vec<Message>,
    /// Lines that it is told next.
    untold: VecDeque<String>,
    /// The number of our last request, and those that are under way, with what was asked.
    last: u64,
    asked: BTreeMap<u64, (Asked, Value)>,
    /// How many lines it has printed.
    lines: u64,
    /// What was wrong with one of them.
    pub(super) wrong: Option<Wrong>,
}

impl Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node").field("name", &self.held.name).finish_non_exhaustive()
    }
}

impl Node {
    pub(super) fn new(config: &Config, boot: &Boot) -> Node {
        let spec = Spec {
            command: config.command.clone(),
            environment: config.environment.clone(),
            files: config.files.clone(),
            roles: config.roles.clone(),
            ready: None,
        };
        Node {
            held: Held::new(boot, spec),
            shuffled: config.threads == Threads::Shuffled,
            workload: config.workload,
            topology: config.topology,
            phase: Phase::Started,
            early: Vec::new(),
            untold: VecDeque::new(),
            last: 0,
            asked: BTreeMap::new(),
            lines: 0,
            wrong: None,
        }
    }

    /// Lets something happen to the program, and tells it what follows from what it says.
    fn order(&mut self, cx: &mut Context<'_, Self>, what: What) {
        let mut next = Some(what);
        while let Some(what) = next {
            let Some(told) = self.held.order(cx, what) else { return };
            self.hear(cx, &told);
            next = self.untold.pop_front().map(What::Line);
        }
    }

    fn hear(&mut self, cx: &mut Context<'_, Self>, told: &Told) {
        self.held.logs(cx, told.printed.lines());
        for line in told.lines.lines() {
            self.lines += 1;
            let said = Heard::of(line).and_then(|heard| self.says(cx, line, &heard));
            if let Err(wrong) = said {
                let (node, number) = (&self.held.name, self.lines);
                let sentence = format!("line {number} that {node} printed {}", wrong.sentence);
                self.wrong.get_or_insert(Wrong { sentence, ..wrong });
            }
        }
        self.held.waits(cx, told);
    }

    /// The program says something to somebody.
    fn says(
        &mut self,
        cx: &mut Context<'_, Self>,
        line: &str,
        heard: &Heard<'_>,
    ) -> Result<(), Wrong> {
        let run = self.held.run.clone();
        let stage = &run.stage;
        if let Some(to) = run.roster.find(&heard.dest).filter(|to| !to.is_client()) {
            stage.between_servers.set(stage.between_servers.get() + 1);
            cx.send(to, Message::Line(line.into()));
            return Ok(());
        }
        if let Some(service) = Service::named(&heard.dest) {
            stage.between_servers.set(stage.between_servers.get() + 2);
            return self.asks_service(cx, service, heard.body(line)?);
        }
        if !heard.dest.starts_with('c') {
            return Err(Wrong::stranger(heard, &run.roster.node_names()));
        }
        let body = heard.body(line)?;
        let Some(id) = body.get("in_reply_to").and_then(Value::as_u64) else {
            return Err(Wrong::no_reply(heard, &body));
        };
        // Whoever answers twice, or too late, is not heard.
        match self.asked.remove(&id) {
            Some((asked, request)) => self.answers(cx, asked, &request, &body),
            None => Ok(()),
        }
    }

    fn asks_service(
        &mut self,
        cx: &mut Context<'_, Self>,
        service: Service,
        body: Value,
    ) -> Result<(), Wrong> {
        if let Some(why) = service.refuses(&body) {
            return Err(Wrong::refused(&body, &why));
        }
        let stage = &self.held.run.stage;
        let [there, back] = [(); 2].map(|()| stage.latency.sample(cx.random().next_u32()));
        let arrives = cx.now().as_nanos() + there;
        let number = stage.services.borrow_mut().ask(service, &self.held.name, body, arrives);
        cx.set_timer(Timer::Service(number), Span::nanos(there + back));
        Ok(())
    }

    /// Asks the program something as a client does.
    fn ask(&mut self, client: &str, asked: Asked, mut body: Value) {
        self.last += 1;
        body["msg_id"] = self.last.into();
        let line = json!({ "id": self.last, "src": client, "dest": self.held.name, "body": body });
        self.untold.push_back(line.to_string());
        self.asked.insert(self.last, (asked, body));
    }

    /// Asks it for an operation of a client.
    fn operate(&mut self, request: Request<Clients>) {
        let (process, operation) = (request.process, request.operation());
        let stage = &self.held.run.stage;
        let keys = || (0..stage.keys).map(|key| key.to_string());
        if operation.begins_anew() {
            stage.consumers.borrow_mut().insert(process, keys().map(|key| (key, 0)).collect());
        }
        let offsets = stage.consumers.borrow().get(&process).cloned();
        if operation.polls() && offsets.is_none() {
            let keys: Vec<String> = keys().collect();
            let body = json!({ "type": "list_committed_offsets", "keys": keys });
            return self.ask(&process.to_string(), Asked::Offsets(request), body);
        }
        let body = rpc::request(operation, self.workload, &offsets.unwrap_or_default());
        self.ask(&process.to_string(), Asked::Operation(request), body);
    }

    /// The program answers a request of ours.
    fn answers(
        &mut self,
        cx: &mut Context<'_, Self>,
        asked: Asked,
        request: &Value,
        body: &Value,
    ) -> Result<(), Wrong> {
        let wrong =
            |why: &str| Wrong::shape(request, body, why, &rpc::example(request, self.workload));
        let (kind, wanted) =
            (&body["type"], format!("{}_ok", request["type"].as_str().unwrap_or("")));
        let failed = *kind == "error";
        if !failed && *kind != wanted {
            let why = if kind.is_null() {
                "`type` is missing".into()
            } else {
                format!("`type` is {kind}")
            };
            return Err(wrong(&why));
        }
        let code = body["code"].as_u64();
        if failed && code.is_none() {
            return Err(wrong("an error has a number as its `code`"));
        }
        match asked {
            Asked::Init | Asked::Topology if failed => {
                return Err(wrong("it refuses to take part"));
            }
            Asked::Init => self.reach(cx, Phase::Named),
            Asked::Topology => self.reach(cx, Phase::Ready),
            Asked::Offsets(ask) | Asked::Operation(ask) | Asked::Commit(ask, _) if failed => {
                let definite = code.is_some_and(rpc::is_definite);
                let reply = if definite { ask.failed() } else { ask.unknown() };
                cx.send(client(&ask), Message::Answer(reply));
            }
            Asked::Offsets(ask) => {
                let stage = &self.held.run.stage;
                let offsets = rpc::committed(body, stage.keys).map_err(|why| wrong(&why))?;
                stage.consumers.borrow_mut().insert(ask.process, offsets);
                self.operate(ask);
            }
            Asked::Operation(ask) => {
                let answer = rpc::answer(ask.operation(), self.workload, body);
                let answer = answer.map_err(|why| wrong(&why))?;
                let processed = rpc::processed(&answer);
                if processed.is_empty() {
                    cx.send(client(&ask), Message::Answer(ask.reply(answer)));
                    return Ok(());
                }
                let body = json!({ "type": "commit_offsets", "offsets": processed });
                self.ask(&ask.process.to_string(), Asked::Commit(ask, answer), body);
            }
            Asked::Commit(ask, answer) => {
                let mut consumers = self.held.run.stage.consumers.borrow_mut();
                let offsets = consumers.entry(ask.process).or_default();
                for (key, last) in rpc::processed(&answer) {
                    let next = offsets.entry(key).or_default();
                    *next = (*next).max(last + 1);
                }
                cx.send(client(&ask), Message::Answer(ask.reply(answer)));
            }
        }
        Ok(())
    }

    /// The node has come to another phase, and takes what came before.
    fn reach(&mut self, cx: &mut Context<'_, Self>, phase: Phase) {
        self.phase = phase;
        if phase == Phase::Named {
            if !self.workload.is_told_topology() {
                return self.reach(cx, Phase::Ready);
            }
            let names = self.held.run.roster.node_names();
            let topology = rpc::topology(self.topology, &names);
            self.ask("c0", Asked::Topology, json!({ "type": "topology", "topology": topology }));
        } else {
            self.held.ready = true;
            cx.cancel_timer(Timer::Patience);
        }
        for message in std::mem::take(&mut self.early) {
            self.take(message);
        }
    }

    /// Takes a message, or keeps it for later.
    fn take(&mut self, message: Message) {
        match message {
            Message::Line(line) if self.phase >= Phase::Named => {
                self.untold.push_back(line.to_string());
            }
            Message::Ask(request) if self.phase == Phase::Ready => self.operate(request),
            Message::Answer(_) => {}
            early => self.early.push(early),
        }
    }

    /// Tells the program what is yet to be told.
    fn tell(&mut self, cx: &mut Context<'_, Self>) {
        if let Some(line) = self.untold.pop_front() {
            self.order(cx, What::Line(line));
        }
    }
}

/// The client that asks.
fn client(request: &Request<Clients>) -> NodeId {
    NodeId::client(request.process.client - 1)
}

impl squall::prelude::Node for Node {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        let start = self.held.start(cx);
        let start = Start { listens: true, speaks: true, shuffled: self.shuffled, ..start };
        let names = self.held.run.roster.node_names();
        let init = json!({ "type": "init", "node_id": self.held.name, "node_ids": names });
        cx.set_timer(Timer::Patience, PATIENCE);
        self.ask("c0", Asked::Init, init);
        self.order(cx, What::Start(Box::new(start)));
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, _: NodeId, message: Message) {
        self.take(message);
        self.tell(cx);
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        match timer {
            Timer::Wake => {
                self.held.woken();
                self.order(cx, What::Wake);
            }
            Timer::Patience if !self.held.readiness_expired(cx) => {}
            Timer::Patience => {
                let what = if self.phase == Phase::Started { "init" } else { "topology" };
                let sentence = format!("did not answer `{what}` within {PATIENCE}");
                self.held.fail(cx, "not-ready", &sentence);
            }
            Timer::Ended => cx.halt("its program has ended"),
            Timer::Service(number) => {
                let now = cx.now().as_nanos();
                let answer = self.held.run.stage.services.borrow_mut().answer(number, now);
                self.untold.extend(answer);
                self.tell(cx);
            }
        }
    }

    fn on_disk(&mut self, cx: &mut Context<'_, Self>, _: Ticket, result: Result<(), DiskError>) {
        self.order(cx, What::Synced(result.is_ok()));
    }

    fn view(&self, view: &mut View) {
        self.held.view_role(view);
        view.field("lines printed", self.lines);
        view.field("requests", self.asked.len());
        self.held.view_log(view);
    }

    fn size(message: &Message) -> u64 {
        match message {
            Message::Line(line) => line.len() as u64,
            Message::Ask(_) | Message::Answer(_) => 100,
        }
    }

    fn kind(message: &Message) -> Cow<'static, str> {
        match message {
            Message::Line(line) => Cow::Owned(super::wire::kind(line)),
            Message::Ask(_) => Cow::Borrowed("request"),
            Message::Answer(_) => Cow::Borrowed("answer"),
        }
    }
}
