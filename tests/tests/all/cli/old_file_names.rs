//! Tests of sweep directories whose files have the hex-escaped names of earlier releases.

use super::harness::{TempDir, run_cli};
use serde_json::Value;
use std::fs;

/// Copies a shard that an earlier release wrote, and sets the state in its summary to `state`.
fn copy_released_shard(name: &str, state: &str) -> TempDir {
    let dir = TempDir::new(name);
    for entry in fs::read_dir("released/7ece5b9/shard-1").expect("the shard exists") {
        let entry = entry.expect("the directory is readable");
        fs::copy(entry.path(), dir.path().join(entry.file_name())).expect("the file is copied");
    }
    let text = fs::read_to_string(dir.path().join("summary.json")).expect("a summary");
    dir.write_file("summary.json", text.replace("\"finished\"", &format!("\"{state}\"")));
    dir
}

#[test]
fn killed_sweep_with_old_names_resumes() {
    let dir = copy_released_shard("old-names-resume", "running");
    let sweep = format!(
        "sweep released/scenarios/split-decision.toml --seeds 1 --no-shrink --out {}",
        dir.path().display()
    );
    let output = run_cli(&squall_scenarios::catalogue(), &sweep);
    assert!(output.exit == 1 && output.err.contains("resumed with 1 group "), "{}", output.err);
    let text = fs::read_to_string(dir.path().join("summary.json")).expect("a summary");
    let summary: Value = serde_json::from_str(&text).expect("valid JSON");
    let groups = summary["groups"].as_array().expect("a list");
    // The shard's other group belongs to a scenario that this sweep does not have.
    assert_eq!(groups.len(), 1);
    for group in groups {
        let file = format!("{}.json", group["stem"].as_str().expect("a name"));
        assert!(!file.contains('~') && dir.file_names().contains(&file), "{file}");
    }
}

#[test]
fn sweep_with_old_names_is_reported() {
    let dir = copy_released_shard("old-names-report", "finished");
    let report = format!("report {} --quick", dir.path().display());
    let output = run_cli(&squall_scenarios::catalogue(), &report);
    assert!(output.exit == 0 && output.err.contains("it links 2 reports"), "{}", output.err);
}
