//! Load balancers in front of queueing backends, modelled on Nginx, HAProxy, gRPC and Envoy.
#![doc = include_str!("../page.md")]

mod backend;
mod balancer;
mod breaker;
mod budget;
mod caller;
mod compat;
mod config;
mod discovery;
mod enactor;
mod evidence;
mod health;
mod message;
mod monitors;
mod outliers;
mod pages;
mod policy;
mod registry;
mod rolling_update;
mod stick_table;
mod upstream;

pub use backend::Backend;
pub use balancer::Balancer;
pub use config::{
    Backends, Breaker, Budget, Bug, Checks, Config, Discovery, Failure, Hedge, Outliers, Policy,
    Retry, Source, Stick, Update,
};
pub use enactor::Enactor;
pub use message::{Attempt, AttemptOutcome, Job, Message, Plan, RegistryMessage, Ticket, Timer};
pub use pages::{PageAnswer, PageOp, Pages};
pub use registry::Registry;

#[doc(hidden)]
pub use crate::compat::root::*;

use squall::engine::scenario::Roster;
use squall::prelude::*;
use squall::{ProtocolSubject, Subject};
use std::convert::identity;

const BALANCER: &str = "balancer";
const GATEWAY: &str = "gateway";
const BACKEND: &str = "backend";
const REGISTRY: &str = "registry";
const ENACTOR: &str = "enactor";

/// The load balancing protocol: balancers, optional gateways, and backends.
#[derive(Debug)]
pub struct Balancing;

/// Returns the protocol as a type-erased `Subject`, so that its simulation code is compiled in this
/// crate rather than in the caller's.
#[inline(never)]
pub fn subject() -> &'static dyn Subject {
    const { &ProtocolSubject::<Balancing>::new() }
}

/// A node in a balancing scenario.
#[derive(Debug)]
pub enum Member {
    /// A balancer or gateway, which routes requests to the next tier.
    Balancer(Box<Balancer>),
    /// A backend, which processes requests.
    Backend(Box<Backend>),
    /// A service registry, which tracks the available backends.
    Registry(Box<Registry>),
    /// An enactor, which activates a registry's plans.
    Enactor(Enactor),
}

impl Node for Member {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        match self {
            Member::Balancer(node) => cx.part(identity, identity, |cx| node.on_start(cx)),
            Member::Backend(node) => cx.part(identity, identity, |cx| node.on_start(cx)),
            Member::Registry(node) => cx.part(identity, identity, |cx| node.on_start(cx)),
            Member::Enactor(node) => cx.part(identity, identity, |cx| node.on_start(cx)),
        }
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        match self {
            Member::Balancer(node) => {
                cx.part(identity, identity, |cx| node.on_message(cx, from, message));
            }
            Member::Backend(node) => {
                cx.part(identity, identity, |cx| node.on_message(cx, from, message));
            }
            Member::Registry(node) => {
                cx.part(identity, identity, |cx| node.on_message(cx, from, message));
            }
            Member::Enactor(node) => {
                cx.part(identity, identity, |cx| node.on_message(cx, from, message));
            }
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        match self {
            Member::Balancer(node) => cx.part(identity, identity, |cx| node.on_timer(cx, timer)),
            Member::Backend(node) => cx.part(identity, identity, |cx| node.on_timer(cx, timer)),
            Member::Registry(node) => cx.part(identity, identity, |cx| node.on_timer(cx, timer)),
            Member::Enactor(node) => cx.part(identity, identity, |cx| node.on_timer(cx, timer)),
        }
    }

    fn view(&self, view: &mut View) {
        match self {
            Member::Balancer(node) => node.view(view),
            Member::Backend(node) => node.view(view),
            Member::Registry(node) => node.view(view),
            Member::Enactor(node) => node.view(view),
        }
    }
}

const fn counter_measure(name: &'static str, about: &'static str) -> Measure {
    Measure { name, about, unit: Unit::Number }
}

