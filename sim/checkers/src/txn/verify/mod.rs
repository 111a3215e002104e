//! Independently verifies the anomalies that the transaction checker reports.
//!
//! The verifier shares no code with the analysis, except for renaming repeated values. It
//! re-derives every edge of a cycle from the transactions' reads, writes and timestamps by linear
//! scans.

mod order;
mod repeated;
mod serial;

pub(super) use order::verify_distinct_values;
pub use order::{OrderFlaw, verify_level};

use super::repeats::RepeatedValues;
use super::{
    Anomaly, AnomalyKind, Assumptions, CycleScope, Edge, EdgeKind, Level, Transactions, Txn, TxnOp,
    TxnOutcome, Versions,
};
use std::collections::BTreeSet;
use std::fmt;

/// The reason why the verifier rejected an anomaly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AnomalyFlaw {
    /// The history does not justify this edge.
    Edge(Edge),
    /// The edges do not form a cycle of the reported kind.
    Shape,
    /// The listed transactions do not exhibit the anomaly.
    Unfounded,
    /// The anomaly lists no transactions.
    Bare,
    /// There are too many possible orders to check.
    Undecided,
}

impl fmt::Display for AnomalyFlaw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AnomalyFlaw::Edge(edge) => {
                write!(f, "no dependency orders T{} before T{}", edge.from + 1, edge.to + 1)
            }
            AnomalyFlaw::Shape => f.write_str("the edges do not form a cycle of the reported kind"),
            AnomalyFlaw::Unfounded => f.write_str("the transactions do not exhibit the anomaly"),
            AnomalyFlaw::Bare => f.write_str("the anomaly lists no transactions"),
            AnomalyFlaw::Undecided => f.write_str("there are too many orders to try"),
        }
    }
}

impl std::error::Error for AnomalyFlaw {}

/// Verifies that `history` exhibits the anomaly `found`.
///
/// # Errors
/// Returns an error if the anomaly cannot be confirmed from the history.
pub fn verify_anomaly(
    history: &Transactions,
    assume: Assumptions,
    found: &Anomaly,
) -> Result<(), AnomalyFlaw> {
    match RepeatedValues::find(history, &Versions::new()) {
        Some(repeats) => repeated::verify_anomaly(&repeats, assume, found),
        None => AnomalyVerifier { history, assume }.verify(found),
    }
}

struct AnomalyVerifier<'t> {
    history: &'t Transactions,
    assume: Assumptions,
}

/// A read of another transaction's write, as (operation index, key, value or last list element).
type ExternalRead = (usize, u32, Option<u32>);

fn txn_writes(txn: &Txn) -> impl Iterator<Item = (usize, u32, u32)> {
    txn.ops.iter().enumerate().filter_map(|(index, op)| match *op {
        TxnOp::Append { key, value } | TxnOp::Write { key, value } => Some((index, key, value)),
        TxnOp::List { .. } | TxnOp::Read { .. } => None,
    })
}

fn wrote_value(txn: &Txn, key: u32, value: u32) -> bool {
    txn_writes(txn).any(|(_, other, written)| (other, written) == (key, value))
}

/// Returns every list that `txn` read from `key`.
fn list_reads(txn: &Txn, key: u32) -> impl Iterator<Item = &[u32]> {
    txn.ops.iter().filter_map(move |op| match op {
        TxnOp::List { key: other, values: Some(values) } if *other == key => Some(&values[..]),
        _ => None,
    })
}

/// Returns the versions of register `key` that `txn` read or wrote, in order.
fn accessed_versions(txn: &Txn, key: u32) -> Vec<Option<u32>> {
    let versions = txn.ops.iter().filter_map(|op| match *op {
        TxnOp::Write { key: other, value } if other == key => Some(Some(value)),
        TxnOp::Read { key: other, value: Some(value) } if other == key => Some(value),
        _ => None,
    });
    versions.collect()
}

/// Returns the external reads of `txn`, excluding values that it wrote itself.
fn external_reads(txn: &Txn) -> Vec<ExternalRead> {
    let own = |key, value| wrote_value(txn, key, value);
    let fresh =
        |index: usize, key: u32| !txn_writes(txn).any(|(at, other, _)| at < index && other == key);
    let read = |(index, op): (usize, &TxnOp)| match op {
        TxnOp::List { key, values: Some(values) } => {
            let last = values.iter().rev().find(|&&value| !own(*key, value));
            Some((index, *key, last.copied()))
        }
        TxnOp::Read { key, value: Some(value) }
            if fresh(index, *key) || !value.is_some_and(|value| own(*key, value)) =>
        {
            Some((index, *key, *value))
        }
        _ => None,
    };
    txn.ops.iter().enumerate().filter_map(read).collect()
}

