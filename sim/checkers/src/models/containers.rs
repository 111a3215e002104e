//! Queue, stack and priority queue models.
//!
//! Each inserted value is removed at most once. The [`Discipline`] determines the removal order.

use crate::model::{
    Generate, Kind, Model, OperationSource, RemovalOrder, Serve, Transfer,
    describe_expected_result, step_by_serving,
};
use serde::{Deserialize, Serialize};
use std::fmt::{self, Debug};
use std::marker::PhantomData;

/// A queueing discipline, which determines the next element to remove.
pub trait Discipline: Clone + Copy + Debug + 'static {
    /// The removal order that this discipline implements.
    const SHELF: RemovalOrder;
    /// Returns the index of the next element to remove. `items` is not empty, and its order is the
    /// one that [`Discipline::place`] maintains.
    fn next(items: &[u64]) -> usize;
    /// Returns the index at which to insert `value`. Equivalent containers must end up with equal
    /// states.
    fn place(items: &[u64], value: u64) -> usize;
}

/// First in, first out.
#[derive(Clone, Copy, Debug)]
pub struct Fifo;

/// Last in, first out.
#[derive(Clone, Copy, Debug)]
pub struct Lifo;

/// Largest value first.
#[derive(Clone, Copy, Debug)]
pub struct Greatest;

impl Discipline for Fifo {
    const SHELF: RemovalOrder = RemovalOrder::Queue;

    fn next(_: &[u64]) -> usize {
        0
    }

    fn place(items: &[u64], _: u64) -> usize {
        items.len()
    }
}

impl Discipline for Lifo {
    const SHELF: RemovalOrder = RemovalOrder::Stack;

    fn next(items: &[u64]) -> usize {
        items.len() - 1
    }

    fn place(items: &[u64], _: u64) -> usize {
        items.len()
    }
}

impl Discipline for Greatest {
    const SHELF: RemovalOrder = RemovalOrder::Greatest;

    fn next(items: &[u64]) -> usize {
        items.len() - 1
    }

    fn place(items: &[u64], value: u64) -> usize {
        items.partition_point(|&other| other < value)
    }
}

/// A container of integers, initially empty.
#[derive(Clone, Copy, Debug)]
pub struct Container<D>(PhantomData<D>);

/// A FIFO queue.
pub type Queue = Container<Fifo>;

/// A LIFO stack.
pub type Stack = Container<Lifo>;

/// A priority queue that removes the largest value first.
pub type PriorityQueue = Container<Greatest>;

/// An operation on a [`Container`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ContainerOp {
    /// Inserts a value.
    Put(u64),
    /// Removes the next value.
    Take,
}

/// The result of a [`Container`] operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ContainerAnswer {
    /// The value was inserted.
    Put,
    /// The removed value, or `None` if the container was empty.
    Taken(Option<u64>),
}

impl fmt::Display for ContainerOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ContainerOp::Put(value) => write!(f, "Put {value}"),
            ContainerOp::Take => f.write_str("Take"),
        }
    }
}

impl fmt::Display for ContainerAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ContainerAnswer::Put => f.write_str("ok"),
            ContainerAnswer::Taken(Some(value)) => write!(f, "{value}"),
            ContainerAnswer::Taken(None) => f.write_str("empty"),
        }
    }
}

impl<D: Discipline> Model for Container<D> {
    type Operation = ContainerOp;
    type Answer = ContainerAnswer;
    type State = Vec<u64>;

    const SHELF: Option<RemovalOrder> = Some(D::SHELF);

    fn initial() -> Vec<u64> {
        Vec::new()
    }

    fn step(
        state: &Vec<u64>,
        operation: &ContainerOp,
        answer: Option<&ContainerAnswer>,
    ) -> Option<Vec<u64>> {
        step_by_serving::<Self>(state, operation, answer)
    }

    fn refusal(state: &Vec<u64>, operation: &ContainerOp, _: &ContainerAnswer) -> Option<String> {
        describe_expected_result::<Self>(state, operation)
    }

    fn weight(state: &Vec<u64>) -> u64 {
        state.len() as u64 / 12
    }

    fn read_only(_: &ContainerOp, answer: &ContainerAnswer) -> bool {
        *answer == ContainerAnswer::Taken(None)
    }

    fn transfer(operation: &ContainerOp, answer: Option<&ContainerAnswer>) -> Option<Transfer> {
        match (*operation, answer) {
            (ContainerOp::Put(value), _) => Some(Transfer::Put(value)),
            (ContainerOp::Take, Some(ContainerAnswer::Taken(value))) => {
                Some(Transfer::Take(*value))
            }
            (ContainerOp::Take, None) => Some(Transfer::TakeAny),
            (ContainerOp::Take, Some(ContainerAnswer::Put)) => None,
        }
    }
}

impl<D: Discipline> Generate for Container<D> {
    const KINDS: &'static [Kind] =
        &[Kind { name: "put", weight: 50 }, Kind { name: "take", weight: 50 }];
    const FINAL_READS: bool = true;

    fn generate(kind: usize, draws: &mut OperationSource<'_>) -> ContainerOp {
        match kind {
            0 => ContainerOp::Put(draws.unique_value()),
            1 => ContainerOp::Take,
            _ => panic!("invalid operation kind {kind} for a container: expected 0 or 1"),
        }
    }

    fn final_reads(operation: &ContainerOp) -> Vec<ContainerOp> {
        match operation {
            ContainerOp::Put(_) => vec![ContainerOp::Take],
            ContainerOp::Take => Vec::new(),
        }
    }

    fn repeats_final_read(answer: &ContainerAnswer) -> bool {
        matches!(answer, ContainerAnswer::Taken(Some(_)))
    }
}

impl<D: Discipline> Serve for Container<D> {
    fn serve(state: &mut Vec<u64>, operation: &ContainerOp) -> ContainerAnswer {
        match *operation {
            ContainerOp::Put(value) => {
                state.insert(D::place(state, value), value);
                ContainerAnswer::Put
            }
            ContainerOp::Take if state.is_empty() => ContainerAnswer::Taken(None),
            ContainerOp::Take => ContainerAnswer::Taken(Some(state.remove(D::next(state)))),
        }
    }
}
