//! Tests of the violation messages for non-linearizable histories of queues, stacks and priority
//! queues.

use expect_test::{Expect, expect};
use squall_check::{
    Budget, ContainerAnswer, ContainerOp, GrowingSet, GrowingSetAnswer, GrowingSetOp, History,
    Linearizability, Model, PriorityQueue, Queue, Stack, linearizable_in_turns,
};
use std::collections::BTreeSet;

use Did::{Miss, Put, Take};

type Puts = History<ContainerOp, ContainerAnswer>;

/// A container operation together with its result.
#[derive(Clone, Copy)]
enum Did {
    Put(u64),
    Take(u64),
    Miss,
}

/// Builds a history from `(client, operation, invocation, completion)` tuples.
fn history(steps: &[(u32, Did, u64, u64)]) -> Puts {
    let mut history = History::default();
    for &(client, did, from, to) in steps {
        let (operation, answer) = match did {
            Put(value) => (ContainerOp::Put(value), ContainerAnswer::Put),
            Take(value) => (ContainerOp::Take, ContainerAnswer::Taken(Some(value))),
            Miss => (ContainerOp::Take, ContainerAnswer::Taken(None)),
        };
        history.complete(client, operation, answer, from, to);
    }
    history
}

fn check<M>(history: &Puts, want: Expect)
where
    M: Model<Operation = ContainerOp, Answer = ContainerAnswer>,
{
    let verdict = linearizable_in_turns::<M>(history, Budget::default(), 1);
    let evidence = verdict.evidence().expect("the history is not linearizable");
    let window: Vec<u32> = evidence.window.iter().map(|place| place.0).collect();
    want.assert_eq(&format!("{evidence}\nwindow {window:?}"));
}

#[test]
fn a_greater_value_is_in_the_way() {
    let steps = [
        (1, Put(5), 1, 2),
        (1, Take(5), 3, 4),
        (1, Put(5), 5, 6),
        (2, Put(3), 7, 8),
        (2, Take(3), 9, 12),
        (1, Take(5), 13, 14),
    ];
    check::<PriorityQueue>(
        &history(&steps),
        expect![[r#"
            out-of-turn: c2 took 3 between #9 and #12, though at each instant of that 5 was in.
            window [2, 3, 4, 5]"#]],
    );
    let steps = [(1, Put(5), 1, 2), (1, Put(5), 3, 4), (2, Take(5), 5, 6), (2, Miss, 7, 8)];
    check::<PriorityQueue>(
        &history(&steps),
        expect![[r#"
            missed-value: c2 found nothing between #7 and #8, though at each instant of that 5 was in.
            window [0, 3]"#]],
    );
    check::<Queue>(
        &history(&steps),
        expect![[r#"
            missed-value: c2 found nothing between #7 and #8, though at each instant of that 5 was in.
            window [1, 3]"#]],
    );
}

#[test]
fn a_value_is_taken_as_often_as_it_was_put() {
    let steps = [
        (1, Put(5), 1, 2),
        (1, Take(5), 3, 4),
        (1, Put(5), 5, 6),
        (2, Take(5), 7, 8),
        (2, Take(5), 9, 10),
        (1, Put(5), 11, 12),
    ];
    check::<PriorityQueue>(
        &history(&steps),
        expect![[r#"
            taken-twice: 5 had been taken 3 times by #10, but put in only 2 times.
            window [0, 1, 2, 3, 4]"#]],
    );
    check::<Queue>(
        &history(&steps),
        expect![[r#"
            taken-twice: 5 had been taken 3 times by #10, but put in only 2 times.
            window [0, 1, 2, 3, 4]"#]],
    );
    check::<Stack>(
        &history(&steps),
        expect![[r#"
            taken-twice: 5 had been taken 3 times by #10, but put in only 2 times.
            window [0, 1, 2, 3, 4]"#]],
    );
    check::<PriorityQueue>(
        &history(&steps[3..]),
        expect![[r#"
            no-order: c2's `Take` was answered 5 at #8, which fits no order of what came before it: it had to be empty.
            window [0]"#]],
    );
}

#[test]
fn equal_values_leave_a_queue_in_turn() {
    let steps = [
        (1, Put(5), 1, 2),
        (1, Put(7), 3, 4),
        (1, Put(5), 5, 6),
        (2, Take(5), 7, 8),
        (2, Take(5), 9, 10),
    ];
    check::<Queue>(
        &history(&steps),
        expect![[r#"
            out-of-turn: 7 and 5 were put in and taken out at times that no order explains which is first in, first out; c2's operation that ended at #10 is the last of them.
            window [1, 2, 4]"#]],
    );
}

/// A value in the initial state may be observed even though no operation inserted it.
#[test]
fn what_was_there_at_first_is_no_clash() {
    let mut taken = history(&[(1, Take(7), 1, 2)]);
    let mut seen = History::default();
    let members = BTreeSet::from([7]);
    seen.complete(1, GrowingSetOp::Read, GrowingSetAnswer::Members(members.clone()), 1, 2);
    for at in (10..2000).step_by(2) {
        taken.complete(1, ContainerOp::Put(at), ContainerAnswer::Put, at, at + 1);
        seen.complete(1, GrowingSetOp::Add(at), GrowingSetAnswer::Added, at, at + 1);
    }
    let judge = Linearizability::<Queue> { first: vec![7], ..Default::default() };
    assert_eq!(judge.holds(&taken), Some(true));
    let judge = Linearizability::<GrowingSet> { first: members, ..Default::default() };
    assert_eq!(judge.holds(&seen), Some(true));
}
