//! The replicated state machine: keys with their revisions, leases, and the changes since the last
//! compaction.
//!
//! Invariant: an operation that modifies keys increments the revision by exactly one, regardless of
//! how many keys it modifies. Other operations leave the revision unchanged (`storeTxnWrite.End` in
//! server/storage/mvcc/kvstore_txn.go).

use super::operation::{
    Answer, Compare, Entry, KeyRange, Lease, Operation, Outcome, Step, StoreKey, Txn,
};
use squall::prelude::*;
use squall::sorted::VecMap;
use squall_raft::Service;
use squall_shared::watches::{Changes, Revision};
use std::fmt;

/// A write to a key, or its deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Change {
    /// The key that changed.
    pub name: StoreKey,
    /// The new entry, or `None` if the key was deleted.
    pub entry: Option<Entry>,
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.entry {
            Some(entry) => write!(f, "{entry}"),
            None => write!(f, "no {}", self.name),
        }
    }
}

/// The key-value store that each etcd member replicates.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Store {
    revision: Revision,
    entries: VecMap<StoreKey, Entry>,
    leases: VecMap<Lease, Span>,
    changes: Changes<Change>,
}

impl Default for Store {
    /// Returns an empty store, which starts at revision 1.
    fn default() -> Store {
        Store {
            revision: Revision(1),
            entries: VecMap::new(),
            leases: VecMap::new(),
            changes: Changes::default(),
        }
    }
}

impl Store {
    /// Returns the current revision.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// Returns the changes since the last compaction.
    #[must_use]
    pub fn changes(&self) -> &Changes<Change> {
        &self.changes
    }

    /// Returns all leases with their TTLs.
    pub fn leases(&self) -> impl Iterator<Item = (Lease, Span)> {
        self.leases.iter().map(|(lease, ttl)| (*lease, *ttl))
    }

    /// Returns true if `lease` exists.
    #[must_use]
    pub fn has_lease(&self, lease: Lease) -> bool {
        self.leases.contains_key(&lease)
    }

    fn evaluate_compare(&self, compare: &Compare) -> bool {
        match compare {
            Compare::Value(name, value) => {
                self.entries.get(name).is_some_and(|entry| entry.value == *value)
            }
            Compare::Created(name, revision) => {
                let created = self.entries.get(name).map(|entry| entry.created);
                created.unwrap_or_default() == *revision
            }
        }
    }

    /// Returns the oldest key in the lock queue.
    pub(super) fn lock_holder(&self) -> Option<Entry> {
        self.get(KeyRange::Locks).into_iter().min_by_key(|entry| entry.created)
    }

    pub(super) fn get(&self, names: KeyRange) -> Vec<Entry> {
        match names {
            KeyRange::One(name) => self.entries.get(&name).copied().into_iter().collect(),
            _ => {
                self.entries.values().filter(|entry| names.contains(entry.name)).copied().collect()
            }
        }
    }

    /// Writes a key as part of the next revision. The caller must increment the revision.
    fn put(&mut self, name: StoreKey, value: u64, lease: Option<Lease>) {
        let modified = self.revision.next();
        let before = self.entries.get(&name);
        let created = before.map_or(modified, |entry| entry.created);
        let version = before.map_or(1, |entry| entry.version + 1);
        let entry = Entry { name, value, created, modified, version, lease };
        self.entries.insert(name, entry);
        self.changes.add(modified, Change { name, entry: Some(entry) });
    }

    /// Deletes a key as part of the next revision. Returns true if the key existed.
    fn delete(&mut self, name: StoreKey) -> bool {
        let existed = self.entries.remove(&name).is_some();
        if existed {
            self.changes.add(self.revision.next(), Change { name, entry: None });
        }
        existed
    }

    fn execute_txn(&mut self, txn: &Txn) -> Outcome {
        let has_unknown_lease = |step: &Step| match step {
            Step::Put { lease: Some(lease), .. } => !self.has_lease(*lease),
            Step::Put { .. } | Step::Get(_) | Step::Delete(_) => false,
        };
        let succeeded = txn.compares.iter().all(|compare| self.evaluate_compare(compare));
        let steps = if succeeded { &txn.then } else { &txn.otherwise };
        if steps.iter().any(has_unknown_lease) {
            return Outcome::NoLease;
        }
        let (mut found, mut changed) = (Vec::new(), false);
        for step in steps {
            match *step {
                Step::Get(names) => found.push(self.get(names)),
                Step::Put { name, value, lease } => {
                    self.put(name, value, lease);
                    changed = true;
                }
                Step::Delete(name) => changed |= self.delete(name),
            }
        }
        if changed {
            self.revision = self.revision.next();
        }
        Outcome::Txn { succeeded, found }
    }

