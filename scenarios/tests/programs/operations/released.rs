//! Tests that the files that releases 0.1.5 and 0.1.6 wrote for services keep their meaning. The
//! digests of real programs depend on the host, so these tests compare verdicts.

use super::{Project, recordings};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

/// Each stored repro, and the parts of its violation that no random id is part of.
const REPROS: [(&str, &[&str]); 4] = [
    (
        "simultaneous.json",
        &["has 9 in `/stock`", "after A has ended, the result is 8", "Both were sent at once"],
    ),
    (
        "held.json",
        &["has 15 in `/stock`", "after A has ended, the result is 14", "squall delayed A between"],
    ),
    (
        "fault.json",
        &[
            "has 0 in `/stock`",
            "If nothing disturbs A, the result is 10",
            "store1 was killed after the reply",
        ],
    ),
    ("rollout.json", &["rollout: refused", "failed requests: 2,"]),
];

/// The repros of a hold, a background fault and a warning in the stored test of the depot.
const DEPOT_REPROS: [(&str, &[&str]); 3] = [
    (
        "test/failures/0-16268ae50a20e88a.json",
        &["has 1 in `/parcels`", "after A has ended, the result is 2"],
    ),
    ("test/failures/0-0d4a2456f8adacbd.json", &["has 2 in `/stage`", "depot1 was killed before"]),
    ("test/warnings/depot+workload.partial-effect+42643e8c.json", &["has 1 in `/paid`"]),
];

/// Copies paths of `tests/released` into a project.
fn add_released(project: Project, paths: &[&str]) -> Project {
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/released");
    let sources = paths.iter().map(|path| released.join(path));
    let status = Command::new("cp").arg("-r").args(sources).arg(&project.0).status();
    assert!(status.expect("cp starts").success());
    project
}

fn copy_shop(name: &str) -> Project {
    add_released(Project::new(name, ""), &["scenarios/since-0.1.5/.", "1c2b9be/shop/."])
}

fn copy_depot(name: &str) -> Project {
    add_released(Project::new(name, ""), &["scenarios/since-0.1.6/.", "eb97948/depot/."])
}

fn read_json(project: &Project, path: &str) -> Value {
    let text = fs::read_to_string(project.0.join(path)).expect("the file exists");
    serde_json::from_str(&text).expect("valid JSON")
}

/// Asserts that `current` has every field of `stored`, with its value. Fields may be added.
fn assert_keeps_fields(stored: &Value, current: &Value, path: &str) {
    match (stored, current) {
        (Value::Object(fields), Value::Object(_)) => {
            for (name, field) in fields {
                assert_keeps_fields(field, &current[name], &format!("{path}/{name}"));
            }
        }
        (Value::Array(items), Value::Array(others)) if items.len() == others.len() => {
            for (index, item) in items.iter().enumerate() {
                assert_keeps_fields(item, &others[index], &format!("{path}/{index}"));
            }
        }
        _ => assert_eq!(stored, current, "{path}"),
    }
}

fn assert_reproduces(project: &Project, repro: &str, texts: &[&str]) {
    if !cfg!(target_arch = "x86_64") {
        project.expect(&format!("run {repro}"), 2, &["x86_64"]);
        return;
    }
    let output = project.expect(&format!("run {repro} --json"), 1, texts);
    let line = output.lines().next().expect("the run is printed");
    let run: Value = serde_json::from_str(line).expect("valid JSON");
    assert_eq!(run["violation"]["signature"], read_json(project, repro)["signature"], "{repro}");
}

pub(crate) fn repros_of_experiments_and_of_a_rollout_keep_their_violations() {
    let project = copy_shop("released-repros");
    for (repro, texts) in REPROS {
        assert_reproduces(&project, repro, texts);
    }
}

pub(crate) fn derived_scenario_still_runs() {
    let run = "run derived.toml --seed 1 --set workload.mix={add=1,get=1,sell=1,restock=1}";
    let succeeded = "succeeded GET /items/{id}, POST /items, POST /items/{id}/restock, \
                     POST /items/{id}/sell";
    copy_shop("released-derived").expect(run, 0, &[succeeded, " 0 unknown, 0 failed"]);
}

