//! Verifies anomalies and orders of histories with repeated values.
//!
//! An anomaly is accepted only if it does not depend on which write each read observed. An order is
//! accepted if it satisfies the level for some choice of those writes. The renaming of repeated
//! values, [`RepeatedValues`], is the only code shared with the analysis.

use super::order::{OrderFlaw, verify_distinct_values};
use super::{AnomalyFlaw, AnomalyVerifier, list_reads, txn_writes, wrote_value};
use crate::txn::repeats::{Choices, ObservationSlot, RepeatedValues, Source};
use crate::txn::{
    Anomaly, AnomalyKind, Assumptions, Edge, Level, Txn, TxnOp, TxnOrder, TxnOutcome,
};
use std::collections::BTreeMap;

/// The maximum number of operations to examine when searching for sources that are consistent with
/// an order.
const STEPS_MAX: usize = 4_000_000;

/// Verifies that the history exhibits an anomaly regardless of which write each read observed.
pub(super) fn verify_anomaly(
    repeats: &RepeatedValues<'_>,
    assume: Assumptions,
    found: &Anomaly,
) -> Result<(), AnomalyFlaw> {
    let history = repeats.history;
    match found.kind {
        AnomalyKind::NotSerializable | AnomalyKind::NotAt(_) => {
            return AnomalyVerifier { history, assume }.verify(found);
        }
        AnomalyKind::Internal | AnomalyKind::IncompatibleOrder | AnomalyKind::UnwrittenRead => {
            return AnomalyVerifier { history: &history.with_nil_reads(), assume }.verify(found);
        }
        AnomalyKind::LostUpdate if history.has_lists() => {
            return AnomalyVerifier { history, assume }.verify(found);
        }
        _ if found.cycle.is_empty() && lacks_source(repeats, found) => return Ok(()),
        _ => {}
    }
    let verify_with = |choices: Choices| {
        let (history, _) = repeats.resolve(&choices);
        let verifier = AnomalyVerifier { history: &history, assume };
        let cycle =
            found.cycle.iter().map(|edge| resolve_edge(repeats, &verifier, found.kind, edge));
        verifier.verify(&Anomaly { cycle: cycle.collect(), ..found.clone() }).map_err(|flaw| {
            let AnomalyFlaw::Edge(edge) = flaw else { return flaw };
            let original = |value: Option<u32>| value.map(|value| repeats.original_value(value));
            let (before, after) = (original(edge.before), original(edge.after));
            AnomalyFlaw::Edge(Edge { before, after, ..edge })
        })
    };
    match verify_with(repeats.empty_choices()) {
        // Every level that forbids this anomaly also forbids the sources that the forced choices
        // exclude.
        Err(_) if !Level::ReadUncommitted.forbids(found.kind) => {
            verify_with(repeats.forced_choices())
        }
        verdict => verdict,
    }
}

/// Rewrites `edge` to use distinct values that justify it. Returns the edge unchanged if there are
/// none.
fn resolve_edge(
    repeats: &RepeatedValues<'_>,
    verifier: &AnomalyVerifier<'_>,
    kind: AnomalyKind,
    edge: &Edge,
) -> Edge {
    let names = |txn: u32, value: Option<u32>| {
        let values = verifier.txn(txn).ops.iter().flat_map(|op| match op {
            TxnOp::Append { value, .. }
            | TxnOp::Write { value, .. }
            | TxnOp::Read { value: Some(Some(value)), .. } => std::slice::from_ref(value),
            TxnOp::List { values: Some(values), .. } => values,
            TxnOp::List { .. } | TxnOp::Read { .. } => &[],
        });
        let names = values.copied().filter(move |&it| Some(repeats.original_value(it)) == value);
        names.map(Some).chain([value])
    };
    let mut edges = names(edge.from, edge.before).flat_map(|before| {
        names(edge.to, edge.after).map(move |after| Edge { before, after, ..*edge })
    });
    edges.find(|edge| verifier.is_edge_justified(kind, edge)).unwrap_or(*edge)
}

