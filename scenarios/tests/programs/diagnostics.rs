//! Tests `--strace`, and what squall says before it runs a repro of real programs.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const SCENARIO: &str = "format = 1
[scenario]
protocol = 'programs'
duration = '3s'
[cluster]
nodes = 1
[config.programs.node]
command = ['sh', 'node.sh']
";

/// Creates a directory with `it.toml`, whose only node exits with an error after a second.
fn create_scenario(name: &str) -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("diagnostics-{name}"));
    let _ = fs::remove_dir_all(&dir);
    fs::create_dir_all(&dir).expect("cannot create the scratch directory");
    fs::write(dir.join("it.toml"), SCENARIO).expect("cannot write the scenario");
    fs::write(dir.join("node.sh"), "sleep 1; exit 2\n").expect("cannot write the script");
    dir
}

/// Runs squall, checks its exit code, and returns its standard error.
fn stderr_of(dir: &Path, arguments: &str, code: i32) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
    let output =
        command.args(arguments.split(' ')).current_dir(dir).output().expect("squall starts");
    assert_eq!(output.status.code(), Some(code), "{arguments}: {output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

pub(crate) fn strace_log_is_written_only_when_requested() {
    let dir = create_scenario("strace");
    let read = |name: &str| fs::read_to_string(dir.join(name)).expect("cannot read the file");
    let run = "run it.toml --seed 1 --strace calls.log --pin it.json --check-determinism";
    let stderr = stderr_of(&dir, run, 1);
    assert!(stderr.contains("writing the syscall log to /"), "{stderr}");
    assert!(read("calls.log").contains("exit_group"));
    assert!(!read("it.json").contains("calls.log"));

    // A repro from someone else must not be able to overwrite a file.
    let mut repro: serde_json::Value = serde_json::from_str(&read("it.json")).expect("valid JSON");
    repro["plan"]["config"]["strace"] = dir.join("calls.log").to_string_lossy().into();
    fs::write(dir.join("it.json"), repro.to_string()).expect("cannot write the repro");
    fs::write(dir.join("calls.log"), "untouched").expect("cannot write the log");
    stderr_of(&dir, "run it.json", 1);
    stderr_of(&dir, "run it.json --strace again.log", 1);
    assert_eq!(read("calls.log"), "untouched");
    assert!(read("again.log").contains("exit_group"));

    let stderr = stderr_of(&dir, "run it.toml --seed 1 --strace missing/calls.log", 2);
    assert!(stderr.starts_with("squall: --strace missing/calls.log: "), "{stderr}");
}

pub(crate) fn repro_names_its_commands_and_changed_files() {
    let dir = create_scenario("repro");
    let (starts, changed) = ("squall: it.json starts node: ", "node.sh has changed since");
    stderr_of(&dir, "shrink it.toml --seed 1 --out it.json", 0);
    assert!(!stderr_of(&dir, "run it.json", 1).contains(changed));
    fs::write(dir.join("node.sh"), "sleep 1; exit 2 # edited\n").expect("cannot write the script");
    for (arguments, code, announces) in [
        ("run it.json", 1, false),
        ("shrink it.json --out small.json", 0, false),
        ("explain it.json", 0, true),
        ("report it.json --html it.html", 0, true),
    ] {
        let stderr = stderr_of(&dir, arguments, code);
        assert_eq!(stderr.matches(changed).count(), 1, "{arguments}: {stderr}");
        assert_eq!(stderr.contains(starts), announces, "{arguments}: {stderr}");
    }
}
