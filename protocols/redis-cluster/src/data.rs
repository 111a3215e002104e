//! The keys that a node holds, and how far it is with them.
//!
//! The invariant: a replica at the offset of its master has what the master has.

use super::slots::Slot;
use squall::engine::disk::Replay;
use squall::prelude::*;
use std::collections::BTreeMap;
use std::fmt;

/// How many changes a master has made, and its masters before it.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Offset(pub u64);

/// A change that replicas follow.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Change {
    /// A key has this number.
    Set(Key, u64),
    /// A key is gone: it was moved.
    Delete(Key),
}

/// The keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Data(BTreeMap<Key, u64>);

/// What the append-only file adds up to.
#[derive(Clone, Default, PartialEq)]
pub(super) struct Loaded {
    pub(super) data: Data,
    pub(super) offset: Offset,
}

impl Replay for Loaded {
    type Record = (Offset, Change);

    fn apply(&mut self, (offset, change): (Offset, Change)) {
        self.data.apply(change);
        self.offset = offset;
    }
}

impl Data {
    /// Makes a change.
    pub fn apply(&mut self, change: Change) {
        match change {
            Change::Set(key, value) => self.0.insert(key, value),
            Change::Delete(key) => self.0.remove(&key),
        };
    }

    /// What a key has.
    #[must_use]
    pub fn get(&self, key: Key) -> Option<u64> {
        self.0.get(&key).copied()
    }

    /// All keys, with what they have.
    pub fn iter(&self) -> impl Iterator<Item = (Key, u64)> {
        self.0.iter().map(|(key, value)| (*key, *value))
    }

    /// The next key of a slot.
    #[must_use]
    pub fn first_of(&self, slot: Slot) -> Option<(Key, u64)> {
        self.iter().find(|(key, _)| Slot::of(*key) == slot)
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
