//! Latency distributions, precomputed as integer tables when a scenario is loaded.
//!
//! Sampling uses only integer arithmetic, so the same random bits give the same latency on every
//! machine. The tables are computed with a pinned version of `libm`.

use crate::scenario::tables::Latency;
use crate::units::Span;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

/// The number of equal-probability slices in a quantile table.
const STEPS: usize = 1024;

/// A latency distribution, precomputed for fast sampling.
#[derive(Clone, Debug)]
pub struct LatencyTable {
    form: Form,
}

#[derive(Clone, Debug)]
enum Form {
    Uniform { low: u64, width: u64 },
    Exponential { mean: u64, quantiles: &'static Quantiles },
    LogNormal(Arc<LogNormal>),
}

impl LatencyTable {
    /// Builds the table for a latency distribution.
    #[must_use]
    pub fn new(latency: &Latency) -> LatencyTable {
        let form = match *latency {
            Latency::Constant(span) => Form::Uniform { low: span.as_nanos(), width: 1 },
            Latency::Uniform(range) => {
                let width = range.high.as_nanos() - range.low.as_nanos();
                Form::Uniform { low: range.low.as_nanos(), width: width.saturating_add(1) }
            }
            Latency::Exponential { mean } => {
                static QUANTILES: LazyLock<Quantiles> = LazyLock::new(Quantiles::new);
                Form::Exponential { mean: mean.as_nanos(), quantiles: &QUANTILES }
            }
            Latency::LogNormal { median, p99 } => Form::LogNormal(LogNormal::shared(median, p99)),
        };
        LatencyTable { form }
    }

    /// Maps 32 random bits to a latency in nanoseconds.
    #[inline(always)]
    #[must_use]
    pub fn sample(&self, word: u32) -> u64 {
        match &self.form {
            Form::Uniform { low, width } => {
                low + ((u128::from(word) * u128::from(*width)) >> 32) as u64
            }
            Form::Exponential { mean, quantiles } => {
                scaled(*mean, quantiles.at(u64::from(word) << 32))
            }
            Form::LogNormal(table) => table.at(word),
        }
    }
}

/// Maps 64 random bits to an exponentially distributed duration with the given mean.
#[must_use]
pub fn exponential(mean: Span, bits: u64) -> Span {
    Span::nanos(scaled(mean.as_nanos(), Quantiles::point(bits)))
}

fn scaled(mean: u64, quantile: u64) -> u64 {
    u64::try_from((u128::from(mean) * u128::from(quantile)) >> 32).unwrap_or(u64::MAX)
}

/// Quantiles of the exponential distribution with mean 1, in 32.32 fixed point, at the boundaries
/// of `SLICES` equal-probability slices. The distribution is memoryless, so the last slice is a
/// shifted copy of the whole table.
#[derive(Clone, Debug)]
struct Quantiles([u64; STEPS + 1]);

impl Quantiles {
    fn new() -> Quantiles {
        let mut table = [0; STEPS + 1];
        for (index, quantile) in table.iter_mut().enumerate() {
            *quantile = Quantiles::point(((index as u64) << 54).min(u64::MAX - 1));
        }
        table[STEPS] = Quantiles::point(u64::MAX);
        Quantiles(table)
    }

    /// Computes the quantile at probability `bits / 2^64` directly, without the table.
    fn point(bits: u64) -> u64 {
        let rest = (u64::MAX - bits) as f64 / 18_446_744_073_709_551_616.0;
        let rest = if rest <= 0.0 { 1.0 / 18_446_744_073_709_551_616.0 } else { rest };
        (-libm::log(rest) * 4_294_967_296.0) as u64
    }

