//! Runs the distributed lock scenarios and checks which lock designs prevent lost updates.

use crate::helpers::scenario;
use squall_protocols::locks::Locks;

#[test]
fn fencing_tokens_prevent_lost_updates() {
    scenario::<Locks>("fenced-lease").seeds(0..20).holds();
}

#[test]
fn redlock_is_safe_with_accurate_clocks() {
    scenario::<Locks>("redlock").seeds(0..20).holds();
}

#[test]
fn finds_lock_holder_paused_past_lease_expiry() {
    let unfenced = scenario::<Locks>("bugs/lease-without-fencing");
    unfenced.clone().seed(3).finds("no-lost-update");
    unfenced.set("config.fencing=true").seeds(0..20).holds();
}

#[test]
fn redlock_loses_updates_after_restart_without_persistence() {
    let restart = scenario::<Locks>("redlock-fast-restart");
    restart.clone().seed(1).finds("no-lost-update");
    restart.set("config.persistence=always").seeds(0..20).holds();
}

#[test]
fn redlock_loses_updates_after_clock_jump() {
    let jump = scenario::<Locks>("bugs/redlock-clock-jump");
    jump.clone().seed(3).finds("no-lost-update");
    jump.set("config.expiry=monotonic").seeds(0..20).holds();
}
