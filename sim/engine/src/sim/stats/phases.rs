//! Statistics for each of the `[[workload.phases]]`, and for the intervals before, between and
//! after the phases.
//!
//! Invariant: the intervals are contiguous, and an operation is attributed to the interval in which
//! it ends.

use super::Sums;
use crate::ids::Time;
use crate::measure::Distribution;
use crate::plan::Plan;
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
    pub sums: Sums,
    /// Latency of the operations that succeeded during the phase, in nanoseconds.
    pub latency: Distribution,
    /// The samples recorded during the phase, one distribution per declared measure.
    pub samples: Vec<Distribution>,
    /// The values of derived measures, in the order of [`Stats::derived`](super::Stats::derived).
    pub derived: Vec<InPhase>,
}

/// The value of a derived measure in one phase, or `None` if the denominator was zero.
pub type InPhase = Option<crate::derived::Quantity>;

/// Collects per-phase statistics while a run is in progress.
#[derive(Clone, Debug, Default)]
pub(super) struct Phases {
    parts: Vec<PhaseStats>,
    /// Number of intervals that have started.
    begun: usize,
}

impl Phases {
    pub(super) fn new(plan: &Plan, sums: &Sums) -> Phases {
        let end = Time::ZERO + plan.scenario.duration;
        let mut parts: Vec<PhaseStats> = Vec::new();
        let mut part = |name: String, from: Time, until: Time| {
            if from < until {
                parts.push(PhaseStats {
                    name,
                    from,
                    until,
                    sums: sums.clone(),
                    latency: Distribution::default(),
                    samples: vec![Distribution::default(); sums.counts.len()],
                    derived: Vec::new(),
                });
            }
        };
        let mut last: Option<(&str, Time)> = None;
        for phase in &plan.workload.phases {
            let (from, until) = (Time::ZERO + phase.at, Time::ZERO + phase.at + phase.lasts);
            match last {
                None => part(format!("before {}", phase.name), Time::ZERO, from),
                Some((name, ended)) => part(format!("after {name}"), ended, from),
            }
            part(phase.name.clone(), from, until);
            last = Some((&phase.name, until));
        }
        if let Some((name, ended)) = last {
            part(format!("after {name}"), ended, end);
        }
        Phases { parts, begun: 0 }
    }

    /// Returns the start time of the next interval.
    pub(super) fn next(&self) -> Option<Time> {
        self.parts.get(self.begun).map(|part| part.from)
    }

    /// Starts every interval that is due by `now`, closing the previous one.
    pub(super) fn turn(&mut self, now: Time, sums: &Sums) {
        while self.next().is_some_and(|from| from <= now) {
            self.end(sums);
            sums.copy_to(&mut self.parts[self.begun].sums);
            self.begun += 1;
        }
    }

    /// Closes the current interval by replacing its starting totals with the counts accumulated
    /// since then.
    fn end(&mut self, sums: &Sums) {
        if let Some(part) = self.current() {
            let began = part.sums.clone();
            sums.copy_to(&mut part.sums);
            part.sums.take_away(&began);
        }
    }

    pub(super) fn current(&mut self) -> Option<&mut PhaseStats> {
        self.parts[..self.begun].last_mut()
    }

    /// Returns the statistics of every interval that started, for a run that ended at `end`.
    pub(super) fn finished(&self, end: Time, sums: &Sums) -> Vec<PhaseStats> {
        let mut finished = self.clone();
        finished.end(sums);
        finished.parts.truncate(finished.begun);
        if let Some(part) = finished.parts.last_mut() {
            part.until = end.max(part.from);
        }
        finished.parts
    }
}
