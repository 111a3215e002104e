//! Relay: proxies that forward requests to backends in round-robin order.
#![doc = include_str!("../page.md")]

mod backend;
mod compat;
mod echo;
mod monitors;
mod proxy;

pub use backend::{Backend, Job};
pub use echo::{Echo, Heard, Say};
pub use proxy::{Proxy, Ticket};

#[doc(hidden)]
pub use crate::compat::root::*;

use squall::engine::scenario::Roster;
use squall::prelude::*;
use squall::{ProtocolSubject, Subject};
use std::convert::identity;
use std::num::NonZeroU32;

/// The relay protocol: clients send requests to a proxy, which forwards them to backends.
#[derive(Debug)]
pub struct Relay;

/// Returns the type-erased protocol, so that the generic simulator code is compiled in this crate
/// rather than in the caller's.
#[inline(never)]
pub fn subject() -> &'static dyn Subject {
    const { &ProtocolSubject::<Relay>::new() }
}

/// The `[config]` section of a relay scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// Time that a backend takes to process one request.
    pub work: Span,
    /// Makes one backend slower than the others.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slow: Option<SlowBackend>,
    /// How long a proxy waits for a backend before it reports an unknown outcome to the client.
    pub patience: Span,
    /// The planted bug to enable, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bug: Option<Bug>,
}

/// A backend that is slower than the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SlowBackend {
    /// The number of the slow backend, from 1 to the number of backends.
    #[schemars(range(max = 1_000_000))]
    pub backend: NonZeroU32,
    /// The factor by which the backend's processing time is multiplied.
    #[schemars(range(max = 1_000_000))]
    pub factor: NonZeroU32,
}

/// A bug that can be planted in the proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// A proxy sends each response to the client that has waited longest.
    AnswersInOrder,
    /// A proxy leaves a completed request pending and responds again when the `patience` timeout
    /// expires.
    AnswersTwice,
}

impl Default for Config {
    fn default() -> Config {
        Config { work: Span::millis(1), slow: None, patience: Span::millis(500), bug: None }
    }
}

/// A message between clients, proxies and backends.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Message {
    /// A client's request to a proxy.
    Ask(Request<Echo>),
    /// A proxy's reply to a client.
    Tell(Reply<Echo>),
    /// A job sent to a backend, or the job's result.
    Job(Job),
}

/// A relay node: either a proxy or a backend.
#[derive(Debug)]
pub enum Member {
    /// A proxy, which forwards requests to backends.
    Proxy(Proxy),
    /// A backend, which processes requests.
    Backend(Backend),
}

impl Node for Member {
    type Message = Message;
    type Timer = Ticket;

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        match (self, message) {
            (Member::Proxy(proxy), message) => {
                cx.part(identity, identity, |cx| proxy.on_message(cx, from, message));
            }
            (Member::Backend(backend), Message::Job(job)) => {
                cx.part(Message::Job, no_timer, |cx| backend.on_message(cx, from, job));
            }
            (Member::Backend(_), Message::Ask(_) | Message::Tell(_)) => {}
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, ticket: Ticket) {
        match self {
            Member::Proxy(proxy) => cx.part(identity, identity, |cx| proxy.on_timer(cx, ticket)),
            Member::Backend(_) => {}
        }
    }

    fn view(&self, view: &mut View) {
        match self {
            Member::Proxy(proxy) => proxy.view(view),
            Member::Backend(backend) => backend.view(view),
        }
    }
}

fn no_timer(never: Never) -> Ticket {
    match never {}
}

impl Protocol for Relay {
    const NAME: &'static str = "relay";
    const ABOUT: &'static str =
        "a proxy that forwards requests to backends round-robin and relays the responses";
    const PAGE: &'static str = include_str!("../page.md");
    const KINDS: &'static [&'static str] = &["proxy", "backend"];
    const MARKS: &'static [&'static str] = &["gave-up"];
    const MEASURES: &'static [Measure] = &[
        Measure {
            name: "outstanding",
            about: "How many requests were outstanding at a backend when it was sent another.",
            unit: Unit::Number,
        },
        Measure {
            name: "spread",
            about: "How many more requests the busiest backend had than the least busy one.",
            unit: Unit::Number,
        },
    ];
    const SAMPLED: &'static [&'static str] = &["outstanding", "spread"];
    const ENFORCE_RANGES: bool = true;

    type Config = Config;
    type Node = Member;
    type Model = Echo;

    fn node(config: &Config, boot: Boot) -> Member {
        match boot.kind() {
            "proxy" => Member::Proxy(Proxy::new(config, &boot)),
            _ => Member::Backend(Backend::new(config, &boot)),
        }
    }

    fn check_cluster(config: &Config, cluster: &Roster) -> Result<(), ConfigError> {
        let Some(slow) = config.slow else { return Ok(()) };
        let backends = cluster.members_of("backend").map_or(0, |members| members.len());
        ConfigError::at_most("slow.backend", slow.backend.get(), backends, "the number of backends")
    }

    fn ask(request: Request<Echo>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        (cluster.any_of("proxy"), Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<Echo>> {
        match message {
            Message::Tell(reply) => Some(reply),
            Message::Ask(_) | Message::Job(_) => None,
        }
    }

    fn properties(_: &Config) -> Properties<Relay> {
        monitors::properties()
    }
}