impl<'t> AnomalyVerifier<'t> {
    fn verify(&self, found: &Anomaly) -> Result<(), AnomalyFlaw> {
        if !found.cycle.is_empty() {
            return self.verify_cycle(found);
        }
        if found.txns.is_empty() {
            return Err(AnomalyFlaw::Bare);
        }
        match found.kind {
            AnomalyKind::NotSerializable => self.verify_no_serial_order(&found.txns, false),
            AnomalyKind::NotAt(Level::StrictSerializable) if !self.history.has_lists() => {
                self.verify_no_serial_order(&found.txns, true)
            }
            AnomalyKind::NotAt(level) => self.verify_level_unsatisfiable(level),
            _ => self.exhibits_anomaly(found).then_some(()).ok_or(AnomalyFlaw::Unfounded),
        }
    }

    fn txn(&self, id: u32) -> &'t Txn {
        &self.history.txns[id as usize]
    }

    fn committed_txns(&self) -> impl Iterator<Item = (u32, &'t Txn)> + use<'t> {
        let all = (0..).zip(&self.history.txns);
        all.filter(|(_, txn)| txn.outcome == TxnOutcome::Committed)
    }

    /// Returns true if the transaction committed, or if its outcome is unknown and a committed
    /// transaction read one of its writes.
    fn took_effect(&self, id: u32) -> bool {
        let txn = self.txn(id);
        let sees = |reader: &Txn| {
            txn_writes(txn).any(|(_, key, value)| {
                external_reads(reader).iter().any(|read| (read.1, read.2) == (key, Some(value)))
                    || list_reads(reader, key).any(|list| list.contains(&value))
            })
        };
        match txn.outcome {
            TxnOutcome::Committed => true,
            TxnOutcome::Aborted => false,
            TxnOutcome::Unknown => self.committed_txns().any(|(_, reader)| sees(reader)),
        }
    }

    fn verify_cycle(&self, found: &Anomaly) -> Result<(), AnomalyFlaw> {
        let cycle = &found.cycle;
        let next = |index: usize| &cycle[(index + 1) % cycle.len()];
        let closed = (0..cycle.len()).all(|index| cycle[index].to == next(index).from);
        if !closed || !cycle_matches_kind(found.kind, cycle) {
            return Err(AnomalyFlaw::Shape);
        }
        for edge in cycle {
            let holds = self.took_effect(edge.from) && self.took_effect(edge.to);
            if !holds || edge.from == edge.to || !self.is_edge_justified(found.kind, edge) {
                return Err(AnomalyFlaw::Edge(*edge));
            }
        }
        Ok(())
    }

    fn is_edge_justified(&self, kind: AnomalyKind, edge: &Edge) -> bool {
        let (from, to) = (self.txn(edge.from), self.txn(edge.to));
        match (edge.kind, edge.key) {
            (EdgeKind::Process, _) => from.process == to.process && edge.from < edge.to,
            (EdgeKind::Realtime, _) => self.precedes_in_real_time(from, to),
            (EdgeKind::WriteRead, Some(key)) => edge.before.is_some_and(|value| {
                wrote_value(from, key, value)
                    && (external_reads(to)
                        .iter()
                        .any(|read| (read.1, read.2) == (key, Some(value)))
                        || list_reads(to, key).any(|list| list.contains(&value)))
            }),
            (EdgeKind::WriteWrite, Some(key)) => match (edge.before, edge.after) {
                (Some(before), Some(after)) => {
                    wrote_value(from, key, before)
                        && wrote_value(to, key, after)
                        && self.version_precedes(key, Some(before), after)
                }
                (None, Some(after)) => self.is_write_order_forced(kind, edge, key, after),
                (_, None) => false,
            },
            (EdgeKind::ReadWrite, Some(key)) => {
                let saw =
                    external_reads(from).iter().any(|read| (read.1, read.2) == (key, edge.before));
                match edge.after {
                    Some(after) => {
                        let missed = |list: &[u32]| !list.contains(&after);
                        wrote_value(to, key, after)
                            && (list_reads(from, key).any(missed)
                                || (saw && self.version_precedes(key, edge.before, after)))
                    }
                    // The initial value precedes every written value.
                    None => saw && txn_writes(to).any(|(_, other, _)| other == key),
                }
            }
            (EdgeKind::WriteRead | EdgeKind::WriteWrite | EdgeKind::ReadWrite, None) => false,
        }
    }

    /// Returns true if `from` completed before `to` was invoked.
    fn precedes_in_real_time(&self, from: &Txn, to: &Txn) -> bool {
        let began = to.completed.is_none_or(|at| at > to.invoked);
        self.history.realtime && began && from.completed.is_some_and(|at| at < to.invoked)
    }

    /// Returns true if version `before` of `key` is known to precede version `after`.
    fn version_precedes(&self, key: u32, before: Option<u32>, after: u32) -> bool {
        let grew = |list: &[u32]| {
            let position = |value| list.iter().position(|&other| other == value);
            before.is_some_and(|before| {
                position(before).is_some_and(|at| position(after).is_none_or(|then| at < then))
            })
        };
        let replaced = |txn: &Txn| {
            let last = txn_writes(txn).filter(|write| write.1 == key).last();
            self.assume.writes_follow_reads
                && last.is_some_and(|write| {
                    let precedes =
                        |read: &ExternalRead| read.0 < write.0 && (read.1, read.2) == (key, before);
                    write.2 == after && external_reads(txn).iter().any(precedes)
                })
        };
        before.is_none()
            || self.committed_txns().any(|(_, txn)| list_reads(txn, key).any(grew) || replaced(txn))
            || self.is_ordered_by_assumption(key, before, Some(after))
    }

    /// Returns true if a transaction whose last version of `key` is `before` precedes a transaction
    /// whose first version is `after`, in an order that keys are assumed to respect (session order
    /// or real time).
    fn is_ordered_by_assumption(&self, key: u32, before: Option<u32>, after: Option<u32>) -> bool {
        self.committed_txns().any(|(id, txn)| {
            accessed_versions(txn, key).last() == Some(&before)
                && self.committed_txns().any(|(later, other)| {
                    let session = txn.process == other.process && id < later;
                    accessed_versions(other, key).first() == Some(&after)
                        && ((self.assume.sequential_keys && session)
                            || (self.assume.linearizable_keys
                                && self.precedes_in_real_time(txn, other)))
                })
        })
    }

    /// Returns true if `txns` imply a cyclic version order for some key.
    fn has_cyclic_versions(&self, txns: &[u32]) -> bool {
        (0..self.history.keys.len() as u32).any(|key| {
            let versions = txns.iter().flat_map(|&id| accessed_versions(self.txn(id), key));
            let mut remaining: BTreeSet<Option<u32>> = versions.collect();
            let precedes = |one: Option<u32>, two: Option<u32>| match two {
                Some(after) => self.version_precedes(key, one, after),
                None => self.is_ordered_by_assumption(key, one, None),
            };
            // Topological sort: repeatedly remove a version that has no predecessor.
            loop {
                let first = remaining
                    .iter()
                    .copied()
                    .find(|&one| !remaining.iter().any(|&two| one != two && precedes(two, one)));
                match first {
                    Some(first) => remaining.remove(&first),
                    None => return !remaining.is_empty(),
                };
            }
        })
    }

    /// Returns true if some transaction read `after` from `edge.to` while a write of `edge.from` to
    /// the same key was visible to it. That forces `edge.from` to precede `edge.to`.
    fn is_write_order_forced(&self, kind: AnomalyKind, edge: &Edge, key: u32, after: u32) -> bool {
        let rivals = txn_writes(self.txn(edge.from)).any(|(_, other, _)| other == key);
        rivals
            && wrote_value(self.txn(edge.to), key, after)
            && self.committed_txns().any(|(id, reader)| {
                external_reads(reader).iter().any(|&(read_index, other, value)| {
                    (other, value) == (key, Some(after))
                        && self.must_observe(kind, id, read_index, edge.from)
                })
            })
    }

    fn must_observe(&self, kind: AnomalyKind, reader: u32, read_index: usize, other: u32) -> bool {
        let txn = self.txn(reader);
        let from = |read: &ExternalRead| {
            read.2.is_some_and(|value| wrote_value(self.txn(other), read.1, value))
        };
        let own = external_reads(txn);
        match kind {
            AnomalyKind::NonMonotonicView | AnomalyKind::NonMonotonicViewProcess => {
                own.iter().filter(|read| read.0 < read_index).any(from)
            }
            AnomalyKind::FracturedRead | AnomalyKind::FracturedReadProcess => {
                let session = self.txn(other).process == txn.process && other < reader;
                session || own.iter().any(from)
            }
            _ => self.causal_predecessors(reader).contains(&other),
        }
    }

    /// Returns all transactions that precede `reader` through session order and write-read
    /// dependencies.
    fn causal_predecessors(&self, reader: u32) -> BTreeSet<u32> {
        let mut past = BTreeSet::new();
        let mut pending = vec![reader];
        while let Some(id) = pending.pop() {
            let txn = self.txn(id);
            let read = external_reads(txn);
            for (other, earlier) in (0..).zip(&self.history.txns) {
                let session = earlier.process == txn.process && other < id;
                let source = |read: &ExternalRead| {
                    read.2.is_some_and(|value| wrote_value(earlier, read.1, value))
                };
                let direct = (session || read.iter().any(source)) && self.took_effect(other);
                if direct && other != id && past.insert(other) {
                    pending.push(other);
                }
            }
        }
        past
    }

    /// Returns true if the listed transactions exhibit the given non-cycle anomaly.
    fn exhibits_anomaly(&self, found: &Anomaly) -> bool {
        let first = self.txn(found.txns[0]);
        let second = self.txn(found.txns.last().copied().unwrap_or(found.txns[0]));
        let from_second = || {
            observed_values(first)
                .into_iter()
                .filter(|&(key, value)| wrote_value(second, key, value))
        };
        match found.kind {
            AnomalyKind::DuplicateElements => has_duplicate_element(first),
            AnomalyKind::IncompatibleOrder => (0..self.history.keys.len() as u32).any(|key| {
                let diverge =
                    |one: &[u32], two: &[u32]| !one.starts_with(two) && !two.starts_with(one);
                list_reads(first, key)
                    .any(|one| list_reads(second, key).any(|two| diverge(one, two)))
            }),
            AnomalyKind::UnwrittenRead => observed_values(first).into_iter().any(|(key, value)| {
                !self.history.txns.iter().any(|txn| wrote_value(txn, key, value))
            }),
            AnomalyKind::FutureRead => from_second().next().is_some(),
            AnomalyKind::G1a => {
                second.outcome == TxnOutcome::Aborted && from_second().next().is_some()
            }
            AnomalyKind::G1b => from_second().any(|(key, value)| {
                let written = txn_writes(second).filter(|write| write.1 == key);
                written.last().is_some_and(|write| write.2 != value)
            }),
            AnomalyKind::DirtyUpdate => {
                let follows = |list: &[u32], key| {
                    let position =
                        |txn| list.iter().position(|&value| wrote_value(txn, key, value));
                    position(first).zip(position(second)).is_some_and(|(dirty, then)| dirty < then)
                };
                first.outcome == TxnOutcome::Aborted
                    && (0..self.history.keys.len() as u32).any(|key| {
                        self.committed_txns()
                            .any(|(_, txn)| list_reads(txn, key).any(|list| follows(list, key)))
                    })
            }
            AnomalyKind::LostUpdate if self.history.has_lists() => {
                let others = reads_before_append(second);
                found.txns[0] != found.txns[found.txns.len() - 1]
                    && reads_before_append(first).iter().any(|read| others.contains(read))
            }
            AnomalyKind::LostUpdate => {
                let updates = |txn: &Txn, read: &ExternalRead| {
                    txn_writes(txn).any(|write| write.1 == read.1 && write.0 > read.0)
                };
                found.txns[0] != found.txns[found.txns.len() - 1]
                    && external_reads(first).iter().any(|read| {
                        let same = |other: &&ExternalRead| (other.1, other.2) == (read.1, read.2);
                        let others = external_reads(second);
                        updates(first, read)
                            && others.iter().filter(same).any(|other| updates(second, other))
                    })
            }
            AnomalyKind::CyclicVersions => {
                reads_out_of_order(first, second) || self.has_cyclic_versions(&found.txns)
            }
            AnomalyKind::Internal => has_internal_anomaly(first),
            _ => false,
        }
    }
}

