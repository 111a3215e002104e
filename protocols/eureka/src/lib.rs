//! Eureka: a service registry that prefers keeping stale instances to evicting live ones.
#![doc = include_str!("../page.md")]

mod compat;
mod config;
mod consumer;
mod evidence;
mod failover;
mod instance;
mod message;
mod monitors;
mod registry;

pub use config::{Bug, Config};
pub use consumer::Consumer;
pub use instance::Instance;
pub use message::{Dirty, Event, Message};
pub use registry::Registry;

use squall::prelude::*;
use squall::{ProtocolSubject, Subject};

/// Node kind of the registries.
const REGISTRY: &str = "registry";
/// Node kind of the service instances.
const INSTANCE: &str = "instance";
/// Node kind of the consumers, which call the instances.
const CONSUMER: &str = "consumer";

/// The Eureka protocol.
#[derive(Debug)]
pub struct Eureka;

/// Returns the type-erased protocol, so that the simulator's generic code is compiled in this crate
/// instead of the caller's.
#[inline(never)]
pub fn subject() -> &'static dyn Subject {
    const { &ProtocolSubject::<Eureka>::new() }
}

/// A Eureka node: a registry, an instance or a consumer.
#[derive(Debug)]
pub enum Participant {
    /// A registry, which tracks the instances.
    Registry(Box<Registry>),
    /// A service instance.
    Instance(Box<Instance>),
    /// A consumer, which calls the instances.
    Consumer(Box<Consumer>),
}

/// The timers of a Eureka node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Timer {
    /// A registry starts a new one-minute window for counting renewals.
    Minute,
    /// A registry checks for expired leases.
    Evict,
    /// A registry refreshes its response cache.
    Refresh,
    /// A registry updates the number of instances that it expects renewals from.
    Recount,
    /// A registry retries copying the instance list from a peer.
    Copy,
    /// An instance registers with a registry, or its registration times out.
    Register,
    /// An instance renews its lease, or its renewal times out.
    Renew,
    /// An instance stops for a redeployment, or its cancellation times out.
    Stop,
    /// A redeployed instance starts again.
    Start,
    /// A consumer fetches the instance list, or its fetch times out.
    Fetch,
    /// A consumer calls an instance.
    Call,
}

impl Node for Participant {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        match self {
            Participant::Registry(registry) => registry.on_start(cx),
            Participant::Instance(instance) => instance.on_start(cx),
            Participant::Consumer(consumer) => consumer.on_start(cx),
        }
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        match self {
            Participant::Registry(registry) => registry.on_message(cx, from, message),
            Participant::Instance(instance) => instance.on_message(cx, from, message),
            Participant::Consumer(consumer) => consumer.on_message(cx, from, message),
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        match self {
            Participant::Registry(registry) => registry.on_timer(cx, timer),
            Participant::Instance(instance) => instance.on_timer(cx, timer),
            Participant::Consumer(consumer) => consumer.on_timer(cx, timer),
        }
    }

    fn on_session(&mut self, cx: &mut Context<'_, Self>, peer: NodeId, session: Session) {
        if session == Session::Up {
            return;
        }
        match self {
            Participant::Registry(_) => {}
            Participant::Instance(instance) => instance.on_disconnect(cx, peer),
            Participant::Consumer(consumer) => consumer.on_disconnect(cx, peer),
        }
    }

    fn on_shutdown(&mut self, cx: &mut Context<'_, Self>) {
        match self {
            Participant::Instance(instance) => instance.on_shutdown(cx),
            Participant::Registry(_) | Participant::Consumer(_) => cx.exit(),
        }
    }

    fn view(&self, view: &mut View) {
        match self {
            Participant::Registry(registry) => registry.view(view),
            Participant::Instance(instance) => instance.view(view),
            Participant::Consumer(consumer) => consumer.view(view),
        }
    }
}

impl Protocol for Eureka {
    const NAME: &'static str = "eureka";
    const ABOUT: &'static str =
        "Eureka: registries with peer-to-peer replication, leases and self-preservation mode";
    const PAGE: &'static str = include_str!("../page.md");
    const KINDS: &'static [&'static str] = &[REGISTRY, INSTANCE, CONSUMER];
    const KINDS_OPTIONAL: &'static [&'static str] = &[CONSUMER];
    const ROLES: &'static [&'static str] = &["up", "away"];
    const MARKS: &'static [&'static str] = &["cancelled", "evicted", "self-preservation"];
    const MEASURES: &'static [Measure] = &[
        Measure {
            name: "calls",
            about: "Number of calls from consumers to instances.",
            unit: Unit::Number,
        },
        Measure {
            name: "failed-calls",
            about: "Number of calls that found the consumer's list empty, or had no response \
                 before the next call.",
            unit: Unit::Number,
        },
    ];
    const LINKS: Links = Links::Stream;
    const CLOSES_CONNECTIONS: bool = true;
    const STOP_TIMEOUT: Option<Span> = Some(Span::secs(30));

    type Config = Config;
    type Node = Participant;
    type Model = NoClients;

    fn node(config: &Config, boot: Boot) -> Participant {
        match boot.kind() {
            REGISTRY => Participant::Registry(Box::new(Registry::new(config))),
            INSTANCE => Participant::Instance(Box::new(Instance::new(config, &boot))),
            _ => Participant::Consumer(Box::new(Consumer::new(config, &boot))),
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

    fn properties(_: &Config) -> Properties<Eureka> {
        monitors::properties()
    }
}
