//! Checks that killing a sweep neither loses findings nor corrupts output files.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::Duration;

fn squall_command(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
    command.args(arguments).env_remove("CARGO").stdout(Stdio::null()).stderr(Stdio::null());
    command
}

/// Returns the names of the repro files that the sweep wrote to `dir` for its failure groups. Also
/// asserts that every JSON file in `dir` is valid.
fn list_repro_files(dir: &Path) -> BTreeSet<String> {
    let entries = fs::read_dir(dir).into_iter().flatten().filter_map(Result::ok);
    let mut plans = BTreeSet::new();
    for path in entries.map(|entry| entry.path()) {
        let name = path.file_name().map(|name| name.to_string_lossy().into_owned());
        let name = name.unwrap_or_default();
        if !name.ends_with(".json") {
            continue;
        }
        let text = fs::read_to_string(&path).expect("cannot read the file");
        let read = serde_json::from_str::<serde_json::Value>(&text);
        assert!(read.is_ok(), "{name} is corrupt: {read:?}");
        if name.contains('+') {
            plans.insert(name);
        }
    }
    plans
}

struct TempDir(PathBuf);

impl Drop for TempDir {
    fn drop(&mut self) {
        // Cleanup is best effort.
        let _ = fs::remove_dir_all(&self.0);
    }
}

#[test]
fn killed_sweep_keeps_earlier_findings() {
    let name = format!("squall-killed-{}", std::process::id());
    let dir = TempDir(std::env::temp_dir().join(name));
    let out = dir.0.display().to_string();
    let mut kept = BTreeSet::new();
    for round in 0..6_u64 {
        let seeds = format!("{}..1000000", round * 1000);
        let sweep = ["sweep", "raft/bugs/*", "--jobs", "2", "--seeds", &seeds, "--out", &out];
        let mut child = squall_command(&sweep).spawn().expect("cannot start squall");
        sleep(Duration::from_millis(400 + round * 370));
        child.kill().expect("cannot kill squall");
        child.wait().expect("cannot wait for squall");
        let plans = list_repro_files(&dir.0);
        assert!(kept.is_subset(&plans), "lost: {:?}", kept.difference(&plans));
        kept = plans;
    }
    assert!(!kept.is_empty(), "nothing was found before the last kill");
    let reported = |scenarios: &str| -> BTreeSet<String> {
        let last = ["sweep", scenarios, "--seeds", "1", "--no-shrink", "--out", &out];
        squall_command(&last).status().expect("cannot run squall");
        let summary = fs::read_to_string(dir.0.join("summary.json")).expect("no summary");
        let summary: serde_json::Value = serde_json::from_str(&summary).expect("invalid JSON");
        let groups = summary["groups"].as_array().expect("a list of groups").iter();
        groups.map(|group| format!("{}.json", group["stem"].as_str().expect("a stem"))).collect()
    };
    // A sweep of another scenario must neither report nor delete the killed sweeps' findings.
    assert_eq!(reported("raft/steady"), BTreeSet::new());
    let resumed = reported("raft/bugs/*");
    assert!(kept.is_subset(&resumed), "lost: {:?}", kept.difference(&resumed));
}
