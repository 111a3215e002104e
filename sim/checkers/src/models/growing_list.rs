//! An append-only list whose reads return all entries. Unlike in a [`Log`](super::Log), an append
//! does not return the entry's offset.

use crate::model::{Generate, Growth, Kind, Model, OperationSource, Serve, step_by_serving};
use serde::{Deserialize, Serialize};
use std::fmt;

/// An append-only list of integers, initially empty.
#[derive(Clone, Copy, Debug)]
pub struct GrowingList;

/// An operation on a [`GrowingList`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum GrowingListOp {
    /// Appends an entry.
    Append(u64),
    /// Reads the entire list.
    Read,
}

/// The result of a [`GrowingList`] operation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum GrowingListAnswer {
    /// The append succeeded.
    Appended,
    /// All entries, in order.
    Entries(Vec<u64>),
}

impl fmt::Display for GrowingListOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            GrowingListOp::Append(entry) => write!(f, "Append {entry}"),
            GrowingListOp::Read => f.write_str("Read"),
        }
    }
}

impl fmt::Display for GrowingListAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            GrowingListAnswer::Appended => f.write_str("ok"),
            GrowingListAnswer::Entries(entries) => write!(f, "{entries:?}"),
        }
    }
}

impl Model for GrowingList {
    type Operation = GrowingListOp;
    type Answer = GrowingListAnswer;
    type State = Vec<u64>;

    fn initial() -> Vec<u64> {
        Vec::new()
    }

    fn step(
        state: &Vec<u64>,
        operation: &GrowingListOp,
        answer: Option<&GrowingListAnswer>,
    ) -> Option<Vec<u64>> {
        step_by_serving::<Self>(state, operation, answer)
    }

    fn weight(state: &Vec<u64>) -> u64 {
        super::Log::weight(state)
    }

    fn read_only(operation: &GrowingListOp, _: &GrowingListAnswer) -> bool {
        *operation == GrowingListOp::Read
    }

    fn growth<'o>(
        operation: &'o GrowingListOp,
        answer: Option<&'o GrowingListAnswer>,
    ) -> Option<Growth<'o>> {
        match (*operation, answer) {
            (GrowingListOp::Append(entry), None | Some(GrowingListAnswer::Appended)) => {
                Some(Growth::Entry { entry, offset: None })
            }
            (GrowingListOp::Read, Some(GrowingListAnswer::Entries(entries))) => {
                Some(Growth::Entries { from: 0, entries })
            }
            (GrowingListOp::Read, None) => Some(Growth::Nothing),
            (GrowingListOp::Append(_) | GrowingListOp::Read, Some(_)) => None,
        }
    }

    fn grows(_: &GrowingListOp) -> bool {
        true
    }

    fn feasible(state: &Vec<u64>, _: &GrowingListOp, answer: &GrowingListAnswer) -> bool {
        match answer {
            GrowingListAnswer::Entries(entries) => entries.starts_with(state),
            GrowingListAnswer::Appended => true,
        }
    }
}

impl Generate for GrowingList {
    const KINDS: &'static [Kind] = super::Log::KINDS;
    const READS: &'static [&'static str] = &["read"];
    const FINAL_READS: bool = true;

    fn generate(kind: usize, draws: &mut OperationSource<'_>) -> GrowingListOp {
        match kind {
            0 => GrowingListOp::Append(draws.unique_value()),
            1 => GrowingListOp::Read,
            _ => panic!("invalid operation kind {kind} for a list: expected 0 or 1"),
        }
    }

    fn final_reads(operation: &GrowingListOp) -> Vec<GrowingListOp> {
        match operation {
            GrowingListOp::Append(_) => vec![GrowingListOp::Read],
            GrowingListOp::Read => Vec::new(),
        }
    }
}

impl Serve for GrowingList {
    fn serve(state: &mut Vec<u64>, operation: &GrowingListOp) -> GrowingListAnswer {
        match *operation {
            GrowingListOp::Append(entry) => {
                state.push(entry);
                GrowingListAnswer::Appended
            }
            GrowingListOp::Read => GrowingListAnswer::Entries(state.clone()),
        }
    }
}
