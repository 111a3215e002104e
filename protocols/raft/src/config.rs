//! The `[config]` table of a scenario. The defaults give a correct Raft; only `bug` makes it
//! violate the algorithm.

use squall::prelude::*;
use std::num::{NonZeroU32, NonZeroU64};

/// The `[config]` table of a Raft scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// How long a follower waits for its leader before it starts an election, chosen at random each
    /// time (§3.4). After a message from a leader, a server rejects vote requests for the minimum
    /// of this range (§4.2.3). A leader that cannot reach a majority steps down after one to two
    /// times the maximum (§6.2).
    pub election_timeout: SpanRange,
    /// How often a leader sends a heartbeat to each follower (§3.4).
    pub heartbeat: Span,
    /// How reads are served.
    pub reads: Reads,
    /// The maximum clock drift relative to true time, in either direction. Read leases are
    /// shortened by the largest possible drift between two clocks (§6.4.1).
    pub clock_drift_max: Ratio,
    /// Whether a server blocks while its log is written to disk.
    pub log_writes: LogWrites,
    /// Where the applied state is stored.
    pub applied: Applied,
    /// The maximum number of entries in one AppendEntries message.
    #[schemars(range(max = 1_000_000_000))]
    pub append_limit: NonZeroU32,
    /// The number of applied entries after which a server takes a snapshot (§5.1.2). etcd
    /// uses 10000.
    #[schemars(range(max = 1_000_000_000_000_u64))]
    pub snapshot_every: NonZeroU64,
    /// The number of entries that a server retains before its snapshot, so that a slightly lagging
    /// follower can catch up from the log. etcd uses 5000.
    #[schemars(range(max = 1_000_000_000_000_u64))]
    pub keep_entries: u64,
    /// The planted bug to enable.
    pub bug: Bug,
}

impl Config {
    /// Validates the constraints that the field types cannot express.
    pub(super) fn validate(&self) -> Result<(), ConfigError> {
        let spans =
            [("heartbeat", self.heartbeat), ("election_timeout", self.election_timeout.high)];
        match spans.iter().find(|(_, span)| *span == Span::ZERO) {
            Some((key, _)) => Err(ConfigError::new(key, "must be longer than 0s")),
            None => Ok(()),
        }
    }
}

impl Default for Config {
    fn default() -> Config {
        Config {
            election_timeout: SpanRange::new(Span::millis(150), Span::millis(300)),
            heartbeat: Span::millis(50),
            reads: Reads::ReadIndex,
            clock_drift_max: Ratio::ppm(100_000),
            log_writes: LogWrites::Blocking,
            applied: Applied::Memory,
            append_limit: NonZeroU32::new(64).expect("64 is not zero"),
            snapshot_every: NonZeroU64::new(200).expect("200 is not zero"),
            keep_entries: 5000,
            bug: Bug::None,
        }
    }
}

/// How reads are served. All modes are linearizable, but `lease` requires bounded clock drift.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Reads {
    /// The leader serves reads from its state after a heartbeat round confirms its leadership
    /// (§6.4).
    #[default]
    ReadIndex,
    /// Reads go through the log, like writes.
    Log,
    /// The leader serves reads from its state while it holds a lease, and otherwise falls back to
    /// `read-index` (§6.4.1).
    Lease,
}

/// How the log is written to disk. Writes of the term and vote always block.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum LogWrites {
    /// The server blocks until its entries are durable.
    #[default]
    Blocking,
    /// The server keeps handling messages during a write, and batches new entries into the next
    /// write (§10.2.1, §10.2.2).
    Async,
}

/// Where the applied state is stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Applied {
    /// The state is kept in memory. After a restart, the entries after the snapshot are reapplied
    /// (§5.1).
    #[default]
    Memory,
    /// The state is written to disk atomically with the index of the last applied entry (§5.2).
    Durable,
}

