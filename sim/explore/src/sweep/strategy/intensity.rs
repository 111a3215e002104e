//! Plans with more frequent chaos faults than the scenario asks for, so that they coincide more
//! often. No fault is longer or more severe than `[chaos]` allows.

use crate::results::coverage::VARIED_PREFIX;
use squall_engine::plan::Plan;
use squall_engine::scenario::ScenarioError;
use squall_engine::scenario::budget::CHAOS_PREFIX;
use squall_engine::scenario::fault::Fault;
use squall_engine::stream::Stream;
use squall_engine::subject::Planner;
use squall_engine::units::Span;

/// Scale factors for the duration of a fault kind, in percent. Shorter faults let more faults fit
/// in the budget. `u32::MAX` selects the longest duration that the scenario allows, which triggers
/// more timeouts.
const DURATION_PERCENTS: [u32; 6] = [u32::MAX, 100, 100, 50, 25, 10];
/// Membership changes are an operator's actions, and at a high rate they shrink the cluster until
/// it cannot tolerate the other faults.
const MEMBERSHIP_RATE_PERCENT_MAX: u64 = 200;

/// How much chaos a plan has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Density {
    /// As the scenario says.
    Unchanged,
    /// Few kinds, at 1 to 4 times their rate, so that the system keeps making progress.
    Sparse,
    /// Any share of the kinds, at 1 to 8 times their rate.
    Mixed,
    /// Most or all kinds, at 4 or 8 times their rate.
    High,
    /// All kinds, at 2 or 4 times their rate. Faults often last for their maximum duration.
    Long,
}

/// Returns true if a check of the plan may hold only at the scenario's own rate of faults.
pub(super) fn depends_on_fault_rate(plan: &Plan) -> bool {
    plan.checks.served_within.is_some()
        || plan.checks.role_bounds().next().is_some()
        || plan.measures.values().any(|bounds| !bounds.report)
}

pub(super) fn is_chaos(fault: &Fault) -> bool {
    fault.name.starts_with(CHAOS_PREFIX) && !fault.name.starts_with(VARIED_PREFIX)
}

pub(super) fn storm_length(plan: &Plan) -> Span {
    plan.scenario.duration.saturating_sub(plan.scenario.calm)
}

/// Returns the plan of `seed`, and the faults of the kinds that were left out of it.
pub(super) fn plan_with_density(
    planner: &Planner<'_>,
    seed: u64,
    density: Density,
    stream: &mut Stream,
) -> Result<(Plan, Vec<Fault>), ScenarioError> {
    let (enabled_eighths, least_rate) = match density {
        Density::Unchanged => return Ok((planner.plan(seed)?, Vec::new())),
        Density::Sparse => (2, choose(stream, [100, 200])),
        Density::Mixed => (choose(stream, [2, 4, 6, 8]), choose(stream, [100, 200, 400])),
        Density::High => (choose(stream, [6, 8, 8]), 400),
        Density::Long => (8, 200),
    };
    let mut disabled = Vec::new();
    let mut plan = planner.plan_on_scale(seed, stream.below(2) == 0, &mut |chaos| {
        chaos.swarm = false;
        let rates = chaos.rates();
        let always_enabled = stream.below(rates.len().max(1) as u64) as usize;
        for (index, (kind, _)) in rates.into_iter().enumerate() {
            let mut rate = least_rate << stream.below(2);
            if kind == "membership" {
                rate = rate.min(MEMBERSHIP_RATE_PERCENT_MAX);
            }
            let is_longest = density == Density::Long && stream.below(4) == 0;
            let percent = if is_longest { u32::MAX } else { choose(stream, DURATION_PERCENTS) };
            chaos.scale(kind, rate, percent);
            if stream.below(8) >= enabled_eighths && index != always_enabled {
                disabled.push(kind);
            }
        }
    })?;
    let is_disabled =
        |fault: &mut Fault| is_chaos(fault) && disabled.contains(&fault.kind().name());
    let left_out = plan.faults.extract_if(.., is_disabled).collect();
    Ok((plan, left_out))
}

pub(super) fn choose<T: Copy, const N: usize>(stream: &mut Stream, values: [T; N]) -> T {
    values[stream.below(N as u64) as usize]
}
