//! The anomalies of a history with repeated values that hold whichever write each read observed.

use super::anomaly::{Anomaly, AnomalyKind};
use super::level::Level;
use super::register::Versions;
use super::repeats::{Choices, Repeats};
use super::report::{describe, report_distinct};
use super::{Assume, Transactions, TxnOp, TxnOutcome, append, register};
use crate::fixed::FixedMap;
use crate::verdict::Budget;

/// Finds them, with their sentences.
pub(super) fn anomalies(repeats: &Repeats<'_>, assume: Assume) -> Vec<Anomaly> {
    let mut anomalies = of_values(repeats.history, assume);
    anomalies.extend(dirty_reads(repeats));
    anomalies.extend(excess_elements(repeats));
    describe(repeats.history, &mut anomalies);
    // Read uncommitted allows the sources that the forced choices exclude.
    let mut resolved = of_choices(repeats, &repeats.forced(), assume);
    if resolved.iter().any(|anomaly| Level::ReadUncommitted.forbids(anomaly.kind)) {
        resolved = of_choices(repeats, &repeats.unchosen(), assume);
    }
    anomalies.extend(resolved);
    anomalies
}

/// Whether an anomaly of this kind is about values alone, whoever wrote them.
fn is_of_values(kind: AnomalyKind, lists: bool) -> bool {
    match kind {
        AnomalyKind::Internal | AnomalyKind::IncompatibleOrder | AnomalyKind::UnwrittenRead => true,
        // Equal lists are the same version, whereas equal values of a register need not be.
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

/// Reads of a register that read committed allows no source for.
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
                None => (AnomalyKind::FutureRead, reader, "was itself or was aborted"),
            },
        };
        let (key, value) = (&history.keys[group.key as usize], group.value as usize);
        let sentence = format!(
            "it read {key} = {}, though every transaction that wrote that {problem}.",
            history.values[value]
        );
        anomalies.push(Anomaly { kind, txns: vec![reader, writer], cycle: Vec::new(), sentence });
    }
    anomalies
}

/// Lists that hold a value more often than it was appended, or than it was appended without an
/// abort. Each value is reported once for each kind.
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
                (AnomalyKind::G1a, vec![reader, aborted], "it was appended without an abort")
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
