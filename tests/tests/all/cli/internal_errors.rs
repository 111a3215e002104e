//! Checks that a panic in squall's own code exits with code 70, while API misuse by a protocol is
//! reported as a violation.

use super::desk::Folder;
use super::mirror::{Mirror, SCENARIO, squall};
use std::panic::{AssertUnwindSafe, catch_unwind};

const BUG: &str = ": a valid fault has exactly one kind, at ";

#[track_caller]
fn assert_internal(command: &str) {
    let said = squall(command);
    assert_eq!(said.exit, 70, "{command}: {}{}", said.out, said.err);
    let want = format!("squall: internal error in mirror/writes, seed 7{BUG}");
    assert!(said.err.contains(&want), "{command}: {}", said.err);
    assert!(!said.out.contains("VIOLATED"), "{command}: {}", said.out);
}

#[test]
fn every_command_names_scenario_and_seed() {
    let folder = Folder::new("internal");
    let path = folder.path().display();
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
            assert_internal(&format!("{command} mirror/writes --set config.bug={bug} {rest}"));
        }
    }
}

#[test]
fn a_bug_in_a_candidate_names_the_run_that_is_shrunk() {
    let folder = Folder::new("internal-candidate");
    let path = folder.path().display();
    let scenario = "mirror/writes --set config.bug=overflow-and-engine";
    assert_eq!(squall(&format!("run {scenario} --seed 7")).exit, 1);
    for jobs in [1, 3] {
        assert_internal(&format!("shrink {scenario} --seed 7 --jobs {jobs} --out {path}/a.json"));
    }
    assert_eq!(folder.names(), Vec::<String>::new());
    assert_internal(&format!("sweep {scenario} --seeds 7..8 --out {path}"));
}

fn failure_of_test(check: squall::Check, bug: &str) -> String {
    let folder = Folder::new(&format!("internal-test-{bug}"));
    let check = check.scenario(SCENARIO).named("writes").seeds(7..8).regressions(folder.path());
    let check = check.set(&format!("config.bug={bug}"));
    let panic = catch_unwind(AssertUnwindSafe(|| check.holds())).expect_err("check should fail");
    panic.downcast_ref::<String>().expect("a panic message").clone()
}

#[test]
fn a_test_names_scenario_and_seed() {
    for bug in ["engine-in-handler", "overflow-and-engine"] {
        let message = failure_of_test(squall::check::<Mirror>(), bug);
        assert!(
            message.starts_with(&format!("internal error in writes, seed 7{BUG}")),
            "{message}"
        );
    }
}

#[test]
fn an_isolated_run_reports_it_from_its_process() {
    let message = failure_of_test(squall::check::<Mirror>().isolate(), "engine-in-monitor");
    assert!(message.starts_with(&format!("internal error in writes, seed 7{BUG}")), "{message}");
}

#[test]
fn a_failing_test_lists_the_changed_settings() {
    let message = failure_of_test(squall::check::<Mirror>(), "overflow");
    assert!(message.contains("config.buffer 4 -> 2"), "{message}");
}

#[test]
fn a_misuse_of_the_api_is_a_violation_at_its_usual_location() {
    for (bug, message, file) in [
        ("undeclared-mark", "does not declare `nowhere` in MARKS", "engine/src/sim/watch.rs"),
        ("undeclared-chance", "does not declare `nowhere` in CHANCES", "engine/src/chance.rs"),
        ("undeclared-measure", "`nowhere` in MEASURES", "engine/src/sim/stats/mod.rs"),
        ("division", "attempt to divide by zero", "engine/src/units/mod.rs"),
        ("no-runtime", "works in the tasks of a node alone", "squall/src/tasks/runtime.rs"),
    ] {
        let said = squall(&format!("run mirror/writes --seed 7 --set config.bug={bug} --json"));
        assert_eq!(said.exit, 1, "{bug}: {}", said.err);
        assert!(said.out.contains(message) && said.out.contains(file), "{}", said.out);
    }
}
