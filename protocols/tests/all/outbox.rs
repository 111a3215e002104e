//! Runs the transactional outbox scenarios: the correct implementation passes, and every planted
//! bug is found.

use crate::helpers::{assert_finds_bug, scenario};
use squall_protocols::outbox::Outbox;

#[test]
fn properties_hold_without_faults() {
    scenario::<Outbox>("steady").seeds(0..10).holds();
}

#[test]
fn properties_hold_under_all_faults() {
    scenario::<Outbox>("everything").seeds(0..40).holds();
}

#[test]
fn finds_idempotency_key_stored_after_side_effect() {
    assert_finds_bug::<Outbox>("key-after-effect", 1, "effects-once/given-twice");
}

#[test]
fn finds_dual_write() {
    assert_finds_bug::<Outbox>("dual-write", 0, "money-conserved");
}
