//! The format of `summary.json`, which records the results of a sweep.

use super::{Finding, Shard};
use crate::Tally;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

/// The current version of the summary format.
pub const SUMMARY_VERSION: u32 = 2;

/// The parameters and results of a sweep.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "SummaryKeys")]
pub struct Summary {
    /// The format version, always [`SUMMARY_VERSION`].
    pub version: u32,
    /// The file type, always `sweep`.
    pub kind: String,
    /// The version of squall that wrote the summary.
    pub squall: String,
    /// Whether the sweep is running, was interrupted or has finished.
    pub state: SweepStatus,
    /// The seeds, strategy and overrides of the sweep.
    pub swept: SweepParams,
    /// The shards that this summary covers.
    pub shards: Vec<Shard>,
    /// Number of completed runs.
    pub runs: u64,
    /// The results for each scenario or grid cell.
    pub lanes: Vec<VariantSummary>,
    /// The failure groups, most severe first.
    pub groups: Vec<Finding>,
    /// Number of runs that were still waiting to be shrunk when the time limit expired.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub unshrunk: u64,
    /// The exit code of the sweep.
    pub exit: u8,
}

/// The keys of a summary file. [`Summary`] cannot gain a field for the result of `squall test`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "struct Summary")]
struct SummaryKeys {
    version: u32,
    kind: String,
    squall: String,
    state: SweepStatus,
    swept: SweepParams,
    shards: Vec<Shard>,
    runs: u64,
    lanes: Vec<VariantSummary>,
    groups: Vec<Finding>,
    #[serde(default)]
    unshrunk: u64,
    exit: u8,
    #[serde(default, rename = "test")]
    _test: IgnoredAny,
}

impl From<SummaryKeys> for Summary {
    fn from(keys: SummaryKeys) -> Summary {
        Summary {
            version: keys.version,
            kind: keys.kind,
            squall: keys.squall,
            state: keys.state,
            swept: keys.swept,
            shards: keys.shards,
            runs: keys.runs,
            lanes: keys.lanes,
            groups: keys.groups,
            unshrunk: keys.unshrunk,
            exit: keys.exit,
        }
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde requires this signature")]
fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// The completion status of a sweep.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SweepStatus {
    /// The sweep is still running, or its process was killed.
    Running,
    /// The user interrupted the sweep.
    Interrupted,
    /// The sweep completed all requested work.
    Finished,
}

/// The parameters of a sweep, which are the same for all shards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SweepParams {
    /// The first seed of the range.
    #[serde(with = "crate::store::decimal")]
    pub first_seed: u64,
    /// The last seed of the range, inclusive.
    #[serde(with = "crate::store::decimal")]
    pub last_seed: u64,
    /// The name of the search strategy.
    pub strategy: String,
    /// The user's `key=value` overrides.
    pub sets: Vec<String>,
}

/// The results of a single scenario or grid cell.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct VariantSummary {
    /// The scenario name as given by the user.
    pub scenario: String,
    /// The keys and values of the grid cell.
    pub cell: Vec<(String, String)>,
    /// The aggregated results of the runs.
    pub tally: Tally,
}
