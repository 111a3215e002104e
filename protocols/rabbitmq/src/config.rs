//! The `[config]` of a scenario. Keys and defaults are RabbitMQ's, unless a line says otherwise.

use squall::prelude::*;
use std::num::NonZeroU64;

/// The `[config]` of a scenario with RabbitMQ.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// How many times a message may be returned to the queue before it becomes a dead letter:
    /// `x-delivery-limit`. -1: no limit, the default before RabbitMQ 4.0.
    #[schemars(range(min = -1, max = 1_000_000_000))]
    pub delivery_limit: i32,
    /// How many unacknowledged messages a consumer may have: `basic.qos`. 0: no limit.
    #[schemars(range(max = 65_535))]
    pub prefetch_count: u32,
    /// Whether a message counts as acknowledged on delivery, not when it is processed: `no-ack` of
    /// `basic.consume`.
    pub no_ack: bool,
    /// How long a consumer may keep a message before its channel is closed.
    pub consumer_timeout: Span,
    /// How long a consumer may be silent before its connection is closed.
    pub heartbeat: Span,
    /// How long a broker may be silent before it counts as gone, with its consumers: Erlang's
    /// `net_ticktime`.
    pub net_ticktime: Span,
    /// How long a consumer works on a message. Not a setting of RabbitMQ.
    pub work: SpanRange,
    /// Every message whose number is a multiple of this cannot be processed, and is returned to the
    /// queue. Not a setting of RabbitMQ.
    #[schemars(range(max = 1_000_000_000_000_u64))]
    pub poison: Option<NonZeroU64>,
    /// A planted bug.
    pub bug: Bug,
}

impl Config {
    /// Checks what the types of the values do not.
    pub(super) fn check(&self) -> Result<(), ConfigError> {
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

/// A planted bug.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// None.
    #[default]
    None,
    /// A new leader of the queue assumes that all deliveries of the previous leader have arrived.
    /// Lost ones stay with a consumer that does not know of them: rabbitmq-server issue 15473,
    /// 2026.
    DeliveriesNotSentAgain,
    /// A consumer that has reconnected acknowledges what it received before. Tags start at 1 in
    /// each channel, so it acknowledges another message: rabbitmq-server pull request 4305, 2022.
    AcksAfterReconnect,
}
