//! Runs the Cassandra scenarios: the correct implementation passes, every planted bug is found, and
//! lost writes and stale reads occur only with unsafe settings.

use crate::trial::{check_bug, scenario};
use squall_protocols::cassandra::Cassandra;

#[test]
fn reads_and_writes_at_quorum_see_each_other() {
    scenario::<Cassandra>("steady").seeds(0..10).holds();
    scenario::<Cassandra>("everything").seeds(0..30).holds();
}

#[test]
fn a_clock_that_is_behind_loses_writes_but_for_conditional_ones() {
    scenario::<Cassandra>("clock-skew").seeds(0..5).finds("writes-take-effect");
    scenario::<Cassandra>("conditional").seeds(0..20).holds();
}

#[test]
fn the_clock_that_matters_is_the_one_that_stamps() {
    let of_nodes = scenario::<Cassandra>("clock-skew").set("config.timestamps=client");
    of_nodes.seeds(0..20).holds();
    let of_clients = scenario::<Cassandra>("client-clock");
    of_clients.clone().seeds(0..5).finds("writes-take-effect");
    of_clients.set("config.timestamps=coordinator").seeds(0..20).holds();
}

#[test]
fn a_read_at_one_may_miss_what_a_quorum_sees() {
    let scenario = scenario::<Cassandra>("stale-read");
    scenario.clone().seeds(0..10).finds("linearizable");
    let quorum = scenario.set("config.read_consistency=quorum");
    quorum.set("config.write_consistency=quorum").seeds(0..20).holds();
}

#[test]
fn a_client_that_reads_at_one_misses_what_others_see() {
    let scenario = scenario::<Cassandra>("one-reader");
    scenario.clone().seeds(0..10).finds("linearizable");
    scenario.set("config.clients={}").seeds(0..20).holds();
}

#[test]
fn deleted_data_return_unless_the_deletion_is_remembered() {
    let scenario = scenario::<Cassandra>("deleted-data-returns");
    scenario.clone().seeds(0..20).finds("linearizable");
    scenario.set("config.gc_grace=1h").set("checks.sometimes=[]").seeds(0..20).holds();
}

#[test]
fn a_node_that_joins_loses_no_write_if_all_know_it_in_time() {
    let scenario = scenario::<Cassandra>("joining");
    scenario.clone().seeds(0..20).holds();
    let at_once = scenario.set("config.ring_delay=0s");
    at_once.seeds(0..20).finds("joining-loses-nothing");
}

#[test]
fn nodes_that_know_different_rings_agree_on_light_transactions_alone() {
    let scenario = scenario::<Cassandra>("two-rings");
    scenario.clone().seeds(0..10).finds("linearizable");
    let serial = scenario.set("config.read_consistency=serial");
    serial.set("workload.mix={read=50,cas=50}").seeds(0..20).holds();
}

#[test]
fn finds_pending_replicas_do_not_count() {
    check_bug::<Cassandra>("pending-replicas-do-not-count", 0, "joining-loses-nothing");
}

#[test]
fn finds_serial_read_does_not_propose() {
    check_bug::<Cassandra>("serial-read-does-not-propose", 3, "serial-reads-are-final");
}

#[test]
fn reads_go_back_unless_they_repair() {
    let scenario = scenario::<Cassandra>("no-read-repair");
    scenario.clone().seeds(0..20).finds("linearizable");
    scenario.set("config.read_repair=blocking").seeds(0..20).holds();
}
