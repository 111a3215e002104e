//! The `[config]` of a scenario. The defaults are those of Kafka; only `bug` breaks a rule.

use squall::prelude::*;
use std::num::{NonZeroU32, NonZeroU64, NonZeroUsize};

/// The `[config]` of a Kafka scenario. Names and defaults are those of Kafka, unless a line says
/// otherwise.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// How many partitions the topic has: `num.partitions`. A key goes to the partition of its
    /// number.
    #[schemars(range(max = 1000))]
    pub partitions: NonZeroU32,
    /// The number of brokers that store each partition, at most as many as the cluster has:
    /// `default.replication.factor`.
    #[schemars(range(max = 1000))]
    pub replication_factor: NonZeroU32,
    /// How many replicas must be in sync for a write with `acks = "all"`: `min.insync.replicas`.
    #[schemars(range(max = 1000))]
    pub min_insync_replicas: NonZeroU32,
    /// Whether a replica that is not in sync may become leader if no other is left:
    /// `unclean.leader.election.enable`.
    pub unclean_leader_election: bool,
    /// How long a replica may lag behind before it is no longer in sync: `replica.lag.time.max.ms`.
    pub replica_lag_time_max: Span,
    /// How long a leader delays its answer to a fetch while there is nothing new:
    /// `replica.fetch.wait.max.ms` and `fetch.max.wait.ms`.
    pub fetch_max_wait: Span,
    /// How often a broker saves its high watermarks:
    /// `replica.high.watermark.checkpoint.interval.ms`.
    pub checkpoint_interval: Span,
    /// The number of records after which a broker makes its logs durable:
    /// `log.flush.interval.messages`. Default: never, which leaves it to `write_back`.
    #[schemars(range(max = 1_000_000_000_000_u64))]
    pub flush_messages: Option<NonZeroU64>,
    /// How often the operating system makes durable what a broker wrote to its logs. Not a setting
    /// of Kafka; Linux does so after half a minute.
    pub write_back: Span,
    /// How often a broker sends the controller a heartbeat: `broker.heartbeat.interval.ms`.
    pub broker_heartbeat: Span,
    /// How long a broker may be silent before the controller replaces it:
    /// `broker.session.timeout.ms`.
    pub broker_session_timeout: Span,
    /// When a producer considers a record written: `acks`.
    pub acks: Acks,
    /// Whether producers number their records, so that a repeated one is written once:
    /// `enable.idempotence`.
    pub idempotence: bool,
    /// How many records a producer sends to a partition before the first is answered:
    /// `max.in.flight.requests.per.connection`.
    #[schemars(range(max = 1_000_000))]
    pub max_in_flight: NonZeroUsize,
    /// How long a client waits for an answer before it tries again: `request.timeout.ms`.
    pub request_timeout: Span,
    /// How long a client waits after a refusal before it tries again: `retry.backoff.ms`.
    pub retry_backoff: Span,
    /// How long a producer tries to deliver a record: `delivery.timeout.ms`.
    pub delivery_timeout: Span,
    /// How long a consumer may be silent before it is removed from the group: `session.timeout.ms`.
    pub session_timeout: Span,
    /// How often a consumer sends the group's coordinator a heartbeat: `heartbeat.interval.ms`.
    pub heartbeat: Span,
    /// How long a consumer may go without a poll before it leaves the group, and how long the group
    /// waits for its members to join again: `max.poll.interval.ms`.
    pub max_poll_interval: Span,
    /// How many records a poll returns: `max.poll.records`.
    #[schemars(range(max = 1_000_000_000))]
    pub max_poll_records: NonZeroUsize,
    /// How long an empty group waits for more members: `group.initial.rebalance.delay.ms`.
    pub initial_rebalance_delay: Span,
    /// Whether consumers automatically commit what earlier polls returned: `enable.auto.commit`.
    /// Otherwise, they commit after each poll, when its records are processed.
    pub auto_commit: bool,
    /// How often they commit automatically: `auto.commit.interval.ms`.
    pub auto_commit_interval: Span,
    /// Where a consumer starts if there is no committed offset, or its record is gone:
    /// `auto.offset.reset`.
    pub auto_offset_reset: Reset,
    /// How long a consumer works on a record. Not a setting of Kafka.
    pub work: Span,
    /// A planted bug.
    pub bug: Bug,
}

