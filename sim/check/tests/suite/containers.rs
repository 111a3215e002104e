//! Tests of the violation messages for non-linearizable histories of queues, stacks and priority
//! queues.

use expect_test::{Expect, expect};
use squall_check::{
    Budget, ContainerAnswer, ContainerOp, GrowingSet, GrowingSetAnswer, GrowingSetOp, History,
    Linearizability, Model, PriorityQueue, Queue, Stack, linearizable_with_quantum,
};
use std::collections::BTreeSet;

use CompletedOp::{Miss, Put, Take};

type ContainerHistory = History<ContainerOp, ContainerAnswer>;

/// A container operation together with its result.
#[derive(Clone, Copy)]
enum CompletedOp {
    Put(u64),
    Take(u64),
    Miss,
}

/// Builds a history from `(client, operation, invocation, completion)` tuples.
fn build_history(steps: &[(u32, CompletedOp, u64, u64)]) -> ContainerHistory {
    let mut history = History::default();
    for &(client, op, from, to) in steps {
        let (operation, response) = match op {
            Put(value) => (ContainerOp::Put(value), ContainerAnswer::Put),
            Take(value) => (ContainerOp::Take, ContainerAnswer::Taken(Some(value))),
            Miss => (ContainerOp::Take, ContainerAnswer::Taken(None)),
        };
        history.complete(client, operation, response, from, to);
    }
    history
}

fn assert_violation<M>(history: &ContainerHistory, expected: Expect)
where
    M: Model<Operation = ContainerOp, Answer = ContainerAnswer>,
{
    let verdict = linearizable_with_quantum::<M>(history, Budget::default(), 1);
    let evidence = verdict.evidence().expect("the history is not linearizable");
    let window: Vec<u32> = evidence.window.iter().map(|index| index.0).collect();
    expected.assert_eq(&format!("{evidence}\nwindow {window:?}"));
}

#[test]
fn dequeue_that_skips_queued_value_is_violation() {
    let steps = [
        (1, Put(5), 1, 2),
        (1, Take(5), 3, 4),
        (1, Put(5), 5, 6),
        (2, Put(3), 7, 8),
        (2, Take(3), 9, 12),
        (1, Take(5), 13, 14),
    ];
    assert_violation::<PriorityQueue>(
        &build_history(&steps),
        expect![[r#"
            out-of-turn: c2 took 3 between #9 and #12, although 5 was present throughout.
            window [2, 3, 4, 5]"#]],
    );
    let steps = [(1, Put(5), 1, 2), (1, Put(5), 3, 4), (2, Take(5), 5, 6), (2, Miss, 7, 8)];
    assert_violation::<PriorityQueue>(
        &build_history(&steps),
        expect![[r#"
            missed-value: c2 found nothing between #7 and #8, although 5 was present throughout.
            window [0, 3]"#]],
    );
    assert_violation::<Queue>(
        &build_history(&steps),
        expect![[r#"
            missed-value: c2 found nothing between #7 and #8, although 5 was present throughout.
            window [1, 3]"#]],
    );
}

#[test]
fn removing_value_more_often_than_inserted_is_violation() {
    let steps = [
        (1, Put(5), 1, 2),
        (1, Take(5), 3, 4),
        (1, Put(5), 5, 6),
        (2, Take(5), 7, 8),
        (2, Take(5), 9, 10),
        (1, Put(5), 11, 12),
    ];
    assert_violation::<PriorityQueue>(
        &build_history(&steps),
        expect![[r#"
            taken-twice: 5 had been taken 3 times by #10, but inserted only 2 times.
            window [0, 1, 2, 3, 4]"#]],
    );
    assert_violation::<Queue>(
        &build_history(&steps),
        expect![[r#"
            taken-twice: 5 had been taken 3 times by #10, but inserted only 2 times.
            window [0, 1, 2, 3, 4]"#]],
    );
    assert_violation::<Stack>(
        &build_history(&steps),
        expect![[r#"
            taken-twice: 5 had been taken 3 times by #10, but inserted only 2 times.
            window [0, 1, 2, 3, 4]"#]],
    );
    assert_violation::<PriorityQueue>(
        &build_history(&steps[3..]),
        expect![[r#"
            no-order: c2's `Take` returned 5 at #8, which no order of the earlier operations explains: expected empty.
            window [0]"#]],
    );
}

#[test]
fn fifo_violation_with_duplicate_values_is_reported() {
    let steps = [
        (1, Put(5), 1, 2),
        (1, Put(7), 3, 4),
        (1, Put(5), 5, 6),
        (2, Take(5), 7, 8),
        (2, Take(5), 9, 10),
    ];
    assert_violation::<Queue>(
        &build_history(&steps),
        expect![[r#"
            out-of-turn: the puts and takes of 7 and 5 cannot be ordered first in, first out; the last of them is c2's operation that ended at #10.
            window [1, 2, 4]"#]],
    );
}

/// A value in the initial state may be observed even though no operation inserted it.
#[test]
fn values_from_initial_state_are_not_violations() {
    let mut queue_history = build_history(&[(1, Take(7), 1, 2)]);
    let mut set_history = History::default();
    let members = BTreeSet::from([7]);
    set_history.complete(1, GrowingSetOp::Read, GrowingSetAnswer::Members(members.clone()), 1, 2);
    for at in (10..2000).step_by(2) {
        queue_history.complete(1, ContainerOp::Put(at), ContainerAnswer::Put, at, at + 1);
        set_history.complete(1, GrowingSetOp::Add(at), GrowingSetAnswer::Added, at, at + 1);
    }
    let checker = Linearizability::<Queue> { first: vec![7], ..Default::default() };
    assert_eq!(checker.holds(&queue_history), Some(true));
    let checker = Linearizability::<GrowingSet> { first: members, ..Default::default() };
    assert_eq!(checker.holds(&set_history), Some(true));
}
