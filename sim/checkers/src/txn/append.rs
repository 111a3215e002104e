//! Infers dependencies and anomalies from list-append histories, where each read reveals the order
//! of all earlier versions of its key.
//!
//! Invariant: every edge is derived from a list that a committed transaction read.

use super::anomaly::{Anomaly, AnomalyKind};
use super::graph::{Edge, EdgeKind};
use super::{Transactions, TxnOp, TxnOutcome};
use crate::hashing::FixedMap;

/// Maximum number of anti-dependency edges from readers to unread appends, per key.
const PAIRS_MAX: usize = 1 << 16;

/// The dependencies and anomalies inferred from a history's micro-operations.
#[derive(Default)]
pub(super) struct InferredDependencies {
    pub(super) edges: Vec<Edge>,
    pub(super) anomalies: Vec<Anomaly>,
    /// Whether each transaction is known to have taken effect.
    pub(super) live: Vec<bool>,
    /// Whether all relevant version orders are known.
    pub(super) complete: bool,
    /// For each key, the pairs of versions that are known to be consecutive.
    pub(super) versions: Vec<Vec<(Option<u32>, u32)>>,
    /// For each key, the transactions whose appends were never read. Their relative order is
    /// unknown.
    pub(super) unread: Vec<Vec<u32>>,
    /// The writer of each (key, value) pair.
    pub(super) writers: FixedMap<(u32, u32), Writer>,
}

/// The transaction that wrote a value.
#[derive(Clone, Copy)]
pub(super) struct Writer {
    pub(super) txn: u32,
    /// Whether this is the transaction's final write to the key.
    pub(super) last: bool,
}

impl InferredDependencies {
    pub(super) fn add_anomaly(
        &mut self,
        kind: AnomalyKind,
        txns: impl Into<Vec<u32>>,
        message: impl Into<String>,
    ) {
        let (txns, message) = (txns.into(), message.into());
        self.anomalies.push(Anomaly { kind, txns, cycle: Vec::new(), sentence: message });
    }

    pub(super) fn add_edge(
        &mut self,
        from: u32,
        to: u32,
        kind: EdgeKind,
        key: u32,
        (before, after): (Option<u32>, Option<u32>),
    ) {
        if from != to && self.live[from as usize] && self.live[to as usize] {
            self.edges.push(Edge { from, to, kind, key: Some(key), before, after });
        }
    }
}

struct ListAnalyzer<'t> {
    history: &'t Transactions,
    findings: InferredDependencies,
    /// For each key, the longest list read and the transaction that read it.
    longest: Vec<(&'t [u32], u32)>,
    /// For each key, the appended values in history order.
    appends: Vec<Vec<u32>>,
}

/// Infers dependency edges and anomalies from the appends and list reads in `history`.
pub(super) fn analyze_lists(history: &Transactions) -> InferredDependencies {
    let keys = history.keys.len();
    let mut analyzer = ListAnalyzer {
        history,
        findings: InferredDependencies { complete: true, ..InferredDependencies::default() },
        longest: vec![(&[], u32::MAX); keys],
        appends: vec![Vec::new(); keys],
    };
    analyzer.index_operations();
    analyzer.check_reads();
    analyzer.check_prefixes();
    analyzer.infer_version_order();
    analyzer.add_read_edges();
    analyzer.check_lost_updates();
    let ListAnalyzer { mut findings, longest, .. } = analyzer;
    findings.versions = longest
        .iter()
        .map(|(order, _)| {
            let before = std::iter::once(None).chain(order.iter().copied().map(Some));
            before.zip(order.iter().copied()).collect()
        })
        .collect();
    findings
}

impl<'t> ListAnalyzer<'t> {
    fn committed_txns(&self) -> impl Iterator<Item = (u32, &'t super::Txn)> + use<'t> {
        let txns = (0..).zip(&self.history.txns);
        txns.filter(|(_, txn)| txn.outcome == TxnOutcome::Committed)
    }

    fn key_name(&self, key: u32) -> &'t str {
        &self.history.keys[key as usize]
    }

