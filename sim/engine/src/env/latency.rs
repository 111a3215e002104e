//! Latency distributions, precomputed as integer tables when a scenario is loaded.
//!
//! Sampling uses only integer arithmetic, so the same random bits give the same latency on every
//! machine. The tables are computed with a pinned version of `libm`.

use crate::base::sorted::VecMap;
use crate::base::units::Span;
use crate::config::scenario::tables::Latency;
use std::cell::RefCell;
use std::sync::{Arc, LazyLock};

#[doc(hidden)]
pub use crate::compat::latency::*;

/// The number of equal-probability slices in a quantile table.
const SLICES: usize = 1024;

/// A latency distribution, precomputed for fast sampling.
#[derive(Clone, Debug)]
pub struct LatencyTable {
    sampler: Sampler,
}

#[derive(Clone, Debug)]
enum Sampler {
    Uniform { low: u64, width: u64 },
    Exponential { mean: u64, quantiles: &'static ExponentialQuantiles },
    LogNormal(Arc<LogNormal>),
}

impl LatencyTable {
    /// Builds the table for a latency distribution.
    #[must_use]
    pub fn new(latency: &Latency) -> LatencyTable {
        let sampler = match *latency {
            Latency::Constant(span) => Sampler::Uniform { low: span.as_nanos(), width: 1 },
            Latency::Uniform(range) => {
                let width = range.high.as_nanos() - range.low.as_nanos();
                Sampler::Uniform { low: range.low.as_nanos(), width: width.saturating_add(1) }
            }
            Latency::Exponential { mean } => {
                static QUANTILES: LazyLock<ExponentialQuantiles> =
                    LazyLock::new(ExponentialQuantiles::new);
                Sampler::Exponential { mean: mean.as_nanos(), quantiles: &QUANTILES }
            }
            Latency::LogNormal { median, p99 } => {
                Sampler::LogNormal(LogNormal::get_or_build(median, p99))
            }
        };
        LatencyTable { sampler }
    }

    /// Maps 32 random bits to a latency in nanoseconds.
    #[inline(always)]
    #[must_use]
    pub fn sample(&self, bits: u32) -> u64 {
        match &self.sampler {
            Sampler::Uniform { low, width } => {
                low + ((u128::from(bits) * u128::from(*width)) >> 32) as u64
            }
            Sampler::Exponential { mean, quantiles } => {
                scale_by_mean(*mean, quantiles.quantile(u64::from(bits) << 32))
            }
            Sampler::LogNormal(table) => table.quantile(bits),
        }
    }
}

/// Maps 64 random bits to an exponentially distributed duration with the given mean.
#[must_use]
#[doc(hidden)]
pub fn sample_exponential(mean: Span, bits: u64) -> Span {
    Span::nanos(scale_by_mean(mean.as_nanos(), ExponentialQuantiles::exact_quantile(bits)))
}

fn scale_by_mean(mean: u64, quantile: u64) -> u64 {
    u64::try_from((u128::from(mean) * u128::from(quantile)) >> 32).unwrap_or(u64::MAX)
}

/// Quantiles of the exponential distribution with mean 1, in 32.32 fixed point, at the boundaries
/// of `SLICES` equal-probability slices. The distribution is memoryless, so the last slice is a
/// shifted copy of the whole table.
#[derive(Clone, Debug)]
struct ExponentialQuantiles([u64; SLICES + 1]);

impl ExponentialQuantiles {
    fn new() -> ExponentialQuantiles {
        let mut table = [0; SLICES + 1];
        for (index, quantile) in table.iter_mut().enumerate() {
            *quantile =
                ExponentialQuantiles::exact_quantile(((index as u64) << 54).min(u64::MAX - 1));
        }
        table[SLICES] = ExponentialQuantiles::exact_quantile(u64::MAX);
        ExponentialQuantiles(table)
    }

    /// Computes the quantile at probability `bits / 2^64` directly, without the table.
    fn exact_quantile(bits: u64) -> u64 {
        let tail_probability = (u64::MAX - bits) as f64 / 18_446_744_073_709_551_616.0;
        let tail_probability = if tail_probability <= 0.0 {
            1.0 / 18_446_744_073_709_551_616.0
        } else {
            tail_probability
        };
        (-libm::log(tail_probability) * 4_294_967_296.0) as u64
    }

