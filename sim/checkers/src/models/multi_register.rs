//! A group of registers with atomic multi-key reads and writes.
//!
//! A read observes either all or none of a multi-key write.

use crate::model::{Generate, Kind, Model, OperationSource, Serve, step_by_serving};
use crate::models::Key;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// A map from keys to integers with atomic multi-key operations, initially empty.
#[derive(Clone, Copy, Debug)]
pub struct MultiRegister;

/// An operation on a [`MultiRegister`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MultiRegisterOp {
    /// Reads several keys atomically.
    Read(Vec<Key>),
    /// Writes several keys atomically.
    Write(Vec<(Key, u64)>),
}

/// The result of a [`MultiRegister`] operation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MultiRegisterAnswer {
    /// The values read, in the order of the requested keys.
    Values(Vec<Option<u64>>),
    /// The write succeeded.
    Written,
}

impl fmt::Display for MultiRegisterOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MultiRegisterOp::Read(keys) => {
                f.write_str("Read")?;
                keys.iter().try_for_each(|key| write!(f, " {key}"))
            }
            MultiRegisterOp::Write(pairs) => {
                f.write_str("Write")?;
                pairs.iter().try_for_each(|(key, value)| write!(f, " {key}={value}"))
            }
        }
    }
}

impl fmt::Display for MultiRegisterAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MultiRegisterAnswer::Written => f.write_str("ok"),
            MultiRegisterAnswer::Values(values) => {
                let formatted: Vec<String> = values
                    .iter()
                    .map(|value| value.map_or_else(|| "nil".to_owned(), |value| value.to_string()))
                    .collect();
                f.write_str(&formatted.join(" "))
            }
        }
    }
}

impl Model for MultiRegister {
    type Operation = MultiRegisterOp;
    type Answer = MultiRegisterAnswer;
    type State = BTreeMap<Key, u64>;

    fn initial() -> BTreeMap<Key, u64> {
        BTreeMap::new()
    }

    fn step(
        state: &BTreeMap<Key, u64>,
        operation: &MultiRegisterOp,
        answer: Option<&MultiRegisterAnswer>,
    ) -> Option<BTreeMap<Key, u64>> {
        step_by_serving::<Self>(state, operation, answer)
    }

    fn weight(state: &BTreeMap<Key, u64>) -> u64 {
        state.len() as u64 / 8
    }

    fn read_only(operation: &MultiRegisterOp, _: &MultiRegisterAnswer) -> bool {
        matches!(operation, MultiRegisterOp::Read(_))
    }
}

impl Generate for MultiRegister {
    const KINDS: &'static [Kind] =
        &[Kind { name: "read", weight: 50 }, Kind { name: "write", weight: 50 }];
    const READS: &'static [&'static str] = &["read"];
    const FINAL_READS: bool = true;

    fn generate(kind: usize, draws: &mut OperationSource<'_>) -> MultiRegisterOp {
        let mut keys = vec![Key(draws.key()), Key(draws.key())];
        keys.dedup();
        let value = draws.unique_value();
        match kind {
            0 => MultiRegisterOp::Read(keys),
            1 => MultiRegisterOp::Write(keys.into_iter().map(|key| (key, value)).collect()),
            _ => panic!("invalid operation kind {kind} for a multi-register: expected 0 or 1"),
        }
    }

    fn final_reads(operation: &MultiRegisterOp) -> Vec<MultiRegisterOp> {
        match operation {
            MultiRegisterOp::Read(_) => Vec::new(),
            MultiRegisterOp::Write(writes) => {
                writes.iter().map(|(key, _)| MultiRegisterOp::Read(vec![*key])).collect()
            }
        }
    }
}

impl Serve for MultiRegister {
    fn serve(state: &mut BTreeMap<Key, u64>, operation: &MultiRegisterOp) -> MultiRegisterAnswer {
        match operation {
            MultiRegisterOp::Read(keys) => {
                let values = keys.iter().map(|key| state.get(key).copied()).collect();
                MultiRegisterAnswer::Values(values)
            }
            MultiRegisterOp::Write(pairs) => {
                state.extend(pairs.iter().copied());
                MultiRegisterAnswer::Written
            }
        }
    }
}
