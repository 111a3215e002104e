//! Shrinks test templates: removes commands, and narrows the period in which each may start.

use super::Shrinker;
use super::duration::{floor_to_millis, storm_end};
use squall_engine::subject::ProgramPlan;
use squall_engine::units::SpanRange;

/// The number of bisection steps for each end of a period.
const BISECTION_STEPS: usize = 4;

impl Shrinker<'_, '_> {
    pub(super) fn minimise_test_commands(&mut self) {
        self.current_pass = "test commands";
        let all = ProgramPlan(&self.best).test_periods();
        if all.len() > 1 {
            self.remove_test_commands_by_halves(&all);
        }
        for (index, SpanRange { low, high }) in ProgramPlan(&self.best).test_periods() {
            let mut period = SpanRange { low, high: high.min(storm_end(&self.best)).max(low) };
            for is_start in [true, false] {
                period = self.bisect_period(index, period, is_start);
            }
        }
    }

    fn remove_test_commands_by_halves(&mut self, commands: &[(usize, SpanRange)]) {
        let (first, second) = commands.split_at(commands.len() / 2);
        for half in [first, second] {
            let mut candidate = self.best.clone();
            for (index, _) in half {
                ProgramPlan(&mut candidate).set_test_period(*index, None);
            }
            if !self.try_without_reseeding(candidate) && half.len() > 1 {
                self.remove_test_commands_by_halves(half);
            }
        }
    }

    /// Narrows a command's period by bisection. Moves its start if `is_start`, otherwise its end.
    fn bisect_period(&mut self, index: usize, mut period: SpanRange, is_start: bool) -> SpanRange {
        let mut limit = if is_start { period.high } else { period.low };
        for _ in 0..BISECTION_STEPS {
            let mut narrower = period;
            let end = if is_start { &mut narrower.low } else { &mut narrower.high };
            let middle = floor_to_millis((*end + limit) / 2).clamp(period.low, period.high);
            *end = middle;
            let mut candidate = self.best.clone();
            ProgramPlan(&mut candidate).set_test_period(index, Some(narrower));
            if self.try_without_reseeding(candidate) {
                period = narrower;
            } else {
                limit = middle;
            }
        }
        period
    }
}
