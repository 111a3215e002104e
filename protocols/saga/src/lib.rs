//! Sagas: each transfer runs as separate steps at two services, with compensation instead of
//! isolation.
#![doc = include_str!("../page.md")]

mod config;
mod message;
mod monitors;
mod orchestrator;
mod service;
mod timeline;

pub use config::{Bug, Config};
pub use message::{Deed, Message, Step};
pub use orchestrator::Orchestrator;
pub use service::Service;

use squall::prelude::*;
use squall::{ProtocolSubject, Subject};
use squall_shared::accounts::{Accounts, AuditId};
use squall_shared::requests::{check_retry, home_node};

/// The saga protocol (Garcia-Molina and Salem 1987).
#[derive(Debug)]
pub struct Saga;

/// Returns the type-erased protocol, so that the generic simulator code is compiled in this crate
/// rather than in the caller's.
#[inline(never)]
pub fn subject() -> &'static dyn Subject {
    const { &ProtocolSubject::<Saga>::new() }
}

/// A saga node: either an orchestrator or a service.
#[derive(Debug)]
pub enum Member {
    /// An orchestrator, which drives sagas to completion.
    Orchestrator(Orchestrator),
    /// A service, which executes and compensates saga steps.
    Service(Service),
}

/// An orchestrator's retry timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Timer {
    /// Timeout for the response to the current step of the saga with this id.
    Answer(u64),
    /// Timeout for the services' responses to an audit.
    Audit(AuditId),
}

impl Node for Member {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        match self {
            Member::Orchestrator(node) => node.on_start(cx),
            Member::Service(node) => node.on_start(cx),
        }
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        match self {
            Member::Orchestrator(node) => node.on_message(cx, from, message),
            Member::Service(node) => node.on_message(cx, from, message),
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        match self {
            Member::Orchestrator(node) => node.on_timer(cx, timer),
            Member::Service(_) => {}
        }
    }

    fn view(&self, view: &mut View) {
        match self {
            Member::Orchestrator(node) => node.view(view),
            Member::Service(node) => node.view(view),
        }
    }
}

impl Protocol for Saga {
    const NAME: &'static str = "saga";
    const ABOUT: &'static str = "sagas (Garcia-Molina and Salem 1987): transfers as steps at two \
                                 services, with compensation instead of isolation";
    const PAGE: &'static str = include_str!("../page.md");
    const KINDS: &'static [&'static str] = &["orchestrator", "service"];
    const ROLES: &'static [&'static str] = &["idle", "forward", "backward"];
    const MARKS: &'static [&'static str] = &[
        "completed",
        "compensated",
        "refused",
        "timed-out",
        "saga-recovered",
        "compensation-first",
        "step-barred",
        "repeated",
    ];
    const MEASURES: &'static [Measure] = &[Measure {
        name: "saga-time",
        about: "How long a saga took to complete or roll back.",
        unit: Unit::Span,
    }];
    const CONSISTENCY: Consistency = Consistency::None;
    const ENFORCE_RANGES: bool = true;

    type Config = Config;
    type Node = Member;
    type Model = Accounts;

    fn node(config: &Config, boot: Boot) -> Member {
        match boot.kind() {
            "orchestrator" => Member::Orchestrator(Orchestrator::new(config, &boot)),
            _ => Member::Service(Service::new(config, &boot)),
        }
    }

    fn check_config(config: &Config) -> Result<(), ConfigError> {
        check_retry(config.retry)
    }

    fn ask(request: Request<Accounts>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        (home_node(&request, cluster, "orchestrator"), Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<Accounts>> {
        match message {
            Message::Tell(reply) => Some(reply),
            Message::Ask(_)
            | Message::Do(..)
            | Message::Done(..)
            | Message::Undo(..)
            | Message::Undone(..)
            | Message::Look(_)
            | Message::Seen(..) => None,
        }
    }

    fn properties(_: &Config) -> Properties<Saga> {
        monitors::properties()
    }
}
