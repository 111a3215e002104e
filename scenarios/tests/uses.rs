//! The end-to-end tests of the core suite: a run, a replay and a protocol test. They are cheap
//! enough for an unoptimised build.

use libtest_mimic::{Arguments, Trial};
use serde_json::Value;
use squall_protocols::raft::Raft;
use std::process::{Command, ExitCode};

const FAILURE: &str = "raft/bugs/read-local-leader --seed 1";
const SLOW_NOTE: &str = "this build is unoptimised";
const SCRATCH: &str = env!("CARGO_TARGET_TMPDIR");

fn command(line: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
    command.args(line.split(' ')).current_dir(SCRATCH);
    command
}

/// Checks the exit code of a command, and returns its standard output and standard error.
#[track_caller]
fn squall(line: &str, code: i32) -> [String; 2] {
    let output = command(line).output().expect("squall starts");
    let texts = [output.stdout, output.stderr].map(|it| String::from_utf8_lossy(&it).into_owned());
    assert_eq!(output.status.code(), Some(code), "{line}\n{}", texts.concat());
    texts
}

fn digest(json: &str) -> String {
    let run: Value = serde_json::from_str(json).expect("one JSON object");
    run["digest"].as_str().expect("a run has a digest").to_string()
}

fn readme_run_has_its_golden_digest() {
    let [json, notes] = squall("run raft/partition --seed 42 --json", 0);
    let golden = std::fs::read_to_string("../tests/tests/all/golden.txt").expect("a checkout");
    let line = format!("raft/partition 42 {}", digest(&json));
    assert!(golden.lines().any(|it| it == line), "{line}");
    assert!(!notes.contains(SLOW_NOTE), "{notes}");
}

fn replay_opens_the_readme_failure_from_its_seed_and_its_repro() {
    squall(&format!("run {FAILURE} --pin uses-raft.json"), 0);
    for source in [FAILURE, "uses-raft.json"] {
        let [screen, _] = squall(&format!("replay {source} --headless --size 160x40"), 0);
        assert!(screen.contains("linearizable") && screen.contains('▌'), "{screen}");
    }
}

fn protocol_test_finds_a_bug_and_passes_without_it() {
    let check = squall::check::<Raft>().scenario("raft/bugs/read-local-leader.toml").seed(1);
    check.clone().finds("linearizable");
    check.set("config.bug=none").holds();
}

fn only_an_unoptimised_build_says_so_before_many_seeds() {
    let [_, notes] = squall("run raft/steady --seeds 2", 0);
    let expected = usize::from(squall::engine::IS_UNOPTIMISED);
    assert_eq!(notes.matches(SLOW_NOTE).count(), expected, "{notes}");
}

fn real_program_fails_after_a_crash_and_its_repro_repeats() {
    let scenario = "format = 1
        scenario = { protocol = 'programs', duration = '3s' }
        cluster = { nodes = 1, clients = 0 }
        faults = [{ at = '1s', nodes = 'n1', crash = { down = '100ms', unsynced = 'keep' } }]
        config.programs.node.command = ['sh', '-c', 'mkdir lock || exit 7; sleep 3600']";
    std::fs::write(format!("{SCRATCH}/uses.toml"), scenario).expect("the directory is writable");
    let [first, notes] = squall("run uses.toml --seed 1 --json --pin uses-program.json", 1);
    assert!(first.contains("status 7"), "{first}");
    assert_eq!(notes.contains(SLOW_NOTE), squall::engine::IS_UNOPTIMISED, "{notes}");
    assert_eq!(digest(&squall("run uses-program.json --json", 1)[0]), digest(&first));
}

/// Prints the reason if the host forbids tracing. `SQUALL_REQUIRE_TRACING=1` prevents the skip.
#[expect(clippy::disallowed_methods, reason = "configures the tests, not a run")]
fn must_skip_programs() -> bool {
    let report = command("doctor").output().expect("squall starts").stdout;
    let report = String::from_utf8_lossy(&report);
    let reason = report.lines().find(|line| line.contains("programs cannot run here"));
    reason.inspect(|reason| eprintln!("{reason}")).is_some()
        && std::env::var_os("SQUALL_REQUIRE_TRACING").is_none_or(|value| value != "1")
}

macro_rules! trial {
    ($test:ident) => {
        Trial::test(stringify!($test), || {
            $test();
            Ok(())
        })
    };
}

fn main() -> ExitCode {
    let trials = vec![
        trial!(readme_run_has_its_golden_digest),
        trial!(replay_opens_the_readme_failure_from_its_seed_and_its_repro),
        trial!(protocol_test_finds_a_bug_and_passes_without_it),
        trial!(only_an_unoptimised_build_says_so_before_many_seeds),
        trial!(real_program_fails_after_a_crash_and_its_repro_repeats)
            .with_ignored_flag(must_skip_programs()),
    ];
    libtest_mimic::run(&Arguments::from_args(), trials).exit_code()
}
