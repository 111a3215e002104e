//! Computes the transitive closure of ordering constraints between events.
//!
//! Invariant: the result is either a cycle of constraints or an order that satisfies all of them.

use crate::hashing::sorted_indices;
use crate::txn::{Edge, EdgeKind, Graph};
use crate::verdict::{Link, OperationIndex, OrderReason};

pub(super) fn new_link(from: u32, to: u32, reason: OrderReason) -> Link {
    Link { from: OperationIndex(from), to: OperationIndex(to), why: reason }
}

fn build_graph(count: usize, edges: &[Link]) -> Graph {
    let edge = |(at, link): (u32, &Link)| Edge {
        from: link.from.0,
        to: link.to.0,
        kind: EdgeKind::Process,
        key: Some(at),
        before: None,
        after: None,
    };
    let edges: Vec<Edge> = (0..).zip(edges).map(edge).collect();
    Graph::new(count, &edges)
}

/// Returns the edge indices of a shortest path from `from` to `to`.
pub(super) fn shortest_path(count: usize, edges: &[Link], from: u32, to: u32) -> Vec<u32> {
    let found =
        build_graph(count, edges).shortest_path(from, to, u8::MAX, |_| true, &mut { u64::MAX });
    found.unwrap_or_default().iter().filter_map(|edge| edge.key).collect()
}

/// The transitive closure of the happens-before relation on events.
pub(super) struct TransitiveClosure {
    words_per_row: usize,
    /// For each event, a bitset of the events that precede it.
    before: Vec<u64>,
    /// All events in topological order.
    pub(super) order: Vec<u32>,
    /// The edge indices of a cycle, if there is one. In that case `before` and `order` are empty.
    pub(super) cycle: Option<Vec<u32>>,
}

impl TransitiveClosure {
    pub(super) fn new(count: usize, edges: &[Link]) -> Self {
        let graph = build_graph(count, edges);
        let components = graph.components(u8::MAX);
        let component = |node: u32| components[node as usize];
        let words_per_row = count.div_ceil(64);
        let mut closure =
            TransitiveClosure { words_per_row, before: Vec::new(), order: Vec::new(), cycle: None };
        if let Some(first) =
            graph.edges().iter().find(|edge| component(edge.from) == component(edge.to))
        {
            let within = |node: u32| component(node) == component(first.from);
            let back =
                graph.shortest_path(first.to, first.from, u8::MAX, within, &mut { u64::MAX });
            let cycle = std::iter::once(*first).chain(back.unwrap_or_default());
            closure.cycle = Some(cycle.filter_map(|edge| edge.key).collect());
            return closure;
        }
        closure.before = vec![0; words_per_row * count];
        let order = sorted_indices(count, &|id| u64::from(u32::MAX - components[id]));
        for &from in &order {
            for edge in graph.outgoing_edges(from) {
                let (from, to) = (from as usize, edge.to as usize);
                for word in 0..words_per_row {
                    closure.before[to * words_per_row + word] |=
                        closure.before[from * words_per_row + word];
                }
                closure.before[to * words_per_row + from / 64] |= 1 << (from % 64);
            }
        }
        closure.order = order;
        closure
    }

    /// Returns the topological order, or the links of a cycle. `edges` must be the edges from which
    /// the closure was built.
    pub(super) fn into_order_or_cycle(self, edges: &[Link]) -> Result<Vec<u32>, Vec<Link>> {
        match self.cycle {
            Some(cycle) => Err(cycle.iter().map(|&at| edges[at as usize]).collect()),
            None => Ok(self.order),
        }
    }

    pub(super) fn precedes(&self, before: u32, after: u32) -> bool {
        let word = self.before[after as usize * self.words_per_row + before as usize / 64];
        word >> (before % 64) & 1 == 1
    }
}
