//! Shrinks violations of a measure's bounds while preserving the size of the violation.
//!
//! If the bound depends on the load, as goodput does, only the faults are shrunk. If a count far
//! exceeds its bound, the count stays at least half as high as in the original run.

use super::{List, Shrinking};
use squall_engine::plan::Plan;
use squall_engine::scenario::bound::{Bound, Number};
use squall_engine::subject::PlanError;

impl Shrinking<'_, '_> {
    /// Repeatedly doubles the upper bound on a count while the run still violates it, and returns
    /// the original bound. This prevents shrinking from turning 160 elections, with 3 allowed, into
    /// 4 elections, which is a different problem.
    pub(super) fn tighten(&mut self) -> Option<(String, Bound)> {
        let name = self.violation()?.property.clone();
        let Some(Bound::Number(old)) = self.best.measures.get(&name)?.max else { return None };
        let mut most = old;
        while let Some(more) = most.as_millionths().checked_mul(2).filter(|more| *more > 0) {
            most = Number::millionths(more);
            let mut candidate = self.best.clone();
            set_max(&mut candidate, &name, Bound::Number(most));
            if !self.take_as_is(candidate) {
                break;
            }
        }
        Some((name, Bound::Number(old)))
    }

    /// Restores the bound that `raise_violated_bound` changed, rerunning the plan if necessary.
    pub(super) fn loosen(&mut self, (name, old): (String, Bound)) -> Result<(), PlanError> {
        let mut plan = self.best.clone();
        set_max(&mut plan, &name, old);
        if plan != self.best {
            self.report = (self.run)(&plan, None)?.report;
            self.best = plan;
        }
        Ok(())
    }

    /// Shrinks the faults and leaves the workload unchanged.
    pub(super) fn storm_alone(&mut self) {
        self.settle_times();
        self.fewer_faults();
        self.fewer_targets();
        self.minimise_single(List::Faults);
    }
}

fn set_max(plan: &mut Plan, name: &str, most: Bound) {
    if let Some(bounds) = plan.measures.get_mut(name) {
        bounds.max = Some(most);
    }
}
