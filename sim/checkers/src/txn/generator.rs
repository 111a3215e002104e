//! Generates transaction histories by simulating a database that provides one isolation level and
//! no stronger level.
//!
//! The generated history depends only on the generator's fields and always satisfies the configured
//! level.

use super::{Transactions, Txn, TxnOp, TxnOutcome};
use crate::generator::SplitMix64;
use crate::history::Process;

/// The isolation level that the simulated database provides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// Each transaction executes atomically at a single point in time.
    StrictSerializable,
    /// Each transaction reads from a snapshot taken at its start, and the first committer wins.
    Snapshot,
    /// Each read returns the latest committed value, and writes are applied at commit.
    ReadCommitted,
}

/// Parameters for generating a random transaction history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TxnGenerator {
    /// The seed for all random choices.
    pub seed: u64,
    /// The maximum number of concurrent transactions.
    pub clients: u32,
    /// The total number of transactions.
    pub transactions: u32,
    /// The number of keys in use at any time.
    pub keys: u32,
    /// The number of writes to a key before it is replaced by a fresh key.
    pub writes_per_key: u32,
    /// The maximum number of micro-operations per transaction.
    pub ops_max: u32,
    /// Whether keys are append-only lists instead of registers.
    pub lists: bool,
    /// The isolation level that the generated history satisfies.
    pub isolation: Isolation,
}

impl Default for TxnGenerator {
    fn default() -> Self {
        TxnGenerator {
            seed: 0,
            clients: 10,
            transactions: 100,
            keys: 10,
            writes_per_key: 32,
            ops_max: 4,
            lists: true,
            isolation: Isolation::StrictSerializable,
        }
    }
}

struct ActiveTxn {
    txn_index: usize,
    began: u64,
    next_op: usize,
}

struct Database {
    config: TxnGenerator,
    rng: SplitMix64,
    clock: u64,
    history: Transactions,
    /// The versions of each key as (commit time, value), oldest first.
    versions: Vec<Vec<(u64, u32)>>,
    /// The keys in use, each with the number of writes generated for it.
    active_keys: Vec<(u32, u32)>,
    in_flight: Vec<Option<ActiveTxn>>,
    next_value: u32,
}

impl TxnGenerator {
    /// Generates the history.
    #[must_use]
    pub fn generate(self) -> Transactions {
        let keys = self.keys.max(1);
        let mut database = Database {
            config: self,
            rng: SplitMix64::new(self.seed),
            clock: 0,
            history: Transactions { realtime: true, ..Transactions::default() },
            versions: vec![Vec::new(); keys as usize],
            active_keys: (0..keys).map(|key| (key, 0)).collect(),
            in_flight: (0..self.clients.max(1)).map(|_| None).collect(),
            next_value: 0,
        };
        database.run();
        let Database { mut history, versions, next_value: values, .. } = database;
        history.keys = (0..versions.len()).map(|key| key.to_string()).collect();
        history.values = (0..values).map(|value| value.to_string()).collect();
        history
    }
}

impl Database {
    fn run(&mut self) {
        loop {
            let client = self.rng.below(self.in_flight.len() as u32) as usize;
            self.clock += 1;
            match self.in_flight[client].take() {
                None if self.history.txns.len() < self.config.transactions as usize => {
                    self.in_flight[client] = Some(self.begin(client));
                }
                None => {}
                Some(mut active_txn) => {
                    let is_atomic = self.config.isolation == Isolation::StrictSerializable;
                    let length = self.history.txns[active_txn.txn_index].ops.len();
                    if is_atomic && active_txn.next_op == 0 {
                        (active_txn.began, active_txn.next_op) = (self.clock, length);
                        (0..length)
                            .for_each(|op| self.execute_read(active_txn.txn_index, op, self.clock));
                        self.install_writes(active_txn.txn_index);
                        self.in_flight[client] = Some(active_txn);
                    } else if active_txn.next_op < length {
                        let at = match self.config.isolation {
                            Isolation::Snapshot => active_txn.began,
                            Isolation::StrictSerializable | Isolation::ReadCommitted => self.clock,
                        };
                        self.execute_read(active_txn.txn_index, active_txn.next_op, at);
                        active_txn.next_op += 1;
                        self.in_flight[client] = Some(active_txn);
                    } else {
                        self.commit(&active_txn, is_atomic);
                    }
                }
            }
            let idle = self.in_flight.iter().all(Option::is_none);
            if idle && self.history.txns.len() == self.config.transactions as usize {
                return;
            }
        }
    }

