//! Runs the scenarios for the third-party `foca` crate, a SWIM implementation.

use squall::Check;
use squall_protocols::foca::Foca;

fn scenario(name: &str) -> Check {
    squall::check::<Foca>().scenario(&format!("../scenarios/foca/{name}.toml"))
}

#[test]
fn members_join_and_detect_crashes() {
    scenario("crash").seeds(0..8).holds();
}

#[test]
fn membership_converges_after_faults_end() {
    scenario("everything").seeds(0..10).holds();
}

#[test]
fn runs_are_deterministic() {
    scenario("everything").seeds(0..4).twice_every(1).holds();
}

/// A node restarts under its old identity, which foca forbids, so membership never converges.
#[test]
fn finds_reused_member_identity() {
    let check = scenario("bugs/same-name");
    check.clone().seeds(0..10).finds("membership-converges");
    check.set("config.bug=none").seeds(0..10).holds();
}

/// All nodes declare each other down, and then renew their identities at the same time.
#[test]
fn members_rejoin_after_all_have_renewed_their_identities() {
    let faults = "faults=[{ at = '10ms', for = '3s', nodes = 'n1', hold = {} }, \
                  { at = '4s', for = '3200ms', nodes = 'n1', hold = {} }]";
    let sets = ["chaos={}", "cluster.nodes=3", "network.loss=0%", "network.latency=5500us", faults];
    sets.into_iter().fold(scenario("everything"), Check::set).seeds(0..12).holds();
}
