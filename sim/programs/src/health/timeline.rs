//! When a run's faults began and ended. The health checks judge the run relative to these times.

use crate::config::Config;
use crate::host::Run;
use squall::engine::run::Outcome;
use squall::engine::sim::ProtocolWarning;
use squall::prelude::*;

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
    pub(super) first_fault: Option<Time>,
    /// The time by which all faults had ended and all booted nodes were ready.
    pub(super) faults_end: Time,
    /// The end of the run, after its final reads and checks.
    pub(super) end: Time,
}

impl Timeline {
    /// Returns the suffix of an outage's message.
    pub(super) fn describe_limit(&self, limit: Span) -> String {
        let end = super::availability::format_seconds(self.faults_end);
        format!("; the faults ended at {end}, and `checks.recovers_within` is {limit}")
    }

    pub(super) fn new(run: &Run, config: &Config, outcome: &Outcome) -> Timeline {
        let injected = outcome.strikes.iter().filter(|it| outcome.why_not_injected(it).is_none());
        let mut faults: Vec<_> = injected.map(|it| (it.at, it.until.unwrap_or(it.at))).collect();
        if config
            .programs
            .values()
            .any(|it| it.limits.stall_even.is_some() || it.limits.stall_rare.is_some())
        {
            faults.push((Time::ZERO, run.calm_start));
        }
        Timeline {
            first_fault: faults.iter().map(|(start, _)| *start).min(),
            faults_end: faults
                .iter()
                .map(|(_, end)| *end)
                .fold(run.cluster().last_boot(), Time::max),
            end: outcome.simulated,
        }
    }
}
