//! Counter, unique id generator and log models.
//!
//! Invariant: an update is never rolled back once a client has observed it.

use crate::model::{
    Generate, Growth, Kind, Model, OperationSource, Serve, describe_expected_result,
    step_by_serving,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// A counter that starts at 0.
#[derive(Clone, Copy, Debug)]
pub struct Counter;

/// An operation on a [`Counter`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CounterOp {
    /// Adds this amount to the counter.
    Add(i64),
    /// Reads the counter.
    Read,
}

/// The result of a [`Counter`] operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CounterAnswer {
    /// The addition succeeded.
    Added,
    /// The current value of the counter.
    Value(i64),
}

/// An id generator that never returns the same id twice.
#[derive(Clone, Copy, Debug)]
pub struct UniqueIds;

/// Requests a new id from [`UniqueIds`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct NextId;

/// An id returned by [`UniqueIds`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Id(pub u64);

/// An append-only log of integers, initially empty.
#[derive(Clone, Copy, Debug)]
pub struct Log;

/// An operation on a [`Log`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LogOp {
    /// Appends an entry.
    Append(u64),
    /// Reads all entries starting at this offset.
    Read(u64),
}

/// The result of a [`Log`] operation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LogAnswer {
    /// The offset of the appended entry.
    At(u64),
    /// The entries from the requested offset to the end of the log.
    Entries(Vec<u64>),
}

impl fmt::Display for CounterOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CounterOp::Add(amount) => write!(f, "Add {amount}"),
            CounterOp::Read => f.write_str("Read"),
        }
    }
}

impl fmt::Display for CounterAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CounterAnswer::Added => f.write_str("ok"),
            CounterAnswer::Value(value) => write!(f, "{value}"),
        }
    }
}

impl fmt::Display for NextId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Next id")
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Display for LogOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LogOp::Append(entry) => write!(f, "Append {entry}"),
            LogOp::Read(offset) => write!(f, "Read from {offset}"),
        }
    }
}

impl fmt::Display for LogAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LogAnswer::At(offset) => write!(f, "at {offset}"),
            LogAnswer::Entries(entries) => write!(f, "{entries:?}"),
        }
    }
}

impl Model for Counter {
    type Operation = CounterOp;
    type Answer = CounterAnswer;
    type State = i64;
    const ACCUMULATES: bool = true;

    fn initial() -> i64 {
        0
    }

    fn step(state: &i64, operation: &CounterOp, answer: Option<&CounterAnswer>) -> Option<i64> {
        step_by_serving::<Self>(state, operation, answer)
    }

    fn refusal(state: &i64, operation: &CounterOp, _: &CounterAnswer) -> Option<String> {
        describe_expected_result::<Self>(state, operation)
    }

    fn read_only(operation: &CounterOp, _: &CounterAnswer) -> bool {
        *operation == CounterOp::Read
    }

    fn growth<'o>(
        operation: &'o CounterOp,
        answer: Option<&'o CounterAnswer>,
    ) -> Option<Growth<'o>> {
        match (*operation, answer) {
            (CounterOp::Add(amount), _) => Some(Growth::Amount(amount)),
            (CounterOp::Read, Some(CounterAnswer::Value(sum))) => Some(Growth::Sum(*sum)),
            (CounterOp::Read, None) => Some(Growth::Nothing),
            (CounterOp::Read, Some(CounterAnswer::Added)) => None,
        }
    }

    /// A history has fewer than 2^32 operations, so the sum of these amounts fits in an `i64`.
    fn grows(operation: &CounterOp) -> bool {
        matches!(operation, CounterOp::Read | CounterOp::Add(0..=0x7fff_ffff))
    }

    fn feasible(state: &i64, _: &CounterOp, answer: &CounterAnswer) -> bool {
        match answer {
            CounterAnswer::Value(value) => value.wrapping_sub(*state) >= 0,
            CounterAnswer::Added => true,
        }
    }
}

impl Generate for Counter {
    const KINDS: &'static [Kind] =
        &[Kind { name: "add", weight: 50 }, Kind { name: "read", weight: 50 }];
    const READS: &'static [&'static str] = &["read"];
    const FINAL_READS: bool = true;

    fn generate(kind: usize, draws: &mut OperationSource<'_>) -> CounterOp {
        match kind {
            0 => CounterOp::Add(i64::from(draws.below(5)) + 1),
            1 => CounterOp::Read,
            _ => panic!("invalid operation kind {kind} for a counter: expected 0 or 1"),
        }
    }

    fn final_reads(operation: &CounterOp) -> Vec<CounterOp> {
        match operation {
            CounterOp::Add(_) => vec![CounterOp::Read],
            CounterOp::Read => Vec::new(),
        }
    }
}

