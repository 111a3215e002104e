//! Checks the levels weaker than snapshot isolation by saturation. Each transaction's reads add
//! constraints on the commit order, and the level holds if the constraints are acyclic.
//!
//! For distinct values, the algorithm is exact and runs in polynomial time (Biswas and Enea 2019).

use super::append::InferredDependencies;
use super::graph::{Edge, EdgeKind, Graph, PROCESS, WR, WW};
use super::{Transactions, TxnOp, TxnOutcome};
use crate::hashing::{FixedMap, sorted_indices};

/// The rule that determines which transactions must be visible to a read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum VisibilityRule {
    /// The transactions from which earlier reads of the same transaction read.
    EarlierReads,
    /// The transactions from which any read of the same transaction read, and earlier transactions
    /// of the session.
    Reads,
    /// All causal predecessors of the reading transaction.
    CausalHistory,
}

/// The maximum number of transactions for which each can have its own session, since that requires
/// a quadratic table of vector clocks.
pub(super) const SINGLETON_SESSIONS_MAX: usize = 1 << 10;

/// A read of another transaction's write.
struct ExternalRead {
    key: u32,
    value: Option<u32>,
    /// The writing transaction, or `None` for the initial value.
    from: Option<u32>,
}

struct Saturation<'t> {
    history: &'t Transactions,
    reads: Vec<Vec<ExternalRead>>,
    /// The sorted keys that each transaction wrote.
    writes: Vec<Vec<u32>>,
    /// The transactions of each session, in order. `positions` maps each transaction to its session
    /// and its index in that session.
    sessions: Vec<Vec<u32>>,
    positions: Vec<(u32, u32)>,
    /// For each (session, key), the positions of the transactions that wrote the key.
    writer_positions: FixedMap<(u32, u32), Vec<u32>>,
    edges: Vec<Edge>,
}

/// Returns a cycle in the saturated graph, if there is one. The graph contains the read
/// dependencies, session order if `sessions` is set, and the ordering that `visible` forces.
pub(super) fn find_violation(
    history: &Transactions,
    findings: &InferredDependencies,
    visible: VisibilityRule,
    sessions: bool,
) -> Option<Vec<Edge>> {
    saturate(history, findings, visible, sessions).err()
}

/// Returns the saturated graph if it is acyclic, or one of its cycles otherwise.
pub(super) fn saturate(
    history: &Transactions,
    findings: &InferredDependencies,
    visible: VisibilityRule,
    sessions: bool,
) -> Result<Graph, Vec<Edge>> {
    let mut saturation = Saturation::new(history, findings, sessions);
    let nodes = history.txns.len();
    let known = |edge: &&Edge| match edge.kind {
        EdgeKind::ReadWrite | EdgeKind::Realtime => false,
        EdgeKind::Process => sessions,
        EdgeKind::WriteWrite | EdgeKind::WriteRead => true,
    };
    let mut edges: Vec<Edge> = findings.edges.iter().filter(known).copied().collect();
    if let Some(cycle) = find_cycle(&Graph::new(nodes, &edges)) {
        return Err(cycle);
    }
    match visible {
        VisibilityRule::EarlierReads => saturation.saturate_from_reads(true),
        VisibilityRule::Reads => saturation.saturate_from_reads(false),
        VisibilityRule::CausalHistory => saturation.saturate_causally(&Graph::new(nodes, &edges)),
    }
    edges.extend(saturation.edges);
    let graph = Graph::new(nodes, &edges);
    find_cycle(&graph).map_or(Ok(graph), Err)
}

/// Returns a shortest cycle through the first edge that lies on any cycle.
fn find_cycle(graph: &Graph) -> Option<Vec<Edge>> {
    let kinds = u8::MAX;
    let components = graph.components(kinds);
    let same = |edge: &&Edge| components[edge.from as usize] == components[edge.to as usize];
    let first = graph.edges().iter().find(same)?;
    let component = components[first.from as usize];
    let within = |node: u32| components[node as usize] == component;
    let mut cycle = vec![*first];
    let mut budget = u64::MAX;
    cycle.extend(graph.shortest_path(first.to, first.from, kinds, within, &mut budget)?);
    Some(cycle)
}

impl<'t> Saturation<'t> {
    /// Indexes the history. If `sessions` is false, each transaction gets its own session.
    fn new(history: &'t Transactions, findings: &InferredDependencies, sessions: bool) -> Self {
        let mut saturation = Saturation {
            history,
            reads: Vec::new(),
            writes: Vec::new(),
            sessions: Vec::new(),
            positions: Vec::new(),
            writer_positions: FixedMap::default(),
            edges: Vec::new(),
        };
        let mut session_ids = FixedMap::default();
        for (id, txn) in (0..).zip(&history.txns) {
            if !findings.live[id as usize] {
                saturation.positions.push((u32::MAX, u32::MAX));
                saturation.reads.push(Vec::new());
                saturation.writes.push(Vec::new());
                continue;
            }
            let fresh = saturation.sessions.len() as u32;
            // A transaction that never completed may take effect after later transactions of its
            // process.
            let follows = sessions && txn.outcome == TxnOutcome::Committed;
            let session =
                if follows { *session_ids.entry(txn.process).or_insert(fresh) } else { fresh };
            if session == fresh {
                saturation.sessions.push(Vec::new());
            }
            let (reads, writes) = reads_and_written_keys(history, findings, id);
            let members = &mut saturation.sessions[session as usize];
            let position = members.len() as u32;
            members.push(id);
            saturation.positions.push((session, position));
            for &key in &writes {
                saturation.writer_positions.entry((session, key)).or_default().push(position);
            }
            saturation.reads.push(reads);
            saturation.writes.push(writes);
        }
        saturation
    }

