//! Tests of `--check-determinism` and `--isolate`, which execute runs in a separate process.

use std::path::PathBuf;
use std::process::{Command, Output};

/// Returns the path of the `leaky` example binary, which cargo builds next to the tests.
fn leaky_binary() -> PathBuf {
    let test = std::env::current_exe().expect("path of the test binary");
    let built = test.parent().and_then(|deps| deps.parent()).expect("tests are built into deps");
    built.join("examples").join(format!("leaky{}", std::env::consts::EXE_SUFFIX))
}

fn run_determinism_check(leak: &str) -> Output {
    let set = format!("config.leak={leak}");
    let run = ["run", "leaky/talk", "--seed", "1", "--check-determinism", "--set", &set];
    Command::new(leaky_binary()).args(run).env_remove("CARGO").output().expect("process starts")
}

#[test]
fn deterministic_run_passes_determinism_check() {
    let output = run_determinism_check("nothing");
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(0), "{stdout}");
    assert!(stdout.contains("deterministic: "), "{stdout}");
}

#[test]
fn seed_range_is_checked_up_to_first_difference() {
    for (leak, code, expected) in [
        ("nothing", 0, "deterministic: 3 seeds ran the same in another process"),
        ("environment", 3, "--seed 0 --set config.leak=environment --check-determinism"),
    ] {
        let set = format!("config.leak={leak}");
        let run = ["run", "leaky/talk", "--seeds", "3", "--check-determinism", "--set", &set];
        let output = Command::new(leaky_binary()).args(run).args(["--jobs", "3"]).output();
        let output = output.expect("process starts");
        let stdout = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(code), "{leak}: {stdout}");
        assert!(stdout.contains(expected) && !stdout.contains("rdrand"), "{leak}: {stdout}");
    }
}

#[test]
fn nondeterminism_is_reported_at_first_differing_event() {
    let leaks =
        ["hash-order", "host-clock", "thread-id", "address", "static-counter", "environment"];
    for leak in leaks {
        let output = run_determinism_check(leak);
        let stdout = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(3), "{leak}: {stdout}");
        let matching = stdout
            .lines()
            .filter(|line| line.starts_with("  here ") || line.starts_with("  there "));
        let matching: Vec<&str> = matching.collect();
        let [here, there] = matching.as_slice() else { panic!("{leak}: {stdout}") };
        // The first differing event must be the nondeterministic message. The earlier `begin` and
        // `fine` messages are the same in both runs.
        assert_ne!(here, there, "{leak}");
        assert!(!here.contains("fine") && !here.contains("begin"), "{leak}: {here}");
    }
}

#[test]
fn determinism_check_compares_node_views() {
    let output = run_determinism_check("view");
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(3), "{stdout}");
    assert!(stdout.contains("heard = 3"), "{stdout}");
}

#[test]
fn watchdog_reports_hung_handler_and_exits() {
    let run = ["run", "leaky/talk", "--seeds", "7..11", "--jobs", "4", "--patience", "200ms"];
    let set = ["--set", "config.leak=endless"];
    let output = Command::new(leaky_binary()).args(run).args(set).output().expect("process starts");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(4), "{stderr}");
    let (run, rest) = stderr.trim_end().split_once(": the handler of n").expect("a handler name");
    assert_eq!(run, "squall: leaky/talk, seed 7");
    assert!(rest.contains(" for #") && rest.ends_with("has not returned for 0.2 s"), "{rest}");
}

#[test]
fn watchdog_reports_hang_outside_handlers_and_exits() {
    let dir = std::env::temp_dir().join(format!("squall-{}-outside", std::process::id()));
    std::fs::create_dir_all(&dir).expect("temp directory is writable");
    let trace = dir.join("run.trace").display().to_string();
    for (set, code) in [
        ("config.leak=endless-debug", "`Debug` or `Display`"),
        ("config.leak=endless-drop", "`Drop`"),
        ("config.leak=endless-property", "a property"),
        ("config.leak=endless-properties", "`properties`"),
        ("config.leak=endless-view", "`view`"),
        ("cluster.clients=1", "`ask` or `answer`"),
    ] {
        let run = ["run", "leaky/talk", "--seed", "7", "--patience", "200ms", "--trace", &trace];
        let output = Command::new(leaky_binary()).args(run).args(["--set", set]).output();
        let output = output.expect("process starts");
        let stderr = String::from_utf8_lossy(&output.stderr);
        let want = format!("squall: leaky/talk, seed 7: {code} has not returned for 0.2 s\n");
        assert_eq!((output.status.code(), &*stderr), (Some(4), &*want), "{set}");
    }
    std::fs::remove_dir_all(&dir).expect("cleanup succeeds");
}

