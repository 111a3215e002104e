//! The `[config]` table of a scenario. The defaults match `redis.conf` and `sentinel.conf`; only
//! `bug` deviates from the protocol.

use squall::prelude::*;
use std::num::{NonZeroU32, NonZeroU64};

/// The `[config]` table of a Redis scenario. Unless noted otherwise, names and defaults follow
/// `redis.conf`, or `sentinel.conf` for `down_after` and the keys after it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// A primary with fewer replicas than this refuses writes (`min-replicas-to-write`). Must not
    /// exceed the number of replicas.
    #[schemars(range(max = 1000))]
    pub min_replicas_to_write: u32,
    /// A replica that has been silent for longer than this does not count towards
    /// `min_replicas_to_write` (`min-replicas-max-lag`).
    pub min_replicas_max_lag: Span,
    /// The number of replicas that a client waits for after each write, using WAIT. If too few
    /// acknowledge in time, the outcome of the write is unknown. Must not exceed the number of
    /// replicas; 0 disables WAIT.
    #[schemars(range(max = 1000))]
    pub wait_replicas: u32,
    /// The timeout of the WAIT command.
    pub wait_timeout: Span,
    /// The size in bytes of the replication backlog, from which reconnecting replicas catch up
    /// (`repl-backlog-size`).
    #[schemars(range(max = 1_000_000_000_000_u64))]
    pub repl_backlog_size: NonZeroU64,
    /// How long a primary without replicas retains its backlog (`repl-backlog-ttl`).
    pub repl_backlog_ttl: Span,
    /// How often a primary pings its replicas (`repl-ping-replica-period`).
    pub repl_ping: Span,
    /// How long a replication connection may be silent before it is closed (`repl-timeout`).
    pub repl_timeout: Span,
    /// Whether every command is logged to disk (`appendonly`). If not, a restart loads the last
    /// snapshot.
    pub append_only: bool,
    /// When the append-only file is synced (`appendfsync`).
    pub append_fsync: Fsync,
    /// The conditions under which a server without `append_only` writes a snapshot (`save`).
    pub save: Vec<SavePoint>,
    /// Whether a primary refuses writes after a failed snapshot (`stop-writes-on-bgsave-error`).
    pub stop_writes_on_bgsave_error: bool,
    /// How long an instance may be unresponsive before a Sentinel considers it down
    /// (`down-after-milliseconds`).
    pub down_after: Span,
    /// The number of Sentinels that must agree that the primary is down (the last argument of
    /// `sentinel monitor`). A failover also needs votes from a majority of all Sentinels. Must not
    /// exceed the number of Sentinels.
    #[schemars(range(max = 1000))]
    pub quorum: NonZeroU32,
    /// The time limit for a failover (`failover-timeout`). A failed attempt is retried after twice
    /// this time, measured from its start.
    pub failover_timeout: Span,
    /// The number of replicas that are reconfigured concurrently after a failover
    /// (`parallel-syncs`).
    #[schemars(range(max = 1000))]
    pub parallel_syncs: NonZeroU32,
    /// The planted bug to enable.
    pub bug: Bug,
}

impl Config {
    /// Validates the constraints that the field types cannot express.
    pub(super) fn validate(&self) -> Result<(), ConfigError> {
        let mut spans = vec![
            ("down_after", self.down_after),
            ("failover_timeout", self.failover_timeout),
            ("repl_ping", self.repl_ping),
            ("repl_timeout", self.repl_timeout),
        ];
        if self.wait_replicas > 0 {
            spans.push(("wait_timeout", self.wait_timeout));
        }
        match spans.iter().find(|(_, span)| *span == Span::ZERO) {
            Some((key, _)) => Err(ConfigError::new(key, "must be longer than 0s")),
            None => Ok(()),
        }
    }
}

impl Default for Config {
    fn default() -> Config {
        Config {
            min_replicas_to_write: 0,
            min_replicas_max_lag: Span::secs(10),
            wait_replicas: 0,
            wait_timeout: Span::millis(500),
            repl_backlog_size: NonZeroU64::new(1 << 20).expect("a mebibyte is not zero"),
            repl_backlog_ttl: Span::secs(3600),
            repl_ping: Span::secs(10),
            repl_timeout: Span::secs(60),
            append_only: false,
            append_fsync: Fsync::Everysec,
            save: vec![
                SavePoint { after: Span::secs(3600), changes: 1 },
                SavePoint { after: Span::secs(300), changes: 100 },
                SavePoint { after: Span::secs(60), changes: 10_000 },
            ],
            stop_writes_on_bgsave_error: true,
            down_after: Span::secs(30),
            quorum: NonZeroU32::new(2).expect("two is not zero"),
            failover_timeout: Span::secs(180),
            parallel_syncs: NonZeroU32::MIN,
            bug: Bug::None,
        }
    }
}

/// A condition for writing a snapshot. Both thresholds must be reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SavePoint {
    /// The minimum time since the last snapshot.
    pub after: Span,
    /// The minimum number of changes since the last snapshot.
    #[schemars(range(max = 1_000_000_000_000_u64))]
    pub changes: u64,
}

/// When the append-only file is synced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Fsync {
    /// Sync before every reply.
    Always,
    /// Sync once per second, in the background.
    #[default]
    Everysec,
    /// Leave syncing to the operating system. In the simulation, the file is never synced.
    No,
}

/// A planted bug. Each variant omits one rule of the protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// No bug.
    #[default]
    None,
    /// A Sentinel promotes a replica regardless of how long it has been disconnected from the
    /// primary. Omits the `max_master_down_time` check in `sentinelSelectSlave` (src/sentinel.c).
    StaleReplicaPromoted,
    /// A Sentinel votes for every candidate, even if it has already voted in that epoch. Omits the
    /// `leader_epoch` check in `sentinelVoteLeader` (src/sentinel.c).
    VotesTwice,
    /// A primary allows a partial resynchronisation from an offset after the point where the
    /// histories diverged. Omits the `second_replid_offset` check in `masterTryPartialResync`
    /// (src/replication.c).
    ResyncPastDivergence,
    /// An old primary that returns after a failover is not demoted to a replica. Omits the
    /// conversion in `sentinelRefreshInstanceInfo` (src/sentinel.c).
    OldPrimaryLeftAlone,
}