    /// Adds the edge that orders `other` before the source of the given read. `other` must be
    /// visible to `reader` and must have written the key that was read.
    fn add_forced_edge(&mut self, other: u32, reader: u32, read_index: usize) {
        let read = &self.reads[reader as usize][read_index];
        let (key, value) = (Some(read.key), read.value);
        let edge = match read.from {
            Some(from) if from == other => return,
            Some(from) => {
                let kind = EdgeKind::WriteWrite;
                Edge { from: other, to: from, kind, key, before: None, after: value }
            }
            None => {
                let kind = EdgeKind::ReadWrite;
                Edge { from: reader, to: other, kind, key, before: None, after: None }
            }
        };
        if edge.from != edge.to {
            self.edges.push(edge);
        }
    }

    /// Adds the edges forced by each transaction's own reads. If `earlier_only` is set, only
    /// preceding reads count; otherwise all reads and the session's earlier transactions count.
    fn saturate_from_reads(&mut self, earlier_only: bool) {
        for reader in 0..self.reads.len() as u32 {
            let reads = &self.reads[reader as usize];
            let sources: Vec<Option<u32>> = reads.iter().map(|read| read.from).collect();
            for read_index in 0..sources.len() {
                let key = self.reads[reader as usize][read_index].key;
                let until = if earlier_only { read_index } else { sources.len() };
                let mut others: Vec<u32> = sources[..until].iter().flatten().copied().collect();
                others.sort_unstable();
                others.dedup();
                for other in others {
                    if self.writes[other as usize].binary_search(&key).is_ok() {
                        self.add_forced_edge(other, reader, read_index);
                    }
                }
                let (session, own) = self.positions[reader as usize];
                if !earlier_only && let Some(other) = self.last_writer(session, key, own) {
                    self.add_forced_edge(other, reader, read_index);
                }
            }
        }
    }

    /// Returns the last transaction of `session` before position `until` that wrote `key`.
    fn last_writer(&self, session: u32, key: u32, until: u32) -> Option<u32> {
        let positions = self.writer_positions.get(&(session, key))?;
        let count = positions.partition_point(|&position| position < until);
        let position = *positions[..count].last()?;
        Some(self.sessions[session as usize][position as usize])
    }

    /// Adds the edges forced by each transaction's causal predecessors (session order and reads).
    /// `graph` must be acyclic.
    fn saturate_causally(&mut self, graph: &Graph) {
        let width = self.sessions.len();
        // Components are numbered starting from the sinks, so descending order is topological.
        let components = graph.components(WW | WR | PROCESS);
        let order = sorted_indices(components.len(), &|id| u64::from(u32::MAX - components[id]));
        let mut clocks: Vec<u32> = vec![0; width * self.history.txns.len()];
        for id in order {
            let (session, position) = self.positions[id as usize];
            if position == u32::MAX {
                continue;
            }
            let start = id as usize * width;
            let own = self.sessions[session as usize][..position as usize].last().copied();
            let sources: Vec<u32> =
                self.reads[id as usize].iter().filter_map(|read| read.from).chain(own).collect();
            for source in sources {
                let (session, position) = self.positions[source as usize];
                for other in 0..width {
                    let theirs = clocks[source as usize * width + other];
                    clocks[start + other] = clocks[start + other].max(theirs);
                }
                let clock = &mut clocks[start + session as usize];
                *clock = (*clock).max(position + 1);
            }
            for read_index in 0..self.reads[id as usize].len() {
                let key = self.reads[id as usize][read_index].key;
                for session in 0..width {
                    let until = clocks[start + session];
                    if until > 0
                        && let Some(other) = self.last_writer(session as u32, key, until)
                    {
                        self.add_forced_edge(other, id, read_index);
                    }
                }
            }
        }
    }
}

/// Returns a transaction's external reads and the sorted keys that it wrote.
fn reads_and_written_keys(
    history: &Transactions,
    findings: &InferredDependencies,
    id: u32,
) -> (Vec<ExternalRead>, Vec<u32>) {
    let (mut reads, mut writes): (Vec<ExternalRead>, Vec<u32>) = (Vec::new(), Vec::new());
    let source = |key: u32, value: Option<u32>| {
        let writer = findings.writers.get(&(key, value?))?;
        (writer.txn != id && findings.live[writer.txn as usize]).then_some(writer.txn)
    };
    for op in &history.txns[id as usize].ops {
        let (key, value, fresh) = match op {
            TxnOp::Append { key, .. } | TxnOp::Write { key, .. } => {
                writes.push(*key);
                continue;
            }
            TxnOp::List { key, values: Some(values) } => {
                let others = values.iter().rev().copied();
                let mut others = others.filter(|&value| {
                    findings.writers.get(&(*key, value)).is_none_or(|writer| writer.txn != id)
                });
                (*key, others.next(), true)
            }
            TxnOp::Read { key, value: Some(value) } => (*key, *value, !writes.contains(key)),
            TxnOp::List { values: None, .. } | TxnOp::Read { value: None, .. } => continue,
        };
        let from = source(key, value);
        // A read of a value with no known writer does not constrain the order of the writers.
        if fresh && (from.is_some() || value.is_none()) {
            reads.push(ExternalRead { key, value, from });
        }
    }
    writes.sort_unstable();
    writes.dedup();
    (reads, writes)
}
