//! Cuts the calm of a run short, since most safety violations occur in the storm or soon after it.
//!
//! Invariant: a short run counts only if it passes without a warning. Otherwise the whole plan is
//! run, and gives the verdict.

use squall_engine::plan::Plan;
use squall_engine::units::Span;

/// A short calm is this many times shorter than the scenario's.
const DIVISOR: u64 = 5;
/// Shortening stops if more than `1 / REPEAT_ODDS` of the short runs needed a full rerun.
const REPEAT_ODDS: u64 = 5;

/// How the short runs of one scenario have ended.
#[derive(Default)]
pub(super) struct ShortCalm {
    runs: u64,
    repeated: u64,
}

impl ShortCalm {
    /// Returns the time to cut from the calm of `plan`, or `None` if cutting is not worthwhile.
    pub(super) fn saving(&self, plan: &Plan) -> Option<Span> {
        let saving = plan.scenario.calm.saturating_sub(plan.scenario.calm / DIVISOR);
        let pays =
            saving * 8 >= plan.scenario.duration && self.repeated <= 2 + self.runs / REPEAT_ODDS;
        let needs_whole_calm = !plan.workload.phases.is_empty()
            || !plan.measures.is_empty()
            || plan.faults.iter().any(|fault| fault.through_calm);
        (pays && !needs_whole_calm).then_some(saving)
    }

    pub(super) fn record(&mut self, was_repeated: bool) {
        self.runs += 1;
        self.repeated += u64::from(was_repeated);
    }
}

pub(super) fn cut_calm(plan: &Plan, saving: Span) -> Plan {
    let mut short = plan.clone();
    short.scenario.duration = plan.scenario.duration.saturating_sub(saving);
    short.scenario.calm = plan.scenario.calm.saturating_sub(saving);
    // Tighten `progress_within`, so that a stuck client fails and triggers the full run.
    let limit = short.scenario.calm.saturating_sub(short.scenario.calm / 16);
    short.checks.progress_within = plan.checks.progress_within.map(|within| within.min(limit));
    short
}
