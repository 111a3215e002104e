//! Judges what clients were told, as Maelstrom's checkers do.

use super::Maelstrom;
use super::operation::{Answer, Operation};
use super::workload::Workload;
use crate::machine::Run;
use squall::check_histories::txn::{Assumptions, Level, LevelVerdict, check_level, from_history};
use squall::check_histories::{
    Budget, Completion, ElementOutcome, GrowingSet, GrowingSetAnswer, GrowingSetOp, History, Kafka,
    KafkaStep, KafkaStepResult, ListAppend, Model, Operation as Entry, RegisterTxn, Verdict,
    check_kafka_history, check_survival, linearizable,
};
use squall::engine::monitor::{HistoryVerdict, RunHistory};
use squall::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

/// The history of a workload as its model knows it. Every operation of a workload is one of its
/// model, so places stay as they are.
type HistoryFor<M> = History<<M as Model>::Operation, <M as Model>::Answer>;

/// How much of an answer a sentence tells.
const ANSWER: usize = 40;

/// Judges a run of a workload.
pub(super) fn opinion(past: &RunHistory<'_, Maelstrom>, gauge: &mut Gauge) -> HistoryVerdict {
    let config = past.config;
    match config.workload {
        Workload::Echo => echoes(past),
        Workload::UniqueIds => unique(past),
        Workload::Broadcast | Workload::GSet => survivors(past, gauge),
        Workload::GCounter | Workload::PnCounter => counted(past),
        Workload::LinKv => {
            let history = translated::<Kv>(
                past,
                |operation| match operation {
                    Operation::Key(operation) => Some(*operation),
                    _ => None,
                },
                |answer| match answer {
                    Answer::Key(answer) => Some(*answer),
                    _ => None,
                },
            );
            by_verdict(past, linearizable::<Kv>(&history, Budget::default()))
        }
        Workload::Kafka => by_verdict(past, check_kafka_history(&consumed(past)).verdict()),
        Workload::TxnListAppend => {
            let history = translated::<ListAppend>(past, transaction, |answer| match answer {
                Answer::Lists(answer) => Some(answer.clone()),
                _ => None,
            });
            isolated::<ListAppend>(past, &history, config.level())
        }
        Workload::TxnRwRegister => {
            let history = translated::<RegisterTxn>(past, transaction, |answer| match answer {
                Answer::Registers(answer) => Some(answer.clone()),
                _ => None,
            });
            isolated::<RegisterTxn>(past, &history, config.level())
        }
    }
}

fn transaction(operation: &Operation) -> Option<squall::check_histories::TransactOp> {
    match operation {
        Operation::Txn(operation) => Some(operation.clone()),
        _ => None,
    }
}

/// The history in the words of a model.
fn translated<M: Model>(
    past: &RunHistory<'_, Maelstrom>,
    asked: impl Fn(&Operation) -> Option<M::Operation>,
    told: impl Fn(&Answer) -> Option<M::Answer>,
) -> HistoryFor<M> {
    let translate = |entry: &Entry<Operation, Answer>| {
        let completion = match &entry.completion {
            Completion::Ok { at, answer } => Completion::Ok { at: *at, answer: told(answer)? },
            Completion::Failed { at } => Completion::Failed { at: *at },
            Completion::Unknown => Completion::Unknown,
        };
        let (process, invoked) = (entry.process, entry.invoked);
        Some(Entry { process, invoked, operation: asked(&entry.operation)?, completion })
    };
    History { operations: past.history.operations.iter().filter_map(translate).collect() }
}

/// The history of logs and their consumers. Who never heard of an operation begins anew, as after a
/// crash: what it may have been told is forgotten.
fn consumed(past: &RunHistory<'_, Maelstrom>) -> HistoryFor<Kafka> {
    let mut history = translated::<Kafka>(
        past,
        |operation| match operation {
            Operation::Log(operation) => Some(operation.clone()),
            _ => None,
        },
        |answer| match answer {
            Answer::Log(answer) => Some(answer.clone()),
            _ => None,
        },
    );
    let mut lost = BTreeSet::new();
    for entry in &mut history.operations {
        if lost.remove(&entry.process) {
            entry.operation.0.insert(0, KafkaStep::Assign(Vec::new()));
            if let Completion::Ok { answer, .. } = &mut entry.completion {
                answer.0.insert(0, KafkaStepResult::Assigned);
            }
        }
        if entry.completion == Completion::Unknown {
            lost.insert(entry.process);
        }
    }
    history
}

/// A breach with the operations that show it, the last one last.
fn broken(
    past: &RunHistory<'_, Maelstrom>,
    reason: &'static str,
    sentence: impl std::fmt::Display,
    operations: impl IntoIterator<Item = usize>,
) -> HistoryVerdict {
    let operation = |place: usize| &past.history.operations[place];
    let ends = operations.into_iter().flat_map(|place| {
        let operation = operation(place);
        [Some(operation.invoked), operation.completed()]
    });
    let mut ends: Vec<u64> = ends.flatten().collect();
    ends.sort_unstable();
    HistoryVerdict::Broken(
        PropertyFailure::new(reason, sentence).with_witnesses(ends.into_iter().map(EventId)),
    )
}

