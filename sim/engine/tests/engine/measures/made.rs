//! Tests of measures derived from counters, such as rates and ratios of client operations, and of
//! bounds on them.

use crate::support::{One, plan};
use squall_engine::run::{Ending, Outcome, run_plan};

/// Runs a workload of 100 operations per second that surges to 300 from 2 s to 3 s. The node is
/// paused from 3.5 s to 5 s.
fn ran(measures: &str) -> Outcome {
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
    let (plan, config) = plan::<One>(&text, 1);
    run_plan::<One>(&plan, config)
}

fn broken(measures: &str) -> String {
    match ran(measures).ending {
        Ending::Violated(violation) => violation.sentence,
        other => panic!("{measures}: {other:?}"),
    }
}

fn kept(measures: &str) {
    let outcome = ran(measures);
    assert_eq!((outcome.ending, outcome.unsampled), (Ending::Passed, Vec::new()), "{measures}");
}

#[test]
fn a_rate_is_judged_over_the_whole_run_or_from_some_time_after_a_phase_or_fault() {
    // The node serves 100 operations per second for 8.5 of the 10 seconds, plus 200 extra
    // operations during the surge.
    let whole = broken(r#"goodput = { min = "106/s" }"#);
    assert_eq!(whole, "goodput is 104.6/s; it must be at least 106/s");
    kept(r#"goodput = { min = "104/s", max = "106/s" }"#);
    let after = broken(r#"goodput = { min = "80/s", after = "surge" }"#);
    assert_eq!(after, "goodput from 3s on is 78.1/s; it must be at least 80/s");
    kept(r#"goodput = { min = "99/s", max = "101/s", after = "stall", within = "1s" }"#);
    kept(r#"throughput = { max = "120/s" }"#);
}

#[test]
fn what_is_answered_late_is_throughput_but_not_goodput() {
    let outcome = ran("");
    let stats = &outcome.stats;
    assert!(stats.ok > stats.good, "{} ok, {} good", stats.ok, stats.good);
    assert_eq!(stats.called, stats.operations());
    assert!(stats.retries > 100, "{} retries", stats.retries);
    let sentence = broken(r#"retry-ratio = { max = "10%" }"#);
    assert!(sentence.starts_with("retry-ratio is 1"), "{sentence}");
    kept(r#"retry-ratio = { max = "10%", after = "stall", within = "1s" }"#);
}

#[test]
fn a_rate_of_a_time_that_never_comes_is_told_and_not_judged() {
    let outcome = ran(r#"goodput = { min = "1/s", after = "stall", within = "1m" }"#);
    assert_eq!((outcome.ending, outcome.unsampled), (Ending::Passed, vec!["goodput".to_string()]));
}

#[test]
fn a_rate_of_operations_is_not_judged_if_nobody_asks() {
    let idle = |measures: &str| {
        let text = format!(
            "[workload]\noperations = 4\n[cluster]\nnodes = 1\nclients = 2\n[[faults]]\n\
             name = \"late\"\nat = \"9s\"\nfor = \"1s\"\nnodes = \"n1\"\npause = {{}}\n\
             [measures]\n{measures}"
        );
        let (plan, config) = plan::<One>(&text, 1);
        run_plan::<One>(&plan, config)
    };
    let outcome = idle(r#"goodput = { min = "1/s", after = "late" }"#);
    assert_eq!((outcome.ending, outcome.unsampled), (Ending::Passed, vec!["goodput".to_string()]));
    let outcome = idle(r#"goodput = { min = "1/s" }"#);
    assert!(matches!(outcome.ending, Ending::Violated(_)), "{:?}", outcome.ending);
}

#[test]
fn messages_are_counted_by_node_and_second() {
    // The only node sends one response per operation.
    let sentence = broken("messages-per-node-per-second = { max = 50 }");
    assert!(sentence.starts_with("messages-per-node-per-second is 1"), "{sentence}");
    kept("messages-per-node-per-second = { min = 90, max = 140 }");
}

#[test]
fn phases_and_windows_add_up_to_the_run() {
    let stats = ran("").stats;
    let names: Vec<&str> = stats.phases.iter().map(|phase| phase.name.as_str()).collect();
    assert_eq!(names, ["before surge", "surge", "after surge"]);
    let sum = |of: fn(&squall_engine::sim::Sums) -> u64| -> u64 {
        stats.phases.iter().map(|phase| of(&phase.sums)).sum()
    };
    assert_eq!(sum(|sums| sums.ok), stats.ok);
    assert_eq!(sum(|sums| sums.called), stats.called);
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
