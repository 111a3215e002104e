//! A model of Kafka-style partitioned logs, with the checks that Jepsen and Maelstrom apply to
//! them.
//!
//! Each message is appended to the log of a key and is assigned an offset. Offsets may have gaps. A
//! consumer polls from its current position, so a poll may lag behind the log but must not go
//! backwards or skip messages.

use crate::checkers::erased_history::describe_operation;
use crate::format::Datum;
use crate::hashing::FixedMap;
use crate::history::{Completion, History, Process};
use crate::message::{MessageTemplate, escape_untrusted};
use crate::model::{Generate, Kind, Model, OperationSource, Serve};
use crate::verdict::{Evidence, OperationIndex, Order, PartitionOrder, Verdict};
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
pub struct KafkaAnswer(pub Vec<KafkaStepResult>);

/// The result of a single [`KafkaStep`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum KafkaStepResult {
    /// The offset of the sent message, if the service reported one.
    Sent(Option<u64>),
    /// The polled messages and their offsets, grouped by key.
    Polled(Vec<(Datum, Vec<(u64, Datum)>)>),
    /// The assignment or subscription succeeded.
    Assigned,
}

impl fmt::Display for KafkaOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, step) in self.0.iter().enumerate() {
            f.write_str(if index > 0 { "; " } else { "" })?;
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
        for (index, result) in self.0.iter().enumerate() {
            f.write_str(if index > 0 { "; " } else { "" })?;
            match result {
                KafkaStepResult::Sent(Some(offset)) => write!(f, "at {offset}")?,
                KafkaStepResult::Sent(None) | KafkaStepResult::Assigned => f.write_str("ok")?,
                KafkaStepResult::Polled(logs) if logs.is_empty() => f.write_str("nothing")?,
                KafkaStepResult::Polled(logs) => {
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
        for (index, step) in operation.0.iter().enumerate() {
            let result = answer.and_then(|answer| answer.0.get(index));
            match (step, result) {
                (KafkaStep::Send { key, value }, result) => {
                    let log = next.entry(key.clone()).or_default();
                    let end = log.last_key_value().map_or(0, |last| last.0 + 1);
                    let offset = match result {
                        Some(KafkaStepResult::Sent(Some(offset))) => *offset,
                        _ => end,
                    };
                    if log.insert(offset, value.clone()).is_some() {
                        return None;
                    }
                }
                (KafkaStep::Poll, Some(KafkaStepResult::Polled(logs))) => {
                    let message_at = |key, at: &u64| next.get(key).and_then(|log| log.get(at));
                    let mut entries =
                        logs.iter().flat_map(|(key, log)| log.iter().map(move |it| (key, it)));
                    if !entries.all(|(key, (at, value))| message_at(key, at) == Some(value)) {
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

    fn generate(kind: usize, draws: &mut OperationSource<'_>) -> KafkaOp {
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
        let results = operation.0.iter().map(|step| match step {
            KafkaStep::Send { key, value } => {
                let log = state.entry(key.clone()).or_default();
                let offset = log.last_key_value().map_or(0, |last| last.0 + 1);
                log.insert(offset, value.clone());
                KafkaStepResult::Sent(Some(offset))
            }
            KafkaStep::Poll => KafkaStepResult::Polled(
                state
                    .iter()
                    .map(|(key, log)| {
                        (key.clone(), log.iter().map(|(at, it)| (*at, it.clone())).collect())
                    })
                    .collect(),
            ),
            KafkaStep::Assign(_) | KafkaStep::Subscribe(_) => KafkaStepResult::Assigned,
        });
        KafkaAnswer(results.collect())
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
                parts: vec![PartitionOrder { part: None, operations: vec![] }],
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
            sentence: MessageTemplate::new(first.marked.clone()),
        })
    }
}

/// A message, identified by its key and value.
type Message<'h> = (&'h Datum, &'h Datum);

/// Lookup tables for all messages in a history.
#[derive(Default)]
struct MessageIndex<'h> {
    /// The operation that sent each message, and the outcome of the send.
    sent: BTreeMap<Message<'h>, (OperationIndex, SendOutcome)>,
    /// The first operation that polled each message.
    polled: BTreeMap<Message<'h>, OperationIndex>,
    /// The messages observed at each key and offset, each with the first operation that observed
    /// it.
    logs: BTreeMap<&'h Datum, BTreeMap<u64, BTreeMap<&'h Datum, OperationIndex>>>,
    /// The index of each message in its log, ignoring gaps between offsets.
    positions: FixedMap<Message<'h>, usize>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum SendOutcome {
    Acknowledged,
    Failed,
    Unknown,
}

/// Checks a partitioned log history for the same anomalies as the `kafka` workloads of Jepsen and
/// Maelstrom.
#[must_use]
pub fn check_kafka_history(history: &History<KafkaOp, KafkaAnswer>) -> KafkaReport {
    let mut checker = KafkaChecker {
        history,
        messages: MessageIndex::default(),
        findings: Vec::new(),
        formatted: BTreeMap::new(),
    };
    checker.index_messages();
    checker.check_offset_conflicts();
    checker.check_invalid_polls();
    let unseen = checker.check_lost_writes();
    checker.check_client_order();
    let KafkaChecker { mut findings, .. } = checker;
    findings.sort_by_key(|finding| finding.kind);
    KafkaReport { findings, unseen }
}

struct KafkaChecker<'h> {
    history: &'h History<KafkaOp, KafkaAnswer>,
    messages: MessageIndex<'h>,
    findings: Vec<KafkaFinding>,
    /// A cache of formatted operations, because one long poll may appear in hundreds of findings.
    formatted: BTreeMap<OperationIndex, String>,
}

impl<'h> KafkaChecker<'h> {
    fn add_finding(&mut self, kind: KafkaAnomaly, operations: &[OperationIndex], problem: &str) {
        let mut shown: Vec<OperationIndex> = operations.to_vec();
        shown.dedup();
        for &index in &shown {
            self.formatted
                .entry(index)
                .or_insert_with(|| describe_operation::<Kafka>(self.history, index));
        }
        let descriptions: Vec<&str> =
            shown.iter().map(|index| self.formatted[index].as_str()).collect();
        let marked = format!("{problem}: {}.", descriptions.join(", "));
        let description = MessageTemplate::new(marked.clone()).as_str().to_owned();
        self.findings.push(KafkaFinding { kind, operations: shown, sentence: description, marked });
    }

    /// Returns the messages that an operation sent, each with its offset if known.
    fn sent_messages(&self, at: usize) -> Vec<(Message<'h>, Option<u64>)> {
        let operation = &self.history.operations[at];
        let offset_of = |step_index: usize| match operation
            .answer()
            .and_then(|result| result.0.get(step_index))
        {
            Some(KafkaStepResult::Sent(offset)) => *offset,
            _ => None,
        };
        let steps = operation.operation.0.iter().enumerate();
        let sent = steps.filter_map(|(step_index, step)| match step {
            KafkaStep::Send { key, value } => Some(((key, value), offset_of(step_index))),
            _ => None,
        });
        sent.collect()
    }

    fn polled_messages(&self, at: usize) -> impl Iterator<Item = (Message<'h>, u64)> + use<'h> {
        let results = self.history.operations[at].answer().into_iter().flat_map(|result| &result.0);
        let logs = results.flat_map(|result| match result {
            KafkaStepResult::Polled(logs) => &logs[..],
            _ => &[],
        });
        logs.flat_map(|(key, log)| log.iter().map(move |(at, value)| ((key, value), *at)))
    }

    fn index_messages(&mut self) {
        for at in 0..self.history.operations.len() {
            let index = OperationIndex(at as u32);
            let outcome = match self.history.operations[at].completion {
                Completion::Ok { .. } => SendOutcome::Acknowledged,
                Completion::Failed { .. } => SendOutcome::Failed,
                Completion::Unknown => SendOutcome::Unknown,
            };
            for (message, offset) in self.sent_messages(at) {
                self.messages.sent.insert(message, (index, outcome));
                if let Some(offset) = offset {
                    self.position(message, offset, index);
                }
            }
            for (message, offset) in self.polled_messages(at) {
                self.messages.polled.entry(message).or_insert(index);
                self.position(message, offset, index);
            }
        }
        for (&key, log) in &self.messages.logs {
            for (position, values) in log.values().enumerate() {
                for &value in values.keys() {
                    self.messages.positions.entry((key, value)).or_insert(position);
                }
            }
        }
    }

    fn position(&mut self, (key, value): Message<'h>, offset: u64, index: OperationIndex) {
        let log = self.messages.logs.entry(key).or_default();
        log.entry(offset).or_default().entry(value).or_insert(index);
    }

    fn check_offset_conflicts(&mut self) {
        let mut found = Vec::new();
        for (key, log) in &self.messages.logs {
            let mut first: BTreeMap<&Datum, (u64, OperationIndex)> = BTreeMap::new();
            for (&offset, values) in log {
                if values.len() > 1 {
                    let problem = format!(
                        "{} messages share offset {offset} of {}",
                        values.len(),
                        escape_untrusted(key)
                    );
                    let observers = values.values().copied().collect();
                    found.push((KafkaAnomaly::InconsistentOffsets, observers, problem));
                }
                for (&value, &index) in values {
                    let (before, other) = *first.entry(value).or_insert((offset, index));
                    if before != offset {
                        let (value, key) = (escape_untrusted(value), escape_untrusted(key));
                        let problem =
                            format!("{value} appears at offsets {before} and {offset} of {key}");
                        found.push((KafkaAnomaly::Duplicate, vec![other, index], problem));
                    }
                }
            }
        }
        for (kind, operations, problem) in found {
            self.add_finding(kind, &operations, &problem);
        }
    }

    /// Reports polled messages that were never sent, whose send failed, or that were sent by the
    /// polling operation itself.
    fn check_invalid_polls(&mut self) {
        let polled: Vec<_> = self.messages.polled.iter().map(|(it, by)| (*it, *by)).collect();
        for ((key, value), reader) in polled {
            let describe_poll =
                || format!("{} of {} was polled", escape_untrusted(value), escape_untrusted(key));
            match self.messages.sent.get(&(key, value)).copied() {
                None => {
                    let problem = format!("{}, but it was never sent", describe_poll());
                    self.add_finding(KafkaAnomaly::UnwrittenRead, &[reader], &problem);
                }
                Some((sender, SendOutcome::Failed)) => {
                    let problem = format!("{}, but its send had failed", describe_poll());
                    self.add_finding(KafkaAnomaly::G1a, &[sender, reader], &problem);
                }
                Some(_) => {}
            }
        }
        for at in 0..self.history.operations.len() {
            let own: BTreeSet<Message<'_>> =
                self.sent_messages(at).into_iter().map(|it| it.0).collect();
            if let Some(((_, value), _)) = self.polled_messages(at).find(|it| own.contains(&it.0)) {
                let problem = format!("{} was polled by its own sender", escape_untrusted(value));
                let index = OperationIndex(at as u32);
                self.add_finding(KafkaAnomaly::PrecommittedRead, &[index], &problem);
            }
        }
    }

    /// Reports acknowledged messages that were never polled although a later message was. Returns
    /// the number of acknowledged messages that no consumer has reached yet.
    fn check_lost_writes(&mut self) -> usize {
        let mut furthest: BTreeMap<&Datum, (usize, OperationIndex)> = BTreeMap::new();
        for (message, &reader) in &self.messages.polled {
            let Some(&position) = self.messages.positions.get(message) else { continue };
            let best = furthest.entry(message.0).or_insert((position, reader));
            if position > best.0 {
                *best = (position, reader);
            }
        }
        let (mut lost, mut unseen) = (Vec::new(), 0);
        for (message, &(sender, outcome)) in &self.messages.sent {
            if outcome != SendOutcome::Acknowledged || self.messages.polled.contains_key(message) {
                continue;
            }
            let position = self.messages.positions.get(message);
            match furthest.get(message.0).filter(|best| position.is_some_and(|&it| it < best.0)) {
                Some(&(_, reader)) => lost.push((*message, sender, reader)),
                None => unseen += 1,
            }
        }
        for ((key, value), sender, reader) in lost {
            let (value, key) = (escape_untrusted(value), escape_untrusted(key));
            let problem =
                format!("{value} was sent to {key} and never polled, though later ones were");
            self.add_finding(KafkaAnomaly::LostWrite, &[sender, reader], &problem);
        }
        unseen
    }

    /// Checks that each client's sends and polls follow log order, and that its polls skip no
    /// messages.
    fn check_client_order(&mut self) {
        let mut steps = self.history.operations.iter().flat_map(|operation| &operation.operation.0);
        let has_subscriptions = steps.any(|step| matches!(step, KafkaStep::Subscribe(_)));
        let mut polled: BTreeMap<(Process, &Datum), (usize, OperationIndex)> = BTreeMap::new();
        let mut sent: BTreeMap<(Process, &Datum), (usize, OperationIndex)> = BTreeMap::new();
        for at in 0..self.history.operations.len() {
            let (operation, index) = (&self.history.operations[at], OperationIndex(at as u32));
            if matches!(operation.completion, Completion::Failed { .. }) {
                continue;
            }
            for step in &operation.operation.0 {
                if let KafkaStep::Assign(keys) | KafkaStep::Subscribe(keys) = step {
                    let is_unassigned = |consumer_key: &(Process, &Datum)| {
                        consumer_key.0 == operation.process && !keys.contains(consumer_key.1)
                    };
                    polled.retain(|consumer_key, _| !is_unassigned(consumer_key));
                }
            }
            let messages: Vec<Message<'h>> = self.polled_messages(at).map(|it| it.0).collect();
            for message in messages {
                let Some(&position) = self.messages.positions.get(&message) else { continue };
                let last = polled.insert((operation.process, message.0), (position, index));
                let Some((before, other)) = last else { continue };
                let same_operation = other == index;
                // With subscriptions, logs may be reassigned to other consumers between polls.
                if has_subscriptions && !same_operation {
                    continue;
                }
                if position == before + 1 {
                    continue;
                }
                let value = escape_untrusted(message.1);
                if position <= before {
                    let kind = match same_operation {
                        true => KafkaAnomaly::IntNonmonotonicPoll,
                        false => KafkaAnomaly::NonmonotonicPoll,
                    };
                    let problem = format!("{value} was polled out of order or twice");
                    self.add_finding(kind, &[other, index], &problem);
                } else {
                    let kind = if same_operation {
                        KafkaAnomaly::IntPollSkip
                    } else {
                        KafkaAnomaly::PollSkip
                    };
                    let skipped = position - before - 1;
                    let problem = match skipped {
                        1 => format!("1 message before {value} was skipped"),
                        _ => format!("{skipped} messages before {value} were skipped"),
                    };
                    self.add_finding(kind, &[other, index], &problem);
                }
            }
            for (message, _) in self.sent_messages(at) {
                let Some(&position) = self.messages.positions.get(&message) else { continue };
                let last = sent.insert((operation.process, message.0), (position, index));
                let Some((_, other)) = last.filter(|last| position <= last.0) else { continue };
                let kind = match other == index {
                    true => KafkaAnomaly::IntNonmonotonicSend,
                    false => KafkaAnomaly::NonmonotonicSend,
                };
                let value = escape_untrusted(message.1);
                let problem = format!("{value} precedes a message that was sent earlier");
                self.add_finding(kind, &[other, index], &problem);
            }
        }
    }
}
