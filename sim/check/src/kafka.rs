//! A model of Kafka-style partitioned logs, with the checks that Jepsen and Maelstrom apply to
//! them.
//!
//! Each message is appended to the log of a key and is assigned an offset. Offsets may have gaps. A
//! consumer polls from its current position, so a poll may lag behind the log but must not go
//! backwards or skip messages.

use crate::fixed::FixedMap;
use crate::format::Datum;
use crate::history::{Completion, History, Process};
use crate::model::{Draws, Generate, Kind, Model, Serve};
use crate::said::spoken;
use crate::sentence::{Sentence, foreign};
use crate::verdict::{Evidence, OperationIndex, Order, PartOrder, Verdict};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// A model of partitioned logs. The model requires that each offset is assigned only once and that
/// a poll returns only messages that were already sent. [`check_kafka_history`] checks the
/// remaining guarantees.
#[derive(Clone, Copy, Debug)]
pub struct Kafka;

/// An operation on the [`Kafka`] model: a sequence of steps that run in order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct KafkaOp(pub Vec<KafkaStep>);

/// One step of a [`KafkaOp`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum KafkaStep {
    /// Appends a message to the log of a key.
    Send {
        /// The key whose log receives the message.
        key: Datum,
        /// The message, which must be unique.
        value: Datum,
    },
    /// Fetches the next messages from the logs that the consumer reads.
    Poll,
    /// Assigns the logs of these keys to the consumer, which reads each log from the start or from
    /// its previous position.
    Assign(Vec<Datum>),
    /// Subscribes to the logs of these keys. The service decides which of the logs the consumer
    /// reads, and may reassign them.
    Subscribe(Vec<Datum>),
}

/// The result of a [`KafkaOp`], with one element per step.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct KafkaAnswer(pub Vec<KafkaTold>);

/// The result of a single [`KafkaStep`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum KafkaTold {
    /// The offset of the sent message, if the service reported one.
    Sent(Option<u64>),
    /// The polled messages and their offsets, grouped by key.
    Polled(Vec<(Datum, Vec<(u64, Datum)>)>),
    /// The assignment or subscription succeeded.
    Assigned,
}

impl fmt::Display for KafkaOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (place, step) in self.0.iter().enumerate() {
            f.write_str(if place > 0 { "; " } else { "" })?;
            match step {
                KafkaStep::Send { key, value } => write!(f, "Send {value} to {key}")?,
                KafkaStep::Poll => f.write_str("Poll")?,
                KafkaStep::Assign(keys) => write!(f, "Assign {}", Datum::List(keys.clone()))?,
                KafkaStep::Subscribe(keys) => write!(f, "Subscribe {}", Datum::List(keys.clone()))?,
            }
        }
        Ok(())
    }
}

impl fmt::Display for KafkaAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (place, told) in self.0.iter().enumerate() {
            f.write_str(if place > 0 { "; " } else { "" })?;
            match told {
                KafkaTold::Sent(Some(offset)) => write!(f, "at {offset}")?,
                KafkaTold::Sent(None) | KafkaTold::Assigned => f.write_str("ok")?,
                KafkaTold::Polled(logs) if logs.is_empty() => f.write_str("nothing")?,
                KafkaTold::Polled(logs) => {
                    for (key, entries) in logs {
                        write!(f, "{key}:")?;
                        entries.iter().try_for_each(|(at, value)| write!(f, " {value} at {at}"))?;
                    }
                }
            }
        }
        Ok(())
    }
}

/// The messages in each key's log, indexed by offset.
type Logs = BTreeMap<Datum, BTreeMap<u64, Datum>>;

impl Model for Kafka {
    type Operation = KafkaOp;
    type Answer = KafkaAnswer;
    type State = Logs;

    fn initial() -> Logs {
        Logs::new()
    }

