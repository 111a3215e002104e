//! etcd: a key-value store with revisions, leases and watches, and a lock built on them.
#![doc = include_str!("../page.md")]

mod clients;
mod compat;
mod config;
mod evidence;
mod member;
mod monitors;
mod operation;
mod store;
mod watcher;
mod worker;

pub use clients::Clients;
pub use config::{Bug, Config};
pub use member::Member;
pub use operation::{
    Answer, Compare, Entry, KeyRange, Lease, Operation, Outcome, Step, StoreKey, Txn,
};
pub use store::{Change, Store};
pub use watcher::Watcher;
pub use worker::Worker;

#[doc(hidden)]
pub use crate::compat::root::*;

use squall::prelude::*;
use squall::{ProtocolSubject, Subject};
use squall_raft::{Host, Raft, concat_slices};
use squall_shared::rpc;
use squall_shared::watches::{Revision, WatchEvent};
use std::borrow::Cow;
use std::fmt;

/// Node kind of the etcd members.
const ETCD: &str = "etcd";
/// Node kind of the workers, which compete for the lock.
const WORKER: &str = "worker";
/// Node kind of the watchers, which subscribe to every change.
const WATCHER: &str = "watcher";

/// The etcd protocol.
#[derive(Debug)]
pub struct Etcd;

/// Returns the type-erased protocol, so that the simulator's generic code is compiled in this crate
/// instead of the caller's.
#[inline(never)]
pub fn subject() -> &'static dyn Subject {
    const { &ProtocolSubject::<Etcd>::new() }
}

/// A message between etcd nodes or clients.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Message {
    /// A request to a member.
    Ask(RequestOf<Operation>),
    /// A member's response to a request.
    Tell(ReplyOf<Answer>),
    /// A request forwarded to the leader, which responds directly to the original caller.
    Forward(NodeId, RequestOf<Operation>),
    /// A Raft message between members.
    Raft(Box<squall_raft::Message<Store>>),
    /// Creates a watch for changes starting at a given revision.
    Watch {
        /// The watch id, chosen by the sender.
        number: u64,
        /// The keys to watch.
        names: KeyRange,
        /// The first revision to report.
        since: Revision,
    },
    /// Cancels the watch with the given id. A member sends this if the watch requires a leader and
    /// there is none.
    Unwatch(u64),
    /// A periodic ping that lets an otherwise silent watcher detect a broken connection.
    Ping,
    /// A notification for the watch with the given id.
    Seen(u64, WatchEvent<Change>),
}

impl Message {
    /// Returns the name of the message kind.
    fn kind(&self) -> &'static str {
        match self {
            Message::Ask(_) => "Ask",
            Message::Tell(_) => "Tell",
            Message::Forward(..) => "Forward",
            Message::Raft(message) => message.kind(),
            Message::Watch { .. } => "Watch",
            Message::Unwatch(_) => "Unwatch",
            Message::Ping => "Ping",
            Message::Seen(..) => "Seen",
        }
    }
}

impl fmt::Debug for Message {
    /// Formats the message as one short line for failure stories.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Message::Ask(request) => rpc::format_request(f, request),
            Message::Tell(reply) => rpc::format_reply(f, reply),
            Message::Forward(from, request) => rpc::format_forwarded(f, *from, request.operation()),
            Message::Raft(message) => message.fmt(f),
            Message::Watch { names, since, .. } => write!(f, "Watch {names} from {since}"),
            Message::Seen(_, WatchEvent::Compacted(first)) => {
                write!(f, "Seen: compacted to {first}")
            }
            Message::Seen(_, WatchEvent::Changes(changes)) => match changes.as_slice() {
                [(at, change)] => write!(f, "Seen {change} @{at}"),
                [.., (at, _)] => write!(f, "Seen {} changes to {at}", changes.len()),
                [] => f.write_str("Seen"),
            },
            Message::Unwatch(_) | Message::Ping => f.write_str(self.kind()),
        }
    }
}

/// An etcd node: a member, a worker or a watcher.
#[derive(Debug)]
pub enum Participant {
    /// A member, which replicates the store.
    Member(Box<Member>),
    /// A worker, which competes for the lock.
    Worker(Box<Worker>),
    /// A watcher, which subscribes to every change.
    Watcher(Box<Watcher>),
}

/// The timers of an etcd node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Timer {
    /// A Raft timer.
    Raft(squall_raft::Timer),
    /// The leader checks for expired leases.
    Leases,
    /// The leader revokes the expired leases that it found.
    Expired,
    /// A member sends missed changes to lagging watches.
    Watches,
    /// The leader compacts the revision history.
    Compact,
    /// A worker has finished resting or computing, or a watcher opens its watch again.
    Rest,
    /// A worker renews its lease, or a watcher sends a ping.
    KeepAlive,
    /// A request or a leadership transfer times out.
    Patience,
}

