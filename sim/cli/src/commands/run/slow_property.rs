//! Detects when a slow run spends most of its time checking one property.
//!
//! Each property is timed on a short prefix of the run, so that the diagnosis takes less time than
//! the run itself.

use crate::host::exit::CliError;
use crate::output::formatting::format_number;
use squall_engine::monitor::PropertyKind;
use squall_engine::plan::Plan;
use squall_explore::{Executor, FinishedRun};

/// Runs that take less wall time than this are not diagnosed.
const SLOW_RUN_MIN_NS: u64 = 2_000_000_000;
/// Runs that process more events per second than this are not diagnosed.
const SLOW_RUN_MAX_RATE: u64 = 50_000;
/// The shortest duration that can be measured reliably.
const MIN_MEASURABLE_NS: u64 = 1_000_000;
/// Each property is timed on the first `1 / SAMPLE_DIVISOR` of the run's events. The sample has at
/// least `MIN_SAMPLE_EVENTS` events.
const SAMPLE_DIVISOR: u64 = 50;
const MIN_SAMPLE_EVENTS: u64 = 200;

/// Returns a warning if one property accounts for more than half the time of a slow run.
pub(super) fn find_slow_property(
    executor: &mut Executor<'_>,
    run: &FinishedRun,
) -> Result<Option<String>, CliError> {
    let subject = executor.subject();
    let events = run.report.outcome.events;
    let rate = u128::from(subject.cost(events)) * 1_000_000_000 / u128::from(run.wall_ns.max(1));
    // Runs of real programs are slow because of the programs, not because of a property.
    if subject.capabilities().expensive_runs
        || run.wall_ns < SLOW_RUN_MIN_NS
        || rate > u128::from(SLOW_RUN_MAX_RATE)
    {
        return Ok(None);
    }
    let mut time = |always: Vec<String>| {
        let mut plan: Plan = run.plan.clone();
        plan.checks.always = Some(always);
        plan.checks.eventually = Some(Vec::new());
        plan.limits.events = (events / SAMPLE_DIVISOR).max(MIN_SAMPLE_EVENTS);
        executor.run_without_history(plan, None).map(|run| run.wall_ns)
    };
    let baseline_ns = time(Vec::new())?;
    let mut slowest = None;
    for status in &run.report.outcome.standings {
        if status.form == PropertyKind::Always {
            let elapsed_ns = time(vec![status.name.clone()])?;
            slowest = slowest.max(Some((elapsed_ns, &status.name)));
        }
    }
    let found = slowest.filter(|(elapsed_ns, _)| *elapsed_ns > baseline_ns.saturating_mul(2));
    Ok(found.map(|(elapsed_ns, name)| {
        let times = format_number(elapsed_ns / baseline_ns.max(MIN_MEASURABLE_NS));
        format!("checking {name} makes the run {times} times as long")
    }))
}
