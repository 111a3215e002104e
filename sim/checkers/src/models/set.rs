//! Integer set models: [`Set`] has per-element queries, and [`GrowingSet`] has whole-set reads.
//!
//! Operations on different elements of a [`Set`] are independent, so each element is checked
//! separately.

use crate::model::{Generate, Growth, Kind, Model, OperationSource, Serve, step_by_serving};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// A set of integers with add, remove and membership queries.
#[derive(Clone, Copy, Debug)]
pub struct Set;

/// An operation on a [`Set`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SetOp {
    /// Adds an element.
    Add(u64),
    /// Removes an element.
    Remove(u64),
    /// Tests whether the set contains an element.
    Contains(u64),
}

/// The result of a [`Set`] operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SetAnswer {
    /// The add or remove succeeded, without reporting whether the element was present.
    Done,
    /// Whether the element was in the set before the operation.
    Was(bool),
}

/// A grow-only set whose reads return all elements.
#[derive(Clone, Copy, Debug)]
pub struct GrowingSet;

/// An operation on a [`GrowingSet`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum GrowingSetOp {
    /// Adds an element.
    Add(u64),
    /// Reads all elements.
    Read,
}

/// The result of a [`GrowingSet`] operation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum GrowingSetAnswer {
    /// The element was added.
    Added,
    /// All elements of the set.
    Members(BTreeSet<u64>),
}

impl SetOp {
    /// Returns the element that this operation accesses.
    #[must_use]
    pub fn element(self) -> u64 {
        match self {
            SetOp::Add(element) | SetOp::Remove(element) | SetOp::Contains(element) => element,
        }
    }
}

impl fmt::Display for SetOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SetOp::Add(element) => write!(f, "Add {element}"),
            SetOp::Remove(element) => write!(f, "Remove {element}"),
            SetOp::Contains(element) => write!(f, "Contains {element}"),
        }
    }
}

impl fmt::Display for SetAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SetAnswer::Done => f.write_str("ok"),
            SetAnswer::Was(was_present) => write!(f, "{was_present}"),
        }
    }
}

impl fmt::Display for GrowingSetOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            GrowingSetOp::Add(element) => write!(f, "Add {element}"),
            GrowingSetOp::Read => f.write_str("Read"),
        }
    }
}

impl fmt::Display for GrowingSetAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            GrowingSetAnswer::Added => f.write_str("ok"),
            GrowingSetAnswer::Members(members) => write!(f, "{members:?}"),
        }
    }
}

impl Model for Set {
    type Operation = SetOp;
    type Answer = SetAnswer;
    type State = BTreeSet<u64>;

    fn initial() -> BTreeSet<u64> {
        BTreeSet::new()
    }

    fn step(
        state: &BTreeSet<u64>,
        operation: &SetOp,
        answer: Option<&SetAnswer>,
    ) -> Option<BTreeSet<u64>> {
        let was_present = state.contains(&operation.element());
        let is_valid = match answer {
            None => true,
            Some(SetAnswer::Done) => !matches!(operation, SetOp::Contains(_)),
            Some(SetAnswer::Was(reported)) => *reported == was_present,
        };
        let mut next = state.clone();
        Self::serve(&mut next, operation);
        is_valid.then_some(next)
    }

    fn partition(operation: &SetOp) -> u64 {
        operation.element()
    }

    fn partition_name(operation: &SetOp) -> Option<String> {
        Some(format!("element {}", operation.element()))
    }

    fn read_only(operation: &SetOp, answer: &SetAnswer) -> bool {
        match operation {
            SetOp::Contains(_) => true,
            SetOp::Add(_) => *answer == SetAnswer::Was(true),
            SetOp::Remove(_) => *answer == SetAnswer::Was(false),
        }
    }
}

