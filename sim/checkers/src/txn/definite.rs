//! Finds the definite anomalies in a history with repeated values: those that exist regardless of
//! which write each read observed.

use super::anomaly::{Anomaly, AnomalyKind};
use super::level::Level;
use super::register::Versions;
use super::repeats::{Choices, RepeatedValues};
use super::report::{analyze_distinct_values, describe_anomalies};
use super::{Assumptions, Transactions, TxnOp, TxnOutcome, append, register};
use crate::hashing::FixedMap;
use crate::verdict::Budget;

/// Returns all definite anomalies, with their descriptions.
pub(super) fn find_definite_anomalies(
    repeats: &RepeatedValues<'_>,
    assume: Assumptions,
) -> Vec<Anomaly> {
    let mut anomalies = find_value_anomalies(repeats.history, assume);
    anomalies.extend(find_dirty_reads(repeats));
    anomalies.extend(find_excess_elements(repeats));
    describe_anomalies(repeats.history, &mut anomalies);
    // The forced choices exclude some writes that read uncommitted allows a read to observe, so
    // they cannot prove a violation of that level.
    let mut resolved = find_anomalies_for_choices(repeats, &repeats.forced_choices(), assume);
    if resolved.iter().any(|anomaly| Level::ReadUncommitted.forbids(anomaly.kind)) {
        resolved = find_anomalies_for_choices(repeats, &repeats.empty_choices(), assume);
    }
    anomalies.extend(resolved);
    anomalies
}

/// Returns true if this kind of anomaly depends only on the values, not on which transactions wrote
/// them.
fn depends_only_on_values(kind: AnomalyKind, lists: bool) -> bool {
    match kind {
        AnomalyKind::Internal | AnomalyKind::IncompatibleOrder | AnomalyKind::UnwrittenRead => true,
        // Equal lists are the same version, but equal register values may be different versions.
        AnomalyKind::LostUpdate => lists,
        _ => false,
    }
}

fn find_value_anomalies(history: &Transactions, assume: Assumptions) -> Vec<Anomaly> {
    let lists = history.has_lists();
    let mut findings = if lists {
        append::analyze_lists(history)
    } else {
        register::analyze_registers(&history.with_nil_reads(), &Versions::new(), assume)
    };
    findings.anomalies.retain(|anomaly| depends_only_on_values(anomaly.kind, lists));
    findings.anomalies
}

fn find_anomalies_for_choices(
    repeats: &RepeatedValues<'_>,
    choices: &Choices,
    assume: Assumptions,
) -> Vec<Anomaly> {
    let (history, versions) = repeats.resolve(choices);
    let mut anomalies =
        analyze_distinct_values(&history, &versions, (None, assume), Budget(0)).anomalies;
    let lists = history.has_lists();
    anomalies.retain(|anomaly| !depends_only_on_values(anomaly.kind, lists));
    for edge in anomalies.iter_mut().flat_map(|anomaly| &mut anomaly.cycle) {
        edge.before = edge.before.map(|value| repeats.original_value(value));
        edge.after = edge.after.map(|value| repeats.original_value(value));
    }
    anomalies
}

/// Finds register reads that no write can explain under read committed.
fn find_dirty_reads(repeats: &RepeatedValues<'_>) -> Vec<Anomaly> {
    let history = repeats.history;
    let mut anomalies = Vec::new();
    for &slot in &repeats.slots {
        let Some((reader, _)) = slot.read else { continue };
        if repeats.visible_sources(slot).next().is_some() {
            continue;
        }
        let group = &repeats.groups[slot.group];
        let is_aborted = |txn: u32| history.txns[txn as usize].outcome == TxnOutcome::Aborted;
        let mut writers = group.writes.iter().map(|write| write.txn);
        let (kind, writer, problem) = match writers.clone().find(|&txn| !is_aborted(txn)) {
            None => (AnomalyKind::G1a, group.writes[0].txn, "was aborted"),
            Some(_) => match writers.find(|&txn| !is_aborted(txn) && txn != reader) {
                Some(writer) => (AnomalyKind::G1b, writer, "overwrote it or was aborted"),
                None => (AnomalyKind::FutureRead, reader, "was the reader itself or was aborted"),
            },
        };
        let (key, value) = (&history.keys[group.key as usize], group.value as usize);
        let message = format!(
            "it read {key} = {}, though every transaction that wrote this value {problem}.",
            history.values[value]
        );
        anomalies.push(Anomaly {
            kind,
            txns: vec![reader, writer],
            cycle: Vec::new(),
            sentence: message,
        });
    }
    anomalies
}

/// Finds lists that contain a value more often than it was appended, either in total or by
/// non-aborted transactions. Each value is reported at most once per anomaly kind.
fn find_excess_elements(repeats: &RepeatedValues<'_>) -> Vec<Anomaly> {
    let history = repeats.history;
    let mut anomalies = Vec::new();
    let mut max_counts = vec![0; repeats.groups.len()];
    let txns = (0..).zip(&history.txns).filter(|(_, txn)| txn.outcome == TxnOutcome::Committed);
    for (reader, op) in txns.flat_map(|(id, txn)| txn.ops.iter().map(move |op| (id, op))) {
        let TxnOp::List { key, values: Some(values) } = op else { continue };
        let mut counts: FixedMap<u32, usize> = FixedMap::default();
        for &value in values {
            let Some(index) = repeats.group_index(*key, value) else { continue };
            let (group, count) = (&repeats.groups[index], counts.entry(value).or_default());
            *count += 1;
            if *count <= max_counts[index] {
                continue;
            }
            max_counts[index] = *count;
            let (kind, txns, limit) = if *count == group.writes.len() + 1 {
                (AnomalyKind::DuplicateElements, vec![reader], "it was appended")
            } else if *count == group.visible + 1 {
                let aborted = group.writes[group.visible].txn;
                (AnomalyKind::G1a, vec![reader, aborted], "non-aborted transactions appended it")
            } else {
                continue;
            };
            let (key, value) = (&history.keys[*key as usize], &history.values[value as usize]);
            let message = format!("{value} occurs in {key} more often than {limit}.");
            anomalies.push(Anomaly { kind, txns, cycle: Vec::new(), sentence: message });
        }
    }
    anomalies
}
