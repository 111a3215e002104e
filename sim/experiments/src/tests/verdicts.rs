//! One transcript for each verdict of the judge.

use super::services::{INCREMENT, SELECT, SHOW_COUNT, Service, Statement, UPDATE, statement};
use super::transcript::{after_reply, experiment, format_verdict, kill, twins};
use expect_test::expect;
use serde_json::{Value, json};
use squall_engine::subject::PlanKey;

const INCREMENT_IN_MEMORY: Statement =
    Statement { text: "SELECT 1", run: |data, _| *data.variable("count") += 1 };
const SHOW_MEMORY: Statement = Statement {
    text: "SELECT 1",
    run: |data, handler| handler.body = json!({ "count": data.variable("count") }),
};
const REJECT: Statement = Statement { text: "CHECK", run: |_, handler| handler.status = Some(403) };

fn hold(operations: &[&str], call: u32) -> Value {
    experiment(operations, json!({ "hold": { "call": call } }))
}

#[test]
fn atomic_writes_pass() {
    expect![[r#"
        A: arrives at web1
        B: arrives at web1
        A: to db1: INCREMENT count
        B: to db1: INCREMENT count
        A: status 200
        B: status 200
        passed: compared
    "#]]
    .assert_eq(&Service::new(&[INCREMENT], SHOW_COUNT).transcript(twins()));
}

#[test]
fn lost_update_has_no_serial_order() {
    expect![[r#"
        A: arrives at web1
        B: arrives at web1
        A: to db1: SELECT count
        B: to db1: SELECT count
        A: to db1: UPDATE count
        B: to db1: UPDATE count
        A: status 200
        B: status 200
        no-serial-order: read/count
        because: Requests A and B are both `POST /item`. A got status 200 and B got status 200. Then `GET /item` has 1 in `/count`. If B is sent after A has ended, the result is 2. Both were sent at once.
    "#]].assert_eq(&Service::new(&[SELECT, UPDATE], SHOW_COUNT).transcript(twins()));
}

#[test]
fn hold_finds_a_race_that_simultaneous_requests_miss() {
    let ping = statement("PING", |_, _| {});
    let late = [ping, ping, INCREMENT];
    let service = Service::new(&[SELECT, UPDATE], SHOW_COUNT).with(
        "late",
        json!({ "http": "POST /late" }),
        &late,
    );
    let simultaneous = service.transcript(experiment(&["write", "late"], json!("simultaneous")));
    assert!(simultaneous.ends_with("passed: compared\n"), "{simultaneous}");
    expect![[r#"
        A: arrives at web1
        A: to db1: SELECT count
        A: to db1: UPDATE count
        B: arrives at web1
        B: to db1: PING
        B: to db1: INCREMENT count
        B: status 200
        A: status 200
        no-serial-order: read/count
        because: Request A is `POST /item`, and B is `POST /late`. A got status 200 and B got status 200. Then `GET /item` has 1 in `/count`. If B is sent after A has ended, the result is 2. squall delayed A between `SELECT count` and `UPDATE count`.
    "#]].assert_eq(&service.transcript(hold(&["write", "late"], 1)));
}

#[test]
fn two_successes_have_no_serial_order_if_the_second_must_conflict() {
    let check = statement("SELECT taken", |data, handler| {
        handler.end_if(*data.row("count") > 0, 409);
    });
    let take = statement("UPDATE taken", |data, _| *data.row("count") = 1);
    expect![[r#"
        A: arrives at web1
        B: arrives at web1
        A: to db1: SELECT taken
        B: to db1: SELECT taken
        A: to db1: UPDATE taken
        B: to db1: UPDATE taken
        A: status 200
        B: status 200
        no-serial-order: write+write
        because: Requests A and B are both `POST /item`. A got status 200 and B got status 200. If B is sent after A has ended, the result is status 200 and status 409. Both were sent at once.
    "#]].assert_eq(&Service::new(&[check, take], SHOW_COUNT).transcript(twins()));
}

#[test]
fn acknowledged_write_that_a_kill_undoes_is_lost() {
    let service = Service::new(&[INCREMENT_IN_MEMORY], SHOW_MEMORY);
    expect![[r#"
        A: arrives at web1
        A: to db1: SELECT 1
        A: status 200
        write-lost: read/count
        because: Request A is `POST /item`. A got status 200. Then `GET /item` has 0 in `/count` (the old value). If nothing disturbs A, the result is 1. web1 was killed after the reply. The problem remains 2h later.
    "#]].assert_eq(&service.transcript(kill(after_reply())));
}

#[test]
fn kill_between_two_writes_is_a_partial_effect() {
    let log = statement("INSERT log", |data, _| *data.row("log") += 1);
    let show = statement("SELECT", |data, handler| {
        handler.body = json!({ "count": *data.row("count"), "log": *data.row("log") });
    });
    let service = Service::new(&[INCREMENT, log], show);
    expect![[r#"
        A: arrives at web1
        A: to db1: INCREMENT count
        A: no result
        partial-effect: read/count
        because: Request A is `POST /item`. A got no result. Then `GET /item` has 1 in `/count`. Without the request, the result is 0. web1 was killed after `INCREMENT count`. The effect of A is present in `read/count`; absent in `read/log`.
    "#]].assert_eq(&service.transcript(kill(json!({ "call": 0 }))));
}

#[test]
fn run_without_the_fault_passes_a_statement_that_is_only_a_comment() {
    let write = Statement { text: "UPDATE count", ..INCREMENT_IN_MEMORY };
    let statements = [statement("-- ping", |_, _| {}), write];
    let mut service = Service::new(&statements, SHOW_MEMORY);
    service.has_sql = true;
    let mut plan = service.plan();
    plan.config[PlanKey::Experiment.name()] = kill(after_reply());
    let calls = service.judge(&plan).comparison.calls;
    assert!(
        calls.iter().any(|call| call.text == write.text && call.only_in.is_none()),
        "{calls:#?}"
    );
}

#[test]
fn repetition_after_a_reset_must_be_idempotent() {
    let fault = json!({ "fault": { "at": { "call": 0 }, "cuts": true, "repeats": true } });
    let reset = experiment(&["write"], fault);
    expect![[r#"
        A: arrives at web1
        A: to db1: INCREMENT count
        A: status 500
        not-idempotent: read/count
        because: Request A is `POST /item`. A got status 200. Then `GET /item` has 2 in `/count`. If nothing disturbs A, the result is 1. web1 lost its connection after `INCREMENT count`, and A was repeated.
    "#]].assert_eq(&Service::new(&[INCREMENT], SHOW_COUNT).transcript(reset.clone()));
    let assign = statement("UPDATE count", |data, _| *data.row("count") = 1);
    expect![[r#"
        A: arrives at web1
        A: to db1: UPDATE count
        A: status 500
        passed: compared
    "#]]
    .assert_eq(&Service::new(&[assign], SHOW_COUNT).transcript(reset));
}

fn rejection() -> Value {
    let mut experiment = experiment(&["write", "write"], json!("rejection"));
    experiment["requests"][0]["args"] = json!({ "amount": -1 });
    experiment
}

#[test]
fn rejected_request_must_have_no_effect() {
    let validate = statement("CHECK", |_, handler| {
        handler.end_if(handler.args.contains_key("amount"), 400);
    });
    expect![[r#"
        A: arrives at web1
        A: to db1: INCREMENT count
        A: to db1: CHECK
        A: status 400
        B: arrives at web1
        B: to db1: INCREMENT count
        B: to db1: CHECK
        B: status 200
        rejected-effect: read/count
        because: Requests A and B are both `POST /item`. A got status 400 and B got status 200. Then `GET /item` has 2 in `/count`. If only B is sent, the result is 1.
    "#]].assert_eq(&Service::new(&[INCREMENT, validate], SHOW_COUNT).transcript(rejection()));
    expect![[r#"
        A: arrives at web1
        A: to db1: CHECK
        A: status 400
        B: arrives at web1
        B: to db1: CHECK
        B: to db1: INCREMENT count
        B: status 200
        passed: compared
    "#]]
    .assert_eq(&Service::new(&[validate, INCREMENT], SHOW_COUNT).transcript(rejection()));
}

#[test]
fn replicas_must_agree() {
    let show = statement("SELECT", |data, handler| {
        let count = if handler.replica == 0 { *data.row("count") } else { 0 };
        handler.body = json!({ "count": count, "member": handler.replica });
    });
    let mut service = Service::new(&[INCREMENT], show);
    service.replicas = 2;
    service.config["compare"] = json!({ "replicas": ["read"] });
    expect![[r#"
        A: arrives at web1
        B: arrives at web1
        A: to db1: INCREMENT count
        B: to db1: INCREMENT count
        A: status 200
        B: status 200
        replicas-differ: read/count
        because: on web2, `GET /item` has 0 in `/count`, but web1 has 2; that lasts beyond `checks.recovers_within`, which is 30s
        masked: read/member
    "#]].assert_eq(&service.transcript(twins()));
}

#[test]
fn survey_is_undecided_if_its_request_no_longer_succeeds() {
    let survey = experiment(&["write"], json!("survey"));
    expect![[r#"
        A: arrives at web1
        A: to db1: CHECK
        A: status 403
        undecided: `POST /item` now gets status 403 on its own
    "#]]
    .assert_eq(&Service::new(&[REJECT], SHOW_COUNT).transcript(survey));
}

#[test]
fn failed_reference_leaves_a_difference_undecided() {
    let service = Service::new(&[SELECT, UPDATE], SHOW_COUNT);
    let mut plan = service.plan();
    plan.config["experiment"] = twins();
    let verdict = crate::judge(&plan, &service.perform(&plan, None), &|_| Ok(None)).unwrap();
    expect![[r#"
        A: arrives at web1
        B: arrives at web1
        A: to db1: SELECT count
        B: to db1: SELECT count
        A: to db1: UPDATE count
        B: to db1: UPDATE count
        A: status 200
        B: status 200
        undecided: a program failed in a reference run of `write+write`
    "#]]
    .assert_eq(&format_verdict(&verdict));
}

#[test]
fn experiments_that_cannot_fail_are_vacuous() {
    let correct = Service::new(&[INCREMENT], SHOW_COUNT);
    let rejecting = Service::new(&[REJECT], SHOW_COUNT);
    let mut with_setup = twins();
    with_setup["setup"] = json!(["write"]);
    let transcripts = [
        rejecting.transcript(with_setup),
        rejecting.transcript(twins()),
        Service::new(&[SELECT], SHOW_COUNT).transcript(twins()),
        correct.transcript(hold(&["write", "write"], 7)),
        correct.transcript(kill(json!({ "call": 7 }))),
        correct.transcript(rejection()),
    ];
    let verdicts = transcripts.iter().map(|transcript| transcript.lines().last().unwrap());
    expect![[r#"
        vacuous: in the setup, `POST /item` got status 403
        vacuous: no request succeeded
        vacuous: no read depends on the requests
        vacuous: the request ended before the point
        vacuous: the request ended before the point
        vacuous: the first request was not rejected"#]]
    .assert_eq(&Vec::from_iter(verdicts).join("\n"));
}
