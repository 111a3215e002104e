//! Statistics for each of the `[[workload.phases]]`, and for the intervals before, between and
//! after the phases.
//!
//! Invariant: the intervals are contiguous, and an operation is attributed to the interval in which
//! it ends.

use super::Totals;
use crate::base::ids::Time;
use crate::base::measure::Distribution;
use crate::config::plan::Plan;
use serde::{Deserialize, Serialize};

/// Statistics for one workload phase, or for an interval outside the phases.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PhaseStats {
    /// The phase's name, or `before NAME` or `after NAME` for an interval outside the phases.
    pub name: String,
    /// The start time of the phase.
    pub from: Time,
    /// The end time of the phase.
    pub until: Time,
    /// The counts accumulated during the phase.
    pub sums: Totals,
    /// Latency of the operations that succeeded during the phase, in nanoseconds.
    pub latency: Distribution,
    /// The samples recorded during the phase, one distribution per declared metric.
    pub samples: Vec<Distribution>,
    /// The values of derived metrics, in the order of [`Stats::derived`](super::Stats::derived).
    pub derived: Vec<PhaseValue>,
}

/// The value of a derived metric in one phase, or `None` if the denominator was zero.
pub type PhaseValue = Option<crate::config::derived::Quantity>;

/// Collects per-phase statistics while a run is in progress.
#[derive(Clone, Debug, Default)]
pub(super) struct PhaseRecorder {
    intervals: Vec<PhaseStats>,
    /// Number of intervals that have started.
    started: usize,
}

impl PhaseRecorder {
    pub(super) fn new(plan: &Plan, totals: &Totals) -> PhaseRecorder {
        let end = Time::ZERO + plan.scenario.duration;
        let mut intervals: Vec<PhaseStats> = Vec::new();
        let mut add_interval = |name: String, from: Time, until: Time| {
            if from < until {
                intervals.push(PhaseStats {
                    name,
                    from,
                    until,
                    sums: totals.clone(),
                    latency: Distribution::default(),
                    samples: vec![Distribution::default(); totals.counts.len()],
                    derived: Vec::new(),
                });
            }
        };
        let mut last: Option<(&str, Time)> = None;
        for phase in &plan.workload.phases {
            let (from, until) = (Time::ZERO + phase.at, Time::ZERO + phase.at + phase.lasts);
            match last {
                None => add_interval(format!("before {}", phase.name), Time::ZERO, from),
                Some((name, ended)) => add_interval(format!("after {name}"), ended, from),
            }
            add_interval(phase.name.clone(), from, until);
            last = Some((&phase.name, until));
        }
        if let Some((name, ended)) = last {
            add_interval(format!("after {name}"), ended, end);
        }
        PhaseRecorder { intervals, started: 0 }
    }

    /// Returns the start time of the next interval.
    pub(super) fn next_start(&self) -> Option<Time> {
        self.intervals.get(self.started).map(|interval| interval.from)
    }

    /// Starts every interval that is due by `now`, closing the previous one.
    pub(super) fn advance_to(&mut self, now: Time, totals: &Totals) {
        while self.next_start().is_some_and(|from| from <= now) {
            self.close_current(totals);
            totals.copy_to(&mut self.intervals[self.started].sums);
            self.started += 1;
        }
    }

    /// Closes the current interval by replacing its starting totals with the counts accumulated
    /// since then.
    fn close_current(&mut self, totals: &Totals) {
        if let Some(interval) = self.current() {
            let start_totals = interval.sums.clone();
            totals.copy_to(&mut interval.sums);
            interval.sums.subtract(&start_totals);
        }
    }

    pub(super) fn current(&mut self) -> Option<&mut PhaseStats> {
        self.intervals[..self.started].last_mut()
    }

    /// Returns the statistics of every interval that started, for a run that ended at `end`.
    pub(super) fn final_stats(&self, end: Time, totals: &Totals) -> Vec<PhaseStats> {
        let mut finished = self.clone();
        finished.close_current(totals);
        finished.intervals.truncate(finished.started);
        if let Some(interval) = finished.intervals.last_mut() {
            interval.until = end.max(interval.from);
        }
        finished.intervals
    }
}