fn by_verdict(past: &RunHistory<'_, Maelstrom>, verdict: Verdict) -> HistoryVerdict {
    match verdict {
        Verdict::Ok(_) => HistoryVerdict::Holds,
        Verdict::Undecided => HistoryVerdict::Undecided(
            "the history could not be judged: the checker gave up".to_string(),
        ),
        Verdict::Violated(evidence) => {
            let places = evidence.window.iter().chain([&evidence.unexplained]);
            let places = places.map(|place| place.get());
            broken(past, evidence.reason, brief(evidence.message()), places)
        }
    }
}

/// A sentence in which no answer is longer than a few words: operations are told as
/// ``c1's `Poll` = answer (#7)``.
fn brief(sentence: &str) -> String {
    let mut parts = sentence.split("` = ");
    let mut brief = parts.next().unwrap_or_default().to_string();
    for part in parts {
        let (answer, rest) = part.split_once(" (#").unwrap_or((part, ""));
        let rest = if rest.is_empty() { String::new() } else { format!(" (#{rest}") };
        brief += &format!("` = {}{rest}", crate::words::cut(answer, ANSWER));
    }
    brief
}

fn isolated<M: Model>(
    past: &RunHistory<'_, Maelstrom>,
    history: &HistoryFor<M>,
    level: Level,
) -> HistoryVerdict {
    let transactions = from_history::<M>(history);
    let judgement = check_level(&transactions, level, Assumptions::default(), Budget::default());
    match (judgement.verdict, judgement.against.first()) {
        (LevelVerdict::Ok, _) => HistoryVerdict::Holds,
        (LevelVerdict::Violated, Some(anomaly)) => {
            let kind = anomaly.kind.name();
            let shown = anomaly.sentence.trim_end_matches('.');
            let sentence = format!("{kind}, which {level} forbids: {shown}.");
            broken(past, kind, sentence, anomaly.txns.iter().map(|txn| *txn as usize))
        }
        _ => {
            HistoryVerdict::Undecided(format!("whether the history is {level} could not be judged"))
        }
    }
}

/// What the node is called that a client asks.
fn node_of(process: Process) -> String {
    let run = Run::current();
    run.roster.name(super::node_of(process, run.roster.node_count()))
}

/// Every answer with who got it.
fn answers<'p>(
    past: &'p RunHistory<'_, Maelstrom>,
) -> impl Iterator<Item = (usize, &'p Entry<Operation, Answer>, &'p Answer)> {
    let entries = past.history.operations.iter().enumerate();
    entries.filter_map(|(place, entry)| Some((place, entry, entry.answer()?)))
}

fn echoes(past: &RunHistory<'_, Maelstrom>) -> HistoryVerdict {
    for (place, entry, answer) in answers(past) {
        let (Operation::Echo(number), Answer::Said(said)) = (&entry.operation, answer) else {
            continue;
        };
        let wanted = format!("\"Please echo {number}\"");
        if *said != wanted {
            let sentence = format!("{} asked for {wanted} and was told {said}.", entry.process);
            return broken(past, "another-echo", sentence, [place]);
        }
    }
    HistoryVerdict::Holds
}

fn unique(past: &RunHistory<'_, Maelstrom>) -> HistoryVerdict {
    let mut ids: BTreeMap<&str, (usize, Process)> = BTreeMap::new();
    let mut twice = None;
    for (place, entry, answer) in answers(past) {
        let Answer::Said(id) = answer else { continue };
        if let Some(first) = ids.insert(id, (place, entry.process)) {
            twice.get_or_insert((id, first, (place, entry.process)));
        }
    }
    let Some((id, (first, one), (second, other))) = twice else { return HistoryVerdict::Holds };
    let sentence = match one == other {
        true => format!("{one} was given the id {id} twice."),
        false => format!("{one} and {other} were both given the id {id}."),
    };
    broken(past, "id-twice", sentence, [first, second])
}

