//! Tests of `bench search` in general scenarios.

use super::fixture_protocol::{QUIET, catalogue};
use super::harness::{TempDir, run_cli, run_squall};
use serde_json::{Value, json};

fn parse_lines(text: &str, kind: &str) -> Vec<Value> {
    let lines = text.lines().map(|line| serde_json::from_str::<Value>(line).expect("valid JSON"));
    lines.filter(|line| line["kind"] == kind).collect()
}

/// Measures the bug `stale` with `general` as the general scenario, and returns the JSON output.
fn measure(general: String, options: &str) -> String {
    let catalogue = catalogue().scenario("office/everything", general.leak());
    let output = run_cli(&catalogue, &format!("bench search office/bugs/stale --json {options}"));
    assert_eq!(output.exit, 0, "{}", output.err);
    output.out
}

#[test]
fn bug_is_measured_in_own_and_general_scenario() {
    let out = measure(QUIET.to_string(), "--seeds 2 --campaigns 3 --cap 20");
    assert_eq!(parse_lines(&out, "search").len(), 5);
    let rows = parse_lines(&out, "general-search");
    assert_eq!(rows.len(), 5);
    assert_eq!(rows[0]["scenario"], "office/everything");
    let signature = rows[0]["campaigns"][0]["signature"].as_str().expect("a hit");
    assert!(signature.starts_with("linearizable"), "{signature}");
    assert_eq!(parse_lines(&out, "bug")[0]["class"], "easy");
}

#[test]
fn failure_that_also_occurs_without_bug_is_no_hit() {
    let out = measure(format!("{QUIET}[limits]\nevents = 5\n"), "--only general --cap 3");
    let rows = parse_lines(&out, "general-search");
    assert_eq!(rows.len(), 5);
    for row in rows {
        let campaign = &row["campaigns"][0];
        assert_eq!(row["censored"], 5, "{row}");
        assert_eq!((&campaign["runs"], &campaign["unrelated_failures"]), (&json!(3), &json!(3)));
    }
    assert_eq!(parse_lines(&out, "bug")[0]["class"], "not-found");
}

#[test]
fn first_hit_is_within_cap_for_every_strategy() {
    let command = "bench search raft/bugs/count-stale-votes --only own --json \
                   --seeds 40 --campaigns 1 --cap 1";
    let rows = parse_lines(&run_cli(&squall_scenarios::catalogue(), command).out, "search");
    assert_eq!(rows.len(), 5);
    for row in rows {
        assert_eq!(row["runs"], 40);
        assert!(row["first_hits"][0].as_u64().is_none_or(|first| first == 1), "{row}");
    }
}

#[test]
fn every_protocol_with_planted_bugs_has_general_scenario() {
    let shipped = squall_scenarios::catalogue();
    for (name, _) in shipped.scenarios() {
        if let Some((protocol, _)) = name.split_once("/bugs/") {
            assert!(shipped.scenario_text(&format!("{protocol}/everything")).is_some(), "{name}");
        }
    }
}

/// Formats a measurement with one campaign, which is censored if it has 30,000 runs.
fn measurement(bug: &str, strategy: &str, runs: u64, seconds: f64) -> String {
    let signature = (runs < 30_000).then_some("safety");
    let campaign = json!({
        "runs": runs, "cpu_seconds": seconds, "signature": signature, "unrelated_failures": 0,
    });
    let row = json!({
        "kind": "general-search", "bug": bug, "scenario": "p/everything", "strategy": strategy,
        "cap": 30_000, "campaigns": [campaign],
    });
    format!("{row}\n")
}

#[test]
fn merge_classifies_bugs_and_averages_speed_ups_of_each_half() {
    let dir = TempDir::new("bench-merge");
    let uniform = [("a", 200), ("b", 20_000), ("c", 199), ("d", 500), ("e", 20_001)]
        .map(|(bug, runs)| measurement(bug, "uniform", runs, 8.0));
    let guided = [("a", 30_000, 16.0), ("b", 9, 1.0), ("c", 9, 1.0), ("d", 9, 4.0), ("f", 9, 1.0)]
        .map(|(bug, runs, seconds)| measurement(bug, "guided", runs, seconds));
    let uniform = dir.write_file("uniform.json", uniform.concat());
    let guided = dir.write_file("guided.json", guided.concat());
    let want = "\
a  held-out  hard
b  tuning    hard
c  held-out  easy
d  tuning    hard
e  held-out  not found within 20,000 runs
f  tuning    unclassified: uniform was not measured
tuning    guided     speed-up 4.00x (geometric mean of 2 hard bugs), worst 2.00x
held-out  guided     speed-up at most 0.50x (geometric mean of 1 hard bug), worst 0.50x, 1 missed
";
    assert_eq!(run_squall(&format!("bench search --merge {uniform} {guided}")).out, want);
    let twice = run_squall(&format!("bench search --merge {uniform} {uniform}"));
    assert_eq!(twice.exit, 2);
    assert!(twice.err.contains("a was already measured with uniform"), "{}", twice.err);
}

#[test]
fn settings_that_cannot_apply_are_rejected() {
    for (options, want) in [
        ("--only general --seeds 5", "does not support --seeds"),
        ("--only general --campaigns 0", "needs at least one campaign"),
        ("--only general", "there is no scenario office/everything"),
        ("--half tuning", "none of the selected bugs is in that half"),
        ("--cap 0", "--cap"),
    ] {
        let output = run_squall(&format!("bench search office/bugs/stale {options}"));
        assert_eq!(output.exit, 2, "{options}");
        assert!(output.err.contains(want), "{options}: {}", output.err);
    }
}
