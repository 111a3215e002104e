//! Checks client histories the way Maelstrom's checkers do.
//!
//! Each checker works on a copy of the history that is converted to its own types. The copy keeps
//! every operation, so an index into the copy is also valid in the original.

use super::Maelstrom;
use super::Workload;
use super::operation::{Answer, Operation};
use super::shared::RunInfo;
use crate::workloads::history::{HistoryFor, convert_history, find_duplicate_id, violation};
use squall::check_histories::txn::{Assumptions, Level, LevelVerdict, check_level, from_history};
use squall::check_histories::{
    Budget, Completion, ElementOutcome, GrowingSet, GrowingSetAnswer, GrowingSetOp, Kafka,
    KafkaStep, KafkaStepResult, ListAppend, Model, Operation as Entry, RegisterTxn, Verdict,
    check_kafka_history, check_survival, linearizable,
};
use squall::engine::monitor::{HistoryVerdict, RunHistory};
use squall::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

const MAX_ANSWER_CHARS: usize = 40;

/// Runs the workload's checker.
pub(super) fn check(
    run_history: &RunHistory<'_, Maelstrom>,
    facts: &RunInfo,
    gauge: &mut Gauge,
) -> HistoryVerdict {
    let config = run_history.config;
    match config.workload {
        Workload::Echo => check_echo(run_history),
        Workload::UniqueIds => check_unique_ids(run_history),
        Workload::Broadcast | Workload::GSet => check_set(run_history, facts, gauge),
        Workload::GCounter | Workload::PnCounter => check_counter(run_history, facts),
        Workload::LinKv => {
            let history = convert_history(
                run_history.history,
                |operation| match operation {
                    Operation::Key(operation) => Some(*operation),
                    _ => None,
                },
                |answer| match answer {
                    Answer::Key(answer) => Some(*answer),
                    _ => None,
                },
            );
            from_verdict(run_history, linearizable::<Kv>(&history, Budget::default()))
        }
        Workload::Kafka => {
            from_verdict(run_history, check_kafka_history(&kafka_history(run_history)).verdict())
        }
        Workload::TxnListAppend => {
            let history =
                convert_history(run_history.history, transaction, |answer| match answer {
                    Answer::Lists(answer) => Some(answer.clone()),
                    _ => None,
                });
            check_isolation::<ListAppend>(run_history, &history, config.level())
        }
        Workload::TxnRwRegister => {
            let history =
                convert_history(run_history.history, transaction, |answer| match answer {
                    Answer::Registers(answer) => Some(answer.clone()),
                    _ => None,
                });
            check_isolation::<RegisterTxn>(run_history, &history, config.level())
        }
    }
}

fn transaction(operation: &Operation) -> Option<squall::check_histories::TransactOp> {
    match operation {
        Operation::Txn(operation) => Some(operation.clone()),
        _ => None,
    }
}

/// Converts the history for the Kafka checker. After an operation with an unknown outcome, the
/// consumer is reset as if it had crashed, because the lost response may have advanced its
/// position.
fn kafka_history(run_history: &RunHistory<'_, Maelstrom>) -> HistoryFor<Kafka> {
    let mut history = convert_history(
        run_history.history,
        |operation| match operation {
            Operation::Log(operation) => Some(operation.clone()),
            _ => None,
        },
        |answer| match answer {
            Answer::Log(answer) => Some(answer.clone()),
            _ => None,
        },
    );
    let mut reset = BTreeSet::new();
    for entry in &mut history.operations {
        if reset.remove(&entry.process) {
            entry.operation.0.insert(0, KafkaStep::Assign(Vec::new()));
            if let Completion::Ok { answer, .. } = &mut entry.completion {
                answer.0.insert(0, KafkaStepResult::Assigned);
            }
        }
        if entry.completion == Completion::Unknown {
            reset.insert(entry.process);
        }
    }
    history
}

fn from_verdict(run_history: &RunHistory<'_, Maelstrom>, verdict: Verdict) -> HistoryVerdict {
    match verdict {
        Verdict::Ok(_) => HistoryVerdict::Holds,
        Verdict::Undecided => HistoryVerdict::Undecided(
            "the history could not be judged: the checker gave up".to_string(),
        ),
        Verdict::Violated(evidence) => {
            let indices = evidence.window.iter().chain([&evidence.unexplained]);
            let indices: Vec<usize> = indices.map(|index| index.get()).collect();
            let message = truncate_answers(evidence.message());
            violation(run_history.history, evidence.reason, &message, &indices)
        }
    }
}

/// Truncates the operation results in a checker's message, which have the form
/// ``c1's `Poll` = RESULT (#7)``.
fn truncate_answers(message: &str) -> String {
    let mut parts = message.split("` = ");
    let mut text = parts.next().unwrap_or_default().to_string();
    for part in parts {
        let (answer, rest) = part.split_once(" (#").unwrap_or((part, ""));
        let rest = if rest.is_empty() { String::new() } else { format!(" (#{rest}") };
        text += &format!("` = {}{rest}", crate::preview::truncate(answer, MAX_ANSWER_CHARS));
    }
    text
}

