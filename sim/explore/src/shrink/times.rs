//! Shrinking passes that move faults and operations earlier, shorten faults, and round times.
//!
//! Invariant: faults and operations keep their order. For a liveness violation, operations in the
//! calm are not moved, and nothing starts later or lasts longer.

use super::class::Class;
use super::duration::storm_end;
use super::{List, Shrinking};
use squall_engine::plan::Plan;
use squall_engine::scenario::fault::Fault;
use squall_engine::units::{Span, SpanRange};
use std::ops::Range;

/// Rounding granularities, from coarse to fine.
const STEPS: [Span; 5] =
    [Span::secs(1), Span::millis(100), Span::millis(10), Span::millis(1), Span::micros(100)];

impl Shrinking<'_, '_> {
    /// Moves faults and operations earlier by shrinking the initial delay and then each gap between
    /// start times.
    pub(super) fn compress(&mut self) {
        self.what = "times";
        let until = self.movable_until();
        let gaps = beginnings(&self.best, until).len();
        let mut at = 0;
        while let Some(from) = beginnings(&self.best, until).get(at).copied() {
            let before = at
                .checked_sub(1)
                .and_then(|index| beginnings(&self.best, until).get(index).copied());
            let gap = from.saturating_sub(before.unwrap_or_default());
            let parts = [gap * 7 / 8, gap * 3 / 4, gap / 2, gap / 4];
            let count = gaps * parts.len();
            let worth = parts.into_iter().filter(|by| *by >= Span::millis(20));
            worth
                .into_iter()
                .any(|by| self.take_one_of(count, earlier(&self.best, from..until, by)));
            at += 1;
            if at > 40 || self.is_spent() {
                break;
            }
        }
        self.shorter_faults();
    }

    /// Returns the time from which operations must not be moved.
    fn movable_until(&self) -> Span {
        if self.class == Class::Safety { Span::MAX } else { storm_end(&self.best) }
    }

    fn shorter_faults(&mut self) {
        for index in 0..self.best.faults.len() {
            let Some(length) = self.best.faults[index].length() else { continue };
            for part in [8, 4, 2] {
                let mut candidate = self.best.clone();
                let shorter = SpanRange::exactly(length.high / part);
                candidate.faults[index].set_length(Some(shorter));
                if length.high > Span::millis(10) && self.take(candidate) {
                    break;
                }
            }
        }
    }

    /// Replaces randomly generated times and durations with round numbers.
    pub(super) fn round(&mut self) {
        self.what = "round numbers";
        for index in 0..self.best.faults.len() {
            self.round_one(
                |plan| exact(&plan.faults[index]),
                |plan, span| plan.faults[index].at = Some(SpanRange::exactly(span)),
            );
            self.round_one(
                |plan| plan.faults[index].length().map(|length| length.high),
                |plan, span| plan.faults[index].set_length(Some(SpanRange::exactly(span))),
            );
        }
        let lists = self.best.operations.iter().flatten().map(Vec::len).collect::<Vec<_>>();
        for (client, length) in lists.into_iter().enumerate() {
            for index in 0..length {
                self.round_one(
                    |plan| plan.operations.as_ref().and_then(|lists| lists[client][index].at),
                    |plan, span| {
                        plan.operations.iter_mut().for_each(|lists| {
                            lists[client][index].at = Some(span);
                        });
                    },
                );
                self.round_one(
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
            use squall_engine::plan::NamedFate;
            self.round_one(
                // An accepted candidate may have fewer overrides, so `index` can be out of range.
                |plan| match plan.overrides.get(index)?.fate {
                    NamedFate::After(span) => Some(span),
                    NamedFate::Drop => None,
                },
                |plan, span| plan.overrides[index].fate = NamedFate::After(span),
            );
        }
    }

    /// Rounds a time or duration to the coarsest granularity that still reproduces the failure.
    fn round_one(&mut self, of: impl Fn(&Plan) -> Option<Span>, put: impl Fn(&mut Plan, Span)) {
        let Some(exact) = of(&self.best) else { return };
        if exact >= self.movable_until() {
            return;
        }
        let spans = List::ALL.iter().map(|list| list.len(&self.best)).sum();
        for step in STEPS {
            let nanos = step.as_nanos();
            let down = exact.as_nanos() / nanos * nanos;
            for rounded in [down, down + nanos] {
                if rounded == exact.as_nanos() {
                    return;
                }
                if rounded > exact.as_nanos() && self.class != Class::Safety {
                    continue;
                }
                let mut candidate = self.best.clone();
                put(&mut candidate, Span::nanos(rounded));
                if rounded > 0 && self.take_one_of(spans, candidate) {
                    return;
                }
            }
        }
    }
}

/// Returns the sorted, distinct start times before `until` of all faults and operations with a
/// fixed start.
fn beginnings(plan: &Plan, until: Span) -> Vec<Span> {
    let faults = plan.faults.iter().filter_map(exact);
    let operations = plan.operations.iter().flatten().flatten();
    let operations = operations.filter_map(|one| one.at.or(one.not_before));
    let mut all: Vec<Span> = faults.chain(operations).filter(|at| *at < until).collect();
    all.sort_unstable();
    all.dedup();
    all
}

fn exact(fault: &Fault) -> Option<Span> {
    fault.at.filter(|at| at.low == at.high).map(|at| at.low)
}

/// Returns a copy of the plan in which every start time within `window` is moved earlier by `by`.
fn earlier(plan: &Plan, window: Range<Span>, by: Span) -> Plan {
    let mut candidate = plan.clone();
    for fault in &mut candidate.faults {
        if let Some(at) = exact(fault).filter(|at| window.contains(at)) {
            fault.at = Some(SpanRange::exactly(at.saturating_sub(by)));
        }
    }
    for one in candidate.operations.iter_mut().flatten().flatten() {
        for at in [&mut one.at, &mut one.not_before].into_iter().flatten() {
            if window.contains(at) {
                *at = at.saturating_sub(by);
            }
        }
    }
    candidate
}
