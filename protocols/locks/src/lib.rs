//! Distributed locks with expiry: leases with and without fencing tokens, and Redlock.
#![doc = include_str!("../page.md")]

mod config;
mod evidence;
mod monitors;
mod resource;
mod store;
mod worker;

pub use config::{Algorithm, Config, Expiry, Persistence};
pub use resource::Resource;
pub use store::Store;
pub use worker::Worker;

use squall::prelude::*;
use squall::{ProtocolSubject, Subject};
use std::convert::identity;

/// Node kind of the lock servers.
const STORE: &str = "store";
/// Node kind of the workers that compete for the lock.
const WORKER: &str = "worker";
/// Node kind of the resource that the lock protects.
const RESOURCE: &str = "resource";

/// The protocol for distributed locks with expiry.
#[derive(Debug)]
pub struct Locks;

/// Returns the type-erased protocol. Never inlined, so the simulator is monomorphised in this crate
/// instead of in each caller.
#[inline(never)]
pub fn subject() -> &'static dyn Subject {
    const { &ProtocolSubject::<Locks>::new() }
}

/// Messages exchanged between stores, workers and the resource.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Message {
    /// A worker requests the lock, with a unique attempt id and a time to live.
    Acquire(Value, Span),
    /// The store grants the lock, with a fencing token greater than all earlier tokens.
    Granted(Value, Token),
    /// The store refuses the request because the lock is already held.
    Refused(Value),
    /// A worker releases the lock.
    Release(Value),
    /// A worker requests the current version of the resource.
    Read(Value, Option<Token>),
    /// The resource responds to a read with its current version.
    Contents(Value, Version),
    /// A worker writes an update that is based on the given version.
    Write(Value, Option<Token>, Version),
    /// The resource reports whether it accepted a write. A fenced read also gets this response.
    Written(Value, bool),
}

/// A random value that identifies one attempt to acquire the lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Value(pub u64);

/// A fencing token.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Token(pub u64);

/// A version of the resource.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Version(pub u64);

/// A node in a locks scenario.
#[derive(Debug)]
pub enum Member {
    /// A lock server, which grants the lock.
    Store(Store),
    /// A worker, which competes for the lock.
    Worker(Worker),
    /// The resource that the lock protects.
    Resource(Resource),
}

/// A worker's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Timer {
    /// The worker starts a new attempt to acquire the lock.
    Try,
    /// The worker has timed out waiting for the stores or the resource.
    Patience,
}

/// Dispatches a handler call to the node inside a `Member`.
macro_rules! any {
    ($member:expr, $cx:expr, $handler:ident $(, $argument:expr)*) => {
        match $member {
            Member::Store(node) => {
                $cx.part(identity, identity, |cx| node.$handler(cx $(, $argument)*));
            }
            Member::Worker(node) => {
                $cx.part(identity, identity, |cx| node.$handler(cx $(, $argument)*));
            }
            Member::Resource(node) => {
                $cx.part(identity, identity, |cx| node.$handler(cx $(, $argument)*));
            }
        }
    };
}

impl Node for Member {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        any!(self, cx, on_start);
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        any!(self, cx, on_message, from, message);
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        any!(self, cx, on_timer, timer);
    }

    fn view(&self, view: &mut View) {
        match self {
            Member::Store(store) => store.view(view),
            Member::Worker(worker) => worker.view(view),
            Member::Resource(resource) => resource.view(view),
        }
    }
}

impl Protocol for Locks {
    const NAME: &'static str = "locks";
    const ABOUT: &'static str =
        "locks that expire: a lease with and without fencing tokens, and Redlock";
    const PAGE: &'static str = include_str!("../page.md");
    const KINDS: &'static [&'static str] = &[STORE, WORKER, RESOURCE];
    const ROLES: &'static [&'static str] = &["holder"];
    const MARKS: &'static [&'static str] =
        &["acquired", "not-acquired", "expired", "too-late", "fenced", "written"];
    const MEASURES: &'static [Measure] = &[
        Measure {
            name: "held-for",
            about: "How long a worker had held the lock when its write completed.",
            unit: Unit::Span,
        },
        Measure {
            name: "fenced-writes",
            about: "How many requests the resource refused because it had seen a later token.",
            unit: Unit::Number,
        },
    ];
    const LINKS: Links = Links::Stream;

    type Config = Config;
    type Node = Member;
    type Model = NoClients;

    fn node(config: &Config, boot: Boot) -> Member {
        match boot.kind() {
            STORE => Member::Store(Store::new(config)),
            WORKER => Member::Worker(Worker::new(config)),
            _ => Member::Resource(Resource::new(config)),
        }
    }

    fn check_config(config: &Config) -> Result<(), ConfigError> {
        config.validate()
    }

    fn ask(request: Request<NoClients>, _: &Cluster<'_>) -> (NodeId, Message) {
        match *request.operation() {}
    }

    fn answer(_: Message) -> Option<Reply<NoClients>> {
        None
    }

    fn properties(_: &Config) -> Properties<Locks> {
        monitors::properties()
    }
}
