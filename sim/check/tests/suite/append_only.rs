//! Tests violation messages and long histories for sets, lists, logs, unique ids, counters, Kafka
//! logs and banks.

use expect_test::{Expect, expect};
use squall_check::format::Datum;
use squall_check::{
    Bank, BankAnswer, BankOp, Budget, Counter, CounterAnswer, CounterOp, ElementOutcome,
    GrowingList, GrowingListAnswer, GrowingListOp, GrowingSet, GrowingSetAnswer, GrowingSetOp,
    History, Id, Kafka, KafkaAnomaly, KafkaAnswer, KafkaOp, KafkaStep, KafkaStepResult,
    Linearizability, Log, LogAnswer, LogOp, Model, NextId, TextKv, TextKvAnswer, TextKvOp,
    UniqueIds, Verdict, check_convergence, check_kafka_history, check_survival,
    check_total_balance, explain, linearizable,
};

type SetHistory = History<GrowingSetOp, GrowingSetAnswer>;

fn record_add(history: &mut SetHistory, client: u32, element: u64, from: u64, to: u64) {
    history.complete(client, GrowingSetOp::Add(element), GrowingSetAnswer::Added, from, to);
}

fn record_read(history: &mut SetHistory, client: u32, seen: &[u64], from: u64, to: u64) {
    let result = GrowingSetAnswer::Members(seen.iter().copied().collect());
    history.complete(client, GrowingSetOp::Read, result, from, to);
}

fn format_verdict(verdict: &Verdict) -> String {
    match verdict {
        Verdict::Ok(_) => String::from("ok"),
        Verdict::Violated(evidence) => evidence.to_string(),
        Verdict::Undecided => String::from("undecided"),
    }
}

fn assert_verdict<M: Model>(history: &History<M::Operation, M::Answer>, want: Expect) {
    want.assert_eq(&format_verdict(&linearizable::<M>(history, Budget::default())));
}

#[test]
fn duplicate_id_violation_names_both_clients() {
    let mut history = History::default();
    for (client, id, at) in [(1, 0, 1), (2, 1, 3), (3, 2, 5), (1, 1, 7)] {
        history.complete(client, NextId, Id(id), at, at + 1);
    }
    assert_verdict::<UniqueIds>(
        &history,
        expect!["told-twice: c2 (#3–#4) and c1 (#7–#8) both received 1."],
    );
}

#[test]
fn set_violation_names_missing_element() {
    let mut history = SetHistory::default();
    record_add(&mut history, 1, 5, 1, 2);
    record_read(&mut history, 2, &[], 3, 4);
    assert_verdict::<GrowingSet>(
        &history,
        expect!["missed-value: c1 had added 5 by #2, but c2 did not see it (#3–#4)."],
    );
    let mut history = SetHistory::default();
    record_add(&mut history, 1, 5, 1, 9);
    record_add(&mut history, 2, 6, 1, 9);
    record_read(&mut history, 3, &[5], 2, 5);
    record_read(&mut history, 4, &[6], 3, 6);
    assert_verdict::<GrowingSet>(
        &history,
        expect!["fork: c3 (#2–#5) saw 5 and not 6; c4 saw 6 and not 5."],
    );
}

#[test]
fn log_violation_describes_conflicting_operations() {
    let mut history = History::default();
    history.complete(1, LogOp::Append(5), LogAnswer::At(0), 1, 2);
    history.complete(2, LogOp::Append(6), LogAnswer::At(0), 3, 4);
    assert_verdict::<Log>(
        &history,
        expect!["two-entries: c1 (#1–#2) and c2 saw different entries at offset 0."],
    );
    history.operations.pop();
    history.complete(2, LogOp::Read(0), LogAnswer::Entries(vec![]), 3, 4);
    assert_verdict::<Log>(
        &history,
        expect!["shorter-log: c2, which began at #3, saw a shorter log than c1 had seen by #2."],
    );
}

#[test]
fn long_list_with_repeated_entries_gets_definite_verdict() {
    const LONG: u64 = 50_000;
    let verdict_for = |entries: Vec<u64>| {
        let mut list = History::default();
        for at in 0..LONG {
            let (client, append) = ((at % 3) as u32, GrowingListOp::Append(at % 7));
            list.complete(client, append, GrowingListAnswer::Appended, 2 * at, 2 * at + 3);
        }
        list.complete(
            4,
            GrowingListOp::Read,
            GrowingListAnswer::Entries(entries),
            3 * LONG,
            4 * LONG,
        );
        format_verdict(&linearizable::<GrowingList>(&list, Budget::default()))
    };
    let mut entries: Vec<u64> = (0..LONG).map(|at| (at ^ 1) % 7).collect();
    assert_eq!(verdict_for(entries.clone()), "ok");
    entries.swap(40_000, 40_004);
    assert!(
        verdict_for(entries).starts_with("no-order: no order of the appends explains what c4 saw")
    );
}

