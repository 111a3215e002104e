//! Tests each verdict and violation message of the linearizability checker with a small example
//! history.

use expect_test::{Expect, expect};
use squall_check::{
    Budget, Counter, CounterAnswer, CounterOp, History, Key, Kv, KvAnswer, KvOp, Linearizability,
    Model, Register, RegisterAnswer, RegisterOp, Verdict, explain, is_linearizable, linearizable,
    linearizable_in_turns, verify_order,
};

type KvHistory = History<KvOp, KvAnswer>;

const X: Key = Key(0);

fn write(history: &mut KvHistory, client: u32, value: u64, from: u64, to: u64) {
    history.complete(client, KvOp::Write { key: X, value }, KvAnswer::Written, from, to);
}

fn read(history: &mut KvHistory, client: u32, value: u64, from: u64, to: u64) {
    let value = (value > 0).then_some(value);
    history.complete(client, KvOp::Read { key: X }, KvAnswer::Value(value), from, to);
}

fn check<M: Model>(history: &History<M::Operation, M::Answer>, want: Expect) {
    let said = match linearizable::<M>(history, Budget::default()) {
        Verdict::Ok(order) => {
            let parts = order.parts.iter().map(|part| {
                let places: Vec<u32> = part.operations.iter().map(|place| place.0).collect();
                format!("{}: {places:?}", part.part.as_deref().unwrap_or("all"))
            });
            parts.collect::<Vec<_>>().join("; ")
        }
        Verdict::Violated(evidence) => {
            let window: Vec<u32> = evidence.window.iter().map(|place| place.0).collect();
            let against = evidence.contradicted_by.map(|place| place.0);
            let place = evidence.unexplained.0;
            format!("{evidence}\nwindow {window:?}, unexplained {place}, against {against:?}")
        }
        Verdict::Undecided => String::from("undecided"),
    };
    want.assert_eq(&said);
}

#[test]
fn an_empty_history_is_in_order() {
    check::<Kv>(&History::default(), expect![""]);
}

/// Partitions are reported in key order, regardless of how long each takes to check.
#[test]
fn short_and_long_parts_are_told_in_order() {
    let mut history = History::default();
    for at in 0..100 {
        write(&mut history, 1, at + 1, 10 * at, 10 * at + 1);
        let key = Key(2 - at as u32 % 2 * 2);
        let key = if at < 2 { key } else { Key(1) };
        let operation = KvOp::Write { key, value: 500 + at };
        history.complete(2, operation, KvAnswer::Written, 10 * at + 2, 10 * at + 3);
    }
    let Verdict::Ok(order) = linearizable::<Kv>(&history, Budget::default()) else {
        panic!("the history should be linearizable");
    };
    assert!(verify_order::<Kv>(&history, &order).is_ok());
    let parts: Vec<_> = order.parts.iter().map(|part| part.operations.len()).collect();
    assert_eq!(parts, [101, 98, 1]);
}

/// A violation in one key must be reported even if the other keys would exhaust the budget.
#[test]
fn a_violation_is_told_although_the_budget_is_short() {
    let mut history = History::default();
    write(&mut history, 1, 5, 1, 2);
    write(&mut history, 1, 7, 3, 4);
    read(&mut history, 2, 5, 5, 6);
    for key in 1..200 {
        let (operation, at) = (KvOp::Write { key: Key(key), value: 1 }, u64::from(key) * 10);
        history.complete(3, operation, KvAnswer::Written, at, at + 1);
    }
    let verdict = linearizable::<Kv>(&history, Budget(50));
    assert!(matches!(verdict, Verdict::Violated(_)), "{verdict:?}");
    assert_eq!(is_linearizable::<Kv>(&history, Budget(50)), Some(false));
    assert_eq!(is_linearizable::<Kv>(&history, Budget(1)), None);
}

#[test]
fn the_operation_that_is_named_is_the_first_that_is_wrong() {
    let mut history = History::default();
    write(&mut history, 1, 5, 1, 2);
    write(&mut history, 1, 7, 3, 4);
    for at in 1..9 {
        read(&mut history, 2, 5, 10 * at, 10 * at + 1);
    }
    let Verdict::Violated(evidence) = linearizable::<Kv>(&history, Budget::default()) else {
        panic!("the stale read should be a violation");
    };
    assert_eq!(evidence.unexplained.0, 2);
}

