//! A simulated RabbitMQ cluster with a quorum queue and consumers that acknowledge messages.
#![doc = include_str!("../page.md")]

mod broker;
mod clients;
mod compat;
mod config;
mod consumer;
mod monitors;
mod operation;
mod queue;
mod timeline;

pub use broker::Broker;
pub use clients::Publishers;
pub use config::{Bug, Config};
pub use consumer::Consumer;
pub use operation::{Answer, Channel, Operation, Subscription, Tag};
pub use queue::Queue;

use squall::prelude::*;
use squall::{ProtocolSubject, Subject};
use squall_raft::{Host, Raft, concat_slices};
use squall_shared::rpc;
use std::borrow::Cow;
use std::fmt;

/// Node kind of the brokers.
const RABBIT: &str = "rabbit";
/// Node kind of the consumers.
const CONSUMER: &str = "consumer";

/// Names of the measures.
const REPROCESSED_MESSAGES: &str = "messages-done-again";
const DEAD_LETTERS: &str = "dead-letters";

/// The RabbitMQ protocol.
#[derive(Debug)]
pub struct Rabbitmq;

/// Returns the type-erased protocol. Never inlined, so the simulator is monomorphised in this crate
/// instead of in each caller.
#[inline(never)]
pub fn subject() -> &'static dyn Subject {
    const { &ProtocolSubject::<Rabbitmq>::new() }
}

/// A message between nodes.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Message {
    /// A request to a broker.
    Ask(RequestOf<Operation>),
    /// A reply to a request. For a publisher, this is the publisher confirm.
    Tell(ReplyOf<Answer>),
    /// A request that a broker forwards to the leader, which replies directly to the original
    /// sender.
    Forward(NodeId, RequestOf<Operation>),
    /// A Raft message between brokers.
    Raft(Box<squall_raft::Message<Queue>>),
    /// A delivery to a channel, relayed by the channel's broker (`basic.deliver`).
    Deliver(Channel, Tag, queue::Message),
    /// A consumer's heartbeat for its channel.
    Heartbeat(Channel),
    /// A notification to a consumer that its channel is closed.
    Closed(Channel),
}

impl fmt::Debug for Message {
    /// Formats the message as one short line for failure reports.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Message::Ask(request) => rpc::format_request(f, request),
            Message::Tell(reply) => rpc::format_reply(f, reply),
            Message::Forward(from, request) => rpc::format_forwarded(f, *from, request.operation()),
            Message::Raft(message) => message.fmt(f),
            Message::Deliver(channel, tag, message) => {
                write!(f, "Deliver {} as {} of {channel}", message.value, tag.0)?;
                if message.returns > 0 {
                    write!(f, ", returned {}x", message.returns)
                } else {
                    Ok(())
                }
            }
            Message::Heartbeat(channel) => write!(f, "Heartbeat of {channel}"),
            Message::Closed(channel) => write!(f, "Closed {channel}"),
        }
    }
}

/// A node in the RabbitMQ cluster.
#[derive(Debug)]
pub enum Participant {
    /// A broker, which stores a replica of the queue.
    Broker(Box<Broker>),
    /// A consumer, which processes messages.
    Consumer(Box<Consumer>),
}

/// The timers of brokers and consumers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Timer {
    /// A timer of the broker's Raft server.
    Raft(squall_raft::Timer),
    /// A broker checks for heartbeat and consumer timeouts.
    Look,
    /// A consumer has finished processing a message.
    Work,
    /// A consumer sends its next heartbeat.
    Heartbeat,
    /// A consumer's request has timed out.
    Patience,
}

impl Node for Participant {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        match self {
            Participant::Broker(broker) => broker.on_start(cx),
            Participant::Consumer(consumer) => consumer.on_start(cx),
        }
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        match self {
            Participant::Broker(broker) => broker.on_message(cx, from, message),
            Participant::Consumer(consumer) => consumer.on_message(cx, message),
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        match self {
            Participant::Broker(broker) => broker.on_timer(cx, timer),
            Participant::Consumer(consumer) => consumer.on_timer(cx, timer),
        }
    }

