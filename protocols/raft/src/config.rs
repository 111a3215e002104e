//! The `[config]` of a scenario. The defaults are a correct Raft; only `bug` breaks a rule.

use squall::prelude::*;
use std::num::{NonZeroU32, NonZeroU64};

/// The `[config]` of a Raft scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// How long a follower waits for its leader before it campaigns, drawn each time (§3.4). A
    /// server that has heard from a leader votes for no other one for the low end of this range
    /// (§4.2.3). A leader without a majority steps down after one to two times the high end (§6.2).
    pub election_timeout: SpanRange,
    /// How often a leader sends a heartbeat to each follower (§3.4).
    pub heartbeat: Span,
    /// How reads are served.
    pub reads: Reads,
    /// How much faster or slower than true time clocks may run. Leases for reads are shorter by as
    /// much as two such clocks can drift apart (§6.4.1).
    pub clock_drift_max: Ratio,
    /// Whether a server waits while its log is written.
    pub log_writes: LogWrites,
    /// Where the applied state is kept.
    pub applied: Applied,
    /// The largest number of entries in one AppendEntries.
    #[schemars(range(max = 1_000_000_000))]
    pub append_limit: NonZeroU32,
    /// The number of applied entries after which a server takes a snapshot (§5.1.2): 10000 in etcd.
    #[schemars(range(max = 1_000_000_000_000_u64))]
    pub snapshot_every: NonZeroU64,
    /// How many entries before a snapshot a server keeps, so that a follower that has missed fewer
    /// can catch up from the log: 5000 in etcd.
    #[schemars(range(max = 1_000_000_000_000_u64))]
    pub keep_entries: u64,
    /// A planted bug.
    pub bug: Bug,
}

impl Config {
    /// Checks what the types of the values do not.
    pub(super) fn check(&self) -> Result<(), ConfigError> {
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

/// How reads are served. All ways are linearizable; leases only as long as clocks keep within their
/// bound.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Reads {
    /// From the leader's state, once a round of heartbeats has shown that it still leads (§6.4).
    #[default]
    ReadIndex,
    /// Through the log, like writes.
    Log,
    /// From the leader's state while, by its clock, no other can have been elected; after that, as
    /// with `read-index` (§6.4.1).
    Lease,
}

/// How the log is written to disk. A server always waits for term and vote.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum LogWrites {
    /// A server handles nothing else until its entries are durable.
    #[default]
    Blocking,
    /// A server keeps handling messages; entries that arrive in the meantime are written together
    /// next (§10.2.1, §10.2.2).
    Async,
}

/// Where the applied state is kept.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Applied {
    /// In memory: after a restart, the entries that follow the snapshot are applied again (§5.1).
    #[default]
    Memory,
    /// On disk, with the index of the last applied entry in the same atomic write (§5.2).
    Durable,
}

/// A planted bug: one rule of Raft that is left out, as it once was in a real system.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// None.
    #[default]
    None,
    /// A leader commits entries of earlier terms by counting their replicas (§3.6.2, figure 3.7).
    /// LogCabin issue 44, Ongaro 2013: "critical Raft data corruption bug".
    CommitPriorTerm,
    /// Term and vote live in memory alone, so that a restart forgets them (§3.8).
    /// The counter-example of ongardie/raft.tla pull request 5, 2016.
    VoteNotPersisted,
    /// A follower acknowledges entries before they are durable (§3.8).
    /// One of the three switches of Vanlightly's `RaftFsync.tla`.
    NoFsyncBeforeAck,
    /// A follower cuts its log behind whatever AppendEntries brings, conflict or not, so that an
    /// old message erases newer entries (§3.5). RaftOS issue 26; hashicorp/raft pull request 113.
    TruncateOnOldAppend,
    /// A candidate counts votes of earlier terms (§3.4). Xraft issue 33.
    CountStaleVotes,
    /// A leader answers reads at once, without asking whether it still leads (§6.4).
    /// etcd 0.4 and Consul 0.2 as Jepsen found them, 2014.
    ReadLocalLeader,
    /// A leader serves reads by ReadIndex before it has committed an entry of its own term, while
    /// its commit index may be behind (§6.4, step 1).
    ReadIndexBeforeOwnCommit,
    /// The state machine applies a command again that a client has sent again (§6.3).
    NoSessionDedup,
    /// A follower takes over a leader's commit index even if its own is greater (figure 3.1).
    /// PySyncObj issue 166.
    CommitIndexRegress,
    /// A leader whose snapshot ends with just the entry that a follower needs sends an empty
    /// AppendEntries with nothing before it; the follower takes that for agreement (§5.1).
    /// willemt/raft pull request 118, RedisLabs/raft pull request 47, 2021.
    SnapshotBoundaryEmptyAppend,
    /// A follower whose log continues after a snapshot keeps that log although it has another entry
    /// where the snapshot ends (figure 5.3, rule 7), and rejects what comes next forever.
    /// hashicorp/raft issue 697, 2026.
    InstallSnapshotKeepsConflictingLog,
    /// With `log_writes = "async"`: a leader that hears a heartbeat of a later term during a write
    /// enters the term and steps down only after the next write, whose entries get that term.
    /// hashicorp/raft issue 695, 2026.
    AsyncHeartbeatBumpsTerm,
    /// No pre-vote, no lease against disruptive servers, no check-quorum (§9.6, §4.2.3, §6.2): a
    /// server that hears no leader deposes the one that others follow. Cloudflare's outage of
    /// 2020-11-02; Howard and Abraham, "Raft does not Guarantee Liveness", 2020.
    NoPrevoteNoCheckquorum,
    /// With `reads = "lease"`: the lease is not shortened by what clocks may come apart (§6.4.1).
    /// What etcd's documentation of `ReadOnlyLeaseBased` warns of.
    LeaseReadClockDrift,
    /// With `applied = "durable"`: the applied index and the state are two writes.
    /// etcd issue 13766, 2022.
    ConsistentIndexNotAtomic,
    /// A follower answers a leader of an earlier term with the round of heartbeats of that term,
    /// and the node, once it leads again, counts it for a round of its new term (§6.4).
    CountStaleAcks,
    /// With `log_writes = "async"`: a leader whose disk hangs goes on sending heartbeats, so that
    /// nobody else is elected, and commits nothing. hashicorp/raft issue 503, 2022.
    LeadsWithStalledDisk,
    /// A server that has lost its disk goes on under its old name, and may vote twice in a term or
    /// against what it had acknowledged (§3.8). Trace in the README of Vanlightly's
    /// `raft-tlaplus`; etcd's guide to disaster recovery has such a member removed and added anew.
    RejoinsWithEmptyDisk,
}
