//! Percolator, which builds snapshot-isolated transactions on top of single-row atomic operations.
#![doc = include_str!("../page.md")]

mod compat;
mod config;
mod message;
mod monitors;
mod oracle;
mod resolution;
mod store;
mod worker;

pub use config::{Bug, CommitMode, Config};
pub use message::{Claim, Message, PrewriteResult, Timestamp, TransactionStatus};
pub use oracle::Oracle;
pub use store::Store;
pub use worker::Worker;

#[doc(hidden)]
pub use crate::compat::root::*;

use squall::models::{Key, ListAppend, TransactOp, TransactStep};
use squall::prelude::*;
use squall::{ProtocolSubject, Subject};
use squall_shared::requests::{check_retry, home_node};

/// Amount added to every key number on each key rotation.
const KEY_STRIDE: u32 = 1000;

/// The Percolator protocol.
#[derive(Debug)]
pub struct Percolator;

/// Returns the type-erased protocol. Never inlined, so the simulator is monomorphised in this crate
/// instead of in each caller.
#[inline(never)]
pub fn subject() -> &'static dyn Subject {
    const { &ProtocolSubject::<Percolator>::new() }
}

/// A node in a Percolator cluster.
#[derive(Debug)]
pub enum Member {
    /// The timestamp oracle.
    Oracle(Oracle),
    /// A store, which holds a subset of the rows.
    Store(Store),
    /// A worker, which runs transactions for clients.
    Worker(Worker),
}

/// The timers of workers and stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Timer {
    /// A worker resends the outstanding requests of the given transaction.
    Retry(u64),
    /// A store resends its timestamp request to the oracle.
    LearnTime,
}

/// Returns the store that holds `key`.
fn store_for_key(cx: &Context<'_, Member>, key: Key) -> NodeId {
    let stores = cx.members("store");
    stores[key.0 as usize % stores.len()]
}

impl Node for Member {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        match self {
            Member::Oracle(oracle) => oracle.on_start(cx),
            Member::Store(store) => store.on_start(cx),
            Member::Worker(_) => {}
        }
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        match self {
            Member::Oracle(oracle) => oracle.on_message(cx, from, &message),
            Member::Store(store) => store.on_message(cx, from, message),
            Member::Worker(worker) => worker.on_message(cx, from, message),
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        match (self, timer) {
            (Member::Worker(worker), Timer::Retry(txn_id)) => worker.on_retry_timeout(cx, txn_id),
            (Member::Store(store), Timer::LearnTime) => store.request_read_bound(cx),
            (Member::Oracle(_) | Member::Store(_), Timer::Retry(_))
            | (Member::Oracle(_) | Member::Worker(_), Timer::LearnTime) => {}
        }
    }

    fn view(&self, view: &mut View) {
        match self {
            Member::Oracle(oracle) => oracle.view(view),
            Member::Store(store) => store.view(view),
            Member::Worker(worker) => worker.view(view),
        }
    }
}

impl Protocol for Percolator {
    const NAME: &'static str = "percolator";
    const ABOUT: &'static str = "Percolator (Peng and Dabek 2010): transactions with snapshot \
                                 isolation over single rows and a timestamp oracle, or TiKV's \
                                 asynchronous commit";
    const PAGE: &'static str = include_str!("../page.md");
    const KINDS: &'static [&'static str] = &["oracle", "store", "worker"];
    const ROLES: &'static [&'static str] = &["idle", "working"];
    const MARKS: &'static [&'static str] =
        &["committed", "conflict", "rolled-back", "lock-resolved"];
    const MEASURES: &'static [Measure] = &[Measure {
        name: "attempts",
        about: "How many attempts a transaction needed to commit.",
        unit: Unit::Number,
    }];
    const CONSISTENCY: Consistency = Consistency::None;
    const ISOLATION: Isolation = Isolation::At(Level::Snapshot);
    const SAMPLED: &'static [&'static str] = &["attempts"];
    const SHRINKABLE: &'static [&'static str] = &["timestamps"];
    const ENFORCE_RANGES: bool = true;

    type Config = Config;
    type Node = Member;
    type Model = ListAppend;

    fn node(config: &Config, boot: Boot) -> Member {
        match boot.kind() {
            "oracle" => Member::Oracle(Oracle::new(config)),
            "store" => Member::Store(Store::new(config, &boot)),
            _ => Member::Worker(Worker::new(config, &boot)),
        }
    }

    fn check_config(config: &Config) -> Result<(), ConfigError> {
        check_retry(config.retry)
    }

    fn adapt_operation(
        config: &Config,
        mut operation: TransactOp,
        _: u32,
        history: &HistoryOf<Percolator>,
    ) -> TransactOp {
        let issued = history.operations.len() as u32;
        let rotations = issued.checked_div(config.rotate_keys_after).unwrap_or(0);
        for TransactStep::Read { key } | TransactStep::Write { key, .. } in &mut operation.0 {
            key.0 = key.0.wrapping_add(rotations.wrapping_mul(KEY_STRIDE));
        }
        operation
    }

    fn ask(request: Request<ListAppend>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        (home_node(&request, cluster, "worker"), Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<ListAppend>> {
        match message {
            Message::Tell(reply) => Some(reply),
            Message::Ask(_)
            | Message::Time(_)
            | Message::Timed(..)
            | Message::Get(..)
            | Message::Got(..)
            | Message::Blocked(..)
            | Message::Prewrite(..)
            | Message::Prewritten(..)
            | Message::Commit(..)
            | Message::Committed(..)
            | Message::Rollback(..)
            | Message::Check(..)
            | Message::Checked(..) => None,
        }
    }

    fn properties(_: &Config) -> Properties<Percolator> {
        monitors::properties()
    }
}
