//! Independently verifies the witness orders and counterexamples that the checkers produce.
//!
//! The verifier shares no code with the searches. It replays an order against the model, and checks
//! a window by brute-force search over all of its orders.

mod order;
mod weak;

pub use order::{verify_convergence, verify_sequential, verify_weak_consistency};
pub use weak::{WeakConsistency, verify_links};

use crate::history::{Completion, History};
use crate::model::Model;
use crate::verdict::{Budget, OperationIndex, Order, PartitionOrder};
use std::collections::BTreeSet;
use std::fmt;

/// The reason why the verifier rejected a witness order or a counterexample window.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// A completed operation is missing from the order.
    Missing(OperationIndex),
    /// The operation appears twice in the order, failed, or belongs to another partition.
    Misplaced(OperationIndex),
    /// The operation is ordered after an operation that was invoked after it completed.
    Late(OperationIndex),
    /// The model rejects the operation's result at its position in the order.
    Refused(OperationIndex),
    /// The operations in the window have a valid order.
    Orderable,
    /// The budget ran out before all orders were tried.
    Unknown,
}

impl fmt::Display for Flaw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Flaw::Missing(index) => write!(f, "operation {} is missing", index.0),
            Flaw::Misplaced(index) => write!(f, "operation {} does not belong", index.0),
            Flaw::Late(index) => write!(f, "operation {} is ordered too late", index.0),
            Flaw::Refused(index) => {
                write!(f, "operation {} has a different result at this position", index.0)
            }
            Flaw::Orderable => f.write_str("the window can be ordered"),
            Flaw::Unknown => f.write_str("the budget ran out"),
        }
    }
}

impl std::error::Error for Flaw {}

/// Verifies that `order` is a valid linearization of `history`.
///
/// # Errors
/// Returns an error if the order is not a valid linearization.
pub fn verify_order<M: Model>(
    history: &History<M::Operation, M::Answer>,
    order: &Order,
) -> Result<(), Flaw> {
    let mut ordered = BTreeSet::new();
    let mut parts = BTreeSet::new();
    for part in &order.parts {
        replay_partition::<M>(history, part, &mut ordered)?;
        if let Some(first) = part.operations.first()
            && !parts.insert(M::partition(&history.operations[first.get()].operation))
        {
            return Err(Flaw::Misplaced(*first));
        }
    }
    for (index, operation) in (0..).zip(&history.operations) {
        let index = OperationIndex(index);
        if operation.completed().is_some() && !ordered.contains(&index) {
            return Err(Flaw::Missing(index));
        }
    }
    Ok(())
}

fn replay_partition<M: Model>(
    history: &History<M::Operation, M::Answer>,
    part: &PartitionOrder,
    ordered: &mut BTreeSet<OperationIndex>,
) -> Result<(), Flaw> {
    let mut state = M::initial();
    let mut began = None;
    let mut partition = None;
    for &index in &part.operations {
        let operation = history.operations.get(index.get()).ok_or(Flaw::Misplaced(index))?;
        let own = M::partition(&operation.operation);
        let failed = matches!(operation.completion, Completion::Failed { .. });
        if !ordered.insert(index) || failed || *partition.get_or_insert(own) != own {
            return Err(Flaw::Misplaced(index));
        }
        if began.zip(operation.completed()).is_some_and(|(began, ended)| ended < began) {
            return Err(Flaw::Late(index));
        }
        began = began.max(Some(operation.invoked));
        state = M::step(&state, &operation.operation, operation.answer())
            .ok_or(Flaw::Refused(index))?;
    }
    Ok(())
}

