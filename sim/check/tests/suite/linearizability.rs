//! Tests each verdict and violation message of the linearizability checker with a small example
//! history.

use expect_test::{Expect, expect};
use squall_check::{
    Budget, Counter, CounterAnswer, CounterOp, History, Key, Kv, KvAnswer, KvOp, Linearizability,
    Model, Register, RegisterAnswer, RegisterOp, Verdict, explain, is_linearizable, linearizable,
    linearizable_with_quantum, verify_order,
};

type KvHistory = History<KvOp, KvAnswer>;

const X: Key = Key(0);

fn record_write(history: &mut KvHistory, client: u32, value: u64, from: u64, to: u64) {
    history.complete(client, KvOp::Write { key: X, value }, KvAnswer::Written, from, to);
}

fn record_read(history: &mut KvHistory, client: u32, value: u64, from: u64, to: u64) {
    let value = (value > 0).then_some(value);
    history.complete(client, KvOp::Read { key: X }, KvAnswer::Value(value), from, to);
}

fn assert_verdict<M: Model>(history: &History<M::Operation, M::Answer>, want: Expect) {
    let actual = match linearizable::<M>(history, Budget::default()) {
        Verdict::Ok(order) => {
            let parts = order.parts.iter().map(|part| {
                let indices: Vec<u32> = part.operations.iter().map(|index| index.0).collect();
                format!("{}: {indices:?}", part.part.as_deref().unwrap_or("all"))
            });
            parts.collect::<Vec<_>>().join("; ")
        }
        Verdict::Violated(evidence) => {
            let window: Vec<u32> = evidence.window.iter().map(|index| index.0).collect();
            let against = evidence.contradicted_by.map(|index| index.0);
            let index = evidence.unexplained.0;
            format!("{evidence}\nwindow {window:?}, unexplained {index}, against {against:?}")
        }
        Verdict::Undecided => String::from("undecided"),
    };
    want.assert_eq(&actual);
}

#[test]
fn empty_history_is_linearizable() {
    assert_verdict::<Kv>(&History::default(), expect![""]);
}

