//! Tests that the seeds of a Compose project share their boot, and that this changes no result.

use crate::compose::Project;
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;

fn project(name: &str) -> Project {
    let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/programs");
    let compose = fs::read(sources.join("snapshots.yaml")).expect("the file exists");
    let files = ["edited", "removed"].map(|name| (name.to_string(), String::new()));
    let project =
        Project::new(&format!("snapshots-{name}"), compose).with_image(&json!({}), &files);
    let mut compiler = Command::new("cc");
    compiler.arg(sources.join("snapshot_state.c")).arg("-o").arg(project.0.join("conf/state"));
    assert!(compiler.status().expect("cc starts").success());
    let is_root = project.0.metadata().expect("the directory exists").uid() == 0;
    if is_root { project.with("conf/has-ids", "") } else { project }
}

struct Output {
    /// The digests, and what the programs printed.
    results: Vec<Value>,
    stderr: String,
    attempts: String,
}

fn squall(project: &Project, arguments: &str, (variable, value): (&str, &str)) -> Output {
    let log = project.0.join("attempts");
    fs::write(&log, "").expect("the project is writable");
    let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
    command.args(arguments.split(' ')).args(["compose.yaml", "--json"]).current_dir(&project.0);
    command.env_clear().env("XDG_CACHE_HOME", project.0.join("cache")).env(variable, value);
    let output = command.env("SQUALL_SNAPSHOT_LOG", &log).output().expect("squall starts");
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    assert!(output.status.success(), "{arguments}: {stdout}{stderr}");
    let mut results = Vec::new();
    for line in stdout.lines() {
        let record: Value = serde_json::from_str(line).expect("the output is JSON");
        results.extend(["digest", "logs"].iter().filter_map(|key| record.get(key).cloned()));
    }
    let attempts = fs::read_to_string(log).expect("the log exists");
    Output { results, stderr: stderr.into(), attempts }
}

/// Asserts that the environment `variable` causes at least three copies, and changes no result.
fn compare(name: &str, arguments: &str, variable: (&str, &str)) -> Vec<Value> {
    let project = project(name);
    let Output { results, attempts, .. } = squall(&project, arguments, variable);
    assert!(attempts.lines().all(|line| line == "app1: copied"), "{attempts}");
    assert!(attempts.lines().count() >= 3, "{attempts}");
    assert_eq!(results, squall(&project, arguments, ("SQUALL_SNAPSHOT_MEMORY", "0")).results);
    results
}

pub(crate) fn copies_of_a_container_have_the_same_output() {
    let run = "run --seed 1 --once --events --logs";
    let results = Value::from(compare("output", run, ("SQUALL_TEST_SNAPSHOTS", "1")));
    assert!(results.to_string().contains("token 5, aio 0"), "{results}");
}

pub(crate) fn runs_from_one_snapshot_do_not_see_each_other() {
    let digests = compare("seeds", "run --seeds 3 --jobs 1", ("SQUALL_SNAPSHOT_MEMORY", "1GB"));
    assert_eq!(digests.len(), 3);
}

pub(crate) fn orphans_of_process_1_are_copied_or_reaped() {
    let compose = "
services:
  app: { image: ./image, command: /main, healthcheck: { test: /check } }
  job: { image: ./image, command: sleep 0.1 }
x-squall: { faults: [], scenario: { duration: 1s, calm: 1s } }";
    // The orphans are in the session of process 1, of a running command and of one that has ended.
    let orphan = "({ sleep 1; cat /proc/self/stat; } >/proc/1/fd/1 &)";
    let scripts = [
        ("main".to_string(), format!("{orphan}; exec sleep 999")),
        ("check".to_string(), format!("{orphan}; sleep 0.5")),
    ];
    let project = Project::new("snapshots-orphans", compose).with_image(&json!({}), &scripts);
    let run = "run --seed 1 --once --events --logs";
    let Output { results, attempts, .. } = squall(&project, run, ("SQUALL_TEST_SNAPSHOTS", "1"));
    assert!(attempts.lines().all(|line| line.ends_with(": copied")), "{attempts}");
    assert!(attempts.matches("app1").count() >= 5, "{attempts}");
    assert_eq!(results, squall(&project, run, ("SQUALL_SNAPSHOT_MEMORY", "0")).results);
}

pub(crate) fn sweep_names_the_node_that_boots_again() {
    let sweep = "sweep --seeds 16..26 --jobs 1";
    // The program then fills 24 MB, which exceeds the three eighths that a boot may take.
    let project = project("note").with("conf/is-large", "");
    let stderr = squall(&project, sweep, ("SQUALL_SNAPSHOT_MEMORY", "60MB")).stderr;
    let note = stderr.lines().find(|line| line.contains("app1 had to boot again"));
    assert!(
        note.is_some_and(|it| it.ends_with("too large for SQUALL_SNAPSHOT_MEMORY")),
        "{stderr}"
    );
}

pub(crate) fn first_seeds_have_several_boots_except_in_older_plans() {
    let compose = "
services: { app: { image: ./image, command: [/main] } }
x-squall: { faults: [] }";
    let script = "echo \"<<$(cat /proc/sys/kernel/random/boot_id)>>\"; exec sleep 999";
    let project = Project::new("snapshots-boots", compose)
        .with_image(&json!({}), &[("main".into(), script.into())]);
    let boot_id = |arguments: &str| {
        let output = project.expect(0, &format!("run {arguments} --logs"));
        output.split_once("<<").expect("the program prints its boot id").1[..36].to_string()
    };
    let ids =
        [0, 3, 4, 8, 15].map(|it| boot_id(&format!("compose.yaml --seed {it} --pin {it}.json")));
    assert_eq!(Vec::from_iter(ids.chunk_by(PartialEq::eq).map(<[_]>::len)), [2, 1, 2]);
    let path = project.0.join("15.json");
    let text = fs::read_to_string(&path).expect("the plan exists");
    let mut stored: Value = serde_json::from_str(&text).expect("the plan is JSON");
    stored["plan"]["config"].as_object_mut().expect("it has a config").remove("splits_first_boot");
    fs::write(path, stored.to_string()).expect("the project is writable");
    assert_eq!(boot_id("15.json"), ids[0]);
}
