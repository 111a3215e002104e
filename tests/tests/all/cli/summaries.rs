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

#[test]
fn passing_sweep_mentions_repros_of_an_earlier_sweep() {
    let dir = TempDir::new("earlier-repros");
    let sweep =
        |name| run_squall(&format!("sweep {name} --seeds 5 --out {}", dir.path().display()));
    assert_eq!(sweep("office/bugs/stale").err, "");
    let (files, passing) = (dir.file_names(), sweep("office/quiet"));
    let notice = "still holds 1 repro from an earlier sweep: ";
    assert!(passing.err.contains(notice), "{}", passing.err);
    assert_eq!((passing.exit, dir.file_names()), (0, files));
}

#[test]
fn reseeded_repro_names_its_original_seed() {
    let dir = TempDir::new("original-seed");
    let path = dir.path().join("small.json").display().to_string();
    run_squall(&format!("shrink office/bugs/stale --seed 4 --out {path}"));
    for command in ["run", "explain"] {
        let text = run_squall(&format!("{command} {path}")).out;
        assert!(text.starts_with("seed 5 (shrunk from seed 4) · "), "{text}");
    }
    let screen = run_squall(&format!("replay {path} --headless")).out;
    assert!(screen.contains("seed 5 (shrunk from seed 4)"), "{screen}");
}

#[test]
fn mark_in_a_trigger_suggests_event() {
    let dir = TempDir::new("trigger-mark");
    let scenario = run_squall("describe office/quiet --toml").out;
    let fault = "[[faults]]\nwhen = { mark = \"elected\" }\ncrash = {}\n";
    let path = dir.write_file("mark.toml", format!("{scenario}\n{fault}"));
    let output = run_squall(&format!("run {path}"));
    assert!(output.err.contains("did you mean `event`?"), "{}", output.err);
    assert_eq!(output.exit, 2);
}

/// A repro that shrinking cannot reduce, although its failure does not need one of its deliveries.
const SPLIT_DECISION: &str = "../scenarios/regressions/two-phase-commit-decision-not-logged.json";

#[test]
fn run_that_is_no_smaller_says_that_only_settings_changed() {
    let text = std::fs::read_to_string(SPLIT_DECISION).expect("the repro exists");
    let mut repro: Value = serde_json::from_str(&text).expect("a repro is JSON");
    repro["plan"]["scenario"]["duration"] = "5s".into();
    let dir = TempDir::new("only-settings");
    let path = dir.write_file("long.json", repro.to_string());
    let shrink = format!("shrink {path} --out {path}");
    let text = run_cli(&squall_scenarios::catalogue(), &shrink).out;
    assert!(text.contains("UNCHANGED") && text.contains("only settings changed: "), "{text}");
}

#[test]
fn explanation_counts_one_spare_delivery_in_the_singular() {
    let text = run_cli(&squall_scenarios::catalogue(), &format!("explain {SPLIT_DECISION}")).out;
    assert!(text.contains("deliveries 1 other can be lost,"), "{text}");
}