    fn step(state: &Logs, operation: &KafkaOp, answer: Option<&KafkaAnswer>) -> Option<Logs> {
        let mut next = state.clone();
        for (place, step) in operation.0.iter().enumerate() {
            let told = answer.and_then(|answer| answer.0.get(place));
            match (step, told) {
                (KafkaStep::Send { key, value }, told) => {
                    let log = next.entry(key.clone()).or_default();
                    let end = log.last_key_value().map_or(0, |last| last.0 + 1);
                    let offset = match told {
                        Some(KafkaTold::Sent(Some(offset))) => *offset,
                        _ => end,
                    };
                    if log.insert(offset, value.clone()).is_some() {
                        return None;
                    }
                }
                (KafkaStep::Poll, Some(KafkaTold::Polled(logs))) => {
                    let known = |key, at: &u64| next.get(key).and_then(|log| log.get(at));
                    let mut entries =
                        logs.iter().flat_map(|(key, log)| log.iter().map(move |it| (key, it)));
                    if !entries.all(|(key, (at, value))| known(key, at) == Some(value)) {
                        return None;
                    }
                }
                (KafkaStep::Poll | KafkaStep::Assign(_) | KafkaStep::Subscribe(_), _) => {}
            }
        }
        Some(next)
    }

    fn read_only(operation: &KafkaOp, _: &KafkaAnswer) -> bool {
        !operation.0.iter().any(|step| matches!(step, KafkaStep::Send { .. }))
    }
}

impl Generate for Kafka {
    const KINDS: &'static [Kind] =
        &[Kind { name: "send", weight: 50 }, Kind { name: "poll", weight: 50 }];
    const READS: &'static [&'static str] = &["poll"];

    fn generate(kind: usize, draws: &mut Draws<'_>) -> KafkaOp {
        KafkaOp(vec![match kind {
            0 => KafkaStep::Send {
                key: Datum::from(u64::from(draws.key())),
                value: Datum::from(draws.unique_value()),
            },
            1 => KafkaStep::Poll,
            _ => panic!("partitioned logs have kinds 0 and 1, not {kind}"),
        }])
    }
}

impl Serve for Kafka {
    /// Executes the operation. A poll returns the full contents of every log.
    fn serve(state: &mut Logs, operation: &KafkaOp) -> KafkaAnswer {
        let told = operation.0.iter().map(|step| match step {
            KafkaStep::Send { key, value } => {
                let log = state.entry(key.clone()).or_default();
                let offset = log.last_key_value().map_or(0, |last| last.0 + 1);
                log.insert(offset, value.clone());
                KafkaTold::Sent(Some(offset))
            }
            KafkaStep::Poll => KafkaTold::Polled(
                state
                    .iter()
                    .map(|(key, log)| {
                        (key.clone(), log.iter().map(|(at, it)| (*at, it.clone())).collect())
                    })
                    .collect(),
            ),
            KafkaStep::Assign(_) | KafkaStep::Subscribe(_) => KafkaTold::Assigned,
        });
        KafkaAnswer(told.collect())
    }
}

/// A kind of anomaly in a partitioned log history. The names follow Jepsen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum KafkaAnomaly {
    /// Two different messages have the same offset.
    InconsistentOffsets,
    /// The same message appears at two offsets.
    Duplicate,
    /// A poll returned a message that was never sent.
    UnwrittenRead,
    /// A poll returned a message from a failed send.
    G1a,
    /// An operation polled a message that the same operation sent.
    PrecommittedRead,
    /// An acknowledged message was never polled, although later messages were.
    LostWrite,
    /// A single operation polled messages out of log order.
    IntNonmonotonicPoll,
    /// Messages sent by a single operation appear out of order in the log.
    IntNonmonotonicSend,
    /// A single operation skipped messages while polling.
    IntPollSkip,
    /// A consumer's position moved backwards between operations.
    NonmonotonicPoll,
    /// A producer's later message precedes its earlier message in the log.
    NonmonotonicSend,
    /// A consumer skipped messages between operations.
    PollSkip,
}

impl KafkaAnomaly {
    /// Returns Jepsen's name for the anomaly.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            KafkaAnomaly::InconsistentOffsets => "inconsistent-offsets",
            KafkaAnomaly::Duplicate => "duplicate",
            KafkaAnomaly::UnwrittenRead => "unwritten-read",
            KafkaAnomaly::G1a => "G1a",
            KafkaAnomaly::PrecommittedRead => "precommitted-read",
            KafkaAnomaly::LostWrite => "lost-write",
            KafkaAnomaly::IntNonmonotonicPoll => "int-nonmonotonic-poll",
            KafkaAnomaly::IntNonmonotonicSend => "int-nonmonotonic-send",
            KafkaAnomaly::IntPollSkip => "int-poll-skip",
            KafkaAnomaly::NonmonotonicPoll => "nonmonotonic-poll",
            KafkaAnomaly::NonmonotonicSend => "nonmonotonic-send",
            KafkaAnomaly::PollSkip => "poll-skip",
        }
    }
}

