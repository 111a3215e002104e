//! Consul: service discovery, sessions and locks.
#![doc = include_str!("../page.md")]

mod agent;
mod catalogue;
mod clients;
mod compat;
mod config;
mod consumer;
mod evidence;
mod monitors;
mod operation;
mod server;

pub use agent::Agent;
pub use catalogue::{Catalogue, Lock, LostUpdate};
pub use clients::Clients;
pub use config::{Bug, Config, ReadMode};
pub use consumer::Consumer;
pub use operation::{Answer, Operation, Outcome, Sequencer, SessionId};
pub use server::Server;

#[doc(hidden)]
pub use crate::compat::root::*;

use squall::prelude::*;
use squall::{ProtocolSubject, Subject};
use squall_raft::{Host, Raft, concat_slices};
use squall_shared::rpc;
use squall_swim::Swim;
use std::borrow::Cow;
use std::fmt;

/// Node kind of the servers.
const SERVER: &str = "server";
/// Node kind of the agents. Each agent's machine runs a service instance and a job that competes
/// for the lock.
const AGENT: &str = "agent";
/// Node kind of the service discovery clients.
const CONSUMER: &str = "consumer";

/// How long an agent or a consumer waits before it repeats a request that failed.
const RETRY_DELAY: Span = Span::millis(250);

/// The Consul protocol.
#[derive(Debug)]
pub struct Consul;

/// Returns the type-erased protocol, so that the simulator's generic code is compiled in this crate
/// instead of the caller's.
#[inline(never)]
pub fn subject() -> &'static dyn Subject {
    const { &ProtocolSubject::<Consul>::new() }
}

/// A message between Consul nodes or clients.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Message {
    /// A request to a server.
    Ask(RequestOf<Operation>),
    /// A server's response to a request.
    Tell(ReplyOf<Answer>),
    /// A request forwarded to the leader, which responds directly to the original caller.
    Forward(NodeId, RequestOf<Operation>),
    /// A Raft message between servers.
    Raft(Box<squall_raft::Message<Catalogue>>),
    /// A gossip message between any two servers or agents.
    Gossip(squall_swim::Message),
}

impl fmt::Debug for Message {
    /// Formats the message as one short line for failure stories.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Message::Ask(request) => rpc::format_request(f, request),
            Message::Tell(reply) => rpc::format_reply(f, reply),
            Message::Forward(from, request) => rpc::format_forwarded(f, *from, request.operation()),
            Message::Raft(message) => message.fmt(f),
            Message::Gossip(message) => message.fmt(f),
        }
    }
}

/// A Consul node: a server, an agent or a consumer.
#[derive(Debug)]
pub enum Participant {
    /// A server, which replicates the catalogue.
    Server(Box<Server>),
    /// An agent, which represents one machine.
    Agent(Box<Agent>),
    /// A consumer, which tracks the healthy instances.
    Consumer(Box<Consumer>),
}

/// The timers of a Consul node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Timer {
    /// A Raft timer.
    Raft(squall_raft::Timer),
    /// A gossip timer.
    Gossip(squall_swim::Timer),
    /// The leader checks for expired sessions.
    Sessions,
    /// The leader reconciles the catalogue with the gossip membership.
    Reconcile,
    /// A blocking query reaches its maximum wait time.
    Query,
    /// An agent reports its local instance to the servers.
    Sync,
    /// The local instance registers with its agent again after a restart.
    Learn,
    /// A job has finished resting or computing.
    Rest,
    /// An agent renews its session, or a consumer checks its connection.
    Renew,
    /// A request times out.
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

    fn on_session(&mut self, cx: &mut Context<'_, Self>, peer: NodeId, session: Session) {
        if session != Session::Down {
            return;
        }
        match self {
            Participant::Server(server) => server.on_connection_lost(cx, peer),
            Participant::Agent(agent) => agent.on_connection_lost(cx, peer),
            Participant::Consumer(consumer) => consumer.on_connection_lost(cx, peer),
        }
    }

    /// Only agents leave the cluster, which is the default of `leave_on_terminate`.
    fn on_shutdown(&mut self, cx: &mut Context<'_, Self>) {
        match self {
            Participant::Agent(agent) => agent.on_shutdown(cx),
            Participant::Server(_) | Participant::Consumer(_) => cx.exit(),
        }
    }

    fn view(&self, view: &mut View) {
        match self {
            Participant::Server(server) => server.view(view),
            Participant::Agent(agent) => agent.view(view),
            Participant::Consumer(consumer) => consumer.view(view),
        }
    }

    /// Gossip uses UDP; all other messages use TCP.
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

/// Consul's own marks, in addition to the Raft and gossip marks.
const MARKS: &[&str] =
    &["lock-delayed", "session-ended", "locked", "too-late", "written", "refused"];
/// Consul's marks combined with the gossip marks.
const MARKS_WITH_GOSSIP: &[&str] =
    &concat_slices::<_, { Swim::MARKS.len() + MARKS.len() }>(Swim::MARKS, MARKS);

impl Protocol for Consul {
    const NAME: &'static str = "consul";
    const ABOUT: &'static str =
        "Consul: a gossip-based catalogue, sessions, locks with lock delay, and blocking queries";
    const PAGE: &'static str = include_str!("../page.md");
    const KINDS: &'static [&'static str] = &[SERVER, AGENT, CONSUMER];
    const KINDS_OPTIONAL: &'static [&'static str] = &[CONSUMER];
    const ROLES: &'static [&'static str] =
        &concat_slices::<_, { Raft::ROLES.len() + 1 }>(Raft::ROLES, &["holder"]);
    const MARKS: &'static [&'static str] = &concat_slices::<
        _,
        { Raft::MARKS.len() + MARKS_WITH_GOSSIP.len() },
    >(Raft::MARKS, MARKS_WITH_GOSSIP);
    const CHANCES: &'static [&'static str] = Raft::CHANCES;
    const MEASURES: &'static [Measure] = &concat_slices::<
        _,
        { Raft::MEASURES.len() + Swim::MEASURES.len() },
    >(Raft::MEASURES, Swim::MEASURES);
    const LINKS: Links = Links::Stream;
    const CLOSES_CONNECTIONS: bool = true;
    /// `gracefulTimeout` in command/agent/agent.go.
    const STOP_TIMEOUT: Option<Span> = Some(Span::secs(15));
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
        config.validate()
    }

    fn ask(request: Request<Clients>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        (rpc::choose_server(cluster, SERVER, request.number), Message::Ask(request))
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