    fn revoke_lease(&mut self, lease: Lease) -> Outcome {
        if self.leases.remove(&lease).is_none() {
            return Outcome::NoLease;
        }
        let attached = self.entries.values().filter(|entry| entry.lease == Some(lease));
        let attached: Vec<StoreKey> = attached.map(|entry| entry.name).collect();
        for name in &attached {
            self.delete(*name);
        }
        if !attached.is_empty() {
            self.revision = self.revision.next();
        }
        Outcome::Done
    }
}

impl Service for Store {
    type Operation = Operation;
    type Answer = Answer;

    fn is_read(operation: &Operation) -> bool {
        match operation {
            Operation::Txn(txn) => txn.is_read_only(),
            Operation::KeepAlive(_) => true,
            Operation::Grant { .. } | Operation::Revoke(_) | Operation::Compact(_) => false,
        }
    }

    fn read(&self, operation: &Operation) -> Answer {
        let result = match operation {
            Operation::Txn(txn) => {
                let succeeded = txn.compares.iter().all(|compare| self.evaluate_compare(compare));
                let steps = if succeeded { &txn.then } else { &txn.otherwise };
                let found = steps.iter().filter_map(|step| match step {
                    Step::Get(names) => Some(self.get(*names)),
                    Step::Put { .. } | Step::Delete(_) => None,
                });
                Outcome::Txn { succeeded, found: found.collect() }
            }
            Operation::KeepAlive(lease) if !self.has_lease(*lease) => Outcome::NoLease,
            _ => Outcome::Done,
        };
        Answer { revision: self.revision, result }
    }

    fn apply(&mut self, operation: &Operation) -> Answer {
        let result = match operation {
            Operation::Txn(txn) => self.execute_txn(txn),
            Operation::Grant { lease, ttl } => {
                self.leases.insert(*lease, *ttl);
                Outcome::Done
            }
            Operation::KeepAlive(_) => return self.read(operation),
            Operation::Revoke(lease) => self.revoke_lease(*lease),
            Operation::Compact(revision) => {
                self.changes.compact(*revision);
                Outcome::Done
            }
        };
        Answer { revision: self.revision, result }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const X: StoreKey = StoreKey::Data(Key(0));
    const Y: StoreKey = StoreKey::Data(Key(1));

    fn put(name: StoreKey, value: u64) -> Step {
        Step::Put { name, value, lease: None }
    }

    fn apply_and_format(store: &mut Store, operation: Operation) -> String {
        store.apply(&operation).to_string()
    }

    #[test]
    fn txn_increments_revision_once_unless_nothing_changes() {
        let mut store = Store::default();
        assert_eq!(
            apply_and_format(&mut store, Operation::from_steps(vec![put(X, 7), put(Y, 8)])),
            "ok @2"
        );
        assert_eq!(
            apply_and_format(
                &mut store,
                Operation::from_steps(vec![Step::Delete(StoreKey::Guarded)])
            ),
            "ok @2"
        );
        assert_eq!(apply_and_format(&mut store, Operation::from_steps(vec![put(X, 9)])), "ok @3");
        let entry = store.get(KeyRange::One(X))[0];
        assert_eq!((entry.created, entry.modified, entry.version), (Revision(2), Revision(3), 2));
        apply_and_format(&mut store, Operation::from_steps(vec![Step::Delete(X)]));
        apply_and_format(&mut store, Operation::from_steps(vec![put(X, 1)]));
        let entry = store.get(KeyRange::One(X))[0];
        assert_eq!((entry.created, entry.version), (Revision(5), 1));
    }

    #[test]
    fn txn_succeeds_only_if_all_conditions_hold() {
        let mut store = Store::default();
        apply_and_format(&mut store, Operation::from_steps(vec![put(X, 7)]));
        let txn = |value| {
            let compares = vec![Compare::Value(X, value), Compare::Created(Y, Revision(0))];
            let otherwise = vec![Step::Get(KeyRange::Data)];
            Operation::Txn(Txn { compares, then: vec![put(Y, 1)], otherwise })
        };
        assert_eq!(apply_and_format(&mut store, txn(6)), "x=7 @2");
        assert_eq!(apply_and_format(&mut store, txn(7)), "ok @3");
        assert_eq!(apply_and_format(&mut store, txn(7)), "x=7 y=1 @3");
    }

    #[test]
    fn revoke_deletes_attached_keys_in_one_revision() {
        let mut store = Store::default();
        let lease = Lease(5);
        let put_with_lease = |name| Step::Put { name, value: 1, lease: Some(lease) };
        let both = Operation::from_steps(vec![put_with_lease(X), put_with_lease(Y)]);
        assert_eq!(apply_and_format(&mut store, both.clone()), "no such lease @1");
        apply_and_format(&mut store, Operation::Grant { lease, ttl: Span::secs(2) });
        assert_eq!(apply_and_format(&mut store, both), "ok @2");
        assert_eq!(apply_and_format(&mut store, Operation::Revoke(lease)), "ok @3");
        assert!(store.get(KeyRange::All).is_empty());
        let deleted = store.changes().since(Revision(3)).expect("nothing is compacted").count();
        assert_eq!(deleted, 2);
    }
}
