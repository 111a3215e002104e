//! The queue state machine that all brokers replicate (`rabbit_fifo.erl`).
//!
//! Invariant: each message is in exactly one state: ready, requeued, assigned to one channel, or
//! dead-lettered. Acknowledged messages are removed.

use super::operation::{Answer, Channel, Operation, Subscription, Tag};
use serde::{Deserialize, Serialize};
use squall::prelude::NodeId;
use squall::sorted::VecMap;
use squall_raft::Service;
use std::collections::{BTreeMap, VecDeque};

/// A message in the queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Message {
    /// The message's payload, which is unique.
    pub value: u64,
    /// Number of times the message has been requeued.
    pub returns: u32,
}

/// The queue's state for one subscribed channel.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Consumer {
    /// The channel's subscription settings.
    pub subscription: Subscription,
    /// Messages assigned to the channel and not yet acknowledged.
    pub unacked: BTreeMap<Tag, Message>,
    last: Tag,
}

/// The replicated state of a quorum queue.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Queue {
    /// Messages that have never been assigned to a channel.
    ready: VecDeque<Message>,
    /// Requeued messages, which are delivered before those in `ready`.
    returned: VecDeque<Message>,
    consumers: VecMap<Channel, Consumer>,
    /// Round-robin order in which channels receive messages.
    turns: VecDeque<Channel>,
    /// Messages that exceeded the delivery limit.
    dead: Vec<Message>,
    /// For each consumer, the highest number among its closed channels.
    #[serde(default)]
    closed: VecMap<NodeId, u64>,
}

impl Queue {
    /// Returns the subscribed channels and their state.
    pub fn consumers(&self) -> impl Iterator<Item = (Channel, &Consumer)> {
        self.consumers.iter().map(|(channel, consumer)| (*channel, consumer))
    }

    /// Returns all messages that are neither acknowledged nor dead-lettered.
    pub fn pending_messages(&self) -> impl Iterator<Item = &Message> {
        let with_consumers = self.consumers.values().flat_map(|consumer| consumer.unacked.values());
        self.ready.iter().chain(&self.returned).chain(with_consumers)
    }

    /// Returns the dead-lettered messages.
    #[must_use]
    pub fn dead_letters(&self) -> &[Message] {
        &self.dead
    }

    pub(super) fn has_closed(&self, channel: Channel) -> bool {
        self.closed.get(&channel.consumer).is_some_and(|number| channel.number <= *number)
    }

    fn requeue_or_dead_letter(&mut self, message: Message, limit: i32) {
        let message = Message { returns: message.returns + 1, ..message };
        if limit >= 0 && i64::from(message.returns) > i64::from(limit) {
            self.dead.push(message);
        } else {
            self.returned.push_back(message);
        }
    }

    fn close_channel(&mut self, channel: Channel) -> Answer {
        let Some(consumer) = self.consumers.remove(&channel) else { return Answer::Refused };
        if !self.has_closed(channel) {
            self.closed.insert(channel.consumer, channel.number);
        }
        self.turns.retain(|other| *other != channel);
        for message in consumer.unacked.into_values() {
            self.requeue_or_dead_letter(message, consumer.subscription.delivery_limit);
        }
        Answer::Done
    }

    fn remove_unacked(&mut self, channel: Channel, tag: Tag) -> Option<(Message, i32)> {
        let consumer = self.consumers.get_mut(&channel)?;
        Some((consumer.unacked.remove(&tag)?, consumer.subscription.delivery_limit))
    }

    /// Assigns waiting messages round-robin to the channels that are below their prefetch limit.
    fn assign_messages(&mut self) {
        let mut skipped = 0;
        while skipped < self.turns.len() && !(self.ready.is_empty() && self.returned.is_empty()) {
            self.turns.rotate_left(1);
            let Some(channel) = self.turns.back() else { return };
            let Some(consumer) = self.consumers.get_mut(channel) else { return };
            let prefetch = consumer.subscription.prefetch_count as usize;
            if prefetch > 0 && consumer.unacked.len() >= prefetch {
                skipped += 1;
                continue;
            }
            skipped = 0;
            if let Some(message) = self.returned.pop_front().or_else(|| self.ready.pop_front()) {
                consumer.last.0 += 1;
                consumer.unacked.insert(consumer.last, message);
            }
        }
    }
}

impl Service for Queue {
    type Operation = Operation;
    type Answer = Answer;

    fn is_read(_: &Operation) -> bool {
        false
    }

    fn read(&self, operation: &Operation) -> Answer {
        unreachable!("{operation} is no read")
    }

    fn apply(&mut self, operation: &Operation) -> Answer {
        let result = match *operation {
            Operation::Publish(value) => {
                self.ready.push_back(Message { value, returns: 0 });
                Answer::Done
            }
            Operation::Consume(channel, subscription) => {
                self.close_channel(channel);
                let (unacked, last) = (BTreeMap::new(), Tag::default());
                self.consumers.insert(channel, Consumer { subscription, unacked, last });
                self.turns.push_back(channel);
                Answer::Done
            }
            Operation::Ack(channel, tag) => match self.remove_unacked(channel, tag) {
                Some(_) => Answer::Done,
                None => Answer::Refused,
            },
            Operation::Requeue(channel, tag) => match self.remove_unacked(channel, tag) {
                Some((message, limit)) => {
                    self.requeue_or_dead_letter(message, limit);
                    Answer::Done
                }
                None => Answer::Refused,
            },
            Operation::Close(channel) => self.close_channel(channel),
        };
        self.assign_messages();
        result
    }
}