    /// Returns the quantile at probability `bits / 2^64`, interpolated within a slice.
    fn at(&self, bits: u64) -> u64 {
        let slice = (bits >> 54) as usize;
        if slice == STEPS - 1 && bits << 10 != 0 {
            return self.0[STEPS - 1] + self.at(bits << 10);
        }
        let (low, high) = (self.0[slice], self.0[slice + 1]);
        let part = (bits << 10) >> 32;
        low + ((u128::from(high - low) * u128::from(part)) >> 32) as u64
    }
}

/// The 99th percentile of the standard normal distribution.
const NORMAL_P99: f64 = 2.326_347_874_040_841;

/// Quantiles of a log-normal distribution in nanoseconds, at the boundaries of `SLICES`
/// equal-probability slices. The last slice is unbounded, so it is subdivided by repeated halving.
#[derive(Clone, Debug)]
struct LogNormal {
    body: [u64; STEPS],
    tail: [u64; TAIL],
}

/// The number of boundaries within the last slice. The tail probability halves at each boundary,
/// down to 2^-32.
const TAIL: usize = 23;

/// Quantiles of the standard normal distribution, at the same boundaries as [`LogNormal`]. All runs
/// share them, because computing them takes longer than a short run.
struct Normal {
    body: [f64; STEPS],
    tail: [f64; TAIL],
}

impl Normal {
    fn new() -> Normal {
        let mut table = Normal { body: [0.0; STEPS], tail: [0.0; TAIL] };
        let mut normal = 0.0;
        // Use symmetry and work outwards from the median, starting each search at the last result.
        for step in 0..STEPS / 2 {
            normal = upper(0.5 - step as f64 / STEPS as f64, normal);
            table.body[STEPS / 2 + step] = normal;
            table.body[STEPS / 2 - step] = -normal;
        }
        for (halvings, bound) in table.tail.iter_mut().enumerate() {
            normal = upper(1.0 / (STEPS as u64 * (1u64 << halvings)) as f64, normal);
            *bound = normal;
        }
        table.body[0] = -normal;
        table
    }
}

/// The maximum number of log-normal tables that a thread caches for later runs.
const KEPT_MAX: usize = 64;

thread_local! {
    /// This thread's log-normal tables, keyed by median and 99th percentile.
    static KEPT: RefCell<BTreeMap<(Span, Span), Arc<LogNormal>>> = RefCell::default();
}

impl LogNormal {
    /// Returns the table from the thread's cache, building it on a miss. Building a table takes
    /// half as long as a short run, and most runs of a sweep use the same tables.
    fn shared(median: Span, p99: Span) -> Arc<LogNormal> {
        KEPT.with_borrow_mut(|kept| {
            if kept.len() == KEPT_MAX {
                kept.clear();
            }
            let table = kept.entry((median, p99));
            table.or_insert_with(|| Arc::new(LogNormal::new(median, p99))).clone()
        })
    }

    fn new(median: Span, p99: Span) -> LogNormal {
        let middle = libm::log(median.as_nanos().max(1) as f64);
        let deviation = (libm::log(p99.as_nanos().max(1) as f64) - middle) / NORMAL_P99;
        let quantile = |normal: f64| libm::exp(middle + deviation * normal) as u64;
        static NORMAL: LazyLock<Normal> = LazyLock::new(Normal::new);
        LogNormal { body: NORMAL.body.map(quantile), tail: NORMAL.tail.map(quantile) }
    }

    /// Returns the quantile at probability `bits / 2^32`, interpolated within a slice.
    fn at(&self, word: u32) -> u64 {
        let slice = (word >> 22) as usize;
        if slice < STEPS - 1 {
            return between(self.body[slice], self.body[slice + 1], word << 10);
        }
        // Count how many of the 2^22 values in the last slice are greater than or equal to `bits`.
        let beyond: u32 = (1 << 22) - (word & ((1 << 22) - 1));
        let power = u32::ilog2(beyond);
        let high = self.tail[22 - power as usize];
        match beyond.is_power_of_two() {
            true => high,
            false => {
                let part = u64::from((2 << power) - beyond) << (32 - power);
                between(self.tail[21 - power as usize], high, part as u32)
            }
        }
    }
}

/// Interpolates linearly from `low` to `high` by `fraction / 2^32`.
fn between(low: u64, high: u64, part: u32) -> u64 {
    low + ((u128::from(high - low) * u128::from(part)) >> 32) as u64
}

/// Returns the value that a standard normal variable exceeds with probability `tail_probability`.
/// Uses Newton's method from `start`, which must be below the result.
fn upper(beyond: f64, from: f64) -> f64 {
    const ROOT_TWO: f64 = std::f64::consts::SQRT_2;
    const HEIGHT: f64 = 0.398_942_280_401_432_7;
    let mut normal = from;
    for _ in 0..60 {
        let above = 0.5 * libm::erfc(normal / ROOT_TWO);
        let density = HEIGHT * libm::exp(-normal * normal / 2.0);
        let step = (above - beyond) / density;
        normal += step;
        if libm::fabs(step) < 1e-12 {
            break;
        }
    }
    normal
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_normal_table_is_made_once_and_never_taken_for_another() {
        let table = |median, p99| LogNormal::shared(Span::millis(median), Span::millis(p99));
        assert!(Arc::ptr_eq(&table(1, 20), &table(1, 20)));
        for (median, p99) in (1..10).flat_map(|median| (20..30).map(move |p99| (median, p99))) {
            let own = LogNormal::new(Span::millis(median), Span::millis(p99));
            assert_eq!(table(median, p99).body, own.body);
        }
        assert!(KEPT.with_borrow(BTreeMap::len) <= KEPT_MAX);
    }
}
