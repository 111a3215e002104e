//! Checks very small histories by trying every commit order, so that no isolation level remains
//! undecided.

use super::anomaly::{Anomaly, AnomalyKind};
use super::level::Level;
use super::proof::TxnOrder;
use super::report::LevelVerdict;
use super::verify::verify_distinct_values;
use super::{Assumptions, Transactions, TxnOutcome};

/// Maximum number of transactions for the exhaustive search.
pub(super) const EXHAUSTIVE_TXNS_MAX: usize = 4;

/// Returns the transactions that may have taken effect.
pub(super) fn non_aborted_txns(history: &Transactions) -> Vec<u32> {
    let candidates = (0..).zip(&history.txns).filter(|(_, txn)| txn.outcome != TxnOutcome::Aborted);
    candidates.map(|(id, _)| id).collect()
}

/// Decides all undecided levels if the history is small enough. Returns a commit order for each
/// level that holds, and adds an anomaly for each violated level that no existing anomaly explains.
pub(super) fn decide_exhaustively(
    history: &Transactions,
    assume: Assumptions,
    levels: &mut [(Level, LevelVerdict)],
    anomalies: &mut Vec<Anomaly>,
) -> Vec<TxnOrder> {
    let is_undecided = |entry: &(Level, LevelVerdict)| entry.1 == LevelVerdict::Undecided;
    let candidates = non_aborted_txns(history);
    if candidates.len() > EXHAUSTIVE_TXNS_MAX || !levels.iter().any(is_undecided) {
        return Vec::new();
    }
    let mut orders = Vec::new();
    for entry in levels.iter_mut().filter(|entry| is_undecided(entry)) {
        let level = entry.0;
        let mut is_valid =
            |order: &TxnOrder| verify_distinct_values(history, assume, level, order).is_ok();
        let found = find_commit_order(history, level, &candidates, &mut is_valid);
        entry.1 = if found.is_some() { LevelVerdict::Ok } else { LevelVerdict::Violated };
        orders.extend(found);
        if entry.1 == LevelVerdict::Violated
            && !anomalies.iter().any(|anomaly| level.forbids(anomaly.kind))
        {
            let txns = candidates.iter().copied();
            let txns =
                txns.filter(|&id| history.txns[id as usize].outcome == TxnOutcome::Committed);
            let (txns, cycle, kind) = (txns.collect(), Vec::new(), AnomalyKind::NotAt(level));
            let message = format!("no commit order of these transactions satisfies {level}.");
            anomalies.push(Anomaly { kind, txns, cycle, sentence: message });
        }
    }
    orders
}

/// Searches for a commit order that `is_valid` accepts. For snapshot-based levels, also chooses a
/// snapshot for each transaction.
pub(super) fn find_commit_order(
    history: &Transactions,
    level: Level,
    candidates: &[u32],
    is_valid: &mut dyn FnMut(&TxnOrder) -> bool,
) -> Option<TxnOrder> {
    let snapshots = matches!(
        level,
        Level::Prefix
            | Level::StrongSessionPrefix
            | Level::ExternalSnapshot
            | Level::Snapshot
            | Level::StrongSessionSnapshot
    );
    let mut order = TxnOrder { level, commits: Vec::new(), snapshots: Vec::new() };
    extend_order(history, is_valid, candidates, snapshots, &mut order).then_some(order)
}

/// Tries to extend `order` to a complete valid order by backtracking. On success, returns true and
/// leaves the result in `order`.
fn extend_order(
    history: &Transactions,
    is_valid: &mut dyn FnMut(&TxnOrder) -> bool,
    candidates: &[u32],
    snapshots: bool,
    order: &mut TxnOrder,
) -> bool {
    let committed = |id: u32| history.txns[id as usize].outcome == TxnOutcome::Committed;
    let is_complete = candidates.iter().all(|id| order.commits.contains(id) || !committed(*id));
    if is_complete && is_valid(order) {
        return true;
    }
    for &next in candidates {
        if order.commits.contains(&next) {
            continue;
        }
        let position = order.commits.len() as u32;
        let first = if snapshots { 0 } else { position };
        order.commits.push(next);
        for snapshot in first..=position {
            if snapshots {
                order.snapshots.push(snapshot);
            }
            if extend_order(history, is_valid, candidates, snapshots, order) {
                return true;
            }
            if snapshots {
                order.snapshots.pop();
            }
        }
        order.commits.pop();
    }
    false
}
