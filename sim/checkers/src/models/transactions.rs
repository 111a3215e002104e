//! Models of multi-key transactions over append-only lists or read/write registers.
//!
//! Each transaction takes effect atomically. No two generated transactions write the same value.

use crate::format::Datum;
use crate::model::{Generate, Kind, Model, OperationSource, Serve, step_by_serving};
use crate::models::Key;
use crate::txn::TxnOp;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt::{self, Debug};
use std::hash::Hash;
use std::marker::PhantomData;

/// The data type stored at each key of a transactional store.
pub trait Cell: Copy + Debug + Ord + Hash + 'static {
    /// The data stored at one key. Its initial value is `Default::default()`.
    type Contents: Clone
        + Debug
        + Default
        + Eq
        + Ord
        + Hash
        + Serialize
        + DeserializeOwned
        + 'static;
    /// Applies a write of `value` to `contents`.
    fn put(contents: &mut Self::Contents, value: u64);
    /// Formats the contents for display.
    fn shown(contents: &Self::Contents) -> String;
    /// Builds a read micro-operation. `contents` is `None` if the result of the read is unknown.
    fn read(key: Datum, contents: Option<&Self::Contents>) -> TxnOp<Datum>;
    /// Builds a write micro-operation.
    fn write(key: Datum, value: Datum) -> TxnOp<Datum>;
}

/// A [`Cell`] that stores a list. Writes append to the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct List;

/// A [`Cell`] that stores one value. Writes overwrite the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Single;

impl Cell for List {
    type Contents = Vec<u64>;
    fn put(contents: &mut Vec<u64>, value: u64) {
        contents.push(value);
    }

    fn shown(contents: &Vec<u64>) -> String {
        let values: Vec<String> = contents.iter().map(u64::to_string).collect();
        format!("[{}]", values.join(" "))
    }

    fn read(key: Datum, contents: Option<&Vec<u64>>) -> TxnOp<Datum> {
        let data = |contents: &Vec<u64>| contents.iter().copied().map(Datum::from).collect();
        TxnOp::List { key, values: contents.map(data) }
    }

    fn write(key: Datum, value: Datum) -> TxnOp<Datum> {
        TxnOp::Append { key, value }
    }
}

impl Cell for Single {
    type Contents = Option<u64>;
    fn put(contents: &mut Option<u64>, value: u64) {
        *contents = Some(value);
    }

    fn shown(contents: &Option<u64>) -> String {
        contents.map_or_else(|| String::from("nil"), |value| value.to_string())
    }

    fn read(key: Datum, contents: Option<&Option<u64>>) -> TxnOp<Datum> {
        TxnOp::Read { key, value: contents.map(|contents| contents.map(Datum::from)) }
    }

    fn write(key: Datum, value: Datum) -> TxnOp<Datum> {
        TxnOp::Write { key, value }
    }
}

/// A key-value store whose operations are multi-key transactions.
#[derive(Clone, Copy, Debug)]
pub struct Transact<C>(PhantomData<C>);

/// Transactions over append-only lists. This model is the best choice for checking isolation,
/// because reading a list reveals the order of all earlier writes to it.
pub type ListAppend = Transact<List>;

/// Transactions over read/write registers.
pub type RegisterTxn = Transact<Single>;

/// A transaction on a [`Transact`] store: a sequence of steps that are applied atomically.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TransactOp(pub Vec<TransactStep>);

/// A single read or write within a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TransactStep {
    /// Reads the contents of a key.
    Read {
        /// The key to read.
        key: Key,
    },
    /// Appends to the key's list or overwrites its register.
    Write {
        /// The key to write.
        key: Key,
        /// The value to append or store.
        value: u64,
    },
}

/// The result of a transaction on a [`Transact`] store.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(bound = "", rename_all = "snake_case")]
pub struct TransactAnswer<C: Cell> {
    /// The result of each read, in step order.
    pub found: Vec<C::Contents>,
}

impl fmt::Display for TransactOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Txn")?;
        for step in &self.0 {
            match step {
                TransactStep::Read { key } => write!(f, " {key}")?,
                TransactStep::Write { key, value } => write!(f, " {key}:{value}")?,
            }
        }
        Ok(())
    }
}

