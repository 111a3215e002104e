//! Tests of `config.keep`. The directory must contain the files of the latest run only, regardless
//! of how that run ended.

use super::{TRIAL, printed, run_ok};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

fn create_empty_dir(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    if folder.exists() {
        fs::remove_dir_all(&folder).expect("it is ours");
    }
    fs::create_dir_all(&folder).expect("the scratch folder is there");
    folder
}

fn scenario(folder: &Path, nodes: u32, script: &str) -> String {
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
        folder.display()
    )
}

#[test]
fn new_run_replaces_previous_output_and_preserves_unrelated_files() {
    let folder = create_empty_dir("replaced");
    fs::write(folder.join("notes"), "mine").expect("it can be written");
    run_ok("replaced", 1, &scenario(&folder, 2, "touch old; sleep 9"));
    assert!(folder.join("n2/old").exists());
    run_ok("replaced", 1, &scenario(&folder, 1, "touch new; sleep 9"));
    let exist =
        ["notes", "n1/new", "n1/old", "n2", "printed/n2"].map(|it| folder.join(it).exists());
    assert_eq!(exist, [true, true, false, false, false]);
    fs::create_dir(folder.join("n2")).expect("it can be created");
    let error = printed("replaced", 1, &scenario(&folder, 2, "sleep 9")).expect("it ran before");
    assert!(error.contains("`n2` in it is not from an earlier run"), "{error}");
    assert!(folder.join("n1/new").exists());
}

#[test]
fn output_is_preserved_when_hung_run_is_killed() {
    let folder = create_empty_dir("hung");
    let file = folder.join("hung.toml");
    let text = scenario(&folder, 1, "echo 1 >data; echo began; sleep 1; while :; do :; done");
    fs::write(&file, text).expect("it can be written");
    let mut run = Command::new(TRIAL).arg("run").arg(&file).arg("1").spawn().expect("it runs");
    let has = |name: &str, text: &str| {
        fs::read_to_string(folder.join(name)).is_ok_and(|content| content.contains(text))
    };
    while !has("said.jsonl", "began") {
        assert_eq!(run.try_wait().expect("it is our child"), None);
        std::thread::yield_now();
    }
    run.kill().expect("it is still there");
    run.wait().expect("it was killed");
    while super::count_processes_matching(&folder.to_string_lossy()) > 0 {
        std::thread::yield_now();
    }
    assert!(has("n1/data", "1") && has("printed/n1", "began"));
}
