//! Runs TiKV's Raft library under the scenarios written for squall's own Raft.

use squall::Check;
use squall_protocols::raft::TikvRaft;

/// Returns the named Raft scenario with TiKV's Raft as the protocol. The scenario's required marks
/// are specific to squall's Raft, so `required_marks` replaces them with marks that the TiKV
/// adapter reports.
fn scenario(name: &str, reaches: &str) -> Check {
    let check = squall::check::<TikvRaft>()
        .scenario(&format!("../scenarios/raft/{name}.toml"))
        .set("scenario.protocol=tikv-raft");
    check.set(&format!("checks.sometimes={reaches}"))
}

#[test]
fn it_keeps_its_promises_when_nothing_goes_wrong() {
    scenario("steady", "[\"leader-elected\"]").seeds(0..2).holds();
}

#[test]
fn it_keeps_them_under_cuts_crashes_and_loss() {
    scenario("partition", "[\"leader-change\", \"log-truncated\"]").seeds(0..8).holds();
}

#[test]
fn it_keeps_them_over_restarts() {
    let reaches = "[\"leader-change\", \"snapshot-taken\", \"snapshot-installed\"]";
    scenario("crash-restart", reaches).seeds(0..8).holds();
}

#[test]
fn it_keeps_them_on_a_bad_network() {
    scenario("lossy-network", "[\"leader-elected\"]").seeds(0..10).holds();
}

#[test]
fn it_keeps_them_while_clocks_run_apart() {
    scenario("clock-drift", "[\"leader-change\"]").seeds(0..4).holds();
}

/// The library uses the thread-local RNG, so the adapter must prevent those random values from
/// affecting the run.
#[test]
fn a_run_of_it_is_a_function_of_its_plan() {
    scenario("partition", "[\"leader-change\"]").seeds(0..2).twice_every(1).holds();
}

#[test]
fn what_it_does_not_have_is_refused() {
    let refused = std::panic::catch_unwind(|| {
        scenario("steady", "[]").set("config.bug=commit_prior_term").seeds(0..1).holds();
    });
    let words = refused.expect_err("tikv-raft should reject planted bugs");
    let words = words.downcast_ref::<String>().map_or("", String::as_str);
    assert!(words.contains("the planted bugs are in `raft` alone"), "{words}");
}
