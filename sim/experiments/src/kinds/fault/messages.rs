//! Waits for a broker to repeat the messages that a fault has left unacknowledged.

use crate::data::Step;
use crate::run::script::ScriptCaller;
use crate::run::system::Watch;
use squall_engine::units::Span;

/// Outlasts the usual timeouts of brokers, such as the 30 s of JetStream, several times.
const WAIT_MAX: Span = Span::secs(120);
const INTERVAL: Span = Span::secs(3);

fn remove_acknowledged(step: &Step, topics: &mut Vec<String>) {
    for topic in step.list_acknowledged() {
        topics.retain(|other| *other != topic);
    }
}

/// Returns the topics of the messages that `consumer` has got, and has yet to acknowledge.
fn list_unacknowledged(consumer: &str, steps: &[Step]) -> Vec<String> {
    let mut topics = Vec::new();
    for step in steps {
        if let Some(delivery) = &step.delivery
            && delivery.awaits_ack
            && step.node == consumer
        {
            topics.push(delivery.topic.clone());
        } else if step.caller == consumer {
            remove_acknowledged(step, &mut topics);
        }
    }
    topics
}

/// Waits until some node has acknowledged the messages of `consumer`, and adds the steps up to
/// then. A read before a second delivery could not show that the message is handled twice.
pub(super) fn await_acknowledgements(
    caller: &mut ScriptCaller<'_>,
    consumer: &str,
    steps: &mut Vec<Step>,
) {
    let mut topics = list_unacknowledged(consumer, steps);
    let deadline = caller.system.now() + WAIT_MAX;
    while !topics.is_empty() && caller.system.now() < deadline && caller.system.can_continue() {
        caller.system.watch(Watch { follows: true, ..Watch::default() });
        caller.wait(INTERVAL);
        for step in caller.system.take_steps() {
            remove_acknowledged(&step, &mut topics);
            steps.push(step);
        }
    }
}