impl Generate for Set {
    const KINDS: &'static [Kind] = &[
        Kind { name: "add", weight: 40 },
        Kind { name: "remove", weight: 20 },
        Kind { name: "contains", weight: 40 },
    ];
    const READS: &'static [&'static str] = &["contains"];
    const FINAL_READS: bool = true;

    fn generate(kind: usize, draws: &mut OperationSource<'_>) -> SetOp {
        match kind {
            0 => SetOp::Add(draws.unique_value()),
            1 => SetOp::Remove(draws.recent_value()),
            2 => SetOp::Contains(draws.recent_value()),
            _ => panic!("invalid operation kind {kind} for a set: expected 0 to 2"),
        }
    }

    fn final_reads(operation: &SetOp) -> Vec<SetOp> {
        match operation {
            SetOp::Add(element) | SetOp::Remove(element) => vec![SetOp::Contains(*element)],
            SetOp::Contains(_) => Vec::new(),
        }
    }
}

impl Serve for Set {
    fn serve(state: &mut BTreeSet<u64>, operation: &SetOp) -> SetAnswer {
        SetAnswer::Was(match *operation {
            SetOp::Add(element) => !state.insert(element),
            SetOp::Remove(element) => state.remove(&element),
            SetOp::Contains(element) => state.contains(&element),
        })
    }
}

impl Model for GrowingSet {
    type Operation = GrowingSetOp;
    type Answer = GrowingSetAnswer;
    type State = BTreeSet<u64>;
    const ACCUMULATES: bool = true;

    fn initial() -> BTreeSet<u64> {
        BTreeSet::new()
    }

    fn step(
        state: &BTreeSet<u64>,
        operation: &GrowingSetOp,
        answer: Option<&GrowingSetAnswer>,
    ) -> Option<BTreeSet<u64>> {
        step_by_serving::<Self>(state, operation, answer)
    }

    fn weight(state: &BTreeSet<u64>) -> u64 {
        state.len() as u64 / 8
    }

    fn read_only(operation: &GrowingSetOp, _: &GrowingSetAnswer) -> bool {
        *operation == GrowingSetOp::Read
    }

    fn growth<'o>(
        operation: &'o GrowingSetOp,
        answer: Option<&'o GrowingSetAnswer>,
    ) -> Option<Growth<'o>> {
        match (operation, answer) {
            (GrowingSetOp::Add(element), _) => Some(Growth::Element(*element)),
            (GrowingSetOp::Read, Some(GrowingSetAnswer::Members(members))) => {
                Some(Growth::Elements(members))
            }
            (GrowingSetOp::Read, None) => Some(Growth::Nothing),
            (GrowingSetOp::Read, Some(GrowingSetAnswer::Added)) => None,
        }
    }

    fn grows(_: &GrowingSetOp) -> bool {
        true
    }

    fn feasible(state: &BTreeSet<u64>, _: &GrowingSetOp, answer: &GrowingSetAnswer) -> bool {
        match answer {
            GrowingSetAnswer::Members(members) => state.is_subset(members),
            GrowingSetAnswer::Added => true,
        }
    }
}

impl Generate for GrowingSet {
    const KINDS: &'static [Kind] =
        &[Kind { name: "add", weight: 80 }, Kind { name: "read", weight: 20 }];
    const READS: &'static [&'static str] = &["read"];
    const FINAL_READS: bool = true;

    fn generate(kind: usize, draws: &mut OperationSource<'_>) -> GrowingSetOp {
        match kind {
            0 => GrowingSetOp::Add(draws.unique_value()),
            1 => GrowingSetOp::Read,
            _ => panic!("invalid operation kind {kind} for a growing set: expected 0 or 1"),
        }
    }

    fn final_reads(operation: &GrowingSetOp) -> Vec<GrowingSetOp> {
        match operation {
            GrowingSetOp::Add(_) => vec![GrowingSetOp::Read],
            GrowingSetOp::Read => Vec::new(),
        }
    }
}

impl Serve for GrowingSet {
    fn serve(state: &mut BTreeSet<u64>, operation: &GrowingSetOp) -> GrowingSetAnswer {
        match *operation {
            GrowingSetOp::Add(element) => {
                state.insert(element);
                GrowingSetAnswer::Added
            }
            GrowingSetOp::Read => GrowingSetAnswer::Members(state.clone()),
        }
    }
}
