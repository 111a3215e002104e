//! Transcripts for the faults of workers, and for bursts and idle periods.

use super::revised::verdict;
use super::search::{kind_of, run, start};
use super::services::{INCREMENT, SHOW_COUNT, Service, Statement, statement};
use super::transcript::{after_reply, experiment, format_verdict};
use crate::{History, Selection};
use expect_test::expect;
use serde_json::{Value, json};
use squall_engine::ids::Time;
use squall_engine::units::Span;

pub(super) const ENQUEUE: Statement =
    Statement { text: "INSERT INTO jobs", run: |data, _| *data.row("state") = 1 };
pub(super) const CLAIM: Statement =
    Statement { text: "UPDATE jobs SET running", run: |data, _| *data.row("state") = 2 };
pub(super) const FINISH: Statement =
    Statement { text: "UPDATE jobs SET done", run: |data, _| *data.row("state") = 3 };
pub(super) const SHOW_JOB: Statement = Statement {
    text: "SELECT * FROM jobs",
    run: |data, handler| {
        let state = ["none", "queued", "running", "done", "failed"][*data.row("state") as usize];
        handler.body = json!({ "state": state, "count": data.row("count") });
    },
};

fn fault(at: Value, disruption: Value) -> Value {
    let schedule = json!({ "fault": { "at": at, "cuts": disruption, "repeats": false } });
    let mut experiment = experiment(&["write"], schedule);
    experiment["reads_late"] = true.into();
    experiment["settles"] = true.into();
    experiment
}

fn kill_before_finishing(job: &[Statement], retry: Option<Span>) -> String {
    let at = json!({ "shape": { "shape": "update jobs set done", "index": 0 } });
    let service = Service::new(&[ENQUEUE], SHOW_JOB).with_job(job, retry);
    verdict(&service, fault(at, "kill_before".into()), 1)
}

