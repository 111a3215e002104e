//! A program as a node: what happens to it goes to the warden, and what it says comes from there.

use crate::config::{Client, Config, Threads};
use crate::held::Held;
pub use crate::held::Timer;
use crate::order::{Bytes, Connection, Link, Party, Signal, Start, Told, What};
use crate::service::Service;
use crate::speak::{Line, Outcome, Speech, is_incomplete, line_request, parse_line};
use crate::{hop, words};
use squall::engine::digest::FixedHasher;
use squall::prelude::*;
use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};

/// What travels between nodes and clients.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Message {
    /// What a node said on its connections with another until all of its threads waited.
    Said(Said),
    /// A packet that belongs to no connection.
    Packet(Bytes),
    /// What a client asks.
    Ask(Request<Service>),
    /// What it is told.
    Answer(Reply<Service>),
}

/// What was said on connections.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Said(Vec<(Link, Signal)>);

impl Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Message::Said(Said(signals)) => {
                for (place, (link, signal)) in signals.iter().enumerate() {
                    f.write_str(if place == 0 { "" } else { "; " })?;
                    match signal {
                        Signal::Open(_) => write!(f, "connects to port {}", link.port)?,
                        Signal::Accept => f.write_str("accepts")?,
                        Signal::Data(bytes) => write!(f, "{bytes:?}")?,
                        Signal::End => f.write_str("closes")?,
                        Signal::Reset => f.write_str("resets")?,
                    }
                }
                Ok(())
            }
            Message::Packet(packet) => f.write_str(&words::of(packet.payload())),
            Message::Ask(request) => request.fmt(f),
            Message::Answer(reply) => reply.fmt(f),
        }
    }
}

/// A client's connection with the node.
#[derive(Debug)]
struct Talk {
    link: Link,
    speech: Speech,
    asked: VecDeque<Request<Service>>,
    accepted: bool,
}

/// A program as a node.
pub struct Program {
    pub(crate) held: Held,
    client: Client,
    port: u16,
    shuffled: bool,
    talks: BTreeMap<Process, Talk>,
    /// A rolling hash of all that it has said: a second run that differs does so here first.
    said: FixedHasher,
    /// Its open connections in words.
    connections: String,
    /// How many connections clients have had with it.
    talked: u32,
    /// What its program was asked by lines, by the number of the line: a client may ask for
    /// several things at once.
    lines_asked: BTreeMap<u64, Request<Service>>,
    /// How many lines it was asked.
    lines: u64,
    /// The first part of a response whose rest it has not printed yet.
    partial: String,
}

impl Debug for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Program").field("name", &self.held.name).finish_non_exhaustive()
    }
}

impl Program {
    pub(crate) fn new(config: &Config, boot: &Boot) -> Program {
        let spec = config.programs.get(boot.kind()).cloned().unwrap_or_default();
        Program {
            held: Held::new(boot, spec),
            client: config.client,
            port: config.port.unwrap_or(Speech::port(config.client)),
            shuffled: config.threads == Threads::Shuffled,
            talks: BTreeMap::new(),
            said: FixedHasher::new(),
            connections: String::new(),
            talked: 0,
            lines_asked: BTreeMap::new(),
            lines: 0,
            partial: String::new(),
        }
    }

    /// Lets something happen to the program, and does what it says.
    fn order(&mut self, cx: &mut Context<'_, Self>, what: What) {
        if let Some(told) = self.held.order(cx, what) {
            self.hear(cx, told);
        }
    }

    fn hear(&mut self, cx: &mut Context<'_, Self>, mut told: Told) {
        self.held.ready |= told.ready;
        let mut printed = std::mem::take(&mut self.partial) + &told.printed;
        let last = printed.rfind('\n').map_or(0, |end| end + 1);
        if !self.lines_asked.is_empty() && told.ended.is_none() && is_incomplete(&printed[last..]) {
            self.partial = printed.split_off(last);
        }
        let log = self.take_responses(cx, &printed);
        self.held.logs(cx, log.into_iter());
        if let Some(connections) = told.connections.take() {
            self.connections = self.in_words(&connections);
        }
        told.said.hash(&mut self.said);
        told.packets.hash(&mut self.said);
        self.pass_on(cx, std::mem::take(&mut told.said));
        for (to, packet) in std::mem::take(&mut told.packets) {
            self.send(cx, to, Message::Packet(packet));
        }
        self.held.waits(cx, &told);
    }

    /// Connections such as `to redis1:6379, 2 from sentinel1`.
    fn in_words(&self, connections: &[Connection]) -> String {
        let alike = connections.chunk_by(|one, other| one == other).map(|alike| {
            let name = self.held.run.roster.name(alike[0].peer.into());
            let times = if alike.len() > 1 { format!("{} ", alike.len()) } else { String::new() };
            match alike[0].port {
                Some(port) => format!("{times}to {name}:{port}"),
                None => format!("{times}from {name}"),
            }
        });
        alike.collect::<Vec<_>>().join(", ")
    }

