//! Runs the SWIM scenarios: the correct implementation passes, and every planted bug is found.

use crate::helpers::{assert_finds_bug, scenario};
use squall_protocols::swim::Swim;

#[test]
fn no_member_is_suspected_without_faults() {
    scenario::<Swim>("steady").seeds(0..10).holds();
}

#[test]
fn crashes_are_detected_in_time() {
    scenario::<Swim>("crash").seeds(0..10).holds();
}

#[test]
fn membership_converges_after_partition_heals() {
    scenario::<Swim>("partition").seeds(0..20).holds();
}

#[test]
fn lossy_network_causes_few_false_positives() {
    scenario::<Swim>("lossy").seeds(0..10).holds();
}

#[test]
fn slow_node_does_not_declare_peers_dead() {
    scenario::<Swim>("slow-node").seeds(0..10).holds();
}

/// A member that is short of CPU time still responds in time. If the slowdown is 100 times greater,
/// the member is declared dead although it is still running.
#[test]
fn only_extreme_cpu_starvation_causes_false_positives() {
    scenario::<Swim>("slow-member").seed(0).holds();
    let small =
        scenario::<Swim>("slow-member").set("cluster.nodes=20").set("scenario.duration=90s");
    small.clone().seeds(0..3).holds();
    small.set("faults.slow-1.slow.cpu=\"9999x\"").seeds(0..5).finds("false-positives");
}

#[test]
fn properties_hold_under_all_faults() {
    scenario::<Swim>("everything").seeds(0..40).holds();
}

/// Uses 100 nodes; the golden digest tests run this scenario with all 1,000.
#[test]
fn hundred_nodes_join_from_cold_start() {
    scenario::<Swim>("thousand").set("cluster.nodes=100").seeds(0..2).holds();
}

#[test]
fn finds_false_positives_without_lifeguard() {
    assert_finds_bug::<Swim>("no-lifeguard", 0, "false-deaths");
}

#[test]
fn finds_missing_incarnation_bump() {
    assert_finds_bug::<Swim>("no-incarnation-bump", 0, "membership-converges/never");
}

#[test]
fn finds_stale_alive_message_overriding_newer_state() {
    assert_finds_bug::<Swim>("stale-alive-wins", 0, "incarnation-order");
}

/// Nodes restarted with a one-hour probe interval do not detect a later crash in time.
#[test]
fn long_probe_interval_leaves_crash_undetected() {
    let rare_probes = r#"
        [scenario]
        duration = "120s"
        calm = "10s"
        [cluster]
        nodes = 5
        [[faults]]
        name = "blind"
        at = "5s"
        nodes = "all"
        restart = { down = "100ms", config = { probe_interval = "1h" } }
        [[faults]]
        at = "15s"
        nodes = "n5"
        crash = {}
    "#;
    let check = squall::check::<Swim>().scenario(rare_probes);
    check.seeds(0..3).finds("crash-known/unknown");
}