/// Returns the key and value of everything that a transaction read.
fn observed_values(txn: &Txn) -> Vec<(u32, u32)> {
    let listed = txn.ops.iter().flat_map(|op| match op {
        TxnOp::List { key, values: Some(values) } => {
            values.iter().map(|value| (*key, *value)).collect()
        }
        TxnOp::Read { key, value: Some(Some(value)) } => vec![(*key, *value)],
        _ => Vec::new(),
    });
    listed.collect()
}

/// Returns the list reads that precede the transaction's first append to the same key.
fn reads_before_append(txn: &Txn) -> Vec<&TxnOp> {
    let is_update = |&(index, op): &(usize, &TxnOp)| {
        let TxnOp::List { key, values: Some(_) } = op else { return false };
        txn_writes(txn).find(|write| write.1 == *key).is_some_and(|first| first.0 > index)
    };
    txn.ops.iter().enumerate().filter(is_update).map(|(_, op)| op).collect()
}

fn has_duplicate_element(txn: &Txn) -> bool {
    txn.ops.iter().any(|op| match op {
        TxnOp::List { values: Some(values), .. } => {
            values.iter().collect::<BTreeSet<_>>().len() < values.len()
        }
        _ => false,
    })
}

/// Returns true if `reader` read a list in which an append by `writer` is not preceded by all of
/// that writer's earlier appends.
fn reads_out_of_order(reader: &Txn, writer: &Txn) -> bool {
    txn_writes(writer).any(|(op, key, value)| {
        list_reads(reader, key).any(|list| {
            let Some(at) = list.iter().position(|&other| other == value) else { return false };
            txn_writes(writer).any(|it| it.0 < op && it.1 == key && !list[..at].contains(&it.2))
        })
    })
}