#[test]
fn job_that_never_continues_is_stuck() {
    expect![[r#"
        stuck: read/state, after write
        because: Request A is `POST /item`. A got status 200. Then `GET /item` has "running" in `/state`. If nothing disturbs A, the result is "done". After the reply, web1 was killed before `UPDATE jobs SET done`. The problem remains 2h later.
    "#]].assert_eq(&kill_before_finishing(&[CLAIM, FINISH], None));
}

#[test]
fn job_that_continues_late_is_a_warning_with_its_time() {
    assert_eq!(kill_before_finishing(&[CLAIM, FINISH], Some(Span::secs(20))), "passed: compared\n");
    expect![[r#"
        slow-recovery: read/state, after write
        because: Request A is `POST /item`. A got status 200. Then `GET /item` has "running" in `/state`. If nothing disturbs A, the result is "done". After the reply, web1 was killed before `UPDATE jobs SET done`. That ends within another 65m.
    "#]].assert_eq(&kill_before_finishing(&[CLAIM, FINISH], Some(Span::secs(3_600))));
}

#[test]
fn job_that_ends_as_failed_is_a_warning() {
    let give_up = statement("UPDATE jobs SET running", |data, handler| {
        let was_running = std::mem::replace(data.row("state"), 2) == 2;
        *data.row("state") += 2 * i64::from(was_running);
        handler.end_if(was_running, 200);
    });
    let verdict = kill_before_finishing(&[give_up, FINISH], Some(Span::secs(5)));
    assert!(verdict.starts_with("partial-effect: read/state"), "{verdict}");
}

#[test]
fn job_that_counts_again_is_applied_twice() {
    expect![[r#"
        applied-twice: read/count, after write
        because: Request A is `POST /item`. A got status 200. Then `GET /item` has 2 in `/count`. If nothing disturbs A, the result is 1. After the reply, web1 was killed before `UPDATE jobs SET done`. Two separate requests would give that result.
    "#]].assert_eq(&kill_before_finishing(&[INCREMENT, FINISH], Some(Span::secs(5))));
}

#[test]
fn second_effect_that_a_second_request_lacks_is_only_a_warning() {
    let count_retries = statement("UPDATE jobs SET attempts", |data, _| {
        *data.row("count") += 5 * i64::from(data.last_kill.is_some() && *data.row("state") == 2);
    });
    let verdict = kill_before_finishing(&[count_retries, CLAIM, FINISH], Some(Span::secs(5)));
    assert!(verdict.starts_with("partial-effect: read/count"), "{verdict}");
}

/// A request that is interrupted leaves its lock, which expires after `SECONDS`.
fn interrupt_locked_write<const SECONDS: u64>() -> String {
    let lock = statement("LOCK", |data, handler| {
        let now = data.now.as_nanos() as i64;
        handler.end_if(now < *data.row("expiry"), 409);
        if handler.status.is_none() {
            *data.row("expiry") = now + Span::secs(SECONDS).as_nanos() as i64;
        }
    });
    let unlock = statement("UNLOCK", |data, _| *data.row("expiry") = 0);
    let service = Service::new(&[lock, INCREMENT, unlock], SHOW_COUNT);
    verdict(&service, fault(json!({ "call": 1 }), "reset_before".into()), 1)
}

#[test]
fn later_request_must_succeed_again() {
    assert_eq!(interrupt_locked_write::<20>(), "passed: compared\n");
    expect![[r#"
        slow-recovery: write
        because: Request A is `POST /item`. A got status 500, and later `POST /item` gets status 409. web1 lost its connection before `INCREMENT count` arrived. It succeeds in the sequential runs. That ends within another 5m.
        still-fails: write
        because: Request A is `POST /item`. A got status 500, and later `POST /item` gets status 409. web1 lost its connection before `INCREMENT count` arrived. It succeeds in the sequential runs. The problem remains 2h later.
    "#]]
        .assert_eq(&(interrupt_locked_write::<300>() + &interrupt_locked_write::<86_400>()));
}

/// Returns the verdict of the first experiment of a kind that a search plans.
fn judge_planned(service: &Service, kind: &str) -> String {
    let mut search = start(service, Selection::default(), History::default());
    let mut tried = run(&mut search, service, 1, usize::MAX);
    tried.retain(|experiment| kind_of(experiment) == kind);

    format_verdict(&service.judge(&tried[0].to_plan(&service.plan())))
}

/// A write takes one of ten connections, and gets 500 without one. It then leaks if `LEAKS` is set.
pub(super) fn pooled<const LEAKS: bool>() -> Service {
    let acquire = statement("ACQUIRE", |data, handler| {
        handler.end_if(*data.row("pool") >= 10, 500);
        *data.row("pool") += i64::from(LEAKS || handler.status.is_none());
    });
    let release = statement("RELEASE", |data, _| *data.row("pool") -= 1);
    Service::new(&[acquire, INCREMENT, release], SHOW_COUNT)
}

#[test]
fn burst_warns_of_its_own_errors_and_fails_if_they_last() {
    let verdicts = [pooled::<false>(), pooled::<true>()].map(|own| judge_planned(&own, "bursts"));
    expect![[r#"
        concurrent-error: write
        because: 32 requests were sent at once, and 22 such as `POST /item` got status 500. No sequential run has this error.
        still-fails: write
        because: 32 requests were sent at once, and later `POST /item` gets status 500. It succeeds in the sequential runs. The problem remains 2h later.
    "#]].assert_eq(&verdicts.concat());
}

#[test]
fn burst_allows_the_errors_of_sequential_runs_and_rate_limits() {
    let quota = statement("CHECK", |data, handler| handler.end_if(*data.row("count") >= 10, 500));
    let limit = statement("CHECK", |data, handler| {
        handler.end_if(std::mem::replace(data.row("lock"), 1) == 1, 429);
    });
    let unlock = statement("UNLOCK", |data, _| *data.row("lock") = 0);
    for write in [&[INCREMENT, quota][..], &[limit, INCREMENT, unlock]] {
        let verdict = judge_planned(&Service::new(write, SHOW_COUNT), "bursts");
        assert_eq!(verdict, "passed: not compared\n");
    }
}

fn expiring<const STATUS: u16>() -> Service {
    let call = statement("CALL", |data, handler| {
        handler.end_if(data.now > Time::ZERO + Span::secs(3_600), STATUS);
    });
    Service::new(&[call, INCREMENT], SHOW_COUNT)
}

#[test]
fn request_must_not_get_a_server_error_after_an_idle_period() {
    expect![[r#"
        still-fails: write
        because: The service was idle for 2h, and later `POST /item` gets status 502. It succeeds in the sequential runs. The problem remains 2h later.
    "#]].assert_eq(&judge_planned(&expiring::<502>(), "idle_periods"));
    assert_eq!(judge_planned(&expiring::<401>(), "idle_periods"), "passed: not compared\n");
}

/// Returns the verdict of a kill after the reply, which gives `count` the value `AFTER`.
fn kill_after_reply<const AFTER: i64>(read: &str) -> String {
    let show = statement("SELECT", |data, handler| {
        let count = if data.last_kill.is_some() && *data.variable("is_written") == 0 {
            AFTER
        } else {
            *data.row("count")
        };
        handler.body = if count == 0 { json!({}) } else { json!({ "count": count }) };
    });
    let write = statement("UPDATE", |data, _| {
        (*data.row("count"), *data.variable("is_written")) = (1, 1);
    });
    let service = Service::new(&[write], show).with("read", json!({ "http": read }), &[show]);
    let mut experiment = fault(after_reply(), false.into());
    experiment["settles"] = false.into();
    verdict(&service, experiment, 1)
}

#[test]
fn corrupt_resource_is_lost_but_a_missing_side_effect_is_not_stuck() {
    let corrupt = kill_after_reply::<-1>("GET /item");
    assert!(corrupt.starts_with("write-lost: read/count"), "{corrupt}");
    let missing = kill_after_reply::<0>("GET /other");
    assert!(missing.starts_with("partial-effect: read/count"), "{missing}");
}