/// A planted bug. Each variant omits one rule of Raft, as a real implementation once did.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// No bug.
    #[default]
    None,
    /// A leader commits entries of earlier terms by counting their replicas (§3.6.2, figure 3.7).
    /// LogCabin issue 44, Ongaro 2013: "critical Raft data corruption bug".
    CommitPriorTerm,
    /// The term and vote are not persisted, so a restart loses them (§3.8). See the counterexample
    /// in ongardie/raft.tla pull request 5, 2016.
    VoteNotPersisted,
    /// A follower acknowledges entries before they are durable (§3.8). This is one of the three
    /// options in Vanlightly's `RaftFsync.tla`.
    NoFsyncBeforeAck,
    /// A follower truncates its log on every AppendEntries, even without a conflict, so a stale
    /// message erases newer entries (§3.5). RaftOS issue 26; hashicorp/raft pull request 113.
    TruncateOnOldAppend,
    /// A candidate counts votes from earlier terms (§3.4). Xraft issue 33.
    CountStaleVotes,
    /// A leader serves reads immediately, without confirming its leadership (§6.4). Jepsen found
    /// this in etcd 0.4 and Consul 0.2 in 2014.
    ReadLocalLeader,
    /// A leader serves ReadIndex reads before it has committed an entry in its own term, when its
    /// commit index may still be stale (§6.4, step 1).
    ReadIndexBeforeOwnCommit,
    /// The state machine does not deduplicate retried client commands (§6.3).
    NoSessionDedup,
    /// A follower adopts the leader's commit index even if its own is higher (figure 3.1).
    /// PySyncObj issue 166.
    CommitIndexRegress,
    /// If a follower's next entry is the last entry of the leader's snapshot, the leader sends an
    /// empty AppendEntries with previous index 0. The follower wrongly concludes that its log
    /// matches (§5.1). willemt/raft pull request 118, RedisLabs/raft pull request 47, 2021.
    SnapshotBoundaryEmptyAppend,
    /// After installing a snapshot, a follower keeps a log that conflicts with the snapshot's last
    /// entry (figure 5.3, rule 7), and then rejects all later entries. hashicorp/raft issue
    /// 697, 2026.
    InstallSnapshotKeepsConflictingLog,
    /// With `log_writes = "async"`: a leader that receives a higher-term heartbeat during a write
    /// adopts the term but steps down only after the next write, so it appends entries in that
    /// term. hashicorp/raft issue 695, 2026.
    AsyncHeartbeatBumpsTerm,
    /// Pre-vote, leader stickiness and check-quorum are disabled (§9.6, §4.2.3, §6.2), so a server
    /// that is cut off from the leader can depose it. Cloudflare's outage of 2020-11-02; Howard and
    /// Abraham, "Raft does not Guarantee Liveness", 2020.
    NoPrevoteNoCheckquorum,
    /// With `reads = "lease"`: the lease is not shortened to allow for clock drift (§6.4.1). etcd's
    /// documentation of `ReadOnlyLeaseBased` warns about this.
    LeaseReadClockDrift,
    /// With `applied = "durable"`: the applied index and the state are not written atomically. etcd
    /// issue 13766, 2022.
    ConsistentIndexNotAtomic,
    /// A follower echoes the heartbeat round when it rejects a stale leader. If that server is
    /// elected again, it counts the reply towards a round of its new term (§6.4).
    CountStaleAcks,
    /// With `log_writes = "async"`: a leader with a stalled disk keeps sending heartbeats, which
    /// prevents an election, but commits nothing. hashicorp/raft issue 503, 2022.
    LeadsWithStalledDisk,
    /// A server that lost its disk rejoins with its old id, so it may vote twice in a term or elect
    /// a leader that lacks entries it acknowledged (§3.8). The README of Vanlightly's
    /// `raft-tlaplus` has a trace. etcd's disaster recovery guide requires removing and re-adding
    /// such a member.
    RejoinsWithEmptyDisk,
}
