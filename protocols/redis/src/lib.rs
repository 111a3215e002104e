//! Redis with Sentinel: asynchronous replication and failover.
#![doc = include_str!("../page.md")]

mod compat;
mod config;
mod convergence;
mod data;
mod disk;
mod lost_writes;
mod message;
mod monitors;
mod replication;
mod sentinel;
mod server;
mod store;

pub use config::{Bug, Config, Fsync, SavePoint};
pub use data::{Command, Data, KeyName, Offset, Position, ReplicationId, StoredValue};
pub use message::{Connection, DownQuery, DownReply, Epoch, Hello, Info, Link, Message, Vote};
pub use sentinel::Sentinel;
pub use server::Server;
pub use store::{Store, StoreAnswer, StoreOp};

#[doc(hidden)]
pub use crate::compat::root::*;

use squall::engine::scenario::Roster;
use squall::prelude::*;
use squall::{ProtocolSubject, Subject};
use std::borrow::Cow;
use std::convert::identity;

/// The node kind of Redis servers.
const REDIS: &str = "redis";
/// The node kind of Sentinels.
const SENTINEL: &str = "sentinel";
/// The name of the measure that counts lost writes.
const LOST_WRITES: &str = "lost-acknowledged-writes";

/// The Redis with Sentinel protocol.
#[derive(Debug)]
pub struct Redis;

/// Returns the type-erased protocol, so that its simulator is compiled here and not in the caller.
#[inline(never)]
pub fn subject() -> &'static dyn Subject {
    const { &ProtocolSubject::<Redis>::new() }
}

/// A node, which is either a Redis server or a Sentinel.
#[derive(Debug)]
pub enum Member {
    /// A Redis server, which stores data.
    Server(Box<Server>),
    /// A Sentinel, which monitors the servers.
    Sentinel(Box<Sentinel>),
}

/// A node's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Timer {
    /// Runs a server's periodic tasks.
    Cron,
    /// The timeout of the WAIT command with the given id.
    Wait(u64),
    /// Runs a Sentinel's periodic tasks.
    Tick,
}

/// Dispatches a handler call to the server or the Sentinel.
macro_rules! either {
    ($member:expr, $cx:expr, $handler:ident $(, $argument:expr)*) => {
        match $member {
            Member::Server(node) => {
                $cx.part(identity, identity, |cx| node.$handler(cx $(, $argument)*));
            }
            Member::Sentinel(node) => {
                $cx.part(identity, identity, |cx| node.$handler(cx $(, $argument)*));
            }
        }
    };
}

impl Node for Member {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        either!(self, cx, on_start);
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        either!(self, cx, on_message, from, message);
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        either!(self, cx, on_timer, timer);
    }

    fn on_disk(
        &mut self,
        cx: &mut Context<'_, Self>,
        ticket: Ticket,
        result: Result<(), DiskError>,
    ) {
        either!(self, cx, on_disk, ticket, result);
    }

    fn on_session(&mut self, cx: &mut Context<'_, Self>, peer: NodeId, session: Session) {
        either!(self, cx, on_session, peer, session);
    }

    fn on_shutdown(&mut self, cx: &mut Context<'_, Self>) {
        either!(self, cx, on_shutdown);
    }

    fn view(&self, view: &mut View) {
        match self {
            Member::Server(server) => server.view(view),
            Member::Sentinel(sentinel) => sentinel.view(view),
        }
    }

    fn kind(message: &Message) -> Cow<'static, str> {
        Cow::Borrowed(message.kind())
    }

    fn size(message: &Message) -> u64 {
        message.size()
    }
}

impl Protocol for Redis {
    const NAME: &'static str = "redis";
    const ABOUT: &'static str = "Redis 7 with Sentinel: asynchronous replication and failover, \
                                 which may lose the last acknowledged writes";
    const PAGE: &'static str = include_str!("../page.md");
    const KINDS: &'static [&'static str] = &[REDIS, SENTINEL];
    const ROLES: &'static [&'static str] = &["primary", "replica", "leader"];
    const MARKS: &'static [&'static str] = &[
        "full-resync",
        "partial-resync",
        "promoted",
        "too-few-replicas",
        "disk-refused",
        "wait-timed-out",
        "expired",
        "subjectively-down",
        "objectively-down",
        "voted",
        "failover-attempted",
        "failover",
        "failover-aborted",
        "no-good-replica",
        "switched",
        "reconfigured",
        "tilt",
    ];
    const MEASURES: &'static [Measure] = &[Measure {
        name: LOST_WRITES,
        about: "How many writes that succeeded for their client the primary lacks at the end of \
             the run.",
        unit: Unit::Number,
    }];
    const CONSISTENCY: Consistency = Consistency::Convergent;
    const LINKS: Links = Links::Stream;
    const CLOSES_CONNECTIONS: bool = true;
    const STOP_TIMEOUT: Option<Span> = Some(Span::secs(10));
    const ENFORCE_RANGES: bool = true;

    type Config = Config;
    type Node = Member;
    type Model = Store;

    fn node(config: &Config, boot: Boot) -> Member {
        match boot.kind() {
            REDIS => Member::Server(Box::new(Server::new(config))),
            _ => Member::Sentinel(Box::new(Sentinel::new(config))),
        }
    }

    fn check_config(config: &Config) -> Result<(), ConfigError> {
        config.validate()
    }

    fn check_cluster(config: &Config, cluster: &Roster) -> Result<(), ConfigError> {
        let count = |kind| cluster.members_of(kind).map_or(0, |members| members.len());
        let replicas = count(REDIS).saturating_sub(1);
        let limit_name = "the number of replicas";
        ConfigError::at_most("wait_replicas", config.wait_replicas, replicas, limit_name)?;
        ConfigError::at_most(
            "min_replicas_to_write",
            config.min_replicas_to_write,
            replicas,
            limit_name,
        )?;
        if count(SENTINEL) == 0 {
            return Ok(());
        }
        ConfigError::at_most(
            "quorum",
            config.quorum.get(),
            count(SENTINEL),
            "the number of Sentinels",
        )
    }

    fn ask(request: Request<Store>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        let reads = match request.operation() {
            StoreOp::Get { .. } | StoreOp::GetSession { .. } => true,
            StoreOp::Set { .. } | StoreOp::SetSession { .. } => false,
        };
        let node = match cluster.last_responder() {
            _ if reads && request.number.is_multiple_of(8) => cluster.any_of(REDIS),
            Some(node) => node,
            None if cluster.members(SENTINEL).is_empty() => cluster.any_of(REDIS),
            None => cluster.any_of(SENTINEL),
        };
        (node, Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<Store>> {
        match message {
            Message::Tell(reply) => Some(reply),
            _ => None,
        }
    }

    fn properties(_: &Config) -> Properties<Redis> {
        monitors::properties()
    }
}
