//! The `[config]` of a scenario. Keys have Consul's names and defaults (agent/config/default.go and
//! agent/consul/config.go), those of workers the ones of its client library (api/lock.go).

use squall::prelude::*;
use std::num::NonZeroU32;

/// The `[config]` of a scenario with Consul.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// The factor for the timeouts of the consensus, which are 1 s with 1, the recommended value
    /// for production.
    #[schemars(range(max = 1000))]
    pub raft_multiplier: NonZeroU32,
    /// How reads are served.
    pub consistency: ReadMode,
    /// The longest time that a blocking query waits, plus up to a sixteenth.
    pub default_query_time: Span,
    /// How often the leader compares the catalogue with what it learned by gossip.
    pub reconcile_interval: Span,
    /// How often an agent tells the servers what runs on its machine, even if nothing has changed.
    pub ae_interval: Span,
    /// The shortest time to live that a session may have.
    pub session_ttl_min: Span,
    /// The time to live of an agent's session. The leader ends it after twice that.
    pub session_ttl: Span,
    /// How long nobody gets the lock after the session of its holder has ended.
    pub lock_delay: Span,
    /// How long an agent waits before it tries again when the lock is free but refused.
    pub lock_retry_time: Span,
    /// Whether a write to what the lock protects takes effect only if the writer still has the
    /// lock. Consul leaves that to its users.
    pub sequencer: bool,
    /// How long an agent computes between checking its session and writing.
    pub work: SpanRange,
    /// How long an agent waits before it wants the lock again.
    pub rest: SpanRange,
    /// The gossip about live machines: the keys and defaults of `swim`.
    pub gossip: squall_swim::Config,
    /// A planted bug.
    pub bug: Bug,
}

impl Config {
    /// Checks what the types of the values do not.
    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let spans = [
            ("default_query_time", self.default_query_time),
            ("reconcile_interval", self.reconcile_interval),
            ("ae_interval", self.ae_interval),
            ("lock_retry_time", self.lock_retry_time),
            ("rest", self.rest.high),
        ];
        if let Some((key, _)) = spans.iter().find(|(_, span)| *span == Span::ZERO) {
            return Err(ConfigError::new(key, "must be longer than 0s"));
        }
        if self.session_ttl < self.session_ttl_min.max(Span::millis(1)) {
            let message = "must be longer than 0s, and no shorter than `session_ttl_min`";
            return Err(ConfigError::new("session_ttl", message));
        }
        self.gossip.check()
    }

    /// The consensus below. A lease for reads lasts half as long as no other can be elected.
    pub(super) fn raft(&self) -> squall_raft::Config {
        let timeout = Span::secs(1) * u64::from(self.raft_multiplier.get());
        squall_raft::Config {
            election_timeout: SpanRange::new(timeout, timeout * 2),
            heartbeat: timeout / 10,
            reads: match self.consistency {
                ReadMode::Consistent => squall_raft::Reads::ReadIndex,
                ReadMode::Default | ReadMode::Stale => squall_raft::Reads::Lease,
            },
            clock_drift_max: Ratio::ppm(333_333),
            ..squall_raft::Config::default()
        }
    }
}

impl Default for Config {
    fn default() -> Config {
        Config {
            raft_multiplier: NonZeroU32::new(5).expect("5 is not zero"),
            consistency: ReadMode::Default,
            default_query_time: Span::secs(300),
            reconcile_interval: Span::secs(60),
            ae_interval: Span::secs(60),
            session_ttl_min: Span::secs(10),
            session_ttl: Span::secs(15),
            lock_delay: Span::secs(15),
            lock_retry_time: Span::secs(5),
            sequencer: false,
            work: SpanRange::new(Span::millis(20), Span::millis(200)),
            rest: SpanRange::new(Span::millis(10), Span::millis(200)),
            gossip: squall_swim::Config::default(),
            bug: Bug::None,
        }
    }
}

/// How reads are served.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ReadMode {
    /// By the leader, as long as it can rely on its clock that it still leads.
    #[default]
    Default,
    /// By the leader, which asks a majority first.
    Consistent,
    /// By whichever server is asked, from what it has applied.
    Stale,
}

/// A planted bug.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// None.
    #[default]
    None,
    /// A new leader does not give sessions their full time again, but counts from when it learned
    /// of them, so that all older sessions end at once. Consul issue 1162, 2015.
    SessionTimerNotResetOnNewLeader,
    /// An agent that restarts has forgotten what runs on its machine, takes it out of the
    /// catalogue, and puts it back only when it is told of it again. Part of Slack's outage of
    /// 2022-02-22.
    AntiEntropyReplacesWarmNode,
}
