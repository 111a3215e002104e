//! Requests to etcd and their responses.

use squall::prelude::*;
use squall_shared::watches::Revision;
use std::fmt;

/// A lease id. Ids are never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Lease(pub u64);

/// A key in the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StoreKey {
    /// A data key, which clients read and write.
    Data(Key),
    /// A session's entry in the lock queue.
    Lock(Lease),
    /// The key whose value is protected by the lock.
    Guarded,
}

/// A range of keys to read or watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum KeyRange {
    /// A single key.
    One(StoreKey),
    /// All data keys.
    Data,
    /// All keys in the lock queue.
    Locks,
    /// Every key in the store.
    All,
}

impl KeyRange {
    /// Returns true if the range contains the key `name`.
    #[must_use]
    pub fn contains(self, name: StoreKey) -> bool {
        match self {
            KeyRange::One(one) => one == name,
            KeyRange::Data => matches!(name, StoreKey::Data(_)),
            KeyRange::Locks => matches!(name, StoreKey::Lock(_)),
            KeyRange::All => true,
        }
    }
}

/// A request to etcd. Members persist requests in a disk format that does not allow fields to be
/// skipped.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Operation {
    /// Range, Put, DeleteRange or Txn: a list of steps that is applied atomically.
    Txn(Txn),
    /// LeaseGrant: creates a lease.
    Grant {
        /// The id of the new lease.
        lease: Lease,
        /// How long the lease lasts without a renewal.
        ttl: Span,
    },
    /// LeaseKeepAlive: renews a lease.
    KeepAlive(Lease),
    /// LeaseRevoke: deletes the lease and all keys attached to it.
    Revoke(Lease),
    /// Compact: discards the change history before the given revision.
    Compact(Revision),
}

/// An atomic if/then/else transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Txn {
    /// The conditions that select the branch.
    #[serde(default, rename = "if")]
    pub compares: Vec<Compare>,
    /// The steps to execute if all conditions hold.
    pub then: Vec<Step>,
    /// The steps to execute if any condition fails.
    #[serde(default, rename = "else")]
    pub otherwise: Vec<Step>,
}

/// A transaction condition on one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Compare {
    /// The key has the given value.
    Value(StoreKey, u64),
    /// The key was created at the given revision. Revision 0 means that the key does not exist.
    Created(StoreKey, Revision),
}

/// A step of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Step {
    /// Reads a range of keys.
    Get(KeyRange),
    /// Sets the value of a key.
    Put {
        /// The key to write.
        name: StoreKey,
        /// The new value.
        value: u64,
        /// The lease to attach the key to, if any.
        #[serde(default)]
        lease: Option<Lease>,
    },
    /// Deletes a key.
    Delete(StoreKey),
}

/// A key-value pair with its metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Entry {
    /// The entry's key.
    pub name: StoreKey,
    /// The current value of the key.
    pub value: u64,
    /// The revision at which the key was created.
    pub created: Revision,
    /// The revision at which the key was last modified.
    pub modified: Revision,
    /// Number of writes to the key since it was created.
    pub version: u64,
    /// The lease that the key is attached to, if any.
    pub lease: Option<Lease>,
}

/// A member's response to an operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Answer {
    /// The store's revision at the time of the response.
    pub revision: Revision,
    /// The result of the operation.
    pub result: Outcome,
}

/// The result of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The result of a transaction.
    Txn {
        /// Whether all conditions held.
        succeeded: bool,
        /// The entries returned by each `Get` step.
        found: Vec<Vec<Entry>>,
    },
    /// The operation succeeded.
    Done,
    /// The lease does not exist.
    NoLease,
}

impl Operation {
    /// Creates a transaction without conditions.
    #[must_use]
    pub fn from_steps(then: Vec<Step>) -> Operation {
        Operation::Txn(Txn { then, ..Txn::default() })
    }
}

impl Txn {
    /// Returns true if neither branch modifies the store.
    #[must_use]
    pub fn is_read_only(&self) -> bool {
        self.then.iter().chain(&self.otherwise).all(|step| matches!(step, Step::Get(_)))
    }
}

impl fmt::Display for Lease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", self.0)
    }
}

impl fmt::Display for StoreKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StoreKey::Data(key) => key.fmt(f),
            StoreKey::Lock(lease) => write!(f, "lock/{lease}"),
            StoreKey::Guarded => f.write_str("guarded"),
        }
    }
}

impl fmt::Display for KeyRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            KeyRange::One(name) => name.fmt(f),
            KeyRange::Data => f.write_str("data"),
            KeyRange::Locks => f.write_str("lock/*"),
            KeyRange::All => f.write_str("*"),
        }
    }
}

impl fmt::Display for Compare {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Compare::Value(name, value) => write!(f, "{name}={value}"),
            Compare::Created(name, Revision(0)) => write!(f, "no {name}"),
            Compare::Created(name, revision) => write!(f, "{name} since {revision}"),
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Get(names) => write!(f, "Get {names}"),
            Step::Put { name, value, lease: None } => write!(f, "Put {name}={value}"),
            Step::Put { name, lease: Some(_), .. } => write!(f, "Put {name}"),
            Step::Delete(name) => write!(f, "Delete {name}"),
        }
    }
}

/// Displays the items of a slice with a separator between them.
struct SeparatedList<'a, T>(&'a [T], &'a str);

impl<T: fmt::Display> fmt::Display for SeparatedList<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some((first, rest)) = self.0.split_first() else { return f.write_str("nothing") };
        first.fmt(f)?;
        rest.iter().try_for_each(|other| write!(f, "{}{other}", self.1))
    }
}

impl fmt::Display for Txn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.compares.is_empty() {
            write!(f, "If {}: ", SeparatedList(&self.compares, " and "))?;
        }
        SeparatedList(&self.then, ", ").fmt(f)?;
        if !self.otherwise.is_empty() {
            write!(f, "; else {}", SeparatedList(&self.otherwise, ", "))?;
        }
        Ok(())
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Operation::Txn(txn) => txn.fmt(f),
            Operation::Grant { lease, ttl } => write!(f, "Grant {lease} for {ttl}"),
            Operation::KeepAlive(lease) => write!(f, "KeepAlive {lease}"),
            Operation::Revoke(lease) => write!(f, "Revoke {lease}"),
            Operation::Compact(revision) => write!(f, "Compact {revision}"),
        }
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.lease {
            None => write!(f, "{}={}", self.name, self.value),
            Some(_) => write!(f, "{} since {}", self.name, self.created),
        }
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.result {
            Outcome::Txn { succeeded: false, found } if found.is_empty() => {
                f.write_str("not so")?;
            }
            Outcome::Txn { found, .. } if found.is_empty() => f.write_str("ok")?,
            Outcome::Txn { found, .. } => {
                let rows: Vec<SeparatedList<'_, Entry>> =
                    found.iter().map(|entries| SeparatedList(entries, " ")).collect();
                SeparatedList(&rows, ", ").fmt(f)?;
            }
            Outcome::Done => f.write_str("ok")?,
            Outcome::NoLease => f.write_str("no such lease")?,
        }
        write!(f, " @{}", self.revision)
    }
}