    fn value_name(&self, value: u32) -> &'t str {
        &self.history.values[value as usize]
    }

    /// Records the writer of each value, the longest read of each key, and which transactions took
    /// effect.
    fn index_operations(&mut self) {
        for (id, txn) in (0..).zip(&self.history.txns) {
            for op in &txn.ops {
                let TxnOp::Append { key, value } = *op else { continue };
                let writer = Writer { txn: id, last: true };
                if self.findings.writers.insert((key, value), writer).is_none() {
                    self.appends[key as usize].push(value);
                }
            }
            let mut later: Vec<u32> = Vec::new();
            for op in txn.ops.iter().rev() {
                let TxnOp::Append { key, value } = *op else { continue };
                if later.contains(&key) {
                    self.findings.writers.entry((key, value)).and_modify(|w| w.last = false);
                }
                later.push(key);
            }
        }
        let outcome = |txn: &super::Txn| txn.outcome == TxnOutcome::Committed;
        self.findings.live = self.history.txns.iter().map(outcome).collect();
        for (id, txn) in self.committed_txns() {
            for op in &txn.ops {
                let TxnOp::List { key, values: Some(values) } = op else { continue };
                let longest = &mut self.longest[*key as usize];
                if values.len() > longest.0.len() || longest.1 == u32::MAX {
                    *longest = (values, id);
                }
            }
        }
        for (key, &(list, _)) in (0..).zip(&self.longest) {
            for &value in list {
                if let Some(writer) = self.findings.writers.get(&(key, value)) {
                    let txn = writer.txn as usize;
                    let unknown = self.history.txns[txn].outcome == TxnOutcome::Unknown;
                    self.findings.live[txn] |= unknown;
                }
            }
        }
    }

    /// Checks each read against the earlier operations of its own transaction, and checks the
    /// elements written by other transactions.
    fn check_reads(&mut self) {
        for (id, txn) in self.committed_txns() {
            let mut seen: Vec<(u32, Option<Vec<u32>>, Vec<u32>)> = Vec::new();
            for (index, op) in txn.ops.iter().enumerate() {
                match op {
                    TxnOp::Append { key, value } => {
                        match seen.iter_mut().find(|entry| entry.0 == *key) {
                            Some(entry) => entry.2.push(*value),
                            None => seen.push((*key, None, vec![*value])),
                        }
                    }
                    TxnOp::List { key, values: Some(values) } => {
                        let position = seen.iter().position(|entry| entry.0 == *key);
                        let is_consistent = position.is_none_or(|position| {
                            let (_, before, own) = &seen[position];
                            match before {
                                Some(before) => {
                                    values.len() == before.len() + own.len()
                                        && values.starts_with(before)
                                        && values.ends_with(own)
                                }
                                None => values.ends_with(own),
                            }
                        });
                        if !is_consistent {
                            let message = format!(
                                "its read of {} disagrees with what it read and appended before.",
                                self.key_name(*key)
                            );
                            self.findings.add_anomaly(AnomalyKind::Internal, [id], message);
                        }
                        let own = position.map_or(0, |position| {
                            let (_, before, own) = &seen[position];
                            if before.is_some() { values.len() } else { own.len() }
                        });
                        if is_consistent {
                            self.check_external_elements(id, *key, &values[..values.len() - own]);
                        } else {
                            let own = |&value: &u32| {
                                txn.ops[..index].contains(&TxnOp::Append { key: *key, value })
                            };
                            let others = values.iter().copied().filter(|value| !own(value));
                            self.check_external_elements(id, *key, &others.collect::<Vec<u32>>());
                        }
                        let entry = (*key, Some(values.clone()), Vec::new());
                        match position {
                            Some(position) => seen[position] = entry,
                            None => seen.push(entry),
                        }
                    }
                    _ => {}
                }
            }
        }
    }

    /// Checks the list elements that the reader's own earlier appends do not explain. Reports
    /// unwritten, future, aborted and intermediate reads.
    fn check_external_elements(&mut self, id: u32, key: u32, values: &[u32]) {
        for (position, &value) in values.iter().enumerate() {
            let name = self.key_name(key);
            let value_name = self.value_name(value);
            let Some(&writer) = self.findings.writers.get(&(key, value)) else {
                let message =
                    format!("{value_name} was read in {name}, but no transaction appended it.");
                self.findings.add_anomaly(AnomalyKind::UnwrittenRead, [id], message);
                continue;
            };
            let (kind, problem) = if writer.txn == id {
                (AnomalyKind::FutureRead, "before the transaction itself appended it")
            } else if self.history.txns[writer.txn as usize].outcome == TxnOutcome::Aborted {
                (AnomalyKind::G1a, "though the transaction that appended it was aborted")
            } else if position + 1 == values.len() && !writer.last {
                (
                    AnomalyKind::G1b,
                    "as the last element, though its transaction appended more afterwards",
                )
            } else {
                continue;
            };
            let message = format!("{value_name} was read in {name} {problem}.");
            self.findings.add_anomaly(kind, [id, writer.txn], message);
        }
    }

    /// Checks that every read of a key is a prefix of the longest read.
    fn check_prefixes(&mut self) {
        for (id, txn) in self.committed_txns() {
            for op in &txn.ops {
                let TxnOp::List { key, values: Some(values) } = op else { continue };
                let (longest, reader) = self.longest[*key as usize];
                if !longest.starts_with(values) {
                    let message =
                        format!("two reads of {} have incompatible orders.", self.key_name(*key));
                    self.findings.add_anomaly(
                        AnomalyKind::IncompatibleOrder,
                        [id, reader],
                        message,
                    );
                }
            }
        }
    }

    /// Adds write-write edges from the version order of each key. Reports duplicate elements and
    /// dirty updates.
    fn infer_version_order(&mut self) {
        for key in 0..self.history.keys.len() as u32 {
            let (list, reader) = self.longest[key as usize];
            let mut seen: FixedMap<u32, ()> = FixedMap::default();
            let mut before: Option<(u32, Writer)> = None;
            let mut aborted: Option<u32> = None;
            for &value in list {
                if seen.insert(value, ()).is_some() {
                    let message = format!(
                        "{} appears twice in {}.",
                        self.value_name(value),
                        self.key_name(key)
                    );
                    self.findings.add_anomaly(AnomalyKind::DuplicateElements, [reader], message);
                }
                let Some(&writer) = self.findings.writers.get(&(key, value)) else { continue };
                if let Some((last, other)) = before {
                    let between = (Some(last), Some(value));
                    self.findings.add_edge(
                        other.txn,
                        writer.txn,
                        EdgeKind::WriteWrite,
                        key,
                        between,
                    );
                }
                let failed = self.history.txns[writer.txn as usize].outcome == TxnOutcome::Aborted;
                if let (Some(dirty), false) = (aborted, failed) {
                    let message = format!(
                        "{} was appended to {} after an element of an aborted transaction.",
                        self.value_name(value),
                        self.key_name(key)
                    );
                    self.findings.add_anomaly(
                        AnomalyKind::DirtyUpdate,
                        [dirty, writer.txn],
                        message,
                    );
                    aborted = None;
                }
                if failed {
                    aborted = Some(writer.txn);
                } else {
                    before = Some((value, writer));
                }
            }
            self.add_unread_append_edges(key, before);
            self.check_program_order(key);
        }
    }

    /// Checks that the longest list contains each transaction's appends in program order, without
    /// skipping any.
    fn check_program_order(&mut self, key: u32) {
        let (list, reader) = self.longest[key as usize];
        let mut seen: FixedMap<u32, ()> = FixedMap::default();
        for &value in list {
            seen.insert(value, ());
            let Some(&Writer { txn, .. }) = self.findings.writers.get(&(key, value)) else {
                continue;
            };
            let appends = self.history.txns[txn as usize].ops.iter().filter_map(|op| match *op {
                TxnOp::Append { key: other, value } if other == key => Some(value),
                _ => None,
            });
            let previous = appends.take_while(|&other| other != value).last();
            if let Some(previous) = previous
                && !seen.contains_key(&previous)
                && self.findings.live[txn as usize]
            {
                let message = format!(
                    "{} was read in {} without {} before it, which its transaction appended first.",
                    self.value_name(value),
                    self.key_name(key),
                    self.value_name(previous)
                );
                self.findings.add_anomaly(AnomalyKind::CyclicVersions, [reader, txn], message);
            }
        }
    }

    /// Orders every unread append after the last append that a read observed.
    fn add_unread_append_edges(&mut self, key: u32, last: Option<(u32, Writer)>) {
        let Some((last, writer)) = last else { return };
        let (list, _) = self.longest[key as usize];
        for value in self.unread_values(key, list) {
            let to = self.findings.writers[&(key, value)].txn;
            let between = (Some(last), Some(value));
            self.findings.add_edge(writer.txn, to, EdgeKind::WriteWrite, key, between);
        }
    }

    fn unread_values(&self, key: u32, list: &[u32]) -> Vec<u32> {
        let appends = &self.appends[key as usize];
        if appends.len() == list.len() {
            return Vec::new();
        }
        let read: FixedMap<u32, ()> = list.iter().map(|&value| (value, ())).collect();
        appends.iter().copied().filter(|value| !read.contains_key(value)).collect()
    }

    /// Returns the transactions that took effect and appended one of the `unread` values.
    fn unread_writers(&self, key: u32, unread: &[u32]) -> Vec<u32> {
        let writer = |value: &u32| self.findings.writers[&(key, *value)].txn;
        let live = |txn: &u32| self.findings.live[*txn as usize];
        let mut writers: Vec<u32> = unread.iter().map(writer).filter(live).collect();
        writers.sort_unstable();
        writers.dedup();
        writers
    }

    /// Adds the write-read and read-write edges for every read.
    fn add_read_edges(&mut self) {
        let unread: Vec<Vec<u32>> = (0..)
            .zip(&self.longest)
            .map(|(key, (list, _))| self.unread_values(key, list))
            .collect();
        self.findings.unread =
            (0..).zip(&unread).map(|(key, unread)| self.unread_writers(key, unread)).collect();
        let mut pairs = vec![0; unread.len()];
        for (id, txn) in self.committed_txns() {
            for op in &txn.ops {
                let TxnOp::List { key, values: Some(values) } = op else { continue };
                let last_external = values.iter().rev().find_map(|&value| {
                    let writer = self.findings.writers.get(&(*key, value))?;
                    (writer.txn != id).then_some((value, *writer))
                });
                if let Some((value, writer)) = last_external {
                    let between = (Some(value), None);
                    self.findings.add_edge(writer.txn, id, EdgeKind::WriteRead, *key, between);
                }
                let (longest, _) = self.longest[*key as usize];
                if !longest.starts_with(values) {
                    continue;
                }
                let seen = values.last().copied();
                let nexts = match longest.get(values.len()) {
                    Some(next) => std::slice::from_ref(next),
                    None => &unread[*key as usize][..],
                };
                pairs[*key as usize] += nexts.len();
                if nexts.len() > 1 && pairs[*key as usize] > PAIRS_MAX {
                    self.findings.complete = false;
                    continue;
                }
                for &next in nexts {
                    let Some(&writer) = self.findings.writers.get(&(*key, next)) else { continue };
                    let between = (seen, Some(next));
                    self.findings.add_edge(id, writer.txn, EdgeKind::ReadWrite, *key, between);
                }
            }
        }
    }

    /// Reports pairs of transactions that read the same version of a key and both appended to it.
    fn check_lost_updates(&mut self) {
        let mut updates: Vec<(u32, u32, &[u32], u32)> = Vec::new();
        for (id, txn) in self.committed_txns() {
            for (position, op) in txn.ops.iter().enumerate() {
                let TxnOp::List { key, values: Some(values) } = op else { continue };
                let appends = |op: &TxnOp| matches!(op, TxnOp::Append { key: k, .. } if k == key);
                if txn.ops[position..].iter().any(appends)
                    && !txn.ops[..position].iter().any(appends)
                {
                    updates.push((*key, values.last().copied().unwrap_or(u32::MAX), values, id));
                }
            }
        }
        updates.sort_unstable();
        updates.dedup();
        for pair in updates.windows(2) {
            let ((key, _, version, one), (other_key, _, other_version, other)) = (pair[0], pair[1]);
            if (key, version) == (other_key, other_version) {
                let message = format!(
                    "both read the same version of {} and appended to it.",
                    self.key_name(key)
                );
                self.findings.add_anomaly(AnomalyKind::LostUpdate, [one, other], message);
            }
        }
    }
}
