//! Transcripts for hangs, the data of a setup, the repros of failures, and plans of each revision.

use super::services::{INCREMENT, SELECT, SHOW_COUNT, Service, Statement, UPDATE, statement};
use super::transcript::{after_reply, experiment, format_verdict, kill, twins};
use expect_test::expect;
use serde_json::{Value, json};

/// Returns the lines of a transcript that follow its steps.
pub(super) fn verdict(service: &Service, mut experiment: Value, revision: u32) -> String {
    experiment["revision"] = revision.into();
    let transcript = service.transcript(experiment);
    let is_step = |line: &&str| ["A: ", "B: ", "-: "].iter().any(|own| line.starts_with(own));
    transcript.lines().filter(|line| !is_step(line)).map(|line| format!("{line}\n")).collect()
}

const UNLOCK: Statement = Statement { text: "UNLOCK", run: |data, _| *data.row("lock") -= 1 };

/// A request that finds the lock taken gets 409, and leaks the lock. Later ones wait for it.
fn leaking_lock() -> Service {
    let lock = statement("LOCK", |data, handler| {
        handler.is_blocked = *data.row("leaked") == 1;
        if !handler.is_blocked && std::mem::replace(data.row("lock"), 1) == 1 {
            *data.row("leaked") = 1;
            handler.status = Some(409);
        }
    });
    Service::new(&[lock, INCREMENT, UNLOCK], SHOW_COUNT)
}