impl Node for Participant {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        match self {
            Participant::Member(member) => member.on_start(cx),
            Participant::Worker(worker) => worker.on_start(cx),
            Participant::Watcher(watcher) => watcher.on_start(cx),
        }
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        match self {
            Participant::Member(member) => member.on_message(cx, from, message),
            Participant::Worker(worker) => worker.on_message(cx, message),
            Participant::Watcher(watcher) => watcher.on_message(cx, message),
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        match self {
            Participant::Member(member) => member.on_timer(cx, timer),
            Participant::Worker(worker) => worker.on_timer(cx, timer),
            Participant::Watcher(watcher) => watcher.on_timer(cx, timer),
        }
    }

    fn on_disk(
        &mut self,
        cx: &mut Context<'_, Self>,
        ticket: Ticket,
        result: Result<(), DiskError>,
    ) {
        if let Participant::Member(member) = self {
            member.on_disk(cx, ticket, result);
        }
    }

    fn on_session(&mut self, cx: &mut Context<'_, Self>, peer: NodeId, session: Session) {
        match self {
            Participant::Member(member) => member.on_session(peer, session),
            Participant::Worker(worker) => worker.on_session(cx, peer, session),
            Participant::Watcher(watcher) => watcher.on_session(cx, peer, session),
        }
    }

    fn on_shutdown(&mut self, cx: &mut Context<'_, Self>) {
        match self {
            Participant::Member(member) => member.on_shutdown(cx),
            Participant::Worker(worker) => worker.on_shutdown(cx),
            Participant::Watcher(_) => cx.exit(),
        }
    }

    fn view(&self, view: &mut View) {
        match self {
            Participant::Member(member) => member.view(view),
            Participant::Worker(worker) => worker.view(view),
            Participant::Watcher(watcher) => watcher.view(view),
        }
    }

    fn kind(message: &Message) -> Cow<'static, str> {
        Cow::Borrowed(message.kind())
    }
}

impl Host<Store> for Participant {
    const ASK: fn(RequestOf<Operation>) -> Message = Message::Ask;
    const TELL: fn(ReplyOf<Answer>) -> Message = Message::Tell;
    const FORWARD: fn(NodeId, RequestOf<Operation>) -> Message = Message::Forward;
    const RAFT: fn(Box<squall_raft::Message<Store>>) -> Message = Message::Raft;
    const TIMER: fn(squall_raft::Timer) -> Timer = Timer::Raft;
}

/// etcd's own marks, in addition to the Raft marks.
const MARKS: &[&str] = &[
    "lease-expired",
    "compacted",
    "locked",
    "session-expired",
    "too-late",
    "written",
    "refused",
    "watch-cancelled",
    "leadership-transferred",
];

impl Protocol for Etcd {
    const NAME: &'static str = "etcd";
    const ABOUT: &'static str =
        "etcd 3.6: a store with revisions, transactions, leases and watches, and a lock on top";
    const PAGE: &'static str = include_str!("../page.md");
    const KINDS: &'static [&'static str] = &[ETCD, WORKER, WATCHER];
    const KINDS_OPTIONAL: &'static [&'static str] = &[WORKER, WATCHER];
    const ROLES: &'static [&'static str] =
        &concat_slices::<_, { Raft::ROLES.len() + 2 }>(Raft::ROLES, &["holder", "waiter"]);
    const MARKS: &'static [&'static str] =
        &concat_slices::<_, { Raft::MARKS.len() + MARKS.len() }>(Raft::MARKS, MARKS);
    const CHANCES: &'static [&'static str] = Raft::CHANCES;
    const MEASURES: &'static [Measure] = Raft::MEASURES;
    const CONSISTENCY: Consistency = Consistency::None;
    const ISOLATION: Isolation = Isolation::At(Level::StrictSerializable);
    const LINKS: Links = Links::Stream;
    const CLOSES_CONNECTIONS: bool = true;
    const STOP_TIMEOUT: Option<Span> = Some(Span::secs(30));
    const SHRINKABLE: &'static [&'static str] = &["snapshot_count", "snapshot_catchup_entries"];
    const ENFORCE_RANGES: bool = true;

    type Config = Config;
    type Node = Participant;
    type Model = Clients;

    fn node(config: &Config, boot: Boot) -> Participant {
        match boot.kind() {
            ETCD => Participant::Member(Box::new(Member::new(config, &boot))),
            WORKER => Participant::Worker(Box::new(Worker::new(config, &boot))),
            _ => Participant::Watcher(Box::new(Watcher::new(&boot))),
        }
    }

    fn check_config(config: &Config) -> Result<(), ConfigError> {
        config.validate()
    }

    fn ask(request: Request<Clients>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        (rpc::choose_server(cluster, ETCD, request.number), Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<Clients>> {
        match message {
            Message::Tell(reply) => Some(reply),
            _ => None,
        }
    }

    fn properties(_: &Config) -> Properties<Etcd> {
        monitors::properties()
    }
}
