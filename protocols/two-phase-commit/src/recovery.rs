//! A manager's log records, and the state that is recovered from the log after a restart.

use super::locks::Age;
use super::message::TxnId;
use super::termination::Acceptor;
use squall::engine::disk::Replay;
use squall::prelude::*;
use squall::sorted::VecMap;
use squall_shared::accounts::{Balances, Ledger};
use std::collections::{BTreeMap, BTreeSet};

/// A record in a manager's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Record {
    /// The manager voted yes on the transaction.
    Prepared(PreparedTxn),
    /// The manager's promised and accepted ballots for the transaction.
    Ballot(TxnId, Acceptor),
    /// The transaction's outcome: `true` if it committed.
    Ended(TxnId, bool),
}

/// A transaction that the manager has voted yes on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PreparedTxn {
    pub(super) txn: TxnId,
    pub(super) age: Age,
    pub(super) writes: Balances,
    pub(super) writers: Vec<NodeId>,
    pub(super) transfer: Option<u64>,
}

/// The state recovered by replaying the log. The fields match those of `Manager`.
#[derive(Clone, PartialEq)]
pub(super) struct RecoveredState {
    pub(super) ledger: Ledger,
    pub(super) ballots: BTreeMap<TxnId, Acceptor>,
    pub(super) outcome_history: Vec<(TxnId, bool)>,
    pub(super) outcomes: BTreeMap<TxnId, bool>,
    pub(super) transfers: BTreeSet<u64>,
    /// Transactions with a yes vote and no outcome.
    pub(super) in_doubt: VecMap<TxnId, PreparedTxn>,
}

impl RecoveredState {
    pub(super) fn new(ledger: Ledger) -> RecoveredState {
        RecoveredState {
            ledger,
            ballots: BTreeMap::new(),
            outcome_history: Vec::new(),
            outcomes: BTreeMap::new(),
            transfers: BTreeSet::new(),
            in_doubt: VecMap::new(),
        }
    }
}

impl Replay for RecoveredState {
    type Record = Record;

    fn apply(&mut self, record: Record) {
        match record {
            Record::Prepared(prepared) => {
                self.in_doubt.insert(prepared.txn, prepared);
            }
            Record::Ballot(txn, acceptor) => {
                self.ballots.insert(txn, acceptor);
            }
            Record::Ended(txn, committed) => {
                if let (true, Some(prepared)) = (committed, self.in_doubt.remove(&txn)) {
                    prepared.apply(&mut self.ledger, &mut self.transfers);
                }
                self.outcome_history.push((txn, committed));
                self.outcomes.insert(txn, committed);
            }
        }
    }
}

impl PreparedTxn {
    /// Applies the writes of a committed transaction and records its transfer as applied.
    pub(super) fn apply(&self, ledger: &mut Ledger, transfers: &mut BTreeSet<u64>) {
        for (account, balance) in &self.writes {
            ledger.set(*account, *balance);
        }
        transfers.extend(self.transfer);
    }
}
