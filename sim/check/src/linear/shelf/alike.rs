//! Handles values that are enqueued more than once.
//!
//! Equal values leave a queue in FIFO order, so the first put matches the first take, and so on.
//! The order of two equal operations is ambiguous only if one interval is nested in the other. In
//! that case, the only certainty is that the first of them takes effect between the earliest
//! invocation and the earliest return.

use super::ops::{Lack, Op, supply};
use super::{Choose, END, Item, Pattern, ShelfClash, item};
use crate::fixed::{places_by, sort_by_number};
use std::collections::BTreeMap;

/// For each listed step whose interval is nested in that of an equal operation, whether the nested
/// step takes effect first. Unlisted steps are ordered by the midpoints of their intervals.
#[derive(Default)]
pub(super) struct Inner(BTreeMap<u32, bool>);

impl Choose for Inner {
    /// Revises the choices after a FIFO conflict, in which one value was enqueued before another
    /// but dequeued after it. The fix is to enqueue the first value later or dequeue it sooner, or
    /// to do the opposite for the second value.
    fn revise(&mut self, clash: &ShelfClash) -> bool {
        let (Pattern::Disorder, [put, take @ .., other_put, other_take]) =
            (clash.pattern, &clash.steps[..])
        else {
            return false;
        };
        let before = self.0.len();
        // To move a nested step's value later, order the nested step first, so that the enclosing
        // step takes the later position.
        let later = [put, other_take].map(|step| (*step, true));
        let sooner = take.iter().chain([other_put]).map(|step| (*step, false));
        for (step, is_first) in later.into_iter().chain(sooner) {
            self.0.entry(step).or_insert(is_first);
        }
        self.0.len() > before
    }
}

/// Splits a repeated value into distinct items with one put each. With `choices`, the items follow
/// the chosen order. Otherwise each item gets the widest intervals that any order allows.
pub(super) fn items(puts: &[Op], takes: &[Op], inner: Option<&Inner>) -> Result<Vec<Item>, Lack> {
    let mut urgent = takes.to_vec();
    sort_by_number(&mut urgent, &|take| take.to);
    let used = supply(puts, &urgent)?;
    let (puts, takes) = match inner {
        Some(inner) => (inner.in_turn(&used), inner.in_turn(takes)),
        None => {
            let (begun, mut ended) = (puts, puts.to_vec());
            sort_by_number(&mut ended, &|put| put.to);
            let puts = ended.iter().zip(begun).map(|(put, first)| Op { from: first.from, ..*put });
            let takes = takes.iter().zip(urgent).map(|(take, last)| Op { to: last.to, ..*take });
            (puts.collect(), takes.collect())
        }
    };
    let items = puts.iter().enumerate().map(|(at, put)| (put, takes.get(at)));
    let happened = items.filter(|(put, take)| put.to != END || take.is_some());
    Ok(happened.map(|(put, take)| item(put, take)).collect())
}

impl Inner {
    /// Sorts equal operations into the order in which they take effect, and narrows their intervals
    /// to match. `ops` must be in invocation order.
    fn in_turn(&self, ops: &[Op]) -> Vec<Op> {
        let mut middles: Vec<u64> = ops.iter().map(|op| 2 * (op.from + op.to)).collect();
        for (at, op) in ops.iter().enumerate() {
            if let Some(is_first) = self.0.get(&op.step)
                && let Some(outer) = ops[..at].iter().rposition(|outer| outer.to > op.to)
            {
                middles[at] = if *is_first { middles[outer] - 1 } else { middles[outer] + 1 };
            }
        }
        let places = places_by(ops.len(), &|at| middles[at]);
        let mut ops: Vec<Op> = places.into_iter().map(|at| ops[at as usize]).collect();
        for at in 1..ops.len() {
            ops[at].from = ops[at].from.max(ops[at - 1].from);
        }
        for at in (1..ops.len()).rev() {
            ops[at - 1].to = ops[at - 1].to.min(ops[at].to);
        }
        ops
    }
}