/// Returns true if the anomaly's first transaction observed a value more often than valid writes
/// could have supplied it, for the reason given by the anomaly's kind.
fn lacks_source(repeats: &RepeatedValues<'_>, found: &Anomaly) -> bool {
    let history = repeats.history;
    let (Some(&reader), Some(&writer)) = (found.txns.first(), found.txns.last()) else {
        return false;
    };
    let txn = |id: u32| &history.txns[id as usize];
    let is_aborted = |txn: &Txn| txn.outcome == TxnOutcome::Aborted;
    let in_lists = repeats.groups.iter().any(|group| {
        let (key, value) = (group.key, group.value);
        let counts =
            list_reads(txn(reader), key).map(|it| it.iter().filter(|&&it| it == value).count());
        let appends = group.writes.iter().map(|write| txn(write.txn));
        let supply = match found.kind {
            AnomalyKind::DuplicateElements => appends.count(),
            AnomalyKind::G1a if is_aborted(txn(writer)) && wrote_value(txn(writer), key, value) => {
                appends.filter(|txn| !is_aborted(txn)).count()
            }
            _ => return false,
        };
        counts.max().is_some_and(|count| count > supply)
    });
    let mut reads = repeats.slots.iter().filter(|slot| slot.read.is_some_and(|it| it.0 == reader));
    in_lists
        || reads.any(|slot| {
            let group = &repeats.groups[slot.group];
            let installs = |id: u32| {
                let last = txn_writes(txn(id)).filter(|write| write.1 == group.key).last();
                id != reader && !is_aborted(txn(id)) && last.is_some_and(|it| it.2 == group.value)
            };
            let matches_kind = match found.kind {
                AnomalyKind::G1a => is_aborted(txn(writer)),
                AnomalyKind::G1b => !is_aborted(txn(writer)) && writer != reader,
                AnomalyKind::FutureRead => writer == reader,
                _ => false,
            };
            matches_kind
                && wrote_value(txn(writer), group.key, group.value)
                && !group.initial
                && !group.writes.iter().any(|write| installs(write.txn))
        })
}

/// Verifies that `order` satisfies `level` for some choice of sources. Enumerates the choices as a
/// mixed-radix counter with one digit per slot, in commit order.
pub(super) fn verify_order(
    repeats: &RepeatedValues<'_>,
    assume: Assumptions,
    level: Level,
    order: &TxnOrder,
) -> Result<(), OrderFlaw> {
    check_lists(repeats, level)?;
    let candidates = CandidateSources::new(repeats, level, order);
    let mut slots: Vec<usize> = (0..repeats.slots.len()).collect();
    slots.sort_by_key(|&slot| candidates.reader_position(repeats.slots[slot]));
    let mut digits = vec![0; slots.len()];
    let mut first_flaw = None;
    for _ in 0..(STEPS_MAX / (repeats.history.size() + 1)).max(1) {
        let (choices, can_advance) = candidates.select_choices(&slots, &digits);
        let Err(flaw) = verify_distinct_values(&repeats.resolve(&choices).0, assume, level, order)
        else {
            return Ok(());
        };
        let first_flaw = *first_flaw.get_or_insert(flaw);
        // Changing the sources of later transactions cannot fix a read of the failing transaction.
        let last = match flaw {
            OrderFlaw::Misread(id) | OrderFlaw::Conflict(id) => candidates.positions[id as usize],
            OrderFlaw::Late(_) => Some(usize::MAX),
            _ => return Err(flaw),
        };
        let Some(digit) = (0..slots.len()).rfind(|&digit| {
            can_advance[digit] && candidates.reader_position(repeats.slots[slots[digit]]) <= last
        }) else {
            return Err(first_flaw);
        };
        digits[digit] += 1;
        digits[digit + 1..].fill(0);
    }
    Err(OrderFlaw::TooMany)
}

/// Rejects list reads that no choice of sources can explain. The resolved history omits these
/// reads, so they must be checked separately.
fn check_lists(repeats: &RepeatedValues<'_>, level: Level) -> Result<(), OrderFlaw> {
    let txns = (0..).zip(&repeats.history.txns);
    for (id, txn) in txns.filter(|(_, txn)| txn.outcome == TxnOutcome::Committed) {
        for op in &txn.ops {
            let TxnOp::List { key, values: Some(values) } = op else { continue };
            let mut counts: BTreeMap<usize, usize> = BTreeMap::new();
            for group in values.iter().filter_map(|&value| repeats.group_index(*key, value)) {
                *counts.entry(group).or_default() += 1;
            }
            let is_excess =
                |(group, count): (usize, usize)| count > repeats.groups[group].writes.len();
            let diverges = !repeats.longest[*key as usize].starts_with(values);
            if counts.into_iter().any(is_excess) || (diverges && level != Level::ReadUncommitted) {
                return Err(OrderFlaw::Misread(id));
            }
        }
    }
    Ok(())
}

