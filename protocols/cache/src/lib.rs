//! A look-aside cache with leases in front of a store.
#![doc = include_str!("../page.md")]

mod monitors;
mod server;
mod store;
mod web;

pub use server::Server;
pub use store::Store;
pub use web::Web;

use squall::engine::subject::{Of, Subject};
use squall::prelude::*;
use std::convert::identity;

/// Web servers, a cache and a store.
#[derive(Debug)]
pub struct Cache;

/// The protocol without its type: what runs it is compiled here, and not where it is called.
#[inline(never)]
pub fn subject() -> &'static dyn Subject {
    const { &Of::<Cache>::new() }
}

/// The `[config]` of a cache scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// After how long a value expires in the cache.
    pub expire: Span,
    /// How long the lease of a key lasts: 10 s in the paper.
    pub lease: Span,
    /// How long a web server waits before it asks again for a key that another one is loading.
    pub wait: Span,
    /// How long the store takes for a read or a write.
    pub store_time: Span,
    /// After how long a web server repeats a request that was not answered.
    pub resend: Span,
    /// How long a web server tries to answer a client.
    pub deadline: Span,
    /// A planted bug.
    pub bug: Bug,
}

/// A planted bug.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// None.
    #[default]
    None,
    /// The cache accepts a value without a valid lease, so that an old one can arrive after the
    /// invalidation and stay (stale sets, NSDI 2013 §3.2.1).
    SetsWithoutLease,
    /// Every web server that misses a key reads the store (thundering herds, NSDI 2013 §3.2.1).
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

/// The number under which a web server knows what it does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket {
    /// How often it had booted.
    pub boot: u32,
    /// Which of its tasks.
    pub number: u64,
}

/// The right to fill a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Lease(pub u64);

/// A message.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Message {
    /// A client asks.
    Ask(Request<Kv>),
    /// A client is told.
    Tell(Reply<Kv>),
    /// What has the cache for this key?
    Get(Ticket, Key),
    /// A value.
    Hit(Ticket, Option<u64>),
    /// Nothing; the lease of the key, unless another has it.
    Miss(Ticket, Option<Lease>),
    /// A value for the cache.
    Set(Key, Option<u64>, Lease),
    /// A key leaves the cache.
    Delete(Ticket, Key),
    /// It has left.
    Deleted(Ticket),
    /// What has the store for this key?
    Load(Ticket, Key),
    /// That.
    Loaded(Ticket, Option<u64>),
    /// Let the store have this value.
    Write(Ticket, Key, u64),
    /// It has.
    Written(Ticket),
}

/// A timer of a web server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Timer {
    /// Something is sent again.
    Resend(Ticket),
    /// A key is asked for again that another one fills.
    Again(Ticket),
    /// A client has waited long enough.
    Deadline(Ticket),
}

/// A node of one of the kinds.
#[derive(Debug)]
pub enum Member {
    /// Answers clients.
    Web(Web),
    /// The cache.
    Cache(Server),
    /// The store.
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
            Member::Cache(one) => {
                cx.part(identity, identity, |cx| one.on_message(cx, from, message));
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
            about: "How often a web server asked the cache for a key.",
            unit: Unit::Number,
        },
        Measure { name: "hits", about: "How often the cache had the key.", unit: Unit::Number },
        Measure {
            name: "fills",
            about: "How often a web server read the store to fill the cache.",
            unit: Unit::Number,
        },
    ];
    const DERIVED: &'static [Derived] = &[
        Derived {
            name: "hit-ratio",
            about: "The share of requests that the cache could answer.",
            formula: Formula::Ratio { part: "hits", whole: "gets" },
        },
        Derived {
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
            "cache" => Member::Cache(Server::new(config)),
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
