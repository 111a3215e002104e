//! Tests of `--check-determinism` and `--isolate`, which execute runs in a separate process.

use std::path::PathBuf;
use std::process::{Command, Output};

/// Returns the path of the `leaky` example binary, which cargo builds next to the tests.
fn leaky() -> PathBuf {
    let test = std::env::current_exe().expect("path of the test binary");
    let built = test.parent().and_then(|deps| deps.parent()).expect("tests are built into deps");
    built.join("examples").join(format!("leaky{}", std::env::consts::EXE_SUFFIX))
}

fn check(leak: &str) -> Output {
    let set = format!("config.leak={leak}");
    let run = ["run", "leaky/talk", "--seed", "1", "--check-determinism", "--set", &set];
    Command::new(leaky()).args(run).env_remove("CARGO").output().expect("process starts")
}

#[test]
fn a_run_without_leak_is_the_same_in_another_process() {
    let checked = check("nothing");
    let said = String::from_utf8_lossy(&checked.stdout);
    assert_eq!(checked.status.code(), Some(0), "{said}");
    assert!(said.contains("deterministic: "), "{said}");
}

#[test]
fn every_leak_is_found_and_its_first_event_told() {
    let leaks =
        ["hash-order", "host-clock", "thread-id", "address", "static-counter", "environment"];
    for leak in leaks {
        let checked = check(leak);
        let said = String::from_utf8_lossy(&checked.stdout);
        assert_eq!(checked.status.code(), Some(3), "{leak}: {said}");
        let told =
            said.lines().filter(|line| line.starts_with("  here ") || line.starts_with("  there "));
        let told: Vec<&str> = told.collect();
        let [here, there] = told.as_slice() else { panic!("{leak}: {said}") };
        // The first differing event must be the message with the leak, not an earlier `begin` or
        // `fine` message.
        assert_ne!(here, there, "{leak}");
        assert!(!here.contains("fine") && !here.contains("begin"), "{leak}: {here}");
    }
}

#[test]
fn what_a_node_shows_is_compared_as_well() {
    let checked = check("view");
    let said = String::from_utf8_lossy(&checked.stdout);
    assert_eq!(checked.status.code(), Some(3), "{said}");
    assert!(said.contains("heard = 3"), "{said}");
}

#[test]
fn a_handler_that_never_returns_is_named_and_ends_the_process() {
    let run = ["run", "leaky/talk", "--seeds", "7..9", "--patience", "200ms"];
    let set = ["--set", "config.leak=endless"];
    let ended = Command::new(leaky()).args(run).args(set).output().expect("process starts");
    let said = String::from_utf8_lossy(&ended.stderr);
    assert_eq!(ended.status.code(), Some(4), "{said}");
    let (run, rest) = said.trim_end().split_once(": the handler of n").expect("a handler name");
    assert_eq!(run, "squall: leaky/talk, seed 7");
    assert!(rest.contains(" for #") && rest.ends_with("has not returned for 0.2 s"), "{rest}");
}

#[test]
fn an_endless_loop_outside_the_handlers_is_told_and_ends_the_process() {
    let folder = std::env::temp_dir().join(format!("squall-{}-outside", std::process::id()));
    std::fs::create_dir_all(&folder).expect("temp directory is writable");
    let trace = folder.join("run.trace").display().to_string();
    for (set, code) in [
        ("config.leak=endless-debug", "`Debug` or `Display`"),
        ("config.leak=endless-drop", "`Drop`"),
        ("config.leak=endless-property", "a property"),
        ("config.leak=endless-properties", "`properties`"),
        ("config.leak=endless-view", "`view`"),
        ("cluster.clients=1", "`ask` or `answer`"),
    ] {
        let run = ["run", "leaky/talk", "--seed", "7", "--patience", "200ms", "--trace", &trace];
        let ended = Command::new(leaky()).args(run).args(["--set", set]).output();
        let ended = ended.expect("process starts");
        let said = String::from_utf8_lossy(&ended.stderr);
        let want = format!("squall: leaky/talk, seed 7: {code} has not returned for 0.2 s\n");
        assert_eq!((ended.status.code(), &*said), (Some(4), &*want), "{set}");
    }
    std::fs::remove_dir_all(&folder).expect("cleanup succeeds");
}