/// The possible sources of each slot under a given commit order.
struct CandidateSources<'r> {
    repeats: &'r RepeatedValues<'r>,
    /// Whether uncommitted and intermediate writes may be read.
    dirty: bool,
    /// The position of each transaction in the commit order.
    positions: Vec<Option<usize>>,
    /// For each group, the visible writes of ordered transactions, sorted by commit position.
    ordered: Vec<Vec<usize>>,
    /// For each group, the writes that are not in `ordered`.
    others: Vec<Vec<usize>>,
}

impl<'r> CandidateSources<'r> {
    fn new(repeats: &'r RepeatedValues<'r>, level: Level, order: &TxnOrder) -> Self {
        let mut at = vec![None; repeats.history.txns.len()];
        for (position, &id) in order.commits.iter().enumerate() {
            if let Some(at) = at.get_mut(id as usize) {
                *at = Some(position);
            }
        }
        let (mut ordered, mut others) = (Vec::new(), Vec::new());
        for group in &repeats.groups {
            let position = |index: usize| at[group.writes[index].txn as usize];
            let (mut inside, outside): (Vec<usize>, Vec<usize>) = (0..group.writes.len())
                .partition(|&index| group.writes[index].visible && position(index).is_some());
            inside.sort_by_key(|&index| (position(index), group.writes[index].op));
            ordered.push(inside);
            others.push(outside);
        }
        CandidateSources {
            repeats,
            dirty: level == Level::ReadUncommitted,
            positions: at,
            ordered,
            others,
        }
    }

    /// Returns the commit position of a slot's reader. Returns `None`, which sorts first, for an
    /// occurrence in a list.
    fn reader_position(&self, slot: ObservationSlot) -> Option<usize> {
        self.positions[slot.read?.0 as usize]
    }

    /// Returns the choices that `digits` select, and whether each digit can be incremented.
    fn select_choices(&self, slots: &[usize], digits: &[usize]) -> (Choices, Vec<bool>) {
        let mut choices = self.repeats.empty_choices();
        let mut can_advance = Vec::new();
        // For each group, the number of `ordered` and `others` writes assigned to occurrences so
        // far.
        let mut used = vec![(0, 0); self.repeats.groups.len()];
        for (&index, &digit) in slots.iter().zip(digits) {
            let slot = self.repeats.slots[index];
            if slot.read.is_some() {
                let mut sources = self.sources_for_read(slot).skip(digit);
                choices[index] = Some(sources.next().unwrap_or(Source::Write(0)));
                can_advance.push(sources.next().is_some());
                continue;
            }
            // Appends appear in a list in commit order.
            let used = &mut used[slot.group];
            let ordered = self.ordered[slot.group].get(used.0);
            let other = self.others[slot.group].get(used.1);
            can_advance.push(self.dirty && digit == 0 && ordered.is_some() && other.is_some());
            if digit == 0 && ordered.is_some() {
                choices[index] = ordered.copied().map(Source::Write);
                used.0 += 1;
            } else {
                choices[index] = other.copied().map(Source::Write);
                used.1 += 1;
            }
        }
        (choices, can_advance)
    }

    /// Returns the candidate sources of a read: the writes that committed before the reader, latest
    /// first, then all other sources.
    fn sources_for_read(&self, slot: ObservationSlot) -> impl Iterator<Item = Source> {
        let (group, ordered) = (&self.repeats.groups[slot.group], &self.ordered[slot.group]);
        let position = |index: usize| self.positions[group.writes[index].txn as usize];
        let earlier =
            ordered.partition_point(|&index| position(index) < self.reader_position(slot));
        let (earlier, later) = ordered.split_at(earlier);
        let dirty = self.others[slot.group].iter().chain(later);
        let dirty = dirty.take(if self.dirty { usize::MAX } else { 0 });
        let initial = group.initial.then_some(Source::Initial);
        let earlier = earlier.iter().rev().copied().map(Source::Write);
        earlier.chain(initial).chain(dirty.copied().map(Source::Write))
    }
}
