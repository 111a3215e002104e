//! Transcripts for half transactions, lost amounts and stale caches.

use super::revised::verdict;
use super::search::{kind_of, run, run_first_pass, start};
use super::services::{Data, Service, Statement, statement};
use super::transcript::{experiment, format_verdict, kill};
use crate::{Experiment, History, Selection};
use expect_test::expect;
use serde_json::{Value, json};
use squall_engine::units::Span;

const DEBIT: Statement = Statement { text: "DEBIT", run: |data, _| *data.row("left") -= 10 };
const CREDIT: Statement = Statement { text: "CREDIT", run: |data, _| *data.row("right") += 10 };

fn has_passed_since_kill(data: &Data, seconds: u64) -> bool {
    data.last_kill.is_some_and(|kill| data.now.since(kill) > Span::secs(seconds))
}

/// Shows the balances. A debit without a credit is refunded `REFUND` seconds after a kill.
fn show_balances<const REFUND: u64>() -> Statement {
    statement("SELECT balances", |data, handler| {
        if has_passed_since_kill(data, REFUND) {
            *data.row("left") = -*data.row("right");
        }
        handler.body = json!({ "left": 100 + *data.row("left"), "right": data.row("right") });
    })
}

fn fault(at: Value, disruption: &str) -> Value {
    experiment(&["write"], json!({ "fault": { "at": at, "cuts": disruption, "repeats": false } }))
}

fn kill_before_second_call(service: &Service) -> String {
    verdict(service, fault(json!({ "call": 1 }), "kill_before"), 2)
}

