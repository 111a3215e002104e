//! Tests of `squall run` with multiple seeds or scenario patterns, including vacuity reports.

use super::harness::{TempDir, assert_snapshot, run_cli, run_squall};
use expect_test::expect_file;

#[test]
fn multiple_seeds_print_one_summary() {
    assert_snapshot(
        "run office/storm --seeds 20",
        expect_file!["snapshots/run-office-storm-seeds-20.txt"],
    );
}

#[test]
fn violations_are_grouped_by_signature_with_example_seed() {
    assert_snapshot(
        "run office/bugs/stale --seeds 3..=15",
        expect_file!["snapshots/run-office-bugs-stale-seeds-3-15.txt"],
    );
}

#[test]
fn unreached_mark_is_reported_as_vacuous() {
    assert_snapshot(
        "run office/promoted --seeds 5",
        expect_file!["snapshots/run-office-promoted-seeds-5.txt"],
    );
    assert_eq!(run_squall("run office/promoted --seed 5").exit, 0);
}

#[test]
fn fails_if_no_seed_finds_expected_violation() {
    assert_snapshot(
        "run office/bugs/none --seeds 5",
        expect_file!["snapshots/run-office-bugs-none-seeds-5.txt"],
    );
}

#[test]
fn glob_runs_every_matching_scenario() {
    assert_snapshot("run office/* --seed 4", expect_file!["snapshots/run-office-all-seed-4.txt"]);
    assert_snapshot(
        "run office/bugs/* --seeds 2",
        expect_file!["snapshots/run-office-bugs-all-seeds-2.txt"],
    );
}

#[test]
fn json_prints_one_object_per_run_and_summary() {
    let output = run_squall("run office/promoted --seeds 2 --json");
    let read = |line: &str| serde_json::from_str::<serde_json::Value>(line).expect("valid JSON");
    let lines: Vec<serde_json::Value> = output.out.lines().map(read).collect();
    let kinds: Vec<&str> = lines.iter().filter_map(|line| line["kind"].as_str()).collect();
    assert_eq!(kinds, ["run", "run", "summary"]);
    assert_eq!(lines[2]["vacuous"], serde_json::json!(["promoted"]));
    assert_eq!((output.exit, lines[2]["exit"].as_u64()), (1, Some(1)));
}

#[test]
fn chaos_blocked_by_budget_is_reported_as_vacuous() {
    let dir = TempDir::new("vacuous-chaos");
    let wipes = r#"office/quiet --set chaos.wipe={every="100ms",down="10ms"}"#;
    let fix =
        "`chaos.wipe` never took effect: the budget does not allow it; set `budget.wiped = 1`";
    let sweep = format!("sweep --out {}", dir.path().display());
    for command in ["run", &sweep] {
        let output = run_squall(&format!("{command} {wipes} --seeds 4"));
        assert!(
            output.exit == 1
                && output.out.contains(&format!("vacuous     no-faults in 4 runs: {fix}")),
            "{}",
            output.out
        );
        let waived =
            run_squall(&format!(r#"{command} {wipes} --seeds 4 --set checks.allow=["no-faults"]"#));
        assert!(waived.exit == 0 && !waived.out.contains(fix), "{}", waived.out);
    }
    let single_run = run_squall(&format!("run {wipes} --seed 4"));
    assert!(single_run.exit == 0 && single_run.err.contains(fix), "{}", single_run.err);
}

#[test]
fn warns_if_chaos_cannot_crash_a_node_kind() {
    let catalogue = squall_scenarios::catalogue();
    let run = "run two-phase-commit/steady --seeds 2 --set chaos.crash.every=200ms \
               --set chaos.crash.down=10ms";
    let warning =
        "warning     unused-faults in 2 runs: `chaos.crash` never crashes any `coordinator`";
    assert!(run_cli(&catalogue, run).out.contains(warning));
    assert!(!run_cli(&catalogue, &format!("{run} --set budget.down=1")).out.contains(warning));
}

#[test]
fn liveness_property_is_vacuous_without_calm_phase() {
    let run = r#"run raft/steady --seeds 2 --set scenario.duration=2s --set scenario.calm=0s
                 --set checks={eventually=["all-applied"]} --set measures={}"#;
    let output = run_cli(&squall_scenarios::catalogue(), run);
    let gap = "vacuous     unchecked-properties in 2 runs: `all-applied` is checked in the calm, \
               but the scenario has no calm";
    assert!(output.exit == 1 && output.out.contains(gap), "{}{}", output.out, output.err);
}

#[test]
fn output_and_exit_code_do_not_depend_on_jobs() {
    for arguments in [
        "office/bugs/stale --seeds 40",
        "office/storm --seeds 30 --json",
        "office/bugs/* --seeds 4",
        "office/* --seed 4",
    ] {
        let run = |jobs: &str| {
            let output = run_squall(&format!("run {arguments} {jobs}"));
            (output.out, output.err, output.exit)
        };
        let sequential = run("--jobs 1");
        assert_ne!(sequential.2, 2, "{}", sequential.1);
        assert_eq!(run("--jobs 7"), sequential, "{arguments}");
        assert_eq!(run(""), sequential, "{arguments}");
    }
}

#[test]
fn zero_jobs_is_an_error() {
    for seeds in ["--seeds 3", "--seed 3"] {
        let output = run_squall(&format!("run office/quiet {seeds} --jobs 0"));
        assert_eq!((output.exit, &*output.err), (2, "squall: --jobs 0: must be at least 1\n"));
    }
}

#[test]
fn keep_is_rejected_for_rust_nodes() {
    for seeds in ["--seeds 3..4", "--seed 3"] {
        let output = run_squall(&format!("run office/quiet {seeds} --keep kept"));
        let message = "squall: --keep is for real programs, not for Rust nodes\n";
        assert_eq!((output.exit, &*output.err), (2, message));
    }
}