    fn on_disk(
        &mut self,
        cx: &mut Context<'_, Self>,
        ticket: Ticket,
        result: Result<(), DiskError>,
    ) {
        if let Participant::Broker(broker) = self {
            broker.on_disk(cx, ticket, result);
        }
    }

    fn on_session(&mut self, cx: &mut Context<'_, Self>, peer: NodeId, session: Session) {
        match self {
            Participant::Broker(broker) => broker.on_session(peer, session),
            Participant::Consumer(consumer) => consumer.on_session(cx, peer, session),
        }
    }

    fn view(&self, view: &mut View) {
        match self {
            Participant::Broker(broker) => broker.view(view),
            Participant::Consumer(consumer) => consumer.view(view),
        }
    }

    fn kind(message: &Message) -> Cow<'static, str> {
        Cow::Borrowed(match message {
            Message::Ask(_) => "Ask",
            Message::Tell(_) => "Tell",
            Message::Forward(..) => "Forward",
            Message::Raft(message) => message.kind(),
            Message::Deliver(..) => "Deliver",
            Message::Heartbeat(_) => "Heartbeat",
            Message::Closed(_) => "Closed",
        })
    }
}

impl Host<Queue> for Participant {
    const ASK: fn(RequestOf<Operation>) -> Message = Message::Ask;
    const TELL: fn(ReplyOf<Answer>) -> Message = Message::Tell;
    const FORWARD: fn(NodeId, RequestOf<Operation>) -> Message = Message::Forward;
    const RAFT: fn(Box<squall_raft::Message<Queue>>) -> Message = Message::Raft;
    const TIMER: fn(squall_raft::Timer) -> Timer = Timer::Raft;
}

/// Marks that brokers and consumers emit in addition to Raft's marks.
const MARKS: &[&str] = &["channel-closed", "redelivered", "acknowledged-too-late"];
/// Measures recorded in addition to Raft's measures.
const MEASURES: &[Measure] = &[
    Measure {
        name: REPROCESSED_MESSAGES,
        about: "How often consumers processed a message that had already been processed.",
        unit: Unit::Number,
    },
    Measure {
        name: DEAD_LETTERS,
        about: "How many messages were returned more often than `delivery_limit` allows.",
        unit: Unit::Number,
    },
];

impl Protocol for Rabbitmq {
    const NAME: &'static str = "rabbitmq";
    const ABOUT: &'static str =
        "RabbitMQ 4.2: a quorum queue, publishers with confirms, and consumers that acknowledge";
    const PAGE: &'static str = include_str!("../page.md");
    const KINDS: &'static [&'static str] = &[RABBIT, CONSUMER];
    const ROLES: &'static [&'static str] =
        &concat_slices::<_, { Raft::ROLES.len() + 1 }>(Raft::ROLES, &["working"]);
    const MARKS: &'static [&'static str] =
        &concat_slices::<_, { Raft::MARKS.len() + MARKS.len() }>(Raft::MARKS, MARKS);
    const CHANCES: &'static [&'static str] = Raft::CHANCES;
    const MEASURES: &'static [Measure] =
        &concat_slices::<_, { Raft::MEASURES.len() + MEASURES.len() }>(Raft::MEASURES, MEASURES);
    const CONSISTENCY: Consistency = Consistency::None;
    const LINKS: Links = Links::Stream;
    const ENFORCE_RANGES: bool = true;

    type Config = Config;
    type Node = Participant;
    type Model = Publishers;

    fn node(config: &Config, boot: Boot) -> Participant {
        match boot.kind() {
            RABBIT => Participant::Broker(Box::new(Broker::new(config, &boot))),
            _ => Participant::Consumer(Box::new(Consumer::new(config, &boot))),
        }
    }

    fn check_config(config: &Config) -> Result<(), ConfigError> {
        config.validate()
    }

    fn ask(request: Request<Publishers>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        (cluster.last_responder().unwrap_or_else(|| cluster.any_of(RABBIT)), Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<Publishers>> {
        match message {
            Message::Tell(reply) => Some(reply),
            _ => None,
        }
    }

    fn properties(_: &Config) -> Properties<Rabbitmq> {
        monitors::properties()
    }
}