impl Config {
    /// Checks what the types of the values do not.
    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let spans = [
            ("replica_lag_time_max", self.replica_lag_time_max),
            ("fetch_max_wait", self.fetch_max_wait),
            ("checkpoint_interval", self.checkpoint_interval),
            ("write_back", self.write_back),
            ("broker_heartbeat", self.broker_heartbeat),
            ("broker_session_timeout", self.broker_session_timeout),
            ("request_timeout", self.request_timeout),
            ("retry_backoff", self.retry_backoff),
            ("delivery_timeout", self.delivery_timeout),
            ("session_timeout", self.session_timeout),
            ("heartbeat", self.heartbeat),
            ("max_poll_interval", self.max_poll_interval),
            ("initial_rebalance_delay", self.initial_rebalance_delay),
        ];
        if let Some((key, _)) = spans.iter().find(|(_, span)| *span == Span::ZERO) {
            return Err(ConfigError::new(key, "must be longer than 0s"));
        }
        if self.idempotence && self.acks != Acks::All {
            return Err(ConfigError::new("acks", "must be \"all\" with `idempotence`"));
        }
        if self.idempotence && self.max_in_flight.get() > 5 {
            return Err(ConfigError::new("max_in_flight", "must be at most 5 with `idempotence`"));
        }
        Ok(())
    }
}

impl Default for Config {
    fn default() -> Config {
        Config {
            partitions: NonZeroU32::MIN,
            replication_factor: NonZeroU32::MIN,
            min_insync_replicas: NonZeroU32::MIN,
            unclean_leader_election: false,
            replica_lag_time_max: Span::secs(30),
            fetch_max_wait: Span::millis(500),
            checkpoint_interval: Span::secs(5),
            flush_messages: None,
            write_back: Span::secs(30),
            broker_heartbeat: Span::secs(2),
            broker_session_timeout: Span::secs(9),
            acks: Acks::All,
            idempotence: true,
            max_in_flight: NonZeroUsize::new(5).expect("five is not zero"),
            request_timeout: Span::secs(30),
            retry_backoff: Span::millis(100),
            delivery_timeout: Span::secs(120),
            session_timeout: Span::secs(45),
            heartbeat: Span::secs(3),
            max_poll_interval: Span::secs(300),
            max_poll_records: NonZeroUsize::new(500).expect("it is not zero"),
            initial_rebalance_delay: Span::secs(3),
            auto_commit: true,
            auto_commit_interval: Span::secs(5),
            auto_offset_reset: Reset::Latest,
            work: Span::ZERO,
            bug: Bug::None,
        }
    }
}

/// When a record counts as written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Acks {
    /// When it is sent: `acks=0`.
    None,
    /// When the leader has it: `acks=1`.
    Leader,
    /// When all replicas that are in sync have it: `acks=all`.
    #[default]
    All,
}

/// Where a consumer begins that has no place to go on from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Reset {
    /// At the beginning of the partition.
    Earliest,
    /// At its end: what is there already is skipped.
    #[default]
    Latest,
}

/// A planted bug: one rule that is left out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// None.
    #[default]
    None,
    /// A replica that follows a new leader truncates its log at its own high watermark, not where
    /// the two logs diverge: Kafka before KIP-101.
    TruncateToHighWatermark,
    /// A consumer hands its records to another thread and keeps polling, so it commits records that
    /// are not processed yet (`KafkaConsumer` warns of it under "Manual Offset Control").
    CommitsBeforeWork,
}
