//! The `[config]` table of a Consul scenario. Keys use Consul's names and defaults
//! (agent/config/default.go and agent/consul/config.go). The keys for lock jobs follow the client
//! library (api/lock.go).

use super::operation::Operation;
use squall::prelude::*;
use squall_shared::watches::Revision;
use std::num::NonZeroU32;

/// The wait time of a blocking query for the lock (`DefaultLockWaitTime` in api/lock.go).
const LOCK_WAIT_TIME: Span = Span::secs(15);
/// How long a caller waits for a response, in addition to the wait time of a blocking query.
const REQUEST_TIMEOUT: Span = Span::secs(1);

/// The `[config]` table of a Consul scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// Scaling factor for the Raft timeouts. The value 1, recommended for production, gives an
    /// election timeout of 1 s.
    #[schemars(range(max = 1000))]
    pub raft_multiplier: NonZeroU32,
    /// The consistency mode for reads.
    pub consistency: ReadMode,
    /// Maximum wait time of a blocking query. The server adds up to 1/16 of this time as jitter. A
    /// query for the lock waits for at most 15 s.
    pub default_query_time: Span,
    /// How often the leader reconciles the catalogue with the gossip membership.
    pub reconcile_interval: Span,
    /// Anti-entropy interval: how often an agent reports its services to the servers, even if
    /// nothing has changed.
    pub ae_interval: Span,
    /// The minimum allowed TTL of a session.
    pub session_ttl_min: Span,
    /// The TTL of an agent's session. The leader expires a session after twice its TTL.
    pub session_ttl: Span,
    /// How long the lock cannot be acquired after its holder's session has ended.
    pub lock_delay: Span,
    /// How long an agent waits before retrying when it was refused a free lock.
    pub lock_retry_time: Span,
    /// Whether a write to the protected value succeeds only if the writer still holds the lock.
    /// Consul leaves this check to the application.
    pub sequencer: bool,
    /// How long an agent computes between checking its session and writing. It keeps gossiping and
    /// renewing its session meanwhile.
    pub work: SpanRange,
    /// How long an agent stays idle before it requests the lock again.
    pub rest: SpanRange,
    /// Gossip settings, with the same keys and defaults as the `swim` protocol.
    pub gossip: squall_swim::Config,
    /// The planted bug to enable.
    pub bug: Bug,
}

impl Config {
    /// Checks the constraints that the field types cannot express.
    pub(super) fn validate(&self) -> Result<(), ConfigError> {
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

    /// Returns how long a server may hold `operation`, without the jitter.
    pub(super) fn wait_time(&self, operation: &Operation) -> Span {
        match operation {
            Operation::Instances(index) if *index > Revision(0) => self.default_query_time,
            Operation::Look(index) if *index > Revision(0) => {
                self.default_query_time.min(LOCK_WAIT_TIME)
            }
            _ => Span::ZERO,
        }
    }

    /// Returns how long a caller waits for the response to `operation` before it tries another
    /// server.
    pub(super) fn request_timeout(&self, operation: &Operation) -> Span {
        self.wait_time(operation) * 17 / 16 + REQUEST_TIMEOUT
    }

    /// Returns the Raft configuration. The leader's read lease lasts half the minimum election
    /// timeout.
    pub(super) fn raft_config(&self) -> squall_raft::Config {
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

/// The consistency mode for reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum ReadMode {
    /// The leader serves reads locally while its lease is valid, which relies on its clock.
    #[default]
    Default,
    /// The leader confirms its leadership with a majority before serving a read.
    Consistent,
    /// Any server serves reads from its locally applied state.
    Stale,
}

/// A planted bug that a scenario can enable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// No planted bug.
    #[default]
    None,
    /// A new leader does not reset session timers. It counts each TTL from the time it learned of
    /// the session, so all older sessions expire immediately. Consul prevents this in
    /// `initializeSessionTimers`.
    SessionTimerNotResetOnNewLeader,
    /// A restarted agent loses its service registration and removes the instance from the catalogue
    /// until the service registers again. Slack's outage of 2022-02-22 had this symptom, from
    /// agents that left and rejoined as designed.
    AntiEntropyReplacesWarmNode,
}
