//! The evidence for a violated bound: the measure over time, and when it crossed the bound.

use crate::base::ids::{EventId, Time};
use crate::base::measure::Distribution;
use crate::config::scenario::bound::{Bound, Unit};
use crate::config::scenario::tables::Bounds;
use serde::{Deserialize, Serialize};
use squall_check::markup::format_number;

/// The course of a measure in a run that violated its bound.
///
/// Values are integers. Counts and samples are stored as they were reported, so durations are in
/// nanoseconds. Derived measures are scaled like [`Bound::raw`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BoundSeries {
    /// The measure's name.
    pub measure: String,
    /// The node or node kind that violated the bound, if the scenario sets `by`.
    pub part: Option<String>,
    /// How the measure is obtained.
    pub kind: MeasureKind,
    /// The unit of the values.
    pub unit: Unit,
    /// Which of the measure's bounds was violated.
    pub key: BoundKey,
    /// The violated bound.
    pub bound: Bound,
    /// The value that was compared with the bound.
    pub value: u64,
    /// The samples that were checked. Empty unless the measure is a distribution.
    pub samples: Distribution,
    /// The time from which the bound applies.
    pub checked_from: Time,
    /// The planned end of the run.
    pub until: Time,
    /// Whether all data came from end-of-run monitors, so that the points show no course.
    pub measured_at_end: bool,
    /// The measure in at most 51 consecutive intervals that cover the run.
    pub points: Vec<SeriesPoint>,
    /// When the measure went out of bounds, or `None` for a count that was never within them.
    pub crossing: Option<Crossing>,
}

/// How a measure is obtained.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum MeasureKind {
    /// A counter.
    Count,
    /// A distribution of samples.
    Distribution,
    /// A rate or ratio of counters.
    Derived,
}

/// A key of `[measures]` that sets a bound.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum BoundKey {
    /// The lower bound.
    Min,
    /// The upper bound.
    Max,
    /// The upper bound for the median.
    P50,
    /// The upper bound for the 90th percentile.
    P90,
    /// The upper bound for the 99th percentile.
    P99,
    /// The upper bound for the 99.9th percentile.
    #[serde(rename = "p99.9")]
    P999,
}

/// The value of a measure in one interval of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SeriesPoint {
    /// The start of the interval.
    pub from: Time,
    /// The end of the interval.
    pub until: Time,
    /// For a count, its total since the bound began to apply. Otherwise, the bounded statistic of
    /// this interval alone. `None` if there is no data.
    pub value: Option<u64>,
}

/// The point at which a measure went out of bounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Crossing {
    /// The time of the crossing. For a quantile, rate or ratio, this is the approximate start of
    /// the stretch of time that contributed most to the violation, which may precede
    /// [`BoundSeries::checked_from`].
    pub at: Time,
    /// The end of that stretch, or `None` if a single increment or sample crossed the bound.
    pub until: Option<Time>,
    /// The event that shows the crossing, if there is one.
    pub event: Option<EventId>,
    /// Whether the bound was crossed by data from an end-of-run monitor.
    pub at_end: bool,
}

impl BoundKey {
    /// All keys, in the order in which they are checked.
    pub(crate) const ALL: [BoundKey; 6] =
        [BoundKey::Min, BoundKey::Max, BoundKey::P50, BoundKey::P90, BoundKey::P99, BoundKey::P999];

    pub(crate) fn bound(self, bounds: &Bounds) -> Option<Bound> {
        match self {
            BoundKey::Min => bounds.min,
            BoundKey::Max => bounds.max,
            BoundKey::P50 => bounds.p50,
            BoundKey::P90 => bounds.p90,
            BoundKey::P99 => bounds.p99,
            BoundKey::P999 => bounds.p999,
        }
    }

    /// Returns the quantile that the key bounds, or `None` for `min` and `max`.
    pub(crate) fn per_mille(self) -> Option<u64> {
        match self {
            BoundKey::Min | BoundKey::Max => None,
            BoundKey::P50 => Some(500),
            BoundKey::P90 => Some(900),
            BoundKey::P99 => Some(990),
            BoundKey::P999 => Some(999),
        }
    }

    /// Returns the statistic of `samples` that the key bounds.
    pub(crate) fn statistic(self, samples: &Distribution) -> Option<u64> {
        match self {
            BoundKey::Min => samples.min(),
            _ => samples.quantile(self.per_mille().unwrap_or(1000)),
        }
    }

    /// Returns how far `value` is beyond `bound`, which is positive if the bound is violated.
    pub(crate) fn excess(self, value: i128, bound: Bound) -> i128 {
        if self == BoundKey::Min { bound.raw() - value } else { value - bound.raw() }
    }
}

impl MeasureKind {
    /// Returns the factor that scales a value like [`Bound::raw`].
    pub(crate) fn scale(self, unit: Unit) -> i128 {
        if self == MeasureKind::Derived || unit == Unit::Span { 1 } else { 1_000_000 }
    }
}