pub(crate) fn baseline_still_matches_a_pair_and_a_lost_write() {
    // One pair suffices, because both groups are named after a field.
    let sweep = "sweep derived.toml --strategy pairs --jobs 1 --baseline baseline.json \
                 --set config.compare.ignore=['restock','add+*','get+*']";
    let known = ["workload/no-serial-order, known", "workload/write-lost, known"];
    copy_shop("released-baseline").expect(sweep, 0, &known);
}

pub(crate) fn sweep_of_pairs_still_merges_and_its_trace_opens() {
    let project = copy_shop("released-sweep");
    project.expect("merge pairs --no-shrink --out merged", 1, &["2 groups of failures"]);
    let stored = read_json(&project, "pairs/summary.json");
    let merged = read_json(&project, "merged/summary.json");
    for key in ["swept", "runs", "lanes", "groups"] {
        assert_keeps_fields(&stored[key], &merged[key], key);
    }
    let stem = stored["groups"][0]["stem"].as_str().expect("a group has files");
    project.expect(&format!("replay pairs/{stem}.trace --headless"), 0, &["get/stock | 9 | 8"]);
}

pub(crate) fn repros_of_a_hold_a_background_fault_and_a_warning_keep_their_violations() {
    let project = copy_depot("released-depot-repros");
    for (repro, texts) in DEPOT_REPROS {
        assert_reproduces(&project, repro, texts);
    }
}

pub(crate) fn repro_with_a_recorded_login_keeps_its_violation() {
    let project =
        add_released(recordings::wiki("released-login"), &["eb97948/recorded-login.json"]);
    assert_reproduces(
        &project,
        "recorded-login.json",
        &["the result is status 302 and status 200"],
    );
}

/// Returns the signature and the cause of each failure and warning of a test.
fn list_findings(summary: &Value) -> BTreeSet<String> {
    let lists = [&summary["groups"], &summary["test"]["warnings"]];
    let findings = lists.into_iter().flat_map(|list| list.as_array().expect("a list"));
    findings.map(|finding| format!("{} {}", finding["signature"], finding["cause"])).collect()
}

pub(crate) fn stored_test_continues_with_its_findings_and_its_baseline_matches_them() {
    let project = copy_depot("released-test");
    let stored = read_json(&project, "test/summary.json");
    // A new version repeats the trial. This limit lets each test take one step of the trial, and
    // start no new experiment, so every finding comes from `tried.json`.
    let test = "test depot.toml --jobs 1 --out test --baseline baseline.json --for 1ns";
    for _ in 0..100 {
        let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
        let output = command.args(test.split(' ')).current_dir(&project.0).output();
        let output = output.expect("squall starts");
        let summary = read_json(&project, "test/summary.json");
        if summary["test"]["is_trial_unfinished"] == true {
            continue;
        }
        assert!(output.status.success(), "{output:?}");
        let headline = summary["test"]["headline"].as_str().expect("the headline is a text");
        assert!(headline.starts_with("no new failure in "), "{headline}");
        assert_eq!(list_findings(&summary), list_findings(&stored));
        return;
    }
    panic!("the API trial never ends");
}

pub(crate) fn stored_test_still_merges_and_its_trace_opens() {
    let project = copy_depot("released-test-merge");
    let headline = "5 failures and 3 warnings in 96 of 96 experiments and 30 seeds";
    project.expect("merge test --no-shrink --out merged", 1, &[headline]);
    let stored = read_json(&project, "test/summary.json");
    let merged = read_json(&project, "merged/summary.json");
    for key in ["swept", "runs", "lanes", "groups", "test"] {
        assert_keeps_fields(&stored[key], &merged[key], key);
    }
    let replay = "replay test/depot+workload.no-serial-order+3e0d65dd.trace --headless";
    project.expect(replay, 0, &["get/parcels"]);
}
