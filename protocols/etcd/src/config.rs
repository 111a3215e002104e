//! The `[config]` table of an etcd scenario. Keys that also exist in etcd use its names and
//! defaults (server/embed/config.go).

use squall::prelude::*;
use std::num::NonZeroU64;

/// The `[config]` table of an etcd scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// How often a leader sends a heartbeat to each member.
    pub heartbeat_interval: Span,
    /// How long a member waits for its leader before starting an election. Each actual timeout is
    /// chosen at random between one and two times this value.
    pub election_timeout: Span,
    /// The number of applied entries after which a member takes a snapshot.
    #[schemars(range(max = 1_000_000_000_000_u64))]
    pub snapshot_count: NonZeroU64,
    /// Number of log entries that a member retains before a snapshot, so that slow followers can
    /// catch up.
    #[schemars(range(max = 1_000_000_000_000_u64))]
    pub snapshot_catchup_entries: u64,
    /// Number of revisions that a compaction retains, as with `--auto-compaction-mode=revision`. 0
    /// disables compaction.
    #[schemars(range(max = 1_000_000_000_000_u64))]
    pub auto_compaction_retention: u64,
    /// How often the leader compacts the store. etcd hard-codes this interval to 5 minutes.
    pub auto_compaction_interval: Span,
    /// Whether reads are `serializable`, which means that any member serves them from its locally
    /// applied state.
    pub serializable: bool,
    /// Whether watches are opened with `WithRequireLeader`. A member without a leader then rejects
    /// new watches, and cancels existing ones after three election timeouts.
    pub require_leader: bool,
    /// The TTL of a worker's session lease (`WithTTL` in the client library).
    pub session_ttl: Span,
    /// Whether a worker's write succeeds only if the worker still holds the lock. The client
    /// library leaves this check to the application.
    pub guarded: bool,
    /// How long a worker computes between checking its session and writing. It keeps renewing its
    /// lease meanwhile.
    pub work: SpanRange,
    /// How long a worker stays idle before it requests the lock again.
    pub rest: SpanRange,
    /// The planted bug to enable.
    pub bug: Bug,
}

impl Config {
    /// Checks the constraints that the field types cannot express.
    pub(super) fn validate(&self) -> Result<(), ConfigError> {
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

    /// Returns the effective lease TTL: `session_ttl`, but at least 1.5 election timeouts rounded
    /// up to whole seconds (`minTTL` in server/etcdserver/server.go).
    pub(super) fn lease_ttl(&self) -> Span {
        let second = Span::secs(1).as_nanos();
        let min_secs = (self.election_timeout * 3 / 2).as_nanos().div_ceil(second);
        self.session_ttl.max(Span::secs(min_secs))
    }

    /// Returns how long a member waits for a leadership transfer (`ReqTimeout` in
    /// server/config/config.go).
    pub(super) fn request_timeout(&self) -> Span {
        Span::secs(5) + self.election_timeout * 2
    }

    pub(super) fn raft_config(&self) -> squall_raft::Config {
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
            require_leader: false,
            session_ttl: Span::secs(60),
            guarded: false,
            work: SpanRange::new(Span::millis(20), Span::millis(200)),
            rest: SpanRange::new(Span::millis(10), Span::millis(200)),
            bug: Bug::None,
        }
    }
}

/// A planted bug that reproduces a historical etcd bug.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// No planted bug.
    #[default]
    None,
    /// A waiting worker acquires the lock once all earlier waiters are gone, even if its own lease
    /// has expired in the meantime. etcd issue 11456, found by Jepsen in etcd 3.4.3.
    LockSkipsLeaseCheck,
    /// A leader that resumes after a pause revokes the leases that have expired by its clock,
    /// without checking that it is still the leader. etcd issue 15247, 2023.
    StaleLeaderRevokes,
    /// Compacting at the revision of a delete also removes the delete event, so a watch that starts
    /// at that revision misses it. etcd issue 18089, 2024.
    WatchLosesDeleteAtCompaction,
}