#[test]
fn growing_strings_count_against_search_budget() {
    let mut history = History::default();
    for at in 0..1000 {
        let append = TextKvOp::Append { key: "".into(), text: "0123456789".into() };
        history.complete(1, append, TextKvAnswer::Written, 2 * at, 2 * at + 1);
    }
    // The intermediate states add up to 5 MB.
    assert_eq!(format_verdict(&linearizable::<TextKv>(&history, Budget(10_000))), "undecided");
    assert_eq!(format_verdict(&linearizable::<TextKv>(&history, Budget(100_000))), "ok");
}

/// Checks a long valid history for each model, then appends one invalid operation and checks it
/// again.
#[test]
fn long_append_only_histories_get_definite_verdicts() {
    const LONG: u64 = 100_000;
    let budget = Budget::default();
    let mut ids = History::default();
    let mut log = History::default();
    let mut set = SetHistory::default();
    for at in 0..LONG {
        let client = (at % 3) as u32 + 1;
        ids.complete(client, NextId, Id(at), 2 * at, 2 * at + 3);
        log.complete(client, LogOp::Append(at % 7), LogAnswer::At(at), 2 * at, 2 * at + 1);
        record_add(&mut set, client, at, 2 * at, 2 * at + 1);
    }
    assert!(linearizable::<UniqueIds>(&ids, budget).order().is_some());
    assert!(linearizable::<Log>(&log, budget).order().is_some());
    assert!(linearizable::<GrowingSet>(&set, budget).order().is_some());
    ids.complete(1, NextId, Id(7), 2 * LONG + 4, 2 * LONG + 5);
    log.complete(1, LogOp::Read(LONG - 1), LogAnswer::Entries(vec![]), 2 * LONG, 2 * LONG + 1);
    record_read(&mut set, 1, &[3], 2 * LONG, 2 * LONG + 1);
    let verdicts = [
        linearizable::<UniqueIds>(&ids, budget),
        linearizable::<Log>(&log, budget),
        linearizable::<GrowingSet>(&set, budget),
    ];
    assert_eq!(
        verdicts.map(|verdict| verdict.evidence().expect("expected a violation").reason),
        ["told-twice", "shorter-log", "missed-value"]
    );
}

#[test]
fn final_set_and_counter_reads_must_converge() {
    let mut set = SetHistory::default();
    record_add(&mut set, 1, 1, 1, 2);
    record_read(&mut set, 2, &[], 3, 4);
    record_read(&mut set, 2, &[1], 5, 6);
    assert_eq!(format_verdict(&check_convergence::<GrowingSet>(&set)), "ok");
    record_read(&mut set, 3, &[], 7, 8);
    expect!["write-lost: c3's `Read` = {} (#7) lacks 1, which c1's `Add 1` = ok (#1) had added."]
        .assert_eq(&format_verdict(&check_convergence::<GrowingSet>(&set)));
    let counter = |last| {
        let mut history = History::default();
        history.complete(1, CounterOp::Add(1), CounterAnswer::Added, 1, 2);
        history.add_pending(4, CounterOp::Add(-5), 2);
        history.complete(2, CounterOp::Read, CounterAnswer::Value(0), 3, 4);
        history.complete(2, CounterOp::Read, CounterAnswer::Value(last), 5, 6);
        format_verdict(&check_convergence::<Counter>(&history))
    };
    assert_eq!([counter(1), counter(-4)], ["ok", "ok"]);
    assert!(counter(2).starts_with("wrong-sum"), "{}", counter(2));
    assert_eq!(
        format_verdict(&check_convergence::<Counter>(&History::default())),
        "ok",
        "no reads"
    );
}

#[test]
fn set_elements_are_classified_as_stable_lost_or_unread() {
    let mut history = SetHistory::default();
    record_add(&mut history, 1, 1, 1, 2);
    record_add(&mut history, 1, 2, 3, 4);
    record_add(&mut history, 1, 3, 5, 6);
    record_add(&mut history, 1, 4, 20, 21);
    record_read(&mut history, 2, &[1, 2], 7, 8);
    record_read(&mut history, 2, &[2, 3], 9, 10);
    let found = check_survival::<GrowingSet>(&history).expect("a set");
    let statuses: Vec<_> =
        found.fates.iter().map(|status| (status.outcome, status.latency)).collect();
    assert_eq!(
        statuses,
        [
            (ElementOutcome::Lost, Some(6)),
            (ElementOutcome::Stable, Some(0)),
            (ElementOutcome::Stable, Some(2)),
            (ElementOutcome::NeverRead, None),
        ]
    );
    assert_eq!(found.stale().map(|status| status.element).collect::<Vec<_>>(), [3]);
    assert_eq!(found.latency(ElementOutcome::Stable, 1000), Some(2));
    expect![
        "element-lost: 1 was added by c1's `Add 1` = ok (#1) and is lost: c2's `Read` = {2, 3} (#9) missed it."
    ]
        .assert_eq(&format_verdict(&found.verdict::<GrowingSet>(&history)));
}

