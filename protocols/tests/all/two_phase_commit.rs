//! Runs the two-phase commit scenarios: the correct implementation passes, and every planted bug is
//! found.

use crate::helpers::{assert_finds_bug, scenario};
use squall_protocols::two_phase_commit::TwoPhaseCommit;

#[test]
fn properties_hold_without_faults() {
    scenario::<TwoPhaseCommit>("steady").seeds(0..10).holds();
}

#[test]
fn properties_hold_when_coordinator_crashes_during_decision() {
    scenario::<TwoPhaseCommit>("crash-point").seeds(0..40).holds();
}

#[test]
fn properties_hold_under_partitions() {
    scenario::<TwoPhaseCommit>("partition").seeds(0..20).holds();
}

#[test]
fn properties_hold_under_all_faults() {
    scenario::<TwoPhaseCommit>("everything").seeds(0..40).holds();
}

/// Two-phase locking also preserves real-time order, so the protocol provides a stronger isolation
/// level than it declares.
#[test]
fn transactions_are_strictly_serializable() {
    scenario::<TwoPhaseCommit>("steady")
        .set("checks.isolation=strict-serializable")
        .seeds(0..10)
        .holds();
}

#[test]
fn finds_missing_cooperative_termination() {
    assert_finds_bug::<TwoPhaseCommit>(
        "no-cooperative-termination",
        1,
        "no-lock-forever/held-too-long",
    );
}

#[test]
fn finds_unilateral_abort_after_yes_vote() {
    assert_finds_bug::<TwoPhaseCommit>("unilateral-abort-after-yes", 0, "atomicity/split-decision");
}

#[test]
fn finds_decision_not_logged() {
    assert_finds_bug::<TwoPhaseCommit>("decision-not-logged", 1, "atomicity/split-decision");
}

#[test]
fn finds_read_locks_released_early() {
    assert_finds_bug::<TwoPhaseCommit>("read-locks-released-early", 0, "isolation");
}

#[test]
fn three_phase_commit_tolerates_coordinator_crash() {
    scenario::<TwoPhaseCommit>("three-phase").seeds(0..40).holds();
}

#[test]
fn finds_unilateral_decision_in_three_phase_commit() {
    assert_finds_bug::<TwoPhaseCommit>("three-phase-decides-alone", 4, "atomicity/split-decision");
}

/// Checks that the `money-conserved` property can detect a bug. No planted-bug scenario names it as
/// the expected violation.
#[test]
fn partial_transfer_violates_money_conservation() {
    let split = scenario::<TwoPhaseCommit>("bugs/decision-not-logged").set("checks.always=[]");
    let split = split.set("checks.isolation=none").seeds(0..20);
    split.finds("money-conserved");
}
