//! Shrinking passes that move faults and operations earlier, shorten faults, and round times.
//!
//! Invariant: faults and operations keep their order. For a liveness violation, operations in the
//! fault-free final phase are not moved, and nothing starts later or lasts longer.

use super::duration::storm_end;
use super::{PlanList, Shrinker};
use squall_engine::plan::Plan;
use squall_engine::scenario::fault::Fault;
use squall_engine::units::{Span, SpanRange};
use squall_engine::violation_class::ViolationClass;
use std::ops::Range;

/// Rounding granularities, from coarse to fine.
const GRANULARITIES: [Span; 5] =
    [Span::secs(1), Span::millis(100), Span::millis(10), Span::millis(1), Span::micros(100)];

impl Shrinker<'_, '_> {
    /// Moves faults and operations earlier by shrinking the initial delay and then each gap between
    /// start times.
    pub(super) fn compress_timeline(&mut self) {
        self.current_pass = "times";
        let until = self.cutoff_time_for_moves();
        let gaps = start_times(&self.best, until).len();
        let mut at = 0;
        while let Some(from) = start_times(&self.best, until).get(at).copied() {
            let before = at
                .checked_sub(1)
                .and_then(|index| start_times(&self.best, until).get(index).copied());
            let gap = from.saturating_sub(before.unwrap_or_default());
            let shifts = [gap * 7 / 8, gap * 3 / 4, gap / 2, gap / 4];
            let count = gaps * shifts.len();
            let significant = shifts.into_iter().filter(|by| *by >= Span::millis(20));
            significant.into_iter().any(|by| {
                self.try_with_shared_budget(count, shift_earlier(&self.best, from..until, by))
            });
            at += 1;
            if at > 40 || self.should_stop() {
                break;
            }
        }
        self.shorten_faults();
    }

    /// Returns the cutoff time. Operations that start at or after it must not be moved.
    fn cutoff_time_for_moves(&self) -> Span {
        if self.class == ViolationClass::Safety { Span::MAX } else { storm_end(&self.best) }
    }

    fn shorten_faults(&mut self) {
        for index in 0..self.best.faults.len() {
            let Some(length) = self.best.faults[index].length() else { continue };
            for divisor in [8, 4, 2] {
                let mut candidate = self.best.clone();
                let shorter = SpanRange::exactly(length.high / divisor);
                candidate.faults[index].set_length(Some(shorter));
                if length.high > Span::millis(10) && self.try_candidate(candidate) {
                    break;
                }
            }
        }
    }

    /// Replaces randomly generated times and durations with round numbers.
    pub(super) fn round_times(&mut self) {
        self.current_pass = "round numbers";
        for index in 0..self.best.faults.len() {
            self.round_span(
                |plan| fixed_start_time(&plan.faults[index]),
                |plan, span| plan.faults[index].at = Some(SpanRange::exactly(span)),
            );
            self.round_span(
                |plan| plan.faults[index].length().map(|length| length.high),
                |plan, span| plan.faults[index].set_length(Some(SpanRange::exactly(span))),
            );
        }
        let lists = self.best.operations.iter().flatten().map(Vec::len).collect::<Vec<_>>();
        for (client, length) in lists.into_iter().enumerate() {
            for index in 0..length {
                self.round_span(
                    |plan| plan.operations.as_ref().and_then(|lists| lists[client][index].at),
                    |plan, span| {
                        plan.operations.iter_mut().for_each(|lists| {
                            lists[client][index].at = Some(span);
                        });
                    },
                );
                self.round_span(
                    |plan| plan.operations.as_ref().and_then(|all| all[client][index].not_before),
                    |plan, span| {
                        plan.operations.iter_mut().for_each(|lists| {
                            lists[client][index].not_before = Some(span);
                        });
                    },
                );
            }
        }
        for index in 0..self.best.overrides.len().min(40) {
            use squall_engine::plan::NamedDelivery;
            self.round_span(
                // An accepted candidate may have fewer overrides, so `index` can be out of range.
                |plan| match plan.overrides.get(index)?.fate {
                    NamedDelivery::After(span) => Some(span),
                    NamedDelivery::Drop => None,
                },
                |plan, span| plan.overrides[index].fate = NamedDelivery::After(span),
            );
        }
    }

    /// Rounds a time or duration to the coarsest granularity that still reproduces the failure.
    fn round_span(&mut self, get: impl Fn(&Plan) -> Option<Span>, set: impl Fn(&mut Plan, Span)) {
        let Some(exact) = get(&self.best) else { return };
        if exact >= self.cutoff_time_for_moves() {
            return;
        }
        let spans = PlanList::ALL.iter().map(|list| list.len(&self.best)).sum();
        for step in GRANULARITIES {
            let nanos = step.as_nanos();
            let down = exact.as_nanos() / nanos * nanos;
            for rounded in [down, down + nanos] {
                if rounded == exact.as_nanos() {
                    return;
                }
                if rounded > exact.as_nanos() && self.class != ViolationClass::Safety {
                    continue;
                }
                let mut candidate = self.best.clone();
                set(&mut candidate, Span::nanos(rounded));
                if rounded > 0 && self.try_with_shared_budget(spans, candidate) {
                    return;
                }
            }
        }
    }
}

/// Returns the sorted, distinct start times before `until` of all faults and operations with a
/// fixed start.
pub(super) fn start_times(plan: &Plan, until: Span) -> Vec<Span> {
    let faults = plan.faults.iter().filter_map(fixed_start_time);
    let operations = plan.operations.iter().flatten().flatten();
    let operations = operations.filter_map(|operation| operation.at.or(operation.not_before));
    let mut all: Vec<Span> = faults.chain(operations).filter(|at| *at < until).collect();
    all.sort_unstable();
    all.dedup();
    all
}

pub(super) fn fixed_start_time(fault: &Fault) -> Option<Span> {
    fault.at.filter(|at| at.low == at.high).map(|at| at.low)
}

/// Returns a copy of the plan in which every start time within `window` is moved earlier by `by`.
fn shift_earlier(plan: &Plan, window: Range<Span>, by: Span) -> Plan {
    let mut candidate = plan.clone();
    for fault in &mut candidate.faults {
        if let Some(at) = fixed_start_time(fault).filter(|at| window.contains(at)) {
            fault.at = Some(SpanRange::exactly(at.saturating_sub(by)));
        }
    }
    for operation in candidate.operations.iter_mut().flatten().flatten() {
        for at in [&mut operation.at, &mut operation.not_before].into_iter().flatten() {
            if window.contains(at) {
                *at = at.saturating_sub(by);
            }
        }
    }
    candidate
}
