//! Tests data that changes with time or with squall's own delays, and findings with several fields.

use super::revised::verdict;
use super::search::{kind_of, run, start};
use super::services::{Data, INCREMENT, SELECT, Service, Statement, UPDATE, statement};
use super::transcript::{after_reply, experiment, kill, twins};
use crate::{History, Selection};
use serde_json::{Value, json};
use squall_engine::units::Span;

fn millis(data: &Data) -> i64 {
    (data.now.as_nanos() / 1_000_000) as i64
}

const START: Statement =
    Statement { text: "UPDATE start", run: |data, _| *data.row("start") = millis(data) };
const START_TIMER: Statement =
    Statement { text: "SELECT 1", run: |data, _| *data.variable("timer") = 1 };

/// Returns the seconds since [`START`].
fn age(data: &mut Data) -> Option<i64> {
    let start = *data.row("start");
    (start > 0).then(|| (millis(data) - start) / 1_000)
}

/// Returns the search's own experiment that kills the server after the reply.
fn plan_kill(service: &Service) -> Value {
    let tried = run(&mut start(service, Selection::default(), History::default()), service, 1, 99);
    let faults = tried.iter().filter(|experiment| kind_of(experiment) == "faults");
    faults
        .map(|fault| json!(fault))
        .find(|fault| fault["schedule"]["fault"]["at"] == after_reply())
        .unwrap()
}

#[track_caller]
fn assert_begins(verdict: &str, expected: &str) {
    assert!(verdict.starts_with(expected), "{verdict}");
}

#[test]
fn long_job_that_a_kill_strands_is_stuck_at_the_late_read() {
    let show = statement("SELECT job", |data, handler| {
        let is_done = age(data) >= Some(100) && *data.variable("timer") == 1;
        let state = age(data).map(|_| if is_done { "done" } else { "running" });
        handler.body = json!({ "state": state });
    });
    let service = Service::new(&[START, START_TIMER], show);
    let planned = plan_kill(&service);
    assert_eq!(planned["settling_time"], json!(Span::secs(120)));
    assert_begins(&verdict(&service, planned, 2), "stuck: read/state, after write\n");
    assert_begins(&verdict(&service, kill(after_reply()), 2), "passed");
}

#[test]
fn job_that_keeps_a_value_of_its_reply_is_stuck() {
    let accept = statement("COMMIT", |_, handler| {
        (handler.status, handler.body) = (Some(202), json!({ "attempts": 0 }));
    });
    let show = statement("SELECT job", |data, handler| {
        handler.body = json!({ "attempts": age(data).map(|_| *data.variable("timer")) });
    });
    let service = Service::new(&[START, START_TIMER, accept], show);
    assert_begins(&verdict(&service, kill(after_reply()), 2), "stuck: read/attempts");
}

#[test]
fn long_job_may_lag_at_the_early_read() {
    let show = statement("SELECT job", |data, handler| {
        let lag = 20 * (1 - *data.variable("timer"));
        handler.body = json!({ "progress": age(data).map(|age| ((age - lag) / 10).clamp(0, 10)) });
    });
    let service = Service::new(&[START, START_TIMER], show);
    assert_begins(&verdict(&service, plan_kill(&service), 2), "passed: compared");
}

#[test]
fn expiring_data_that_a_kill_loses_is_missing_at_the_early_read() {
    let show = statement("SELECT hold", |data, handler| {
        let is_held = age(data).is_some_and(|age| age < 50) && *data.variable("timer") == 1;
        handler.body = json!({ "is_held": is_held });
    });
    let service = Service::new(&[START, START_TIMER], show);
    assert_begins(&verdict(&service, plan_kill(&service), 2), "write-lost: read/is_held");
}

#[test]
fn data_that_expires_during_a_slow_recovery_is_not_lost() {
    let show = statement("SELECT hold", |data, handler| {
        let is_recovering = data.last_kill.is_some_and(|kill| data.now < kill + Span::secs(36));
        handler.end_if(is_recovering, 503);
        handler.body = json!({ "is_held": age(data).is_some_and(|age| age < 35) });
    });
    // Only a restart after the write is slow.
    let start = statement("UPDATE start", |data, handler| {
        data.last_kill = None;
        (START.run)(data, handler);
    });
    // At that age, a loss would not show either.
    assert_eq!(
        verdict(&Service::new(&[start], show), kill(after_reply()), 2),
        "vacuous: no read depends on the requests\nmasked: read/is_held\n"
    );
}

#[test]
fn age_that_never_settles_needs_no_late_read() {
    let show = statement("SELECT age", |data, handler| handler.body = json!({ "age": age(data) }));
    assert_eq!(plan_kill(&Service::new(&[START], show))["settling_time"], Value::Null);
}

#[test]
fn field_that_changes_without_any_write_needs_no_late_read() {
    let show = statement("SELECT count", |data, handler| {
        handler.body = json!({ "is_warm": millis(data) > 100_000, "count": data.row("count") });
    });
    assert_eq!(plan_kill(&Service::new(&[INCREMENT], show))["settling_time"], Value::Null);
}

#[test]
fn duration_of_a_held_request_is_masked_and_hides_no_other_field() {
    let begin = statement("BEGIN", |data, handler| {
        _ = handler.args.insert("at".into(), millis(data).into())
    });
    let end = statement("COMMIT", |data, handler| {
        let duration = millis(data) - handler.args["at"].as_i64().unwrap();
        *data.row("slowest") = duration.max(*data.row("slowest"));
    });
    let show = statement("SELECT stats", |data, handler| {
        let count = *data.row("count");
        handler.body = json!({ "slowest": data.row("slowest"), "sum": 5 * count, "tasks": count });
    });
    let hold = experiment(&["write", "write"], json!({ "hold": { "call": 2 } }));
    let [correct, broken] = [INCREMENT, UPDATE]
        .map(|write| verdict(&Service::new(&[begin, SELECT, write, end], show), hold.clone(), 2));
    assert_eq!(correct, "passed: compared\nmasked: read/slowest\n");
    assert_begins(&broken, "no-serial-order: read/sum, after write+write, also in read/tasks\n");
}

#[test]
fn size_of_a_pool_is_masked_and_hides_no_other_field() {
    let take = statement("BEGIN", |data, _| {
        *data.variable("busy") += 1;
        *data.variable("open") = (*data.variable("open")).max(*data.variable("busy"));
    });
    let give = statement("COMMIT", |data, handler| {
        *data.variable("busy") -= 1;
        handler.body = json!({ "open": *data.variable("open"), "tasks": data.row("count") });
    });
    let [correct, broken] = [INCREMENT, UPDATE].map(|write| {
        let service = Service::new(&[take, SELECT, write, give], give);
        verdict(&service.with("read", json!({ "http": "GET /item" }), &[take, give]), twins(), 2)
    });
    assert_eq!(correct, "passed: compared\nmasked: read/open\n");
    assert_begins(&broken, "no-serial-order: read/tasks, after write+write\n");
}
