//! The `[config]` section of a RabbitMQ scenario. Keys and defaults match RabbitMQ's unless noted
//! otherwise.

use squall::prelude::*;
use std::num::NonZeroU64;

/// The `[config]` of a RabbitMQ scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// How many times a message may be requeued before it is dead-lettered: `x-delivery-limit`. -1
    /// means no limit, which was the default before RabbitMQ 4.0.
    #[schemars(range(min = -1, max = 1_000_000_000))]
    pub delivery_limit: i32,
    /// Maximum number of unacknowledged messages per consumer: `basic.qos`. 0 means no limit.
    #[schemars(range(max = 65_535))]
    pub prefetch_count: u32,
    /// Whether messages are acknowledged on delivery instead of after processing: the `no-ack` flag
    /// of `basic.consume`.
    pub no_ack: bool,
    /// How long a consumer may hold an unacknowledged message before its channel is closed.
    pub consumer_timeout: Span,
    /// How long a broker waits for a consumer's heartbeat before it closes the connection.
    pub heartbeat: Span,
    /// How long a broker may be unresponsive before it and its consumers are considered down:
    /// Erlang's `net_ticktime`.
    pub net_ticktime: Span,
    /// How long a consumer takes to process one message. Not a RabbitMQ setting.
    pub work: SpanRange,
    /// Messages whose value is a multiple of this number fail processing and are requeued. Not a
    /// RabbitMQ setting.
    #[schemars(range(max = 1_000_000_000_000_u64))]
    pub poison: Option<NonZeroU64>,
    /// The planted bug to enable.
    pub bug: Bug,
}

impl Config {
    /// Checks the constraints that the field types cannot express.
    pub(super) fn validate(&self) -> Result<(), ConfigError> {
        let spans = [
            ("consumer_timeout", self.consumer_timeout),
            ("heartbeat", self.heartbeat),
            ("net_ticktime", self.net_ticktime),
            ("work", self.work.high),
        ];
        if let Some((key, _)) = spans.iter().find(|(_, span)| *span == Span::ZERO) {
            return Err(ConfigError::new(key, "must be longer than 0s"));
        }
        match self.delivery_limit {
            -1.. => Ok(()),
            _ => Err(ConfigError::new("delivery_limit", "must be at least 0, or -1 for none")),
        }
    }
}

impl Default for Config {
    fn default() -> Config {
        Config {
            delivery_limit: 20,
            prefetch_count: 0,
            no_ack: false,
            consumer_timeout: Span::secs(1800),
            heartbeat: Span::secs(60),
            net_ticktime: Span::secs(60),
            work: SpanRange::new(Span::millis(5), Span::millis(50)),
            poison: None,
            bug: Bug::None,
        }
    }
}

/// A planted bug, modelled on a report about RabbitMQ or one of its clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// No bug.
    #[default]
    None,
    /// A new queue leader assumes that all of the previous leader's deliveries arrived. Lost
    /// deliveries stay assigned to a consumer that never received them. The open
    /// rabbitmq-server issue 15473 (2026) has this symptom; the cause is our assumption.
    DeliveriesNotSentAgain,
    /// After reconnecting, a consumer acknowledges a delivery from its old channel. Tags restart at
    /// 1 in each channel, so the wrong message is acknowledged. Tags that restart are the subject
    /// of ruby-amqp/bunny issue 142 (2013).
    AcksAfterReconnect,
}
