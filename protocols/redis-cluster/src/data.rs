//! The keys that a node stores, and its replication offset.
//!
//! Invariant: a replica at the same offset as its master has the same data.

use super::slots::Slot;
use squall::engine::disk::Replay;
use squall::prelude::*;
use squall::sorted::VecMap;
use std::fmt;

/// A replication offset: the number of changes made by a master and its predecessors.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Offset(pub u64);

/// A change that a master replicates.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Change {
    /// Sets a key to a value.
    Set(Key, u64),
    /// Deletes a key that has been migrated.
    Delete(Key),
}

/// A node's keys and values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Data(VecMap<Key, u64>);

/// The state recovered by replaying the append-only file.
#[derive(Clone, Default, PartialEq)]
pub(super) struct RecoveredState {
    pub(super) data: Data,
    pub(super) offset: Offset,
}

impl Replay for RecoveredState {
    type Record = (Offset, Change);

    fn apply(&mut self, (offset, change): (Offset, Change)) {
        self.data.apply(change);
        self.offset = offset;
    }
}

impl Data {
    /// Applies a change.
    pub fn apply(&mut self, change: Change) {
        match change {
            Change::Set(key, value) => self.0.insert(key, value),
            Change::Delete(key) => self.0.remove(&key),
        };
    }

    /// Returns the value of a key.
    #[must_use]
    pub fn get(&self, key: Key) -> Option<u64> {
        self.0.get(&key).copied()
    }

    /// Iterates over all keys and their values.
    pub fn iter(&self) -> impl Iterator<Item = (Key, u64)> {
        self.0.iter().map(|(key, value)| (*key, *value))
    }

    /// Returns the smallest key in `slot`, with its value.
    #[must_use]
    pub fn first_in_slot(&self, slot: Slot) -> Option<(Key, u64)> {
        self.iter().find(|(key, _)| Slot::for_key(*key) == slot)
    }
}

impl fmt::Debug for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Change::Set(key, value) => write!(f, "SET {key} {value}"),
            Change::Delete(key) => write!(f, "DEL {key}"),
        }
    }
}
