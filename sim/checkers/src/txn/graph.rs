//! The dependency graph of a transaction history. Each edge records why it exists.
//!
//! Invariant: an edge from `a` to `b` means that `a` precedes `b` in every valid order, at each
//! isolation level that takes that kind of edge into account.

/// The kind of dependency between two transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum EdgeKind {
    /// The second transaction overwrote a value that the first wrote.
    WriteWrite,
    /// The second transaction read a value that the first wrote.
    WriteRead,
    /// The second transaction overwrote a value that the first read (an anti-dependency).
    ReadWrite,
    /// The same process executed the first transaction before the second.
    Process,
    /// The first transaction completed before the second was invoked.
    Realtime,
}

impl EdgeKind {
    /// Returns the bit that represents this kind in a bitmask of edge kinds.
    #[must_use]
    pub fn bit(self) -> u8 {
        1 << self as u8
    }
}

/// Bitmask for write-write dependencies.
pub(super) const WW: u8 = 1 << EdgeKind::WriteWrite as u8;
/// Bitmask for write-read dependencies.
pub(super) const WR: u8 = 1 << EdgeKind::WriteRead as u8;
/// Bitmask for read-write dependencies (anti-dependencies).
pub(super) const RW: u8 = 1 << EdgeKind::ReadWrite as u8;
/// Bitmask for process order edges.
pub(super) const PROCESS: u8 = 1 << EdgeKind::Process as u8;
/// Bitmask for real-time order edges.
pub(super) const REALTIME: u8 = 1 << EdgeKind::Realtime as u8;

/// A dependency that orders one transaction before another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Edge {
    /// The earlier transaction.
    pub from: u32,
    /// The later transaction.
    pub to: u32,
    /// The kind of dependency.
    pub kind: EdgeKind,
    /// The key that causes the dependency, if any.
    pub key: Option<u32>,
    /// The value that was read or overwritten. `None` denotes the initial value.
    pub before: Option<u32>,
    /// The value that overwrote `before`.
    pub after: Option<u32>,
}

/// A directed graph in compressed sparse row form, with edges sorted by source node.
pub(crate) struct Graph {
    starts: Vec<u32>,
    edges: Vec<Edge>,
}

impl Graph {
    pub(crate) fn new(nodes: usize, edges: &[Edge]) -> Self {
        let mut starts = vec![0_u32; nodes + 1];
        for edge in edges {
            starts[edge.from as usize + 1] += 1;
        }
        for node in 0..nodes {
            starts[node + 1] += starts[node];
        }
        let mut next = starts.clone();
        let mut sorted = edges.to_vec();
        for edge in edges {
            let slot = &mut next[edge.from as usize];
            sorted[*slot as usize] = *edge;
            *slot += 1;
        }
        Graph { starts, edges: sorted }
    }

    pub(super) fn node_count(&self) -> usize {
        self.starts.len() - 1
    }

    pub(crate) fn outgoing_edges(&self, node: u32) -> &[Edge] {
        let (start, end) = (self.starts[node as usize], self.starts[node as usize + 1]);
        &self.edges[start as usize..end as usize]
    }

    pub(crate) fn edges(&self) -> &[Edge] {
        &self.edges
    }

    /// Returns the strongly connected component of each node, using only edges in the bitmask
    /// `kinds`.
    pub(crate) fn components(&self, kinds: u8) -> Vec<u32> {
        strongly_connected_components(self.node_count(), |node, at| {
            let edge = self.outgoing_edges(node).get(at)?;
            Some((edge.kind.bit() & kinds != 0).then_some(edge.to))
        })
    }

    /// Returns a shortest path from `from` to `to` that uses only edges in `kinds` and nodes that
    /// `within` accepts. Each visited edge decrements `budget`, and the search returns `None` when
    /// it runs out.
    pub(crate) fn shortest_path(
        &self,
        from: u32,
        to: u32,
        kinds: u8,
        within: impl Fn(u32) -> bool,
        budget: &mut u64,
    ) -> Option<Vec<Edge>> {
        let mut parent_edges: crate::hashing::FixedMap<u32, Edge> =
            crate::hashing::FixedMap::default();
        let mut queue = std::collections::VecDeque::from([from]);
        while let Some(node) = queue.pop_front() {
            for edge in self.outgoing_edges(node) {
                *budget = budget.checked_sub(1)?;
                let usable = edge.kind.bit() & kinds != 0 && within(edge.to);
                if !usable || parent_edges.contains_key(&edge.to) {
                    continue;
                }
                parent_edges.insert(edge.to, *edge);
                if edge.to == to {
                    return Some(reconstruct_path(&parent_edges, from, to));
                }
                queue.push_back(edge.to);
            }
        }
        None
    }
}

/// Reconstructs the path from `from` to `to` from the parent edges of a breadth-first search.
fn reconstruct_path(
    parent_edges: &crate::hashing::FixedMap<u32, Edge>,
    from: u32,
    to: u32,
) -> Vec<Edge> {
    let mut path = vec![parent_edges[&to]];
    while path.last().is_some_and(|edge| edge.from != from) {
        let last = path[path.len() - 1];
        path.push(parent_edges[&last.from]);
    }
    path.reverse();
    path
}

/// Computes strongly connected components with an iterative version of Tarjan's algorithm.
///
/// `next(node, at)` describes the outgoing edge of `node` at index `at`. It returns
/// `Some(Some(target))` to follow the edge, `Some(None)` to skip it, and `None` if there are no
/// more edges.
pub(super) fn strongly_connected_components(
    nodes: usize,
    next: impl Fn(u32, usize) -> Option<Option<u32>>,
) -> Vec<u32> {
    const NONE: u32 = u32::MAX;
    let mut index = vec![NONE; nodes];
    let mut low = vec![0_u32; nodes];
    let mut component = vec![NONE; nodes];
    let mut stack: Vec<u32> = Vec::new();
    let mut calls: Vec<(u32, usize)> = Vec::new();
    let (mut counter, mut count) = (0, 0);
    for root in 0..nodes as u32 {
        if index[root as usize] != NONE {
            continue;
        }
        calls.push((root, 0));
        while let Some((node, at)) = calls.pop() {
            let here = node as usize;
            if at == 0 {
                index[here] = counter;
                low[here] = counter;
                counter += 1;
                stack.push(node);
            }
            match next(node, at) {
                Some(None) => calls.push((node, at + 1)),
                Some(Some(to)) => {
                    calls.push((node, at + 1));
                    if index[to as usize] == NONE {
                        calls.push((to, 0));
                    } else if component[to as usize] == NONE {
                        low[here] = low[here].min(index[to as usize]);
                    }
                }
                None => {
                    if low[here] == index[here] {
                        while let Some(member) = stack.pop() {
                            component[member as usize] = count;
                            if member == node {
                                break;
                            }
                        }
                        count += 1;
                    }
                    if let Some(&(parent, _)) = calls.last() {
                        let parent = parent as usize;
                        low[parent] = low[parent].min(low[here]);
                    }
                }
            }
        }
    }
    component
}
