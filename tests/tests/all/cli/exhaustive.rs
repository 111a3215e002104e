//! Tests of `sweep --strategy exhaustive`.

use super::harness::{CliEnv, CommandOutput, TempDir, run_cli, run_cli_with_env};
use serde_json::Value;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

const SEARCH: &str = "sweep exhaustive/two-phase-commit.toml --strategy exhaustive";

fn run(arguments: &str, dir: &TempDir) -> CommandOutput {
    run_cli(&squall_scenarios::catalogue(), &format!("{arguments} --out {}", dir.path().display()))
}

fn json_line(output: &CommandOutput, kind: &str) -> Value {
    let mut lines = output.out.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    lines.find(|line| line["kind"] == kind).unwrap_or_else(|| panic!("no {kind}: {}", output.err))
}

#[test]
fn passing_search_states_runs_and_budget() {
    let dir = TempDir::new("exhaustive-passes");
    let covered = json_line(&run(&format!("{SEARCH} --bound 1 --json"), &dir), "exhaustive");
    let runs = covered["covered"]["runs"][1].as_u64().expect("a number") + 1;
    let output = run(&format!("{SEARCH} --bound 1"), &dir);
    assert_eq!(output.exit, 0, "{}", output.out);
    let claim = format!("no violation in all {runs} runs with at most 1 deviation\n");
    for text in [&claim, "about ", "[budget] excluded ", "would be wiped"] {
        assert!(output.out.contains(text), "{text}: {}", output.out);
    }
}

#[test]
fn planted_bug_gives_repro_whatever_the_number_of_jobs() {
    let search = format!("{SEARCH} --bound 3 --set config.bug=decision_not_logged --no-shrink");
    let repros = [1, 3].map(|jobs| {
        let dir = TempDir::new(&format!("exhaustive-jobs-{jobs}"));
        let output = run(&format!("{search} --json --jobs {jobs}"), &dir);
        assert_eq!(output.exit, 1, "{}", output.err);
        assert_eq!(json_line(&output, "exhaustive")["covered"]["complete_below"], 2);
        let group = json_line(&output, "group");
        assert!(group["signature"].as_str().unwrap().starts_with("atomicity/"), "{group}");
        let file = group["file"].as_str().expect("a path");
        assert_eq!(run_cli(&squall_scenarios::catalogue(), &format!("run {file}")).exit, 1);
        std::fs::read_to_string(file).expect("the repro exists")
    });
    assert_eq!(repros[0], repros[1]);
}

#[test]
fn only_all_shards_together_claim_all_runs() {
    let [whole, first, second, merged] =
        ["whole", "1", "2", "merged"].map(|name| TempDir::new(&format!("exhaustive-part-{name}")));
    let expected = json_line(&run(&format!("{SEARCH} --bound 1 --json"), &whole), "exhaustive");
    for (index, dir) in [(1, &first), (2, &second)] {
        let output = run(&format!("{SEARCH} --bound 1 --shard {index}/2"), dir);
        assert!(output.out.contains("other shards have the rest"), "{}", output.out);
    }
    let merge = format!("merge {} {} --json", first.path().display(), second.path().display());
    assert_eq!(json_line(&run(&merge, &merged), "exhaustive"), expected);

    let output = run(&format!("merge {}", first.path().display()), &merged);
    assert_eq!(output.exit, 4);
    assert!(!output.out.contains("in all"), "{}", output.out);
    run(&format!("{SEARCH} --bound 0 --shard 2/2"), &second);
    assert_eq!(run(&merge, &merged).exit, 2);
}

#[test]
fn search_that_runs_out_of_time_is_undecided() {
    let dir = TempDir::new("exhaustive-undecided");
    let readings = AtomicU64::new(0);
    let clock = || Duration::from_millis(readings.fetch_add(1, Ordering::Relaxed));
    let command = format!("{SEARCH} --bound 3 --for 2s --out {}", dir.path().display());
    let env = CliEnv { clock: &clock, ..CliEnv::default() };
    let output = run_cli_with_env(&squall_scenarios::catalogue(), &command, &env);
    assert_eq!(output.exit, 4, "{}", output.out);
    assert!(output.out.contains("undecided: stopped after"), "{}", output.out);
    let junit = std::fs::read_to_string(dir.path().join("junit.xml")).expect("it was written");
    assert!(junit.contains("<error type=\"undecided\""), "{junit}");
}

#[test]
fn unusable_search_is_refused() {
    let dir = TempDir::new("exhaustive-refused");
    for (command, message) in [
        (SEARCH.to_string(), "needs --bound"),
        ("sweep raft/partition --bound 1".to_string(), "needs --strategy exhaustive"),
        (format!("{SEARCH} --bound 1 --set cluster.nodes.manager=10"), "at most 10 nodes"),
        (format!("{SEARCH} --bound 1 --set checks.progress_within=2s"), "last operation"),
    ] {
        let output = run(&command, &dir);
        assert_eq!(output.exit, 2, "{command}");
        assert!(output.err.contains(message), "{command}: {}", output.err);
    }
}

/// The withdrawal must arrive after a compensation that is sent only once a later partition heals.
#[test]
fn message_is_delayed_past_recovery_from_later_partition() {
    let dir = TempDir::new("exhaustive-saga");
    let search = "sweep exhaustive/saga.toml --strategy exhaustive --bound 2 --no-shrink";
    let output = run(&format!("{search} --set config.bug=compensation_before_action"), &dir);
    assert!(output.out.contains("all-or-nothing/step-left"), "{}", output.out);
    assert!(output.out.contains("the first failure has 2 deviations"), "{}", output.out);
    let output = run(search, &dir);
    assert_eq!(output.exit, 0, "{}", output.out);
}

#[test]
fn run_that_reaches_limit_is_neither_passed_nor_failure() {
    let dir = TempDir::new("exhaustive-limit");
    let output = run(&format!("{SEARCH} --bound 0 --set limits.events=10 --no-shrink"), &dir);
    assert_eq!(output.exit, 4, "{}", output.out);
    let claim = "1 undecided run in the only run with at most 0 deviations";
    assert!(output.out.contains(claim), "{}", output.out);
}

#[test]
fn operations_in_calm_are_reported_as_not_searched() {
    let dir = TempDir::new("exhaustive-calm");
    assert!(!run(&format!("{SEARCH} --bound 0"), &dir).out.contains("not searched"));
    let output = run(&format!("{SEARCH} --bound 0 --set workload.operations=200"), &dir);
    assert!(output.out.contains("operations that a base run begins in the calm"), "{}", output.out);
}
