//! Messages between clients, workers, stores and the oracle. Each transaction is identified by its
//! unique start timestamp.

use squall::models::{Key, ListAppend};
use squall::prelude::*;
use std::fmt;

/// A timestamp issued by the oracle, printed as `@12`.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Timestamp(pub u64);

impl Timestamp {
    /// Returns the next higher timestamp.
    #[must_use]
    pub fn next(self) -> Timestamp {
        Timestamp(self.0 + 1)
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "@{}", self.0)
    }
}

impl fmt::Debug for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The transaction metadata that is stored in a lock.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Claim {
    /// The transaction's start timestamp.
    pub start: Timestamp,
    /// The primary key, whose state determines the outcome of the transaction.
    pub primary: Key,
    /// The secondary keys. Set only in the primary lock of an async commit.
    pub others: Vec<Key>,
    /// Whether the transaction uses async commit.
    pub asynchronous: bool,
}

/// The status of a transaction at one key, as reported by a store.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum TransactionStatus {
    /// The transaction committed at the given timestamp.
    Committed(Timestamp),
    /// The transaction was rolled back at this key and can never commit.
    RolledBack,
    /// The transaction's lock has not expired, or its prewrite may still arrive.
    Alive,
    /// An expired async-commit transaction still holds its lock. It commits if all the listed
    /// secondary keys are locked too, no earlier than the given timestamp.
    Held(Timestamp, Vec<Key>),
}

/// The result of a prewrite request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum PrewriteResult {
    /// The key is locked. Contains the minimum commit timestamp for an async commit.
    Locked(Timestamp),
    /// Another transaction wrote or locked the key, or rolled this transaction back.
    Conflict,
    /// The transaction has already committed at the given timestamp.
    Committed(Timestamp),
}

/// A message of the Percolator protocol.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Message {
    /// A client's request to a worker.
    Ask(Request<ListAppend>),
    /// A worker's reply to a client.
    Tell(Reply<ListAppend>),
    /// A timestamp request to the oracle, with a request id.
    Time(u64),
    /// The oracle's response, with the request id and a new timestamp.
    Timed(u64, Timestamp),
    /// A request to read a key at the given timestamp.
    Get(Key, Timestamp),
    /// The response to `Get`, with the key's value at the requested timestamp.
    Got(Key, Timestamp, Vec<u64>),
    /// The transaction with the given start timestamp is blocked by another transaction's lock. The
    /// flag is true if that lock has expired.
    Blocked(Key, Timestamp, Claim, bool),
    /// A request to lock a key and stage its new value.
    Prewrite(Key, Claim, Vec<u64>),
    /// The response to a prewrite by the transaction with the given start timestamp.
    Prewritten(Key, Timestamp, PrewriteResult),
    /// A request to commit a key, with the transaction's start and commit timestamps.
    Commit(Key, Timestamp, Timestamp),
    /// The response to `Commit`. The flag is false if the transaction was rolled back instead.
    Committed(Key, Timestamp, bool),
    /// A request to roll back a key for the transaction with the given start timestamp.
    Rollback(Key, Timestamp),
    /// A request for the status of the transaction with the given start timestamp. If the flag is
    /// true, the store rolls the transaction back when it has no record of it.
    Check(Key, Timestamp, bool),
    /// The response to `Check`, with the transaction's status.
    Checked(Key, Timestamp, TransactionStatus),
}
