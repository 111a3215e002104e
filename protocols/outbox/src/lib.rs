//! A transactional outbox for payments between banks. Each payment is debited and credited exactly
//! once.
#![doc = include_str!("../page.md")]

mod bank;
mod config;
mod monitors;

pub use bank::{Bank, Message, Payment, Timer};
pub use config::{Bug, Config};

use squall::prelude::*;
use squall::{ProtocolSubject, Subject};
use squall_shared::accounts::{Accounts, Transfer, account_owner};
use squall_shared::requests::{check_retry, home_node};

/// The transactional outbox protocol.
#[derive(Debug)]
pub struct Outbox;

/// Returns the type-erased protocol. Never inlined, so the simulator is monomorphised in this crate
/// instead of in each caller.
#[inline(never)]
pub fn subject() -> &'static dyn Subject {
    const { &ProtocolSubject::<Outbox>::new() }
}

impl Protocol for Outbox {
    const NAME: &'static str = "outbox";
    const ABOUT: &'static str = "transactional outbox with idempotent consumers: payments \
         between banks, each debited and credited exactly once";
    const PAGE: &'static str = include_str!("../page.md");
    const KINDS: &'static [&'static str] = &["bank"];
    const ROLES: &'static [&'static str] = &["idle", "sending"];
    const MARKS: &'static [&'static str] = &["paid", "refused", "sent-again", "heard-again"];
    const MEASURES: &'static [Measure] = &[
        Measure {
            name: "under-way",
            about: "How long a payment took until it was acknowledged.",
            unit: Unit::Span,
        },
        Measure {
            name: "deliveries",
            about: "How often payments were sent, repetitions included.",
            unit: Unit::Number,
        },
    ];
    const CONSISTENCY: Consistency = Consistency::None;

    type Config = Config;
    type Node = Bank;
    type Model = Accounts;

    fn node(config: &Config, boot: Boot) -> Bank {
        Bank::new(config, &boot)
    }

    fn check_config(config: &Config) -> Result<(), ConfigError> {
        check_retry(config.retry)
    }

    /// Routes a transfer to the bank that owns the source account, and an audit to the client's
    /// home bank.
    fn ask(request: Request<Accounts>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        let to = match Transfer::from_operation(request.operation()) {
            Some(transfer) => account_owner(cluster.members("bank"), transfer.from),
            None => home_node(&request, cluster, "bank"),
        };
        (to, Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<Accounts>> {
        match message {
            Message::Tell(reply) => Some(reply),
            Message::Ask(_)
            | Message::Pay(_)
            | Message::Paid(_)
            | Message::Look(_)
            | Message::Seen(..) => None,
        }
    }

    fn properties(_: &Config) -> Properties<Outbox> {
        monitors::properties()
    }
}