fn check_isolation<M: Model>(
    run_history: &RunHistory<'_, Maelstrom>,
    history: &HistoryFor<M>,
    level: Level,
) -> HistoryVerdict {
    let transactions = from_history::<M>(history);
    let judgement = check_level(&transactions, level, Assumptions::default(), Budget::default());
    match (judgement.verdict, judgement.against.first()) {
        (LevelVerdict::Ok, _) => HistoryVerdict::Holds,
        (LevelVerdict::Violated, Some(anomaly)) => {
            let kind = anomaly.kind.name();
            let description = anomaly.sentence.trim_end_matches('.');
            let message = format!("{kind}, which {level} forbids: {description}.");
            let indices: Vec<usize> = anomaly.txns.iter().map(|txn| *txn as usize).collect();
            violation(run_history.history, kind, &message, &indices)
        }
        _ => {
            HistoryVerdict::Undecided(format!("whether the history is {level} could not be judged"))
        }
    }
}

/// Iterates over the successful operations, each with its history index and result.
fn successful_operations<'p>(
    run_history: &'p RunHistory<'_, Maelstrom>,
) -> impl Iterator<Item = (usize, &'p Entry<Operation, Answer>, &'p Answer)> {
    let entries = run_history.history.operations.iter().enumerate();
    entries.filter_map(|(index, entry)| Some((index, entry, entry.answer()?)))
}

fn check_echo(run_history: &RunHistory<'_, Maelstrom>) -> HistoryVerdict {
    for (index, entry, answer) in successful_operations(run_history) {
        let (Operation::Echo(number), Answer::Said(echoed)) = (&entry.operation, answer) else {
            continue;
        };
        let expected = format!("\"Please echo {number}\"");
        if *echoed != expected {
            let message = format!("{} asked for {expected} but received {echoed}.", entry.process);
            return violation(run_history.history, "another-echo", &message, &[index]);
        }
    }
    HistoryVerdict::Holds
}

fn check_unique_ids(run_history: &RunHistory<'_, Maelstrom>) -> HistoryVerdict {
    let history = run_history.history;
    let duplicate = find_duplicate_id(history, |answer| match answer {
        Answer::Said(id) => Some(id.as_str()),
        _ => None,
    });
    let Some((id, indices)) = duplicate else { return HistoryVerdict::Holds };
    let [one, other] = indices.map(|index| history.operations[index].process);
    let message = if one == other {
        format!("{one} was given the id {id} twice.")
    } else {
        format!("{one} and {other} were both given the id {id}.")
    };
    violation(history, "id-twice", &message, &indices)
}

/// Checks that no element is lost, and records the statistics of Jepsen's `set-full` checker.
fn check_set(
    run_history: &RunHistory<'_, Maelstrom>,
    facts: &RunInfo,
    gauge: &mut Gauge,
) -> HistoryVerdict {
    let history = convert_history(
        run_history.history,
        |operation| match operation {
            Operation::Broadcast(element) | Operation::Add(element) => {
                Some(GrowingSetOp::Add(*element))
            }
            Operation::Read => Some(GrowingSetOp::Read),
            _ => None,
        },
        |answer| match answer {
            Answer::Done => Some(GrowingSetAnswer::Added),
            Answer::Elements(elements) => Some(GrowingSetAnswer::Members(elements.clone())),
            _ => None,
        },
    );
    let Some(survival) = check_survival::<GrowingSet>(&history) else {
        return HistoryVerdict::Holds;
    };
    for (outcome, measure) in [
        (ElementOutcome::Stable, "stable-count"),
        (ElementOutcome::Lost, "lost-count"),
        (ElementOutcome::NeverRead, "never-read-count"),
    ] {
        gauge.count(measure, survival.with_outcome(outcome).count() as u64);
    }
    gauge.count("stale-count", survival.stale().count() as u64);
    // Running the same analysis on timestamps instead of event ids yields the latencies.
    let timed = check_survival::<GrowingSet>(&with_timestamps(history.clone(), run_history.times));
    for element in timed.iter().flat_map(|timed| timed.with_outcome(ElementOutcome::Stable)) {
        gauge.sample("stable-latencies", element.latency.unwrap_or(0));
    }
    check_final_reads(run_history, facts, &history)
}