#[test]
fn write_that_gets_no_response_afterwards_is_a_hang() {
    expect![[r#"
        hang: write+write
        because: Requests A and B are both `POST /item`. A got status 200 and B got status 409, and then `POST /item` got no response within `checks.recovers_within`, which is 30s. It gets one after the sequential runs. Both were sent at once.
    "#]].assert_eq(&verdict(&leaking_lock(), twins(), 1));
    assert_eq!(verdict(&leaking_lock(), twins(), 0), "passed: compared\n");
}

#[test]
fn write_that_also_blocks_in_sequence_is_no_hang() {
    let wait = statement("WAIT", |data, handler| handler.is_blocked = *data.row("count") == 2);
    let service = Service::new(&[wait, INCREMENT], SHOW_COUNT);
    assert_eq!(verdict(&service, twins(), 1), "passed: compared\n");
}

/// `create` keeps its item in memory and gets `STATUS`, and `write` changes something else.
fn forgetful<const STATUS: u16>() -> Service {
    let create = statement("SELECT 1", |data, handler| {
        *data.variable("item") = 7;
        handler.body = json!({ "id": 7 });
        handler.status = Some(STATUS);
    });
    let show = statement("SELECT 1", |data, handler| {
        handler.end_if(*data.variable("item") == 0, 404);
        handler.body = json!({ "id": 7 });
    });
    let read = json!({ "http": "GET /items/{id}", "args": { "id": { "result": "create/id" } } });
    Service::new(&[INCREMENT], SHOW_COUNT)
        .with("create", json!({ "http": "POST /items" }), &[create])
        .with("item", read, &[show])
}

fn kill_after_setup() -> Value {
    let mut experiment = kill(after_reply());
    experiment["setup"] = json!(["create"]);
    experiment["reads"] = json!(["item", "read"]);
    experiment
}

#[test]
fn data_of_the_setup_must_survive_a_fault() {
    expect![[r#"
        write-lost: item, after write
        because: Request A is `POST /item`. A got status 200. Then `GET /items/{id}` gets status 404. If nothing disturbs A, the result is status 200. web1 was killed after the reply. The problem remains 2h later.
    "#]].assert_eq(&verdict(&forgetful::<201>(), kill_after_setup(), 1));
    assert!(verdict(&forgetful::<201>(), kill_after_setup(), 0).starts_with("write-lost: item\n"));
}

#[test]
fn data_of_the_setup_may_be_accepted_volatile_or_deleted() {
    let mut volatile = kill_after_setup();
    volatile["volatile"] = json!(["create"]);
    let delete = statement("DELETE", |data, _| *data.variable("item") = 0);
    let deleting = forgetful::<201>().with(
        "write",
        json!({ "http": "POST /item" }),
        &[SELECT, INCREMENT, delete],
    );
    let mut early = kill_after_setup();
    early["schedule"]["fault"]["at"] = json!({ "call": 0 });
    for (service, experiment) in [
        (forgetful::<202>(), kill_after_setup()),
        (forgetful::<201>(), volatile),
        (deleting, early),
    ] {
        let verdict = verdict(&service, experiment, 1);
        assert!(verdict.starts_with("partial-effect"), "{verdict}");
    }
}

/// Each ticket has a read of its own. Its seat is what `choose` has read, plus one.
fn tickets(choose: &[Statement]) -> Service {
    let insert = statement("INSERT ticket", |data, handler| {
        *data.row("tickets") += 1;
        let id = *data.row("tickets");
        *data.row(["", "seat 1", "seat 2", "seat 3", "seat 4"][id as usize]) = handler.read + 1;
        handler.body = json!({ "id": id });
    });
    let show = statement("SELECT seat", |data, handler| {
        let id = handler.args["id"].as_u64().unwrap() as usize;
        handler.body =
            json!({ "seat": data.row(["", "seat 1", "seat 2", "seat 3", "seat 4"][id]) });
    });
    let read = json!({ "http": "GET /tickets/{id}", "args": { "id": { "result": "write/id" } } });
    Service::new(&[choose, &[insert]].concat(), show).with("read", read, &[show])
}

#[test]
fn distinct_values_are_counted_across_reads() {
    let racy = tickets(&[SELECT, INCREMENT]);
    expect![[r#"
        no-serial-order: read/seat, after write+write
        because: Requests A and B are both `POST /item`. A got status 200 and B got status 200. Then `GET /tickets/{id}` has 1 distinct value in `/seat`. If B is sent after A has ended, the result is 2 distinct values. Both were sent at once.
        masked: read/seat
    "#]].assert_eq(&verdict(&racy, twins(), 1));
    assert!(verdict(&racy, twins(), 0).starts_with("no-serial-order: read/seat\n"));
    let next = statement("NEXTVAL", |data, handler| {
        handler.read = *data.row("count");
        *data.row("count") += 1;
    });
    assert!(verdict(&tickets(&[next]), twins(), 1).starts_with("passed"));
}

#[test]
fn server_error_of_only_the_sequential_run_is_a_warning() {
    let check = statement("SELECT", |data, handler| handler.end_if(*data.row("count") < 0, 500));
    let delete = statement("DELETE", |data, _| *data.row("count") = -1);
    let service = Service::new(&[check, delete], SHOW_COUNT);
    expect![[r#"
        sequential-error: write+write
        because: Requests A and B are both `POST /item`. A got status 200 and B got status 200. If B is sent after A has ended, the result is status 200 and status 500. Both were sent at once.
    "#]].assert_eq(&verdict(&service, twins(), 1));
    assert!(verdict(&service, twins(), 0).starts_with("sequential-error"));
    let decrement = statement("DECREMENT", |data, _| *data.row("count") -= 1);
    let doubled = verdict(&Service::new(&[check, decrement], SHOW_COUNT), twins(), 1);
    assert!(doubled.starts_with("no-serial-order"), "{doubled}");
}

#[test]
fn server_error_that_a_derived_write_lists_is_a_rejection() {
    let check = statement("SELECT", |data, handler| handler.end_if(*data.row("count") < 0, 500));
    let take = statement("UPDATE", |data, _| *data.row("count") = -1);
    let write = json!({ "http": "POST /item", "derived": true, "fails": [500] });
    let service = Service::new(&[], SHOW_COUNT).with("write", write, &[check, take]);
    assert!(verdict(&service, twins(), 1).starts_with("no-serial-order"));
}

#[test]
fn rate_limited_read_is_no_loss() {
    let show = statement("SELECT", |data, handler| {
        handler.end_if(data.last_kill.is_some(), 429);
        handler.body = json!({ "count": data.row("count") });
    });
    let service = Service::new(&[INCREMENT], show);
    expect![[r#"
        vacuous: the reads were rate-limited
    "#]]
    .assert_eq(&verdict(&service, kill(after_reply()), 1));
}

/// Returns the verdict of `edited` for the repro of `experiment` on `broken`.
fn verdict_after_edit(broken: &Service, edited: &Service, mut experiment: Value) -> String {
    experiment["revision"] = 1.into();
    let mut plan = broken.plan();
    plan.config["experiment"] = experiment;
    let failure = json!(broken.judge(&plan).result.failure);
    plan.config["experiment"]["failure"] = failure;
    let transcript = format_verdict(&edited.judge(&plan));
    transcript.lines().find(|line| !line[1..].starts_with(": ")).unwrap().to_string()
}

#[test]
fn repro_passes_only_if_it_compares_its_field_without_a_new_excuse() {
    let broken = Service::new(&[SELECT, UPDATE], SHOW_COUNT);
    let renamed = statement("SELECT", |data, handler| {
        handler.body = json!({ "exists": *data.row("count") > 0 });
    });
    let busy = statement("LOCK", |data, handler| {
        handler.end_if(std::mem::replace(data.row("lock"), 1) == 1, 500);
    });
    let edits = [
        Service::new(&[INCREMENT], SHOW_COUNT),
        Service::new(&[SELECT, UPDATE], renamed),
        Service::new(&[busy, SELECT, UPDATE, UNLOCK], SHOW_COUNT),
        leaking_lock(),
    ];
    let verdicts = edits.map(|edited| verdict_after_edit(&broken, &edited, twins()));
    expect![[r#"
        passed: compared
        vacuous: `read/count` is no longer compared
        undecided: the failure has given way to an excuse: status 500, only under concurrency
        hang: write+write"#]]
    .assert_eq(&verdicts.join("\n"));
}

#[test]
fn lost_write_that_becomes_a_warning_is_not_fixed() {
    let show = statement("SELECT 1", |data, handler| {
        handler.body = json!({ "count": data.variable("count") });
    });
    let remember = statement("SELECT 1", |data, _| *data.variable("count") += 1);
    let accept = statement("SELECT 1", |_, handler| handler.status = Some(202));
    let [broken, edited] =
        [&[remember][..], &[remember, accept]].map(|own| Service::new(own, show));
    let verdict = verdict_after_edit(&broken, &edited, kill(after_reply()));
    assert!(verdict.starts_with("undecided: the failure has become `partial-effect`"), "{verdict}");
}

#[test]
fn texts_of_one_request_differ() {
    let check = statement("CHECK", |_, handler| {
        handler.end_if(handler.args["buyer"] == handler.args["seller"], 422);
    });
    let text = json!({ "text": "{letters}" });
    let write = json!({ "http": "POST /item", "args": { "buyer": text, "seller": text } });
    let service = Service::new(&[], SHOW_COUNT).with("write", write, &[check, INCREMENT]);
    let survey = || experiment(&["write"], json!("survey"));
    assert!(verdict(&service, survey(), 1).starts_with("passed"));
    assert!(verdict(&service, survey(), 0).starts_with("undecided"));
}
