//! Finds the fields that measure concurrency itself, such as a count of threads or connections.

use super::differences::{Change, Difference, compare};
use super::judge::Judge;
use crate::data::{Trial, Variation};
use squall_engine::subject::PlanError;

/// Returns true for a value that belongs to no resource and to no item of a list.
fn is_global(difference: &Difference, trial: &Trial) -> bool {
    let mut reads = trial.state.keys().filter(|key| key.operation == difference.operation());
    difference.change == Change::Value
        && !difference.is_status()
        && !difference.is_extra
        && !difference.pointer().contains("/*")
        && reads.all(|key| key.resource.is_empty())
}

impl Judge<'_> {
    /// Masks the global values that concurrent reads change, if one of `differences` may be such a
    /// value. Returns true if it has masked any.
    pub(crate) fn learn_gauges(
        &mut self,
        trial: &Trial,
        differences: &[Difference],
    ) -> Result<bool, PlanError> {
        if !differences.iter().any(|difference| is_global(difference, trial)) {
            return Ok(false);
        }
        let [in_turn, at_once] =
            [false, true].map(|at_once| self.reference(&[], &Variation::DoubleReads { at_once }));
        let Some((in_turn, at_once)) = in_turn?.zip(at_once?) else { return Ok(false) };
        let mut gauges = compare(&self.masks, &at_once.state, &in_turn.state);
        gauges.retain(|difference| is_global(difference, trial));
        self.masks.gauges.extend(gauges.iter().map(|difference| difference.field.clone()));
        Ok(!gauges.is_empty())
    }
}