/// Returns true if the sequence of edge kinds in `cycle` matches the anomaly `kind`.
fn cycle_matches_kind(kind: AnomalyKind, cycle: &[Edge]) -> bool {
    let count = |kind: EdgeKind| cycle.iter().filter(|edge| edge.kind == kind).count();
    let (rw_count, wr_count) = (count(EdgeKind::ReadWrite), count(EdgeKind::WriteRead));
    let nonadjacent = (0..cycle.len()).all(|index| {
        let next = &cycle[(index + 1) % cycle.len()];
        cycle[index].kind != EdgeKind::ReadWrite || next.kind != EdgeKind::ReadWrite
    });
    let reaches = |reach: CycleScope| {
        let process = reach != CycleScope::Data || count(EdgeKind::Process) == 0;
        process && (reach == CycleScope::Realtime || count(EdgeKind::Realtime) == 0)
    };
    match kind {
        AnomalyKind::G0(reach) => rw_count + wr_count == 0 && reaches(reach),
        AnomalyKind::G1c(reach) => rw_count == 0 && wr_count > 0 && reaches(reach),
        AnomalyKind::GSingle(reach) => rw_count == 1 && reaches(reach),
        AnomalyKind::GNonadjacent(reach) => rw_count > 1 && nonadjacent && reaches(reach),
        AnomalyKind::G2Item(reach) => rw_count > 0 && reaches(reach),
        AnomalyKind::LongFork => {
            cycle.len() == 4
                && rw_count == 2
                && wr_count == 2
                && nonadjacent
                && reaches(CycleScope::Data)
        }
        AnomalyKind::PrefixViolation | AnomalyKind::PrefixViolationProcess => {
            (0..cycle.len()).all(|index| {
                let before = cycle[(index + cycle.len() - 1) % cycle.len()].kind;
                let follows_visibility_edge =
                    before == EdgeKind::WriteRead || before == EdgeKind::Process;
                cycle[index].kind != EdgeKind::ReadWrite || follows_visibility_edge
            })
        }
        AnomalyKind::NonMonotonicView
        | AnomalyKind::FracturedRead
        | AnomalyKind::CausalViolation => reaches(CycleScope::Data),
        AnomalyKind::NonMonotonicViewProcess
        | AnomalyKind::FracturedReadProcess
        | AnomalyKind::CausalViolationProcess => reaches(CycleScope::Process),
        _ => false,
    }
}

