//! A simulated Kafka cluster with replicated partitions, producers and a consumer group.
#![doc = include_str!("../page.md")]

mod broker;
mod compat;
mod config;
mod consumer;
mod controller;
mod evidence;
mod group;
mod group_timeline;
mod log;
mod log_timeline;
mod message;
mod metadata_cache;
mod monitors;
mod producer;
mod records;
mod replica;
mod send_queue;

pub use broker::Broker;
pub use config::{Acks, Bug, Config, Reset};
pub use consumer::Consumer;
pub use controller::Controller;
pub use log::{Entry, EntryPayload, Epoch, Incarnation, LogPosition, Partition, Sequence};
pub use message::{
    AlterIsr, FetchRequest, FetchResponse, FetchResult, GroupMessage, Leadership, Message,
    Metadata, ProduceRequest, ProduceResult,
};
pub use producer::Producer;
pub use records::Records;

#[doc(hidden)]
pub use crate::compat::root::*;

use squall::engine::scenario::Roster;
use squall::prelude::*;
use squall::{ProtocolSubject, Subject};
use squall_shared::requests::home_node;
use std::borrow::Cow;
use std::convert::identity;

/// Names of the node kinds.
const CONTROLLER: &str = "controller";
const BROKER: &str = "broker";
const PRODUCER: &str = "producer";
const CONSUMER: &str = "consumer";

/// Names of the measures.
const LOST_RECORDS: &str = "lost-records";
const SKIPPED_RECORDS: &str = "skipped-records";
const DUPLICATE_RECORDS: &str = "doubled-records";
const REPROCESSED_RECORDS: &str = "records-done-again";

/// The Kafka protocol.
#[derive(Debug)]
pub struct Kafka;

/// Returns the type-erased protocol. Never inlined, so the simulator is monomorphised in this crate
/// instead of in each caller.
#[inline(never)]
pub fn subject() -> &'static dyn Subject {
    const { &ProtocolSubject::<Kafka>::new() }
}

/// A node in the Kafka cluster.
#[derive(Debug)]
pub enum Member {
    /// The controller, which elects partition leaders.
    Controller(Box<Controller>),
    /// A broker, which stores partition replicas.
    Broker(Box<Broker>),
    /// A producer, which sends records on behalf of clients.
    Producer(Box<Producer>),
    /// A consumer in the consumer group.
    Consumer(Box<Consumer>),
}

/// The timers of all Kafka node kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Timer {
    /// A broker or consumer sends its next heartbeat.
    Beat,
    /// The controller expires broker sessions, or the coordinator expires consumer sessions.
    Sessions,
    /// The deadline of the current rebalance has passed.
    Rebalance,
    /// A broker checkpoints its high watermarks.
    Checkpoint,
    /// The operating system flushes a broker's logs to disk.
    WriteBack,
    /// A leader checks for lagging followers.
    Isr,
    /// A follower or consumer retries a fetch.
    Fetch(Partition),
    /// A delayed fetch from the given node has reached its maximum wait.
    Hold(Partition, NodeId),
    /// A producer resends records after a backoff.
    Retry(Partition),
    /// A producer checks for request and delivery timeouts.
    Look,
    /// A consumer has finished processing a record.
    Work,
}

/// Dispatches a handler call to the node inside a `Member`.
macro_rules! each {
    ($member:expr, $cx:expr, $handler:ident $(, $argument:expr)*) => {
        match $member {
            Member::Controller(node) => {
                $cx.part(identity, identity, |cx| node.$handler(cx $(, $argument)*));
            }
            Member::Broker(node) => {
                $cx.part(identity, identity, |cx| node.$handler(cx $(, $argument)*));
            }
            Member::Producer(node) => {
                $cx.part(identity, identity, |cx| node.$handler(cx $(, $argument)*));
            }
            Member::Consumer(node) => {
                $cx.part(identity, identity, |cx| node.$handler(cx $(, $argument)*));
            }
        }
    };
}