#[test]
fn lost_amount_is_a_violation_unless_it_returns() {
    let judge = |read| kill_before_second_call(&Service::new(&[DEBIT, CREDIT], read));
    let verdicts = [show_balances::<86_400>(), show_balances::<38>(), show_balances::<400>()];
    expect![[r#"
        wrong-sum: read/left, after write
        because: Request A is `POST /item`. A got status 500. Then `GET /item` has 90 in `/left`. Without the request, the result is 100. web1 was killed before `CREDIT`. The effect of A is present in `read/left`; absent in `read/right`. A moves 10 from `read/left` to `read/right`, but an amount of 10 has been lost. The problem remains 2h later.
        slow-recovery: read/left, after write
        because: Request A is `POST /item`. A got status 500. Then `GET /item` has 90 in `/left`. Without the request, the result is 100. web1 was killed before `CREDIT`. That ends within another 15s.
        slow-recovery: read/left, after write
        because: Request A is `POST /item`. A got status 500. Then `GET /item` has 90 in `/left`. Without the request, the result is 100. web1 was killed before `CREDIT`. The effect of A is present in `read/left`; absent in `read/right`. A moves 10 from `read/left` to `read/right`, but an amount of 10 has been lost. That ends within another 10m.
    "#]].assert_eq(&verdicts.map(judge).concat());
}

#[test]
fn calls_after_a_fault_are_aligned_with_those_without_it() {
    let mut service = Service::new(&[DEBIT, CREDIT], show_balances::<86_400>());
    service.has_sql = true;
    let mut plan = service.plan();
    plan.config["experiment"] = fault(json!({ "call": 1 }), "kill_before");
    plan.config["experiment"]["revision"] = 2.into();
    let format_row = |row: &squall_engine::sim::CallRow| {
        format!("{} {}\n", row.only_in.map_or("=", |side| ["+", "-"][side]), row.text)
    };
    let rows = service.judge(&plan).comparison.calls;
    expect![[r#"
        = arrives at web1
        = DEBIT
        + CREDIT
        - CREDIT
        = status 500
    "#]]
    .assert_eq(&String::from_iter(rows.iter().map(format_row)));
}

#[test]
fn repro_of_the_warning_keeps_its_code() {
    let mut repro = fault(json!({ "call": 1 }), "kill_before");
    repro["failure"] = json!({ "reason": "partial-effect" });
    let result = verdict(&Service::new(&[DEBIT, CREDIT], show_balances::<86_400>()), repro, 1);
    assert!(result.starts_with("partial-effect: read/") && result.contains("lost"), "{result}");
}

#[test]
fn number_that_a_restart_resets_has_no_sum() {
    let count = statement("COUNT", |data, _| *data.variable("sent") += 10);
    let show = statement("SELECT", |data, handler| {
        handler.body = json!({ "left": *data.row("left"), "sent": data.variable("sent") });
    });
    let result = kill_before_second_call(&Service::new(&[DEBIT, count], show));
    assert!(result.starts_with("partial-effect"), "{result}");
}

const UPDATE: Statement = Statement { text: "UPDATE", run: |data, _| *data.row("price") += 5 };
const INVALIDATE: Statement = Statement { text: "DEL", run: |data, _| *data.row("expiry") = 0 };

/// Returns a service whose read keeps the price in a cache for `TTL` seconds.
fn cached<const TTL: u64>(write: &[Statement]) -> Service {
    let get = statement("GET", |data, handler| {
        handler.body = json!({ "price": data.row("entry") });
        handler.end_if((data.now.as_nanos() as i64) < *data.row("expiry"), 200);
    });
    let fill = statement("SELECT", |data, handler| {
        *data.row("entry") = *data.row("price");
        *data.row("expiry") = (data.now + Span::secs(TTL)).as_nanos() as i64;
        handler.body = json!({ "price": data.row("entry") });
    });
    let mut service =
        Service::new(write, get).with("read", json!({ "http": "GET /item" }), &[get, fill]);
    service.has_sql = true;
    service
}

fn warm(mut experiment: Value) -> Value {
    experiment["warming"] = json!(["read"]);
    experiment
}

#[test]
fn lost_invalidation_fails_only_with_a_warm_cache() {
    let before_invalidation = fault(json!({ "call": 1 }), "kill_before");
    let lasting = cached::<86_400>(&[UPDATE, INVALIDATE]);
    assert_eq!(verdict(&lasting, before_invalidation.clone(), 2), "passed: compared\n");
    let verdicts = [lasting, cached::<200>(&[UPDATE, INVALIDATE])]
        .map(|service| verdict(&service, warm(before_invalidation.clone()), 2));
    expect![[r#"
        stale-cache: read/price, after write
        because: Request A is `POST /item`. A got status 500. Then `GET /item` has 0 in `/price` (the old value). If nothing disturbs A, the result is 5. web1 was killed before `DEL`. That value is from a cache: the read has the new one if it is not also sent before A. The problem remains 2h later.
        stale-read: read/price, after write
        because: Request A is `POST /item`. A got status 500. Then `GET /item` has 0 in `/price` (the old value). If nothing disturbs A, the result is 5. web1 was killed before `DEL`. That value is from a cache: the read has the new one if it is not also sent before A. That ends within another 5m.
    "#]].assert_eq(&verdicts.concat());
}

#[test]
fn old_value_of_a_write_that_had_no_effect_is_not_stale() {
    let service = cached::<86_400>(&[INVALIDATE, UPDATE]);
    for experiment in [fault(json!({ "call": 0 }), "kill_before"), kill(json!({ "call": 0 }))] {
        assert_eq!(verdict(&service, warm(experiment), 2), "passed: compared\n");
    }
}

fn run_all(service: &Service) -> Vec<Experiment> {
    run(&mut start(service, Selection::default(), History::default()), service, 1, usize::MAX)
}

#[test]
fn faults_are_warmed_if_a_cache_responds_and_at_once_with_a_third_node() {
    let has_warm_fault = |tried: &[Experiment]| {
        tried
            .iter()
            .any(|experiment| kind_of(experiment) == "faults" && experiment.warming == ["read"])
    };
    assert!(!has_warm_fault(&run_all(&Service::new(&[DEBIT, CREDIT], show_balances::<86_400>()))));
    let mut service = cached::<86_400>(&[UPDATE, INVALIDATE]);
    assert!(has_warm_fault(&run_all(&service)));
    let in_first_pass = [1, 3].map(|replicas| {
        service.replicas = replicas;
        let (_, tried) = run_first_pass(&service);
        has_warm_fault(&tried)
    });
    assert_eq!(in_first_pass, [false, true]);
}

#[test]
fn read_that_is_stale_without_a_fault_warns_with_its_time() {
    let service = cached::<100>(&[UPDATE]);
    let tried = run_all(&service);
    let survey = tried.iter().find(|experiment| !experiment.warming.is_empty()).unwrap();
    let verdict = format_verdict(&service.judge(&survey.to_plan(&service.plan())));
    expect![[r#"
        A: arrives at web1
        A: to db1: UPDATE
        A: status 200
        stale-read: read/price, after write
        because: Request A is `POST /item`. A read is stale without any fault. A got status 200, but then `GET /item` has 0 in `/price`, where it should have 5. That value is from a cache: the read has the new one if it is not also sent before A. That ends within another 2m.
    "#]].assert_eq(&verdict);
}

#[test]
fn read_at_the_end_of_a_setup_does_not_hide_that_it_is_stale() {
    let mut service = cached::<100>(&[UPDATE]);
    service.config["operations"]["write"]["setup"] = json!(["read"]);
    let tried = run_all(&service);
    let survey = tried.iter().find(|experiment| !experiment.warming.is_empty()).unwrap();
    let verdict = format_verdict(&service.judge(&survey.to_plan(&service.plan())));
    assert!(verdict.contains("stale without any fault"), "{verdict}");
}
