//! Independently verifies that a witness order proves an isolation level.
//!
//! Snapshot-based and stronger levels are verified by executing the transactions on a reference
//! database. Weaker levels are verified by comparing each read with the writes that must be visible
//! to it.

mod visibility;

use super::{accessed_versions, repeated, txn_writes};
use crate::hashing::FixedMap;
use crate::history::Process;
use crate::txn::repeats::RepeatedValues;
use crate::txn::{Assumptions, Level, Transactions, Txn, TxnOp, TxnOrder, TxnOutcome, Versions};
use std::fmt;

/// The reason why an order does not prove an isolation level. Transactions are identified by their
/// index in the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OrderFlaw {
    /// The transaction appears twice in the order, was aborted or does not exist.
    Misplaced(u32),
    /// The transaction committed but is missing from the order.
    Missing(u32),
    /// The transaction is ordered after a transaction that it must precede.
    Late(u32),
    /// The transaction's reads are impossible at its position in the order.
    Misread(u32),
    /// The transaction has a write-write conflict with a transaction that it did not observe.
    Conflict(u32),
    /// The history has no real-time information. This variant is never returned, because missing
    /// timestamps cannot contradict an order.
    Timeless,
    /// There are too many transactions to compare pairwise, or too many candidate writes for their
    /// reads.
    TooMany,
}

impl fmt::Display for OrderFlaw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (id, problem) = match self {
            OrderFlaw::Misplaced(id) => (id, "is not valid at this position in the order"),
            OrderFlaw::Missing(id) => (id, "committed, but is not in the order"),
            OrderFlaw::Late(id) => (id, "is ordered after a transaction that it must precede"),
            OrderFlaw::Misread(id) => (id, "has a read that is impossible at this position"),
            OrderFlaw::Conflict(id) => (id, "conflicts with a write that it did not observe"),
            OrderFlaw::Timeless => return f.write_str("the history has no real-time information"),
            OrderFlaw::TooMany => return f.write_str("there are too many transactions to verify"),
        };
        write!(f, "T{} {problem}", id + 1)
    }
}

impl std::error::Error for OrderFlaw {}

/// Verifies that `order` proves that `history` satisfies `level`. The order may have been built for
/// a different level.
///
/// # Errors
/// Returns an error if the order does not prove the level.
pub fn verify_level(
    history: &Transactions,
    assume: Assumptions,
    level: Level,
    order: &TxnOrder,
) -> Result<(), OrderFlaw> {
    // These levels are verified by executing the transactions and comparing values, so the writer
    // of each value is irrelevant.
    let executes = [Level::Prefix, Level::ExternalSnapshot, Level::RepeatableRead];
    let by_value = executes.into_iter().any(|weakest| level.covers(weakest))
        && !assume.sequential_keys
        && !assume.linearizable_keys;
    if !by_value && let Some(repeats) = RepeatedValues::find(history, &Versions::new()) {
        return repeated::verify_order(&repeats, assume, level, order);
    }
    verify_distinct_values(history, assume, level, order)
}

/// Like [`verify_level`], but assumes that each value identifies a unique write.
pub(in crate::txn) fn verify_distinct_values(
    history: &Transactions,
    assume: Assumptions,
    level: Level,
    order: &TxnOrder,
) -> Result<(), OrderFlaw> {
    let verifier = OrderVerifier::new(history, assume, order)?;
    verifier.check_key_assumptions()?;
    match level {
        Level::ReadUncommitted
        | Level::ReadCommitted
        | Level::CursorStability
        | Level::MonotonicAtomicView
        | Level::StrongSessionMonotonicAtomicView
        | Level::ReadAtomic
        | Level::StrongSessionReadAtomic
        | Level::Causal
        | Level::ParallelSnapshot
        | Level::StrongSessionParallelSnapshot => verifier.verify_visibility(level),
        Level::Prefix
        | Level::StrongSessionPrefix
        | Level::ExternalSnapshot
        | Level::Snapshot
        | Level::StrongSessionSnapshot => verifier.verify_snapshot_execution(level),
        Level::RepeatableRead
        | Level::Serializable
        | Level::StrongSessionSerializable
        | Level::StrictSerializable => verifier.verify_serial_execution(level),
    }
}

/// The sentinel position of a transaction that is not in the order.
const NOT_IN_ORDER: u32 = u32::MAX;

/// The write that produced a value: its transaction, its operation index, and whether it is that
/// transaction's last write to the key.
#[derive(Clone, Copy)]
struct Writer {
    txn: u32,
    op: usize,
    last: bool,
}

struct OrderVerifier<'t> {
    history: &'t Transactions,
    assume: Assumptions,
    commits: &'t [u32],
    snapshots: &'t [u32],
    /// The position of each transaction in the order.
    positions: Vec<u32>,
    writers: FixedMap<(u32, u32), Writer>,
    nil: Option<u32>,
}