#[test]
fn aborted_process_leaves_file_with_current_seed() {
    let dir = std::env::temp_dir().join(format!("squall-{}-abort", std::process::id()));
    std::fs::create_dir_all(&dir).expect("temp directory is writable");
    let seeds = |leak: &str| {
        let run = ["run", "leaky/talk", "--seeds", "7..9", "--jobs", "1", "--set", leak];
        let output = Command::new(leaky_binary()).args(run).env("TMPDIR", &dir).output();
        assert!(output.is_ok());
        let leftovers = std::fs::read_dir(&dir).expect("path is readable").filter_map(Result::ok);
        let leftovers: Vec<_> = leftovers.filter(|entry| entry.path().is_file()).collect();
        let text = |entry: &std::fs::DirEntry| std::fs::read_to_string(entry.path());
        leftovers.iter().map(|entry| text(entry).expect("UTF-8 text")).collect::<Vec<String>>()
    };
    assert_eq!(seeds("config.leak=nothing"), Vec::<String>::new());
    assert_eq!(seeds("config.leak=abort"), ["leaky/talk, seed 7\n"]);
    std::fs::remove_dir_all(&dir).expect("cleanup succeeds");
}

#[test]
fn worker_command_rejects_direct_invocation() {
    let output = Command::new(leaky_binary()).arg("worker").output().expect("process starts");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{stderr}");
    assert!(stderr.starts_with("squall: `worker` is for squall's internal use"), "{stderr}");
}

/// Runs each seed in its own process. Returns the stdout lines and the exit code.
fn run_isolated(leak: &str, seeds: &[&str]) -> (Vec<String>, Option<i32>) {
    let set = format!("config.leak={leak}");
    let run = ["run", "leaky/talk", "--isolate", "--patience", "300ms", "--set", &set];
    let output =
        Command::new(leaky_binary()).args(run).args(seeds).output().expect("process starts");
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(output.stderr.is_empty(), "{}", String::from_utf8_lossy(&output.stderr));
    (stdout.lines().map(String::from).collect(), output.status.code())
}

#[test]
fn isolated_runs_share_no_static_state() {
    let seed = ["--seed", "1", "--json"];
    let many = ["--seeds", "1..3", "--jobs", "1", "--json"];
    let digest = |line: &str| line.split("\"digest\":").nth(1).map(|rest| rest[..18].to_string());
    let runs = |isolate: &[&str], seeds: &[&str]| {
        let run = ["run", "leaky/talk", "--set", "config.leak=static-counter"];
        let output = Command::new(leaky_binary()).args(run).args(isolate).args(seeds).output();
        let stdout = output.expect("process starts").stdout;
        String::from_utf8_lossy(&stdout).lines().filter_map(digest).collect::<Vec<String>>()
    };
    let (alone, second) = (runs(&["--isolate"], &seed), runs(&["--isolate"], &many));
    assert_eq!(alone[0], second[0]);
    let seed = ["--seed", "2", "--json"];
    assert_eq!(
        runs(&["--isolate"], &seed)[0],
        second[1],
        "no state should carry over between runs"
    );
    assert_ne!(
        runs(&[], &seed)[0],
        runs(&[], &many)[1],
        "state should carry over without --isolate"
    );
}

