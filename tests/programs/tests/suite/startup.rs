//! Tests of how programs start: `start`, `init`, `ready`, `after`, `restart` and `copy`.

use crate::harness::{create_empty_dir, printed, run_ok};
use serde_json::Value;
use std::fs;

tests![
    ready_start_runs_slow_programs_and_setup_before_time_zero,
    failure_before_time_zero_violates_runs,
    init_runs_once_per_disk,
    program_waits_for_the_kinds_in_after,
    cycle_in_after_is_an_error,
    restart_policy_starts_a_failed_program_again,
    copy_keeps_binary_files_executable,
    copy_keeps_empty_directories,
    kind_name_resolves_and_environment_takes_scalars,
    spare_of_a_single_kind_runs_its_program,
];

fn scenario(cluster: &str, rest: &str) -> String {
    format!(
        "format = 1
        scenario = {{ protocol = 'programs', duration = '5s', calm = '1s' }}
        cluster = {{ {cluster}, clients = 0 }}
        {rest}"
    )
}

fn program(kind: &str, script: &str) -> String {
    format!("[config.programs.{kind}]\ncommand = ['sh', '-c', '{script}']\n")
}

fn violation(name: &str, cluster: &str, rest: &str) -> Value {
    run_ok(name, 1, &scenario(cluster, rest))["outcome"]["ending"]["violated"].clone()
}

/// Asserts that a run is violated with a sentence that ends with `expected`.
fn assert_violated(name: &str, cluster: &str, rest: &str, expected: &str) {
    let violation = violation(name, cluster, rest);
    assert!(violation["sentence"].as_str().is_some_and(|it| it.ends_with(expected)), "{violation}");
}

fn ready_start_runs_slow_programs_and_setup_before_time_zero() {
    let rest = "[config]\nstart = 'ready'\n".to_string()
        + &program("node", "sleep 8; touch up; sleep 9; cat schema; exit 1")
        + "ready.command = ['test', '-e', 'up']
        [[config.setup]]
        on = 'n1'
        command = ['sh', '-c', 'sleep 7; echo created > schema']";
    assert_violated("start-ready", "nodes = 1", &rest, "status 1; its last lines: created");
}

fn failure_before_time_zero_violates_runs() {
    let start = "[config]\nstart = 'ready'\n".to_string();
    let exits = start.clone() + &program("node", "echo oops; exit 2") + "ready.port = 80";
    assert_violated("prelude-exit", "nodes = 2", &exits, "was ready; its last lines: oops");
    let idles = start + &program("node", "sleep 99") + "ready = { port = 80, http = '/health' }";
    assert_eq!(violation("prelude-late", "nodes = 1", &idles)["reason"], "not-ready");
}

fn init_runs_once_per_disk() {
    let rest = program("node", "test -d data && sleep 999")
        + "init = [['mkdir', 'data']]
        [[faults]]
        at = '1s'
        nodes = 'n1'
        crash = { down = '100ms', unsynced = 'drop' }
        [[faults]]
        at = '2s'
        nodes = 'n1'
        wipe = { down = '100ms' }";
    assert_eq!(violation("init-once", "nodes = 1", &rest), Value::Null);
    let fails = program("node", "sleep 999") + "init = [['true'], ['false']]";
    let output = printed("init-fails", 1, &scenario("nodes = 1", &fails));
    assert!(output.contains("init command 2 (false) on n1 ended with status 1"), "{output}");
}

fn program_waits_for_the_kinds_in_after() {
    let rest = program("app", "date +%S; exit 1")
        + "after = ['db']\n"
        + &program("db", "sleep 2.5; echo up; sleep 999")
        + "ready.prints = 'up'";
    assert_violated("after", "nodes = { app = 1, db = 1 }", &rest, "its last lines: 02");
}

fn cycle_in_after_is_an_error() {
    let rest =
        program("app", "true") + "after = ['db']\n" + &program("db", "true") + "after = ['app']";
    let output = printed("after-cycle", 1, &scenario("nodes = { app = 1, db = 1 }", &rest));
    assert!(output.contains("`after` has a cycle: app -> db -> app"), "{output}");
}

fn restart_policy_starts_a_failed_program_again() {
    let script = "test -e tried || { touch tried; exit 1; }; echo up; sleep 999";
    let keys = "restart = 'on-failure'\nready.prints = 'up'";
    assert_eq!(violation("restart", "nodes = 1", &(program("node", script) + keys)), Value::Null);
    let loops = program("node", "exit 1") + keys;
    assert_eq!(violation("restart-loop", "nodes = 1", &loops)["reason"], "not-ready");
}

fn copy_keeps_binary_files_executable() {
    let directory = create_empty_dir("copy-source");
    fs::copy("/bin/sh", directory.join("sh")).expect("the host has a shell");
    fs::write(directory.join("text"), "{ip}\n").expect("the scratch directory is writable");
    let rest = "[config.programs.node]
        copy.tools = 'copy-source'
        command = ['./tools/sh', '-c', 'cat tools/text; exit 1']";
    assert_violated("copy", "nodes = 1", rest, "its last lines: {ip}");
}

fn copy_keeps_empty_directories() {
    let directory = create_empty_dir("copy-tree");
    fs::create_dir_all(directory.join("var/log")).expect("the scratch directory is writable");
    fs::write(directory.join("conf"), "").expect("the scratch directory is writable");
    let rest = program("node", "touch app/var/log/a; echo app/*/*/*; exit 1");
    let rest = rest + "copy.app = 'copy-tree'";
    assert_violated("copy-empty", "nodes = 1", &rest, "its last lines: app/var/log/a");
}

fn kind_name_resolves_and_environment_takes_scalars() {
    let rest = program("app", "echo $PORT $DEBUG $(getent hosts db); exit 1")
        + "environment = { PORT = 5432, DEBUG = true }\n"
        + &program("db", "sleep 999");
    assert_violated("kind-name", "nodes = { app = 1, db = 1 }", &rest, "5432 true 10.0.0.2 db");
}

fn spare_of_a_single_kind_runs_its_program() {
    let rest = program("node", "test {name} = n1 && sleep 999; echo {name}; exit 1")
        + "[[faults]]\nat = '1s'\nnodes = 'n2'\njoin = {}";
    assert_violated("spare", "nodes = 1, spares = 1", &rest, "its last lines: n2");
}
