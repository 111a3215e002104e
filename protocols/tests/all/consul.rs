//! Runs the Consul scenarios: the properties hold, a lock without a sequencer allows lost updates,
//! and every planted bug is found.

use crate::helpers::{assert_finds_bug, scenario};
use squall_protocols::consul::Consul;

#[test]
fn properties_hold_without_faults() {
    scenario::<Consul>("steady").seeds(0..5).holds();
}

#[test]
fn properties_hold_under_all_faults() {
    scenario::<Consul>("everything").seeds(0..10).holds();
}

#[test]
fn lock_without_sequencer_allows_lost_updates() {
    let pause = scenario::<Consul>("lock-after-pause");
    pause.clone().seeds(0..5).finds("no-lost-update");
    pause.set("config.sequencer=true").seeds(0..10).holds();
}

#[test]
fn stale_reads_are_not_linearizable() {
    let cut = r#"faults=[{at="5s",for="10s",partition={isolate="server3"}}]"#;
    let reads = scenario::<Consul>("steady").set(cut);
    reads.clone().set("config.consistency=stale").seeds(0..5).finds("linearizable");
    reads.set("config.consistency=consistent").seeds(0..5).holds();
}

/// While the servers are unreachable, no client acquires the lock and no consumer discovers a
/// service instance.
#[test]
fn isolating_servers_blocks_locking_and_discovery() {
    let cut = r#"faults=[{at="0s",for="30s",through_calm=true,partition={isolate="server"}}]"#;
    let cut = scenario::<Consul>("steady").set(cut).set("checks.sometimes=[]").seed(0);
    cut.clone().set("checks.eventually=[\"lock-is-acquired\"]").finds("lock-is-acquired");
    cut.set("checks.eventually=[\"consumers-know\"]").finds("consumers-know");
}

#[test]
fn finds_session_timer_not_reset_on_new_leader() {
    assert_finds_bug::<Consul>(
        "session-timer-not-reset-on-new-leader",
        0,
        "session-lasts/ended-early",
    );
}

#[test]
fn finds_anti_entropy_deregistering_live_instance() {
    assert_finds_bug::<Consul>("anti-entropy-replaces-warm-node", 0, "instance-stays/deregistered");
}

/// The lock delay is measured on the current leader's clock, so it ends too soon if that clock runs
/// fast.
#[test]
fn fast_clock_shortens_lock_delay() {
    let pause = scenario::<Consul>("lock-after-pause").set("config.sequencer=true");
    let pause = pause.set("checks.always=[\"lock-delay\"]").set("config.lock_retry_time=100ms");
    pause.clone().seeds(0..10).holds();
    pause.set("clocks.drift=\"50%\"").seeds(0..10).finds("lock-delay/too-soon");
}