impl Node for Member {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        each!(self, cx, on_start);
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        each!(self, cx, on_message, from, message);
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        each!(self, cx, on_timer, timer);
    }

    fn on_disk(
        &mut self,
        cx: &mut Context<'_, Self>,
        ticket: Ticket,
        result: Result<(), DiskError>,
    ) {
        each!(self, cx, on_disk, ticket, result);
    }

    fn on_session(&mut self, cx: &mut Context<'_, Self>, peer: NodeId, session: Session) {
        each!(self, cx, on_session, peer, session);
    }

    fn on_shutdown(&mut self, cx: &mut Context<'_, Self>) {
        each!(self, cx, on_shutdown);
    }

    fn view(&self, view: &mut View) {
        match self {
            Member::Controller(node) => node.view(view),
            Member::Broker(node) => node.view(view),
            Member::Producer(node) => node.view(view),
            Member::Consumer(node) => node.view(view),
        }
    }

    fn kind(message: &Message) -> Cow<'static, str> {
        Cow::Borrowed(message.kind())
    }
}

impl Protocol for Kafka {
    const NAME: &'static str = "kafka";
    const ABOUT: &'static str = "Kafka 3.9: replicated partitions, idempotent producers and a \
                                 group of consumers";
    const PAGE: &'static str = include_str!("../page.md");
    const KINDS: &'static [&'static str] = &[CONTROLLER, BROKER, PRODUCER, CONSUMER];
    const ROLES: &'static [&'static str] =
        &["controller", "leader", "coordinator", "follower", "producer", "consumer"];
    const MARKS: &'static [&'static str] = &[
        "broker-fenced",
        "controlled-shutdown",
        "unclean-election",
        "isr-shrunk",
        "isr-expanded",
        "log-truncated",
        "heard-again",
        "counts-anew",
        "rebalance",
        "member-expired",
        "commit-refused",
        "left-the-group",
        "offset-reset",
    ];
    const MEASURES: &'static [Measure] = &[
        Measure {
            name: LOST_RECORDS,
            about: "How many acknowledged records are no longer in their partition.",
            unit: Unit::Number,
        },
        Measure {
            name: SKIPPED_RECORDS,
            about: "How many acknowledged records the group has skipped.",
            unit: Unit::Number,
        },
        Measure {
            name: DUPLICATE_RECORDS,
            about: "How many records were written twice.",
            unit: Unit::Number,
        },
        Measure {
            name: REPROCESSED_RECORDS,
            about: "How many records consumers have processed again.",
            unit: Unit::Number,
        },
    ];
    const CONSISTENCY: Consistency = Consistency::None;
    const LINKS: Links = Links::Stream;
    const CLOSES_CONNECTIONS: bool = true;
    const STOP_TIMEOUT: Option<Span> = Some(Span::secs(30));
    const SHRINKABLE: &'static [&'static str] = &["partitions"];
    const ENFORCE_RANGES: bool = true;

    type Config = Config;
    type Node = Member;
    type Model = Records;

    fn node(config: &Config, boot: Boot) -> Member {
        match boot.kind() {
            CONTROLLER => Member::Controller(Box::new(Controller::new(config))),
            BROKER => Member::Broker(Box::new(Broker::new(config, &boot))),
            PRODUCER => Member::Producer(Box::new(Producer::new(config, &boot))),
            _ => Member::Consumer(Box::new(Consumer::new(config, &boot))),
        }
    }

    fn check_config(config: &Config) -> Result<(), ConfigError> {
        config.validate()
    }

    fn check_cluster(config: &Config, cluster: &Roster) -> Result<(), ConfigError> {
        let brokers = cluster.members_of(BROKER).map_or(0, |members| members.len());
        let replication_factor = config.replication_factor.get();
        ConfigError::at_most(
            "replication_factor",
            replication_factor,
            brokers,
            "the number of brokers",
        )
    }

    fn ask(request: Request<Records>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        (home_node(&request, cluster, PRODUCER), Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<Records>> {
        match message {
            Message::Tell(reply) => Some(reply),
            _ => None,
        }
    }

    fn properties(_: &Config) -> Properties<Kafka> {
        monitors::properties()
    }
}
