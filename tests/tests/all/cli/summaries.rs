//! Tests that summaries claim only what happened, and that hints lead to commands that work.

use super::harness::{TempDir, run_cli, run_squall};
use serde_json::Value;

/// A run whose bound is a percentile that is measured after its only fault.
const UNSHRINKABLE: &str = "balancing/bugs/no-slow-start";

#[test]
fn run_that_is_no_smaller_is_not_called_shrunk() {
    let (dir, shipped) = (TempDir::new("unshrinkable"), squall_scenarios::catalogue());
    let out = dir.path().display();
    let shrink = format!("shrink {UNSHRINKABLE} --seed 1 --out {out}/a.json");
    let sweep = format!("sweep {UNSHRINKABLE} --seeds 1..=1 --out {out}/sweep");
    for (command, verdict) in [(&shrink, "UNCHANGED latency/"), (&sweep, "seed 1, not shrunk: ")] {
        let text = run_cli(&shipped, command).out;
        for want in [verdict, "`latency` depends on the load", "invalid without the fault `down`"] {
            assert!(text.contains(want), "{want}: {text}");
        }
        assert!(!text.contains("SHRUNK") && !text.contains("shrunk from"), "{text}");
    }
}

#[test]
fn minimal_repro_says_that_its_operations_are_needed() {
    let dir = TempDir::new("minimal");
    let path = dir.path().join("small.json").display().to_string();
    let first = run_squall(&format!("shrink office/bugs/stale --seed 4 --out {path}")).out;
    assert!(first.contains("SHRUNK") && !first.contains("  faults "), "{first}");
    let second = run_squall(&format!("shrink {path} --out {path} --json")).out;
    let second: Value = serde_json::from_str(&second).expect("a single JSON object");
    assert_eq!(second["smaller"], second["before"] != second["after"], "{second}");
    assert_eq!(second["obstacles"][0]["kind"], "operations_needed", "{second}");
}

#[test]
fn list_accepts_protocol_prefix_part_and_pattern() {
    let names = |argument: &str| -> Vec<String> {
        let output = run_squall(&format!("list {argument}"));
        output.out.lines().filter_map(|line| line.split(' ').next()).map(String::from).collect()
    };
    for argument in ["office", "office/", "off", "office*", "office/**"] {
        assert_eq!(names(argument), names(""), "{argument}");
    }
    for argument in ["office/bugs", "bugs/", "bugs", "office/b"] {
        assert_eq!(names(argument), ["office/bugs/none", "office/bugs/stale"], "{argument}");
    }
    let note = "2 more in subdirectories: `squall list 'office/**'` lists all\n";
    assert_eq!(run_squall("list office/*").err, note);
    assert_eq!(run_squall("list nothing").exit, 2);
    let redis = run_cli(&squall_scenarios::catalogue(), "list redis").out;
    assert!(redis.contains("redis/bugs/") && !redis.contains("redis-cluster/"), "{redis}");
}

#[test]
fn sweep_suggests_only_commands_that_work() {
    let dir = TempDir::new("sweep-hints");
    for scenario in ["office/undecided", "office/endless", "office/bugs/stale"] {
        let out = dir.path().join(scenario).display().to_string();
        let text = run_squall(&format!("sweep {scenario} --seeds 2 --out {out}")).out;
        for (_, command) in text.lines().filter_map(|line| line.split_once(" squall ")) {
            let headless = if command.starts_with("replay") { "--headless" } else { "" };
            let output = run_squall(&format!("{command} {headless}"));
            assert_ne!(output.exit, 2, "{command}: {}", output.err);
        }
    }
}

#[test]
fn what_if_on_passing_run_mentions_no_earlier_violation() {
    let screen = run_squall("replay office/quiet --seed 4 --headless --keys Br").out;
    assert!(screen.contains("still no violation"), "{screen}");
}

#[test]
fn phase_table_omits_latencies_if_no_operation_completes() {
    let run = "run balancing/bugs/retry-storm --seed 0 --set network.loss=100%";
    let text = run_cli(&squall_scenarios::catalogue(), run).out;
    let header = text.lines().find(|line| line.starts_with("  phases")).expect("a phase table");
    assert!(header.contains("goodput") && !header.contains("p50"), "{text}");
}