/// An anomaly and the operations that demonstrate it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct KafkaFinding {
    /// The kind of anomaly.
    pub kind: KafkaAnomaly,
    /// The operations that demonstrate the anomaly.
    pub operations: Vec<OperationIndex>,
    /// A human-readable, one-sentence description of the anomaly.
    pub sentence: String,
    #[serde(skip)]
    marked: String,
}

impl KafkaFinding {
    /// Returns the description of the anomaly without the trailing list of operations.
    #[must_use]
    pub fn problem(&self) -> &str {
        self.sentence.split(": ").next().unwrap_or_default()
    }
}

/// The result of checking a partitioned log history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct KafkaReport {
    /// All anomalies that were found.
    pub findings: Vec<KafkaFinding>,
    /// The number of acknowledged messages that were never polled because no consumer read that
    /// far.
    pub unseen: usize,
}

impl KafkaReport {
    /// Returns the verdict, using the first finding as the evidence.
    #[must_use]
    pub fn verdict(&self) -> Verdict {
        let Some(first) = self.findings.first() else {
            return Verdict::Ok(Order {
                parts: vec![PartOrder { part: None, operations: vec![] }],
            });
        };
        let unexplained = first.operations.last().copied().unwrap_or(OperationIndex(0));
        Verdict::Violated(Evidence {
            reason: first.kind.name(),
            part: None,
            window: first.operations.clone(),
            unexplained,
            contradicted_by: None,
            links: Vec::new(),
            refusals: Vec::new(),
            cut_short: false,
            sentence: Sentence::new(first.marked.clone()),
        })
    }
}

/// A message, identified by its key and value.
type Message<'h> = (&'h Datum, &'h Datum);

/// Lookup tables for all messages in a history.
#[derive(Default)]
struct Known<'h> {
    /// The operation that sent each message, and the outcome of the send.
    sent: BTreeMap<Message<'h>, (OperationIndex, Sending)>,
    /// The first operation that polled each message.
    polled: BTreeMap<Message<'h>, OperationIndex>,
    /// The messages observed at each key and offset, each with the first operation that observed
    /// it.
    logs: BTreeMap<&'h Datum, BTreeMap<u64, BTreeMap<&'h Datum, OperationIndex>>>,
    /// The index of each message in its log, ignoring gaps between offsets.
    places: FixedMap<Message<'h>, usize>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Sending {
    Done,
    Failed,
    Unknown,
}

/// Checks a partitioned log history for the same anomalies as the `kafka` workloads of Jepsen and
/// Maelstrom.
#[must_use]
pub fn kafka(history: &History<KafkaOp, KafkaAnswer>) -> KafkaReport {
    let mut check =
        Check { history, known: Known::default(), findings: Vec::new(), spoken: BTreeMap::new() };
    check.collect();
    check.compare_offsets();
    check.look_for_strangers();
    let unseen = check.look_for_lost();
    check.follow_clients();
    let Check { mut findings, .. } = check;
    findings.sort_by_key(|finding| finding.kind);
    KafkaReport { findings, unseen }
}

struct Check<'h> {
    history: &'h History<KafkaOp, KafkaAnswer>,
    known: Known<'h>,
    findings: Vec<KafkaFinding>,
    /// A cache of formatted operations, because one long poll may appear in hundreds of findings.
    spoken: BTreeMap<OperationIndex, String>,
}

impl<'h> Check<'h> {
    fn report(&mut self, kind: KafkaAnomaly, operations: &[OperationIndex], problem: &str) {
        let mut shown: Vec<OperationIndex> = operations.to_vec();
        shown.dedup();
        for &index in &shown {
            self.spoken.entry(index).or_insert_with(|| spoken::<Kafka>(self.history, index));
        }
        let who: Vec<&str> = shown.iter().map(|index| self.spoken[index].as_str()).collect();
        let marked = format!("{problem}: {}.", who.join(", "));
        let sentence = Sentence::new(marked.clone()).spoken().to_owned();
        self.findings.push(KafkaFinding { kind, operations: shown, sentence, marked });
    }

