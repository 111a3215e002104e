//! Checks linearizability of stacks, in which the lifetimes of any two values must be nested or
//! disjoint.
//!
//! A value whose put and take overlap can be pushed and popped at the same time, which affects no
//! other value. The remaining values form segments in which the stack is never empty. Each segment
//! needs an outermost value that is pushed before and popped after all the others. Any candidate
//! for that role works, so no backtracking is needed.

use super::duplicates::split_duplicates;
use super::ops::OpsByValue;
use super::segment_trees::{CountTree, MinTree};
use super::{
    ConflictKind, ContainerConflict, ContainerResult, ItemLifetime, MatchedOps,
    find_covering_items, new_conflict,
};
use crate::checkers::linear::partition::NEVER;
use crate::hashing::sort_by_u64_key;
use std::collections::BTreeSet;

/// A `(time, step)` pair with the earliest time at which the step can take effect.
type ScheduledStep = (u64, u32);

/// Returns a linearization or a conflict, or `None` if the result is inconclusive.
pub(super) fn linearize(ops: &OpsByValue<'_, '_>) -> Option<ContainerResult> {
    let matched =
        MatchedOps::new(ops, |puts, takes| split_duplicates(puts, takes, None).map(|_| None))?;
    Some(matched.and_then(|mut matched| {
        matched.schedule_empty_takes()?;
        order_steps(&matched)
    }))
}

fn order_steps(matched: &MatchedOps) -> ContainerResult {
    let (mut held, mut transient): (Vec<ItemLifetime>, Vec<ItemLifetime>) =
        matched.items.iter().partition(|item| item.is_held());
    sort_by_u64_key(&mut held, &|item| item.put_to);
    let mut nested = NestingSolver::new(&held).schedule_all(matched)?;
    let mut now = 0;
    for (at, _) in &mut nested {
        now = now.max(*at);
        *at = now;
    }
    sort_by_u64_key(&mut transient, &|item| item.take_from);
    let mut order = Vec::with_capacity(nested.len() + 2 * transient.len());
    let mut transient = transient.into_iter().peekable();
    for (at, step) in nested {
        while let Some(item) = transient.next_if(|item| item.take_from < at) {
            order.extend(item.steps());
        }
        order.push(step);
    }
    order.extend(transient.flat_map(|item| item.steps()));
    Ok(order)
}

/// A time range throughout which the stack is non-empty, given as indices into
/// `NestingSolver::bounds`.
#[derive(Clone, Copy)]
struct Segment {
    from: usize,
    to: usize,
}

enum NestingTask {
    Open(Segment),
    Close(u32),
}

struct NestingSolver<'h> {
    /// The held values, sorted by the end of their put.
    held: &'h [ItemLifetime],
    /// The sorted times at which some value starts or stops being held.
    bounds: Vec<u64>,
    /// The number of values held between each pair of adjacent bounds.
    depths: CountTree,
    /// The earliest put time of each value. A value is removed once it is known that it can be
    /// pushed first in its segment.
    put_starts: MinTree,
    /// The latest take time of each value, stored as `u64::MAX - time`. A value is removed once it
    /// is known that it can be popped last in its segment.
    take_ends: MinTree,
    /// The number of conditions that each value meets (can be pushed first, can be popped last), or
    /// 3 once the value is scheduled.
    progress: Vec<u8>,
    /// Values that can be the outermost value of their segment.
    ready: BTreeSet<u32>,
}

impl<'h> NestingSolver<'h> {
    fn new(held: &'h [ItemLifetime]) -> Self {
        let mut bounds: Vec<u64> =
            held.iter().flat_map(|item| [item.put_to, item.take_from]).collect();
        bounds.sort_unstable();
        bounds.dedup();
        NestingSolver {
            held,
            depths: CountTree::new(&count_held_values(held, &bounds)),
            bounds,
            put_starts: MinTree::new(held.iter().map(|item| item.put_from)),
            take_ends: MinTree::new(held.iter().map(|item| u64::MAX - item.take_to)),
            progress: vec![0; held.len()],
            ready: BTreeSet::new(),
        }
    }

    fn bound_index(&self, at: u64) -> usize {
        self.bounds.partition_point(|&bound| bound < at)
    }

