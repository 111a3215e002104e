//! The times of a run's faults, against which the evidence of the run is judged.

use squall::engine::plan::Plan;
use squall::engine::run::Outcome;
use squall::engine::sim::ProtocolWarning;
use squall::prelude::*;

/// How long after its end a fault may still cause failures, through timeouts and elections.
const AFTERMATH: Span = Span::secs(5);

/// An event of the run, and its time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Moment {
    pub(super) event: EventId,
    pub(super) at: Time,
}

impl Moment {
    pub(super) const START: Moment = Moment { event: EventId::BEGINNING, at: Time::ZERO };

    /// Returns the engine's current event, or the start of the run if there is none.
    pub(super) fn now() -> Moment {
        squall::current().map_or(Moment::START, |it| Moment { event: it.event, at: it.time })
    }

    pub(super) fn warning(self, reason: &str, sentence: String, times: usize) -> ProtocolWarning {
        let Moment { event, at } = self;
        ProtocolWarning { reason: reason.to_string(), sentence, event, at, times: times as u64 }
    }
}

pub(super) struct Timeline {
    /// The start and the end of each fault that took effect.
    faults: Vec<(Time, Time)>,
    /// The planned end of the run, or the time of its violation if that is earlier.
    pub(super) end: Time,
    /// The end of the run, after its final reads and checks.
    pub(super) extended_end: Time,
}

impl Timeline {
    /// `has_missing_node` says whether a node was down or absent when the run ended.
    pub(super) fn new(plan: &Plan, outcome: &Outcome, has_missing_node: bool) -> Timeline {
        let planned_end = Time::ZERO + plan.scenario.duration;
        // A fault without an end took only an instant, unless it was permanent or the run was cut
        // short.
        let is_open = has_missing_node || outcome.simulated < planned_end;
        let mut faults = Vec::new();
        for fault in outcome.strikes.iter().filter(|it| outcome.why_not_injected(it).is_none()) {
            let until = fault.until.unwrap_or(if is_open { outcome.simulated } else { fault.at });
            faults.push((fault.at, until));
        }
        Timeline {
            faults,
            end: outcome.simulated.min(planned_end),
            extended_end: outcome.simulated,
        }
    }

    /// Counts the time until `calm_start` as a fault.
    pub(super) fn add_storm(&mut self, calm_start: Time) {
        self.faults.push((Time::ZERO, calm_start));
    }

    /// Returns true if a fault was active between `from` and `until`, or shortly before.
    pub(super) fn is_disturbed(&self, from: Time, until: Time) -> bool {
        self.faults.iter().any(|(start, end)| *start <= until && from <= *end + AFTERMATH)
    }

    pub(super) fn first_fault(&self) -> Option<Time> {
        self.faults.iter().map(|(start, _)| *start).min()
    }

    /// Returns the end of the last fault, or time 0 if there was none.
    pub(super) fn quiet_since(&self) -> Time {
        self.faults.iter().map(|(_, end)| *end).max().unwrap_or(Time::ZERO)
    }
}
