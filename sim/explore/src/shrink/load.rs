//! Bounds of measures: what breaks them is an amount, which has to stay one.
//!
//! Of a run whose bound speaks of the load, such as goodput, the storm alone becomes smaller; where
//! a count is much too high, it stays at least half as high.

use super::{List, Shrinking};
use squall_engine::plan::Plan;
use squall_engine::scenario::bound::{Bound, Number};
use squall_engine::subject::PlanError;

impl Shrinking<'_, '_> {
    /// Doubles a bound on a count for as long as it is broken: that there were 160 elections where
    /// 3 were allowed is something else than that there were 4. Returns the bound as it was.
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

    /// Gives a bound back what it was.
    pub(super) fn loosen(&mut self, (name, old): (String, Bound)) -> Result<(), PlanError> {
        let mut plan = self.best.clone();
        set_max(&mut plan, &name, old);
        if plan != self.best {
            self.report = (self.run)(&plan, None)?.report;
            self.best = plan;
        }
        Ok(())
    }

    /// The storm alone, under the load as it is.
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
