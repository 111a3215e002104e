//! Resolves `checks.recovers_within`.

use squall::engine::plan::Plan;
use squall::engine::scenario::tables::TimeLimit;
use squall::prelude::Span;

const DEFAULT_RECOVERY: Span = Span::secs(60);

/// Returns how long routes and ordinary tests may keep failing after the faults. `None` is forever.
pub(crate) fn recovery_limit(plan: &Plan) -> Option<Span> {
    plan.checks.recovers_within.unwrap_or(TimeLimit::Within(DEFAULT_RECOVERY)).span(&plan.workload)
}