/// Sets whose elements must not be lost: what `set-full` says, and its latencies.
fn survivors(past: &RunHistory<'_, Maelstrom>, gauge: &mut Gauge) -> HistoryVerdict {
    let history = translated::<GrowingSet>(
        past,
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
    let Some(fates) = check_survival::<GrowingSet>(&history) else { return HistoryVerdict::Holds };
    for (outcome, measure) in [
        (ElementOutcome::Stable, "stable-count"),
        (ElementOutcome::Lost, "lost-count"),
        (ElementOutcome::NeverRead, "never-read-count"),
    ] {
        gauge.count(measure, fates.with_outcome(outcome).count() as u64);
    }
    gauge.count("stale-count", fates.stale().count() as u64);
    // The same with instants in place of events says how long each took.
    let timed = check_survival::<GrowingSet>(&with_times(history.clone(), past.times));
    for fate in timed.iter().flat_map(|timed| timed.with_outcome(ElementOutcome::Stable)) {
        gauge.sample("stable-latencies", fate.latency.unwrap_or(0));
    }
    missed(past, &history)
}

/// An element that was known to be in before the last fault had ended, and that somebody did not
/// find when all nodes had had time to agree.
fn missed(past: &RunHistory<'_, Maelstrom>, history: &HistoryFor<GrowingSet>) -> HistoryVerdict {
    let stage = &Run::current().stage;
    let settled = stage.calm + past.config.recovery;
    let entries = || history.operations.iter().enumerate();
    let members = |entry: &'_ Entry<GrowingSetOp, GrowingSetAnswer>| match entry.answer() {
        Some(GrowingSetAnswer::Members(members)) => Some(members.clone()),
        _ => None,
    };
    let mut known: BTreeMap<u64, usize> = BTreeMap::new();
    let mut seen = BTreeSet::new();
    for (place, entry) in entries().filter(|(place, _)| past.times[*place][1] < stage.calm) {
        match (&entry.operation, &entry.completion) {
            (GrowingSetOp::Add(element), Completion::Ok { .. }) => {
                known.insert(*element, place);
            }
            _ => seen.extend(members(entry).into_iter().flatten()),
        }
    }
    // What was seen is in, though whoever added it was never told.
    for (place, entry) in entries() {
        if let GrowingSetOp::Add(element) = entry.operation
            && seen.contains(&element)
        {
            known.entry(element).or_insert(place);
        }
    }
    let mut read = false;
    for (place, entry) in entries().filter(|(place, _)| past.times[*place][0] >= settled) {
        let Some(members) = members(entry) else { continue };
        read = true;
        let mut missing = known.iter().filter(|(element, _)| !members.contains(element));
        let Some((element, adder)) = missing.next() else { continue };
        let others = match missing.count() {
            0 => String::new(),
            1 => ", and 1 other".to_string(),
            count => format!(", and {count} others"),
        };
        let added = &history.operations[*adder];
        let sentence = format!(
            "{element} is missing on {}{others}: {} added it at #{}, and {} did not read it there \
             at #{}, {} after the last fault.",
            node_of(entry.process),
            added.process,
            added.invoked,
            entry.process,
            entry.invoked,
            past.times[place][0] - stage.calm,
        );
        return broken(past, "element-lost", sentence, [*adder, place]);
    }
    match read && !known.is_empty() {
        true => HistoryVerdict::Holds,
        false => {
            HistoryVerdict::Undecided("nothing that was added was read at the end".to_string())
        }
    }
}

fn with_times(mut history: HistoryFor<GrowingSet>, times: &[[Time; 2]]) -> HistoryFor<GrowingSet> {
    for (entry, [called, ended]) in history.operations.iter_mut().zip(times) {
        entry.invoked = called.as_nanos();
        if let Completion::Ok { at, .. } = &mut entry.completion {
            *at = ended.as_nanos();
        }
    }
    history
}

/// Counters: every read at the end has to find all that was added for certain, and of what nobody
/// knows any part.
fn counted(past: &RunHistory<'_, Maelstrom>) -> HistoryVerdict {
    let stage = &Run::current().stage;
    let settled = stage.calm + past.config.recovery;
    let (mut sum, mut open) = (0, Vec::new());
    for (entry, [_, ended]) in past.history.operations.iter().zip(past.times) {
        match (&entry.operation, &entry.completion) {
            (_, Completion::Failed { .. }) => {}
            (Operation::Count(delta), Completion::Ok { .. }) if *ended < settled => sum += delta,
            (Operation::Count(delta), _) => open.push(*delta),
            _ => {}
        }
    }
    let possible = sums(sum, &open);
    let reads = answers(past).filter(|(place, ..)| past.times[*place][0] >= settled);
    let mut read = false;
    for (place, entry, answer) in reads {
        let Answer::Sum(told) = answer else { continue };
        read = true;
        if !possible.contains(told) {
            let maybe = match open.len() {
                0 => String::new(),
                1 => ", and 1 more addition may have happened".to_string(),
                count => format!(", and {count} more additions may have happened"),
            };
            let sentence = format!(
                "{} told {} that the sum is {told}, {} after the last fault; {sum} was added for \
                 certain{maybe}.",
                node_of(entry.process),
                entry.process,
                past.times[place][0] - stage.calm
            );
            return broken(past, "wrong-sum", sentence, [place]);
        }
    }
    match read {
        true => HistoryVerdict::Holds,
        false => HistoryVerdict::Undecided("nobody read the counter at the end".to_string()),
    }
}

/// Every sum of `certain` and any of `open`.
fn sums(certain: i64, open: &[i64]) -> BTreeSet<i64> {
    let mut sums = BTreeSet::from([certain]);
    for delta in open {
        let more: Vec<i64> = sums.iter().map(|sum| sum + delta).collect();
        sums.extend(more);
    }
    sums
}
