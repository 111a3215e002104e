//! Builds the process-order and real-time edges of the dependency graph.
//!
//! Invariant: the edge set is sparse, but its transitive closure is the full order.

use super::graph::{Edge, EdgeKind};
use super::{Transactions, TxnOutcome};
use crate::hashing::FixedMap;

/// Adds process-order edges between the committed transactions that are marked in `live`.
pub(super) fn add_process_edges(history: &Transactions, live: &[bool], edges: &mut Vec<Edge>) {
    let mut last = FixedMap::default();
    for (id, txn) in (0..).zip(&history.txns) {
        if !live[id as usize] || txn.outcome != TxnOutcome::Committed {
            continue;
        }
        if let Some(from) = last.insert(txn.process, id) {
            edges.push(keyless_edge(from, id, EdgeKind::Process));
        }
    }
}

/// Adds real-time edges between the transactions that are marked in `live`. Edges start only at the
/// frontier: completed transactions that no other completed transaction is known to follow.
pub(super) fn add_realtime_edges(history: &Transactions, live: &[bool], edges: &mut Vec<Edge>) {
    // Intervals are closed, so at equal timestamps invocations sort before completions.
    let mut events: Vec<(u64, bool, u32)> = Vec::with_capacity(history.txns.len() * 2);
    for (id, txn) in (0..).zip(&history.txns).filter(|&(id, _)| live[id as usize]) {
        match txn.completed {
            // No invocation was recorded, so the start time is unknown.
            Some(at) if at <= txn.invoked => events.push((at, true, id)),
            Some(at) => events.extend([(txn.invoked, false, id), (at, true, id)]),
            None => events.push((txn.invoked, false, id)),
        }
    }
    events.sort_unstable();
    let mut frontier: Vec<u32> = Vec::new();
    let mut predecessor_ranges: Vec<(u32, u32)> = vec![(0, 0); history.txns.len()];
    let mut predecessors: Vec<u32> = Vec::new();
    for (_, ended, id) in events {
        if !ended {
            let start = predecessors.len() as u32;
            predecessors.extend_from_slice(&frontier);
            predecessor_ranges[id as usize] = (start, predecessors.len() as u32);
            edges.extend(frontier.iter().map(|&from| keyless_edge(from, id, EdgeKind::Realtime)));
        } else {
            let (start, end) = predecessor_ranges[id as usize];
            let before = &predecessors[start as usize..end as usize];
            frontier.retain(|other| !before.contains(other));
            frontier.push(id);
        }
    }
}

fn keyless_edge(from: u32, to: u32, kind: EdgeKind) -> Edge {
    Edge { from, to, kind, key: None, before: None, after: None }
}
