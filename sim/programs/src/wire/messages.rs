//! What the decoders of brokers share: the topics of delivered messages, and their descriptions.

use super::payload::describe;
use super::{Call, Delivery, Payload};
use std::collections::VecDeque;

/// The first `Rules::revision` in which messages are steps.
pub(crate) const REVISION: u32 = 4;
/// How many unacknowledged deliveries a connection remembers.
const MAX_UNACKNOWLEDGED: usize = 1024;

/// The topic of each recent delivery, by the tag with which it is acknowledged.
pub(super) struct Unacknowledged<Tag>(VecDeque<(Tag, String)>);

impl<Tag> Default for Unacknowledged<Tag> {
    fn default() -> Self {
        Unacknowledged(VecDeque::new())
    }
}

impl<Tag: PartialEq> Unacknowledged<Tag> {
    pub(super) fn add(&mut self, tag: Tag, topic: &str) {
        if self.0.len() == MAX_UNACKNOWLEDGED {
            self.0.pop_front();
        }
        self.0.push_back((tag, topic.to_string()));
    }

    /// Forgets a delivery, and returns its topic. That is empty if the delivery is not known.
    pub(super) fn take(&mut self, tag: &Tag) -> String {
        let index = self.0.iter().rposition(|(other, _)| other == tag);
        index.and_then(|index| self.0.remove(index)).map(|(_, topic)| topic).unwrap_or_default()
    }
}

fn describe_message(verb: &str, topic: &str, body: &Payload) -> String {
    let body = if body.bytes.is_empty() { String::new() } else { describe(&body.bytes) };
    format!("{verb} {topic} {body}").trim_end().replace(char::is_control, " ")
}

pub(crate) fn describe_call(call: &Call) -> String {
    describe_message(&call.verb, &call.target, &call.body)
}

pub(crate) fn describe_delivery(delivery: &Delivery) -> String {
    describe_message("DELIVER", &delivery.topic, &delivery.body)
}
