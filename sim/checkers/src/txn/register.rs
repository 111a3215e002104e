//! Analyses read-write registers. Reads do not reveal a register's version order, so the order is
//! inferred.
//!
//! Invariant: two versions are ordered only by a rule that the [`Assumptions`] permit.

use super::anomaly::AnomalyKind;
use super::append::{InferredDependencies, Writer};
use super::graph::{Edge, EdgeKind, Graph};
use super::{Assumptions, Transactions, Txn, TxnOp, TxnOutcome};
use crate::hashing::FixedMap;
use std::collections::{BTreeMap, BTreeSet};

/// The values of each key in installation order, for the keys whose version order is known.
pub type Versions = BTreeMap<u32, Vec<u32>>;

struct RegisterAnalysis<'t> {
    history: &'t Transactions,
    /// Version orders supplied by the caller, which need no inference.
    given: &'t Versions,
    assume: Assumptions,
    findings: InferredDependencies,
    /// For each key, the (earlier, later) pairs of versions. `None` is the initial version.
    orders: Vec<BTreeSet<(Option<u32>, u32)>>,
    /// The transactions that justify each ordered pair of versions.
    reasons: FixedMap<(u32, Option<u32>, u32), [u32; 2]>,
    /// The transactions that read each version of each key.
    readers: FixedMap<(u32, Option<u32>), Vec<u32>>,
    /// The values written to each key.
    written: Vec<Vec<u32>>,
}

/// Infers dependencies and finds non-cycle anomalies in a history of register operations.
pub(super) fn analyze_registers(
    history: &Transactions,
    given: &Versions,
    assume: Assumptions,
) -> InferredDependencies {
    let keys = history.keys.len();
    let mut registers = RegisterAnalysis {
        history,
        given,
        assume,
        findings: InferredDependencies { complete: true, ..InferredDependencies::default() },
        orders: vec![BTreeSet::new(); keys],
        reasons: FixedMap::default(),
        readers: FixedMap::default(),
        written: vec![Vec::new(); keys],
    };
    registers.index_writes();
    registers.check_reads();
    registers.infer_order_from_reads();
    registers.infer_order_from_sessions();
    registers.check_version_orders();
    registers.add_dependency_edges();
    registers.report_lost_updates();
    let RegisterAnalysis { mut findings, orders, .. } = registers;
    findings.versions = orders.into_iter().map(|order| order.into_iter().collect()).collect();
    findings
}

impl<'t> RegisterAnalysis<'t> {
    fn committed_txns(&self) -> impl Iterator<Item = (u32, &'t Txn)> + use<'t> {
        let txns = (0..).zip(&self.history.txns);
        txns.filter(|(_, txn)| txn.outcome == TxnOutcome::Committed)
    }

    fn key_name(&self, key: u32) -> &'t str {
        &self.history.keys[key as usize]
    }

