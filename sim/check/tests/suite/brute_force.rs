//! A brute-force reference checker that tries every order of the operations.

use squall_check::{Completion, History, Model};

/// Returns true if the history is linearizable. Takes exponential time, so use at most 8
/// operations.
pub(crate) fn is_linearizable<M: Model>(history: &History<M::Operation, M::Answer>) -> bool {
    let live: Vec<usize> = (0..history.operations.len())
        .filter(|&at| !matches!(history.operations[at].completion, Completion::Failed { .. }))
        .collect();
    can_linearize_remaining::<M>(history, &live, &M::initial())
}

fn can_linearize_remaining<M: Model>(
    history: &History<M::Operation, M::Answer>,
    remaining: &[usize],
    state: &M::State,
) -> bool {
    let operations = &history.operations;
    if remaining.iter().all(|&at| operations[at].completed().is_none()) {
        return true;
    }
    remaining.iter().any(|&next| {
        let invoked = operations[next].invoked;
        let has_unplaced_predecessor = remaining.iter().any(|&other| {
            other != next && operations[other].completed().is_some_and(|at| at < invoked)
        });
        if has_unplaced_predecessor {
            return false;
        }
        let step = M::step(state, &operations[next].operation, operations[next].answer());
        let rest: Vec<usize> = remaining.iter().copied().filter(|&at| at != next).collect();
        step.is_some_and(|after| can_linearize_remaining::<M>(history, &rest, &after))
    })
}