/// An observer receives the same events whether or not the run is isolated.
#[test]
fn isolated_run_writes_identical_trace() {
    let dir = std::env::temp_dir().join(format!("squall-{}-traces", std::process::id()));
    std::fs::create_dir_all(&dir).expect("temp directory is writable");
    let trace = |isolate: &[&str], name: &str| {
        let path = dir.join(name);
        let run = ["run", "leaky/talk", "--seed", "1", "--trace", &path.display().to_string()];
        let output =
            Command::new(leaky_binary()).args(run).args(isolate).output().expect("process starts");
        assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
        std::fs::read(path).expect("a trace was written")
    };
    let same = trace(&[], "here") == trace(&["--isolate"], "there");
    std::fs::remove_dir_all(&dir).expect("cleanup succeeds");
    assert!(same);
}

#[test]
fn aborting_run_can_be_shrunk_in_isolation() {
    let dir = std::env::temp_dir().join(format!("squall-{}-shrunk", std::process::id()));
    std::fs::create_dir_all(&dir).expect("temp directory is writable");
    let out = dir.join("small.json").display().to_string();
    let shrink = ["shrink", "leaky/talk", "--seed", "7", "--isolate", "--for", "20s"];
    let set = ["--set", "config.leak=abort", "--out", &out];
    let output =
        Command::new(leaky_binary()).args(shrink).args(set).output().expect("process starts");
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(0), "{stdout}");
    assert!(stdout.contains("UNCHANGED process/ended"), "{stdout}");
    let rerun = Command::new(leaky_binary())
        .args(["run", &out, "--isolate"])
        .output()
        .expect("process starts");
    std::fs::remove_dir_all(&dir).expect("cleanup succeeds");
    assert_eq!(rerun.status.code(), Some(1), "{}", String::from_utf8_lossy(&rerun.stdout));
}

#[test]
fn process_crash_is_a_violation_and_other_seeds_continue() {
    for (leak, expected) in [("abort", "SIGABRT"), ("stack-overflow", "stack overflow")] {
        let (lines, code) = run_isolated(leak, &["--seeds", "7..10"]);
        let matching: Vec<&String> =
            lines.iter().filter(|line| line.contains("VIOLATED  process at ")).collect();
        assert_eq!((matching.len(), code), (3, Some(1)), "{lines:#?}");
        assert!(lines.iter().any(|line| line.contains("process/ended in 3 seeds (such as 7)")));
        let rerun = lines.last().expect("a rerun command");
        let set = format!("--seed 7 --set config.leak={leak} --isolate --handler-timeout 300ms");
        assert!(rerun.contains("again ") && rerun.ends_with(&set), "{rerun}");
        let (lines, code) = run_isolated(leak, &["--seed", "7"]);
        assert_eq!(code, Some(1), "{lines:#?}");
        assert!(lines.concat().contains(expected), "{lines:#?}");
    }
}

#[test]
fn isolated_sweep_survives_aborting_protocol() {
    let dir = std::env::temp_dir().join(format!("squall-{}-isolated", std::process::id()));
    let out = dir.display().to_string();
    let sweep = ["sweep", "leaky/talk", "--isolate", "--set", "config.leak=abort"];
    let seeds = ["--seeds", "7..10", "--out", &out];
    let output =
        Command::new(leaky_binary()).args(sweep).args(seeds).output().expect("process starts");
    std::fs::remove_dir_all(&dir).expect("sweep created its directory");
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(1), "{stdout}");
    assert!(stdout.contains("process/ended"), "{stdout}");
}

#[test]
fn hung_process_is_killed_and_other_seeds_continue() {
    let (lines, code) = run_isolated("endless", &["--seeds", "7..9"]);
    let stuck = "UNDECIDED  leaky/talk, seed ";
    let matching = lines.iter().filter(|line| line.contains(stuck)).count();
    assert_eq!((matching, code), (2, Some(4)), "{lines:#?}");
    let (lines, _) = run_isolated("endless", &["--seed", "7"]);
    assert!(lines.concat().contains("has not returned for 0.3 s"), "{lines:#?}");
}

#[test]
fn determinism_check_kills_hung_second_process() {
    let set = ["--set", "config.leak=endless-elsewhere", "--patience", "300ms"];
    let run = ["run", "leaky/talk", "--seed", "1", "--check-determinism"];
    let output = Command::new(leaky_binary()).args(run).args(set).output().expect("process starts");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(4), "{stderr}");
    assert!(stderr.contains("in another process: leaky/talk, seed "), "{stderr}");
}
