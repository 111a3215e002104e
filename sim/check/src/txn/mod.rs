//! Transactions: which anomalies a history of them shows, and which isolation levels it still
//! agrees with.
//!
//! The invariant: an anomaly is reported only with the operations that prove it; a level is `Ok`
//! only if everything that could break it was looked at.

mod anomaly;
mod append;
mod certain;
mod classify;
mod decode;
mod few;
mod graph;
mod guess;
mod level;
mod order;
mod proof;
mod recipe;
mod register;
mod repeats;
mod report;
mod serial;
mod sources;
mod verify;
mod weak;

pub use anomaly::{Anomaly, AnomalyKind, Reach};
pub use decode::{of_history, pair_leniently, transactions};
pub(crate) use graph::Graph;
pub use graph::{Edge, EdgeKind};
pub use level::Level;
pub use proof::TxnOrder;
pub use recipe::{Isolation, TxnRecipe};
pub use register::Versions;
pub use report::{Judgement, LevelVerdict, Report, analyze, analyze_with_versions, judge};
pub use sources::ambiguity;
pub use verify::{AnomalyFlaw, OrderFlaw, verify_anomaly, verify_level};

use crate::history::Process;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// The name of the value whose write restores the initial state of a register.
const NIL: &str = "nil";

/// How a transaction ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TxnOutcome {
    /// It took effect.
    Committed,
    /// It did not.
    Aborted,
    /// Nobody knows. It counts as committed once somebody saw what it wrote.
    Unknown,
}

/// A micro-operation of a transaction. Its keys and values are data, as a model tells them and a
/// file has them, or numbers into [`Transactions`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TxnOp<T = u32> {
    /// Add an element to a list.
    Append {
        /// The list.
        key: T,
        /// The element.
        value: T,
    },
    /// Replace a register's value.
    Write {
        /// The register.
        key: T,
        /// The value.
        value: T,
    },
    /// Read a list.
    List {
        /// The list.
        key: T,
        /// The elements, if it is known what was read.
        values: Option<Vec<T>>,
    },
    /// Read a register.
    Read {
        /// The register.
        key: T,
        /// The value, if it is known; `Some(None)` is the initial one.
        value: Option<Option<T>>,
    },
}

/// A transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Txn {
    /// Who asked.
    pub process: Process,
    /// The line of its invocation, or of its completion if that is all there is.
    pub line: u64,
    /// Position of the invocation.
    pub invoked: u64,
    /// Position of the completion, if it is known to have committed.
    pub completed: Option<u64>,
    /// How it ended.
    pub outcome: TxnOutcome,
    /// What it did, in order.
    pub ops: Vec<TxnOp>,
}

/// A history of transactions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Transactions {
    /// In order of invocation.
    pub txns: Vec<Txn>,
    /// What the keys are called.
    pub keys: Vec<String>,
    /// What the values are called. Writing the one called `nil` restores the initial value.
    pub values: Vec<String>,
    /// What the transactions are called, if not by their lines in a file.
    pub names: Vec<TxnName>,
    /// Whether positions say what was before what.
    pub realtime: bool,
}

/// What a transaction is called.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TxnName {
    /// In full, where it is spoken of first.
    pub full: String,
    /// In short, from then on.
    pub short: String,
}

impl Transactions {
    /// How many transactions are known to have committed. If none is, there is nothing to judge,
    /// and a verdict that all is well says nothing.
    #[must_use]
    pub fn committed(&self) -> usize {
        self.txns.iter().filter(|txn| txn.outcome == TxnOutcome::Committed).count()
    }

    fn has_lists(&self) -> bool {
        let mut ops = self.txns.iter().flat_map(|txn| &txn.ops);
        ops.any(|op| matches!(op, TxnOp::Append { .. } | TxnOp::List { .. }))
    }

    /// The value that stands for the initial one in writes.
    fn nil(&self) -> Option<u32> {
        self.values.iter().position(|name| name == NIL).map(|index| index as u32)
    }

    /// The same history, but where `nil` is written to a key, reads of its initial value return
    /// that value. A read and a write then agree exactly if their values are equal.
    fn with_nil_reads(&self) -> Cow<'_, Transactions> {
        let Some(nil) = self.nil() else { return Cow::Borrowed(self) };
        let mut written = vec![false; self.keys.len()];
        for op in self.txns.iter().flat_map(|txn| &txn.ops) {
            if let TxnOp::Write { key, value } = *op {
                written[key as usize] |= value == nil;
            }
        }
        let mut history = self.clone();
        for op in history.txns.iter_mut().flat_map(|txn| &mut txn.ops) {
            if let TxnOp::Read { key, value: Some(value @ None) } = op
                && written[*key as usize]
            {
                *value = Some(nil);
            }
        }
        Cow::Owned(history)
    }

    /// How many transactions, operations and elements of lists there are.
    fn size(&self) -> usize {
        let size = |op: &TxnOp| match op {
            TxnOp::List { values: Some(values), .. } => 1 + values.len(),
            _ => 1,
        };
        self.txns.len() + self.txns.iter().flat_map(|txn| &txn.ops).map(size).sum::<usize>()
    }

    /// Lets every clock that gave positions be off by up to `clock_error`: transactions that may
    /// have overlapped count as overlapping.
    pub fn tolerate(&mut self, clock_error: u64) {
        for txn in &mut self.txns {
            let bare = txn.completed.is_some_and(|at| at <= txn.invoked);
            if let Some(at) = txn.completed.as_mut().filter(|_| !bare) {
                *at = at.saturating_add(clock_error.saturating_mul(2));
            }
        }
    }
}

/// Transactions as sentences name them.
fn names(history: &Transactions, txns: &[u32]) -> String {
    let name = |&id: &u32| {
        let Txn { process, line, .. } = history.txns[id as usize];
        let given = history.names.get(id as usize).map(|name| name.full.clone());
        given.unwrap_or_else(|| format!("T{} ({process}, line {line})", id + 1))
    };
    let names: Vec<String> = txns.iter().map(name).collect();
    names.join(", ")
}

/// A transaction that was named in full before.
fn short_name(history: &Transactions, id: u32) -> String {
    let given = history.names.get(id as usize).map(|name| name.short.clone());
    given.unwrap_or_else(|| format!("T{}", id + 1))
}

/// What may be taken for granted about registers, whose order of versions nobody reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Assume {
    /// A transaction that reads a register and then writes it replaces what it read.
    pub writes_follow_reads: bool,
    /// Each register by itself is sequentially consistent.
    pub sequential_keys: bool,
    /// Each register by itself is linearizable.
    pub linearizable_keys: bool,
    /// Whatever is read was written in this history, or is the initial value.
    pub closed: bool,
}

impl Default for Assume {
    /// What holds at every level from read committed on, and nothing else.
    fn default() -> Self {
        Assume {
            writes_follow_reads: true,
            sequential_keys: false,
            linearizable_keys: false,
            closed: true,
        }
    }
}