/// Returns true if a read contradicts an earlier read or write in the same transaction.
fn has_internal_anomaly(txn: &Txn) -> bool {
    (0..txn.ops.len()).any(|index| {
        let (before, rest) = txn.ops.split_at(index);
        let last = |wanted: u32| {
            let seen = before.iter().rposition(|op| match op {
                TxnOp::Read { key, value: Some(_) } | TxnOp::Write { key, .. } => *key == wanted,
                TxnOp::List { key, values: Some(_) } => *key == wanted,
                _ => false,
            });
            seen.map(|at| (&before[at], &before[at + 1..]))
        };
        match &rest[0] {
            TxnOp::Read { key, value: Some(value) } => match last(*key) {
                Some((TxnOp::Read { value: Some(known), .. }, _)) => known != value,
                Some((TxnOp::Write { value: known, .. }, _)) => Some(*known) != *value,
                _ => false,
            },
            TxnOp::List { key, values: Some(values) } => {
                let appended = |ops: &[TxnOp]| -> Vec<u32> {
                    let own = ops.iter().filter_map(|op| match op {
                        TxnOp::Append { key: other, value } if other == key => Some(*value),
                        _ => None,
                    });
                    own.collect()
                };
                match last(*key) {
                    Some((TxnOp::List { values: Some(known), .. }, since)) => {
                        *values != [&known[..], &appended(since)].concat()
                    }
                    _ => !values.ends_with(&appended(before)),
                }
            }
            _ => false,
        }
    })
}
