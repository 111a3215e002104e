//! Tests how the commands report programs that run but are not healthy.

use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Creates a directory with `it.toml`, whose nodes run a shell script.
fn create_scenario(name: &str, nodes: u32, script: &str) -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("health-{name}"));
    let _ = fs::remove_dir_all(&dir);
    fs::create_dir_all(&dir).expect("cannot create the scratch directory");
    let scenario = format!(
        "format = 1
        scenario = {{ protocol = 'programs', duration = '3s' }}
        cluster = {{ nodes = {nodes}, clients = 0 }}
        config.programs.node.command = ['sh', '-c', '{script}']"
    );
    fs::write(dir.join("it.toml"), scenario).expect("cannot write the scenario");
    dir
}

/// Runs squall, checks its exit code, and returns its standard output.
fn stdout_of(dir: &Path, arguments: &str, code: i32) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
    let output =
        command.args(arguments.split(' ')).current_dir(dir).output().expect("squall starts");
    assert_eq!(output.status.code(), Some(code), "{arguments}: {output:?}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

pub(crate) fn silent_cluster_is_vacuous() {
    let dir = create_scenario("silent", 2, "sleep 99");
    for (arguments, code, text) in [
        ("run it.toml --seed 1", 0, "warning     no-packets: "),
        ("run it.toml --seeds 2", 1, "vacuous     no-packets in 2 runs: "),
        ("sweep it.toml --seeds 2", 1, "vacuous     no-packets in 2 runs: "),
        ("run it.toml --seeds 2 --json", 1, r#""rule":"no-packets""#),
        ("run it.toml --seeds 2 --set checks.allow=['no-packets']", 0, "passed: 2 seeds"),
    ] {
        let output = stdout_of(&dir, arguments, code);
        assert!(output.contains(text), "{arguments}: {output}");
    }
    let test = squall::programs(dir.join("it.toml")).with_executable(env!("CARGO_BIN_EXE_squall"));
    let panic = std::panic::catch_unwind(|| test.seeds(0..2).holds()).expect_err("it is vacuous");
    let message = panic.downcast_ref::<String>().expect("the message is formatted");
    assert!(message.contains("vacuous: no-packets in 2 runs: "), "{message}");
}

pub(crate) fn warnings_are_part_of_every_kind_of_output() {
    let dir = create_scenario("panic", 1, "echo task panicked at a.rs: full; sleep 99");
    let quote = "n1 kept running after a panic: task panicked at a.rs: full";
    for arguments in ["run it.toml --seed 1", "run it.toml --seeds 2", "sweep it.toml --seeds 2"] {
        for format in ["", " --json"] {
            let output = stdout_of(&dir, &format!("{arguments}{format}"), 0);
            assert!(output.contains(quote), "{arguments}{format}: {output}");
        }
    }
    let run = stdout_of(&dir, "run it.toml --seed 1 --json", 0);
    let run: Value = serde_json::from_str(&run).expect("the output is JSON");
    assert_eq!(run["warnings"][0]["reason"], "thread-panic");
    let test = squall::programs(dir.join("it.toml")).with_executable(env!("CARGO_BIN_EXE_squall"));
    let test = test.set("checks.deny=['thread-panic']").seeds(0..2);
    let panic = std::panic::catch_unwind(|| test.holds()).expect_err("the warning is denied");
    let message = panic.downcast_ref::<String>().expect("the message is formatted");
    assert!(message.contains("denied: thread-panic in 2 runs: "), "{message}");
}
