//! The `[config]` section of a Percolator scenario. The defaults give a correct Percolator, and
//! only `bug` deviates from the protocol.

use squall::prelude::*;
use std::num::NonZeroU32;

/// The `[config]` of a Percolator scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// The commit protocol that transactions use.
    pub commit: CommitMode,
    /// Time to live of a lock. A worker that finds an expired lock resolves the transaction that
    /// owns it. TiKV uses 3s.
    pub lock_ttl: Span,
    /// How long a worker waits for responses before it resends its requests.
    pub retry: Span,
    /// How long a worker tries to complete a transaction before giving up.
    pub patience: Span,
    /// Maximum number of attempts for a transaction that hits conflicts, before the worker reports
    /// failure to the client.
    #[schemars(range(max = 1_000_000))]
    pub attempts: NonZeroU32,
    /// Number of timestamps that the oracle reserves with each disk write.
    #[schemars(range(max = 1_000_000_000))]
    pub timestamps: NonZeroU32,
    /// Number of operations after which clients switch to fresh keys, or 0 for never. Transactions
    /// read whole lists, so without rotation the cost of a run is quadratic in its length. Not a
    /// Percolator setting.
    #[schemars(range(max = 1_000_000_000))]
    pub rotate_keys_after: u32,
    /// The planted bug to enable.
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

/// The commit protocol that transactions use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum CommitMode {
    /// A transaction commits when its primary key commits, at a timestamp from the oracle
    /// (Percolator §2.2).
    #[default]
    Primary,
    /// A transaction commits as soon as all its keys are locked, at a timestamp derived from the
    /// stores' responses (TiKV's async commit).
    Async,
}

/// A planted bug. Each bug omits one rule of the protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// No bug.
    #[default]
    None,
    /// The primary key commits without checking that its lock still exists, although another worker
    /// may have rolled the transaction back ("aborted while working", Percolator figure 6).
    NoPrimaryCheck,
    /// With `commit = "async"`, a store picks a minimum commit timestamp that is above the
    /// transaction's start timestamp but ignores reads that the store has already served (tikv
    /// issue 8589, 2020).
    AsyncCommitIgnoresReads,
}