    fn value_name(&self, value: Option<u32>) -> &'t str {
        value.map_or("nil", |value| &self.history.values[value as usize])
    }

    fn index_writes(&mut self) {
        for (id, txn) in (0..).zip(&self.history.txns) {
            let mut later: Vec<u32> = Vec::new();
            for op in txn.ops.iter().rev() {
                let TxnOp::Write { key, value } = *op else { continue };
                let writer = Writer { txn: id, last: !later.contains(&key) };
                later.push(key);
                if self.findings.writers.insert((key, value), writer).is_none() {
                    self.written[key as usize].push(value);
                }
            }
        }
        let outcome = |txn: &Txn| txn.outcome == TxnOutcome::Committed;
        self.findings.live = self.history.txns.iter().map(outcome).collect();
        for (_, txn) in self.committed_txns() {
            for op in &txn.ops {
                let TxnOp::Read { key, value: Some(Some(value)) } = op else { continue };
                if let Some(writer) = self.findings.writers.get(&(*key, *value)) {
                    let txn = writer.txn as usize;
                    let unknown = self.history.txns[txn].outcome == TxnOutcome::Unknown;
                    self.findings.live[txn] |= unknown;
                }
            }
        }
    }

    /// Checks each committed transaction for internal consistency, and checks its reads of other
    /// transactions' writes.
    fn check_reads(&mut self) {
        for (id, txn) in self.committed_txns() {
            let mut seen: FixedMap<u32, Option<u32>> = FixedMap::default();
            for op in &txn.ops {
                match *op {
                    TxnOp::Write { key, value } => {
                        seen.insert(key, Some(value));
                    }
                    TxnOp::Read { key, value: Some(value) } => match seen.insert(key, value) {
                        Some(before) if before != value => {
                            let message = format!(
                                "it read {} = {} but should have read {}.",
                                self.key_name(key),
                                self.value_name(value),
                                self.value_name(before)
                            );
                            self.findings.add_anomaly(AnomalyKind::Internal, [id], message);
                            self.check_external_read(id, key, value);
                        }
                        Some(_) => {}
                        None => self.check_external_read(id, key, value),
                    },
                    _ => {}
                }
            }
        }
    }

    /// Records a read of another transaction's write, and reports unwritten, future, aborted and
    /// intermediate reads.
    fn check_external_read(&mut self, id: u32, key: u32, value: Option<u32>) {
        self.readers.entry((key, value)).or_default().push(id);
        let Some(version) = value else { return };
        let observed = format!("{} = {}", self.key_name(key), self.value_name(value));
        let Some(&writer) = self.findings.writers.get(&(key, version)) else {
            if self.assume.closed {
                let message = format!("it read {observed}, but no transaction wrote that value.");
                self.findings.add_anomaly(AnomalyKind::UnwrittenRead, [id], message);
            }
            return;
        };
        let (kind, problem) = if writer.txn == id {
            (AnomalyKind::FutureRead, "before writing that value itself")
        } else if self.history.txns[writer.txn as usize].outcome == TxnOutcome::Aborted {
            (AnomalyKind::G1a, "from a transaction that aborted")
        } else if !writer.last {
            (AnomalyKind::G1b, "from a transaction that later overwrote it")
        } else {
            return;
        };
        let message = format!("it read {observed} {problem}.");
        self.findings.add_anomaly(kind, [id, writer.txn], message);
    }

    /// Infers version order from two rules: a transaction's write follows the version that it read,
    /// and the initial value precedes all others.
    fn infer_order_from_reads(&mut self) {
        for (id, txn) in self.committed_txns() {
            for access in key_accesses(txn) {
                if let Some(after) = access.last
                    && self.assume.writes_follow_reads
                    && (access.read && access.wrote)
                    && access.first != access.last
                {
                    self.order_versions(access.key, access.first, after, [id; 2]);
                }
            }
        }
        for key in 0..self.orders.len() {
            let order = &mut self.orders[key];
            if let Some(given) = self.given.get(&(key as u32)) {
                let before = std::iter::once(None).chain(given.iter().copied().map(Some));
                order.extend(before.zip(given.iter().copied()));
                continue;
            }
            let later: BTreeSet<u32> = order.iter().map(|pair| pair.1).collect();
            for &value in &self.written[key] {
                let writer = self.findings.writers[&(key as u32, value)];
                let first = !later.contains(&value);
                if first && writer.last && self.findings.live[writer.txn as usize] {
                    order.insert((None, value));
                }
            }
        }
    }

    /// Infers version order from process order or real time, if keys are assumed to be sequential
    /// or linearizable.
    fn infer_order_from_sessions(&mut self) {
        let (sequential, linearizable) =
            (self.assume.sequential_keys, self.assume.linearizable_keys);
        if !sequential && !linearizable {
            return;
        }
        let accesses: Vec<(u32, &Txn, Vec<KeyAccess>)> =
            self.committed_txns().map(|(id, txn)| (id, txn, key_accesses(txn))).collect();
        for (index, (id, txn, first)) in accesses.iter().enumerate() {
            for (other_id, other, second) in &accesses[index + 1..] {
                let before = (sequential && txn.process == other.process)
                    || (linearizable && txn.completed.is_some_and(|at| at < other.invoked));
                let after = linearizable && other.completed.is_some_and(|at| at < txn.invoked);
                let ((first, one), (second, two)) = match (before, after) {
                    (true, _) => ((first, id), (second, other_id)),
                    (_, true) => ((second, other_id), (first, id)),
                    (false, false) => continue,
                };
                for old in first {
                    let new = second.iter().find(|new| new.key == old.key);
                    if let Some(new) = new
                        && old.last != new.first
                    {
                        match new.first {
                            Some(value) => {
                                self.order_versions(old.key, old.last, value, [*one, *two]);
                            }
                            // No version order can return to the initial value.
                            None => self.report_cyclic_versions(old.key, &[*one, *two]),
                        }
                    }
                }
            }
        }
    }

    fn order_versions(&mut self, key: u32, before: Option<u32>, after: u32, witnesses: [u32; 2]) {
        if self.given.contains_key(&key) {
            return;
        }
        self.orders[key as usize].insert((before, after));
        self.reasons.entry((key, before, after)).or_insert(witnesses);
    }

    fn report_cyclic_versions(&mut self, key: u32, txns: &[u32]) {
        let message = format!("they imply a cycle in the version order of {}.", self.key_name(key));
        self.findings.add_anomaly(AnomalyKind::CyclicVersions, txns, message);
    }

    /// Returns the transactions that justify a cycle in the version order of `key`.
    fn find_cycle_witnesses(&self, key: u32, pairs: &[(u32, u32)]) -> Vec<u32> {
        let edge = |&(from, to): &(u32, u32)| Edge {
            from,
            to,
            kind: EdgeKind::WriteWrite,
            key: Some(key),
            before: None,
            after: None,
        };
        let edges: Vec<Edge> = pairs.iter().map(edge).collect();
        let graph = Graph::new(self.history.values.len(), &edges);
        let back = |first: &Edge| {
            graph.shortest_path(first.to, first.from, u8::MAX, |_| true, &mut { u64::MAX })
        };
        let cycle = edges.iter().find_map(|first| Some((first, back(first)?)));
        let Some((first, back)) = cycle else { return Vec::new() };
        let links = std::iter::once(first).chain(&back);
        let witnesses = links.filter_map(|link| self.reasons.get(&(key, Some(link.from), link.to)));
        let txns: BTreeSet<u32> = witnesses.flatten().copied().collect();
        txns.into_iter().collect()
    }

    /// Reports cyclic version orders, and records whether every key's versions are totally ordered.
    fn check_version_orders(&mut self) {
        for key in 0..self.orders.len() as u32 {
            let order = &self.orders[key as usize];
            let mut numbers: FixedMap<u32, u32> = FixedMap::default();
            let mut pairs: Vec<(u32, u32)> = Vec::new();
            for &(before, after) in order {
                let mut number = |value| {
                    let fresh = numbers.len() as u32;
                    *numbers.entry(value).or_insert(fresh)
                };
                if let Some(before) = before {
                    pairs.push((number(before), number(after)));
                }
            }
            pairs.sort_unstable();
            let nodes = numbers.len();
            let starts = |node: u32| pairs.partition_point(|pair| pair.0 < node);
            let components = super::graph::strongly_connected_components(nodes, |node, at| {
                pairs.get(starts(node) + at).filter(|pair| pair.0 == node).map(|pair| Some(pair.1))
            });
            if pairs.iter().any(|&(a, b)| components[a as usize] == components[b as usize]) {
                let known = self.orders[key as usize].iter();
                let known: Vec<(u32, u32)> =
                    known.filter_map(|&(before, after)| Some((before?, after))).collect();
                self.report_cyclic_versions(key, &self.find_cycle_witnesses(key, &known));
                self.orders[key as usize].clear();
            }
            let last = |value: &&u32| {
                let writer = self.findings.writers[&(key, **value)];
                writer.last && self.findings.live[writer.txn as usize]
            };
            let versions = self.written[key as usize].iter().filter(last).count();
            let known: Vec<_> =
                self.orders[key as usize].iter().filter(|pair| pair.0.is_some()).collect();
            let forks = known.windows(2).any(|two| two[0].0 == two[1].0);
            self.findings.complete &= versions < 2 || (known.len() + 1 == versions && !forks);
        }
    }

    fn add_dependency_edges(&mut self) {
        for key in 0..self.orders.len() as u32 {
            for (before, after) in std::mem::take(&mut self.orders[key as usize]) {
                let between = (before, Some(after));
                self.orders[key as usize].insert((before, after));
                let Some(&second) = self.findings.writers.get(&(key, after)) else { continue };
                let first = before.and_then(|value| self.findings.writers.get(&(key, value)));
                if let Some(first) = first.copied() {
                    let kind = EdgeKind::WriteWrite;
                    self.findings.add_edge(first.txn, second.txn, kind, key, between);
                }
                for reader in self.readers.get(&(key, before)).cloned().unwrap_or_default() {
                    let kind = EdgeKind::ReadWrite;
                    self.findings.add_edge(reader, second.txn, kind, key, between);
                }
            }
        }
        for ((key, value), readers) in std::mem::take(&mut self.readers) {
            let Some(version) = value else { continue };
            let Some(&writer) = self.findings.writers.get(&(key, version)) else { continue };
            for reader in readers {
                let kind = EdgeKind::WriteRead;
                self.findings.add_edge(writer.txn, reader, kind, key, (value, None));
            }
        }
        self.findings.edges.sort_unstable();
    }

    /// Reports pairs of transactions that read the same version of a key and then both wrote the
    /// key.
    fn report_lost_updates(&mut self) {
        let mut updates: Vec<(u32, Option<u32>, u32)> = Vec::new();
        for (id, txn) in self.committed_txns() {
            for (index, op) in txn.ops.iter().enumerate() {
                let TxnOp::Read { key, value: Some(value) } = *op else { continue };
                let writes = |op: &TxnOp| matches!(op, TxnOp::Write { key: k, .. } if *k == key);
                if txn.ops[index..].iter().any(writes) && !txn.ops[..index].iter().any(writes) {
                    updates.push((key, value, id));
                }
            }
        }
        updates.sort_unstable();
        updates.dedup();
        for pair in updates.windows(2) {
            let ((key, version, one), (other_key, other_version, other)) = (pair[0], pair[1]);
            if (key, version) == (other_key, other_version) {
                let message = format!(
                    "both read the same version of {} and replaced it.",
                    self.key_name(key)
                );
                self.findings.add_anomaly(AnomalyKind::LostUpdate, [one, other], message);
            }
        }
    }
}

/// A summary of one transaction's reads and writes of one key.
struct KeyAccess {
    key: u32,
    /// The first version that the transaction read or wrote.
    first: Option<u32>,
    /// The last version that the transaction read or wrote.
    last: Option<u32>,
    /// Whether the first access was a read.
    read: bool,
    wrote: bool,
}

fn key_accesses(txn: &Txn) -> Vec<KeyAccess> {
    let mut accesses: Vec<KeyAccess> = Vec::new();
    for op in &txn.ops {
        let (key, value, wrote) = match *op {
            TxnOp::Write { key, value } => (key, Some(value), true),
            TxnOp::Read { key, value: Some(value) } => (key, value, false),
            TxnOp::Read { value: None, .. } | TxnOp::Append { .. } | TxnOp::List { .. } => continue,
        };
        match accesses.iter_mut().find(|access| access.key == key) {
            Some(access) => {
                access.last = value;
                access.wrote |= wrote;
            }
            None => {
                accesses.push(KeyAccess { key, first: value, last: value, read: !wrote, wrote })
            }
        }
    }
    accesses
}
