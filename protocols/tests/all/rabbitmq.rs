//! Runs the RabbitMQ scenarios: the correct implementation passes, every planted bug is found, and
//! messages are lost or stuck only with unsafe settings.

use crate::helpers::{assert_finds_bug, scenario};
use squall_protocols::rabbitmq::Rabbitmq;

#[test]
fn messages_are_processed_once_without_faults() {
    scenario::<Rabbitmq>("steady").seeds(0..5).holds();
}

#[test]
fn properties_hold_under_all_faults() {
    scenario::<Rabbitmq>("everything").seeds(0..15).holds();
}

#[test]
fn idle_consumer_replaces_its_closed_channel() {
    let check = scenario::<Rabbitmq>("everything").set("chaos={}").set("checks={}");
    let check = check.set("cluster.nodes.consumer=1").set("workload.arrivals={even='0.1/s'}");
    for faults in [
        "faults=[{at='7s',for='12s',partition={groups=[['consumer1','rabbit1'],['others']]}}]",
        "faults=[{at='2ms',for='8s',nodes='consumer1',pause={}},\
         {at='0s',for='4s',partition={groups=[['consumer1','rabbit1'],['others']]}}]",
    ] {
        check.clone().set(faults).seeds(0..5).holds();
    }
}

#[test]
fn queue_used_as_lock_violates_mutual_exclusion() {
    scenario::<Rabbitmq>("queue-as-lock").seeds(0..5).finds("one-at-a-time");
}

#[test]
fn automatic_acks_lose_unprocessed_messages() {
    let scenario = scenario::<Rabbitmq>("automatic-acks");
    scenario.clone().seeds(0..5).finds("messages-kept");
    scenario.set("config.no_ack=false").seeds(0..10).holds();
}

#[test]
fn message_of_consumer_that_syncs_when_the_run_ends_is_not_lost() {
    scenario::<Rabbitmq>("automatic-acks").set("faults=[]").seed(1).holds();
}

#[test]
fn poison_message_loops_forever_without_delivery_limit() {
    let scenario = scenario::<Rabbitmq>("poison-message");
    scenario.clone().seeds(0..3).finds("queue-drains");
    scenario.set("config.delivery_limit=20").seeds(0..5).holds();
}

#[test]
fn finds_missing_redelivery() {
    assert_finds_bug::<Rabbitmq>("deliveries-not-sent-again", 101, "queue-drains");
}

#[test]
fn finds_stale_acks_after_reconnect() {
    assert_finds_bug::<Rabbitmq>("acks-after-reconnect", 169, "acked-stays-gone");
}