#[test]
fn overlapping_operations_may_take_effect_either_way() {
    let mut history = History::default();
    write(&mut history, 1, 5, 1, 10);
    read(&mut history, 2, 5, 2, 3);
    read(&mut history, 3, 5, 4, 6);
    check::<Kv>(&history, expect!["x: [0, 1, 2]"]);
}

#[test]
fn a_stale_read_is_contradicted_by_the_write_it_missed() {
    let mut history = History::default();
    write(&mut history, 1, 5, 1, 2);
    write(&mut history, 2, 7, 390, 397);
    read(&mut history, 1, 5, 404, 410);
    check::<Kv>(
        &history,
        expect![[r#"
            stale-read: c1 read x = 5, but c2's write of 7 had completed at #397, before that read began at #404.
            window [0, 1, 2], unexplained 2, against Some(1)"#]],
    );
}

#[test]
fn a_read_after_a_newer_read_is_stale_too() {
    let mut history = History::default();
    write(&mut history, 1, 5, 1, 2);
    write(&mut history, 2, 7, 3, 90);
    read(&mut history, 3, 7, 4, 5);
    read(&mut history, 1, 5, 6, 7);
    check::<Kv>(
        &history,
        expect![[r#"
            stale-read: c1 read x = 5, but c3 had read 7 by #5, before that read began at #6.
            window [0, 2, 3], unexplained 3, against Some(2)"#]],
    );
}

#[test]
fn a_value_that_nobody_wrote_is_named() {
    let mut history = History::default();
    write(&mut history, 1, 5, 1, 2);
    read(&mut history, 2, 6, 3, 4);
    check::<Kv>(
        &history,
        expect![[r#"
            unwritten-value: c2 read x = 6, but nothing ever wrote 6.
            window [1], unexplained 1, against None"#]],
    );
}

#[test]
fn a_value_from_the_future_is_named() {
    let mut history = History::default();
    read(&mut history, 2, 6, 1, 2);
    write(&mut history, 1, 6, 3, 4);
    check::<Kv>(
        &history,
        expect![[r#"
            read-before-write: c2 read x = 6 by #2, but the first write of 6 began only at #3.
            window [0, 1], unexplained 0, against Some(1)"#]],
    );
}

#[test]
fn what_has_no_name_is_no_order() {
    let mut history = History::default();
    let cas = |expected, new| KvOp::Cas { key: X, expected, new };
    write(&mut history, 1, 5, 1, 2);
    history.complete(1, cas(5, 6), KvAnswer::Swapped(true), 3, 8);
    history.complete(2, cas(5, 7), KvAnswer::Swapped(true), 4, 9);
    check::<Kv>(
        &history,
        expect![[r#"
            no-order: c1 swapped out x = 5 (#3–#8) and so did c2 (#4–#9), but it was there only once.
            window [2], unexplained 2, against None"#]],
    );
}

#[test]
fn an_unknown_operation_may_take_effect_late_or_never() {
    let mut history = History::default();
    history.pend(1, KvOp::Write { key: X, value: 5 }, 1);
    history.pend(2, KvOp::Write { key: X, value: 6 }, 2);
    read(&mut history, 3, 0, 3, 4);
    read(&mut history, 3, 5, 5, 6);
    check::<Kv>(&history, expect!["x: [2, 0, 3]"]);
}

#[test]
fn an_unknown_operation_takes_effect_only_once() {
    let mut history = History::default();
    history.pend(1, KvOp::Write { key: X, value: 5 }, 1);
    read(&mut history, 3, 5, 3, 4);
    write(&mut history, 2, 6, 5, 6);
    read(&mut history, 3, 5, 7, 8);
    check::<Kv>(
        &history,
        expect![[r#"
            no-order: c3 read x = 5 (#3–#4) and again (#7–#8), but between them c2 wrote 6 (#5–#6).
            window [0, 3], unexplained 3, against None"#]],
    );
}

/// Models a timed-out write that is applied twice.
#[test]
fn a_value_that_comes_back_is_told_with_what_replaced_it() {
    let mut history = History::default();
    write(&mut history, 3, 5, 3, 139);
    read(&mut history, 1, 5, 6, 91);
    write(&mut history, 1, 7, 92, 103);
    read(&mut history, 2, 5, 124, 149);
    check::<Kv>(
        &history,
        expect![[r#"
            no-order: c1 read x = 5 (#6–#91) and so did c2 (#124–#149), but between them c1 wrote 7 (#92–#103).
            window [3], unexplained 3, against None"#]],
    );
    // The message must be the same when the history is long enough to trigger the value-based
    // pre-check.
    for at in 0..600 {
        write(&mut history, 1, 1000 + at, 1000 + 2 * at, 1001 + 2 * at);
    }
    check::<Kv>(
        &history,
        expect![[r#"
            no-order: c1 read x = 5 (#6–#91) and so did c2 (#124–#149), but between them c1 wrote 7 (#92–#103).
            window [3], unexplained 3, against None"#]],
    );
}

#[test]
fn two_values_at_once_are_told_by_what_was_done() {
    let said = |between: &dyn Fn(&mut KvHistory)| {
        let mut history = History::default();
        write(&mut history, 1, 5, 1, 9000);
        read(&mut history, 3, 5, 10, 20);
        between(&mut history);
        read(&mut history, 3, 5, 50, 60);
        for at in 0..600 {
            write(&mut history, 4, 1000 + at, 100 + 2 * at, 101 + 2 * at);
        }
        let verdict = linearizable_in_turns::<Kv>(&history, Budget::default(), 1);
        let evidence = verdict.evidence().expect("5 should reappear");
        assert_eq!(evidence.reason, "two-values-at-once");
        evidence.sentence().to_string()
    };
    assert_eq!(
        said(&|history| write(history, 3, 7, 30, 40)),
        "c3 read x = 5 (#10–#20) and again (#50–#60), but between them c3 wrote 7 (#30–#40).",
    );
    let one_would_do = said(&|history| {
        write(history, 2, 7, 21, 8000);
        read(history, 3, 7, 30, 40);
    });
    assert_eq!(
        one_would_do,
        "c3 read x = 5 (#10–#20) and again (#50–#60), but between them c3 read 7 (#30–#40).",
    );
    let both_are_needed = said(&|history| {
        write(history, 2, 7, 12, 8000);
        read(history, 5, 7, 15, 40);
        read(history, 6, 7, 70, 80);
    });
    assert_eq!(
        both_are_needed,
        "c3 read x = 5 (#10–#20) and again (#50–#60), but meanwhile c5 read 7 (#15–#40) and so did c6 (#70–#80).",
    );
}

#[test]
fn keys_are_judged_apart() {
    let mut history = History::default();
    for (key, client) in [(Key(0), 1), (Key(3), 2), (Key(1), 3)] {
        let at = u64::from(client) * 10;
        let value = 7;
        history.complete(client, KvOp::Write { key, value }, KvAnswer::Written, at, at + 1);
        let answer = KvAnswer::Value(Some(value));
        history.complete(client, KvOp::Read { key }, answer, at + 2, at + 3);
    }
    check::<Kv>(&history, expect!["x: [0, 1]; y: [4, 5]; k4: [2, 3]"]);
}

/// Operation intervals include both endpoints, as in Porcupine.
#[test]
fn operations_that_share_an_instant_overlap() {
    let history = |read_at| {
        let mut history = History::default();
        history.complete(1, RegisterOp::Write(1), RegisterAnswer::Ok, 1, 5);
        history.complete(2, RegisterOp::Read, RegisterAnswer::Value(0), read_at, read_at);
        history
    };
    check::<Register>(&history(5), expect!["all: [1, 0]"]);
    check::<Register>(
        &history(6),
        expect![[r#"
            stale-read: c2 read 0, but c1's write of 1 had completed at #5, before that read began at #6.
            window [0, 1], unexplained 1, against Some(0)"#]],
    );
    let tolerant = |clock_error| Linearizability::<Register> { clock_error, ..Default::default() };
    assert_eq!(tolerant(1).holds(&history(7)), Some(true), "either clock may be off by 1");
    assert_eq!(tolerant(1).holds(&history(8)), Some(false));
}

/// A model of a bank account that rejects overdrafts.
struct Account;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Take(u32);

impl std::fmt::Display for Take {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Take {}", self.0)
    }
}

impl Model for Account {
    type Operation = Take;
    type Answer = bool;
    type State = u32;

    fn initial() -> u32 {
        50
    }

    fn step(held: &u32, take: &Take, done: Option<&bool>) -> Option<u32> {
        let left = held.checked_sub(take.0);
        done.is_none_or(|done| *done == left.is_some()).then_some(left.unwrap_or(*held))
    }

    fn refusal(held: &u32, _: &Take, _: &bool) -> Option<String> {
        Some(format!("the account holds {held}"))
    }
}

#[test]
fn a_model_says_why_it_refuses() {
    let mut history = History::default();
    history.complete(1, Take(20), true, 1, 2);
    history.complete(2, Take(40), true, 3, 4);
    check::<Account>(
        &history,
        expect![[r#"
            no-order: c2's `Take 40` was answered true at #4, which fits no order of what came before it: the account holds 30.
            window [1], unexplained 1, against None"#]],
    );
}

/// Explaining a violation must stay cheap regardless of the length of the history.
#[test]
fn long_histories_are_explained_by_what_is_near() {
    let mut history = History::default();
    history.complete(0, RegisterOp::Write(9), RegisterAnswer::Ok, 0, 0);
    for at in 2..60_000 {
        let value = at / 2 % 5;
        let (operation, answer) = match at % 2 {
            0 => (RegisterOp::Write(value), RegisterAnswer::Ok),
            _ => (RegisterOp::Read, RegisterAnswer::Value(value)),
        };
        history.complete(at as u32 % 2, operation, answer, 2 * at, 2 * at + 1);
    }
    for (value, window) in [(7, 1), (9, 3)] {
        history.complete(0, RegisterOp::Read, RegisterAnswer::Value(value), 200_000, 200_001);
        let verdict = linearizable::<Register>(&history, Budget::default());
        let evidence = verdict.evidence().expect("the last read is invalid");
        // The budget allows one step per operation.
        let found = explain::<Register>(&history, evidence, Budget(60_000)).expect("in budget");
        assert!(found.minimal && found.window.len() == window, "{found:?} of {evidence}");
        history.operations.pop();
    }
}

#[test]
fn a_spent_budget_is_undecided() {
    let mut history = History::default();
    write(&mut history, 1, 5, 1, 2);
    assert_eq!(linearizable::<Kv>(&history, Budget(0)), Verdict::Undecided);
}

#[test]
fn a_hundred_open_operations_fit() {
    for pending in [63, 64, 65, 128, 129, 300] {
        let mut history = History::default();
        for client in 0..pending {
            let value = u64::from(client) + 1;
            history.pend(client + 1, RegisterOp::Write(value), value);
        }
        let last = u64::from(pending);
        history.complete(900, RegisterOp::Read, RegisterAnswer::Value(last), 1000, 1001);
        history.complete(900, RegisterOp::Read, RegisterAnswer::Value(1), 1002, 1003);
        let verdict = linearizable::<Register>(&history, Budget::default());
        assert!(verdict.order().is_some(), "{pending} pending: {verdict:?}");
        history.complete(900, RegisterOp::Read, RegisterAnswer::Value(last), 1004, 1005);
        let verdict = linearizable::<Register>(&history, Budget(100_000));
        assert!(verdict.evidence().is_some(), "{pending} pending: {verdict:?}");
    }
}

#[test]
fn hundreds_of_open_operations_do_not_explode() {
    let mut history = History::default();
    for client in 0..400 {
        history.pend(
            client + 1,
            CounterOp::Add(3 * (i64::from(client) + 1)),
            u64::from(client) + 1,
        );
    }
    history.complete(900, CounterOp::Read, CounterAnswer::Value(3), 1000, 1001);
    history.complete(900, CounterOp::Read, CounterAnswer::Value(1), 1002, 1003);
    assert_eq!(linearizable::<Counter>(&history, Budget(300_000)), Verdict::Undecided);
}
