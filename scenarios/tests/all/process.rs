//! Tests behaviour that requires a real `squall` process, such as exit codes and closed pipes.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::path::Path;
use std::process::{Command, Stdio};

fn squall(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
    command.args(arguments).env_remove("CARGO").env_remove("NO_COLOR");
    command
}

#[test]
fn the_process_ends_with_the_exit_code() {
    let listed = squall(&["list"]).output().expect("squall starts");
    assert_eq!(listed.status.code(), Some(0));
    assert!(String::from_utf8_lossy(&listed.stdout).contains("raft/partition"));
    let unknown = squall(&["run", "raft/clock-drft"]).output().expect("squall starts");
    assert_eq!(unknown.status.code(), Some(2));
    let want = "squall: no scenario named `raft/clock-drft`; did you mean `raft/clock-drift`?\n";
    assert_eq!(String::from_utf8_lossy(&unknown.stderr), want);
}

#[test]
fn a_test_of_maelstrom_becomes_a_scenario_that_can_be_run_again() {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("maelstrom");
    let _ = fs::remove_dir_all(&folder);
    fs::create_dir_all(&folder).expect("cannot create the scratch directory");
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../sim/programs/tests/maelstrom");
    let bin = root.join("echo.py").to_string_lossy().into_owned();
    let test = ["maelstrom", "test", "-w", "echo", "--bin", &bin, "--time-limit", "5"];
    let run = |arguments: &[&str]| {
        let ran = squall(arguments).current_dir(&folder).output().expect("squall starts");
        let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
        (ran.status.code(), text(ran.stdout), text(ran.stderr))
    };
    let (exit, first, remarks) = run(&[&test[..], &["--seed", "7", "--json"]].concat());
    if remarks.contains("programs cannot run here") {
        eprintln!("not tested: {remarks}");
        return;
    }
    assert_eq!(exit, Some(0), "{remarks}");
    assert!(remarks.contains("scenario written to maelstrom-echo.toml"), "{remarks}");
    let again = run(&["run", "maelstrom-echo.toml", "--seed", "7", "--json"]).1;
    let digest = |line: &str| {
        let run: serde_json::Value = serde_json::from_str(line).expect("invalid JSON");
        run["digest"].as_str().map(str::to_string)
    };
    assert_eq!(digest(&first), digest(&again));
    fs::write(folder.join("maelstrom-echo.toml"), "mine").expect("cannot write the file");
    let (exit, _, refused) = run(&test);
    assert_eq!(exit, Some(2));
    assert!(refused.contains("name another with --scenario"), "{refused}");
}

#[test]
fn a_closed_pipe_ends_quietly() {
    check_closed(&["run", "raft/steady", "--seed", "1", "--events"], 0);
}

#[test]
fn a_failure_whose_output_nobody_reads_is_one() {
    let limit = ["--set", "limits.events=2000"];
    check_closed(&[&["run", "raft/steady", "--seed", "1", "--events"], &limit[..]].concat(), 4);
}

#[test]
fn check_exits_with_its_verdict_when_nobody_reads_it() {
    let history = "{:process 0, :type :invoke, :f :read, :value nil}\n\
                   {:process 0, :type :ok, :f :read, :value 7}\n";
    let mut check = squall(&["check", "-"]);
    let mut child = check.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("squall starts");
    drop(child.stdout.take());
    let mut input = child.stdin.take().expect("stdin is piped");
    input.write_all(history.as_bytes()).expect("squall reads stdin");
    drop(input);
    assert_eq!(child.wait().expect("squall exits").code(), Some(1));
}

/// Reads one line of output and closes the pipe, like `head -1`. Asserts that the command exits
/// with `exit` and writes nothing to stderr.
fn check_closed(arguments: &[&str], exit: i32) {
    let mut child =
        squall(arguments).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("squall starts");
    let mut out = BufReader::new(child.stdout.take().expect("stdout is piped"));
    let mut first = String::new();
    out.read_line(&mut first).expect("cannot read stdout");
    assert!(first.starts_with("seed 1 · raft/steady"), "{first}");
    drop(out);
    let mut words = String::new();
    let mut err = child.stderr.take().expect("stderr is piped");
    err.read_to_string(&mut words).expect("stderr is UTF-8");
    assert_eq!((child.wait().expect("squall exits").code(), words.as_str()), (Some(exit), ""));
}

#[test]
fn what_it_prints_when_it_fails_can_be_typed_again() {
    let program = env!("CARGO_BIN_EXE_squall");
    let run = ["run", "raft/steady", "--seed", "7", "--set", "limits.events=1000"];
    let failed = squall(&run).output().expect("squall starts");
    assert_eq!(failed.status.code(), Some(4));
    let said = String::from_utf8_lossy(&failed.stdout);
    let want = format!("{program} run raft/steady --seed 7 --set limits.events=1000");
    let again = said.lines().find(|line| line.starts_with("again"));
    assert_eq!(again, Some(format!("again   {want}").as_str()));
}

#[test]
fn what_the_clock_cuts_off_of_shrinking_is_said() {
    let out = std::env::temp_dir().join(format!("squall-cut-off-{}", std::process::id()));
    let out = out.display().to_string();
    let sweep = ["sweep", "raft/bugs/commit-index-regress", "--seeds", "20", "--out", &out];
    let swept = squall(&sweep).args(["--shrink-for", "1ns"]).output().expect("squall starts");
    let said = String::from_utf8_lossy(&swept.stdout);
    let words = "no time to shrink 1 run fully; raise --shrink-for";
    assert!(said.contains(words), "{said}");
    assert!(said.contains("shortest run: seed "), "{said}");
    // Cleanup is best effort.
    let _ = std::fs::remove_dir_all(&out);
}
