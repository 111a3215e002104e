//! Runs TiKV's Raft library under the scenarios written for squall's own Raft.

use squall::Check;
use squall_protocols::raft::TikvRaft;

/// Returns the named Raft scenario, set up to run TiKV's Raft. The scenario requires marks that
/// only squall's own Raft reports. They are replaced by `required_marks`, which the TiKV adapter
/// reports.
fn scenario(name: &str, required_marks: &str) -> Check {
    let check = squall::check::<TikvRaft>()
        .scenario(&format!("../scenarios/raft/{name}.toml"))
        .set("scenario.protocol=tikv-raft");
    check.set(&format!("checks.sometimes={required_marks}"))
}

#[test]
fn properties_hold_without_faults() {
    scenario("steady", "[\"leader-elected\"]").seeds(0..2).holds();
}

#[test]
fn properties_hold_under_partitions_crashes_and_loss() {
    scenario("partition", "[\"leader-change\", \"log-truncated\"]").seeds(0..8).holds();
}

#[test]
fn properties_hold_across_restarts() {
    let required_marks = "[\"leader-change\", \"snapshot-taken\", \"snapshot-installed\"]";
    scenario("crash-restart", required_marks).seeds(0..8).holds();
}

#[test]
fn properties_hold_on_lossy_network() {
    scenario("lossy-network", "[\"leader-elected\"]").seeds(0..10).holds();
}

#[test]
fn properties_hold_under_clock_drift() {
    scenario("clock-drift", "[\"leader-change\"]").seeds(0..4).holds();
}

/// The library uses the thread-local RNG, so the adapter must prevent those random values from
/// affecting the run.
#[test]
fn runs_are_deterministic() {
    scenario("partition", "[\"leader-change\"]").seeds(0..2).twice_every(1).holds();
}

#[test]
fn planted_bug_setting_is_rejected() {
    let result = std::panic::catch_unwind(|| {
        scenario("steady", "[]").set("config.bug=commit_prior_term").seeds(0..1).holds();
    });
    let message = result.expect_err("tikv-raft should reject planted bugs");
    let message = message.downcast_ref::<String>().map_or("", String::as_str);
    assert!(message.contains("only `raft` has planted bugs"), "{message}");
}
