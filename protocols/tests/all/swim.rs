//! Runs the SWIM scenarios: the correct implementation passes, and every planted bug is found.

use crate::trial::{check_bug, scenario};
use squall_protocols::swim::Swim;

#[test]
fn nobody_is_suspected_when_nothing_goes_wrong() {
    scenario::<Swim>("steady").seeds(0..10).holds();
}

#[test]
fn crashes_are_known_in_time() {
    scenario::<Swim>("crash").seeds(0..10).holds();
}

#[test]
fn parts_that_were_cut_off_meet_again() {
    scenario::<Swim>("partition").seeds(0..20).holds();
}

#[test]
fn a_bad_network_kills_hardly_anybody() {
    scenario::<Swim>("lossy").seeds(0..10).holds();
}

#[test]
fn a_slow_node_takes_nobody_for_dead() {
    scenario::<Swim>("slow-node").seeds(0..10).holds();
}

/// A CPU-starved member still responds in time. With a slowdown 100 times greater, the member is
/// declared dead although it is running.
#[test]
fn nobody_alive_is_declared_dead_because_its_processor_is_slow() {
    scenario::<Swim>("slow-member").seed(0).holds();
    let small =
        scenario::<Swim>("slow-member").set("cluster.nodes=20").set("scenario.duration=90s");
    small.clone().seeds(0..3).holds();
    small.set("faults.slow-1.slow.cpu=\"9999x\"").seeds(0..5).finds("false-positives");
}

#[test]
fn it_survives_everything() {
    scenario::<Swim>("everything").seeds(0..40).holds();
}

/// Uses 100 nodes; the golden digest tests run this scenario with all 1,000.
#[test]
fn many_join_from_cold() {
    scenario::<Swim>("thousand").set("cluster.nodes=100").seeds(0..2).holds();
}

#[test]
fn finds_no_lifeguard() {
    check_bug::<Swim>("no-lifeguard", 0, "false-deaths");
}

#[test]
fn finds_no_incarnation_bump() {
    check_bug::<Swim>("no-incarnation-bump", 0, "membership-converges/never");
}

#[test]
fn finds_stale_alive_wins() {
    check_bug::<Swim>("stale-alive-wins", 0, "incarnation-order");
}

/// Nodes restarted with a one-hour probe interval do not detect a later crash in time.
#[test]
fn a_crash_that_nobody_looks_for_is_not_known_in_time() {
    let blind = r#"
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
    let check = squall::check::<Swim>().scenario(blind);
    check.seeds(0..3).finds("crash-known/unknown");
}
