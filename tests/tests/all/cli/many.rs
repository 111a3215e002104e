//! Tests of `squall run` with multiple seeds or scenario patterns, including vacuity reports.

use super::desk::{Folder, check, say, squall};
use expect_test::expect_file;

#[test]
fn many_seeds_have_one_summary() {
    check("run office/storm --seeds 20", expect_file!["snapshots/run-office-storm-seeds-20.txt"]);
}

#[test]
fn violations_are_counted_by_signature_with_an_example() {
    check(
        "run office/bugs/stale --seeds 3..=15",
        expect_file!["snapshots/run-office-bugs-stale-seeds-3-15.txt"],
    );
}

#[test]
fn a_point_that_no_seed_reached_is_vacuous() {
    check(
        "run office/promoted --seeds 5",
        expect_file!["snapshots/run-office-promoted-seeds-5.txt"],
    );
    assert_eq!(squall("run office/promoted --seed 5").exit, 0);
}

#[test]
fn an_expected_violation_that_no_seed_brought_fails() {
    check(
        "run office/bugs/none --seeds 5",
        expect_file!["snapshots/run-office-bugs-none-seeds-5.txt"],
    );
}

#[test]
fn patterns_run_every_scenario_that_matches() {
    check("run office/* --seed 4", expect_file!["snapshots/run-office-all-seed-4.txt"]);
    check("run office/bugs/* --seeds 2", expect_file!["snapshots/run-office-bugs-all-seeds-2.txt"]);
}

#[test]
fn json_has_an_object_a_run_and_one_that_sums_up() {
    let said = squall("run office/promoted --seeds 2 --json");
    let read = |line: &str| serde_json::from_str::<serde_json::Value>(line).expect("valid JSON");
    let lines: Vec<serde_json::Value> = said.out.lines().map(read).collect();
    let kinds: Vec<&str> = lines.iter().filter_map(|line| line["kind"].as_str()).collect();
    assert_eq!(kinds, ["run", "run", "summary"]);
    assert_eq!(lines[2]["vacuous"], serde_json::json!(["promoted"]));
    assert_eq!((said.exit, lines[2]["exit"].as_u64()), (1, Some(1)));
}

#[test]
fn chaos_without_room_is_vacuous_over_seeds_and_a_warning_for_one() {
    let folder = Folder::new("vacuous-chaos");
    let wipes = r#"office/quiet --set chaos.wipe={every="100ms",down="10ms"}"#;
    let fix =
        "`chaos.wipe` never took effect: the budget has no room for it; set `budget.wiped = 1`";
    let sweep = format!("sweep --out {}", folder.path().display());
    for command in ["run", &sweep] {
        let said = squall(&format!("{command} {wipes} --seeds 4"));
        assert!(said.exit == 1 && said.out.contains(&format!("vacuous     {fix}")), "{}", said.out);
        let waived =
            squall(&format!(r#"{command} {wipes} --seeds 4 --set checks.allow=["no-faults"]"#));
        assert!(waived.exit == 0 && !waived.out.contains(fix), "{}", waived.out);
    }
    let one = squall(&format!("run {wipes} --seed 4"));
    assert!(one.exit == 0 && one.err.contains(fix), "{}", one.err);
}

#[test]
fn a_kind_of_node_that_chaos_cannot_crash_gets_a_warning() {
    let catalogue = squall_scenarios::catalogue();
    let run = "run two-phase-commit/steady --seeds 2 --set chaos.crash.every=200ms \
               --set chaos.crash.down=10ms";
    let warning = "warning     `chaos.crash` spares every `coordinator`";
    assert!(say(&catalogue, run).out.contains(warning));
    assert!(!say(&catalogue, &format!("{run} --set budget.down=1")).out.contains(warning));
}

#[test]
fn a_property_of_the_calm_is_vacuous_without_a_calm() {
    let run = r#"run raft/steady --seeds 2 --set scenario.duration=2s --set scenario.calm=0s
                 --set checks={eventually=["all-applied"]} --set measures={}"#;
    let said = say(&squall_scenarios::catalogue(), run);
    let gap = "vacuous     `all-applied` is checked in the calm, and there is none";
    assert!(said.exit == 1 && said.out.contains(gap), "{}{}", said.out, said.err);
}
