//! Shortens all idle gaps of a plan at once, which takes a few runs instead of a few per gap.
//!
//! Invariant: fault starts, fault ends and operations keep their order, and the time from the last
//! of them to the end of the fault phase is not shortened.

use super::Shrinker;
use super::duration::{floor_to_millis, remap_phases, storm_end};
use super::times::{fixed_start_time, start_times};
use squall_engine::plan::Plan;
use squall_engine::scenario::fault::Fault;
use squall_engine::units::{Span, SpanRange};

/// The limits on the length of a gap, tried in order.
const GAP_LIMITS: [Span; 4] =
    [Span::millis(20), Span::millis(100), Span::millis(500), Span::secs(2)];

impl Shrinker<'_, '_> {
    /// Limits every gap to the shortest length that reproduces the symptom. Programs may need the
    /// first gap to start, so the others are then tried without it.
    pub(super) fn close_gaps(&mut self) {
        self.current_pass = "times";
        for keeps_first in [false, true] {
            for limit in GAP_LIMITS {
                let candidate = limit_gaps(&self.best, limit, keeps_first);
                let gain = self.best.scenario.duration.saturating_sub(candidate.scenario.duration);
                // A gain of less than a tenth is not worth a run.
                if gain < storm_end(&self.best) / 10 || self.try_without_reseeding(candidate) {
                    break;
                }
            }
        }
    }
}

fn fixed_end_time(fault: &Fault) -> Option<Span> {
    let length = fault.length().filter(|length| length.low == length.high)?;
    Some(fixed_start_time(fault)? + length.low)
}

/// Returns a copy of the plan in which no gap in the fault phase is longer than `limit`.
fn limit_gaps(plan: &Plan, limit: Span, keeps_first: bool) -> Plan {
    let end = storm_end(plan);
    let mut times = start_times(plan, end);
    times.extend(plan.faults.iter().filter_map(fixed_end_time).filter(|at| *at < end));
    times.sort_unstable();
    times.dedup();
    // Pairs of an old and a new time. New times are whole milliseconds where the gap permits.
    let mut moves = vec![(Span::ZERO, Span::ZERO)];
    for (index, at) in times.into_iter().enumerate() {
        let (old, new) = moves[index];
        let gap = if index == 0 && keeps_first { at } else { (at - old).min(limit) };
        let rounded = floor_to_millis(new + gap);
        moves.push((at, if rounded > new { rounded } else { new + gap }));
    }
    let moved = |at: Span| {
        let next = moves.partition_point(|(old, _)| *old <= at);
        let (old, new) = moves[next - 1];
        let shifted = new + (at - old);
        moves.get(next).map_or(shifted, |(_, bound)| shifted.min(*bound))
    };

    let mut candidate = plan.clone();
    for fault in &mut candidate.faults {
        let Some(start) = fixed_start_time(fault) else { continue };
        if let Some(until) = fixed_end_time(fault).filter(|until| *until < end) {
            fault.set_length(Some(SpanRange::exactly(moved(until) - moved(start))));
        }
        fault.at = Some(SpanRange::exactly(moved(start)));
    }
    for operation in candidate.operations.iter_mut().flatten().flatten() {
        operation.at = operation.at.map(moved);
        operation.not_before = operation.not_before.map(moved);
    }
    let new_end = Span::millis(moved(end).as_nanos().div_ceil(1_000_000));
    candidate.scenario.duration = new_end + plan.scenario.calm;
    remap_phases(&mut candidate, moved);
    candidate
}
