//! Checks transaction histories: finds their anomalies and determines which isolation levels they
//! satisfy.
//!
//! Invariant: every reported anomaly includes the operations that prove it, and a level is `Ok`
//! only if every possible violation has been ruled out.

mod anomaly;
mod append;
mod classify;
mod decode;
mod definite;
mod exhaustive;
mod generator;
mod graph;
mod level;
mod order;
mod proof;
mod register;
mod repeats;
mod report;
mod serial;
mod sources;
mod unread_order;
mod verify;
mod weak;

pub use anomaly::{Anomaly, AnomalyKind, CycleScope};
pub use decode::{from_history, pair_leniently, transactions};
pub use generator::{Isolation, TxnGenerator};
pub(crate) use graph::Graph;
pub use graph::{Edge, EdgeKind};
pub use level::Level;
pub use proof::TxnOrder;
pub use register::Versions;
pub use report::{LevelReport, LevelVerdict, Report, analyze, analyze_with_versions, check_level};
pub use sources::describe_ambiguity;
pub use verify::{AnomalyFlaw, OrderFlaw, verify_anomaly, verify_level};

#[doc(hidden)]
pub use crate::compat::txn::*;

use crate::history::Process;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// The name of the value that resets a register to its initial state when written.
const NIL: &str = "nil";

/// The outcome of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TxnOutcome {
    /// The transaction committed.
    Committed,
    /// The transaction aborted and had no effect.
    Aborted,
    /// The outcome is unknown. The transaction counts as committed if another transaction read one
    /// of its writes.
    Unknown,
}

/// A micro-operation of a transaction. Keys and values are either raw data from a model or file, or
/// indices into the name tables of [`Transactions`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TxnOp<T = u32> {
    /// Appends an element to a list.
    Append {
        /// The key of the list.
        key: T,
        /// The element to append.
        value: T,
    },
    /// Overwrites the value of a register.
    Write {
        /// The key of the register.
        key: T,
        /// The value to write.
        value: T,
    },
    /// Reads a list.
    List {
        /// The key of the list.
        key: T,
        /// The elements that were read, or `None` if the result is unknown.
        values: Option<Vec<T>>,
    },
    /// Reads a register.
    Read {
        /// The key of the register.
        key: T,
        /// The value that was read: `None` if the result is unknown, `Some(None)` for the initial
        /// value.
        value: Option<Option<T>>,
    },
}

/// A transaction with its timing, outcome and micro-operations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Txn {
    /// The process that invoked the transaction.
    pub process: Process,
    /// The line number of the invocation, or of the completion if no invocation was recorded.
    pub line: u64,
    /// The position of the invocation in the history.
    pub invoked: u64,
    /// The position of the completion, if the transaction is known to have committed.
    pub completed: Option<u64>,
    /// Whether the transaction committed, aborted or has an unknown outcome.
    pub outcome: TxnOutcome,
    /// The micro-operations, in execution order.
    pub ops: Vec<TxnOp>,
}

/// A history of transactions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Transactions {
    /// The transactions, in invocation order.
    pub txns: Vec<Txn>,
    /// The name of each key, by key index.
    pub keys: Vec<String>,
    /// The name of each value, by value index. Writing the value named `nil` restores the initial
    /// value.
    pub values: Vec<String>,
    /// The display name of each transaction. If empty, transactions are identified by their line
    /// numbers.
    pub names: Vec<TxnName>,
    /// Whether invocation and completion positions reflect real-time order.
    pub realtime: bool,
}

/// The display names of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TxnName {
    /// The full name, used when the transaction is first mentioned.
    pub full: String,
    /// The short name, used for later mentions.
    pub short: String,
}

impl Transactions {
    /// Returns the number of transactions that are known to have committed. If this is zero, a
    /// passing verdict is vacuous.
    #[must_use]
    pub fn committed_count(&self) -> usize {
        self.txns.iter().filter(|txn| txn.outcome == TxnOutcome::Committed).count()
    }

    fn has_lists(&self) -> bool {
        let mut ops = self.txns.iter().flat_map(|txn| &txn.ops);
        ops.any(|op| matches!(op, TxnOp::Append { .. } | TxnOp::List { .. }))
    }

    /// Returns the index of the `nil` value, which represents the initial value in writes.
    fn nil_index(&self) -> Option<u32> {
        self.values.iter().position(|name| name == NIL).map(|index| index as u32)
    }

    /// Returns the history with reads of the initial value rewritten to `nil` on every key to which
    /// `nil` is written. A read then matches a write if and only if their values are equal.
    fn with_nil_reads(&self) -> Cow<'_, Transactions> {
        let Some(nil) = self.nil_index() else { return Cow::Borrowed(self) };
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

    /// Returns the total number of transactions, operations and list elements.
    fn size(&self) -> usize {
        let size = |op: &TxnOp| match op {
            TxnOp::List { values: Some(values), .. } => 1 + values.len(),
            _ => 1,
        };
        self.txns.len() + self.txns.iter().flat_map(|txn| &txn.ops).map(size).sum::<usize>()
    }

    /// Allows each timestamp to be off by up to `clock_error`, so that transactions that may have
    /// overlapped are treated as concurrent.
    pub fn tolerate_clock_error(&mut self, clock_error: u64) {
        for txn in &mut self.txns {
            let lacks_invocation = txn.completed.is_some_and(|at| at <= txn.invoked);
            if let Some(at) = txn.completed.as_mut().filter(|_| !lacks_invocation) {
                *at = at.saturating_add(clock_error.saturating_mul(2));
            }
        }
    }
}

/// Formats the full names of `txns` as a comma-separated list.
fn format_txn_names(history: &Transactions, txns: &[u32]) -> String {
    let name = |&id: &u32| {
        let Txn { process, line, .. } = history.txns[id as usize];
        let given = history.names.get(id as usize).map(|name| name.full.clone());
        given.unwrap_or_else(|| format!("T{} ({process}, line {line})", id + 1))
    };
    let names: Vec<String> = txns.iter().map(name).collect();
    names.join(", ")
}

/// Returns the short name of a transaction, for use after its first mention.
fn short_name(history: &Transactions, id: u32) -> String {
    let given = history.names.get(id as usize).map(|name| name.short.clone());
    given.unwrap_or_else(|| format!("T{}", id + 1))
}

/// Assumptions used to infer the version order of registers, which reads do not reveal directly.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Assumptions {
    /// Whether a transaction that reads and then writes a register overwrites the version that it
    /// read.
    pub writes_follow_reads: bool,
    /// Whether each individual register is sequentially consistent.
    pub sequential_keys: bool,
    /// Whether each individual register is linearizable.
    pub linearizable_keys: bool,
    /// Whether every value read is either the initial value or written within this history.
    pub closed: bool,
}

impl Default for Assumptions {
    /// Returns only the assumptions that hold at read committed and all stronger levels.
    fn default() -> Self {
        Assumptions {
            writes_follow_reads: true,
            sequential_keys: false,
            linearizable_keys: false,
            closed: true,
        }
    }
}
