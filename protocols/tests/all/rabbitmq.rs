//! Runs the RabbitMQ scenarios: the correct implementation passes, every planted bug is found, and
//! messages are lost or stuck only with unsafe settings.

use crate::trial::{check_bug, scenario};
use squall_protocols::rabbitmq::Rabbitmq;

#[test]
fn messages_are_done_once_when_nothing_goes_wrong() {
    scenario::<Rabbitmq>("steady").seeds(0..5).holds();
}

#[test]
fn it_survives_everything() {
    scenario::<Rabbitmq>("everything").seeds(0..15).holds();
}

#[test]
fn two_have_the_lock_that_a_queue_is_taken_for() {
    scenario::<Rabbitmq>("queue-as-lock").seeds(0..5).finds("one-at-a-time");
}

#[test]
fn a_consumer_loses_what_it_has_not_done_unless_it_acknowledges_later() {
    let scenario = scenario::<Rabbitmq>("automatic-acks");
    scenario.clone().seeds(0..5).finds("messages-kept");
    scenario.set("config.no_ack=false").seeds(0..10).holds();
}

#[test]
fn what_nobody_can_do_goes_round_for_ever_unless_there_is_a_limit() {
    let scenario = scenario::<Rabbitmq>("poison-message");
    scenario.clone().seeds(0..3).finds("queue-drains");
    scenario.set("config.delivery_limit=20").seeds(0..5).holds();
}

#[test]
fn finds_deliveries_not_sent_again() {
    check_bug::<Rabbitmq>("deliveries-not-sent-again", 101, "queue-drains");
}

#[test]
fn finds_acks_after_reconnect() {
    check_bug::<Rabbitmq>("acks-after-reconnect", 169, "acked-stays-gone");
}
