//! The operations and results of all Maelstrom workloads.

use crate::workloads::KeyPool;
use serde::{Deserialize, Serialize};
use squall::check_histories::{
    Kafka, KafkaAnswer, KafkaOp, KafkaStep, List, Single, TransactAnswer, TransactOp, TransactStep,
};
use squall::prelude::*;
use std::collections::BTreeSet;
use std::fmt::{self, Display};

/// A client's operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Operation {
    /// Asks the node to echo this number.
    Echo(u64),
    /// Asks the node for a unique id.
    Generate,
    /// Broadcasts this message.
    Broadcast(u64),
    /// Adds this element to the set.
    Add(u64),
    /// Adds this delta to the counter.
    Count(i64),
    /// Reads all broadcast messages, all set elements or the counter, depending on the workload.
    Read,
    /// A key-value operation.
    Key(KvOp),
    /// A Kafka operation.
    Log(KafkaOp),
    /// A transaction.
    Txn(TransactOp),
}

impl Operation {
    /// Whether the operation ends with a Kafka poll.
    pub(super) fn polls(&self) -> bool {
        matches!(self, Operation::Log(KafkaOp(steps)) if steps.last() == Some(&KafkaStep::Poll))
    }

    /// Whether the operation polls from the start of every log.
    pub(super) fn resets_offsets(&self) -> bool {
        self.polls() && matches!(self, Operation::Log(KafkaOp(steps)) if steps.len() > 1)
    }
}

/// The result of an operation.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// An acknowledgement without a value.
    Done,
    /// The echoed value or the generated id, as JSON.
    Said(String),
    /// The messages or elements that a read returned.
    Elements(BTreeSet<u64>),
    /// The counter's value.
    Sum(i64),
    /// The result of a key-value operation.
    Key(KvAnswer),
    /// The result of a Kafka operation.
    Log(KafkaAnswer),
    /// The reads of a list-append transaction.
    Lists(TransactAnswer<List>),
    /// The reads of a register transaction.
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

/// Generates the operations of Maelstrom's clients. This model accepts every result; the workload's
/// checker examines the history at the end of the run.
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

    fn generate(kind: usize, source: &mut OperationSource<'_>) -> Operation {
        match Self::KINDS[kind].name {
            "echo" => Operation::Echo(source.unique_value()),
            "generate" => Operation::Generate,
            "broadcast" => Operation::Broadcast(source.unique_value()),
            "add" => Operation::Add(source.unique_value()),
            "increase" => Operation::Count(i64::from(source.below(5))),
            "change" => Operation::Count(i64::from(source.below(10)) - 5),
            "read" => Operation::Read,
            "get" => Operation::Key(Kv::generate(0, source)),
            "write" => Operation::Key(Kv::generate(1, source)),
            "cas" => Operation::Key(Kv::generate(2, source)),
            "send" => Operation::Log(Kafka::generate(0, source)),
            "poll" => Operation::Log(Kafka::generate(1, source)),
            // An empty assignment resets the consumer, so the poll starts at the beginning of each
            // log.
            "poll-all" => {
                Operation::Log(KafkaOp(vec![KafkaStep::Assign(Vec::new()), KafkaStep::Poll]))
            }
            // This is a placeholder that `expand` replaces, because a transaction's keys depend on
            // earlier transactions.
            _ => Operation::Txn(TransactOp(vec![TransactStep::Write {
                key: Key(source.below(u32::MAX)),
                value: source.unique_value(),
            }])),
        }
    }
}

/// Replaces a placeholder transaction with a random transaction on keys from `pool`. The
/// placeholder is a single write whose key serves as the random seed. Other operations are returned
/// unchanged.
pub(super) fn expand(operation: Operation, pool: &mut KeyPool) -> Operation {
    let Operation::Txn(TransactOp(steps)) = &operation else { return operation };
    let [TransactStep::Write { key: Key(seed), value }] = steps[..] else { return operation };
    Operation::Txn(pool.transaction(seed, value))
}
