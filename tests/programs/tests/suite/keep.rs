//! Tests of `config.keep`. The directory must contain the files of the latest run only, regardless
//! of how that run ended.

use crate::harness::{TRIAL, create_empty_dir, printed, run_ok};
use std::fs;
use std::path::Path;
use std::process::Command;

tests![
    new_run_replaces_previous_output_and_preserves_unrelated_files,
    output_is_preserved_when_hung_run_is_killed,
];

fn scenario(dir: &Path, nodes: u32, script: &str) -> String {
    format!(
        "format = 1
        [scenario]
        protocol = 'programs'
        duration = '2s'
        [cluster]
        nodes = {nodes}
        [config]
        keep = '{}'
        [config.programs.node]
        command = ['sh', '-c', '{script}']",
        dir.display()
    )
}

fn new_run_replaces_previous_output_and_preserves_unrelated_files() {
    let dir = create_empty_dir("replaced");
    fs::write(dir.join("notes"), "mine").expect("the file is writable");
    run_ok("replaced", 1, &scenario(&dir, 2, "touch old; sleep 9"));
    assert!(dir.join("n2/old").exists());
    run_ok("replaced", 1, &scenario(&dir, 1, "touch new; sleep 9"));
    let exist = ["notes", "n1/new", "n1/old", "n2", "printed/n2"].map(|it| dir.join(it).exists());
    assert_eq!(exist, [true, true, false, false, false]);
    fs::create_dir(dir.join("n2")).expect("the directory can be created");
    let error = printed("replaced", 1, &scenario(&dir, 2, "sleep 9"));
    assert!(error.contains("`n2` in it is not from an earlier run"), "{error}");
    assert!(dir.join("n1/new").exists());
}

fn state_and_parent(pid: u32) -> Option<(char, u32)> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
    Some((fields.next()?.parse().ok()?, fields.next()?.parse().ok()?))
}

fn children_of(parent: u32) -> Vec<u32> {
    let entries = fs::read_dir("/proc").expect("/proc is mounted").flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    pids.filter(|pid| state_and_parent(*pid).is_some_and(|(_, other)| other == parent)).collect()
}

fn output_is_preserved_when_hung_run_is_killed() {
    let dir = create_empty_dir("hung");
    let file = dir.join("hung.toml");
    let text = scenario(&dir, 1, "echo 1 >data; echo began; sleep 1; while :; do :; done");
    fs::write(&file, text).expect("the file is writable");
    let mut run =
        Command::new(TRIAL).arg("run").arg(&file).arg("1").spawn().expect("squall-trial starts");
    let has = |name: &str, text: &str| {
        fs::read_to_string(dir.join(name)).is_ok_and(|content| content.contains(text))
    };
    while !has("said.jsonl", "began") {
        assert_eq!(run.try_wait().expect("the child can be waited for"), None);
        std::thread::yield_now();
    }
    let tracers = children_of(run.id());
    assert!(!tracers.is_empty());
    run.kill().expect("the run is still alive");
    run.wait().expect("the child can be waited for");
    // The tracer saves the files after its parent has died.
    while tracers.iter().any(|pid| state_and_parent(*pid).is_some_and(|(state, _)| state != 'Z')) {
        std::thread::yield_now();
    }
    assert!(has("n1/data", "1") && has("printed/n1", "began"));
}
