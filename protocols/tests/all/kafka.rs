//! Runs the Kafka scenarios: the correct implementation passes, every planted bug is found, and
//! records are lost or duplicated only with unsafe settings.

use crate::trial::{check_bug, scenario};
use squall_protocols::kafka::Kafka;

#[test]
fn records_arrive_once_and_in_order_when_nothing_goes_wrong() {
    scenario::<Kafka>("steady").seeds(0..10).holds();
}

#[test]
fn it_survives_everything() {
    scenario::<Kafka>("everything").seeds(0..30).holds();
}

#[test]
fn a_leader_alone_loses_what_it_confirmed_unless_two_replicas_are_required() {
    scenario::<Kafka>("unclean-election").seeds(0..5).finds("records-kept/lost");
    scenario::<Kafka>("min-insync").seeds(0..20).holds();
}

#[test]
fn the_last_replica_loses_its_end_with_its_power_unless_it_is_durable() {
    let scenario = scenario::<Kafka>("last-replica");
    scenario.clone().seeds(0..5).finds("records-kept/lost");
    scenario.set("config.flush_messages=1").seeds(0..20).holds();
}

#[test]
fn retries_double_records_unless_they_are_numbered() {
    let scenario = scenario::<Kafka>("retries");
    scenario.clone().seeds(0..5).finds("records-once");
    scenario.set("config.idempotence=true").seeds(0..20).holds();
}

#[test]
fn a_new_group_skips_what_is_there_unless_it_begins_at_the_beginning() {
    let scenario = scenario::<Kafka>("offset-reset");
    scenario.clone().seeds(0..5).finds("records-worked-on/older-than-the-group");
    scenario.set("config.auto_offset_reset=earliest").seeds(0..20).holds();
}

#[test]
fn a_slow_consumer_never_catches_up_unless_it_polls_less() {
    let scenario = scenario::<Kafka>("slow-consumer");
    scenario.clone().seeds(0..5).finds("caught-up");
    scenario.set("config.max_poll_records=20").set("checks.sometimes=[]").seeds(0..20).holds();
}

#[test]
fn finds_truncate_to_high_watermark() {
    check_bug::<Kafka>("truncate-to-high-watermark", 3, "committed-stays");
}

#[test]
fn finds_commits_before_work() {
    check_bug::<Kafka>("commits-before-work", 1, "records-worked-on/passed-over");
}
