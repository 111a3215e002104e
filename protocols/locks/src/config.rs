//! The `[config]` section of a locks scenario. The default, a lease with fencing tokens, is safe.

use squall::prelude::*;

/// The `[config]` of a locks scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// The locking algorithm.
    pub algorithm: Algorithm,
    /// Whether the resource rejects requests whose fencing token is lower than the highest it has
    /// seen.
    pub fencing: bool,
    /// The clock that stores use to expire locks.
    pub expiry: Expiry,
    /// Whether a store's state survives a crash. Default: `always` for a lease, and `none` for
    /// Redlock, like Redis without an append-only file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub persistence: Option<Persistence>,
    /// Time to live of a granted lock.
    pub ttl: Span,
    /// How long the lock holder computes between checking its lock and writing.
    pub work: SpanRange,
    /// How long a worker waits for the stores to respond. The Redlock documentation suggests 5 to
    /// 50 ms.
    pub patience: Span,
    /// How long a worker waits between attempts to acquire the lock.
    pub pause: SpanRange,
}

impl Config {
    /// Checks the constraints that the field types cannot express.
    pub(super) fn validate(&self) -> Result<(), ConfigError> {
        if self.ttl == Span::ZERO {
            return Err(ConfigError::new("ttl", "must be longer than 0s"));
        }
        if self.pause.high == Span::ZERO {
            return Err(ConfigError::new("pause", "must be longer than 0s"));
        }
        if self.fencing && self.algorithm == Algorithm::Redlock {
            let message = "must be false with `algorithm = \"redlock\"`, which has no tokens";
            return Err(ConfigError::new("fencing", message));
        }
        Ok(())
    }

    /// Returns the configured persistence mode, or the default for the algorithm.
    pub(super) fn persistence(&self) -> Persistence {
        self.persistence.unwrap_or(match self.algorithm {
            Algorithm::Lease => Persistence::Always,
            Algorithm::Redlock => Persistence::None,
        })
    }
}

impl Default for Config {
    fn default() -> Config {
        Config {
            algorithm: Algorithm::Lease,
            fencing: true,
            expiry: Expiry::Wall,
            persistence: None,
            ttl: Span::secs(2),
            work: SpanRange::new(Span::millis(20), Span::millis(200)),
            patience: Span::millis(50),
            pause: SpanRange::new(Span::millis(10), Span::millis(200)),
        }
    }
}

/// The algorithm that workers use to acquire the lock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Algorithm {
    /// Acquire a lease from the first store only.
    #[default]
    Lease,
    /// Acquire the lock from a majority of stores ("Distributed Locks with Redis", *The Redlock
    /// algorithm*).
    Redlock,
}

/// The clock that stores use to expire locks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Expiry {
    /// The wall clock, which may jump. Redis uses this clock (Kleppmann 2016, *Making
    /// assumptions*).
    #[default]
    Wall,
    /// The monotonic clock. After a store restarts, a held lock gets its full time to live again.
    Monotonic,
}

/// Whether a store's state survives a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Persistence {
    /// The store loses all state in a crash.
    None,
    /// The store syncs every change before responding, like Redis with `appendfsync always`.
    Always,
}
