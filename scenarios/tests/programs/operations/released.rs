//! Tests that the experiments, the rollout and the derived scenario of release 0.1.5 keep their
//! meaning. The digests of real programs depend on the host, so these tests compare verdicts.

use super::Project;
use serde_json::Value;
use std::fs;
use std::path::Path;
use std::process::Command;

/// Each stored repro, and the parts of its violation that no random id is part of.
const REPROS: [(&str, &[&str]); 4] = [
    ("simultaneous.json", &["has 9 in `/stock`", "A then B, has 8", "Both were sent at once"]),
    ("held.json", &["has 15 in `/stock`", "A then B, has 14", "A was held between"]),
    ("fault.json", &["has 0 in `/stock`", "A alone, has 10", "store1 was killed after the reply"]),
    ("rollout.json", &["rollout: refused", "failed requests: 2,"]),
];

/// Returns a copy of the shop and of the files that the release wrote for it.
fn copy_shop(name: &str) -> Project {
    let project = Project::new(name, "");
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/released");
    let sources = ["scenarios/since-0.1.5/.", "1c2b9be/shop/."].map(|dir| released.join(dir));
    let status = Command::new("cp").arg("-r").args(sources).arg(&project.0).status();
    assert!(status.expect("cp starts").success());
    project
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

pub(crate) fn repros_of_experiments_and_of_a_rollout_keep_their_violations() {
    let project = copy_shop("released-repros");
    for (repro, texts) in REPROS {
        if !cfg!(target_arch = "x86_64") {
            project.expect(&format!("run {repro}"), 2, &["x86_64"]);
            continue;
        }
        let output = project.expect(&format!("run {repro} --json"), 1, texts);
        let line = output.lines().next().expect("the run is printed");
        let run: Value = serde_json::from_str(line).expect("valid JSON");
        let stored = read_json(&project, repro);
        assert_eq!(run["violation"]["signature"], stored["signature"], "{repro}");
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
