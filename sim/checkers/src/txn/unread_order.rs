//! Guesses the order of appends that no transaction read, which form the tail of each list.
//!
//! A guess only adds edges to the known graph, so an isolation level that holds with the guess
//! holds for the history. A level that fails with one guess may still hold with another.

use super::Transactions;
use super::append::InferredDependencies;
use super::classify::find_nonadjacent_cycle;
use super::graph::{Edge, EdgeKind, Graph, PROCESS, WR, WW};
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// Maximum number of attempts to repair a guessed order.
const GUESSES_MAX: usize = 64;

/// Returns the dependency graph extended with a guessed order of unread appends, or `None` if there
/// is nothing to guess. Guessed edges on cycles that snapshot isolation forbids are reversed, up to
/// `GUESSES_MAX` times.
pub(super) fn guess_dependency_graph(
    history: &Transactions,
    findings: &InferredDependencies,
    known: &Graph,
) -> Option<Graph> {
    if findings.unread.iter().all(|writers| writers.len() < 2) {
        return None;
    }
    let ranks = estimate_commit_ranks(history, known);
    let mut orders = findings.unread.clone();
    for writers in &mut orders {
        let ended = |txn: u32| history.txns[txn as usize].completed.unwrap_or(u64::MAX);
        writers.sort_unstable_by_key(|&txn| (ranks[txn as usize], ended(txn), txn));
    }
    let mut graph = build_graph_with_orders(history, findings, &orders);
    let kinds = WW | WR | PROCESS;
    for _ in 0..GUESSES_MAX {
        let cycle = find_nonadjacent_cycle(&graph, kinds, kinds).unwrap_or_default();
        let Some(conflicting) = cycle.iter().find(|edge| is_guessed_edge(edge)) else { break };
        let writers = &mut orders[conflicting.key.unwrap_or_default() as usize];
        let index = writers.iter().position(|&txn| txn == conflicting.from);
        index.into_iter().for_each(|index| writers.swap(index, index + 1));
        graph = build_graph_with_orders(history, findings, &orders);
    }
    Some(graph)
}

fn is_guessed_edge(edge: &Edge) -> bool {
    edge.kind == EdgeKind::WriteWrite && edge.after.is_none()
}

/// Builds the dependency graph with extra write-write edges that order each key's unread appends as
/// in `orders`.
fn build_graph_with_orders(
    history: &Transactions,
    findings: &InferredDependencies,
    orders: &[Vec<u32>],
) -> Graph {
    let mut edges = findings.edges.clone();
    for (key, writers) in (0..).zip(orders) {
        edges.extend(writers.windows(2).map(|pair| {
            let (from, to, kind, key) = (pair[0], pair[1], EdgeKind::WriteWrite, Some(key));
            Edge { from, to, kind, key, before: None, after: None }
        }));
    }
    Graph::new(history.txns.len(), &edges)
}

/// Estimates each transaction's rank in the commit order under snapshot isolation. Snapshots and
/// commits are sorted topologically, and ties are broken by their recorded times.
fn estimate_commit_ranks(history: &Transactions, graph: &Graph) -> Vec<u32> {
    // Node 2n is the snapshot of transaction n, and node 2n + 1 is its commit.
    let to_constraint = |edge: &Edge| match edge.kind {
        EdgeKind::ReadWrite => Some((2 * edge.from, 2 * edge.to + 1)),
        EdgeKind::WriteWrite | EdgeKind::WriteRead | EdgeKind::Process => {
            Some((2 * edge.from + 1, 2 * edge.to))
        }
        EdgeKind::Realtime => None,
    };
    let nodes = 2 * graph.node_count();
    let mut in_degree = vec![0_u32; nodes];
    graph.edges().iter().filter_map(to_constraint).for_each(|(_, to)| in_degree[to as usize] += 1);
    (1..nodes).step_by(2).for_each(|commit| in_degree[commit] += 1);
    let time_of = |node: u32| {
        let txn = &history.txns[node as usize / 2];
        if node.is_multiple_of(2) { txn.invoked } else { txn.completed.unwrap_or(txn.invoked) }
    };
    let ready = (0..nodes as u32).filter(|&node| in_degree[node as usize] == 0);
    let mut next: BinaryHeap<Reverse<(u64, u32)>> =
        ready.map(|node| Reverse((time_of(node), node))).collect();
    let (mut ranks, mut rank) = (vec![u32::MAX; graph.node_count()], 0);
    while let Some(Reverse((_, node))) = next.pop() {
        let txn = node / 2;
        if node % 2 == 1 {
            ranks[txn as usize] = rank;
            rank += 1;
        }
        let own = node.is_multiple_of(2).then_some(node + 1);
        let others = graph
            .outgoing_edges(txn)
            .iter()
            .filter_map(to_constraint)
            .filter(|(from, _)| *from == node);
        for to in own.into_iter().chain(others.map(|(_, to)| to)) {
            in_degree[to as usize] -= 1;
            if in_degree[to as usize] == 0 {
                next.push(Reverse((time_of(to), to)));
            }
        }
    }
    ranks
}