    /// Returns the messages that an operation sent, each with its offset if known.
    fn sends(&self, at: usize) -> Vec<(Message<'h>, Option<u64>)> {
        let operation = &self.history.operations[at];
        let told = |place: usize| match operation.answer().and_then(|answer| answer.0.get(place)) {
            Some(KafkaTold::Sent(offset)) => *offset,
            _ => None,
        };
        let steps = operation.operation.0.iter().enumerate();
        let sent = steps.filter_map(|(place, step)| match step {
            KafkaStep::Send { key, value } => Some(((key, value), told(place))),
            _ => None,
        });
        sent.collect()
    }

    fn polls(&self, at: usize) -> impl Iterator<Item = (Message<'h>, u64)> + use<'h> {
        let told = self.history.operations[at].answer().into_iter().flat_map(|answer| &answer.0);
        let logs = told.flat_map(|told| match told {
            KafkaTold::Polled(logs) => &logs[..],
            _ => &[],
        });
        logs.flat_map(|(key, log)| log.iter().map(move |(at, value)| ((key, value), *at)))
    }

    fn collect(&mut self) {
        for at in 0..self.history.operations.len() {
            let index = OperationIndex(at as u32);
            let sending = match self.history.operations[at].completion {
                Completion::Ok { .. } => Sending::Done,
                Completion::Failed { .. } => Sending::Failed,
                Completion::Unknown => Sending::Unknown,
            };
            for (message, offset) in self.sends(at) {
                self.known.sent.insert(message, (index, sending));
                if let Some(offset) = offset {
                    self.place(message, offset, index);
                }
            }
            for (message, offset) in self.polls(at) {
                self.known.polled.entry(message).or_insert(index);
                self.place(message, offset, index);
            }
        }
        for (&key, log) in &self.known.logs {
            for (place, values) in log.values().enumerate() {
                for &value in values.keys() {
                    self.known.places.entry((key, value)).or_insert(place);
                }
            }
        }
    }

    fn place(&mut self, (key, value): Message<'h>, offset: u64, index: OperationIndex) {
        let log = self.known.logs.entry(key).or_default();
        log.entry(offset).or_default().entry(value).or_insert(index);
    }

    fn compare_offsets(&mut self) {
        let mut found = Vec::new();
        for (key, log) in &self.known.logs {
            let mut first: BTreeMap<&Datum, (u64, OperationIndex)> = BTreeMap::new();
            for (&offset, values) in log {
                if values.len() > 1 {
                    let problem = format!(
                        "{} messages share offset {offset} of {}",
                        values.len(),
                        foreign(key)
                    );
                    let told = values.values().copied().collect();
                    found.push((KafkaAnomaly::InconsistentOffsets, told, problem));
                }
                for (&value, &index) in values {
                    let (before, other) = *first.entry(value).or_insert((offset, index));
                    if before != offset {
                        let (value, key) = (foreign(value), foreign(key));
                        let problem =
                            format!("{value} appears at offsets {before} and {offset} of {key}");
                        found.push((KafkaAnomaly::Duplicate, vec![other, index], problem));
                    }
                }
            }
        }
        for (kind, operations, problem) in found {
            self.report(kind, &operations, &problem);
        }
    }

    /// Reports polled messages that were never sent, whose send failed, or that were sent by the
    /// polling operation itself.
    fn look_for_strangers(&mut self) {
        let polled: Vec<_> = self.known.polled.iter().map(|(it, by)| (*it, *by)).collect();
        for ((key, value), reader) in polled {
            let what = || format!("{} of {} was polled", foreign(value), foreign(key));
            match self.known.sent.get(&(key, value)).copied() {
                None => {
                    let problem = format!("{}, but it was never sent", what());
                    self.report(KafkaAnomaly::UnwrittenRead, &[reader], &problem);
                }
                Some((sender, Sending::Failed)) => {
                    let problem = format!("{}, but its send had failed", what());
                    self.report(KafkaAnomaly::G1a, &[sender, reader], &problem);
                }
                Some(_) => {}
            }
        }
        for at in 0..self.history.operations.len() {
            let own: BTreeSet<Message<'_>> = self.sends(at).into_iter().map(|it| it.0).collect();
            if let Some(((_, value), _)) = self.polls(at).find(|it| own.contains(&it.0)) {
                let problem = format!("{} was polled by its own sender", foreign(value));
                let index = OperationIndex(at as u32);
                self.report(KafkaAnomaly::PrecommittedRead, &[index], &problem);
            }
        }
    }

    /// Reports acknowledged messages that were never polled although a later message was. Returns
    /// the number of acknowledged messages that no consumer has reached yet.
    fn look_for_lost(&mut self) -> usize {
        let mut furthest: BTreeMap<&Datum, (usize, OperationIndex)> = BTreeMap::new();
        for (message, &reader) in &self.known.polled {
            let Some(&place) = self.known.places.get(message) else { continue };
            let best = furthest.entry(message.0).or_insert((place, reader));
            if place > best.0 {
                *best = (place, reader);
            }
        }
        let (mut lost, mut unseen) = (Vec::new(), 0);
        for (message, &(sender, sending)) in &self.known.sent {
            if sending != Sending::Done || self.known.polled.contains_key(message) {
                continue;
            }
            let place = self.known.places.get(message);
            match furthest.get(message.0).filter(|best| place.is_some_and(|&it| it < best.0)) {
                Some(&(_, reader)) => lost.push((*message, sender, reader)),
                None => unseen += 1,
            }
        }
        for ((key, value), sender, reader) in lost {
            let (value, key) = (foreign(value), foreign(key));
            let problem =
                format!("{value} was sent to {key} and never polled, though later ones were");
            self.report(KafkaAnomaly::LostWrite, &[sender, reader], &problem);
        }
        unseen
    }

    /// Checks that each client's sends and polls follow log order, and that its polls skip no
    /// messages.
    fn follow_clients(&mut self) {
        let mut steps = self.history.operations.iter().flat_map(|operation| &operation.operation.0);
        let shared = steps.any(|step| matches!(step, KafkaStep::Subscribe(_)));
        let mut polled: BTreeMap<(Process, &Datum), (usize, OperationIndex)> = BTreeMap::new();
        let mut sent: BTreeMap<(Process, &Datum), (usize, OperationIndex)> = BTreeMap::new();
        for at in 0..self.history.operations.len() {
            let (operation, index) = (&self.history.operations[at], OperationIndex(at as u32));
            if matches!(operation.completion, Completion::Failed { .. }) {
                continue;
            }
            for step in &operation.operation.0 {
                if let KafkaStep::Assign(keys) | KafkaStep::Subscribe(keys) = step {
                    let gone =
                        |of: &(Process, &Datum)| of.0 == operation.process && !keys.contains(of.1);
                    polled.retain(|of, _| !gone(of));
                }
            }
            let messages: Vec<Message<'h>> = self.polls(at).map(|it| it.0).collect();
            for message in messages {
                let Some(&place) = self.known.places.get(&message) else { continue };
                let last = polled.insert((operation.process, message.0), (place, index));
                let Some((before, other)) = last else { continue };
                let inside = other == index;
                // With subscriptions, logs may be reassigned to other consumers between polls.
                if shared && !inside {
                    continue;
                }
                if place == before + 1 {
                    continue;
                }
                let value = foreign(message.1);
                if place <= before {
                    let kind = match inside {
                        true => KafkaAnomaly::IntNonmonotonicPoll,
                        false => KafkaAnomaly::NonmonotonicPoll,
                    };
                    let problem = format!("{value} was polled out of order or twice");
                    self.report(kind, &[other, index], &problem);
                } else {
                    let kind =
                        if inside { KafkaAnomaly::IntPollSkip } else { KafkaAnomaly::PollSkip };
                    let skipped = place - before - 1;
                    let problem = format!("{skipped} messages before {value} were skipped");
                    self.report(kind, &[other, index], &problem);
                }
            }
            for (message, _) in self.sends(at) {
                let Some(&place) = self.known.places.get(&message) else { continue };
                let last = sent.insert((operation.process, message.0), (place, index));
                let Some((_, other)) = last.filter(|last| place <= last.0) else { continue };
                let kind = match other == index {
                    true => KafkaAnomaly::IntNonmonotonicSend,
                    false => KafkaAnomaly::NonmonotonicSend,
                };
                let value = foreign(message.1);
                let problem = format!("{value} precedes a message that was sent earlier");
                self.report(kind, &[other, index], &problem);
            }
        }
    }
}