    fn send(&self, cx: &mut Context<'_, Self>, to: Party, message: Message) {
        let to = NodeId::from(to);
        // An address at which nobody is answers nothing.
        if !to.is_client() && to.index() < self.held.run.roster.node_count() as usize {
            cx.send(to, message);
        }
    }

    /// Sends each participant what was said to it.
    fn pass_on(&mut self, cx: &mut Context<'_, Self>, said: Vec<(Party, Link, Signal)>) {
        let mut parties: Vec<Party> = Vec::new();
        for (to, ..) in &said {
            if !parties.contains(to) {
                parties.push(*to);
            }
        }
        for party in parties {
            let own = said.iter().filter(|(to, ..)| *to == party);
            let own = own.map(|(_, link, signal)| (*link, signal.clone()));
            match party.client {
                true => own.for_each(|(link, signal)| self.answers(cx, link, signal)),
                false => {
                    let own: Vec<_> = own.collect();
                    self.send(cx, party, Message::Said(Said(own)));
                }
            }
        }
    }

    /// Passes the responses among the printed lines on to clients, and returns the other lines.
    fn take_responses<'p>(&mut self, cx: &mut Context<'_, Self>, printed: &'p str) -> Vec<&'p str> {
        if self.lines == 0 {
            return printed.lines().collect();
        }
        let (mut log, mut suspects) = (Vec::new(), Vec::new());
        for line in printed.lines() {
            let pending = |id| self.lines_asked.get(&id).map(|request| *request.operation());
            match parse_line(line, pending) {
                Line::Log => log.push(line),
                Line::Response(id, Outcome::Malformed(expected)) => {
                    self.reject(cx, id, line, expected)
                }
                Line::Response(id, outcome) => {
                    self.held.run.note_outcome(&self.held.name, &outcome, line.as_bytes());
                    if outcome == Outcome::Refused {
                        self.held.run.refused(&self.held.name, line.as_bytes());
                    }
                    let request = self.lines_asked.remove(&id).expect("it is pending");
                    cx.send(client(&request), Message::Answer(reply(&request, outcome)));
                }
                Line::Stray(expected) => {
                    let problem = format!("printed `{}`; expected {expected}", words::short(line));
                    self.held.malformed(cx, &problem);
                }
                Line::Suspect(id, expected) => {
                    log.push(line);
                    suspects.push((id, line, expected));
                }
            }
        }
        for (id, line, expected) in suspects {
            self.reject(cx, id, line, expected);
        }
        log
    }

    /// Reports `line` as a malformed response, if the operation with this id is still pending.
    fn reject(&mut self, cx: &mut Context<'_, Self>, id: u64, line: &str, expected: &str) {
        let Some(request) = self.lines_asked.get(&id) else { return };
        let (request, line) = (line_request(id, request.operation()), words::short(line));
        self.held
            .malformed(cx, &format!("answered `{request}` with `{line}`; expected {expected}"));
    }

    /// A client asks.
    fn asked(&mut self, cx: &mut Context<'_, Self>, request: Request<Service>) {
        if self.held.failed.is_some() {
            return cx.send(client(&request), Message::Answer(reply(&request, Outcome::Elsewhere)));
        }
        if self.client == Client::Lines {
            self.lines += 1;
            let line = line_request(self.lines, request.operation());
            self.lines_asked.insert(self.lines, request);
            return self.order(cx, What::Line(line));
        }
        let Some(text) = Speech::request(self.client, request.operation()) else {
            return cx.send(client(&request), Message::Answer(reply(&request, Outcome::Refused)));
        };
        let (process, peer) = (request.process, Party::from(client(&request)));
        let mut signals = Vec::new();
        if !self.talks.contains_key(&process) {
            self.talked += 1;
            let number = self.held.restarts << 20 | self.talked;
            let link = Link { opener: peer, number, port: self.port };
            let talk = Talk {
                link,
                speech: Speech::new(self.client),
                asked: VecDeque::new(),
                accepted: false,
            };
            self.talks.insert(process, talk);
            signals.push((link, Signal::Open(40_000 + (self.talked % 20_000) as u16)));
        }
        let talk = self.talks.get_mut(&process).expect("it was just made");
        talk.asked.push_back(request);
        signals.push((talk.link, Signal::Data(text.into())));
        self.order(cx, What::Hear(peer, signals));
    }

