//! Handles values that are enqueued more than once.
//!
//! Equal values leave a queue in FIFO order, so the first put matches the first take, and so on.
//! The order of two equal operations is ambiguous only if one interval is nested in the other. In
//! that case, the only certainty is that the first of them takes effect between the earliest
//! invocation and the earliest return.

use super::ops::{PutShortage, TimedOp, select_required_puts};
use super::{ConflictKind, ContainerConflict, END_OF_TIME, ItemLifetime, OrderChoices, new_item};
use crate::hashing::{sort_by_u64_key, sorted_indices};
use std::collections::BTreeMap;

/// For each listed step whose interval is nested in that of an equal operation, whether the nested
/// step takes effect first. Unlisted steps are ordered by the midpoints of their intervals.
#[derive(Default)]
pub(super) struct NestedOrderChoices(BTreeMap<u32, bool>);

impl OrderChoices for NestedOrderChoices {
    /// Revises the choices after a FIFO conflict, in which one value was enqueued before another
    /// but dequeued after it. The fix is to enqueue the first value later or dequeue it sooner, or
    /// to do the opposite for the second value.
    fn revise(&mut self, conflict: &ContainerConflict) -> bool {
        let (ConflictKind::WrongOrder, [put, take @ .., other_put, other_take]) =
            (conflict.kind, &conflict.steps[..])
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
pub(super) fn split_duplicates(
    puts: &[TimedOp],
    takes: &[TimedOp],
    choices: Option<&NestedOrderChoices>,
) -> Result<Vec<ItemLifetime>, PutShortage> {
    let mut by_deadline = takes.to_vec();
    sort_by_u64_key(&mut by_deadline, &|take| take.to);
    let used = select_required_puts(puts, &by_deadline)?;
    let (puts, takes) = match choices {
        Some(choices) => (choices.order_equal_ops(&used), choices.order_equal_ops(takes)),
        None => {
            let (begun, mut ended) = (puts, puts.to_vec());
            sort_by_u64_key(&mut ended, &|put| put.to);
            let puts =
                ended.iter().zip(begun).map(|(put, first)| TimedOp { from: first.from, ..*put });
            let takes =
                takes.iter().zip(by_deadline).map(|(take, last)| TimedOp { to: last.to, ..*take });
            (puts.collect(), takes.collect())
        }
    };
    let items = puts.iter().enumerate().map(|(at, put)| (put, takes.get(at)));
    let happened = items.filter(|(put, take)| put.to != END_OF_TIME || take.is_some());
    Ok(happened.map(|(put, take)| new_item(put, take)).collect())
}

impl NestedOrderChoices {
    /// Sorts equal operations into the order in which they take effect, and narrows their intervals
    /// to match. `ops` must be in invocation order.
    fn order_equal_ops(&self, ops: &[TimedOp]) -> Vec<TimedOp> {
        let mut midpoints: Vec<u64> = ops.iter().map(|op| 2 * (op.from + op.to)).collect();
        for (at, op) in ops.iter().enumerate() {
            if let Some(is_first) = self.0.get(&op.step)
                && let Some(outer) = ops[..at].iter().rposition(|outer| outer.to > op.to)
            {
                midpoints[at] = if *is_first { midpoints[outer] - 1 } else { midpoints[outer] + 1 };
            }
        }
        let order = sorted_indices(ops.len(), &|at| midpoints[at]);
        let mut ops: Vec<TimedOp> = order.into_iter().map(|at| ops[at as usize]).collect();
        for at in 1..ops.len() {
            ops[at].from = ops[at].from.max(ops[at - 1].from);
        }
        for at in (1..ops.len()).rev() {
            ops[at - 1].to = ops[at - 1].to.min(ops[at].to);
        }
        ops
    }
}
