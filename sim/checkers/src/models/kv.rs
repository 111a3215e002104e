//! A key-value store of integers with atomic compare-and-set.
//!
//! Operations on different keys are independent, so each key is checked separately.

use crate::model::{
    Access, Content, Generate, Kind, Model, OperationSource, Serve, step_by_serving,
};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A map from keys to integers, initially empty.
#[derive(Clone, Copy, Debug)]
pub struct Kv;

/// A key. Keys 0, 1, 2, 3, 4, … are displayed as `x`, `y`, `z`, `k4`, `k5`, …
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Key(pub u32);

/// An operation on a [`Kv`] store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum KvOp {
    /// Reads the value of a key.
    Read {
        /// The key to read.
        key: Key,
    },
    /// Sets the value of a key.
    Write {
        /// The key to write.
        key: Key,
        /// The value to store.
        value: u64,
    },
    /// Sets the key to `new` if its current value equals `expected`.
    Cas {
        /// The key to update.
        key: Key,
        /// The value to compare against.
        expected: u64,
        /// The value to store on success.
        new: u64,
    },
}

/// The result of a [`Kv`] operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum KvAnswer {
    /// The value read, or `None` if the key was never written.
    Value(Option<u64>),
    /// The write succeeded.
    Written,
    /// Whether the compare-and-set succeeded.
    Swapped(bool),
}

impl KvOp {
    /// Returns the key that this operation accesses.
    #[must_use]
    pub fn key(&self) -> Key {
        match *self {
            KvOp::Read { key } | KvOp::Write { key, .. } | KvOp::Cas { key, .. } => key,
        }
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if crate::markup::IS_FOR_PEOPLE.get().is_some_and(|is_for_people| is_for_people()) {
            return fmt::Display::fmt(self, f);
        }
        f.debug_tuple("Key").field(&self.0).finish()
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            0 => f.write_str("x"),
            1 => f.write_str("y"),
            2 => f.write_str("z"),
            number => write!(f, "k{}", u64::from(number) + 1),
        }
    }
}

impl fmt::Display for KvOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            KvOp::Read { key } => write!(f, "Read {key}"),
            KvOp::Write { key, value } => write!(f, "Write {key}={value}"),
            KvOp::Cas { key, expected, new } => write!(f, "Cas {key} {expected}->{new}"),
        }
    }
}

impl fmt::Display for KvAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            KvAnswer::Value(Some(value)) => write!(f, "{value}"),
            KvAnswer::Value(None) => f.write_str("nil"),
            KvAnswer::Written | KvAnswer::Swapped(true) => f.write_str("ok"),
            KvAnswer::Swapped(false) => f.write_str("mismatch"),
        }
    }
}

impl Model for Kv {
    type Operation = KvOp;
    type Answer = KvAnswer;
    type State = Vec<(Key, u64)>;
    const HOLDS_VALUES: bool = true;

    fn initial() -> Vec<(Key, u64)> {
        Vec::new()
    }

    fn step(
        state: &Vec<(Key, u64)>,
        operation: &KvOp,
        answer: Option<&KvAnswer>,
    ) -> Option<Vec<(Key, u64)>> {
        step_by_serving::<Self>(state, operation, answer)
    }

    fn partition(operation: &KvOp) -> u64 {
        u64::from(operation.key().0)
    }

    fn partition_name(operation: &KvOp) -> Option<String> {
        Some(operation.key().to_string())
    }

    fn read_only(operation: &KvOp, answer: &KvAnswer) -> bool {
        matches!(operation, KvOp::Read { .. }) || *answer == KvAnswer::Swapped(false)
    }

    fn access<'o>(operation: &'o KvOp, answer: Option<&'o KvAnswer>) -> Access<'o> {
        match (*operation, answer) {
            (KvOp::Write { value, .. }, _) => Access::Write(Some(Content::Number(value))),
            (KvOp::Read { .. }, Some(KvAnswer::Value(value))) => {
                Access::Read(value.map(Content::Number))
            }
            (KvOp::Cas { expected, new, .. }, Some(KvAnswer::Swapped(true)) | None) => {
                Access::Swap {
                    expected: Some(Content::Number(expected)),
                    new: Some(Content::Number(new)),
                }
            }
            (KvOp::Read { .. } | KvOp::Cas { .. }, _) => Access::Look,
        }
    }
}

impl Generate for Kv {
    const KINDS: &'static [Kind] = &[
        Kind { name: "read", weight: 50 },
        Kind { name: "write", weight: 40 },
        Kind { name: "cas", weight: 10 },
    ];
    const READS: &'static [&'static str] = &["read"];
    const FINAL_READS: bool = true;

    fn generate(kind: usize, draws: &mut OperationSource<'_>) -> KvOp {
        let key = Key(draws.key());
        match kind {
            0 => KvOp::Read { key },
            1 => KvOp::Write { key, value: draws.unique_value() },
            2 => {
                let expected = draws.recent_value();
                KvOp::Cas { key, expected, new: draws.unique_value() }
            }
            _ => panic!("invalid operation kind {kind} for a key-value store: expected 0 to 2"),
        }
    }

    fn final_reads(operation: &KvOp) -> Vec<KvOp> {
        match operation {
            KvOp::Read { .. } => Vec::new(),
            KvOp::Write { key, .. } | KvOp::Cas { key, .. } => vec![KvOp::Read { key: *key }],
        }
    }
}

impl Serve for Kv {
    fn serve(state: &mut Vec<(Key, u64)>, operation: &KvOp) -> KvAnswer {
        let index = state.binary_search_by_key(&operation.key(), |entry| entry.0);
        let current = index.ok().map(|index| state[index].1);
        let (next, answer) = match *operation {
            KvOp::Read { .. } => return KvAnswer::Value(current),
            KvOp::Write { value, .. } => (value, KvAnswer::Written),
            KvOp::Cas { expected, new, .. } if Some(expected) == current => {
                (new, KvAnswer::Swapped(true))
            }
            KvOp::Cas { .. } => return KvAnswer::Swapped(false),
        };
        match index {
            Ok(index) => state[index].1 = next,
            Err(index) => state.insert(index, (operation.key(), next)),
        }
        answer
    }
}
