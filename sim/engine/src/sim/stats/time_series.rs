//! Statistics over equal-length time windows, for plotting rates, queue lengths and latencies.
//!
//! Invariant: there are at most 100 windows, and their storage is allocated up front.

use super::{Stats, Totals};
use crate::base::ids::Time;
use crate::base::measure::Distribution;
use crate::base::units::Span;
use serde::{Deserialize, Serialize};

/// Number of windows into which a run's planned duration is divided.
const WINDOWS: u64 = 100;

/// Time series of a run's statistics, with one element per window.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimeSeries {
    /// The length of each window. The last window may be shorter.
    pub window: Span,
    /// Number of operations that clients invoked in each window.
    pub called: Vec<u64>,
    /// Number of operations that took effect in each window.
    pub ok: Vec<u64>,
    /// Number of successful operations in each window that completed within `[workload] timeout`.
    pub good: Vec<u64>,
    /// Number of operations in each window that did not take effect.
    pub failed: Vec<u64>,
    /// Number of operations in each window whose outcome is unknown.
    pub unknown: Vec<u64>,
    /// Number of client retries in each window.
    pub retries: Vec<u64>,
    /// Number of messages that nodes sent in each window.
    pub sent: Vec<u64>,
    /// Latency of successful operations in each window: the count, then p50, p99 and maximum in
    /// nanoseconds.
    pub latency: Vec<[u64; 4]>,
    /// One time series per declared metric.
    pub measures: Vec<MeasureSeries>,
}

impl TimeSeries {
    fn push_empty_window(&mut self) {
        let TimeSeries { window: _, called, ok, good, failed, unknown, retries, sent, .. } = self;
        for counts in [called, ok, good, failed, unknown, retries, sent] {
            counts.push(0);
        }
        self.latency.push([0; 4]);
        for series in &mut self.measures {
            series.counts.push(0);
            series.samples.push(SampleSummary::default());
        }
    }
}

/// The time series of one declared metric.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MeasureSeries {
    /// The metric's name.
    pub name: String,
    /// Whether the samples are durations in nanoseconds.
    pub time: bool,
    /// The count in each window.
    pub counts: Vec<u64>,
    /// A summary of the samples in each window.
    pub samples: Vec<SampleSummary>,
}

/// The count, sum and maximum of a set of samples.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SampleSummary {
    /// The number of samples.
    pub count: u64,
    /// The sum of the samples.
    pub sum: u64,
    /// The largest sample.
    pub max: u64,
}

impl SampleSummary {
    fn add(&mut self, sample: u64) {
        self.count += 1;
        self.sum = self.sum.saturating_add(sample);
        self.max = self.max.max(sample);
    }
}

/// Builds the time series while a run is in progress.
#[derive(Debug)]
pub(super) struct TimeSeriesBuilder {
    done: TimeSeries,
    end: Time,
    /// End time of the current window, or `None` if it is the last window.
    pub(super) next: Option<Time>,
    /// The totals at the start of the current window.
    start_totals: Totals,
    latency: Distribution,
    samples: Vec<SampleSummary>,
}

impl TimeSeriesBuilder {
    pub(super) fn new(duration: Span, stats: &Stats, totals: &Totals) -> TimeSeriesBuilder {
        let window = Span::nanos(duration.as_nanos().div_ceil(WINDOWS).max(1));
        let preallocated = || Vec::with_capacity(WINDOWS as usize);
        let series = |measure: &super::MeasureStats| MeasureSeries {
            name: measure.name.clone(),
            time: measure.time,
            counts: preallocated(),
            samples: Vec::with_capacity(WINDOWS as usize),
        };
        let done = TimeSeries {
            window,
            called: preallocated(),
            ok: preallocated(),
            good: preallocated(),
            failed: preallocated(),
            unknown: preallocated(),
            retries: preallocated(),
            sent: preallocated(),
            latency: Vec::with_capacity(WINDOWS as usize),
            measures: stats.measures.iter().map(series).collect(),
        };
        let mut builder = TimeSeriesBuilder {
            done,
            end: Time::ZERO + duration,
            next: None,
            start_totals: totals.clone(),
            latency: Distribution::default(),
            samples: vec![SampleSummary::default(); totals.counts.len()],
        };
        builder.next = builder.current_window_end();
        builder
    }

    pub(super) fn record_latency(&mut self, nanos: u64) {
        self.latency.add(nanos);
    }

    pub(super) fn sample(&mut self, measure: usize, value: u64) {
        self.samples[measure].add(value);
    }

    /// Closes every window that ends at or before `now`.
    pub(super) fn advance_to(&mut self, now: Time, totals: &Totals) {
        if self.next.is_some_and(|end| end <= now) {
            self.close_window(totals);
            self.next = self.current_window_end();
        }
        // Any further windows that have elapsed are empty.
        while self.next.is_some_and(|end| end <= now) {
            self.done.push_empty_window();
            self.next = self.current_window_end();
        }
    }

    /// Returns the end time of the current window, or `None` if it lasts until the end of the run.
    fn current_window_end(&self) -> Option<Time> {
        let after = self.done.window * (self.done.sent.len() as u64 + 1);
        Some(Time::ZERO + after).filter(|end| *end < self.end)
    }

    fn close_window(&mut self, totals: &Totals) {
        let TimeSeriesBuilder { done, start_totals, .. } = self;
        debug_assert!((done.sent.len() as u64) < WINDOWS, "too many windows");
        done.called.push(totals.called - start_totals.called);
        done.ok.push(totals.ok - start_totals.ok);
        done.good.push(totals.good - start_totals.good);
        done.failed.push(totals.failed - start_totals.failed);
        done.unknown.push(totals.unknown - start_totals.unknown);
        done.retries.push(totals.retries - start_totals.retries);
        done.sent.push(totals.sent - start_totals.sent);
        let latency = std::mem::take(&mut self.latency);
        let quantile = |per_mille| latency.quantile(per_mille).unwrap_or(0);
        done.latency.push([latency.count(), quantile(500), quantile(990), quantile(1000)]);
        let counts = totals.counts.iter().zip(&start_totals.counts).zip(&mut self.samples);
        for (series, ((now, before), summary)) in done.measures.iter_mut().zip(counts) {
            series.counts.push(now - before);
            series.samples.push(std::mem::take(summary));
        }
        totals.copy_to(start_totals);
    }

    /// Closes the current window at the end of the run and returns the time series.
    pub(super) fn finish(&mut self, end: Time, totals: &Totals) -> TimeSeries {
        let window_start = Time::ZERO + self.done.window * self.done.sent.len() as u64;
        if window_start < end {
            self.close_window(totals);
        }
        self.next = None;
        std::mem::take(&mut self.done)
    }
}
