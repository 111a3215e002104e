//! One transcript for each rule by which the judge allows a difference.

use super::services::{INCREMENT, SELECT, SHOW_COUNT, Service, Statement, statement};
use super::transcript::{RECOVERS_WITHIN, after_reply, experiment, kill, twins};
use expect_test::expect;
use serde_json::json;
use squall_engine::ids::Time;

const UNLOCK: Statement = Statement { text: "UNLOCK", run: |data, _| *data.row("lock") = 0 };

/// Returns a statement that takes the lock, or ends the request with `STATUS`.
fn try_lock<const STATUS: u16>() -> Statement {
    statement("LOCK", |data, handler| {
        handler.end_if(std::mem::replace(data.row("lock"), 1) == 1, STATUS);
    })
}

#[test]
fn rejected_request_may_be_left_out() {
    let service = Service::new(&[try_lock::<409>(), INCREMENT, UNLOCK], SHOW_COUNT);
    expect![[r#"
        A: arrives at web1
        B: arrives at web1
        A: to db1: LOCK
        B: to db1: LOCK
        A: to db1: INCREMENT count
        B: status 409
        A: to db1: UNLOCK
        A: status 200
        passed: compared
    "#]]
    .assert_eq(&service.transcript(twins()));
}

#[test]
fn request_with_a_server_error_may_be_left_out() {
    let service = Service::new(&[try_lock::<500>(), INCREMENT, UNLOCK], SHOW_COUNT);
    expect![[r#"
        A: arrives at web1
        B: arrives at web1
        A: to db1: LOCK
        B: to db1: LOCK
        A: to db1: INCREMENT count
        B: status 500
        A: to db1: UNLOCK
        A: status 200
        passed: compared
        excused: status 500, only under concurrency
    "#]]
    .assert_eq(&service.transcript(twins()));
}

#[test]
fn request_with_a_server_error_may_count_but_a_rejected_one_may_not() {
    let failing = Service::new(&[INCREMENT, try_lock::<500>(), UNLOCK], SHOW_COUNT);
    expect![[r#"
        A: arrives at web1
        B: arrives at web1
        A: to db1: INCREMENT count
        B: to db1: INCREMENT count
        A: to db1: LOCK
        B: to db1: LOCK
        A: to db1: UNLOCK
        B: status 500
        A: status 200
        passed: compared
        excused: status 500, only under concurrency
    "#]]
    .assert_eq(&failing.transcript(twins()));
    let rejecting = Service::new(&[INCREMENT, try_lock::<409>(), UNLOCK], SHOW_COUNT);
    expect![[r#"
        A: arrives at web1
        B: arrives at web1
        A: to db1: INCREMENT count
        B: to db1: INCREMENT count
        A: to db1: LOCK
        B: to db1: LOCK
        A: to db1: UNLOCK
        B: status 409
        A: status 200
        no-serial-order: read/count
        because: Requests A and B are both `POST /item`. A got status 200 and B got status 409. Then `GET /item` has 2 in `/count`. If only A is sent, the result is 1. Both were sent at once.
    "#]].assert_eq(&rejecting.transcript(twins()));
}

/// Returns a deletion whose repetition gets `STATUS`.
fn deletion<const STATUS: u16>() -> Service {
    let check = statement("SELECT", |data, handler| handler.end_if(*data.row("count") < 0, STATUS));
    Service::new(&[check, statement("DELETE", |data, _| *data.row("count") = -1)], SHOW_COUNT)
}

#[test]
fn any_status_is_allowed_where_the_resource_is_gone_in_sequence() {
    expect![[r#"
        A: arrives at web1
        B: arrives at web1
        A: to db1: SELECT
        B: to db1: SELECT
        A: to db1: DELETE
        B: to db1: DELETE
        A: status 200
        B: status 200
        passed: compared
        excused: two successes, where each order has one
    "#]]
    .assert_eq(&deletion::<404>().transcript(twins()));
}

#[test]
fn accepted_is_allowed_while_the_other_request_works() {
    let check = statement("SELECT", |data, handler| handler.end_if(*data.row("count") > 0, 400));
    let service = Service::new(&[check, try_lock::<202>(), INCREMENT, UNLOCK], SHOW_COUNT);
    expect![[r#"
        A: arrives at web1
        B: arrives at web1
        A: to db1: SELECT
        B: to db1: SELECT
        A: to db1: LOCK
        B: to db1: LOCK
        A: to db1: INCREMENT count
        B: status 202
        A: to db1: UNLOCK
        A: status 200
        passed: compared
        excused: two successes, where each order has one
    "#]]
    .assert_eq(&service.transcript(twins()));
}

#[test]
fn losing_a_write_that_was_only_accepted_is_a_partial_effect() {
    let enqueue = statement("SELECT 1", |data, handler| {
        *data.variable("count") += 1;
        handler.status = Some(202);
    });
    let show = statement("SELECT 1", |data, handler| {
        handler.body = json!({ "count": data.variable("count") });
    });
    expect![[r#"
        A: arrives at web1
        A: to db1: SELECT 1
        A: status 202
        partial-effect: read/count
        because: Request A is `POST /item`. A got status 202. Then `GET /item` has 0 in `/count` (the old value). If nothing disturbs A, the result is 1. web1 was killed after the reply. The effect of A is absent in `read/count`.
    "#]].assert_eq(&Service::new(&[enqueue], show).transcript(kill(after_reply())));
}

#[test]
fn difference_after_a_fault_must_outlast_the_recovery() {
    let show = statement("SELECT", |data, handler| {
        let is_recovering = *data.variable("cached") == 0
            && data.last_kill.is_some_and(|at| data.now < at + RECOVERS_WITHIN);
        handler.body = json!({ "count": if is_recovering { 0 } else { *data.row("count") } });
    });
    let cache = statement("SELECT 1", |data, _| *data.variable("cached") = 1);
    let service = Service::new(&[INCREMENT, cache], show);
    expect![[r#"
        A: arrives at web1
        A: to db1: INCREMENT count
        A: to db1: SELECT 1
        A: status 200
        passed: compared
    "#]]
    .assert_eq(&service.transcript(kill(after_reply())));
}

#[test]
fn fields_that_vary_in_sequence_are_masked() {
    let touch = statement("UPDATE time", |data, _| {
        *data.row("time") = (data.now.since(Time::ZERO).as_nanos() / 1_000) as i64;
    });
    let show = statement("SELECT", |data, handler| {
        handler.body = json!({ "count": *data.row("count"), "time": *data.row("time") });
    });
    expect![[r#"
        A: arrives at web1
        B: arrives at web1
        A: to db1: INCREMENT count
        B: to db1: INCREMENT count
        A: to db1: UPDATE time
        B: to db1: UPDATE time
        A: status 200
        B: status 200
        passed: compared
        masked: read/time
    "#]]
    .assert_eq(&Service::new(&[INCREMENT, touch], show).transcript(twins()));
}

#[test]
fn fields_that_depend_on_chance_are_masked() {
    // The generator's state depends on the order of the statements.
    let draw = statement("RANDOM", |data, _| {
        *data.row("token") = *data.row("token") * 31 + *data.row("count") + data.seed as i64;
    });
    let show = statement("SELECT", |data, handler| {
        handler.body = json!({ "count": *data.row("count"), "token": *data.row("token") });
    });
    expect![[r#"
        A: arrives at web1
        B: arrives at web1
        A: to db1: INCREMENT count
        B: to db1: INCREMENT count
        A: to db1: RANDOM
        B: to db1: RANDOM
        A: status 200
        B: status 200
        passed: compared
        masked: read/token
    "#]]
    .assert_eq(&Service::new(&[INCREMENT, draw], show).transcript(twins()));
}

#[test]
fn error_in_a_body_excuses_two_successes_only_after_a_deletion() {
    let take = statement("UPDATE count", |data, handler| {
        *data.row("count") = 1;
        if handler.read == 1 {
            handler.body = json!({ "error": 7 });
        }
    });
    for (line, expected) in
        [("DELETE /item", "passed: compared"), ("POST /item", "no-serial-order")]
    {
        let service =
            Service::new(&[], SHOW_COUNT).with("write", json!({ "http": line }), &[SELECT, take]);
        let transcript = service.transcript(twins());
        assert!(transcript.contains(expected), "{transcript}");
    }
}

#[test]
fn request_with_an_error_in_its_body_may_count_after_a_fault() {
    let begin = statement("UPDATE count", |data, handler| {
        *data.row("count") += 1;
        handler.body = json!({ "error": 500 });
    });
    let end = statement("SELECT 1", |_, handler| handler.body = json!({}));
    let reset = json!({ "fault": { "at": { "call": 0 }, "cuts": true, "repeats": false } });
    let transcript =
        Service::new(&[begin, end], SHOW_COUNT).transcript(experiment(&["write"], reset));
    assert!(
        transcript.contains("with 500") && transcript.contains("passed: compared"),
        "{transcript}"
    );
}
