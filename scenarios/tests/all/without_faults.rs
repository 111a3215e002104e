//! Checks that the anomalies of the shipped Rust scenarios disappear without their faults.
//!
//! `SQUALL_RUNS` replaces the number of seeds. `.ci/long servers` checks the real servers.

use serde_json::Value;
use squall::engine::scenario::Document;
use squall_scenarios::catalogue;
use std::process::Command;

/// The scenarios that still violate a property when their faults are removed.
const NEEDS_NO_FAULT: [&str; 2] = ["etcd/serializable-reads", "raft/bugs/commit-index-regress"];

/// Per-scenario overrides that remove network faults, or set a bound that suits a fault-free run.
const SETTINGS: [(&str, &str); 4] = [
    ("balancing/bugs/errors-look-healthy", "measures.error-ratio={max='25%'}"),
    ("balancing/bugs/no-slow-start", "measures.latency={p99='400ms'}"),
    ("eureka/killed-instances", "measures={failed-calls={max=0}}"),
    ("raft/bugs/count-stale-votes", "network={}"),
];

/// The anomalies that show as a milestone instead of a violation.
const MILESTONES: [(&str, &str); 6] = [
    ("balancing/dead-backend", "deadline-passed"),
    ("balancing/stalled-backend", "deadline-passed"),
    ("etcd/require-leader", "watch-cancelled"),
    ("redis/full-disk", "disk-refused"),
    ("redis/lost-writes", "write-lost"),
    ("redis/second-failover", "failover"),
];

/// Returns the summary of the runs.
fn run_without_faults(name: &str) -> Value {
    #[expect(clippy::disallowed_methods, reason = "configures the tests, not a run")]
    let seeds = std::env::var("SQUALL_RUNS").unwrap_or("2".to_string());
    let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
    command.args(["run", name, "--json", "--seeds", &seeds, "--set=faults=[]", "--set=chaos={}"]);
    for (_, setting) in SETTINGS.iter().filter(|(other, _)| *other == name) {
        command.args(["--set", setting]);
    }
    let output = command.output().expect("squall starts");
    let stdout = String::from_utf8_lossy(&output.stdout);
    let summary: Value =
        serde_json::from_str(stdout.lines().last().unwrap_or_default()).unwrap_or_default();
    assert_eq!(summary["kind"], "summary", "{name}: {}", String::from_utf8_lossy(&output.stderr));
    summary
}

#[test]
fn expected_violations_need_their_faults() {
    let mut still_failing = Vec::new();
    for (name, text) in catalogue().scenarios() {
        let document = Document::parse(name, text).expect("shipped scenarios are valid");
        let has_faults = document.has_key(&["faults"]) || document.has_key(&["chaos"]);
        if has_faults && document.has_key(&["scenario", "expect"]) {
            let summary = run_without_faults(name);
            if summary["passed"] != summary["seeds"] {
                still_failing.push(name);
            }
        }
    }
    assert_eq!(still_failing, NEEDS_NO_FAULT);
}

#[test]
fn milestones_of_anomalies_need_their_faults() {
    for (name, milestone) in MILESTONES {
        assert_eq!(run_without_faults(name)["reached"][milestone], 0, "{name}: {milestone}");
    }
}

/// Self-preservation can begin without a fault, so this test checks the failed calls instead.
#[test]
fn eureka_calls_fail_only_if_instances_are_killed() {
    let summary = run_without_faults("eureka/killed-instances");
    assert_eq!(summary["passed"], summary["seeds"], "{summary}");
}
