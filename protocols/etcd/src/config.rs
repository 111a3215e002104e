//! The `[config]` of a scenario. Keys that etcd has as well have its names and defaults
//! (server/embed/config.go).

use squall::prelude::*;
use std::num::NonZeroU64;

/// The `[config]` of a scenario with etcd.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// How often a leader sends a heartbeat to each member.
    pub heartbeat_interval: Span,
    /// How long a member waits for its leader before it campaigns: one to two times this, drawn
    /// each time.
    pub election_timeout: Span,
    /// The number of applied entries after which a member takes a snapshot.
    #[schemars(range(max = 1_000_000_000_000_u64))]
    pub snapshot_count: NonZeroU64,
    /// How many entries before a snapshot a member keeps, for members that lag behind.
    #[schemars(range(max = 1_000_000_000_000_u64))]
    pub snapshot_catchup_entries: u64,
    /// How many revisions a compaction keeps, as with `--auto-compaction-mode=revision`; 0: no
    /// compaction.
    #[schemars(range(max = 1_000_000_000_000_u64))]
    pub auto_compaction_retention: u64,
    /// How often the leader compacts: 5 minutes in etcd, where it is no setting.
    pub auto_compaction_interval: Span,
    /// Whether reads are `serializable`: answered by the member that is asked, from what it has
    /// applied.
    pub serializable: bool,
    /// How long the lease of a worker's session lasts when it is not renewed: `WithTTL` of the
    /// client library.
    pub session_ttl: Span,
    /// Whether a worker's write takes effect only if it still has the lock. The client library
    /// leaves that to its users.
    pub guarded: bool,
    /// How long a worker computes between checking its session and writing.
    pub work: SpanRange,
    /// How long a worker waits before it wants the lock again.
    pub rest: SpanRange,
    /// A planted bug.
    pub bug: Bug,
}

impl Config {
    /// Checks what the types of the values do not.
    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let spans = [
            ("heartbeat_interval", self.heartbeat_interval),
            ("auto_compaction_interval", self.auto_compaction_interval),
            ("session_ttl", self.session_ttl),
            ("rest", self.rest.high),
        ];
        if let Some((key, _)) = spans.iter().find(|(_, span)| *span == Span::ZERO) {
            return Err(ConfigError::new(key, "must be longer than 0s"));
        }
        if self.election_timeout < self.heartbeat_interval * 5 {
            let message = "must be at least five times `heartbeat_interval`";
            return Err(ConfigError::new("election_timeout", message));
        }
        Ok(())
    }

    /// How long a lease lasts: as long as its owner wants, but at least 1.5 election timeouts, in
    /// whole seconds (`minTTL` in server/etcdserver/server.go).
    pub(super) fn lease_ttl(&self) -> Span {
        let second = Span::secs(1).as_nanos();
        let least = (self.election_timeout * 3 / 2).as_nanos().div_ceil(second);
        self.session_ttl.max(Span::secs(least))
    }

    /// The consensus below.
    pub(super) fn raft(&self) -> squall_raft::Config {
        squall_raft::Config {
            election_timeout: SpanRange::new(self.election_timeout, self.election_timeout * 2),
            heartbeat: self.heartbeat_interval,
            snapshot_every: self.snapshot_count,
            keep_entries: self.snapshot_catchup_entries,
            ..squall_raft::Config::default()
        }
    }
}

impl Default for Config {
    fn default() -> Config {
        Config {
            heartbeat_interval: Span::millis(100),
            election_timeout: Span::secs(1),
            snapshot_count: NonZeroU64::new(10_000).expect("10000 is not zero"),
            snapshot_catchup_entries: 5000,
            auto_compaction_retention: 0,
            auto_compaction_interval: Span::secs(300),
            serializable: false,
            session_ttl: Span::secs(60),
            guarded: false,
            work: SpanRange::new(Span::millis(20), Span::millis(200)),
            rest: SpanRange::new(Span::millis(10), Span::millis(200)),
            bug: Bug::None,
        }
    }
}

/// A planted bug, as etcd once had it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// None.
    #[default]
    None,
    /// A worker that waits for the lock gets it when all before it in the queue are gone, even if
    /// its own lease has ended in the meantime. etcd issue 11456, found by Jepsen in etcd 3.4.3.
    LockSkipsLeaseCheck,
    /// A leader that was paused ends the leases that have expired by its clock, without checking
    /// that it still leads. etcd issue 15247, 2023.
    StaleLeaderRevokes,
    /// A compaction at the revision of a deletion also removes the deletion, so that a watch from
    /// that revision on misses it. etcd issue 18089, 2024.
    WatchLosesDeleteAtCompaction,
}
