//! Runs the transactional outbox scenarios: the correct implementation passes, and every planted
//! bug is found.

use crate::trial::{check_bug, scenario};
use squall_protocols::outbox::Outbox;

#[test]
fn nothing_goes_wrong_when_nothing_goes_wrong() {
    scenario::<Outbox>("steady").seeds(0..10).holds();
}

#[test]
fn it_survives_everything() {
    scenario::<Outbox>("everything").seeds(0..40).holds();
}

#[test]
fn finds_key_after_effect() {
    check_bug::<Outbox>("key-after-effect", 1, "effects-once/given-twice");
}

#[test]
fn finds_dual_write() {
    check_bug::<Outbox>("dual-write", 0, "money-conserved");
}