impl Protocol for Balancing {
    const NAME: &'static str = "balancing";
    const ABOUT: &'static str = "load balancers in front of backends, as in Nginx, HAProxy, gRPC \
                                 and Envoy: policies, checks, retries, breakers, discovery";
    const PAGE: &'static str = include_str!("../page.md");
    const KINDS: &'static [&'static str] = &[BALANCER, GATEWAY, BACKEND, REGISTRY, ENACTOR];
    const KINDS_OPTIONAL: &'static [&'static str] = &[GATEWAY, REGISTRY, ENACTOR];
    const MARKS: &'static [&'static str] = &[
        "nobody-left",
        "breaker-opened",
        "deadline-passed",
        "backend-up",
        "backend-down",
        "backend-stops",
        "backend-ready",
        "backend-expired",
        "list-changed",
    ];
    const MEASURES: &'static [Measure] = &[
        counter_measure(
            "requests",
            "Requests that arrived at balancers or were forwarded to gateways.",
        ),
        counter_measure("attempts", "Requests that were sent to backends, including retries."),
        counter_measure("retries", "Attempts beyond the first of each request, hedges included."),
        counter_measure(
            "errors",
            "Attempts that failed: with an error, refused as too busy, or too late.",
        ),
        counter_measure("refused", "How often no backend was available for a request."),
        counter_measure(
            "queue-timeouts",
            "Requests that waited in a balancer for longer than `queue_timeout`.",
        ),
        counter_measure("state-changes", "How often health checks marked a backend up or down."),
        counter_measure("ejections", "Backends that were ejected as outliers."),
        counter_measure("served", "Requests that backends completed."),
        counter_measure(
            "refused-busy",
            "Requests that backends refused because their queue was full.",
        ),
        counter_measure(
            "dropped-late",
            "Requests that backends dropped because their deadline had passed.",
        ),
        counter_measure(
            "queue-length",
            "How many requests waited at a backend when another arrived.",
        ),
        Measure {
            name: "waited",
            about: "How long requests waited at their backend for a worker.",
            unit: Unit::Span,
        },
    ];
    const DERIVED: &'static [DerivedMeasure] = &[
        DerivedMeasure {
            name: "retry-ratio",
            about: "Attempts of balancers beyond the first, as a share of the requests.",
            formula: Formula::Ratio { part: "retries", whole: "requests" },
        },
        DerivedMeasure {
            name: "error-ratio",
            about: "Attempts that failed, as a share of all attempts.",
            formula: Formula::Ratio { part: "errors", whole: "attempts" },
        },
    ];
    const SAMPLED: &'static [&'static str] = &["queue-length"];
    const ENFORCE_RANGES: bool = true;

    type Config = Config;
    type Node = Member;
    type Model = Pages;

    fn node(config: &Config, boot: Boot) -> Member {
        match boot.kind() {
            BALANCER | GATEWAY => Member::Balancer(Box::new(Balancer::new(config, &boot))),
            REGISTRY => Member::Registry(Box::new(Registry::new(config, &boot))),
            ENACTOR => Member::Enactor(Enactor::new(config)),
            _ => Member::Backend(Box::new(Backend::new(config, &boot))),
        }
    }

    fn check_config(config: &Config) -> Result<(), ConfigError> {
        config.validate()
    }

    fn check_cluster(config: &Config, cluster: &Roster) -> Result<(), ConfigError> {
        let count = |kind| cluster.members_of(kind).map_or(0, |members| members.len());
        // Balancers apply `weights` and `drain` to gateways, and gateways to backends.
        let upstreams = count(BACKEND).max(count(GATEWAY));
        if config.weights.len() > upstreams {
            let message =
                format!("there are {} weights for {upstreams} backends", config.weights.len());
            return Err(ConfigError::new("weights", message));
        }
        if config.discovery.is_some() && count(REGISTRY) == 0 {
            return Err(ConfigError::new(
                "discovery",
                "`discovery` needs a `registry` in `cluster.nodes`",
            ));
        }
        let last = config.drain.iter().copied().max().unwrap_or(0);
        ConfigError::at_most("drain", last, upstreams, "the number of backends")
    }

    fn ask(request: Request<Pages>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        (cluster.any_of(BALANCER), Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<Pages>> {
        match message {
            Message::Tell(reply) => Some(reply),
            Message::Ask(_)
            | Message::Job(..)
            | Message::Ended(..)
            | Message::Cancel(..)
            | Message::Probe(_)
            | Message::Alive(_)
            | Message::Registry(_) => None,
        }
    }

    fn properties(_: &Config) -> Properties<Balancing> {
        monitors::properties()
    }
}
