//! Rates and ratios that are derived from counters, using integer arithmetic.

use crate::base::units::Span;
use crate::config::scenario::bound::{Number, Unit};
use serde::{Deserialize, Serialize};
use std::fmt;

#[doc(hidden)]
pub use crate::compat::derived::*;

/// The definition of a metric that is computed from counters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DerivedMeasure {
    /// The name used in a scenario's `[measures]` table.
    pub name: &'static str,
    /// A one-sentence description of the metric.
    pub about: &'static str,
    /// The formula that computes the metric.
    pub formula: Formula,
}

/// A formula that computes a metric from named counters. Each counter is either declared in the
/// protocol's `MEASURES` or is one of [`COUNTS`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Formula {
    /// One counter as a percentage of another counter.
    Ratio {
        /// The counter in the numerator.
        part: &'static str,
        /// The counter in the denominator.
        whole: &'static str,
    },
    /// The quotient of two counters, such as messages per operation.
    Each {
        /// The counter in the numerator.
        part: &'static str,
        /// The counter in the denominator.
        whole: &'static str,
    },
    /// A counter divided by the simulated time in seconds.
    PerSecond(&'static str),
    /// A counter divided by the simulated time in seconds and by the initial number of nodes.
    PerNodeSecond(&'static str),
}

/// The names and descriptions of the built-in counters.
pub const COUNTS: [(&str, &str); 6] = [
    ("operations", "operations that clients invoked"),
    ("answered", "operations that got a response, ok or failed"),
    ("good", "operations that ended ok within `[workload] timeout` of their call"),
    ("unknown", "operations that may or may not have taken effect"),
    ("retries", "client attempts after the first attempt of an operation"),
    ("messages", "messages that nodes sent; a broadcast counts once for each receiver"),
];

/// The built-in metrics of runs with clients, in addition to `latency`.
#[doc(hidden)]
pub const CLIENT_MEASURES: [DerivedMeasure; 3] = [
    DerivedMeasure {
        name: "throughput",
        about: "completed operations per second, ok or failed; counted when they end",
        formula: Formula::PerSecond("answered"),
    },
    DerivedMeasure {
        name: "goodput",
        about: "operations per second that ended ok within `[workload] timeout` of their call, \
                including retries; counted when they end",
        formula: Formula::PerSecond("good"),
    },
    DerivedMeasure {
        name: "retry-ratio",
        about: "client retries, as a share of the operations invoked",
        formula: Formula::Ratio { part: "retries", whole: "operations" },
    },
];

/// The built-in metrics of all runs.
#[doc(hidden)]
pub const NODE_MEASURES: [DerivedMeasure; 1] = [DerivedMeasure {
    name: "messages-per-node-per-second",
    about: "messages sent per second and node; a broadcast counts once for each receiver",
    formula: Formula::PerNodeSecond("messages"),
}];

/// Returns the built-in metrics, including the client metrics if `clients` is true.
pub(crate) fn built_in_measures(clients: bool) -> impl Iterator<Item = DerivedMeasure> {
    CLIENT_MEASURES.into_iter().filter(move |_| clients).chain(NODE_MEASURES)
}

/// The value of a derived metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quantity {
    /// The unit of the value: a ratio, a rate or a plain number.
    pub unit: Unit,
    /// The fixed-point value, scaled like [`Bound::raw`](crate::scenario::bound::Bound::raw): parts
    /// per million for a ratio, thousandths of an event per second for a rate, and millionths for a
    /// number.
    pub raw: u64,
}

impl Formula {
    /// Returns the unit of the formula's result.
    #[must_use]
    pub const fn unit(self) -> Unit {
        match self {
            Formula::Ratio { .. } => Unit::Ratio,
            Formula::PerSecond(_) => Unit::Rate,
            Formula::Each { .. } | Formula::PerNodeSecond(_) => Unit::Number,
        }
    }

    /// Evaluates the formula for `nodes` nodes over the duration `time`, using `count` to look up
    /// counters by name. Rounds down, and returns `None` if the divisor is zero.
    #[must_use]
    pub fn value(self, count: impl Fn(&str) -> u64, time: Span, nodes: u32) -> Option<Quantity> {
        const MILLION: u128 = 1_000_000;
        const NANOS: u128 = 1_000_000_000;
        let time = u128::from(time.as_nanos());
        let (dividend, divisor) = match self {
            Formula::Ratio { part, whole } | Formula::Each { part, whole } => {
                (u128::from(count(part)) * MILLION, u128::from(count(whole)))
            }
            Formula::PerSecond(name) => (u128::from(count(name)) * 1000 * NANOS, time),
            Formula::PerNodeSecond(name) => {
                (u128::from(count(name)) * MILLION * NANOS, time * u128::from(nodes))
            }
        };
        let raw = u64::try_from(dividend.checked_div(divisor)?).unwrap_or(u64::MAX);
        Some(Quantity { unit: self.unit(), raw })
    }
}

impl Quantity {
    /// Converts the value to a float. A ratio of 100% becomes 1.0, and a rate is per second.
    #[must_use]
    pub fn as_f64(self) -> f64 {
        match self.unit {
            Unit::Rate => self.raw as f64 / 1e3,
            Unit::Span => self.raw as f64 / 1e9,
            Unit::Ratio | Unit::Number => self.raw as f64 / 1e6,
        }
    }
}

impl fmt::Display for Quantity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rounded = |scale: u64, digits: u64| {
            let tenth = scale / 10u64.pow(digits as u32);
            let value = (self.raw + tenth / 2) / tenth * tenth;
            let millionths = u128::from(value) * 1_000_000 / u128::from(scale);
            Number::millionths(i64::try_from(millionths).unwrap_or(i64::MAX))
        };
        match self.unit {
            Unit::Ratio => write!(f, "{}%", rounded(10_000, 2)),
            Unit::Rate => write!(f, "{}/s", rounded(1_000, 1)),
            Unit::Number => rounded(1_000_000, 2).fmt(f),
            Unit::Span => Span::nanos(self.raw).fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn format_value(formula: Formula, nanos: u64) -> Option<String> {
        let count = |name: &str| match name {
            "three" => 3,
            "many" => 2_345,
            _ => 0,
        };
        formula.value(count, Span::nanos(nanos), 4).map(|value| value.to_string())
    }

    #[test]
    fn values_are_formatted_with_their_unit() {
        let ratio = |part, whole| format_value(Formula::Ratio { part, whole }, 1);
        assert_eq!(ratio("three", "many").as_deref(), Some("0.13%"));
        assert_eq!(ratio("many", "three").as_deref(), Some("78166.67%"));
        assert_eq!(ratio("none", "three").as_deref(), Some("0%"));
        let each = |part, whole| format_value(Formula::Each { part, whole }, 1);
        assert_eq!(each("many", "three").as_deref(), Some("781.67"));
        let second = 1_000_000_000;
        assert_eq!(
            format_value(Formula::PerSecond("many"), 3 * second).as_deref(),
            Some("781.7/s")
        );
        assert_eq!(
            format_value(Formula::PerNodeSecond("many"), 10 * second).as_deref(),
            Some("58.63")
        );
    }

    #[test]
    fn zero_divisor_yields_no_value() {
        assert_eq!(format_value(Formula::Ratio { part: "three", whole: "none" }, 1), None);
        assert_eq!(format_value(Formula::PerSecond("many"), 0), None);
    }
}