/// Checks the final reads, which start at least `config.recovery` after the faults have ended. Each
/// must contain every element that was acknowledged or read before the faults ended.
fn check_final_reads(
    run_history: &RunHistory<'_, Maelstrom>,
    facts: &RunInfo,
    history: &HistoryFor<GrowingSet>,
) -> HistoryVerdict {
    let settled = facts.calm + run_history.config.recovery;
    let entries = || history.operations.iter().enumerate();
    let members = |entry: &'_ Entry<GrowingSetOp, GrowingSetAnswer>| match entry.answer() {
        Some(GrowingSetAnswer::Members(members)) => Some(members.clone()),
        _ => None,
    };
    let mut known: BTreeMap<u64, usize> = BTreeMap::new();
    let mut seen = BTreeSet::new();
    for (index, entry) in entries().filter(|(index, _)| run_history.times[*index][1] < facts.calm) {
        match (&entry.operation, &entry.completion) {
            (GrowingSetOp::Add(element), Completion::Ok { .. }) => {
                known.insert(*element, index);
            }
            _ => seen.extend(members(entry).into_iter().flatten()),
        }
    }
    // An element that was read is present, even if its add was never acknowledged.
    for (index, entry) in entries() {
        if let GrowingSetOp::Add(element) = entry.operation
            && seen.contains(&element)
        {
            known.entry(element).or_insert(index);
        }
    }
    let mut has_final_read = false;
    for (index, entry) in entries().filter(|(index, _)| run_history.times[*index][0] >= settled) {
        let Some(members) = members(entry) else { continue };
        has_final_read = true;
        let mut missing = known.iter().filter(|(element, _)| !members.contains(element));
        let Some((element, add_index)) = missing.next() else { continue };
        let others = match missing.count() {
            0 => String::new(),
            1 => ", and 1 other".to_string(),
            count => format!(", and {count} others"),
        };
        let added = &history.operations[*add_index];
        let message = format!(
            "{element} is missing on {}{others}: {} added it at #{}, and {} did not read it there \
             at #{}, {} after the last fault.",
            facts.node_name(entry.process),
            added.process,
            added.invoked,
            entry.process,
            entry.invoked,
            run_history.times[index][0] - facts.calm,
        );
        return violation(run_history.history, "element-lost", &message, &[*add_index, index]);
    }
    if has_final_read && !known.is_empty() {
        HistoryVerdict::Holds
    } else {
        HistoryVerdict::Undecided("nothing that was added was read at the end".to_string())
    }
}

fn with_timestamps(
    mut history: HistoryFor<GrowingSet>,
    times: &[[Time; 2]],
) -> HistoryFor<GrowingSet> {
    for (entry, [invoked, ended]) in history.operations.iter_mut().zip(times) {
        entry.invoked = invoked.as_nanos();
        if let Completion::Ok { at, .. } = &mut entry.completion {
            *at = ended.as_nanos();
        }
    }
    history
}

/// Checks that every final read of the counter equals the sum of the acknowledged deltas plus some
/// subset of the indeterminate ones.
fn check_counter(run_history: &RunHistory<'_, Maelstrom>, facts: &RunInfo) -> HistoryVerdict {
    let settled = facts.calm + run_history.config.recovery;
    let (mut sum, mut indeterminate) = (0, Vec::new());
    for (entry, [_, ended]) in run_history.history.operations.iter().zip(run_history.times) {
        match (&entry.operation, &entry.completion) {
            (_, Completion::Failed { .. }) => {}
            (Operation::Count(delta), Completion::Ok { .. }) if *ended < settled => sum += delta,
            (Operation::Count(delta), _) => indeterminate.push(*delta),
            _ => {}
        }
    }
    let possible = possible_sums(sum, &indeterminate);
    let reads = successful_operations(run_history)
        .filter(|(index, ..)| run_history.times[*index][0] >= settled);
    let mut has_final_read = false;
    for (index, entry, answer) in reads {
        let Answer::Sum(value) = answer else { continue };
        has_final_read = true;
        if !possible.contains(value) {
            let maybe = match indeterminate.len() {
                0 => String::new(),
                1 => ", and 1 more addition may have happened".to_string(),
                count => format!(", and {count} more additions may have happened"),
            };
            let message = format!(
                "{} told {} that the sum is {value}, {} after the last fault; {sum} was added for \
                 certain{maybe}.",
                facts.node_name(entry.process),
                entry.process,
                run_history.times[index][0] - facts.calm
            );
            return violation(run_history.history, "wrong-sum", &message, &[index]);
        }
    }
    if has_final_read {
        HistoryVerdict::Holds
    } else {
        HistoryVerdict::Undecided("nobody read the counter at the end".to_string())
    }
}

/// Returns all possible sums of `certain` and any subset of `indeterminate`.
fn possible_sums(certain: i64, indeterminate: &[i64]) -> BTreeSet<i64> {
    let mut sums = BTreeSet::from([certain]);
    for delta in indeterminate {
        let more: Vec<i64> = sums.iter().map(|sum| sum + delta).collect();
        sums.extend(more);
    }
    sums
}
