//! Tests of metrics derived from counters, such as rates and ratios of client operations. Also
//! tests bounds on these metrics.

use crate::support::{SingleRegister, plan};
use squall_engine::run::{Ending, Outcome, run_plan};

/// Runs a workload of 100 operations per second that surges to 300 from 2 s to 3 s. The node is
/// paused from 3.5 s to 5 s.
fn run_with_measures(measures: &str) -> Outcome {
    let text = format!(
        r#"
        [scenario]
        duration = "10s"
        calm = "0s"
        [cluster]
        nodes = 1
        clients = 2
        [network]
        latency = "2ms"
        [workload]
        arrivals = {{ even = "100/s" }}
        timeout = "100ms"
        retry = {{ attempts = 2, backoff = "10ms..20ms" }}
        [[workload.phases]]
        name = "surge"
        at = "2s"
        for = "1s"
        arrivals = {{ even = "300/s" }}
        [[faults]]
        name = "stall"
        at = "3500ms"
        for = "1500ms"
        nodes = "n1"
        pause = {{}}
        [measures]
        {measures}
        "#
    );
    let (plan, config) = plan::<SingleRegister>(&text, 1);
    run_plan::<SingleRegister>(&plan, config)
}

fn violation_message(measures: &str) -> String {
    match run_with_measures(measures).ending {
        Ending::Violated(violation) => violation.sentence,
        other => panic!("{measures}: {other:?}"),
    }
}

fn assert_bounds_hold(measures: &str) {
    let outcome = run_with_measures(measures);
    assert_eq!((outcome.ending, outcome.unsampled), (Ending::Passed, Vec::new()), "{measures}");
}

#[test]
fn rate_bound_applies_to_whole_run_or_given_window() {
    // The node serves 100 operations per second for 8.5 of the 10 seconds, plus 200 extra
    // operations during the surge.
    let whole = violation_message(r#"goodput = { min = "106/s" }"#);
    assert!(whole.starts_with("goodput is 104.6/s; it must be at least 106/s,"), "{whole}");
    assert_bounds_hold(r#"goodput = { min = "104/s", max = "106/s" }"#);
    let after = violation_message(r#"goodput = { min = "80/s", after = "surge" }"#);
    let start = "goodput from 3 s on is 78.1/s; it must be at least 80/s, and was below that from";
    assert!(after.starts_with(start) && after.ends_with(" 3.4 s to 5.2 s"), "{after}");
    assert_bounds_hold(
        r#"goodput = { min = "99/s", max = "101/s", after = "stall", within = "1s" }"#,
    );
    assert_bounds_hold(r#"throughput = { max = "120/s" }"#);
}

#[test]
fn late_responses_count_as_throughput_but_not_goodput() {
    let outcome = run_with_measures("");
    let stats = &outcome.stats;
    assert!(stats.ok > stats.good, "{} ok, {} good", stats.ok, stats.good);
    assert_eq!(stats.called, stats.operations());
    assert!(stats.retries > 100, "{} retries", stats.retries);
    let message = violation_message(r#"retry-ratio = { max = "10%" }"#);
    assert!(message.starts_with("retry-ratio is 1"), "{message}");
    assert_bounds_hold(r#"retry-ratio = { max = "10%", after = "stall", within = "1s" }"#);
}

#[test]
fn rate_with_empty_window_is_reported_as_unsampled() {
    let outcome = run_with_measures(r#"goodput = { min = "1/s", after = "stall", within = "1m" }"#);
    assert_eq!((outcome.ending, outcome.unsampled), (Ending::Passed, vec!["goodput".to_string()]));
}

#[test]
fn rate_is_unsampled_in_window_without_requests() {
    let idle = |measures: &str| {
        let text = format!(
            "[workload]\noperations = 4\n[cluster]\nnodes = 1\nclients = 2\n[[faults]]\n\
             name = \"late\"\nat = \"9s\"\nfor = \"1s\"\nnodes = \"n1\"\npause = {{}}\n\
             [measures]\n{measures}"
        );
        let (plan, config) = plan::<SingleRegister>(&text, 1);
        run_plan::<SingleRegister>(&plan, config)
    };
    let outcome = idle(r#"goodput = { min = "1/s", after = "late" }"#);
    assert_eq!((outcome.ending, outcome.unsampled), (Ending::Passed, vec!["goodput".to_string()]));
    let outcome = idle(r#"goodput = { min = "1/s" }"#);
    assert!(matches!(outcome.ending, Ending::Violated(_)), "{:?}", outcome.ending);
}

#[test]
fn messages_are_counted_per_node_per_second() {
    // The only node sends one response per operation.
    let message = violation_message("messages-per-node-per-second = { max = 50 }");
    assert!(message.starts_with("messages-per-node-per-second is 1"), "{message}");
    assert_bounds_hold("messages-per-node-per-second = { min = 90, max = 140 }");
}

#[test]
fn phase_and_window_statistics_sum_to_run_totals() {
    let stats = run_with_measures("").stats;
    let names: Vec<&str> = stats.phases.iter().map(|phase| phase.name.as_str()).collect();
    assert_eq!(names, ["before surge", "surge", "after surge"]);
    let sum = |field: fn(&squall_engine::sim::Totals) -> u64| -> u64 {
        stats.phases.iter().map(|phase| field(&phase.sums)).sum()
    };
    assert_eq!(sum(|totals| totals.ok), stats.ok);
    assert_eq!(sum(|totals| totals.called), stats.called);
    let latencies: u64 = stats.phases.iter().map(|phase| phase.latency.count()).sum();
    assert_eq!(latencies, stats.ok);
    let over_time = &stats.over_time;
    assert_eq!(over_time.called.len(), 100);
    assert_eq!(over_time.called.iter().sum::<u64>(), stats.called);
    assert_eq!(over_time.good.iter().sum::<u64>(), stats.good);
    assert_eq!(over_time.retries.iter().sum::<u64>(), stats.retries);
    assert_eq!(over_time.latency.iter().map(|[count, ..]| count).sum::<u64>(), stats.ok);
    // Each 100 ms window has 30 invocations during the surge and 10 otherwise.
    assert_eq!((over_time.called[10], over_time.called[25]), (10, 30));
}