/// Number of significant digits in formatted values.
const DIGITS: u32 = 3;

impl BoundSeries {
    /// Returns true if `value` is on the wrong side of the bound.
    #[must_use]
    pub fn is_out_of_bounds(&self, value: u64) -> bool {
        self.key.excess(self.scaled(value), self.bound) > 0
    }

    /// Scales a value like [`Bound::raw`].
    #[must_use]
    pub fn scaled(&self, value: u64) -> i128 {
        i128::from(value) * self.kind.scale(self.unit)
    }

    /// Names the bounded statistic, such as `p99 of latency` or `ticks of slow1`.
    #[must_use]
    pub fn title(&self) -> String {
        let statistic = match (self.kind, self.key) {
            (MeasureKind::Count | MeasureKind::Derived, _) => "",
            (_, BoundKey::Min) => "least ",
            (_, BoundKey::Max) => "greatest ",
            (_, BoundKey::P50) => "p50 of ",
            (_, BoundKey::P90) => "p90 of ",
            (_, BoundKey::P99) => "p99 of ",
            (_, BoundKey::P999) => "p99.9 of ",
        };
        format!("{statistic}{}{}", self.measure, self.format_part())
    }

    /// Names the data that was checked, such as `latency from 2 s on`.
    #[must_use]
    pub fn scope(&self) -> String {
        format!("{}{}{}", self.measure, self.format_part(), self.format_window())
    }

    fn format_part(&self) -> String {
        self.part.as_ref().map(|part| format!(" of {part}")).unwrap_or_default()
    }

    pub(crate) fn format_window(&self) -> String {
        if self.checked_from == Time::ZERO {
            return String::new();
        }
        format!(" from {} on", BoundSeries::format_time(self.checked_from))
    }

    /// Formats a value with its unit, such as `646 ms`, and with enough digits to tell it from the
    /// bound.
    #[must_use]
    pub fn format_value(&self, value: u64) -> String {
        let value = self.scaled(value);
        // Rates and ratios are as precise here as in the list of a run's measures.
        let decimals = match (self.kind, self.unit) {
            (MeasureKind::Derived, Unit::Rate) => Some(1),
            (MeasureKind::Derived, _) => Some(2),
            _ => None,
        };
        let decimals = decimals.unwrap_or_else(|| significant_decimals(value, self.unit));
        let size = unit_size(value, self.unit).0;
        let keeps_side = |decimals: &u32| {
            let rounded = round(value, size, *decimals);
            rounded.cmp(&self.bound.raw()) == value.cmp(&self.bound.raw())
        };
        format_fixed(value, self.unit, (decimals..9).find(keeps_side).unwrap_or(9))
    }

    /// Formats the bound exactly, such as `400 ms`.
    #[must_use]
    pub fn format_bound(&self) -> String {
        format_fixed(self.bound.raw(), self.bound.unit(), 9)
    }

    /// Formats a point in time with three significant digits, such as `2.24 s`.
    #[must_use]
    pub fn format_time(time: Time) -> String {
        let nanos = i128::from(time.as_nanos());
        format_fixed(nanos, Unit::Span, significant_decimals(nanos, Unit::Span))
    }
}

/// Returns the size and the suffix of the unit in which a scaled value is shown.
fn unit_size(value: i128, unit: Unit) -> (i128, &'static str) {
    match unit {
        Unit::Ratio => (10_000, "%"),
        Unit::Rate => (1_000, "/s"),
        Unit::Number => (1_000_000, ""),
        Unit::Span => match value {
            1..1_000 => (1, " ns"),
            1_000..1_000_000 => (1_000, " us"),
            1_000_000..1_000_000_000 => (1_000_000, " ms"),
            _ => (1_000_000_000, " s"),
        },
    }
}

fn significant_decimals(value: i128, unit: Unit) -> u32 {
    let whole = value / unit_size(value, unit).0;
    DIGITS.saturating_sub(whole.checked_ilog10().unwrap_or(0) + 1)
}

/// Rounds `value` to `decimals` places of a unit of the given size.
fn round(value: i128, size: i128, decimals: u32) -> i128 {
    let step = (size / 10i128.pow(decimals)).max(1);
    (value.abs() + step / 2) / step * step * value.signum()
}

/// Formats a scaled value with at most `decimals` decimal places.
fn format_fixed(value: i128, unit: Unit, decimals: u32) -> String {
    let (size, suffix) = unit_size(value, unit);
    let rounded = round(value, size, decimals).abs();
    let sign = if value < 0 { "-" } else { "" };
    let whole = format_number(u64::try_from(rounded / size).unwrap_or(u64::MAX));
    let fraction = format!(".{:0width$}", rounded % size, width = size.ilog10() as usize);
    format!("{sign}{whole}{}{suffix}", fraction.trim_end_matches('0').trim_end_matches('.'))
}