#[test]
fn a_process_that_is_aborted_leaves_the_seed_in_hand() {
    let folder = std::env::temp_dir().join(format!("squall-{}-abort", std::process::id()));
    std::fs::create_dir_all(&folder).expect("temp directory is writable");
    let seeds = |leak: &str| {
        let run = ["run", "leaky/talk", "--seeds", "7..9", "--set", leak];
        let ended = Command::new(leaky()).args(run).env("TMPDIR", &folder).output();
        assert!(ended.is_ok());
        let left = std::fs::read_dir(&folder).expect("path is readable").filter_map(Result::ok);
        let left: Vec<_> = left.filter(|entry| entry.path().is_file()).collect();
        let text = |entry: &std::fs::DirEntry| std::fs::read_to_string(entry.path());
        left.iter().map(|entry| text(entry).expect("UTF-8 text")).collect::<Vec<String>>()
    };
    assert_eq!(seeds("config.leak=nothing"), Vec::<String>::new());
    assert_eq!(seeds("config.leak=abort"), ["leaky/talk, seed 7\n"]);
    std::fs::remove_dir_all(&folder).expect("cleanup succeeds");
}

#[test]
fn a_worker_that_is_asked_by_nobody_says_so() {
    let asked = Command::new(leaky()).arg("worker").output().expect("process starts");
    let said = String::from_utf8_lossy(&asked.stderr);
    assert_eq!(asked.status.code(), Some(2), "{said}");
    assert!(said.starts_with("squall: `worker` is for squall's own use"), "{said}");
}

/// Runs each seed in its own process. Returns the stdout lines and the exit code.
fn isolated(leak: &str, seeds: &[&str]) -> (Vec<String>, Option<i32>) {
    let set = format!("config.leak={leak}");
    let run = ["run", "leaky/talk", "--isolate", "--patience", "300ms", "--set", &set];
    let ended = Command::new(leaky()).args(run).args(seeds).output().expect("process starts");
    let said = String::from_utf8_lossy(&ended.stdout);
    assert!(ended.stderr.is_empty(), "{}", String::from_utf8_lossy(&ended.stderr));
    (said.lines().map(String::from).collect(), ended.status.code())
}

#[test]
fn a_process_of_its_own_shares_nothing_with_the_run_before() {
    let seed = ["--seed", "1", "--json"];
    let many = ["--seeds", "1..3", "--json"];
    let digest = |line: &str| line.split("\"digest\":").nth(1).map(|rest| rest[..18].to_string());
    let runs = |isolate: &[&str], seeds: &[&str]| {
        let run = ["run", "leaky/talk", "--set", "config.leak=static-counter"];
        let ended = Command::new(leaky()).args(run).args(isolate).args(seeds).output();
        let said = ended.expect("process starts").stdout;
        String::from_utf8_lossy(&said).lines().filter_map(digest).collect::<Vec<String>>()
    };
    let (alone, second) = (runs(&["--isolate"], &seed), runs(&["--isolate"], &many));
    assert_eq!(alone[0], second[0]);
    let seed = ["--seed", "2", "--json"];
    assert_eq!(runs(&["--isolate"], &seed)[0], second[1], "no state should carry over between runs");
    assert_ne!(runs(&[], &seed)[0], runs(&[], &many)[1], "state should carry over without --isolate");
}

/// An observer receives the same events whether or not the run is isolated.
#[test]
fn a_run_in_a_process_of_its_own_has_the_same_trace() {
    let folder = std::env::temp_dir().join(format!("squall-{}-traces", std::process::id()));
    std::fs::create_dir_all(&folder).expect("temp directory is writable");
    let trace = |isolate: &[&str], name: &str| {
        let path = folder.join(name);
        let run = ["run", "leaky/talk", "--seed", "1", "--trace", &path.display().to_string()];
        let ran = Command::new(leaky()).args(run).args(isolate).output().expect("process starts");
        assert_eq!(ran.status.code(), Some(0), "{}", String::from_utf8_lossy(&ran.stderr));
        std::fs::read(path).expect("a trace was written")
    };
    let same = trace(&[], "here") == trace(&["--isolate"], "there");
    std::fs::remove_dir_all(&folder).expect("cleanup succeeds");
    assert!(same);
}

