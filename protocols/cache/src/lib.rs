//! A look-aside cache with leases in front of a store.
#![doc = include_str!("../page.md")]

mod evidence;
mod monitors;
mod server;
mod store;
mod web;

pub use server::Server;
pub use store::Store;
pub use web::Web;

use squall::prelude::*;
use squall::{ProtocolSubject, Subject};
use std::convert::identity;

/// The cache protocol: web servers, a look-aside cache and a backing store.
#[derive(Debug)]
pub struct Cache;

/// Returns the protocol as a type-erased `Subject`, so that its simulation code is compiled in this
/// crate rather than in the caller's.
#[inline(never)]
pub fn subject() -> &'static dyn Subject {
    const { &ProtocolSubject::<Cache>::new() }
}

/// The `[config]` of a cache scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// The time to live of a cached value.
    pub expire: Span,
    /// How long a lease on a key is valid. The paper uses 10 s.
    pub lease: Span,
    /// How long a web server waits before it retries a key that another web server is loading.
    pub wait: Span,
    /// How long the store takes to process a read or a write.
    pub store_time: Span,
    /// How long a web server waits for a response before it resends a request.
    pub resend: Span,
    /// How long a web server works on a client request before it times out.
    pub deadline: Span,
    /// The planted bug to enable.
    pub bug: Bug,
}

/// A planted bug.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// No bug.
    #[default]
    None,
    /// The cache accepts a value without a valid lease, so a stale value can arrive after an
    /// invalidation and remain cached (stale sets, NSDI 2013 §3.2.1).
    SetsWithoutLease,
    /// Every web server that gets a cache miss reads the store (thundering herds, NSDI 2013
    /// §3.2.1).
    EverybodyFills,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            expire: Span::secs(60),
            lease: Span::secs(10),
            wait: Span::millis(10),
            store_time: Span::millis(2),
            resend: Span::millis(200),
            deadline: Span::secs(1),
            bug: Bug::None,
        }
    }
}

/// The id that a web server assigns to a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket {
    /// The number of times the web server had restarted.
    pub boot: u32,
    /// The task's sequence number within that boot.
    pub number: u64,
}

/// A token that permits one web server to fill a key in the cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Lease(pub u64);

impl Lease {
    /// Returns how often the cache had restarted when it granted the lease.
    fn cache_restarts(self) -> u64 {
        self.0 >> 32
    }
}

/// A message of the cache protocol.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Message {
    /// A client request.
    Ask(Request<Kv>),
    /// The response to a client request.
    Tell(Reply<Kv>),
    /// Looks up a key in the cache.
    Get(Ticket, Key),
    /// A cache hit, with the cached value.
    Hit(Ticket, Option<u64>),
    /// A cache miss, with a lease on the key unless another web server holds it.
    Miss(Ticket, Option<Lease>),
    /// Stores a value in the cache under a lease.
    Set(Key, Option<u64>, Lease),
    /// Invalidates a key in the cache.
    Delete(Ticket, Key),
    /// The cache's acknowledgement of a `Delete`.
    Deleted(Ticket),
    /// Reads a key from the store.
    Load(Ticket, Key),
    /// The store's response to a `Load`.
    Loaded(Ticket, Option<u64>),
    /// Writes a value to the store.
    Write(Ticket, Key, u64),
    /// The store's acknowledgement of a `Write`.
    Written(Ticket),
}

/// A timer of a web server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// The task's current request is resent.
    Resend(Ticket),
    /// The task retries a key that another web server was filling.
    Again(Ticket),
    /// The client request's deadline expires.
    Deadline(Ticket),
}

/// A node in a cache scenario.
#[derive(Debug)]
pub enum Member {
    /// A web server, which handles client requests.
    Web(Web),
    /// The cache server.
    Cache(Server),
    /// The backing store.
    Store(Store),
}

impl Node for Member {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        match self {
            Member::Store(store) => cx.part(identity, identity, |cx| store.on_start(cx)),
            Member::Web(_) | Member::Cache(_) => {}
        }
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        match self {
            Member::Web(web) => cx.part(identity, identity, |cx| web.on_message(cx, from, message)),
            Member::Cache(cache) => {
                cx.part(identity, identity, |cx| cache.on_message(cx, from, message));
            }
            Member::Store(store) => {
                cx.part(identity, identity, |cx| store.on_message(cx, from, message));
            }
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        if let Member::Web(web) = self {
            cx.part(identity, identity, |cx| web.on_timer(cx, timer));
        }
    }

    fn view(&self, view: &mut View) {
        match self {
            Member::Web(web) => web.view(view),
            Member::Cache(cache) => cache.view(view),
            Member::Store(store) => store.view(view),
        }
    }
}

impl Protocol for Cache {
    const NAME: &'static str = "cache";
    const ABOUT: &'static str =
        "a look-aside cache with leases in front of a store (Nishtala et al., NSDI 2013)";
    const PAGE: &'static str = include_str!("../page.md");
    const KINDS: &'static [&'static str] = &["web", "cache", "store"];
    const MARKS: &'static [&'static str] = &["waited-for-a-fill", "set-refused", "gave-up"];
    const MEASURES: &'static [Measure] = &[
        Measure {
            name: "gets",
            about: "How often a web server looked up a key in the cache.",
            unit: Unit::Number,
        },
        Measure { name: "hits", about: "How often the cache had the key.", unit: Unit::Number },
        Measure {
            name: "fills",
            about: "How often a web server read the store to fill the cache.",
            unit: Unit::Number,
        },
    ];
    const DERIVED: &'static [DerivedMeasure] = &[
        DerivedMeasure {
            name: "hit-ratio",
            about: "The share of lookups that were cache hits.",
            formula: Formula::Ratio { part: "hits", whole: "gets" },
        },
        DerivedMeasure {
            name: "fill-rate",
            about: "Fills per second.",
            formula: Formula::PerSecond("fills"),
        },
    ];
    const CONSISTENCY: Consistency = Consistency::None;

    type Config = Config;
    type Node = Member;
    type Model = Kv;

    fn node(config: &Config, boot: Boot) -> Member {
        match boot.kind() {
            "web" => Member::Web(Web::new(config, &boot)),
            "cache" => Member::Cache(Server::new(config, &boot)),
            _ => Member::Store(Store::new(config)),
        }
    }

    fn check_config(config: &Config) -> Result<(), ConfigError> {
        if config.resend == Span::ZERO {
            return Err(ConfigError::new("resend", "must be longer than 0s"));
        }
        Ok(())
    }

    fn ask(request: Request<Kv>, cluster: &squall::prelude::Cluster<'_>) -> (NodeId, Message) {
        (cluster.any_of("web"), Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<Kv>> {
        match message {
            Message::Tell(reply) => Some(reply),
            Message::Ask(_)
            | Message::Get(..)
            | Message::Hit(..)
            | Message::Miss(..)
            | Message::Set(..)
            | Message::Delete(..)
            | Message::Deleted(_)
            | Message::Load(..)
            | Message::Loaded(..)
            | Message::Write(..)
            | Message::Written(_) => None,
        }
    }

    fn properties(_: &Config) -> Properties<Cache> {
        monitors::properties()
    }
}
