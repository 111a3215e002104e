//! Shrinks runs that violate a metric's bounds, while preserving the size of the violation.
//!
//! If the bound depends on the load, as goodput does, only the faults are shrunk. If a count far
//! exceeds its bound, the count stays at least half as high as in the original run.

use super::{PlanList, Shrinker};
use squall_engine::plan::Plan;
use squall_engine::scenario::bound::{Bound, Number};
use squall_engine::subject::PlanError;

impl Shrinker<'_, '_> {
    /// Repeatedly doubles the upper bound on a count while the run still violates it, and returns
    /// the original bound. For example, suppose a run has 160 elections and 3 are allowed. With the
    /// original bound it could shrink to 4 elections, which is a different problem.
    pub(super) fn double_upper_bound_while_violated(&mut self) -> Option<(String, Bound)> {
        let name = self.violation()?.property.clone();
        let Some(Bound::Number(old)) = self.best.measures.get(&name)?.max else { return None };
        let mut max = old;
        while let Some(doubled) = max.as_millionths().checked_mul(2).filter(|doubled| *doubled > 0)
        {
            max = Number::millionths(doubled);
            let mut candidate = self.best.clone();
            set_upper_bound(&mut candidate, &name, Bound::Number(max));
            if !self.try_without_reseeding(candidate) {
                break;
            }
        }
        Some((name, Bound::Number(old)))
    }

    /// Restores the original upper bound after shrinking with a doubled bound. Reruns the plan if
    /// necessary.
    pub(super) fn restore_bound(&mut self, (name, old): (String, Bound)) -> Result<(), PlanError> {
        let mut plan = self.best.clone();
        set_upper_bound(&mut plan, &name, old);
        if plan != self.best {
            self.report = (self.run)(&plan, None)?.report;
            self.best = plan;
        }
        Ok(())
    }

    /// Shrinks the faults and leaves the workload unchanged.
    pub(super) fn shrink_faults_only(&mut self) {
        self.pin_fault_times();
        self.minimise_faults();
        self.remove_fault_targets();
        self.remove_single_items(PlanList::Faults);
        self.limit_reached = self.should_stop();
    }
}

fn set_upper_bound(plan: &mut Plan, name: &str, max: Bound) {
    if let Some(bounds) = plan.measures.get_mut(name) {
        bounds.max = Some(max);
    }
}
