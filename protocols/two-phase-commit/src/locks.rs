//! Shared and exclusive account locks, with wait-die deadlock prevention.
//!
//! Invariant: a transaction waits only for younger transactions, so the wait-for graph has no
//! cycles.

use super::message::TxnId;
use squall::prelude::*;
use squall::sorted::VecMap;
use std::collections::VecDeque;

/// A transaction's wait-die priority, based on the coordinator's wall clock at the first attempt.
/// An earlier start is older, and retries keep the original age. Clock skew affects only fairness.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Age {
    /// Wall-clock time of the first attempt.
    pub began: WallTime,
    /// The transaction's coordinator.
    pub coordinator: NodeId,
    /// The coordinator's sequence number for the first attempt.
    pub number: u32,
}

/// The mode in which an account is locked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Mode {
    /// A read lock, which is compatible with other read locks.
    Shared,
    /// A write lock, which excludes all other transactions.
    Exclusive,
}

/// The immediate or deferred result of a lock request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LockEvent {
    /// The transaction holds all the locks that it requested.
    Granted(TxnId),
    /// The transaction conflicted with an older one and has lost all its locks.
    Died(TxnId),
}

#[derive(Clone, Copy, Debug)]
struct LockRequest {
    txn: TxnId,
    age: Age,
    mode: Mode,
}

#[derive(Debug, Default)]
struct Lock {
    holders: Vec<LockRequest>,
    /// Waiting requests. Each is older than all requests ahead of it in the queue.
    queue: VecDeque<LockRequest>,
}

impl Lock {
    /// Returns true if `request` is compatible with all current holders.
    fn is_compatible(&self, request: LockRequest) -> bool {
        let shared = request.mode == Mode::Shared;
        self.holders.iter().all(|held| shared && held.mode == Mode::Shared)
    }
}

/// The accounts that a transaction has yet to lock, in reverse order.
#[derive(Debug)]
struct PendingLocks {
    request: LockRequest,
    remaining: Vec<u32>,
}

/// The lock table of one manager.
#[derive(Debug, Default)]
pub(super) struct LockTable {
    accounts: VecMap<u32, Lock>,
    pending: VecMap<TxnId, PendingLocks>,
}

impl LockTable {
    /// Requests locks on `accounts`, in order, and returns the resulting events.
    pub(super) fn request(
        &mut self,
        txn: TxnId,
        age: Age,
        mode: Mode,
        accounts: &[u32],
    ) -> Vec<LockEvent> {
        let remaining = accounts.iter().rev().copied().collect();
        self.pending
            .insert(txn, PendingLocks { request: LockRequest { txn, age, mode }, remaining });
        let mut events = Vec::new();
        self.acquire_remaining(txn, &mut events);
        events
    }

    /// Restores the exclusive locks that a transaction held before a restart.
    pub(super) fn restore_exclusive(
        &mut self,
        txn: TxnId,
        age: Age,
        accounts: impl Iterator<Item = u32>,
    ) {
        for account in accounts {
            let request = LockRequest { txn, age, mode: Mode::Exclusive };
            self.accounts.entry(account).or_default().holders.push(request);
        }
    }

    /// Releases all of a transaction's locks and cancels its waiting requests.
    pub(super) fn release(&mut self, txn: TxnId) -> Vec<LockEvent> {
        let mut events = Vec::new();
        self.remove_txn(txn, &mut events);
        events
    }

    /// Returns the transactions that hold locks, once for each lock held.
    pub(super) fn holders(&self) -> impl Iterator<Item = TxnId> {
        self.accounts.values().flat_map(|lock| &lock.holders).map(|request| request.txn)
    }

    fn acquire_remaining(&mut self, txn: TxnId, events: &mut Vec<LockEvent>) {
        while let Some(pending) = self.pending.get_mut(&txn) {
            let Some(account) = pending.remaining.last() else {
                self.pending.remove(&txn);
                return events.push(LockEvent::Granted(txn));
            };
            let request = pending.request;
            let lock = self.accounts.entry(*account).or_default();
            if lock.queue.is_empty() && lock.is_compatible(request) {
                lock.holders.push(request);
                pending.remaining.pop();
                continue;
            }
            if lock.holders.iter().chain(&lock.queue).all(|other| request.age < other.age) {
                return lock.queue.push_back(request);
            }
            events.push(LockEvent::Died(txn));
            return self.remove_txn(txn, events);
        }
    }