    /// Returns all steps, including empty takes, in order, each with the earliest time at which it
    /// can take effect.
    fn schedule_all(
        mut self,
        matched: &MatchedOps,
    ) -> Result<Vec<ScheduledStep>, ContainerConflict> {
        let mut schedule = Vec::with_capacity(2 * self.held.len());
        let mut empty_takes = matched.empty_takes.iter().peekable();
        let whole = Segment { from: 0, to: self.bounds.len().saturating_sub(1) };
        for segment in self.split_segment(whole, whole) {
            let begins = self.bounds[segment.from];
            while let Some(empty_take) = empty_takes.next_if(|empty_take| empty_take.at < begins) {
                schedule.push((empty_take.at, empty_take.step));
            }
            self.schedule_segment(segment, &mut schedule)?;
        }
        schedule.extend(empty_takes.map(|empty_take| (empty_take.at, empty_take.step)));
        Ok(schedule)
    }

    fn schedule_segment(
        &mut self,
        segment: Segment,
        schedule: &mut Vec<ScheduledStep>,
    ) -> Result<(), ContainerConflict> {
        let mut tasks = vec![NestingTask::Open(segment)];
        while let Some(task) = tasks.pop() {
            let segment = match task {
                NestingTask::Open(segment) => segment,
                NestingTask::Close(id) => {
                    let item = &self.held[id as usize];
                    if item.take != NEVER {
                        schedule.push((item.take_from, item.take));
                    }
                    continue;
                }
            };
            let id = self.find_outermost(segment)?;
            let item = &self.held[id as usize];
            schedule.push((item.put_from, item.put));
            tasks.push(NestingTask::Close(id));
            let removed = Segment {
                from: self.bound_index(item.put_to),
                to: self.bound_index(item.take_from),
            };
            self.depths.decrement_range(removed.from, removed.to);
            let subsegments = self.split_segment(segment, removed);
            tasks.extend(subsegments.into_iter().rev().map(NestingTask::Open));
        }
        Ok(())
    }

    /// Finds a value that can be pushed before and popped after all other values in `segment`.
    fn find_outermost(&mut self, segment: Segment) -> Result<u32, ContainerConflict> {
        let (from, to) = (self.bounds[segment.from], self.bounds[segment.to]);
        let first = self.held.partition_point(|item| item.put_to < from);
        let last = self.held.partition_point(|item| item.put_to < to);
        for (tree, bound) in [(&mut self.put_starts, from), (&mut self.take_ends, u64::MAX - to)] {
            while let Some(id) = tree.remove_below(first, last, bound) {
                self.progress[id as usize] += 1;
                if self.progress[id as usize] == 2 {
                    self.ready.insert(id);
                }
            }
        }
        match self.ready.range(first as u32..last as u32).next().copied() {
            Some(id) => {
                self.ready.remove(&id);
                self.progress[id as usize] = 3;
                Ok(id)
            }
            None => Err(self.nesting_conflict(first, last, to)),
        }
    }

    /// Builds the conflict for a segment that has no outermost value. The conflict is a chain of
    /// values whose held intervals cover the segment without a gap.
    fn nesting_conflict(&self, first: usize, last: usize, to: u64) -> ContainerConflict {
        let inner: Vec<ItemLifetime> =
            (first..last).filter(|&id| self.progress[id] < 3).map(|id| self.held[id]).collect();
        let mut chain = vec![inner[0]];
        chain.extend(find_covering_items(&inner, inner[0].take_from, to - 1));
        let steps: Vec<u32> = chain.iter().flat_map(ItemLifetime::steps).collect();
        new_conflict(ConflictKind::WrongOrder, steps)
    }

    /// Splits `segment` at the gaps that appear when the value held during `removed` is taken out.
    fn split_segment(&mut self, segment: Segment, removed: Segment) -> Vec<Segment> {
        let mut subsegments = Vec::new();
        let mut from = segment.from;
        while let Some(gap) = self.depths.remove_first_zero(removed.from, removed.to) {
            if gap > from {
                subsegments.push(Segment { from, to: gap });
            }
            from = gap + 1;
        }
        if from < segment.to {
            subsegments.push(Segment { from, to: segment.to });
        }
        subsegments
    }
}

/// Returns the number of values held between each pair of adjacent bounds.
fn count_held_values(held: &[ItemLifetime], bounds: &[u64]) -> Vec<u32> {
    let bound = |at: u64| bounds.partition_point(|&bound| bound < at);
    let mut changes = vec![0_i64; bounds.len()];
    for item in held {
        changes[bound(item.put_to)] += 1;
        changes[bound(item.take_from)] -= 1;
    }
    let running = changes.iter().scan(0, |sum, change| {
        *sum += change;
        Some(*sum as u32)
    });
    running.take(bounds.len().saturating_sub(1)).collect()
}
