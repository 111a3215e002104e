//! Runs the Cassandra scenarios: the correct implementation passes, every planted bug is found, and
//! lost writes and stale reads occur only with unsafe settings.

use crate::helpers::{assert_finds_bug, scenario};
use squall_protocols::cassandra::Cassandra;

#[test]
fn quorum_reads_observe_quorum_writes() {
    scenario::<Cassandra>("steady").seeds(0..10).holds();
    scenario::<Cassandra>("everything").seeds(0..30).holds();
}

#[test]
fn clock_skew_loses_only_unconditional_writes() {
    scenario::<Cassandra>("clock-skew").seeds(0..5).finds("writes-take-effect");
    scenario::<Cassandra>("conditional").seeds(0..20).holds();
}

#[test]
fn clock_skew_loses_writes_only_if_skewed_clock_assigns_timestamps() {
    let node_skew = scenario::<Cassandra>("clock-skew").set("config.timestamps=client");
    node_skew.seeds(0..20).holds();
    let client_skew = scenario::<Cassandra>("client-clock");
    client_skew.clone().seeds(0..5).finds("writes-take-effect");
    client_skew.set("config.timestamps=coordinator").seeds(0..20).holds();
}

#[test]
fn consistency_level_one_allows_stale_reads() {
    let scenario = scenario::<Cassandra>("stale-read");
    scenario.clone().seeds(0..10).finds("linearizable");
    let quorum = scenario.set("config.read_consistency=quorum");
    quorum.set("config.write_consistency=quorum").seeds(0..20).holds();
}

#[test]
fn per_client_consistency_override_allows_stale_reads() {
    let scenario = scenario::<Cassandra>("one-reader");
    scenario.clone().seeds(0..10).finds("linearizable");
    scenario.set("config.clients={}").seeds(0..20).holds();
}

#[test]
fn short_gc_grace_resurrects_deleted_data() {
    let scenario = scenario::<Cassandra>("deleted-data-returns");
    scenario.clone().seeds(0..20).finds("linearizable");
    scenario.set("config.gc_grace=1h").set("checks.sometimes=[]").seeds(0..20).holds();
}

#[test]
fn node_join_loses_writes_without_ring_delay() {
    let scenario = scenario::<Cassandra>("joining");
    scenario.clone().seeds(0..20).holds();
    let no_delay = scenario.set("config.ring_delay=0s");
    no_delay.seeds(0..20).finds("joining-loses-nothing");
}

#[test]
fn only_lightweight_transactions_tolerate_divergent_rings() {
    let scenario = scenario::<Cassandra>("two-rings");
    scenario.clone().seeds(0..10).finds("linearizable");
    let serial = scenario.set("config.read_consistency=serial");
    serial.set("workload.mix={read=50,cas=50}").seeds(0..20).holds();
}

#[test]
fn finds_quorum_ignoring_pending_replicas() {
    assert_finds_bug::<Cassandra>("pending-replicas-do-not-count", 0, "joining-loses-nothing");
}

#[test]
fn finds_serial_read_skipping_paxos_proposal() {
    assert_finds_bug::<Cassandra>("serial-read-does-not-propose", 3, "serial-reads-are-final");
}

#[test]
fn reads_are_not_monotonic_without_read_repair() {
    let scenario = scenario::<Cassandra>("no-read-repair");
    scenario.clone().seeds(0..20).finds("linearizable");
    scenario.set("config.read_repair=blocking").seeds(0..20).holds();
}