impl Serve for Counter {
    fn serve(state: &mut i64, operation: &CounterOp) -> CounterAnswer {
        match *operation {
            CounterOp::Add(amount) => {
                *state = state.wrapping_add(amount);
                CounterAnswer::Added
            }
            CounterOp::Read => CounterAnswer::Value(*state),
        }
    }
}

impl Model for UniqueIds {
    type Operation = NextId;
    type Answer = Id;
    type State = BTreeSet<u64>;

    fn initial() -> BTreeSet<u64> {
        BTreeSet::new()
    }

    fn step(state: &BTreeSet<u64>, _: &NextId, answer: Option<&Id>) -> Option<BTreeSet<u64>> {
        let mut next = state.clone();
        // An id that no client received cannot be detected as a duplicate.
        answer.is_none_or(|id| next.insert(id.0)).then_some(next)
    }

    fn weight(state: &BTreeSet<u64>) -> u64 {
        state.len() as u64 / 8
    }

    fn growth<'o>(_: &'o NextId, answer: Option<&'o Id>) -> Option<Growth<'o>> {
        Some(answer.map_or(Growth::Nothing, |id| Growth::NewElement(id.0)))
    }
}

impl Generate for UniqueIds {
    const KINDS: &'static [Kind] = &[Kind { name: "next", weight: 1 }];

    fn generate(kind: usize, _: &mut OperationSource<'_>) -> NextId {
        assert_eq!(kind, 0, "invalid operation kind for unique ids: expected 0");
        NextId
    }
}

impl Serve for UniqueIds {
    fn serve(state: &mut BTreeSet<u64>, _: &NextId) -> Id {
        let id = state.last().map_or(0, |last| last + 1);
        state.insert(id);
        Id(id)
    }
}

impl Model for Log {
    type Operation = LogOp;
    type Answer = LogAnswer;
    type State = Vec<u64>;

    fn initial() -> Vec<u64> {
        Vec::new()
    }

    fn step(state: &Vec<u64>, operation: &LogOp, answer: Option<&LogAnswer>) -> Option<Vec<u64>> {
        step_by_serving::<Self>(state, operation, answer)
    }

    fn weight(state: &Vec<u64>) -> u64 {
        state.len() as u64 / 12
    }

    fn read_only(operation: &LogOp, _: &LogAnswer) -> bool {
        matches!(operation, LogOp::Read(_))
    }

    fn growth<'o>(operation: &'o LogOp, answer: Option<&'o LogAnswer>) -> Option<Growth<'o>> {
        match (*operation, answer) {
            (LogOp::Append(entry), None) => Some(Growth::Entry { entry, offset: None }),
            (LogOp::Append(entry), Some(LogAnswer::At(offset))) => {
                Some(Growth::Entry { entry, offset: Some(*offset) })
            }
            (LogOp::Read(from), Some(LogAnswer::Entries(entries))) => {
                Some(Growth::Entries { from, entries })
            }
            (LogOp::Read(_), None) => Some(Growth::Nothing),
            (LogOp::Append(_) | LogOp::Read(_), Some(_)) => None,
        }
    }

    fn grows(_: &LogOp) -> bool {
        true
    }

    fn feasible(state: &Vec<u64>, operation: &LogOp, answer: &LogAnswer) -> bool {
        match (operation, answer) {
            (LogOp::Read(offset), LogAnswer::Entries(entries)) => {
                entries.starts_with(state.get(*offset as usize..).unwrap_or_default())
            }
            (LogOp::Append(_) | LogOp::Read(_), _) => true,
        }
    }
}

impl Generate for Log {
    const KINDS: &'static [Kind] =
        &[Kind { name: "append", weight: 50 }, Kind { name: "read", weight: 50 }];
    const READS: &'static [&'static str] = &["read"];
    const FINAL_READS: bool = true;

    fn generate(kind: usize, draws: &mut OperationSource<'_>) -> LogOp {
        match kind {
            0 => LogOp::Append(draws.unique_value()),
            1 => LogOp::Read(u64::from(draws.below(4))),
            _ => panic!("invalid operation kind {kind} for a log: expected 0 or 1"),
        }
    }

    fn final_reads(operation: &LogOp) -> Vec<LogOp> {
        match operation {
            LogOp::Append(_) => vec![LogOp::Read(0)],
            LogOp::Read(_) => Vec::new(),
        }
    }
}

impl Serve for Log {
    fn serve(state: &mut Vec<u64>, operation: &LogOp) -> LogAnswer {
        match *operation {
            LogOp::Append(entry) => {
                state.push(entry);
                LogAnswer::At(state.len() as u64 - 1)
            }
            LogOp::Read(offset) => {
                LogAnswer::Entries(state.get(offset as usize..).unwrap_or_default().to_vec())
            }
        }
    }
}
