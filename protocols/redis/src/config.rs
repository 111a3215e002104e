//! The `[config]` of a scenario. The defaults are those of `redis.conf` and `sentinel.conf`; only
//! `bug` breaks a rule.

use squall::prelude::*;
use std::num::{NonZeroU32, NonZeroU64};

/// The `[config]` of a Redis scenario. Names and defaults are those of `redis.conf`, from
/// `down_after` on those of `sentinel.conf`, unless a line says otherwise.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// A primary with fewer replicas than this refuses writes: `min-replicas-to-write`. At most
    /// the number of replicas.
    #[schemars(range(max = 1000))]
    pub min_replicas_to_write: u32,
    /// A replica that has been silent for longer does not count for `min_replicas_to_write`:
    /// `min-replicas-max-lag`.
    pub min_replicas_max_lag: Span,
    /// How many replicas a client waits for after each write, with the command WAIT. If fewer have
    /// the write in time, its outcome is unknown. At most the number of replicas; 0: none.
    #[schemars(range(max = 1000))]
    pub wait_replicas: u32,
    /// How long WAIT waits.
    pub wait_timeout: Span,
    /// How many bytes of its stream a server keeps for replicas that reconnect:
    /// `repl-backlog-size`.
    #[schemars(range(max = 1_000_000_000_000_u64))]
    pub repl_backlog_size: NonZeroU64,
    /// How long a primary without replicas keeps these bytes: `repl-backlog-ttl`.
    pub repl_backlog_ttl: Span,
    /// How often a primary pings its replicas: `repl-ping-replica-period`.
    pub repl_ping: Span,
    /// How long a primary and a replica may be silent before they drop their connection:
    /// `repl-timeout`.
    pub repl_timeout: Span,
    /// Whether every command is written to disk: `appendonly`. Without it, a restart loads the last
    /// snapshot.
    pub append_only: bool,
    /// When the commands are synced: `appendfsync`.
    pub append_fsync: Fsync,
    /// When a server without `append_only` writes a snapshot: `save`.
    pub save: Vec<SavePoint>,
    /// Whether a primary refuses writes after a snapshot has failed:
    /// `stop-writes-on-bgsave-error`.
    pub stop_writes_on_bgsave_error: bool,
    /// After how long without an answer a Sentinel considers an instance down:
    /// `down-after-milliseconds`.
    pub down_after: Span,
    /// How many Sentinels must agree that the primary is down: the last argument of `sentinel
    /// monitor`. A failover also needs the votes of a majority of all Sentinels. At most the
    /// number of Sentinels.
    #[schemars(range(max = 1000))]
    pub quorum: NonZeroU32,
    /// How long a failover may take. After a failed one, the next starts when twice this time has
    /// passed since the start of the first: `failover-timeout`.
    pub failover_timeout: Span,
    /// How many replicas are pointed to the new primary at a time: `parallel-syncs`.
    #[schemars(range(max = 1000))]
    pub parallel_syncs: NonZeroU32,
    /// A planted bug.
    pub bug: Bug,
}

impl Config {
    /// Checks what the types of the values do not.
    pub(super) fn check(&self) -> Result<(), ConfigError> {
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

/// A snapshot is written if at least this much time has passed since the last one, and at least
/// this many keys have changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SavePoint {
    /// The time.
    pub after: Span,
    /// The changes.
    #[schemars(range(max = 1_000_000_000_000_u64))]
    pub changes: u64,
}

/// When the append-only file is synced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Fsync {
    /// Before each answer.
    Always,
    /// Once a second, in the background.
    #[default]
    Everysec,
    /// When the operating system decides to: here never.
    No,
}

/// A planted bug: one rule that is left out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// None.
    #[default]
    None,
    /// A Sentinel promotes a replica however long its link to the primary has been down: no
    /// `max_master_down_time` in `sentinelSelectSlave` (src/sentinel.c).
    StaleReplicaPromoted,
    /// A Sentinel votes for every candidate, even if it has already voted in that epoch: no
    /// comparison with `leader_epoch` in `sentinelVoteLeader` (src/sentinel.c).
    VotesTwice,
    /// A primary grants a partial resynchronisation to a replica that is past the point where their
    /// histories diverged: no `second_replid_offset` in `masterTryPartialResync`
    /// (src/replication.c).
    ResyncPastDivergence,
    /// A primary that comes back after a failover is not made a replica: no such conversion in
    /// `sentinelRefreshInstanceInfo` (src/sentinel.c).
    OldPrimaryLeftAlone,
}