impl<'t> OrderVerifier<'t> {
    fn new(
        history: &'t Transactions,
        assume: Assumptions,
        order: &'t TxnOrder,
    ) -> Result<Self, OrderFlaw> {
        let TxnOrder { commits, snapshots, .. } = order;
        let mut positions = vec![NOT_IN_ORDER; history.txns.len()];
        let mut writers = FixedMap::default();
        for (position, &id) in (0..).zip(commits) {
            let txn = history.txns.get(id as usize).ok_or(OrderFlaw::Misplaced(id))?;
            let late =
                snapshots.get(position as usize).is_some_and(|&snapshot| snapshot > position);
            if positions[id as usize] != NOT_IN_ORDER || txn.outcome == TxnOutcome::Aborted || late
            {
                return Err(OrderFlaw::Misplaced(id));
            }
            positions[id as usize] = position;
            for (op, key, value) in txn_writes(txn) {
                let last = txn_writes(txn).filter(|write| write.1 == key).last();
                let last = last.is_some_and(|write| write.0 == op);
                writers.insert((key, value), Writer { txn: id, op, last });
            }
        }
        let committed = |txn: &Txn| txn.outcome == TxnOutcome::Committed;
        let all = (0..).zip(&history.txns);
        let mut missing =
            all.filter(|&(id, txn)| committed(txn) && positions[id as usize] == NOT_IN_ORDER);
        match missing.next() {
            Some((id, _)) => Err(OrderFlaw::Missing(id)),
            None => Ok(OrderVerifier {
                history,
                assume,
                commits,
                snapshots,
                positions,
                writers,
                nil: history.nil_index(),
            }),
        }
    }

