//! Runs the distributed lock scenarios and checks which lock designs prevent lost updates.

use crate::trial::scenario;
use squall_protocols::locks::Locks;

#[test]
fn a_lease_with_tokens_protects_what_it_is_for() {
    scenario::<Locks>("fenced-lease").seeds(0..20).holds();
}

#[test]
fn redlock_protects_while_clocks_are_right() {
    scenario::<Locks>("redlock").seeds(0..20).holds();
}

#[test]
fn finds_the_holder_that_is_paused_past_its_lease() {
    let unfenced = scenario::<Locks>("bugs/lease-without-fencing");
    unfenced.clone().seed(3).finds("no-lost-update");
    unfenced.set("config.fencing=true").seeds(0..20).holds();
}

#[test]
fn finds_two_majorities_when_stores_forget() {
    let restart = scenario::<Locks>("redlock-fast-restart");
    restart.clone().seed(1).finds("no-lost-update");
    restart.set("config.persistence=always").seeds(0..20).holds();
}

#[test]
fn finds_two_majorities_when_clocks_jump() {
    let jump = scenario::<Locks>("bugs/redlock-clock-jump");
    jump.clone().seed(3).finds("no-lost-update");
    jump.set("config.expiry=monotonic").seeds(0..20).holds();
}
