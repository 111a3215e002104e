//! Consul: who is there, and who has the lock.
#![doc = include_str!("../page.md")]

mod agent;
mod catalogue;
mod clients;
mod config;
mod consumer;
mod monitors;
mod operation;
mod server;

pub use agent::Agent;
pub use catalogue::{Catalogue, Lock, Overwritten};
pub use clients::Clients;
pub use config::{Bug, Config, ReadMode};
pub use consumer::Consumer;
pub use operation::{Answer, Operation, Outcome, Sequencer, SessionId};
pub use server::Server;

use squall::engine::subject::{Of, Subject};
use squall::prelude::*;
use squall_raft::{Host, Raft, joined};
use squall_swim::Swim;
use std::borrow::Cow;
use std::fmt;

/// The kind of servers.
const SERVER: &str = "server";
/// The kind of agents, each on a machine with an instance and a job that wants the lock.
const AGENT: &str = "agent";
/// The kind of those who want to know where instances are.
const CONSUMER: &str = "consumer";

/// Consul.
#[derive(Debug)]
pub struct Consul;

/// The protocol without its type: what runs it is compiled here, and not where it is called.
#[inline(never)]
pub fn subject() -> &'static dyn Subject {
    const { &Of::<Consul>::new() }
}

/// A message.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Message {
    /// Somebody asks a server.
    Ask(RequestOf<Operation>),
    /// Somebody is answered.
    Tell(ReplyOf<Answer>),
    /// A server hands a question on to the leader, which answers who has asked.
    Forward(NodeId, RequestOf<Operation>),
    /// Between the servers.
    Raft(Box<squall_raft::Message<Catalogue>>),
    /// Between all servers and agents.
    Gossip(squall_swim::Message),
}

impl fmt::Debug for Message {
    /// One short line, as a story tells it.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Message::Ask(request) => {
                write!(f, "Ask {}#{} {}", request.process, request.number, request.operation())
            }
            Message::Tell(reply) => write!(f, "Tell {}#{} {reply}", reply.process, reply.number),
            Message::Forward(from, request) => {
                write!(f, "Forward of {from}: {}", request.operation())
            }
            Message::Raft(message) => message.fmt(f),
            Message::Gossip(message) => message.fmt(f),
        }
    }
}

/// A node of any kind.
#[derive(Debug)]
pub enum Participant {
    /// Holds the catalogue.
    Server(Box<Server>),
    /// Speaks for a machine.
    Agent(Box<Agent>),
    /// Wants to know where instances are.
    Consumer(Box<Consumer>),
}

/// A node's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Timer {
    /// Of the consensus.
    Raft(squall_raft::Timer),
    /// Of the gossip.
    Gossip(squall_swim::Timer),
    /// A leader looks for sessions whose time is up.
    Sessions,
    /// A leader compares the catalogue with what it knows by gossip.
    Reconcile,
    /// A query has waited long enough for a change.
    Query,
    /// An agent tells the servers what is on its machine.
    Sync,
    /// An agent is told what is on its machine.
    Learn,
    /// A job has rested.
    Rest,
    /// An agent renews its session.
    Renew,
    /// Somebody has waited long enough for an answer.
    Patience,
}

impl Node for Participant {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        match self {
            Participant::Server(server) => server.on_start(cx),
            Participant::Agent(agent) => agent.on_start(cx),
            Participant::Consumer(consumer) => consumer.on_start(cx),
        }
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        match self {
            Participant::Server(server) => server.on_message(cx, from, message),
            Participant::Agent(agent) => agent.on_message(cx, from, message),
            Participant::Consumer(consumer) => consumer.on_message(cx, message),
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        match self {
            Participant::Server(server) => server.on_timer(cx, timer),
            Participant::Agent(agent) => agent.on_timer(cx, timer),
            Participant::Consumer(consumer) => consumer.on_timer(cx, timer),
        }
    }

