//! The operations that publishers, consumers and brokers submit to the queue.

use squall::prelude::*;
use std::fmt;

/// The id of a consumer's channel. Ids are never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Channel {
    /// The consumer that owns the channel.
    pub consumer: NodeId,
    /// The channel's number, unique per consumer.
    pub number: u64,
}

/// A delivery tag, which numbers the deliveries on a channel starting at 1.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Tag(pub u64);

/// The settings with which a channel consumes messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Subscription {
    /// The broker to which the consumer is connected.
    pub broker: NodeId,
    /// Maximum number of unacknowledged messages, or 0 for no limit.
    pub prefetch_count: u32,
    /// How many times a message may be requeued. A negative value means no limit.
    pub delivery_limit: i32,
}

/// An operation on the queue.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Operation {
    /// Publishes a client's message (`basic.publish`).
    Publish(u64),
    /// Subscribes a channel to the queue (`queue.declare` and `basic.consume`).
    Consume(Channel, Subscription),
    /// Acknowledges a delivery and removes its message from the queue (`basic.ack`).
    Ack(Channel, Tag),
    /// Returns a delivery to the queue for redelivery (`basic.nack` with `requeue`).
    Requeue(Channel, Tag),
    /// Closes a channel and requeues its unacknowledged messages.
    Close(Channel),
}

/// The result of a queue operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// The operation succeeded.
    Done,
    /// The channel or the delivery tag is unknown (`PRECONDITION_FAILED`).
    Refused,
}

impl fmt::Display for Channel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.consumer, self.number)
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Operation::Publish(value) => write!(f, "Publish {value}"),
            Operation::Consume(channel, _) => write!(f, "Consume by {channel}"),
            Operation::Ack(channel, tag) => write!(f, "Ack {} of {channel}", tag.0),
            Operation::Requeue(channel, tag) => write!(f, "Nack {} of {channel}", tag.0),
            Operation::Close(channel) => write!(f, "Close {channel}"),
        }
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Answer::Done => "ok",
            Answer::Refused => "refused",
        })
    }
}