impl<C: Cell> fmt::Display for TransactAnswer<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.found.is_empty() {
            return f.write_str("ok");
        }
        let formatted: Vec<String> = self.found.iter().map(C::shown).collect();
        f.write_str(&formatted.join(" "))
    }
}

impl TransactOp {
    /// Returns the keys that the transaction accesses, sorted and deduplicated.
    #[must_use]
    pub fn keys(&self) -> Vec<Key> {
        let mut keys: Vec<Key> = self.0.iter().map(|step| step.key()).collect();
        keys.sort_unstable();
        keys.dedup();
        keys
    }
}

impl TransactStep {
    /// Returns the key that this step accesses.
    #[must_use]
    pub fn key(self) -> Key {
        match self {
            TransactStep::Read { key } | TransactStep::Write { key, .. } => key,
        }
    }
}

impl<C: Cell> Model for Transact<C> {
    type Operation = TransactOp;
    type Answer = TransactAnswer<C>;
    type State = BTreeMap<Key, C::Contents>;

    fn initial() -> Self::State {
        BTreeMap::new()
    }

    fn step(
        state: &Self::State,
        operation: &TransactOp,
        answer: Option<&TransactAnswer<C>>,
    ) -> Option<Self::State> {
        step_by_serving::<Self>(state, operation, answer)
    }

    fn read_only(operation: &TransactOp, _: &TransactAnswer<C>) -> bool {
        operation.0.iter().all(|step| matches!(step, TransactStep::Read { .. }))
    }

    const TRANSACTIONS: bool = true;

    fn transaction(
        operation: &TransactOp,
        answer: Option<&TransactAnswer<C>>,
    ) -> Vec<TxnOp<Datum>> {
        let mut found = answer.into_iter().flat_map(|answer| &answer.found);
        let to_micro_op = |step: &TransactStep| match step {
            TransactStep::Read { key } => C::read(Datum::Text(key.to_string()), found.next()),
            TransactStep::Write { key, value } => {
                C::write(Datum::Text(key.to_string()), Datum::from(*value))
            }
        };
        operation.0.iter().map(to_micro_op).collect()
    }
}

impl<C: Cell> Generate for Transact<C> {
    const KINDS: &'static [Kind] = &[
        Kind { name: "read", weight: 30 },
        Kind { name: "write", weight: 30 },
        Kind { name: "update", weight: 40 },
    ];
    const FINAL_READS: bool = true;

    /// Generates a transaction on up to two keys. The `read` kind reads them, `write` writes them,
    /// and `update` reads them and then writes the first.
    fn generate(kind: usize, draws: &mut OperationSource<'_>) -> TransactOp {
        let mut keys = vec![Key(draws.key()), Key(draws.below(draws.keys))];
        keys.dedup();
        let value = draws.unique_value();
        let read = |key: &Key| TransactStep::Read { key: *key };
        let write = |key: &Key| TransactStep::Write { key: *key, value };
        TransactOp(match kind {
            0 => keys.iter().map(read).collect(),
            1 => keys.iter().map(write).collect(),
            2 => keys.iter().map(read).chain(keys.first().map(write)).collect(),
            _ => panic!("invalid operation kind {kind} for transactions: expected 0 to 2"),
        })
    }

    fn final_reads(operation: &TransactOp) -> Vec<TransactOp> {
        let read_back = |step: &TransactStep| match *step {
            TransactStep::Write { key, .. } => Some(TransactOp(vec![TransactStep::Read { key }])),
            TransactStep::Read { .. } => None,
        };
        operation.0.iter().filter_map(read_back).collect()
    }
}

impl<C: Cell> Serve for Transact<C> {
    fn serve(state: &mut Self::State, operation: &TransactOp) -> TransactAnswer<C> {
        let mut found = Vec::new();
        for step in &operation.0 {
            match step {
                TransactStep::Read { key } => {
                    found.push(state.get(key).cloned().unwrap_or_default());
                }
                TransactStep::Write { key, value } => {
                    C::put(state.entry(*key).or_default(), *value);
                }
            }
        }
        TransactAnswer { found }
    }
}
