//! Statistics collected during a run.
//!
//! Invariant: memory use does not grow with the length of the run.

mod bound_recorder;
mod bound_series;
mod client_errors;
mod crashes;
mod ledger;
mod observations;
mod phases;
mod time_series;
mod totals;
mod unsynced_sends;
mod windows;

pub(crate) use bound_recorder::{BoundRecorder, Stamp, Track};
pub use bound_series::{BoundKey, BoundSeries, Crossing, MeasureKind, SeriesPoint};
pub use client_errors::ErrorCounts;
pub use crashes::CrashLosses;
pub(crate) use ledger::StatsAggregator;
pub use observations::{
    CallRow, Comparison, EndedProcess, Observations, ObservedFailure, Outage, RepeatedLine,
    RouteAvailability, RouteStats, StepDetail, StuckLink, UnresolvedName,
};
pub use phases::{PhaseStats, PhaseValue};
pub use time_series::{MeasureSeries, SampleSummary, TimeSeries};
pub use totals::Totals;
pub use windows::Tally;

use crate::api::protocol::Measure;
use crate::base::ids::Time;
use crate::base::measure::Distribution;
use crate::base::misuse::Undeclared;
use crate::config::derived::Quantity;
use crate::config::scenario::bound::Unit;
use serde::{Deserialize, Serialize};

/// The counters and distributions collected during a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stats {
    /// Number of messages sent. A broadcast counts once per destination.
    pub sent: u64,
    /// Number of messages sent by clients. These are included in `sent`.
    #[serde(default)]
    pub sent_by_clients: u64,
    /// Number of messages delivered.
    pub delivered: u64,
    /// Number of messages lost.
    pub lost: u64,
    /// Number of writes lost or torn by crashes.
    pub writes_lost: u64,
    /// Number of operations that clients invoked.
    #[serde(default)]
    pub called: u64,
    /// Number of operations that took effect.
    pub ok: u64,
    /// Number of successful operations that completed within `[workload] timeout`.
    #[serde(default)]
    pub good: u64,
    /// Number of operations that did not take effect.
    pub failed: u64,
    /// Number of operations whose outcome is unknown.
    pub unknown: u64,
    /// Number of client retries, not counting each operation's first attempt.
    #[serde(default)]
    pub retries: u64,
    /// Latency of successful operations, in nanoseconds of simulated time.
    pub latency: Distribution,
    /// The counts and samples that nodes and monitors reported, one entry per declared metric.
    pub measures: Vec<MeasureStats>,
    /// The values of derived metrics. Empty until the run ends.
    #[serde(default)]
    pub derived: Vec<DerivedValue>,
    /// Statistics for each of the `[[workload.phases]]`. Empty until the run ends, or if there are
    /// no phases.
    #[serde(default)]
    pub phases: Vec<PhaseStats>,
    /// Statistics over equal-length time windows. Empty until the run ends.
    #[serde(default)]
    pub over_time: TimeSeries,
    /// Counts of generated operations, indexed by the model's operation kind. Operations listed
    /// explicitly in the plan have no kind and are not counted here.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kinds: Vec<KindStats>,
    /// The time of the first successful operation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_success: Option<Time>,
    /// The time at which the last operation ended.
    #[serde(default)]
    pub last_operation_end: Time,
}

/// Counts for one kind of operation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct KindStats {
    /// Number of operations that clients invoked.
    pub called: u64,
    /// Number of operations that succeeded.
    pub ok: u64,
    /// Number of successful operations that changed nothing, according to the model.
    pub read_only: u64,
}

/// The count and samples reported for one of the protocol's metrics.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MeasureStats {
    /// The metric's name.
    pub name: String,
    /// Whether the samples are durations in nanoseconds.
    pub time: bool,
    /// The total count.
    pub count: u64,
    /// The distribution of the samples.
    pub samples: Distribution,
    /// Counts and samples per node or node kind, within the time window over which the metric's
    /// bound is checked. Empty unless the scenario requests this breakdown.
    #[serde(default)]
    pub by: Vec<(String, Tally)>,
}

/// The value of a metric that is derived from counters.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DerivedValue {
    /// The metric's name.
    pub name: String,
    /// The value over the whole run, or `None` if the denominator was zero.
    pub whole: Option<Quantity>,
    /// The value over the time window in which the metric's bound is checked, if the scenario sets
    /// a bound.
    pub judged: Option<Quantity>,
    /// Whether the scenario lists the metric.
    pub asked: bool,
}

impl Stats {
    pub(super) fn new(measures: &[Measure]) -> Stats {
        let measure_stats = |measure: &Measure| MeasureStats {
            name: measure.name.to_string(),
            time: measure.unit == Unit::Span,
            count: 0,
            samples: Distribution::default(),
            by: Vec::new(),
        };
        Stats { measures: measures.iter().map(measure_stats).collect(), ..Stats::default() }
    }

    /// Returns the counts for the operation kind at `index`, creating them if needed.
    pub(super) fn kind_stats_mut(&mut self, index: usize) -> &mut KindStats {
        if self.kinds.len() <= index {
            self.kinds.resize(index + 1, KindStats::default());
        }
        &mut self.kinds[index]
    }

    /// Adds `by` to a metric's count.
    pub(super) fn count(&mut self, measure: &str, by: u64) {
        let index = self.measure_index(measure);
        self.measures[index].count += by;
    }

    /// Records a sample and returns the index of its metric.
    pub(super) fn sample(&mut self, measure: &str, value: u64) -> usize {
        let index = self.measure_index(measure);
        self.measures[index].samples.add(value);
        index
    }

    fn measure_index(&self, measure: &str) -> usize {
        let found = self.measures.iter().position(|measure_stats| measure_stats.name == measure);
        found.unwrap_or_else(|| Undeclared::raise(measure, "MEASURES"))
    }

    /// Returns the number of operations that have ended, including those with an unknown outcome.
    #[must_use]
    pub fn operations(&self) -> u64 {
        self.ok + self.failed + self.unknown
    }
}