    fn on_disk(
        &mut self,
        cx: &mut Context<'_, Self>,
        ticket: Ticket,
        result: Result<(), DiskError>,
    ) {
        if let Participant::Server(server) = self {
            server.on_disk(cx, ticket, result);
        }
    }

    fn view(&self, view: &mut View) {
        match self {
            Participant::Server(server) => server.view(view),
            Participant::Agent(agent) => agent.view(view),
            Participant::Consumer(consumer) => consumer.view(view),
        }
    }

    /// Gossip goes by UDP, all else by TCP.
    fn is_datagram(message: &Message) -> bool {
        matches!(message, Message::Gossip(_))
    }

    fn kind(message: &Message) -> Cow<'static, str> {
        match message {
            Message::Ask(_) => Cow::Borrowed("Ask"),
            Message::Tell(_) => Cow::Borrowed("Tell"),
            Message::Forward(..) => Cow::Borrowed("Forward"),
            Message::Raft(message) => Cow::Borrowed(message.kind()),
            Message::Gossip(message) => squall_swim::Agent::kind(message),
        }
    }
}

impl Host<Catalogue> for Participant {
    const ASK: fn(RequestOf<Operation>) -> Message = Message::Ask;
    const TELL: fn(ReplyOf<Answer>) -> Message = Message::Tell;
    const FORWARD: fn(NodeId, RequestOf<Operation>) -> Message = Message::Forward;
    const RAFT: fn(Box<squall_raft::Message<Catalogue>>) -> Message = Message::Raft;
    const TIMER: fn(squall_raft::Timer) -> Timer = Timer::Raft;
}

/// The points that nodes mark beside those of consensus and gossip.
const MARKS: &[&str] =
    &["lock-delayed", "session-ended", "locked", "too-late", "written", "refused"];
/// Those of the gossip, too.
const WITH_GOSSIP: &[&str] = &joined::<_, { Swim::MARKS.len() + MARKS.len() }>(Swim::MARKS, MARKS);

impl Protocol for Consul {
    const NAME: &'static str = "consul";
    const ABOUT: &'static str =
        "Consul: a catalogue fed by gossip, sessions, locks with a delay, and blocking queries";
    const PAGE: &'static str = include_str!("../page.md");
    const KINDS: &'static [&'static str] = &[SERVER, AGENT, CONSUMER];
    const KINDS_OPTIONAL: &'static [&'static str] = &[CONSUMER];
    const ROLES: &'static [&'static str] =
        &joined::<_, { Raft::ROLES.len() + 1 }>(Raft::ROLES, &["holder"]);
    const MARKS: &'static [&'static str] =
        &joined::<_, { Raft::MARKS.len() + WITH_GOSSIP.len() }>(Raft::MARKS, WITH_GOSSIP);
    const CHANCES: &'static [&'static str] = Raft::CHANCES;
    const MEASURES: &'static [Measure] = &joined::<
        _,
        { Raft::MEASURES.len() + Swim::MEASURES.len() },
    >(Raft::MEASURES, Swim::MEASURES);
    const LINKS: Links = Links::Stream;
    const ENFORCE_RANGES: bool = true;

    type Config = Config;
    type Node = Participant;
    type Model = Clients;

    fn node(config: &Config, boot: Boot) -> Participant {
        match boot.kind() {
            SERVER => Participant::Server(Box::new(Server::new(config, &boot))),
            AGENT => Participant::Agent(Box::new(Agent::new(config, &boot))),
            _ => Participant::Consumer(Box::new(Consumer::new(config, &boot))),
        }
    }

    fn check_config(config: &Config) -> Result<(), ConfigError> {
        config.check()
    }

    fn ask(request: Request<Clients>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        let node = match cluster.answered() {
            Some(node) if !request.number.is_multiple_of(8) => node,
            _ => cluster.any_of(SERVER),
        };
        (node, Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<Clients>> {
        match message {
            Message::Tell(reply) => Some(reply),
            _ => None,
        }
    }

    fn properties(_: &Config) -> Properties<Consul> {
        monitors::properties()
    }
}