/// The history is split into one partition per key. Partitions are reported in key order,
/// regardless of how long each takes to check.
#[test]
fn partitions_are_reported_in_key_order() {
    let mut history = History::default();
    for at in 0..100 {
        record_write(&mut history, 1, at + 1, 10 * at, 10 * at + 1);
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
fn violation_is_reported_despite_small_budget() {
    let mut history = History::default();
    record_write(&mut history, 1, 5, 1, 2);
    record_write(&mut history, 1, 7, 3, 4);
    record_read(&mut history, 2, 5, 5, 6);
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
fn violation_names_first_stale_read() {
    let mut history = History::default();
    record_write(&mut history, 1, 5, 1, 2);
    record_write(&mut history, 1, 7, 3, 4);
    for at in 1..9 {
        record_read(&mut history, 2, 5, 10 * at, 10 * at + 1);
    }
    let Verdict::Violated(evidence) = linearizable::<Kv>(&history, Budget::default()) else {
        panic!("the stale read should be a violation");
    };
    assert_eq!(evidence.unexplained.0, 2);
}

#[test]
fn concurrent_operations_may_linearize_in_either_order() {
    let mut history = History::default();
    record_write(&mut history, 1, 5, 1, 10);
    record_read(&mut history, 2, 5, 2, 3);
    record_read(&mut history, 3, 5, 4, 6);
    assert_verdict::<Kv>(&history, expect!["x: [0, 1, 2]"]);
}

#[test]
fn stale_read_report_cites_missed_write() {
    let mut history = History::default();
    record_write(&mut history, 1, 5, 1, 2);
    record_write(&mut history, 2, 7, 390, 397);
    record_read(&mut history, 1, 5, 404, 410);
    assert_verdict::<Kv>(
        &history,
        expect![[r#"
            stale-read: c1 read x = 5, but c2's write of 7 had completed at #397, before that read began at #404.
            window [0, 1, 2], unexplained 2, against Some(1)"#]],
    );
}

#[test]
fn reading_old_value_after_newer_read_is_stale() {
    let mut history = History::default();
    record_write(&mut history, 1, 5, 1, 2);
    record_write(&mut history, 2, 7, 3, 90);
    record_read(&mut history, 3, 7, 4, 5);
    record_read(&mut history, 1, 5, 6, 7);
    assert_verdict::<Kv>(
        &history,
        expect![[r#"
            stale-read: c1 read x = 5, but c3 had read 7 by #5, before that read began at #6.
            window [0, 2, 3], unexplained 3, against Some(2)"#]],
    );
}

#[test]
fn reports_read_of_unwritten_value() {
    let mut history = History::default();
    record_write(&mut history, 1, 5, 1, 2);
    record_read(&mut history, 2, 6, 3, 4);
    assert_verdict::<Kv>(
        &history,
        expect![[r#"
            unwritten-value: c2 read x = 6, but nothing ever wrote 6.
            window [1], unexplained 1, against None"#]],
    );
}

#[test]
fn reports_read_before_write() {
    let mut history = History::default();
    record_read(&mut history, 2, 6, 1, 2);
    record_write(&mut history, 1, 6, 3, 4);
    assert_verdict::<Kv>(
        &history,
        expect![[r#"
            read-before-write: c2 read x = 6 by #2, but the first write of 6 began only at #3.
            window [0, 1], unexplained 0, against Some(1)"#]],
    );
}

#[test]
fn unclassified_violation_uses_generic_reason_code() {
    let mut history = History::default();
    let cas = |expected, new| KvOp::Cas { key: X, expected, new };
    record_write(&mut history, 1, 5, 1, 2);
    history.complete(1, cas(5, 6), KvAnswer::Swapped(true), 3, 8);
    history.complete(2, cas(5, 7), KvAnswer::Swapped(true), 4, 9);
    assert_verdict::<Kv>(
        &history,
        expect![[r#"
            no-order: c1 swapped out x = 5 (#3–#8) and so did c2 (#4–#9), but it was written only once.
            window [2], unexplained 2, against None"#]],
    );
}

#[test]
fn pending_operation_may_take_effect_late_or_never() {
    let mut history = History::default();
    history.add_pending(1, KvOp::Write { key: X, value: 5 }, 1);
    history.add_pending(2, KvOp::Write { key: X, value: 6 }, 2);
    record_read(&mut history, 3, 0, 3, 4);
    record_read(&mut history, 3, 5, 5, 6);
    assert_verdict::<Kv>(&history, expect!["x: [2, 0, 3]"]);
}

#[test]
fn unread_pending_writes_are_tried_only_before_a_failed_swap() {
    let mut history = History::default();
    for client in 1..=40 {
        history.add_pending(client, KvOp::Write { key: X, value: 100 + u64::from(client) }, 0);
    }
    for value in 1..=10 {
        record_write(&mut history, 0, value, 2 * value, 2 * value + 1);
    }
    let swap = KvOp::Cas { key: X, expected: 10, new: 11 };
    history.complete(0, swap, KvAnswer::Swapped(false), 30, 31);
    assert_eq!(is_linearizable::<Kv>(&history, Budget(100_000)), Some(true));
    record_read(&mut history, 0, 10, 32, 33);
    assert_eq!(is_linearizable::<Kv>(&history, Budget(100_000)), Some(false));
}

#[test]
fn pending_operation_takes_effect_at_most_once() {
    let mut history = History::default();
    history.add_pending(1, KvOp::Write { key: X, value: 5 }, 1);
    record_read(&mut history, 3, 5, 3, 4);
    record_write(&mut history, 2, 6, 5, 6);
    record_read(&mut history, 3, 5, 7, 8);
    assert_verdict::<Kv>(
        &history,
        expect![[r#"
            no-order: c3 read x = 5 (#3–#4) and again (#7–#8), but between them c2 wrote 6 (#5–#6).
            window [0, 3], unexplained 3, against None"#]],
    );
}

/// Models a timed-out write that is applied twice.
#[test]
fn report_cites_intervening_write_when_old_value_reappears() {
    let mut history = History::default();
    record_write(&mut history, 3, 5, 3, 139);
    record_read(&mut history, 1, 5, 6, 91);
    record_write(&mut history, 1, 7, 92, 103);
    record_read(&mut history, 2, 5, 124, 149);
    assert_verdict::<Kv>(
        &history,
        expect![[r#"
            no-order: c1 read x = 5 (#6–#91) and so did c2 (#124–#149), but between them c1 wrote 7 (#92–#103).
            window [3], unexplained 3, against None"#]],
    );
    // Long histories first go through a pre-check based on values. Extend the history to trigger
    // that pre-check; the message must stay the same.
    for at in 0..600 {
        record_write(&mut history, 1, 1000 + at, 1000 + 2 * at, 1001 + 2 * at);
    }
    assert_verdict::<Kv>(
        &history,
        expect![[r#"
            no-order: c1 read x = 5 (#6–#91) and so did c2 (#124–#149), but between them c1 wrote 7 (#92–#103).
            window [3], unexplained 3, against None"#]],
    );
}

#[test]
fn report_cites_conflicting_operations_when_values_alternate() {
    let message_for = |between: &dyn Fn(&mut KvHistory)| {
        let mut history = History::default();
        record_write(&mut history, 1, 5, 1, 9000);
        record_read(&mut history, 3, 5, 10, 20);
        between(&mut history);
        record_read(&mut history, 3, 5, 50, 60);
        for at in 0..600 {
            record_write(&mut history, 4, 1000 + at, 100 + 2 * at, 101 + 2 * at);
        }
        let verdict = linearizable_with_quantum::<Kv>(&history, Budget::default(), 1);
        let evidence = verdict.evidence().expect("5 should reappear");
        assert_eq!(evidence.reason, "two-values-at-once");
        evidence.message().to_string()
    };
    assert_eq!(
        message_for(&|history| record_write(history, 3, 7, 30, 40)),
        "c3 read x = 5 (#10–#20) and again (#50–#60), but between them c3 wrote 7 (#30–#40).",
    );
    let cites_one_read = message_for(&|history| {
        record_write(history, 2, 7, 21, 8000);
        record_read(history, 3, 7, 30, 40);
    });
    assert_eq!(
        cites_one_read,
        "c3 read x = 5 (#10–#20) and again (#50–#60), but between them c3 read 7 (#30–#40).",
    );
    let cites_both_reads = message_for(&|history| {
        record_write(history, 2, 7, 12, 8000);
        record_read(history, 5, 7, 15, 40);
        record_read(history, 6, 7, 70, 80);
    });
    assert_eq!(
        cites_both_reads,
        "c3 read x = 5 (#10–#20) and again (#50–#60), but meanwhile c5 read 7 (#15–#40) and so did c6 (#70–#80).",
    );
}

#[test]
fn keys_are_checked_independently() {
    let mut history = History::default();
    for (key, client) in [(Key(0), 1), (Key(3), 2), (Key(1), 3)] {
        let at = u64::from(client) * 10;
        let value = 7;
        history.complete(client, KvOp::Write { key, value }, KvAnswer::Written, at, at + 1);
        let result = KvAnswer::Value(Some(value));
        history.complete(client, KvOp::Read { key }, result, at + 2, at + 3);
    }
    assert_verdict::<Kv>(&history, expect!["x: [0, 1]; y: [4, 5]; k4: [2, 3]"]);
}

/// Operation intervals include both endpoints, as in Porcupine.
#[test]
fn operations_sharing_a_timestamp_are_concurrent() {
    let history = |read_at| {
        let mut history = History::default();
        history.complete(1, RegisterOp::Write(1), RegisterAnswer::Ok, 1, 5);
        history.complete(2, RegisterOp::Read, RegisterAnswer::Value(0), read_at, read_at);
        history
    };
    assert_verdict::<Register>(&history(5), expect!["all: [1, 0]"]);
    assert_verdict::<Register>(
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

    fn step(balance: &u32, take: &Take, done: Option<&bool>) -> Option<u32> {
        let left = balance.checked_sub(take.0);
        done.is_none_or(|done| *done == left.is_some()).then_some(left.unwrap_or(*balance))
    }

    fn refusal(balance: &u32, _: &Take, _: &bool) -> Option<String> {
        Some(format!("the account holds {balance}"))
    }
}

#[test]
fn violation_message_includes_model_rejection_reason() {
    let mut history = History::default();
    history.complete(1, Take(20), true, 1, 2);
    history.complete(2, Take(40), true, 3, 4);
    assert_verdict::<Account>(
        &history,
        expect![[r#"
            no-order: c2's `Take 40` returned true at #4, which no order of the earlier operations explains: the account holds 30.
            window [1], unexplained 1, against None"#]],
    );
}

/// Explaining a violation must stay cheap regardless of the length of the history.
#[test]
fn long_history_is_explained_within_linear_budget() {
    let mut history = History::default();
    history.complete(0, RegisterOp::Write(9), RegisterAnswer::Ok, 0, 0);
    for at in 2..60_000 {
        let value = at / 2 % 5;
        let (operation, result) = match at % 2 {
            0 => (RegisterOp::Write(value), RegisterAnswer::Ok),
            _ => (RegisterOp::Read, RegisterAnswer::Value(value)),
        };
        history.complete(at as u32 % 2, operation, result, 2 * at, 2 * at + 1);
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
fn exhausted_budget_gives_undecided_verdict() {
    let mut history = History::default();
    record_write(&mut history, 1, 5, 1, 2);
    assert_eq!(linearizable::<Kv>(&history, Budget(0)), Verdict::Undecided);
}

#[test]
fn checker_handles_hundreds_of_pending_writes() {
    for pending in [63, 64, 65, 128, 129, 300] {
        let mut history = History::default();
        for client in 0..pending {
            let value = u64::from(client) + 1;
            history.add_pending(client + 1, RegisterOp::Write(value), value);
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
fn search_over_many_pending_operations_is_limited_by_budget() {
    let mut history = History::default();
    // The amounts are negative, because the search prunes a counter that only grows.
    for client in 0..400 {
        history.add_pending(
            client + 1,
            CounterOp::Add(-3 * (i64::from(client) + 1)),
            u64::from(client) + 1,
        );
    }
    history.complete(900, CounterOp::Read, CounterAnswer::Value(-3), 1000, 1001);
    history.complete(900, CounterOp::Read, CounterAnswer::Value(-1), 1002, 1003);
    assert_eq!(linearizable::<Counter>(&history, Budget(300_000)), Verdict::Undecided);
}
