//! Tests of metrics and their bounds.

mod crossing;
mod custom;
mod derived;
mod validation;

use crate::support::{SingleRegister, plan};
use squall_engine::run::{Ending, run_plan};

fn run_with_measures(measures: &str) -> (Ending, Vec<String>) {
    let text = format!(
        r#"
        [scenario]
        duration = "4s"
        calm = "1s"
        [cluster]
        nodes = 2
        clients = 1
        [network]
        latency = "2ms"
        [[faults]]
        name = "stall"
        at = "1s"
        for = "500ms"
        nodes = "n1"
        pause = {{}}
        [measures]
        {measures}
        "#
    );
    let (plan, config) = plan::<SingleRegister>(&text, 1);
    let outcome = run_plan::<SingleRegister>(&plan, config);
    (outcome.ending, outcome.unsampled)
}

#[test]
fn bound_can_exclude_samples_before_fault_ends() {
    let (whole, _) = run_with_measures(r#"latency = { max = "100ms" }"#);
    let Ending::Violated(violation) = whole else { panic!("{whole:?}") };
    assert_eq!(violation.signature(), "latency/out-of-bounds");
    assert_eq!(
        violation.sentence,
        "the greatest latency is 501 ms; it must be at most 100 ms, and first went above \
         that at 1.5 s"
    );
    let (after, unsampled) =
        run_with_measures(r#"latency = { max = "100ms", after = "stall", within = "100ms" }"#);
    assert_eq!((after, unsampled.len()), (Ending::Passed, 0));
}

#[test]
fn bound_without_samples_is_reported_as_unsampled() {
    let (ending, unsampled) =
        run_with_measures(r#"latency = { p99 = "1ms", after = "stall", within = "1m" }"#);
    assert_eq!((ending, unsampled), (Ending::Passed, vec!["latency".to_string()]));
}

#[test]
fn report_only_metric_never_fails_run() {
    let (ending, _) = run_with_measures(r#"latency = { report = true }"#);
    assert_eq!(ending, Ending::Passed);
}
