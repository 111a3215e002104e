//! Statistics over equal-length time windows, for plotting rates, queue lengths and latencies.
//!
//! Invariant: there are at most 100 windows, and their storage is allocated up front.

use super::{Stats, Sums};
use crate::ids::Time;
use crate::measure::Distribution;
use crate::units::Span;
use serde::{Deserialize, Serialize};

/// Number of windows into which a run's planned duration is divided.
const WINDOWS: u64 = 100;

/// Time series of a run's statistics, with one element per window.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OverTime {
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
    /// One time series per declared measure.
    pub measures: Vec<Track>,
}

impl OverTime {
    fn pass(&mut self) {
        let OverTime { window: _, called, ok, good, failed, unknown, retries, sent, .. } = self;
        for counts in [called, ok, good, failed, unknown, retries, sent] {
            counts.push(0);
        }
        self.latency.push([0; 4]);
        for track in &mut self.measures {
            track.counts.push(0);
            track.samples.push(Brief::default());
        }
    }
}

/// The time series of one declared measure.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Track {
    /// The measure's name.
    pub name: String,
    /// Whether the samples are durations in nanoseconds.
    pub time: bool,
    /// The count in each window.
    pub counts: Vec<u64>,
    /// A summary of the samples in each window.
    pub samples: Vec<Brief>,
}

/// The count, sum and maximum of a set of samples.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Brief {
    /// The number of samples.
    pub count: u64,
    /// The sum of the samples.
    pub sum: u64,
    /// The largest sample.
    pub max: u64,
}

impl Brief {
    fn add(&mut self, sample: u64) {
        self.count += 1;
        self.sum = self.sum.saturating_add(sample);
        self.max = self.max.max(sample);
    }
}

/// Builds the time series while a run is in progress.
#[derive(Debug)]
pub(super) struct Windowed {
    done: OverTime,
    end: Time,
    /// End time of the current window, or `None` if it is the last window.
    pub(super) next: Option<Time>,
    /// The totals at the start of the current window.
    began: Sums,
    latency: Distribution,
    samples: Vec<Brief>,
}

impl Windowed {
    pub(super) fn new(duration: Span, stats: &Stats, sums: &Sums) -> Windowed {
        let window = Span::nanos(duration.as_nanos().div_ceil(WINDOWS).max(1));
        let room = || Vec::with_capacity(WINDOWS as usize);
        let track = |measure: &super::Reported| Track {
            name: measure.name.clone(),
            time: measure.time,
            counts: room(),
            samples: Vec::with_capacity(WINDOWS as usize),
        };
        let done = OverTime {
            window,
            called: room(),
            ok: room(),
            good: room(),
            failed: room(),
            unknown: room(),
            retries: room(),
            sent: room(),
            latency: Vec::with_capacity(WINDOWS as usize),
            measures: stats.measures.iter().map(track).collect(),
        };
        let mut windowed = Windowed {
            done,
            end: Time::ZERO + duration,
            next: None,
            began: sums.clone(),
            latency: Distribution::default(),
            samples: vec![Brief::default(); sums.counts.len()],
        };
        windowed.next = windowed.end_of_next();
        windowed
    }

    pub(super) fn latency(&mut self, nanos: u64) {
        self.latency.add(nanos);
    }

    pub(super) fn sample(&mut self, measure: usize, value: u64) {
        self.samples[measure].add(value);
    }

    /// Closes every window that ends at or before `now`.
    pub(super) fn turn(&mut self, now: Time, sums: &Sums) {
        if self.next.is_some_and(|end| end <= now) {
            self.end(sums);
            self.next = self.end_of_next();
        }
        // Any further windows that have elapsed are empty.
        while self.next.is_some_and(|end| end <= now) {
            self.done.pass();
            self.next = self.end_of_next();
        }
    }

    /// Returns the end time of the current window, or `None` if it lasts until the end of the run.
    fn end_of_next(&self) -> Option<Time> {
        let after = self.done.window * (self.done.sent.len() as u64 + 1);
        Some(Time::ZERO + after).filter(|end| *end < self.end)
    }

    fn end(&mut self, sums: &Sums) {
        let Windowed { done, began, .. } = self;
        done.called.push(sums.called - began.called);
        done.ok.push(sums.ok - began.ok);
        done.good.push(sums.good - began.good);
        done.failed.push(sums.failed - began.failed);
        done.unknown.push(sums.unknown - began.unknown);
        done.retries.push(sums.retries - began.retries);
        done.sent.push(sums.sent - began.sent);
        let latency = std::mem::take(&mut self.latency);
        let quantile = |per_mille| latency.quantile(per_mille).unwrap_or(0);
        done.latency.push([latency.count(), quantile(500), quantile(990), quantile(1000)]);
        let counts = sums.counts.iter().zip(&began.counts).zip(&mut self.samples);
        for (track, ((now, before), brief)) in done.measures.iter_mut().zip(counts) {
            track.counts.push(now - before);
            track.samples.push(std::mem::take(brief));
        }
        sums.copy_to(began);
    }

    /// Closes the current window at the end of the run and returns the time series.
    pub(super) fn finish(&mut self, end: Time, sums: &Sums) -> OverTime {
        let begun = Time::ZERO + self.done.window * self.done.sent.len() as u64;
        if begun < end {
            self.end(sums);
        }
        self.next = None;
        std::mem::take(&mut self.done)
    }
}
