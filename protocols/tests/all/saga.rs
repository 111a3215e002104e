//! Runs the saga scenarios: the correct implementation passes, and every planted bug is found.

use crate::helpers::{assert_finds_bug, count_runs_reaching, scenario};
use squall_protocols::saga::Saga;

#[test]
fn properties_hold_without_faults() {
    scenario::<Saga>("steady").seeds(0..10).holds();
}

#[test]
fn refused_deposit_is_no_timeout() {
    let steady = scenario::<Saga>("steady").seeds(0..2);
    assert_eq!(count_runs_reaching(&steady, "compensated"), 2);
    assert_eq!(count_runs_reaching(&steady, "timed-out"), 0);
}

#[test]
fn properties_hold_under_all_faults() {
    scenario::<Saga>("everything").seeds(0..40).holds();
}

#[test]
fn sagas_do_not_provide_isolation() {
    scenario::<Saga>("no-isolation").seeds(0..3).finds("isolation");
}

#[test]
fn finds_compensation_before_action() {
    assert_finds_bug::<Saga>("compensation-before-action", 0, "all-or-nothing/step-left");
}

#[test]
fn finds_missing_idempotency_key() {
    assert_finds_bug::<Saga>("no-idempotency-key", 0, "effects-once/again");
}

#[test]
fn finds_saga_not_logged() {
    assert_finds_bug::<Saga>("saga-not-logged", 1, "money-conserved");
}
