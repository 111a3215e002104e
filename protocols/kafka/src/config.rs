//! The `[config]` section of a Kafka scenario. The defaults match Kafka's, and only `bug` deviates
//! from the protocol.

use squall::prelude::*;
use std::num::{NonZeroU32, NonZeroU64, NonZeroUsize};

/// The `[config]` of a Kafka scenario. Names and defaults match Kafka's unless noted otherwise.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// Number of partitions in the topic: `num.partitions`. Each key maps to the partition given by
    /// the key modulo this number.
    #[schemars(range(max = 1000))]
    pub partitions: NonZeroU32,
    /// Number of brokers that store each partition: `default.replication.factor`. Must not exceed
    /// the number of brokers.
    #[schemars(range(max = 1000))]
    pub replication_factor: NonZeroU32,
    /// How many replicas must be in sync for a write with `acks = "all"`: `min.insync.replicas`.
    /// A partition with fewer replicas than this requires all that it has.
    #[schemars(range(max = 1000))]
    pub min_insync_replicas: NonZeroU32,
    /// Whether an out-of-sync replica may become leader when no in-sync replica is alive:
    /// `unclean.leader.election.enable`.
    pub unclean_leader_election: bool,
    /// How long a replica may lag before it is removed from the ISR: `replica.lag.time.max.ms`.
    pub replica_lag_time_max: Span,
    /// How long a leader delays a fetch response while there is no new data:
    /// `replica.fetch.wait.max.ms` and `fetch.max.wait.ms`.
    pub fetch_max_wait: Span,
    /// How often a broker saves its high watermarks:
    /// `replica.high.watermark.checkpoint.interval.ms`.
    pub checkpoint_interval: Span,
    /// Number of records after which a broker flushes its logs to disk:
    /// `log.flush.interval.messages`. Default: never, so only `write_back` flushes them.
    #[schemars(range(max = 1_000_000_000_000_u64))]
    pub flush_messages: Option<NonZeroU64>,
    /// How often the operating system flushes a broker's logs to disk. Not a Kafka setting; Linux
    /// flushes after 30 seconds.
    pub write_back: Span,
    /// How often a broker sends the controller a heartbeat: `broker.heartbeat.interval.ms`.
    pub broker_heartbeat: Span,
    /// How long the controller waits for a heartbeat before it fences a broker:
    /// `broker.session.timeout.ms`.
    pub broker_session_timeout: Span,
    /// The acknowledgement that a producer requires for each record: `acks`.
    pub acks: Acks,
    /// Whether producers attach sequence numbers, so that a retried record is written only once:
    /// `enable.idempotence`.
    pub idempotence: bool,
    /// Maximum number of unacknowledged records that a producer sends to a partition:
    /// `max.in.flight.requests.per.connection`.
    #[schemars(range(max = 1_000_000))]
    pub max_in_flight: NonZeroUsize,
    /// How long a client waits for a response before it retries: `request.timeout.ms`.
    pub request_timeout: Span,
    /// How long a client waits before it retries a rejected request: `retry.backoff.ms`.
    pub retry_backoff: Span,
    /// How long a producer tries to deliver a record: `delivery.timeout.ms`.
    pub delivery_timeout: Span,
    /// How long the coordinator waits for a heartbeat before it removes a consumer from the group:
    /// `session.timeout.ms`.
    pub session_timeout: Span,
    /// How often a consumer sends the group's coordinator a heartbeat: `heartbeat.interval.ms`.
    pub heartbeat: Span,
    /// Maximum time between polls before a consumer leaves the group: `max.poll.interval.ms`. Also
    /// limits how long a rebalance waits for members to rejoin.
    pub max_poll_interval: Span,
    /// Maximum number of records that one poll returns: `max.poll.records`.
    #[schemars(range(max = 1_000_000_000))]
    pub max_poll_records: NonZeroUsize,
    /// How long the first rebalance of an empty group waits for more members:
    /// `group.initial.rebalance.delay.ms`. May be `0s`.
    pub initial_rebalance_delay: Span,
    /// Whether consumers periodically commit the offsets of earlier polls: `enable.auto.commit`. If
    /// false, consumers commit as soon as they have processed the records of each poll.
    pub auto_commit: bool,
    /// Interval between automatic offset commits: `auto.commit.interval.ms`.
    pub auto_commit_interval: Span,
    /// Where a consumer starts reading if there is no valid committed offset: `auto.offset.reset`.
    pub auto_offset_reset: Reset,
    /// How long a consumer takes to process one record. Not a Kafka setting.
    pub work: Span,
    /// The planted bug to enable.
    pub bug: Bug,
}

impl Config {
    /// Checks the constraints that the field types cannot express.
    pub(super) fn validate(&self) -> Result<(), ConfigError> {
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

/// The acknowledgement that a producer requires for each record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Acks {
    /// The producer does not wait for an acknowledgement: `acks=0`.
    None,
    /// The producer waits until the leader has written the record: `acks=1`.
    Leader,
    /// The producer waits until all in-sync replicas have written the record: `acks=all`.
    #[default]
    All,
}

/// Where a consumer starts reading if it has no committed offset.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Reset {
    /// Start at the beginning of the partition.
    Earliest,
    /// Start at the end of the partition, skipping existing records.
    #[default]
    Latest,
}

/// A planted bug. Each bug omits one rule of the protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// No bug.
    #[default]
    None,
    /// After a leader change, a follower truncates its log to its own high watermark instead of the
    /// point where the logs diverge, as Kafka did before KIP-101.
    TruncateToHighWatermark,
    /// A consumer passes records to another thread and keeps polling, so it commits the offsets of
    /// unprocessed records. The `KafkaConsumer` docs warn about this under "Manual Offset Control".
    CommitsBeforeWork,
}
