//! The client model and the replicas' data: a table whose rows each hold one integer.

use squall::check_histories::{Access, Content};
use squall::prelude::*;
use std::collections::BTreeMap;
use std::fmt;

/// A model of a table that maps keys to integers and starts empty.
#[derive(Clone, Copy, Debug)]
pub struct Table;

/// A client operation on the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TableOp {
    /// Reads a row (`SELECT`).
    Read {
        /// The key of the row to read.
        key: Key,
    },
    /// Inserts or overwrites a row (`INSERT`).
    Write {
        /// The key of the row to write.
        key: Key,
        /// The value to write.
        value: u64,
    },
    /// Deletes a row (`DELETE`).
    Delete {
        /// The key of the row to delete.
        key: Key,
    },
    /// A compare-and-set, executed as a lightweight transaction (`UPDATE … IF`).
    Cas {
        /// The key of the row to update.
        key: Key,
        /// The value that the row must have, or `None` if the row must not exist.
        expected: Option<u64>,
        /// The value to write if the condition holds.
        new: u64,
    },
}

impl TableOp {
    /// Returns the key of the row that the operation accesses.
    #[must_use]
    pub fn key(&self) -> Key {
        match *self {
            TableOp::Read { key }
            | TableOp::Write { key, .. }
            | TableOp::Delete { key }
            | TableOp::Cas { key, .. } => key,
        }
    }
}

impl fmt::Display for TableOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TableOp::Read { key } => write!(f, "Read {key}"),
            TableOp::Write { key, value } => write!(f, "Write {key}={value}"),
            TableOp::Delete { key } => write!(f, "Delete {key}"),
            TableOp::Cas { key, expected: Some(expected), new } => {
                write!(f, "Cas {key} {expected}->{new}")
            }
            TableOp::Cas { key, expected: None, new } => write!(f, "Cas {key} nil->{new}"),
        }
    }
}

impl Model for Table {
    type Operation = TableOp;
    type Answer = KvAnswer;
    type State = BTreeMap<Key, u64>;
    const HOLDS_VALUES: bool = true;

    fn initial() -> Self::State {
        BTreeMap::new()
    }

    fn step(
        state: &Self::State,
        operation: &TableOp,
        answer: Option<&KvAnswer>,
    ) -> Option<Self::State> {
        let current = state.get(&operation.key()).copied();
        let (correct_answer, after) = match *operation {
            TableOp::Read { .. } => (KvAnswer::Value(current), current),
            TableOp::Write { value, .. } => (KvAnswer::Written, Some(value)),
            TableOp::Delete { .. } => (KvAnswer::Written, None),
            TableOp::Cas { expected, new, .. } if current == expected => {
                (KvAnswer::Swapped(true), Some(new))
            }
            TableOp::Cas { .. } => (KvAnswer::Swapped(false), current),
        };
        if answer.is_some_and(|answer| *answer != correct_answer) {
            return None;
        }
        let mut next = state.clone();
        match after {
            Some(value) => next.insert(operation.key(), value),
            None => next.remove(&operation.key()),
        };
        Some(next)
    }

    fn partition(operation: &TableOp) -> u64 {
        u64::from(operation.key().0)
    }

    fn partition_name(operation: &TableOp) -> Option<String> {
        Some(operation.key().to_string())
    }

    fn read_only(operation: &TableOp, answer: &KvAnswer) -> bool {
        matches!(operation, TableOp::Read { .. }) || *answer == KvAnswer::Swapped(false)
    }

    fn access<'o>(operation: &'o TableOp, answer: Option<&'o KvAnswer>) -> Access<'o> {
        match (*operation, answer) {
            (TableOp::Write { value, .. }, _) => Access::Write(Some(Content::Number(value))),
            (TableOp::Delete { .. }, _) => Access::Write(None),
            (TableOp::Read { .. }, Some(KvAnswer::Value(value))) => {
                Access::Read(value.map(Content::Number))
            }
            (TableOp::Cas { expected, new, .. }, Some(KvAnswer::Swapped(true)) | None) => {
                Access::Swap {
                    expected: expected.map(Content::Number),
                    new: Some(Content::Number(new)),
                }
            }
            (TableOp::Read { .. } | TableOp::Cas { .. }, _) => Access::Look,
        }
    }
}

impl Generate for Table {
    const KINDS: &'static [Kind] = &[
        Kind { name: "read", weight: 50 },
        Kind { name: "write", weight: 50 },
        Kind { name: "delete", weight: 0 },
        Kind { name: "cas", weight: 0 },
    ];
    const READS: &'static [&'static str] = &["read"];
    const FINAL_READS: bool = true;

    fn generate(kind: usize, source: &mut OperationSource<'_>) -> TableOp {
        let key = Key(source.key());
        match kind {
            0 => TableOp::Read { key },
            1 => TableOp::Write { key, value: source.unique_value() },
            2 => TableOp::Delete { key },
            3 => {
                let expected = Some(source.recent_value()).filter(|value| *value > 0);
                TableOp::Cas { key, expected, new: source.unique_value() }
            }
            _ => panic!("a table has kinds 0 to 3, not {kind}"),
        }
    }

    fn final_reads(operation: &TableOp) -> Vec<TableOp> {
        match operation {
            TableOp::Read { .. } => Vec::new(),
            _ => vec![TableOp::Read { key: operation.key() }],
        }
    }
}

/// A write timestamp in microseconds, taken from the wall clock of the coordinator or the client.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Stamp(pub u64);

impl Stamp {
    /// Converts a wall clock time to a timestamp.
    #[must_use]
    pub fn from_wall_time(now: WallTime) -> Stamp {
        Stamp(now.as_nanos() / 1000)
    }

    /// Returns the timestamp that is `span` later.
    pub(super) fn after(self, span: Span) -> Stamp {
        Stamp(self.0.saturating_add(span.as_nanos() / 1000))
    }
}

/// A timestamped value or tombstone. The greater of two cells wins a conflict: the newer cell, then
/// a tombstone, then the larger value (`Cells.reconcile`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Cell {
    /// The write timestamp.
    pub stamp: Stamp,
    /// Whether the cell is a tombstone, which marks the row as deleted.
    pub deleted: bool,
    /// The row's value, or 0 in a tombstone.
    pub value: u64,
}

impl Cell {
    /// Creates a cell with the given value, or a tombstone if `value` is `None`.
    #[must_use]
    pub fn new(stamp: Stamp, value: Option<u64>) -> Cell {
        Cell { stamp, deleted: value.is_none(), value: value.unwrap_or_default() }
    }

    /// Returns the value that a read sees, or `None` for a tombstone.
    #[must_use]
    pub fn live_value(self) -> Option<u64> {
        (!self.deleted).then_some(self.value)
    }
}

/// Hashes a row, for digest reads and Merkle tree leaves.
#[must_use]
pub(super) fn digest(key: Key, cell: Option<Cell>) -> u64 {
    let Some(cell) = cell else { return 0 };
    mix64(mix64(u64::from(key.0) << 1 | u64::from(cell.deleted)) ^ cell.stamp.0 ^ cell.value << 40)
}

/// Mixes the bits of a 64-bit value using the SplitMix64 finalizer.
#[must_use]
pub(super) fn mix64(mut bits: u64) -> u64 {
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}
