//! Runs the saga scenarios: the correct implementation passes, and every planted bug is found.

use crate::trial::{check_bug, scenario};
use squall_protocols::saga::Saga;

#[test]
fn nothing_goes_wrong_when_nothing_goes_wrong() {
    scenario::<Saga>("steady").seeds(0..10).holds();
}

#[test]
fn it_survives_everything() {
    scenario::<Saga>("everything").seeds(0..40).holds();
}

#[test]
fn it_has_no_isolation() {
    scenario::<Saga>("no-isolation").seeds(0..3).finds("isolation");
}

#[test]
fn finds_compensation_before_action() {
    check_bug::<Saga>("compensation-before-action", 0, "all-or-nothing/step-left");
}

#[test]
fn finds_no_idempotency_key() {
    check_bug::<Saga>("no-idempotency-key", 0, "effects-once/again");
}

#[test]
fn finds_saga_not_logged() {
    check_bug::<Saga>("saga-not-logged", 1, "money-conserved");
}
