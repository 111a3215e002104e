//! The `[config]` of a scenario. The defaults are a correct Percolator; only `bug` breaks a rule.

use squall::prelude::*;
use std::num::NonZeroU32;

/// The `[config]` of a scenario of Percolator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// How a transaction commits.
    pub commit: CommitMode,
    /// How long a lock is respected. A worker that finds an older lock ends its transaction. 3s in
    /// TiKV.
    pub lock_ttl: Span,
    /// How long a worker waits for answers before it repeats its requests.
    pub retry: Span,
    /// How long a worker tries to complete a transaction.
    pub patience: Span,
    /// How many times a transaction is tried, if there are conflicts, before its client is told
    /// that it failed.
    #[schemars(range(max = 1_000_000))]
    pub attempts: NonZeroU32,
    /// How many timestamps the oracle reserves with one write to its disk.
    #[schemars(range(max = 1_000_000_000))]
    pub timestamps: NonZeroU32,
    /// After this many operations, clients move on to fresh keys. Transactions read whole lists, so
    /// without that a run costs the square of its length. Not a setting of Percolator; 0: never.
    #[schemars(range(max = 1_000_000_000))]
    pub rotate_keys_after: u32,
    /// A planted bug.
    pub bug: Bug,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            commit: CommitMode::Primary,
            lock_ttl: Span::secs(3),
            retry: Span::millis(100),
            patience: Span::secs(10),
            attempts: NonZeroU32::new(5).expect("5 is not zero"),
            timestamps: NonZeroU32::new(1000).expect("1000 is not zero"),
            rotate_keys_after: 500,
            bug: Bug::None,
        }
    }
}

/// How a transaction commits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum CommitMode {
    /// With its primary key, at a timestamp of the oracle (Percolator §2.2).
    #[default]
    Primary,
    /// As soon as all keys are locked, at a timestamp that the stores agree on: TiKV's async
    /// commit.
    Async,
}

/// A planted bug: one rule that is left out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// None.
    #[default]
    None,
    /// A primary commits without checking that its lock is still there ("aborted while working",
    /// Percolator figure 6), although another worker may have rolled it back.
    NoPrimaryCheck,
    /// With `commit = "async"`: a store promises a commit timestamp later than the transaction's
    /// start, but not later than what has been read there (tikv issue 8589, 2020).
    AsyncCommitIgnoresReads,
}
