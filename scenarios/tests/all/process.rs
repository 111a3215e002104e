//! Tests behaviour that requires a real `squall` process, such as exit codes and closed pipes.

use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Command, Stdio};

fn squall_command(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
    command.args(arguments).env_remove("CARGO").env_remove("NO_COLOR");
    command
}

#[test]
fn exit_code_reports_success_or_usage_error() {
    let listed = squall_command(&["list"]).output().expect("squall starts");
    assert_eq!(listed.status.code(), Some(0));
    assert!(String::from_utf8_lossy(&listed.stdout).contains("raft/partition"));
    let unknown = squall_command(&["run", "raft/clock-drft"]).output().expect("squall starts");
    assert_eq!(unknown.status.code(), Some(2));
    let want = "squall: no scenario named `raft/clock-drft`; did you mean `raft/clock-drift`?\n";
    assert_eq!(String::from_utf8_lossy(&unknown.stderr), want);
}

#[test]
fn command_exits_silently_when_stdout_closes() {
    assert_exit_after_stdout_closes(&["run", "raft/steady", "--seed", "1", "--events"], 0);
}

#[test]
fn failed_run_keeps_exit_code_when_stdout_closes() {
    let limit = ["--set", "limits.events=2000"];
    assert_exit_after_stdout_closes(
        &[&["run", "raft/steady", "--seed", "1", "--events"], &limit[..]].concat(),
        4,
    );
}

#[test]
fn check_command_preserves_exit_code_when_stdout_closes() {
    let history = "{:process 0, :type :invoke, :f :read, :value nil}\n\
                   {:process 0, :type :ok, :f :read, :value 7}\n";
    let mut check = squall_command(&["check", "-"]);
    let mut child =
        check.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("squall starts");
    drop(child.stdout.take());
    let mut input = child.stdin.take().expect("stdin is piped");
    input.write_all(history.as_bytes()).expect("squall reads stdin");
    drop(input);
    assert_eq!(child.wait().expect("squall exits").code(), Some(1));
}

/// Reads one line of output and closes the pipe, like `head -1`. Asserts that the command exits
/// with `exit` and writes nothing to stderr.
fn assert_exit_after_stdout_closes(arguments: &[&str], exit: i32) {
    let mut child = squall_command(arguments)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("squall starts");
    let mut out = BufReader::new(child.stdout.take().expect("stdout is piped"));
    let mut first = String::new();
    out.read_line(&mut first).expect("cannot read stdout");
    assert!(first.starts_with("seed 1 · raft/steady"), "{first}");
    drop(out);
    let mut stderr = String::new();
    let mut err = child.stderr.take().expect("stderr is piped");
    err.read_to_string(&mut stderr).expect("stderr is UTF-8");
    assert_eq!((child.wait().expect("squall exits").code(), stderr.as_str()), (Some(exit), ""));
}

#[test]
fn failed_run_prints_command_to_reproduce_it() {
    let program = env!("CARGO_BIN_EXE_squall");
    let run = ["run", "raft/steady", "--seed", "7", "--set", "limits.events=1000"];
    let failed = squall_command(&run).output().expect("squall starts");
    assert_eq!(failed.status.code(), Some(4));
    let stdout = String::from_utf8_lossy(&failed.stdout);
    let want = format!("{program} run raft/steady --seed 7 --set limits.events=1000");
    let again = stdout.lines().find(|line| line.starts_with("again"));
    assert_eq!(again, Some(format!("again   {want}").as_str()));
}

#[test]
fn sweep_reports_when_shrinking_times_out() {
    let out = std::env::temp_dir().join(format!("squall-cut-off-{}", std::process::id()));
    let out = out.display().to_string();
    let sweep = ["sweep", "raft/bugs/commit-index-regress", "--seeds", "20", "--out", &out];
    let swept =
        squall_command(&sweep).args(["--shrink-for", "1ns"]).output().expect("squall starts");
    let stdout = String::from_utf8_lossy(&swept.stdout);
    let expected = "no time to shrink 1 run fully; raise --shrink-for";
    assert!(stdout.contains(expected), "{stdout}");
    assert!(stdout.contains("shortest run: seed "), "{stdout}");
    // Cleanup is best effort.
    let _ = std::fs::remove_dir_all(&out);
}