/// Verifies that `window` proves that `history` is not linearizable: the operations in the window
/// have no valid order, regardless of the other operations and their results.
///
/// Operations outside the window may take effect at any time after their invocation, or never, and
/// with any result. Only those invoked before the window ends are considered. If the model has a
/// [`Model::SHELF`], outside operations keep their recorded results, and only those on the window's
/// values are considered.
///
/// # Errors
/// Returns an error if the window has a valid order, or if the budget runs out first.
pub fn verify_window<M: Model>(
    history: &History<M::Operation, M::Answer>,
    window: &[OperationIndex],
    budget: Budget,
) -> Result<(), Flaw> {
    let operations = &history.operations;
    let Some(first) = window.first() else { return Err(Flaw::Orderable) };
    let part = M::partition(&operations[first.get()].operation);
    let end = window.iter().filter_map(|index| operations[index.get()].completed()).max();
    let end = end.ok_or(Flaw::Orderable)?;
    let inside: BTreeSet<usize> = window.iter().map(|index| index.get()).collect();
    let required_result = |at: usize| {
        let known = M::SHELF.is_some() || inside.contains(&at);
        operations[at].answer().filter(|_| known)
    };
    let moved = |at: usize| M::transfer(&operations[at].operation, required_result(at));
    let values: BTreeSet<u64> = inside.iter().filter_map(|&at| moved(at)?.value()).collect();
    let touches = |at: usize| match moved(at) {
        Some(moved) => moved.value().is_none_or(|value| values.contains(&value)),
        None => true,
    };
    let members: Vec<usize> = (0..operations.len())
        .filter(|&at| {
            let operation = &operations[at];
            M::partition(&operation.operation) == part
                && touches(at)
                && operation.invoked <= end
                && !matches!(operation.completion, Completion::Failed { .. })
        })
        .collect();
    let must_follow = |next: usize, other: usize| {
        let ended = operations[other].completed();
        ended.is_some_and(|at| at < operations[next].invoked)
    };
    verify_no_valid_order::<M>(history, (&members, &inside), &required_result, &must_follow, budget)
}

/// Verifies that `window` proves that `history` is not sequentially consistent: the operations in
/// the window have no valid order that respects process order, regardless of the other operations
/// and their results.
///
/// # Errors
/// Returns an error if the window has a valid order, or if the budget runs out first.
pub fn verify_sequential_window<M: Model>(
    history: &History<M::Operation, M::Answer>,
    window: &[OperationIndex],
    budget: Budget,
) -> Result<(), Flaw> {
    let operations = &history.operations;
    let inside: BTreeSet<usize> = window.iter().map(|index| index.get()).collect();
    if inside.is_empty() || inside.iter().any(|&at| operations[at].answer().is_none()) {
        return Err(Flaw::Orderable);
    }
    let failed = |at: &usize| matches!(operations[*at].completion, Completion::Failed { .. });
    let members: Vec<usize> = (0..operations.len()).filter(|at| !failed(at)).collect();
    let required_result = |at: usize| operations[at].answer().filter(|_| inside.contains(&at));
    let must_follow = |next: usize, other: usize| {
        let same = operations[next].process == operations[other].process;
        same && other < next && inside.contains(&next)
    };
    verify_no_valid_order::<M>(history, (&members, &inside), &required_result, &must_follow, budget)
}

/// Verifies that no valid order of any subset of `members` contains all of `inside`. A valid order
/// respects `must_follow` and gives each operation its `required_result`.
fn verify_no_valid_order<'h, M: Model>(
    history: &'h History<M::Operation, M::Answer>,
    (members, inside): (&[usize], &BTreeSet<usize>),
    required_result: &dyn Fn(usize) -> Option<&'h M::Answer>,
    must_follow: &dyn Fn(usize, usize) -> bool,
    budget: Budget,
) -> Result<(), Flaw> {
    let mut stack: Vec<(BTreeSet<usize>, M::State)> = vec![(BTreeSet::new(), M::initial())];
    let mut visited: crate::hashing::FixedMap<(BTreeSet<usize>, M::State), ()> = Default::default();
    let mut steps_left = budget.0;
    while let Some((done, state)) = stack.pop() {
        if inside.is_subset(&done) {
            return Err(Flaw::Orderable);
        }
        for &next in members.iter().filter(|next| !done.contains(next)) {
            steps_left = steps_left.checked_sub(1).ok_or(Flaw::Unknown)?;
            if inside.difference(&done).any(|&other| other != next && must_follow(next, other)) {
                continue;
            }
            let operation = &history.operations[next].operation;
            let Some(after) = M::step(&state, operation, required_result(next)) else { continue };
            if after == state && !inside.contains(&next) {
                continue;
            }
            let mut next_done = done.clone();
            next_done.insert(next);
            if visited.insert((next_done.clone(), after.clone()), ()).is_none() {
                stack.push((next_done, after));
            }
        }
    }
    Ok(())
}