#[test]
fn a_protocol_that_ends_its_process_is_shrunk() {
    let folder = std::env::temp_dir().join(format!("squall-{}-shrunk", std::process::id()));
    std::fs::create_dir_all(&folder).expect("temp directory is writable");
    let out = folder.join("small.json").display().to_string();
    let shrink = ["shrink", "leaky/talk", "--seed", "7", "--isolate", "--for", "20s"];
    let set = ["--set", "config.leak=abort", "--out", &out];
    let ended = Command::new(leaky()).args(shrink).args(set).output().expect("process starts");
    let said = String::from_utf8_lossy(&ended.stdout);
    assert_eq!(ended.status.code(), Some(0), "{said}");
    assert!(said.contains("SHRUNK process/ended"), "{said}");
    let again = Command::new(leaky()).args(["run", &out, "--isolate"]).output().expect("process starts");
    std::fs::remove_dir_all(&folder).expect("cleanup succeeds");
    assert_eq!(again.status.code(), Some(1), "{}", String::from_utf8_lossy(&again.stdout));
}

#[test]
fn a_process_that_ends_is_a_violation_and_the_others_go_on() {
    for (leak, words) in [("abort", "SIGABRT"), ("stack-overflow", "stack overflow")] {
        let (lines, code) = isolated(leak, &["--seeds", "7..10"]);
        let told: Vec<&String> =
            lines.iter().filter(|line| line.contains("VIOLATED  process at ")).collect();
        assert_eq!((told.len(), code), (3, Some(1)), "{lines:#?}");
        assert!(lines.iter().any(|line| line.contains("process/ended in 3 seeds (such as 7)")));
        let again = lines.last().expect("a rerun command");
        let set = format!("--seed 7 --set config.leak={leak} --isolate");
        assert!(again.contains("again ") && again.ends_with(&set), "{again}");
        let (lines, code) = isolated(leak, &["--seed", "7"]);
        assert_eq!(code, Some(1), "{lines:#?}");
        assert!(lines.concat().contains(words), "{lines:#?}");
    }
}

#[test]
fn a_sweep_survives_a_protocol_that_aborts() {
    let folder = std::env::temp_dir().join(format!("squall-{}-isolated", std::process::id()));
    let out = folder.display().to_string();
    let sweep = ["sweep", "leaky/talk", "--isolate", "--set", "config.leak=abort"];
    let seeds = ["--seeds", "7..10", "--out", &out];
    let ended = Command::new(leaky()).args(sweep).args(seeds).output().expect("process starts");
    std::fs::remove_dir_all(&folder).expect("sweep created its directory");
    let said = String::from_utf8_lossy(&ended.stdout);
    assert_eq!(ended.status.code(), Some(1), "{said}");
    assert!(said.contains("process/ended"), "{said}");
}

#[test]
fn a_process_that_hangs_is_ended_and_the_others_go_on() {
    let (lines, code) = isolated("endless", &["--seeds", "7..9"]);
    let stuck = "UNDECIDED  leaky/talk, seed ";
    let told = lines.iter().filter(|line| line.contains(stuck)).count();
    assert_eq!((told, code), (2, Some(4)), "{lines:#?}");
    let (lines, _) = isolated("endless", &["--seed", "7"]);
    assert!(lines.concat().contains("has not returned for 0.3 s"), "{lines:#?}");
}

#[test]
fn a_second_process_that_hangs_is_ended() {
    let set = ["--set", "config.leak=endless-elsewhere", "--patience", "300ms"];
    let run = ["run", "leaky/talk", "--seed", "1", "--check-determinism"];
    let ended = Command::new(leaky()).args(run).args(set).output().expect("process starts");
    let said = String::from_utf8_lossy(&ended.stderr);
    assert_eq!(ended.status.code(), Some(4), "{said}");
    assert!(said.contains("in another process: leaky/talk, seed "), "{said}");
}