    fn remove_txn(&mut self, txn: TxnId, events: &mut Vec<LockEvent>) {
        self.pending.remove(&txn);
        let mut freed = Vec::new();
        for (account, lock) in &mut self.accounts {
            let before = lock.holders.len() + lock.queue.len();
            lock.holders.retain(|request| request.txn != txn);
            lock.queue.retain(|request| request.txn != txn);
            if lock.holders.len() + lock.queue.len() < before {
                freed.push(*account);
            }
        }
        for account in freed {
            self.grant_waiters(account, events);
        }
    }

    /// Grants the lock to the waiters at the front of the queue that are now compatible.
    fn grant_waiters(&mut self, account: u32, events: &mut Vec<LockEvent>) {
        let Some(lock) = self.accounts.get_mut(&account) else { return };
        let mut granted = Vec::new();
        while let Some(request) =
            lock.queue.front().copied().filter(|request| lock.is_compatible(*request))
        {
            lock.queue.pop_front();
            lock.holders.push(request);
            granted.push(request.txn);
        }
        for txn in granted {
            if let Some(pending) = self.pending.get_mut(&txn) {
                pending.remaining.pop();
            }
            self.acquire_remaining(txn, events);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn txn_with_age(number: u32) -> (TxnId, Age) {
        let coordinator = NodeId::node(0);
        let age = Age { began: WallTime::ZERO, coordinator, number };
        (TxnId { coordinator, boot: 0, number }, age)
    }

    /// Runs a script of lock requests and releases (`None`), and checks the events of each step.
    /// Transactions with lower numbers are older.
    fn assert_lock_events(script: &[(u32, Option<Mode>, &[u32])], expected: &[&str]) {
        let mut locks = LockTable::default();
        let actual = script.iter().map(|(number, mode, accounts)| {
            let (txn, age) = txn_with_age(*number);
            let events = match mode {
                Some(mode) => locks.request(txn, age, *mode, accounts),
                None => locks.release(txn),
            };
            let descriptions = events.iter().map(|event| match event {
                LockEvent::Granted(txn) => format!("{} granted", txn.number),
                LockEvent::Died(txn) => format!("{} died", txn.number),
            });
            descriptions.collect::<Vec<String>>().join(", ")
        });
        assert_eq!(actual.collect::<Vec<String>>(), expected);
    }

    #[test]
    fn readers_share_lock_and_writer_waits() {
        let (shared, exclusive) = (Some(Mode::Shared), Some(Mode::Exclusive));
        assert_lock_events(
            &[
                (5, shared, &[0]),
                (6, shared, &[0]),
                (4, exclusive, &[0]),
                (5, None, &[]),
                (6, None, &[]),
            ],
            &["5 granted", "6 granted", "", "", "4 granted"],
        );
    }

    #[test]
    fn younger_txn_dies_and_older_txn_waits() {
        let exclusive = Some(Mode::Exclusive);
        assert_lock_events(
            &[
                (5, exclusive, &[0]),
                (6, exclusive, &[0]),
                (3, exclusive, &[1, 0]),
                (4, exclusive, &[0]),
            ],
            &["5 granted", "6 died", "", "4 died"],
        );
    }

    #[test]
    fn aborted_txn_releases_its_locks() {
        let exclusive = Some(Mode::Exclusive);
        assert_lock_events(
            &[
                (5, exclusive, &[1]),
                (6, exclusive, &[0]),
                (4, exclusive, &[0]),
                (7, exclusive, &[2, 1]),
                (3, exclusive, &[2]),
            ],
            &["5 granted", "6 granted", "", "7 died", "3 granted"],
        );
    }

    #[test]
    fn granted_waiter_requests_its_next_lock() {
        let exclusive = Some(Mode::Exclusive);
        assert_lock_events(
            &[
                (5, exclusive, &[0]),
                (6, exclusive, &[1]),
                (4, exclusive, &[0, 1]),
                (5, None, &[]),
                (6, None, &[]),
            ],
            &["5 granted", "6 granted", "", "", "4 granted"],
        );
    }
}
