//! Checks that a panic in squall's own code exits with code 70, while API misuse by a protocol is
//! reported as a violation.

use super::harness::TempDir;
use super::mirror_protocol::{MirrorProtocol, SCENARIO, run_squall};
use std::panic::{AssertUnwindSafe, catch_unwind};

const PANIC_MESSAGE: &str = ": a valid fault has exactly one kind, at ";

#[track_caller]
fn assert_internal_error(command: &str) {
    let output = run_squall(command);
    assert_eq!(output.exit, 70, "{command}: {}{}", output.out, output.err);
    let want = format!("squall: internal error in mirror/writes, seed 7{PANIC_MESSAGE}");
    assert!(output.err.contains(&want), "{command}: {}", output.err);
    assert!(!output.out.contains("VIOLATED"), "{command}: {}", output.out);
}

#[test]
fn internal_error_names_scenario_and_seed_in_every_command() {
    let dir = TempDir::new("internal");
    let path = dir.path().display();
    for bug in ["engine-in-handler", "engine-in-monitor"] {
        for (command, rest) in [
            ("run", "--seed 7".to_string()),
            ("run", "--seeds 7..9".to_string()),
            ("sweep", format!("--seeds 7..8 --jobs 2 --out {path}/{bug}")),
            ("shrink", format!("--seed 7 --out {path}/small.json")),
            ("explain", "--seed 7".to_string()),
            ("replay", "--seed 7 --headless".to_string()),
            ("report", format!("--seed 7 --html {path}/page.html")),
        ] {
            assert_internal_error(&format!(
                "{command} mirror/writes --set config.bug={bug} {rest}"
            ));
        }
    }
}

#[test]
fn internal_error_while_shrinking_reports_original_run() {
    let dir = TempDir::new("internal-candidate");
    let path = dir.path().display();
    let scenario = "mirror/writes --set config.bug=overflow-and-engine";
    assert_eq!(run_squall(&format!("run {scenario} --seed 7")).exit, 1);
    for jobs in [1, 3] {
        assert_internal_error(&format!(
            "shrink {scenario} --seed 7 --jobs {jobs} --out {path}/a.json"
        ));
    }
    assert_eq!(dir.file_names(), Vec::<String>::new());
    assert_internal_error(&format!("sweep {scenario} --seeds 7..8 --out {path}"));
}

fn check_failure_message(check: squall::Check, bug: &str) -> String {
    let dir = TempDir::new(&format!("internal-test-{bug}"));
    let check = check.scenario(SCENARIO).named("writes").seeds(7..8).regressions(dir.path());
    let check = check.set(&format!("config.bug={bug}"));
    let panic = catch_unwind(AssertUnwindSafe(|| check.holds())).expect_err("check should fail");
    panic.downcast_ref::<String>().expect("a panic message").clone()
}

#[test]
fn internal_error_in_test_names_scenario_and_seed() {
    for bug in ["engine-in-handler", "overflow-and-engine"] {
        let message = check_failure_message(squall::check::<MirrorProtocol>(), bug);
        assert!(
            message.starts_with(&format!("internal error in writes, seed 7{PANIC_MESSAGE}")),
            "{message}"
        );
    }
}

#[test]
fn isolated_run_propagates_internal_error() {
    let message =
        check_failure_message(squall::check::<MirrorProtocol>().isolate(), "engine-in-monitor");
    assert!(
        message.starts_with(&format!("internal error in writes, seed 7{PANIC_MESSAGE}")),
        "{message}"
    );
}

#[test]
fn failing_test_lists_settings_changed_by_shrinking() {
    let message = check_failure_message(squall::check::<MirrorProtocol>(), "overflow");
    assert!(message.contains("config.buffer 4 -> 2"), "{message}");
}

#[test]
fn undeclared_name_is_reported_without_a_line_of_squall() {
    for (bug, list) in [("undeclared-mark", "MARKS"), ("undeclared-measure", "MEASURES")] {
        let output = run_squall(&format!("run mirror/writes --seed 7 --set config.bug={bug}"));
        assert_eq!(output.exit, 1, "{bug}: {}", output.err);
        let want = format!("unknown name: the protocol does not declare `nowhere` in {list}");
        assert!(output.out.contains(&want) && !output.out.contains(".rs"), "{}", output.out);
    }
}

#[test]
fn api_misuse_is_reported_as_violation_with_location() {
    for (bug, message, file) in [
        (
            "undeclared-chance",
            "does not declare `nowhere` in CHANCES",
            "engine/src/api/fault_points.rs",
        ),
        ("division", "attempt to divide by zero", "engine/src/base/units/mod.rs"),
        ("no-runtime", "works in the tasks of a node alone", "squall/src/tasks/runtime.rs"),
    ] {
        let output =
            run_squall(&format!("run mirror/writes --seed 7 --set config.bug={bug} --json"));
        assert_eq!(output.exit, 1, "{bug}: {}", output.err);
        assert!(output.out.contains(message) && output.out.contains(file), "{}", output.out);
    }
}
