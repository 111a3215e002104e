//! Transactions over several keys: lists that are appended to, registers that are replaced.
//!
//! A transaction takes effect whole, at one instant; no two generated ones write the same value.

use crate::format::Datum;
use crate::model::{Draws, Generate, Kind, Model, Serve, step_by_serving};
use crate::models::Key;
use crate::txn::TxnOp;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt::{self, Debug};
use std::hash::Hash;
use std::marker::PhantomData;

/// What a key holds.
pub trait Cell: Copy + Debug + Ord + Hash + 'static {
    /// Its contents, at first the default.
    type Contents: Clone
        + Debug
        + Default
        + Eq
        + Ord
        + Hash
        + Serialize
        + DeserializeOwned
        + 'static;
    /// Writes a value.
    fn put(contents: &mut Self::Contents, value: u64);
    /// The contents as people read them.
    fn shown(contents: &Self::Contents) -> String;
    /// A read as a step of a transaction; what was read is `None` if it is not known.
    fn read(key: Datum, contents: Option<&Self::Contents>) -> TxnOp<Datum>;
    /// A write as a step of a transaction.
    fn write(key: Datum, value: Datum) -> TxnOp<Datum>;
}

/// A list, to whose end values are added.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct List;

/// One value, which is replaced.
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

/// A store whose operations are transactions over its keys.
#[derive(Clone, Copy, Debug)]
pub struct Transact<C>(PhantomData<C>);

/// Lists by key. Histories of it say the most about isolation, since who reads a list reads the
/// order in which it was written.
pub type ListAppend = Transact<List>;

/// Registers by key.
pub type RegisterTxn = Transact<Single>;

/// What is asked of a [`Transact`]: these steps, all or none.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TransactOp(pub Vec<TransactStep>);

/// A step of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TransactStep {
    /// What does this key hold?
    Read {
        /// The key.
        key: Key,
    },
    /// Append to the list, or replace the value, of this key.
    Write {
        /// The key.
        key: Key,
        /// The value.
        value: u64,
    },
}

/// What a [`Transact`] answers: what each read found, in order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(bound = "", rename_all = "snake_case")]
pub struct TransactAnswer<C: Cell> {
    /// What was found.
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
        let shown: Vec<String> = self.found.iter().map(C::shown).collect();
        f.write_str(&shown.join(" "))
    }
}

impl TransactOp {
    /// The keys that it touches, each once, in order.
    #[must_use]
    pub fn keys(&self) -> Vec<Key> {
        let mut keys: Vec<Key> = self.0.iter().map(|step| step.key()).collect();
        keys.sort_unstable();
        keys.dedup();
        keys
    }
}

impl TransactStep {
    /// The key that it touches.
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
        let told = |step: &TransactStep| match step {
            TransactStep::Read { key } => C::read(Datum::Text(key.to_string()), found.next()),
            TransactStep::Write { key, value } => {
                C::write(Datum::Text(key.to_string()), Datum::from(*value))
            }
        };
        operation.0.iter().map(told).collect()
    }
}

impl<C: Cell> Generate for Transact<C> {
    const KINDS: &'static [Kind] = &[
        Kind { name: "read", weight: 30 },
        Kind { name: "write", weight: 30 },
        Kind { name: "update", weight: 40 },
    ];
    const FINAL_READS: bool = true;

    /// A `read` reads two keys, a `write` writes one or two, an `update` reads two and writes one
    /// of them.
    fn generate(kind: usize, draws: &mut Draws<'_>) -> TransactOp {
        let mut keys = vec![Key(draws.key()), Key(draws.below(draws.keys))];
        keys.dedup();
        let value = draws.unique_value();
        let read = |key: &Key| TransactStep::Read { key: *key };
        let write = |key: &Key| TransactStep::Write { key: *key, value };
        TransactOp(match kind {
            0 => keys.iter().map(read).collect(),
            1 => keys.iter().map(write).collect(),
            2 => keys.iter().map(read).chain(keys.first().map(write)).collect(),
            _ => panic!("transactions have kinds 0, 1 and 2, not {kind}"),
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
