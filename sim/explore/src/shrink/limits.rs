//! Limits on how much work shrinking may do, and the reasons why it can end.
//!
//! Unless the `stop` callback interrupts shrinking, the result does not depend on the machine.

use crate::FinishedRun;
use squall_engine::plan::Plan;
use squall_engine::subject::PlanError;

/// A function that runs plans in parallel and returns their results in the same order.
pub type RunMany<'a> = dyn Fn(&[Plan]) -> Vec<Result<FinishedRun, PlanError>> + 'a;

/// Limits on the work that shrinking may do.
#[derive(Clone, Copy)]
pub struct ShrinkLimits<'a> {
    /// Maximum number of candidates to run.
    pub runs: u64,
    /// Maximum total number of events across all candidate runs.
    pub events: u64,
    /// Returns true to stop shrinking early, which makes the result depend on the machine's speed.
    pub stop: &'a dyn Fn() -> bool,
    /// Runs independent candidates in parallel. If `None`, candidates run sequentially. The result
    /// is the same either way, because the first candidate in order that reproduces the symptom is
    /// accepted.
    pub many: Option<&'a RunMany<'a>>,
}

impl ShrinkLimits<'static> {
    /// Limits for a thorough shrink. Higher limits rarely help.
    pub const FULL: ShrinkLimits<'static> =
        ShrinkLimits { runs: 40_000, events: 20_000_000, stop: &|| false, many: None };
    /// Lower limits, for shrinking one failure among many.
    pub const SHORT: ShrinkLimits<'static> =
        ShrinkLimits { runs: 10_000, events: 5_000_000, stop: &|| false, many: None };
}

/// The reason why shrinking ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// Nothing more can be removed from the plan.
    Complete,
    /// A limit was reached before all candidates were tried.
    Spent,
    /// The `stop` callback interrupted shrinking.
    Stopped,
}
