//! What clients ask in all workloads, and what they are told.

use crate::machine::Run;
use serde::{Deserialize, Serialize};
use squall::check_histories::{
    Kafka, KafkaAnswer, KafkaOp, KafkaStep, List, Single, TransactAnswer, TransactOp, TransactStep,
};
use squall::prelude::*;
use std::collections::BTreeSet;
use std::fmt::{self, Display};

/// What a client asks.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Operation {
    /// Say this.
    Echo(u64),
    /// A new id.
    Generate,
    /// Tell everybody this.
    Broadcast(u64),
    /// Add this to the set.
    Add(u64),
    /// Count this much further.
    Count(i64),
    /// All messages, all elements, or the count.
    Read,
    /// Something of a key.
    Key(KvOp),
    /// Something of the logs.
    Log(KafkaOp),
    /// A transaction.
    Txn(TransactOp),
}

impl Operation {
    /// Whether it asks for what comes next in the logs.
    pub(super) fn polls(&self) -> bool {
        matches!(self, Operation::Log(KafkaOp(steps)) if steps.last() == Some(&KafkaStep::Poll))
    }

    /// Whether it asks for that from the beginning.
    pub(super) fn begins_anew(&self) -> bool {
        self.polls() && matches!(self, Operation::Log(KafkaOp(steps)) if steps.len() > 1)
    }
}

/// What it is told.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// Done.
    Done,
    /// What was to be said, or an id, as JSON.
    Said(String),
    /// What the node knows.
    Elements(BTreeSet<u64>),
    /// The count.
    Sum(i64),
    /// Of a key.
    Key(KvAnswer),
    /// Of the logs.
    Log(KafkaAnswer),
    /// What a transaction over lists has read.
    Lists(TransactAnswer<List>),
    /// What a transaction over registers has read.
    Registers(TransactAnswer<Single>),
}

impl Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Operation::Echo(number) => write!(f, "Echo {number}"),
            Operation::Generate => f.write_str("Generate"),
            Operation::Broadcast(message) => write!(f, "Broadcast {message}"),
            Operation::Add(element) => write!(f, "Add {element}"),
            Operation::Count(delta) => write!(f, "Add {delta}"),
            Operation::Read => f.write_str("Read"),
            Operation::Key(operation) => operation.fmt(f),
            Operation::Log(operation) => operation.fmt(f),
            Operation::Txn(operation) => operation.fmt(f),
        }
    }
}

impl Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Answer::Done => f.write_str("ok"),
            Answer::Said(text) => f.write_str(text),
            Answer::Elements(elements) => write!(f, "{elements:?}"),
            Answer::Sum(sum) => sum.fmt(f),
            Answer::Key(answer) => answer.fmt(f),
            Answer::Log(answer) => answer.fmt(f),
            Answer::Lists(answer) => answer.fmt(f),
            Answer::Registers(answer) => answer.fmt(f),
        }
    }
}

/// What Maelstrom's clients do. What is right depends on the workload, and is judged at the end of
/// a run; in this model every answer is.
#[derive(Clone, Copy, Debug)]
pub struct Clients;

impl Model for Clients {
    type Operation = Operation;
    type Answer = Answer;
    type State = ();

    fn initial() {}

    fn step((): &(), _: &Operation, _: Option<&Answer>) -> Option<()> {
        Some(())
    }
}

impl Generate for Clients {
    const KINDS: &'static [Kind] = &[
        Kind { name: "echo", weight: 1 },
        Kind { name: "generate", weight: 0 },
        Kind { name: "broadcast", weight: 0 },
        Kind { name: "add", weight: 0 },
        Kind { name: "increase", weight: 0 },
        Kind { name: "change", weight: 0 },
        Kind { name: "read", weight: 0 },
        Kind { name: "get", weight: 0 },
        Kind { name: "write", weight: 0 },
        Kind { name: "cas", weight: 0 },
        Kind { name: "send", weight: 0 },
        Kind { name: "poll", weight: 0 },
        Kind { name: "poll-all", weight: 0 },
        Kind { name: "txn", weight: 0 },
    ];
    const READS: &'static [&'static str] = &["read", "get", "poll", "poll-all"];

    fn generate(kind: usize, draws: &mut OperationSource<'_>) -> Operation {
        match Self::KINDS[kind].name {
            "echo" => Operation::Echo(draws.unique_value()),
            "generate" => Operation::Generate,
            "broadcast" => Operation::Broadcast(draws.unique_value()),
            "add" => Operation::Add(draws.unique_value()),
            "increase" => Operation::Count(i64::from(draws.below(5))),
            "change" => Operation::Count(i64::from(draws.below(10)) - 5),
            "read" => Operation::Read,
            "get" => Operation::Key(Kv::generate(0, draws)),
            "write" => Operation::Key(Kv::generate(1, draws)),
            "cas" => Operation::Key(Kv::generate(2, draws)),
            "send" => Operation::Log(Kafka::generate(0, draws)),
            "poll" => Operation::Log(Kafka::generate(1, draws)),
            // Whoever reads no log any more reads each from its beginning when it polls again.
            "poll-all" => {
                Operation::Log(KafkaOp(vec![KafkaStep::Assign(Vec::new()), KafkaStep::Poll]))
            }
            _ => Operation::Txn(Run::current().stage.pool.borrow_mut().transaction(draws)),
        }
    }
}

/// The keys that all clients use in transactions, as in Maelstrom: so many at a time, and each
/// until it was written so often. So no list gets long.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Pool {
    /// The largest number of operations in a transaction.
    steps: u32,
    /// How often a key is written at most.
    writes: u32,
    /// The next key that nobody has used.
    next: u32,
    /// The keys in use, and how often each was written.
    active: Vec<(Key, u32)>,
}

impl Pool {
    pub(super) fn new(keys: u32, steps: u32, writes: u32) -> Pool {
        let active = (0..keys).map(|key| (Key(key), 0)).collect();
        Pool { steps, writes, next: keys, active }
    }

    fn transaction(&mut self, draws: &mut OperationSource<'_>) -> TransactOp {
        let value = draws.unique_value() * u64::from(self.steps);
        let steps = (0..=draws.below(self.steps)).map(|step| {
            let place = draws.below(self.active.len() as u32) as usize;
            match draws.below(2) {
                0 => TransactStep::Read { key: self.active[place].0 },
                _ => {
                    TransactStep::Write { key: self.written(place), value: value + u64::from(step) }
                }
            }
        });
        TransactOp(steps.collect())
    }

    /// A key to write: that in this place, or a new one if it was written often enough.
    fn written(&mut self, place: usize) -> Key {
        let (key, writes) = &mut self.active[place];
        if *writes == self.writes {
            (*key, *writes) = (Key(self.next), 0);
            self.next += 1;
        }
        *writes += 1;
        *key
    }
}
