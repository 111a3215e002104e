//! Runs the two-phase commit scenarios: the correct implementation passes, and every planted bug is
//! found.

use crate::trial::{check_bug, scenario};
use squall_protocols::two_phase_commit::TwoPhaseCommit;

#[test]
fn nothing_goes_wrong_when_nothing_goes_wrong() {
    scenario::<TwoPhaseCommit>("steady").seeds(0..10).holds();
}

#[test]
fn it_survives_a_coordinator_that_dies_deciding() {
    scenario::<TwoPhaseCommit>("crash-point").seeds(0..40).holds();
}

#[test]
fn it_survives_cuts() {
    scenario::<TwoPhaseCommit>("partition").seeds(0..20).holds();
}

#[test]
fn it_survives_everything() {
    scenario::<TwoPhaseCommit>("everything").seeds(0..40).holds();
}

/// Two-phase locking also preserves real-time order, which is stronger than the declared isolation
/// level.
#[test]
fn it_is_strict_serializable() {
    scenario::<TwoPhaseCommit>("steady")
        .set("checks.isolation=strict-serializable")
        .seeds(0..10)
        .holds();
}

#[test]
fn finds_no_cooperative_termination() {
    check_bug::<TwoPhaseCommit>("no-cooperative-termination", 1, "no-lock-forever/held-too-long");
}

#[test]
fn finds_unilateral_abort_after_yes() {
    check_bug::<TwoPhaseCommit>("unilateral-abort-after-yes", 0, "atomicity/split-decision");
}

#[test]
fn finds_decision_not_logged() {
    check_bug::<TwoPhaseCommit>("decision-not-logged", 1, "atomicity/split-decision");
}

#[test]
fn finds_read_locks_released_early() {
    check_bug::<TwoPhaseCommit>("read-locks-released-early", 0, "isolation");
}

#[test]
fn three_phases_outlive_their_coordinator() {
    scenario::<TwoPhaseCommit>("three-phase").seeds(0..40).holds();
}

#[test]
fn finds_three_phase_decides_alone() {
    check_bug::<TwoPhaseCommit>("three-phase-decides-alone", 4, "atomicity/split-decision");
}

/// Covers `money-conserved`, which is not the expected violation of any bug scenario.
#[test]
fn money_is_lost_with_half_a_transfer() {
    let split = scenario::<TwoPhaseCommit>("bugs/decision-not-logged").set("checks.always=[]");
    let split = split.set("checks.isolation=none").seeds(0..20);
    split.finds("money-conserved");
}
