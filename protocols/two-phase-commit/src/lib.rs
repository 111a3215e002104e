//! Two-phase commit: transactions over accounts that are spread across several resource managers.
#![doc = include_str!("../page.md")]

mod compat;
mod config;
mod coordinator;
mod locks;
mod manager;
mod message;
mod monitors;
mod recovery;
mod termination;
mod timeline;

pub use config::{Bug, CommitMode, Config};
pub use coordinator::Coordinator;
pub use locks::{Age, Mode};
pub use manager::Manager;
pub use message::{Message, Stamp, TxnId, Vote};
pub use termination::{AcceptedProposal, Ballot};

#[doc(hidden)]
pub use crate::compat::root::*;

use squall::prelude::*;
use squall::{ProtocolSubject, Subject};
use squall_shared::accounts::Accounts;
use squall_shared::requests::home_node;

/// The two-phase commit protocol.
#[derive(Debug)]
pub struct TwoPhaseCommit;

/// Returns the type-erased protocol, so that the generic simulator code is compiled in this crate
/// rather than in the caller's.
#[inline(never)]
pub fn subject() -> &'static dyn Subject {
    const { &ProtocolSubject::<TwoPhaseCommit>::new() }
}

/// A two-phase commit node: either a coordinator or a resource manager.
#[derive(Debug)]
pub enum Member {
    /// A coordinator, which runs transactions and decides their outcomes.
    Coordinator(Coordinator),
    /// A resource manager, which stores accounts.
    Manager(Manager),
}

/// The timers of coordinators and managers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Timer {
    /// A coordinator's timeout for execution results or votes.
    Answers(TxnId),
    /// A coordinator's timeout for acknowledgements of a commit.
    Acknowledgements(TxnId),
    /// A coordinator's backoff before it retries a transaction.
    Again(u32),
    /// A manager's timeout for a message from the coordinator before the manager has voted.
    Work(TxnId),
    /// A manager's timeout for the decision after the manager has voted yes.
    Decision(TxnId),
}

impl Node for Member {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        match self {
            Member::Coordinator(node) => node.on_start(cx),
            Member::Manager(node) => node.on_start(cx),
        }
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        match self {
            Member::Coordinator(node) => node.on_message(cx, from, message),
            Member::Manager(node) => node.on_message(cx, from, message),
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        match self {
            Member::Coordinator(node) => node.on_timer(cx, timer),
            Member::Manager(node) => node.on_timer(cx, timer),
        }
    }

    fn view(&self, view: &mut View) {
        match self {
            Member::Coordinator(node) => node.view(view),
            Member::Manager(node) => node.view(view),
        }
    }
}

impl Protocol for TwoPhaseCommit {
    const NAME: &'static str = "two-phase-commit";
    const ABOUT: &'static str = "two-phase commit (presumed abort, cooperative termination) over \
                                 strict two-phase locks: transfers between the accounts of \
                                 several managers";
    const PAGE: &'static str = include_str!("../page.md");
    const KINDS: &'static [&'static str] = &["coordinator", "manager"];
    const ROLES: &'static [&'static str] =
        &["idle", "collecting", "deciding", "working", "in-doubt"];
    const MARKS: &'static [&'static str] = &[
        "committed",
        "aborted",
        "gave-way",
        "asked",
        "learned-from-peer",
        "refused-for-peer",
        "decision-recovered",
        "doubt-recovered",
        "transfer-repeated",
        "ended-by-majority",
    ];
    const CHANCES: &'static [&'static str] = &["vote-no"];
    const MEASURES: &'static [Measure] = &[
        Measure {
            name: "in-doubt",
            about: "How long a manager that voted yes waited for the decision.",
            unit: Unit::Span,
        },
        Measure {
            name: "attempts",
            about: "How many attempts a transaction needed to commit.",
            unit: Unit::Number,
        },
        Measure {
            name: "commit-latency",
            about: "How long a transaction took to commit, from the arrival of its request.",
            unit: Unit::Span,
        },
    ];
    const CONSISTENCY: Consistency = Consistency::None;
    const ISOLATION: Isolation = Isolation::At(Level::Serializable);
    const SAMPLED: &'static [&'static str] = &["attempts"];
    const ENFORCE_RANGES: bool = true;

    type Config = Config;
    type Node = Member;
    type Model = Accounts;

    fn node(config: &Config, boot: Boot) -> Member {
        match boot.kind() {
            "coordinator" => Member::Coordinator(Coordinator::new(config, &boot)),
            _ => Member::Manager(Manager::new(config, &boot)),
        }
    }

    fn check_config(config: &Config) -> Result<(), ConfigError> {
        config.check()
    }

    fn ask(request: Request<Accounts>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        (home_node(&request, cluster, "coordinator"), Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<Accounts>> {
        match message {
            Message::Tell(reply) => Some(reply),
            Message::Ask(_)
            | Message::Execute { .. }
            | Message::Executed { .. }
            | Message::GaveWay { .. }
            | Message::Repeated { .. }
            | Message::Prepare { .. }
            | Message::Voted { .. }
            | Message::Commit(_)
            | Message::Abort(_)
            | Message::Acknowledge(_)
            | Message::Inquire(_)
            | Message::Gather(..)
            | Message::Gathered(..)
            | Message::Propose(..)
            | Message::Accepted(..) => None,
        }
    }

    fn properties(_: &Config) -> Properties<TwoPhaseCommit> {
        monitors::properties()
    }
}
