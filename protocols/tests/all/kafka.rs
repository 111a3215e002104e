//! Runs the Kafka scenarios: the correct implementation passes, every planted bug is found, and
//! records are lost or duplicated only with unsafe settings.

use crate::helpers::{assert_finds_bug, scenario};
use squall_protocols::kafka::Kafka;

#[test]
fn records_arrive_once_in_order_without_faults() {
    scenario::<Kafka>("steady").seeds(0..10).holds();
}

#[test]
fn properties_hold_under_all_faults() {
    scenario::<Kafka>("everything").seeds(0..30).holds();
}

#[test]
fn min_insync_replicas_prevents_loss_of_acknowledged_records() {
    scenario::<Kafka>("unclean-election").seeds(0..5).finds("records-kept/lost");
    scenario::<Kafka>("min-insync").seeds(0..20).holds();
}

#[test]
fn last_replica_loses_unflushed_records_on_power_loss() {
    let scenario = scenario::<Kafka>("last-replica");
    scenario.clone().seeds(0..5).finds("records-kept/lost");
    scenario.set("config.flush_messages=1").seeds(0..20).holds();
}

#[test]
fn retries_duplicate_records_without_idempotence() {
    let scenario = scenario::<Kafka>("retries");
    scenario.clone().seeds(0..5).finds("records-once");
    scenario.set("config.idempotence=true").seeds(0..20).holds();
}

#[test]
fn new_consumer_group_skips_records_unless_offset_reset_is_earliest() {
    let scenario = scenario::<Kafka>("offset-reset");
    scenario.clone().seeds(0..5).finds("records-worked-on/older-than-the-group");
    scenario.set("config.auto_offset_reset=earliest").seeds(0..20).holds();
}

#[test]
fn slow_consumer_catches_up_only_with_smaller_batches() {
    let scenario = scenario::<Kafka>("slow-consumer");
    scenario.clone().seeds(0..5).finds("caught-up");
    scenario.set("config.max_poll_records=20").set("checks.sometimes=[]").seeds(0..20).holds();
}

#[test]
fn writes_resume_when_dead_follower_is_fenced() {
    scenario::<Kafka>("follower-dies").seeds(0..10).holds();
}

#[test]
fn clients_find_successor_of_hung_leader() {
    scenario::<Kafka>("leader-hangs").seeds(0..10).holds();
}

#[test]
fn caught_up_compares_group_with_latest_leader() {
    // The consumer's fetch from the hung leader outlasts the run, while the producer moves on.
    let scenario = scenario::<Kafka>("leader-hangs").set("checks={}");
    let scenario = scenario.set("config.request_timeout=10m").set("config.delivery_timeout=5s");
    scenario.seeds(0..3).finds("caught-up");
}

#[test]
fn killed_leader_delays_writes_longer_than_controlled_shutdown() {
    let scenario = scenario::<Kafka>("rolling-restart");
    scenario.clone().seeds(0..10).holds();
    let kill = "faults=[{ at = '10s', nodes = 'broker1', crash = { unsynced = 'keep' } }]";
    scenario.set(kill).seeds(0..3).finds("service");
}

#[test]
fn restarted_consumer_leaves_group_without_waiting_for_its_session() {
    let restart = "faults=[{ at = '6s', nodes = 'consumer1', restart = { down = '1s' } }]";
    scenario::<Kafka>("steady").set(restart).seeds(0..10).holds();
}

#[test]
fn min_insync_replicas_is_capped_at_replication_factor() {
    let scenario = scenario::<Kafka>("steady").set("config.replication_factor=1");
    scenario.set("checks.served_within=2s").seeds(0..5).holds();
}

#[test]
fn group_forms_without_initial_rebalance_delay() {
    scenario::<Kafka>("steady").set("config.initial_rebalance_delay=0s").seeds(0..5).holds();
}

#[test]
fn first_records_of_producer_are_duplicated_only_with_several_in_flight() {
    let scenario = scenario::<Kafka>("first-records");
    scenario.clone().seeds(0..5).finds("records-once");
    scenario.set("config.max_in_flight=1").seeds(0..10).holds();
}

#[test]
fn finds_truncation_to_high_watermark() {
    assert_finds_bug::<Kafka>("truncate-to-high-watermark", 7, "committed-stays");
}

#[test]
fn finds_offset_committed_before_processing() {
    assert_finds_bug::<Kafka>("commits-before-work", 1, "records-worked-on/passed-over");
}