/// Returns the anomalies in a sequential, single-key Kafka history. Each step is a send (`s5@0`
/// sends value 5 at offset 0) or a poll (`p5@0,6@1`).
fn kafka_anomalies(script: &[(u32, &str)]) -> Vec<KafkaAnomaly> {
    let mut history = History::default();
    let key = Datum::from(1);
    let entry = |text: &str| {
        let (value, offset) = text.split_once('@').expect("a value and its offset");
        (offset.parse().expect("an offset"), Datum::Text(value.to_owned()))
    };
    for (at, (client, step)) in (1..).zip(script) {
        let (kind, rest) = step.split_at(1);
        let (request, response) = match kind {
            "s" => {
                let (offset, value) = entry(rest);
                (KafkaStep::Send { key: key.clone(), value }, KafkaStepResult::Sent(Some(offset)))
            }
            _ => {
                let log = rest.split(',').map(entry).collect();
                (KafkaStep::Poll, KafkaStepResult::Polled(vec![(key.clone(), log)]))
            }
        };
        history.complete(
            *client,
            KafkaOp(vec![request]),
            KafkaAnswer(vec![response]),
            2 * at,
            2 * at + 1,
        );
    }
    check_kafka_history(&history).findings.into_iter().map(|finding| finding.kind).collect()
}

#[test]
fn kafka_anomalies_match_jepsen_definitions() {
    use KafkaAnomaly as Kind;
    let sent = [(1, "sa@0"), (1, "sb@1"), (1, "sc@3")];
    let anomalies_with =
        |more: &[(u32, &'static str)]| kafka_anomalies(&[&sent[..], more].concat());
    assert_eq!(anomalies_with(&[(2, "pa@0,b@1"), (2, "pc@3")]), []);
    assert_eq!(anomalies_with(&[(2, "pa@0"), (2, "pc@3")]), [Kind::LostWrite, Kind::PollSkip]);
    assert_eq!(anomalies_with(&[(2, "pa@0,b@1"), (2, "pb@1")]), [Kind::NonmonotonicPoll]);
    assert_eq!(anomalies_with(&[(2, "pb@1,a@0")]), [Kind::IntNonmonotonicPoll]);
    assert_eq!(anomalies_with(&[(2, "pa@0,c@3"), (3, "pb@1")]), [Kind::IntPollSkip]);
    assert_eq!(
        anomalies_with(&[(2, "pa@0,x@1")]),
        [Kind::InconsistentOffsets, Kind::UnwrittenRead]
    );
    assert_eq!(anomalies_with(&[(2, "pa@0,b@1,a@2")])[0], Kind::Duplicate);
}

/// The violation window (the operations that prove the violation) has eight operations here.
/// Minimising it requires unusually long searches.
#[test]
fn violation_window_is_minimal_despite_expensive_search() {
    let mut history = History::default();
    let (key, value) = (Datum::from(0), |value: u64| Datum::from(value));
    let send = |sent| KafkaOp(vec![KafkaStep::Send { key: key.clone(), value: value(sent) }]);
    let sent = |offset| KafkaAnswer(vec![KafkaStepResult::Sent(Some(offset))]);
    let log = [1001, 1002, 1003, 2003, 2001, 3003].map(value);
    let polled = KafkaStepResult::Polled(vec![(key.clone(), (0..).zip(log).collect())]);
    history.complete(1, send(1001), sent(0), 0, 0);
    history.complete(2, send(1002), sent(1), 0, 1);
    history.complete(3, send(1003), sent(2), 1, 1);
    history.add_pending(1, send(2001), 1);
    history.complete(2, KafkaOp(vec![KafkaStep::Poll]), KafkaAnswer(vec![polled]), 2, 3);
    history.complete(3, send(2003), sent(3), 2, 2);
    history.add_pending(3, send(3003), 2);
    history.complete(4, send(3004), sent(5), 3, 3);
    let verdict = linearizable::<Kafka>(&history, Budget::default());
    let evidence = verdict.evidence().expect("two entries are at offset 5");
    let found = explain::<Kafka>(&history, evidence, Budget(1_000_000)).expect("enough budget");
    assert!(found.minimal, "{found:?}");
}

/// `check_total_balance` checks a bank with any number of accounts. If the initial balances are
/// known, the bank can also be checked for linearizability.
#[test]
fn bank_total_must_be_conserved() {
    let transfer = BankOp::Transfer { from: 0, to: 1, amount: 5 };
    let mut history = History::default();
    let balances = |balances: &[u64]| BankAnswer::Balances(balances.to_vec());
    history.complete(1, BankOp::Balances, balances(&[10, 10, 10]), 1, 2);
    history.complete(1, transfer, BankAnswer::Moved, 3, 4);
    history.complete(2, BankOp::Balances, balances(&[5, 15, 10]), 5, 6);
    assert_eq!(format_verdict(&check_total_balance(&history)), "ok");
    let checker = Linearizability::<Bank<0, 0>> { first: vec![10; 3], ..Default::default() };
    assert_eq!(checker.holds(&history), Some(true));
    history.complete(2, BankOp::Balances, balances(&[5, 10, 10]), 7, 8);
    expect![
        "wrong-total: c2's `Balances` = [5, 10, 10] (#7) shows 3 accounts totalling 25, but c1's \
         `Balances` = [10, 10, 10] (#1) showed 3 totalling 30."
    ]
    .assert_eq(&format_verdict(&check_total_balance(&history)));
}