    /// Returns the quantile at probability `bits / 2^64`, interpolated within a slice.
    fn quantile(&self, bits: u64) -> u64 {
        let slice = (bits >> 54) as usize;
        if slice == SLICES - 1 && bits << 10 != 0 {
            return self.0[SLICES - 1] + self.quantile(bits << 10);
        }
        let (low, high) = (self.0[slice], self.0[slice + 1]);
        let fraction = (bits << 10) >> 32;
        low + ((u128::from(high - low) * u128::from(fraction)) >> 32) as u64
    }
}

/// The 99th percentile of the standard normal distribution.
const NORMAL_P99: f64 = 2.326_347_874_040_841;

/// Quantiles of a log-normal distribution in nanoseconds, at the boundaries of `SLICES`
/// equal-probability slices. The last slice is unbounded, so it is subdivided by repeated halving.
#[derive(Clone, Debug)]
struct LogNormal {
    body: [u64; SLICES],
    tail: [u64; TAIL_POINTS],
}

/// The number of boundaries within the last slice. The tail probability halves at each boundary,
/// down to 2^-32.
const TAIL_POINTS: usize = 23;

/// Quantiles of the standard normal distribution, at the same boundaries as [`LogNormal`]. They are
/// computed once and shared by all runs, because computing them takes more time than executing a
/// short run.
struct NormalQuantiles {
    body: [f64; SLICES],
    tail: [f64; TAIL_POINTS],
}

impl NormalQuantiles {
    fn new() -> NormalQuantiles {
        let mut table = NormalQuantiles { body: [0.0; SLICES], tail: [0.0; TAIL_POINTS] };
        let mut normal = 0.0;
        // Use symmetry and work outwards from the median, starting each search at the last result.
        for step in 0..SLICES / 2 {
            normal = normal_upper_quantile(0.5 - step as f64 / SLICES as f64, normal);
            table.body[SLICES / 2 + step] = normal;
            table.body[SLICES / 2 - step] = -normal;
        }
        for (halvings, bound) in table.tail.iter_mut().enumerate() {
            normal =
                normal_upper_quantile(1.0 / (SLICES as u64 * (1u64 << halvings)) as f64, normal);
            *bound = normal;
        }
        table.body[0] = -normal;
        table
    }
}

/// The maximum number of log-normal tables that a thread caches for later runs.
const CACHE_CAPACITY: usize = 64;

thread_local! {
    /// This thread's log-normal tables, keyed by median and 99th percentile.
    static TABLE_CACHE: RefCell<VecMap<(Span, Span), Arc<LogNormal>>> = RefCell::default();
}

impl LogNormal {
    /// Returns the table from the thread's cache, building it on a miss. Caching pays off because
    /// building a table costs about half the time of a short run, and most runs of a sweep use the
    /// same tables.
    fn get_or_build(median: Span, p99: Span) -> Arc<LogNormal> {
        TABLE_CACHE.with_borrow_mut(|cache| {
            if cache.len() == CACHE_CAPACITY {
                cache.clear();
            }
            let table = cache.entry((median, p99));
            table.or_insert_with(|| Arc::new(LogNormal::new(median, p99))).clone()
        })
    }

    fn new(median: Span, p99: Span) -> LogNormal {
        let log_median = libm::log(median.as_nanos().max(1) as f64);
        let deviation = (libm::log(p99.as_nanos().max(1) as f64) - log_median) / NORMAL_P99;
        let quantile = |normal: f64| libm::exp(log_median + deviation * normal) as u64;
        static NORMAL: LazyLock<NormalQuantiles> = LazyLock::new(NormalQuantiles::new);
        LogNormal { body: NORMAL.body.map(quantile), tail: NORMAL.tail.map(quantile) }
    }

    /// Returns the quantile at probability `bits / 2^32`, interpolated within a slice.
    fn quantile(&self, bits: u32) -> u64 {
        let slice = (bits >> 22) as usize;
        if slice < SLICES - 1 {
            return interpolate(self.body[slice], self.body[slice + 1], bits << 10);
        }
        // Count how many of the 2^22 values in the last slice are greater than or equal to `bits`.
        let remaining: u32 = (1 << 22) - (bits & ((1 << 22) - 1));
        let power = u32::ilog2(remaining);
        let high = self.tail[22 - power as usize];
        match remaining.is_power_of_two() {
            true => high,
            false => {
                let fraction = u64::from((2 << power) - remaining) << (32 - power);
                interpolate(self.tail[21 - power as usize], high, fraction as u32)
            }
        }
    }
}

/// Interpolates linearly from `low` to `high` by `fraction / 2^32`.
fn interpolate(low: u64, high: u64, fraction: u32) -> u64 {
    low + ((u128::from(high - low) * u128::from(fraction)) >> 32) as u64
}

/// Returns the value that a standard normal variable exceeds with probability `tail_probability`.
/// Uses Newton's method from `start`, which must be below the result.
fn normal_upper_quantile(tail_probability: f64, start: f64) -> f64 {
    const ROOT_TWO: f64 = std::f64::consts::SQRT_2;
    const PEAK_DENSITY: f64 = 0.398_942_280_401_432_7;
    let mut normal = start;
    for _ in 0..60 {
        let above = 0.5 * libm::erfc(normal / ROOT_TWO);
        let density = PEAK_DENSITY * libm::exp(-normal * normal / 2.0);
        let step = (above - tail_probability) / density;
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
    fn log_normal_tables_are_cached_by_median_and_p99() {
        let table = |median, p99| LogNormal::get_or_build(Span::millis(median), Span::millis(p99));
        assert!(Arc::ptr_eq(&table(1, 20), &table(1, 20)));
        for (median, p99) in (1..10).flat_map(|median| (20..30).map(move |p99| (median, p99))) {
            let uncached = LogNormal::new(Span::millis(median), Span::millis(p99));
            assert_eq!(table(median, p99).body, uncached.body);
        }
        assert!(TABLE_CACHE.with_borrow(VecMap::len) <= CACHE_CAPACITY);
    }
}
