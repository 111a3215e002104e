//! Checks very small histories by trying every commit order, so that no isolation level remains
//! undecided.

use super::anomaly::{Anomaly, AnomalyKind};
use super::level::Level;
use super::proof::TxnOrder;
use super::report::LevelVerdict;
use super::verify::verify_distinct;
use super::{Assume, Transactions, TxnOutcome};

/// Maximum number of transactions for the exhaustive search.
pub(super) const FEW_MAX: usize = 4;

/// Returns the transactions that may have taken effect.
pub(super) fn present(history: &Transactions) -> Vec<u32> {
    let present = (0..).zip(&history.txns).filter(|(_, txn)| txn.outcome != TxnOutcome::Aborted);
    present.map(|(id, _)| id).collect()
}

/// Decides all undecided levels if the history is small enough. Returns a commit order for each
/// level that holds, and adds an anomaly for each violated level that no existing anomaly explains.
pub(super) fn decide(
    history: &Transactions,
    assume: Assume,
    levels: &mut [(Level, LevelVerdict)],
    anomalies: &mut Vec<Anomaly>,
) -> Vec<TxnOrder> {
    let is_open = |entry: &(Level, LevelVerdict)| entry.1 == LevelVerdict::Undecided;
    let present = present(history);
    if present.len() > FEW_MAX || !levels.iter().any(is_open) {
        return Vec::new();
    }
    let mut orders = Vec::new();
    for entry in levels.iter_mut().filter(|entry| is_open(entry)) {
        let level = entry.0;
        let mut keeps = |order: &TxnOrder| verify_distinct(history, assume, level, order).is_ok();
        let found = order(history, level, &present, &mut keeps);
        entry.1 = if found.is_some() { LevelVerdict::Ok } else { LevelVerdict::Violated };
        orders.extend(found);
        if entry.1 == LevelVerdict::Violated
            && !anomalies.iter().any(|anomaly| level.forbids(anomaly.kind))
        {
            let txns = present.iter().copied();
            let txns =
                txns.filter(|&id| history.txns[id as usize].outcome == TxnOutcome::Committed);
            let (txns, cycle, kind) = (txns.collect(), Vec::new(), AnomalyKind::NotAt(level));
            let sentence = format!("no commit order of these transactions satisfies {level}.");
            anomalies.push(Anomaly { kind, txns, cycle, sentence });
        }
    }
    orders
}

/// Searches for a commit order that `is_valid` accepts. For snapshot-based levels, also chooses a
/// snapshot for each transaction.
pub(super) fn order(
    history: &Transactions,
    level: Level,
    present: &[u32],
    keeps: &mut dyn FnMut(&TxnOrder) -> bool,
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
    extend(history, keeps, present, snapshots, &mut order).then_some(order)
}

/// Tries to extend `order` to a complete valid order by backtracking. On success, returns true and
/// leaves the result in `order`.
fn extend(
    history: &Transactions,
    keeps: &mut dyn FnMut(&TxnOrder) -> bool,
    present: &[u32],
    snapshots: bool,
    order: &mut TxnOrder,
) -> bool {
    let committed = |id: u32| history.txns[id as usize].outcome == TxnOutcome::Committed;
    let is_whole = present.iter().all(|id| order.commits.contains(id) || !committed(*id));
    if is_whole && keeps(order) {
        return true;
    }
    for &next in present {
        if order.commits.contains(&next) {
            continue;
        }
        let place = order.commits.len() as u32;
        let first = if snapshots { 0 } else { place };
        order.commits.push(next);
        for snapshot in first..=place {
            if snapshots {
                order.snapshots.push(snapshot);
            }
            if extend(history, keeps, present, snapshots, order) {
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