    /// The program says something to a client.
    fn answers(&mut self, cx: &mut Context<'_, Self>, link: Link, signal: Signal) {
        let Some(process) =
            self.talks.iter().find(|(_, talk)| talk.link == link).map(|(process, _)| *process)
        else {
            return;
        };
        let talk = self.talks.get_mut(&process).expect("it was just found");
        match signal {
            Signal::Open(_) => {}
            Signal::Accept => talk.accepted = true,
            Signal::Data(bytes) => {
                talk.speech.hear(&bytes.0);
                while let Some(request) = talk.asked.front()
                    && let Some((outcome, said)) = talk.speech.answer(request.operation())
                {
                    self.held.run.note_outcome(&self.held.name, &outcome, &said);
                    if outcome == Outcome::Refused {
                        self.held.run.refused(&self.held.name, &said);
                    } else if let Outcome::Malformed(expected) = outcome {
                        let (operation, said) = (request.operation(), words::of(&said));
                        let problem =
                            format!("answered `{operation}` with `{said}`; expected {expected}");
                        self.held.malformed(cx, &problem);
                    }
                    let answer = Message::Answer(reply(request, outcome));
                    cx.send(client(request), answer);
                    talk.asked.pop_front();
                }
            }
            Signal::End | Signal::Reset => {
                // Who was never let in knows that nothing has happened.
                let outcome = if talk.accepted { Outcome::Unknown } else { Outcome::Elsewhere };
                for request in &talk.asked {
                    cx.send(client(request), Message::Answer(reply(request, outcome)));
                }
                self.talks.remove(&process);
            }
        }
    }
}

/// The client that asks.
fn client(request: &Request<Service>) -> NodeId {
    NodeId::client(request.process.client - 1)
}

fn reply(request: &Request<Service>, outcome: Outcome) -> Reply<Service> {
    match outcome {
        Outcome::Done(answer) => request.reply(answer),
        Outcome::Refused => request.failed(),
        Outcome::Elsewhere => request.redirect(None),
        Outcome::Unknown | Outcome::Malformed(_) => request.unknown(),
    }
}

impl Node for Program {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        let start = self.held.start(cx);
        let (listens, shuffled) = (self.client == Client::Lines, self.shuffled);
        let start = Start { listens, shuffled, ..start };
        self.held.ready = !self.held.awaited();
        if !self.held.ready {
            cx.set_timer(Timer::Patience, self.held.patience());
        }
        self.order(cx, What::Start(Box::new(start)));
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        match message {
            Message::Said(Said(signals)) => self.order(cx, What::Hear(from.into(), signals)),
            Message::Packet(packet) => self.order(cx, What::Packet(packet)),
            Message::Ask(request) => self.asked(cx, request),
            Message::Answer(_) => {}
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        match timer {
            Timer::Wake => {
                self.held.woken();
                self.order(cx, What::Wake);
            }
            Timer::Patience if !self.held.ready && self.held.readiness_expired(cx) => {
                let patience = self.held.patience();
                self.held.fail(cx, "not-ready", &format!("was not ready within {patience}"));
            }
            Timer::Patience | Timer::Service(_) => {}
            Timer::Ended => cx.halt("its program has ended"),
        }
    }

    fn on_disk(&mut self, cx: &mut Context<'_, Self>, _: Ticket, result: Result<(), DiskError>) {
        self.order(cx, What::Synced(result.is_ok()));
    }

    fn on_session(&mut self, cx: &mut Context<'_, Self>, peer: NodeId, session: Session) {
        if session == Session::Down {
            self.talks.retain(|process, _| NodeId::client(process.client - 1) != peer);
            self.order(cx, What::Lost(peer.into()));
        }
    }

    fn view(&self, view: &mut View) {
        self.held.view_role(view);
        view.field("clients", self.talks.len());
        view.field("connections", &self.connections);
        self.held.view_log(view);
        view.field("said so far", format_args!("{:016x}", self.said.finish()));
    }

    fn is_datagram(message: &Message) -> bool {
        matches!(message, Message::Packet(_)) || hop::is_direct(message)
    }

    fn size(message: &Message) -> u64 {
        match message {
            Message::Said(Said(signals)) => {
                let size = |(_, signal): &(Link, Signal)| match signal {
                    Signal::Data(bytes) => bytes.0.len() as u64,
                    _ => 40,
                };
                signals.iter().map(size).sum()
            }
            Message::Packet(packet) => packet.0.len() as u64,
            Message::Ask(_) | Message::Answer(_) => 100,
        }
    }

    fn kind(message: &Message) -> Cow<'static, str> {
        Cow::Borrowed(match message {
            Message::Said(Said(signals)) => match signals.first() {
                Some((_, Signal::Open(_))) => "connect",
                Some((_, Signal::Accept)) => "accept",
                Some((_, Signal::End)) => "close",
                Some((_, Signal::Reset)) => "reset",
                Some((_, Signal::Data(_))) | None => "data",
            },
            Message::Packet(_) => "packet",
            Message::Ask(_) => "request",
            Message::Answer(_) => "answer",
        })
    }
}
