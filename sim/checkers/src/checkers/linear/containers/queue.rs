//! Checks linearizability of FIFO queues.
//!
//! Value A precedes value B if A's put ends before B's put begins, or if A's take ends before B's
//! take begins. Both relations are interval orders, so their union has a cycle only if it has a
//! cycle of length two. Any total order that extends the union is valid.

use super::duplicates::{NestedOrderChoices, split_duplicates};
use super::ops::OpsByValue;
use super::{
    ConflictKind, ContainerConflict, ContainerResult, ItemLifetime, MatchedOps, new_conflict,
};
use crate::checkers::linear::partition::NEVER;
use crate::hashing::sorted_indices;

/// Returns a linearization or a conflict, or `None` if the result is inconclusive.
pub(super) fn linearize(
    ops: &OpsByValue<'_, '_>,
    choices: Option<&mut NestedOrderChoices>,
) -> Option<ContainerResult> {
    let choices = choices.as_deref();
    let matched =
        MatchedOps::new(ops, |puts, takes| split_duplicates(puts, takes, choices).map(Some))?;
    Some(matched.and_then(|mut matched| {
        matched.schedule_empty_takes()?;
        order_steps(&matched)
    }))
}

fn order_steps(matched: &MatchedOps) -> ContainerResult {
    // The queue is empty at every empty take, so the segments between them are independent. A value
    // belongs to the segment in which it is held, or else to the first segment in which its put and
    // take overlap.
    let segment_of = |item: &ItemLifetime| {
        let at = item.put_to.min(item.take_from);
        matched.empty_takes.partition_point(|empty_take| empty_take.at < at)
    };
    let mut segments: Vec<(usize, u32)> =
        (0..).zip(&matched.items).map(|(id, it)| (segment_of(it), id)).collect();
    segments.sort_unstable();
    let mut order = Vec::with_capacity(2 * matched.items.len() + matched.empty_takes.len());
    let mut rest = &segments[..];
    let mut segment_start = 0;
    for slot in 0..=matched.empty_takes.len() {
        let (own, others) = rest.split_at(rest.partition_point(|entry| entry.0 <= slot));
        rest = others;
        let items: Vec<ItemLifetime> =
            own.iter().map(|entry| matched.items[entry.1 as usize]).collect();
        interleave_puts_and_takes(&sort_into_fifo_order(&items)?, segment_start, &mut order);
        if let Some(empty_take) = matched.empty_takes.get(slot) {
            order.push(empty_take.step);
            segment_start = empty_take.at;
        }
    }
    Ok(order)
}

/// Sorts the values topologically into FIFO order.
fn sort_into_fifo_order(items: &[ItemLifetime]) -> Result<Vec<ItemLifetime>, ContainerConflict> {
    let sorted = |key: fn(&ItemLifetime) -> u64| sorted_indices(items.len(), &|id| key(&items[id]));
    let put = [sorted(|item| item.put_from), sorted(|item| item.put_to)];
    let take = [sorted(|item| item.take_from), sorted(|item| item.take_to)];
    let mut puts = IntervalCursor { order: &put, next_start: 0, next_end: 0 };
    let mut takes = IntervalCursor { order: &take, next_start: 0, next_end: 0 };
    let mut open_constraints = vec![2_u8; items.len()];
    let mut is_done = vec![false; items.len()];
    let mut ready: std::collections::BTreeSet<(u64, u32)> = Default::default();
    let mut sorted_items: Vec<ItemLifetime> = Vec::with_capacity(items.len());
    while sorted_items.len() < items.len() {
        let first_put = puts.earliest_ending(&is_done);
        let first_take = takes.earliest_ending(&is_done);
        let put_to = items[first_put as usize].put_to;
        let take_to = items[first_take as usize].take_to;
        let mut satisfy_constraint = |id: u32| {
            open_constraints[id as usize] -= 1;
            if open_constraints[id as usize] == 0 {
                ready.insert((items[id as usize].put_to, id));
            }
        };
        puts.release_started(|id| items[id as usize].put_from < put_to, &mut satisfy_constraint);
        takes.release_started(|id| items[id as usize].take_from < take_to, &mut satisfy_constraint);
        // If no value is ready, the value whose put ends first and the value whose take ends first
        // form a cycle.
        let Some((_, next)) = ready.pop_first() else {
            let pair = [first_put, first_take].map(|id| items[id as usize]);
            let steps: Vec<u32> = pair.iter().flat_map(ItemLifetime::steps).collect();
            return Err(new_conflict(ConflictKind::WrongOrder, steps));
        };
        is_done[next as usize] = true;
        sorted_items.push(items[next as usize]);
    }
    Ok(sorted_items)
}

/// Cursors over either the puts or the takes, sorted once by start time and once by end time.
struct IntervalCursor<'s> {
    order: &'s [Vec<u32>; 2],
    next_start: usize,
    next_end: usize,
}

impl IntervalCursor<'_> {
    /// Returns the remaining value whose operation ends first.
    fn earliest_ending(&mut self, is_done: &[bool]) -> u32 {
        while is_done[self.order[1][self.next_end] as usize] {
            self.next_end += 1;
        }
        self.order[1][self.next_end]
    }

    /// Advances the start cursor while `begins` holds, and calls `satisfy_constraint` for each
    /// value that it passes.
    fn release_started(
        &mut self,
        begins: impl Fn(u32) -> bool,
        satisfy_constraint: &mut impl FnMut(u32),
    ) {
        while let Some(&id) = self.order[0].get(self.next_start).filter(|&&id| begins(id)) {
            satisfy_constraint(id);
            self.next_start += 1;
        }
    }
}

/// Appends the puts and takes to `order`, scheduling each as early as possible.
fn interleave_puts_and_takes(
    sorted_items: &[ItemLifetime],
    segment_start: u64,
    order: &mut Vec<u32>,
) {
    let (mut put_at, mut take_at) = (segment_start, segment_start);
    let mut takes = Vec::with_capacity(sorted_items.len());
    let mut puts = Vec::with_capacity(sorted_items.len());
    for item in sorted_items {
        put_at = put_at.max(item.put_from);
        take_at = take_at.max(item.take_from).max(put_at);
        puts.push((put_at, item.put));
        if item.take != NEVER {
            takes.push((take_at, item.take));
        }
    }
    let mut takes = takes.into_iter().peekable();
    for (at, put) in puts {
        while let Some((_, take)) = takes.next_if(|take| take.0 < at) {
            order.push(take);
        }
        order.push(put);
    }
    order.extend(takes.map(|take| take.1));
}
