//! Tests that a panic anywhere in protocol code is reported as a violation at the right event.

use crate::script::{plan, run, run_plan};
use squall_engine::run::Ending;

#[track_caller]
fn assert_script_panics(script: &str, event: u64, message: &str) {
    assert_panic_violation(run(script).outcome.ending, event, message);
}

#[track_caller]
fn assert_panic_violation(ending: Ending, event: u64, message: &str) {
    let Ending::Violated(violation) = ending else {
        panic!("expected a violation, found {ending:?}")
    };
    assert_eq!(violation.signature(), "panic/panicked");
    assert_eq!((violation.event.0, violation.sentence.as_str()), (event, message));
}

#[test]
fn handler_panic_reports_node_and_event() {
    let message = "a handler of n2 panicked: as the script says";
    assert_script_panics("n2 start: panic", 2, message);
    assert_script_panics("n1 start: send n2 a\nn2 a: panic", 4, message);
    assert_script_panics("n2 start: set t 5ms\nn2 timer t: work 1ms; panic", 4, message);
    assert_script_panics("n2 start: begin\nn2 synced: panic", 4, message);
}

#[test]
fn monitor_panic_is_reported_at_observed_event() {
    let message = "a monitor or model panicked: scripted monitor panic";
    assert_script_panics("n1 start: work 1ms; mark burst", 4, message);
}

fn run_single_write(value: u64, script: &str) -> Ending {
    let mut plan = plan(&format!("set cluster.clients=1\n{script}"), 1);
    plan.operations = Some(vec![vec![squall_engine::plan::PlannedOperation {
        at: None,
        not_before: None,
        operation: serde_json::json!({ "write": value }),
    }]]);
    plan.checks.consistency = None;
    run_plan(plan).outcome.ending
}

#[test]
fn client_callback_panic_reports_client_name() {
    let message = "the protocol's side of c1 panicked: scripted panic in ask";
    assert_panic_violation(run_single_write(666, ""), 4, message);
    let message = "the protocol's side of c1 panicked: scripted panic in answer";
    assert_panic_violation(run_single_write(1, "n1 ask: send c1 panic"), 6, message);
}

#[test]
fn model_panic_is_a_violation() {
    let ending = run_single_write(667, "n1 ask: reply");
    assert_panic_violation(ending, 6, "a monitor or model panicked: scripted model panic");
}
