//! Finds the definite anomalies in a history with repeated values: those that exist regardless of
//! which write each read observed.

use super::anomaly::{Anomaly, AnomalyKind};
use super::level::Level;
use super::register::Versions;
use super::repeats::{Choices, Repeats};
use super::report::{describe, report_distinct};
use super::{Assume, Transactions, TxnOp, TxnOutcome, append, register};
use crate::fixed::FixedMap;
use crate::verdict::Budget;

/// Returns all definite anomalies, with their descriptions.
pub(super) fn anomalies(repeats: &Repeats<'_>, assume: Assume) -> Vec<Anomaly> {
    let mut anomalies = of_values(repeats.history, assume);
    anomalies.extend(dirty_reads(repeats));
    anomalies.extend(excess_elements(repeats));
    describe(repeats.history, &mut anomalies);
    // The forced choices exclude some writes that read uncommitted allows a read to observe, so
    // they cannot prove a violation of that level.
    let mut resolved = of_choices(repeats, &repeats.forced(), assume);
    if resolved.iter().any(|anomaly| Level::ReadUncommitted.forbids(anomaly.kind)) {
        resolved = of_choices(repeats, &repeats.unchosen(), assume);
    }
    anomalies.extend(resolved);
    anomalies
}

/// Returns true if this kind of anomaly depends only on the values, not on which transactions wrote
/// them.
fn is_of_values(kind: AnomalyKind, lists: bool) -> bool {
    match kind {
        AnomalyKind::Internal | AnomalyKind::IncompatibleOrder | AnomalyKind::UnwrittenRead => true,
        // Equal lists are the same version, but equal register values may be different versions.
        AnomalyKind::LostUpdate => lists,
        _ => false,
    }
}

fn of_values(history: &Transactions, assume: Assume) -> Vec<Anomaly> {
    let lists = history.has_lists();
    let mut findings = if lists {
        append::findings(history)
    } else {
        register::findings(&history.with_nil_reads(), &Versions::new(), assume)
    };
    findings.anomalies.retain(|anomaly| is_of_values(anomaly.kind, lists));
    findings.anomalies
}

fn of_choices(repeats: &Repeats<'_>, choices: &Choices, assume: Assume) -> Vec<Anomaly> {
    let (history, versions) = repeats.resolve(choices);
    let mut anomalies = report_distinct(&history, &versions, (None, assume), Budget(0)).anomalies;
    let lists = history.has_lists();
    anomalies.retain(|anomaly| !is_of_values(anomaly.kind, lists));
    for edge in anomalies.iter_mut().flat_map(|anomaly| &mut anomaly.cycle) {
        edge.before = edge.before.map(|value| repeats.original(value));
        edge.after = edge.after.map(|value| repeats.original(value));
    }
    anomalies
}

/// Finds register reads that no write can explain under read committed.
fn dirty_reads(repeats: &Repeats<'_>) -> Vec<Anomaly> {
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
        let sentence = format!(
            "it read {key} = {}, though every transaction that wrote this value {problem}.",
            history.values[value]
        );
        anomalies.push(Anomaly { kind, txns: vec![reader, writer], cycle: Vec::new(), sentence });
    }
    anomalies
}

/// Finds lists that contain a value more often than it was appended, either in total or by
/// non-aborted transactions. Each value is reported at most once per anomaly kind.
fn excess_elements(repeats: &Repeats<'_>) -> Vec<Anomaly> {
    let history = repeats.history;
    let mut anomalies = Vec::new();
    let mut most = vec![0; repeats.groups.len()];
    let txns = (0..).zip(&history.txns).filter(|(_, txn)| txn.outcome == TxnOutcome::Committed);
    for (reader, op) in txns.flat_map(|(id, txn)| txn.ops.iter().map(move |op| (id, op))) {
        let TxnOp::List { key, values: Some(values) } = op else { continue };
        let mut counts: FixedMap<u32, usize> = FixedMap::default();
        for &value in values {
            let Some(index) = repeats.group_of(*key, value) else { continue };
            let (group, count) = (&repeats.groups[index], counts.entry(value).or_default());
            *count += 1;
            if *count <= most[index] {
                continue;
            }
            most[index] = *count;
            let (kind, txns, limit) = if *count == group.writes.len() + 1 {
                (AnomalyKind::DuplicateElements, vec![reader], "it was appended")
            } else if *count == group.visible + 1 {
                let aborted = group.writes[group.visible].txn;
                (AnomalyKind::G1a, vec![reader, aborted], "non-aborted transactions appended it")
            } else {
                continue;
            };
            let (key, value) = (&history.keys[*key as usize], &history.values[value as usize]);
            let sentence = format!("{value} occurs in {key} more often than {limit}.");
            anomalies.push(Anomaly { kind, txns, cycle: Vec::new(), sentence });
        }
    }
    anomalies
}