    fn txn(&self, id: u32) -> &'t Txn {
        &self.history.txns[id as usize]
    }

    fn is_committed(&self, id: u32) -> bool {
        self.txn(id).outcome == TxnOutcome::Committed
    }

    /// Returns the committed transactions in commit order.
    fn committed_txns(&self) -> impl Iterator<Item = u32> {
        self.commits.iter().copied().filter(|&id| self.is_committed(id))
    }

    /// Returns true if a register read must be checked. Reads of values written outside the history
    /// are skipped unless the history is assumed to be closed.
    fn is_checkable_read(&self, key: u32, value: Option<u32>) -> bool {
        let wrote = |value| self.history.txns.iter().any(|txn| super::wrote_value(txn, key, value));
        self.assume.closed
            || value.is_none_or(|value| self.writers.contains_key(&(key, value)) || wrote(value))
    }

    /// Returns true if a register that stores `stored` can return `read`.
    fn read_matches(&self, stored: Option<u32>, read: Option<u32>) -> bool {
        stored == read || (read.is_none() && stored == self.nil)
    }

    /// Checks that the order preserves the order of transactions within each session.
    fn check_session_order(&self) -> Result<(), OrderFlaw> {
        let mut last: FixedMap<Process, u32> = FixedMap::default();
        for id in self.committed_txns() {
            if last.insert(self.txn(id).process, id).is_some_and(|before| before > id) {
                return Err(OrderFlaw::Late(id));
            }
        }
        Ok(())
    }

    /// Checks that a transaction that completed before another was invoked is ordered first.
    fn check_real_time_order(&self) -> Result<(), OrderFlaw> {
        if !self.history.realtime {
            return Ok(());
        }
        let mut began = 0;
        for &id in self.commits {
            let Txn { invoked, completed, .. } = *self.txn(id);
            if completed.is_some_and(|at| at < began) {
                return Err(OrderFlaw::Late(id));
            }
            // If no invocation was recorded, the start time is unknown.
            if completed.is_none_or(|at| at > invoked) {
                began = began.max(invoked);
            }
        }
        Ok(())
    }

    /// Executes the transactions serially and checks every read.
    fn verify_serial_execution(&self, level: Level) -> Result<(), OrderFlaw> {
        if level.covers(Level::StrongSessionSerializable) {
            self.check_session_order()?;
        }
        if level == Level::StrictSerializable {
            self.check_real_time_order()?;
        }
        // Repeatable read does not require a transaction to observe its own writes.
        let external = level == Level::RepeatableRead;
        let mut lists = vec![Vec::new(); self.history.keys.len()];
        let mut registers = vec![None; self.history.keys.len()];
        for &id in self.commits {
            let mut before: FixedMap<u32, (usize, Option<u32>)> = FixedMap::default();
            for op in &self.txn(id).ops {
                let is_valid = match *op {
                    TxnOp::Append { key, value } => {
                        before.entry(key).or_insert((lists[key as usize].len(), None));
                        lists[key as usize].push(value);
                        true
                    }
                    TxnOp::Write { key, value } => {
                        before.entry(key).or_insert((0, registers[key as usize]));
                        registers[key as usize] = Some(value);
                        true
                    }
                    TxnOp::List { key, values: Some(ref values) } => {
                        let list = &lists[key as usize];
                        let others = before.get(&key).map_or(list.len(), |before| before.0);
                        *values == *list
                            || (external && values.len() >= others && list.starts_with(values))
                    }
                    TxnOp::Read { key, value: Some(value) } => {
                        let found = before.get(&key).map(|before| before.1);
                        self.read_matches(registers[key as usize], value)
                            || (external
                                && found.is_some_and(|found| self.read_matches(found, value)))
                            || !self.is_checkable_read(key, value)
                    }
                    TxnOp::List { values: None, .. } | TxnOp::Read { value: None, .. } => true,
                };
                if !is_valid {
                    return Err(OrderFlaw::Misread(id));
                }
            }
        }
        Ok(())
    }

    /// Executes each transaction on its snapshot and checks its reads and write conflicts.
    fn verify_snapshot_execution(&self, level: Level) -> Result<(), OrderFlaw> {
        // The versions of each key, as (commit position, value).
        let mut versions: Vec<Vec<(u32, u32)>> = vec![Vec::new(); self.history.keys.len()];
        let mut sessions: FixedMap<Process, u32> = FixedMap::default();
        let prefix = matches!(level, Level::Prefix | Level::StrongSessionPrefix);
        if level.requires_session_order() {
            self.check_session_order()?;
        }
        for (position, &id) in (0..).zip(self.commits) {
            let txn = self.txn(id);
            let snapshot = self.snapshots.get(position as usize).copied().unwrap_or(position);
            if self.is_committed(id) && level.requires_session_order() {
                let previous_end = sessions.insert(txn.process, position + 1);
                if previous_end.is_some_and(|previous_end| previous_end > snapshot) {
                    return Err(OrderFlaw::Late(id));
                }
            }
            self.check_snapshot_reads(id, &versions, snapshot, level == Level::ExternalSnapshot)?;
            let unseen =
                |key: u32| versions[key as usize].last().is_some_and(|last| last.0 >= snapshot);
            if !prefix && txn_writes(txn).any(|(_, key, _)| unseen(key)) {
                return Err(OrderFlaw::Conflict(id));
            }
            for (_, key, value) in txn_writes(txn) {
                versions[key as usize].push((position, value));
            }
        }
        Ok(())
    }

    /// Checks that a transaction's reads match its snapshot and its own writes. If `external` is
    /// set, the reads may miss the transaction's own writes.
    fn check_snapshot_reads(
        &self,
        id: u32,
        versions: &[Vec<(u32, u32)>],
        snapshot: u32,
        external: bool,
    ) -> Result<(), OrderFlaw> {
        let ops = &self.txn(id).ops;
        for (op_index, op) in ops.iter().enumerate() {
            let stored = |key: u32| {
                let all = &versions[key as usize];
                let until = all.partition_point(|version| version.0 < snapshot);
                all[..until].iter().map(|version| version.1)
            };
            let own = |key: u32| {
                let before = txn_writes(self.txn(id)).filter(move |write| write.0 < op_index);
                before.filter(move |write| write.1 == key).map(|write| write.2)
            };
            let is_valid = match *op {
                TxnOp::List { key, values: Some(ref values) } => {
                    stored(key).chain(own(key)).eq(values.iter().copied())
                        || (external && {
                            let all: Vec<u32> = stored(key).chain(own(key)).collect();
                            values.len() >= stored(key).count() && all.starts_with(values)
                        })
                }
                TxnOp::Read { key, value: Some(value) } => {
                    self.read_matches(own(key).last().or(stored(key).next_back()), value)
                        || (external && self.read_matches(stored(key).next_back(), value))
                        || !self.is_checkable_read(key, value)
                }
                _ => true,
            };
            if !is_valid {
                return Err(OrderFlaw::Misread(id));
            }
        }
        Ok(())
    }

    /// Checks that each key's version order respects session order or real time, if keys are
    /// assumed to be sequential or linearizable.
    fn check_key_assumptions(&self) -> Result<(), OrderFlaw> {
        let Assumptions { sequential_keys, linearizable_keys, .. } = self.assume;
        if !sequential_keys && !linearizable_keys {
            return Ok(());
        }
        let version_position = |key: u32, version: Option<u32>| match version {
            None => Some((0, 0)),
            Some(value) => {
                let writer = self.writers.get(&(key, value))?;
                Some((self.positions[writer.txn as usize] + 1, writer.op))
            }
        };
        for key in 0..self.history.keys.len() as u32 {
            let accesses = (0..self.history.txns.len() as u32).filter(|&id| self.is_committed(id));
            let accesses = accesses.filter_map(|id| {
                let versions = accessed_versions(self.txn(id), key);
                Some((
                    id,
                    version_position(key, *versions.first()?)?,
                    version_position(key, *versions.last()?)?,
                ))
            });
            let accesses: Vec<_> = accesses.collect();
            for &(one, _, last_version) in &accesses {
                for &(two, first_version, _) in &accesses {
                    let (first, second) = (self.txn(one), self.txn(two));
                    let session = first.process == second.process && one < two;
                    let has_invocation = second.completed.is_none_or(|at| at > second.invoked);
                    let time =
                        has_invocation && first.completed.is_some_and(|at| at < second.invoked);
                    if ((sequential_keys && session) || (linearizable_keys && time))
                        && last_version > first_version
                    {
                        return Err(OrderFlaw::Late(one));
                    }
                }
            }
        }
        Ok(())
    }
}