    fn begin(&mut self, client: usize) -> ActiveTxn {
        let length = 1 + self.rng.below(self.config.ops_max);
        let ops = (0..length).map(|_| self.generate_op()).collect();
        let txn_index = self.history.txns.len();
        self.history.txns.push(Txn {
            process: Process::for_client(client as u32 + 1),
            line: self.clock,
            invoked: self.clock,
            completed: None,
            outcome: TxnOutcome::Unknown,
            ops,
        });
        ActiveTxn { txn_index, began: self.clock, next_op: 0 }
    }

    fn generate_op(&mut self) -> TxnOp {
        let slot = self.rng.below(self.active_keys.len() as u32) as usize;
        let key = self.active_keys[slot].0;
        match (self.rng.below(2) == 0, self.config.lists) {
            (true, true) => return TxnOp::List { key, values: None },
            (true, false) => return TxnOp::Read { key, value: None },
            (false, _) => {}
        }
        let value = self.next_value;
        self.next_value += 1;
        self.active_keys[slot].1 += 1;
        if self.active_keys[slot].1 >= self.config.writes_per_key {
            self.active_keys[slot] = (self.versions.len() as u32, 0);
            self.versions.push(Vec::new());
        }
        match self.config.lists {
            true => TxnOp::Append { key, value },
            false => TxnOp::Write { key, value },
        }
    }

    /// Fills in the result of a read from the state at time `at` and the transaction's own writes.
    fn execute_read(&mut self, txn_index: usize, op: usize, at: u64) {
        let txn = &mut self.history.txns[txn_index];
        let (before, rest) = txn.ops.split_at_mut(op);
        match &mut rest[0] {
            TxnOp::Append { .. } | TxnOp::Write { .. } => {}
            TxnOp::List { key, values } => {
                let committed = self.versions[*key as usize].iter();
                let committed = committed.filter(|version| version.0 < at).map(|version| version.1);
                let own = before.iter().filter_map(|op| match op {
                    TxnOp::Append { key: other, value } if other == key => Some(*value),
                    _ => None,
                });
                *values = Some(committed.chain(own).collect());
            }
            TxnOp::Read { key, value } => {
                let mut versions = self.versions[*key as usize].iter().rev();
                let committed = versions.find(|version| version.0 < at).map(|version| version.1);
                let own = before.iter().rev().find_map(|op| match op {
                    TxnOp::Write { key: other, value } if other == key => Some(*value),
                    _ => None,
                });
                *value = Some(own.or(committed));
            }
        }
    }

    fn commit(&mut self, active_txn: &ActiveTxn, installed: bool) {
        let ops = &self.history.txns[active_txn.txn_index].ops;
        let has_conflict = ops.iter().any(|op| match op {
            TxnOp::Append { key, .. } | TxnOp::Write { key, .. } => {
                self.versions[*key as usize].last().is_some_and(|last| last.0 >= active_txn.began)
            }
            TxnOp::List { .. } | TxnOp::Read { .. } => false,
        });
        let txn = &mut self.history.txns[active_txn.txn_index];
        if has_conflict && self.config.isolation == Isolation::Snapshot {
            txn.outcome = TxnOutcome::Aborted;
            return;
        }
        txn.outcome = TxnOutcome::Committed;
        txn.completed = Some(self.clock);
        if !installed {
            self.install_writes(active_txn.txn_index);
        }
    }

    fn install_writes(&mut self, txn_index: usize) {
        for op in &self.history.txns[txn_index].ops {
            if let TxnOp::Append { key, value } | TxnOp::Write { key, value } = op {
                self.versions[*key as usize].push((self.clock, *value));
            }
        }
    }
}
