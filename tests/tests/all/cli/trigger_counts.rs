//! Tests of shrinking a run whose fault waits for the nth match of a trigger.

use super::harness::{CommandOutput, TempDir, run_cli};
use serde_json::json;

/// Sweeps seed 12 of a scenario in which the coordinator crashes at a late commit. The scenario
/// does not expect the violation. `known` holds the fingerprint for the baseline.
fn sweep_late_crash(name: &str, known: &str) -> CommandOutput {
    let (dir, shipped) = (TempDir::new(name), squall_scenarios::catalogue());
    let text = run_cli(&shipped, "describe two-phase-commit/bugs/decision-not-logged --toml").out;
    let lines: Vec<&str> = text.lines().filter(|line| !line.starts_with("expect")).collect();
    let scenario = dir.write_file("late.toml", lines.join("\n"));
    let signature = "atomicity/split-decision";
    let entry = json!({"scenario": scenario, "signature": signature, "fingerprint": known});
    let baseline = json!({"version": 1, "kind": "baseline", "known": [entry]});
    let baseline = dir.write_file("known.json", baseline.to_string());
    let out = dir.path().join("out").display().to_string();
    run_cli(
        &shipped,
        &format!("sweep {scenario} --seeds 12..=12 --baseline {baseline} --out {out}"),
    )
}

#[test]
fn late_trigger_shrinks_to_the_fingerprint_of_an_early_one() {
    let seed_16 = "a70729aef3275de0";
    let output = sweep_late_crash("late-trigger", seed_16);
    assert!(output.out.contains("1 fault, 1 operation\n"), "{}", output.out);
    assert_eq!(output.exit, 0, "{}", output.out);
}

#[test]
#[ignore = "slow; `.ci/long slow` runs it"]
fn baseline_from_before_trigger_counts_were_lowered_still_matches() {
    let output = sweep_late_crash("late-trigger-stored", "2ba3ff5ceb04f93b");
    assert_eq!(output.exit, 0, "{}", output.out);
    let output = sweep_late_crash("late-trigger-other", "0000000000000001");
    assert_eq!(output.exit, 1, "{}", output.out);
}
