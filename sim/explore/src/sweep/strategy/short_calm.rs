//! Cuts the calm of a run short, since most safety violations occur in the storm or soon after it.
//!
//! Invariant: a short run counts only if it passes without a warning. Otherwise the whole plan is
//! run, and gives the verdict.

use squall_engine::plan::Plan;
use squall_engine::units::Span;

/// A short calm is this many times shorter than the scenario's.
const DIVISOR: u64 = 5;
/// Short runs are given up if more than one in this many had to be repeated.
const REPEAT_ODDS: u64 = 5;

/// How the short runs of one scenario have ended.
#[derive(Default)]
pub(super) struct ShortCalm {
    runs: u64,
    repeated: u64,
}

impl ShortCalm {
    /// Returns the time to cut from the calm of `plan`, if that is likely to pay.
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
    // A client that is stuck for the whole short calm must lead to the whole run.
    let limit = short.scenario.calm.saturating_sub(short.scenario.calm / 16);
    short.checks.progress_within = plan.checks.progress_within.map(|within| within.min(limit));
    short
}
