//! Shared and exclusive account locks, with wait-die deadlock prevention.
//!
//! Invariant: a transaction waits only for younger transactions, so the wait-for graph has no
//! cycles.

use super::message::TxnId;
use squall::prelude::*;
use std::collections::{BTreeMap, VecDeque};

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
pub(super) enum Event {
    /// The transaction holds all the locks that it requested.
    Granted(TxnId),
    /// The transaction conflicted with an older one and has lost all its locks.
    Died(TxnId),
}

#[derive(Clone, Copy, Debug)]
struct Claim {
    txn: TxnId,
    age: Age,
    mode: Mode,
}

#[derive(Debug, Default)]
struct Lock {
    holders: Vec<Claim>,
    /// Waiting requests. Each is older than all requests ahead of it in the queue.
    queue: VecDeque<Claim>,
}

impl Lock {
    /// Returns true if `request` is compatible with all current holders.
    fn admits(&self, claim: Claim) -> bool {
        let shared = claim.mode == Mode::Shared;
        self.holders.iter().all(|held| shared && held.mode == Mode::Shared)
    }
}

/// The accounts that a transaction has yet to lock, in reverse order.
#[derive(Debug)]
struct Want {
    claim: Claim,
    left: Vec<u32>,
}

/// The lock table of one manager.
#[derive(Debug, Default)]
pub(super) struct Locks {
    accounts: BTreeMap<u32, Lock>,
    wants: BTreeMap<TxnId, Want>,
}

impl Locks {
    /// Requests locks on `accounts`, in order, and returns the resulting events.
    pub(super) fn request(
        &mut self,
        txn: TxnId,
        age: Age,
        mode: Mode,
        accounts: &[u32],
    ) -> Vec<Event> {
        let left = accounts.iter().rev().copied().collect();
        self.wants.insert(txn, Want { claim: Claim { txn, age, mode }, left });
        let mut events = Vec::new();
        self.go_on(txn, &mut events);
        events
    }

    /// Restores the exclusive locks that a transaction held before a restart.
    pub(super) fn hold(&mut self, txn: TxnId, age: Age, accounts: impl Iterator<Item = u32>) {
        for account in accounts {
            let claim = Claim { txn, age, mode: Mode::Exclusive };
            self.accounts.entry(account).or_default().holders.push(claim);
        }
    }

    /// Releases all of a transaction's locks and cancels its waiting requests.
    pub(super) fn release(&mut self, txn: TxnId) -> Vec<Event> {
        let mut events = Vec::new();
        self.drop(txn, &mut events);
        events
    }

    /// Returns the transactions that hold locks, once for each lock held.
    pub(super) fn holders(&self) -> impl Iterator<Item = TxnId> {
        self.accounts.values().flat_map(|lock| &lock.holders).map(|claim| claim.txn)
    }

    fn go_on(&mut self, txn: TxnId, events: &mut Vec<Event>) {
        while let Some(want) = self.wants.get_mut(&txn) {
            let Some(account) = want.left.last() else {
                self.wants.remove(&txn);
                return events.push(Event::Granted(txn));
            };
            let claim = want.claim;
            let lock = self.accounts.entry(*account).or_default();
            if lock.queue.is_empty() && lock.admits(claim) {
                lock.holders.push(claim);
                want.left.pop();
                continue;
            }
            if lock.holders.iter().chain(&lock.queue).all(|other| claim.age < other.age) {
                return lock.queue.push_back(claim);
            }
            events.push(Event::Died(txn));
            return self.drop(txn, events);
        }
    }

    fn drop(&mut self, txn: TxnId, events: &mut Vec<Event>) {
        self.wants.remove(&txn);
        let mut freed = Vec::new();
        for (account, lock) in &mut self.accounts {
            let before = lock.holders.len() + lock.queue.len();
            lock.holders.retain(|claim| claim.txn != txn);
            lock.queue.retain(|claim| claim.txn != txn);
            if lock.holders.len() + lock.queue.len() < before {
                freed.push(*account);
            }
        }
        for account in freed {
            self.serve(account, events);
        }
    }

    /// Grants the lock to the waiters at the front of the queue that are now compatible.
    fn serve(&mut self, account: u32, events: &mut Vec<Event>) {
        let Some(lock) = self.accounts.get_mut(&account) else { return };
        let mut granted = Vec::new();
        while let Some(claim) = lock.queue.front().copied().filter(|claim| lock.admits(*claim)) {
            lock.queue.pop_front();
            lock.holders.push(claim);
            granted.push(claim.txn);
        }
        for txn in granted {
            if let Some(want) = self.wants.get_mut(&txn) {
                want.left.pop();
            }
            self.go_on(txn, events);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn txn(number: u32) -> (TxnId, Age) {
        let coordinator = NodeId::node(0);
        let age = Age { began: WallTime::ZERO, coordinator, number };
        (TxnId { coordinator, boot: 0, number }, age)
    }

    /// Runs a script of lock requests and releases (`None`), and checks the events of each step.
    /// Transactions with lower numbers are older.
    fn check(script: &[(u32, Option<Mode>, &[u32])], want: &[&str]) {
        let mut locks = Locks::default();
        let said = script.iter().map(|(number, mode, accounts)| {
            let (txn, age) = txn(*number);
            let events = match mode {
                Some(mode) => locks.request(txn, age, *mode, accounts),
                None => locks.release(txn),
            };
            let said = events.iter().map(|event| match event {
                Event::Granted(txn) => format!("{} granted", txn.number),
                Event::Died(txn) => format!("{} died", txn.number),
            });
            said.collect::<Vec<String>>().join(", ")
        });
        assert_eq!(said.collect::<Vec<String>>(), want);
    }

    #[test]
    fn readers_get_on_and_writers_do_not() {
        let (shared, alone) = (Some(Mode::Shared), Some(Mode::Exclusive));
        check(
            &[
                (5, shared, &[0]),
                (6, shared, &[0]),
                (4, alone, &[0]),
                (5, None, &[]),
                (6, None, &[]),
            ],
            &["5 granted", "6 granted", "", "", "4 granted"],
        );
    }

    #[test]
    fn the_younger_dies_and_the_older_waits() {
        let alone = Some(Mode::Exclusive);
        check(
            &[(5, alone, &[0]), (6, alone, &[0]), (3, alone, &[1, 0]), (4, alone, &[0])],
            &["5 granted", "6 died", "", "4 died"],
        );
    }

    #[test]
    fn who_dies_gives_back_what_it_had() {
        let alone = Some(Mode::Exclusive);
        check(
            &[
                (5, alone, &[1]),
                (6, alone, &[0]),
                (4, alone, &[0]),
                (7, alone, &[2, 1]),
                (3, alone, &[2]),
            ],
            &["5 granted", "6 granted", "", "7 died", "3 granted"],
        );
    }

    #[test]
    fn who_waited_goes_on_to_its_next_account() {
        let alone = Some(Mode::Exclusive);
        check(
            &[
                (5, alone, &[0]),
                (6, alone, &[1]),
                (4, alone, &[0, 1]),
                (5, None, &[]),
                (6, None, &[]),
            ],
            &["5 granted", "6 granted", "", "", "4 granted"],
        );
    }
}
