//! Detects a property whose checks dominate the time of a slow run.
//!
//! Each property is timed on a short prefix of the run, so that the diagnosis takes less time than
//! the run itself.

use crate::exit::Stop;
use crate::words::number;
use squall_engine::monitor::Form;
use squall_engine::plan::Plan;
use squall_explore::{Executor, Ran};

/// Runs that take less wall time than this are not diagnosed.
const FAST_NS: u64 = 2_000_000_000;
/// Runs that process more events per second than this are not diagnosed.
const FAST_RATE: u64 = 50_000;
/// The shortest duration that can be measured reliably.
const SHORT_NS: u64 = 1_000_000;
/// Each property is timed on `1 / SAMPLE_DIVISOR` of the run's events, but on at least
/// `MIN_SAMPLE_EVENTS`.
const PART: u64 = 50;
const EVENTS_MIN: u64 = 200;

/// Returns a warning if one property accounts for more than half the time of a slow run.
pub(crate) fn slow_property(
    executor: &mut Executor<'_>,
    ran: &Ran,
) -> Result<Option<String>, Stop> {
    let subject = executor.subject();
    let events = ran.report.outcome.events;
    let rate = u128::from(subject.cost(events)) * 1_000_000_000 / u128::from(ran.wall_ns.max(1));
    // Runs of real programs are slow because of the programs, not because of a property.
    if subject.starts_programs() || ran.wall_ns < FAST_NS || rate > u128::from(FAST_RATE) {
        return Ok(None);
    }
    let mut time = |always: Vec<String>| {
        let mut plan: Plan = ran.plan.clone();
        plan.checks.always = Some(always);
        plan.checks.eventually = Some(Vec::new());
        plan.limits.events = (events / PART).max(EVENTS_MIN);
        executor.search(plan, None).map(|ran| ran.wall_ns)
    };
    let without = time(Vec::new())?;
    let mut slowest = None;
    for standing in &ran.report.outcome.standings {
        if standing.form == Form::Always {
            let alone = time(vec![standing.name.clone()])?;
            slowest = slowest.max(Some((alone, &standing.name)));
        }
    }
    let found = slowest.filter(|(alone, _)| *alone > without.saturating_mul(2));
    Ok(found.map(|(alone, name)| {
        let times = number(alone / without.max(SHORT_NS));
        format!("checking {name} makes the run {times} times as long")
    }))
}
