//! The shrinking passes that lower the `nth` of triggers, and replace `until` by a duration.
//!
//! A fault that waits for the tenth commit never begins in a run with one operation, so its `nth`
//! must be lowered before operations can be removed.

use super::Shrinker;
use squall_engine::plan::Plan;
use squall_engine::scenario::fault::Fault;
use squall_engine::units::SpanRange;

/// Whether shrinking lowers the `nth` of triggers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TriggerCounts {
    Lower,
    /// Keeps `nth`, as older versions did, to reproduce the fingerprints in their baselines.
    Keep,
}

/// Returns true if a fault of the plan waits for more than one match of its trigger.
pub(crate) fn has_counting_trigger(plan: &Plan) -> bool {
    plan.faults.iter().any(|fault| trigger_count(fault).is_some())
}

fn trigger_count(fault: &Fault) -> Option<u64> {
    fault.when.as_ref()?.nth.filter(|nth| *nth > 1)
}

impl Shrinker<'_, '_> {
    /// Tries replacing each fault's `until` by its observed duration, which later passes shorten.
    pub(super) fn replace_end_triggers(&mut self) {
        for index in 0..self.best.faults.len() {
            let mut spec = self.best.faults[index].spec();
            if spec.until.take().is_none() {
                continue;
            }
            let injection = self.report.outcome.strikes.iter().find(|it| it.fault == spec.name);
            let mut candidate = self.best.clone();
            candidate.faults[index] = spec.into();
            if let Some(length) = injection.and_then(|it| Some(it.until?.since(it.at))) {
                candidate.faults[index].set_length(Some(SpanRange::exactly(length)));
            }
            self.try_candidate(candidate);
        }
    }

    pub(super) fn lower_trigger_counts(&mut self) {
        if self.trigger_counts == TriggerCounts::Keep || !has_counting_trigger(&self.best) {
            return;
        }
        self.current_pass = "faults";
        let triggers = self.best.faults.iter().filter_map(trigger_count).count();
        for index in 0..self.best.faults.len() {
            while let Some(nth) = trigger_count(&self.best.faults[index]) {
                let mut smaller = [1, nth / 4, nth / 2, nth - 1].into_iter().filter(|it| *it > 0);
                if !smaller.any(|lower| {
                    self.try_with_shared_budget(triggers, with_count(&self.best, index, lower))
                }) {
                    break;
                }
            }
        }
        self.shorten_run();
    }
}

fn with_count(plan: &Plan, fault_index: usize, nth: u64) -> Plan {
    let mut candidate = plan.clone();
    if let Some(trigger) = &mut candidate.faults[fault_index].when {
        trigger.nth = Some(nth);
    }
    candidate
}
