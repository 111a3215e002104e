//! Checks linearizability of stacks, in which the lifetimes of any two values must be nested or
//! disjoint.
//!
//! A value whose put and take overlap can be pushed and popped at the same time, which affects no
//! other value. The remaining values form segments in which the stack is never empty. Each segment
//! needs an outermost value that is pushed before and popped after all the others. Any candidate
//! for that role works, so no backtracking is needed.

use super::alike::items;
use super::ops::Ops;
use super::tree::{Layers, Least};
use super::{Found, Item, Ledger, Pattern, ShelfClash, clash, cover};
use crate::fixed::sort_by_number;
use crate::linear::part::NEVER;
use std::collections::BTreeSet;

/// A `(time, step)` pair with the earliest time at which the step can take effect.
type Placed = (u64, u32);

/// Returns a linearization or a conflict, or `None` if the result is inconclusive.
pub(super) fn order(ops: &Ops<'_, '_>) -> Option<Found> {
    let ledger = Ledger::new(ops, |puts, takes| items(puts, takes, None).map(|_| None))?;
    Some(ledger.and_then(|mut ledger| {
        ledger.place_misses()?;
        row(&ledger)
    }))
}

fn row(ledger: &Ledger) -> Found {
    let (mut held, mut brief): (Vec<Item>, Vec<Item>) =
        ledger.items.iter().partition(|item| item.is_held());
    sort_by_number(&mut held, &|item| item.put_to);
    let mut nested = Nesting::new(&held).unfold(ledger)?;
    let mut now = 0;
    for (at, _) in &mut nested {
        now = now.max(*at);
        *at = now;
    }
    sort_by_number(&mut brief, &|item| item.take_from);
    let mut order = Vec::with_capacity(nested.len() + 2 * brief.len());
    let mut brief = brief.into_iter().peekable();
    for (at, step) in nested {
        while let Some(item) = brief.next_if(|item| item.take_from < at) {
            order.extend(item.steps());
        }
        order.push(step);
    }
    order.extend(brief.flat_map(|item| item.steps()));
    Ok(order)
}

/// A time range throughout which the stack is non-empty, given as indices into
/// `NestingSolver::bounds`.
#[derive(Clone, Copy)]
struct Stretch {
    from: usize,
    to: usize,
}

enum Task {
    Open(Stretch),
    Close(u32),
}

struct Nesting<'h> {
    /// The held values, sorted by the end of their put.
    held: &'h [Item],
    /// The sorted times at which some value starts or stops being held.
    bounds: Vec<u64>,
    /// The number of values held between each pair of adjacent bounds.
    layers: Layers,
    /// The earliest put time of each value. A value is removed once it is known that it can be
    /// pushed first in its segment.
    early: Least,
    /// The latest take time of each value, stored as `u64::MAX - time`. A value is removed once it
    /// is known that it can be popped last in its segment.
    late: Least,
    /// The number of conditions that each value meets (can be pushed first, can be popped last), or
    /// 3 once the value is scheduled.
    marks: Vec<u8>,
    /// Values that can be the outermost value of their segment.
    ready: BTreeSet<u32>,
}

impl<'h> Nesting<'h> {
    fn new(held: &'h [Item]) -> Self {
        let mut bounds: Vec<u64> =
            held.iter().flat_map(|item| [item.put_to, item.take_from]).collect();
        bounds.sort_unstable();
        bounds.dedup();
        Nesting {
            held,
            layers: Layers::new(&counts(held, &bounds)),
            bounds,
            early: Least::new(held.iter().map(|item| item.put_from)),
            late: Least::new(held.iter().map(|item| u64::MAX - item.take_to)),
            marks: vec![0; held.len()],
            ready: BTreeSet::new(),
        }
    }

    fn bound(&self, at: u64) -> usize {
        self.bounds.partition_point(|&bound| bound < at)
    }

    /// Returns all steps, including empty takes, in order, each with the earliest time at which it
    /// can take effect.
    fn unfold(mut self, ledger: &Ledger) -> Result<Vec<Placed>, ShelfClash> {
        let mut placed = Vec::with_capacity(2 * self.held.len());
        let mut misses = ledger.misses.iter().peekable();
        let whole = Stretch { from: 0, to: self.bounds.len().saturating_sub(1) };
        for stretch in self.split(whole, whole) {
            let begins = self.bounds[stretch.from];
            while let Some(miss) = misses.next_if(|miss| miss.at < begins) {
                placed.push((miss.at, miss.step));
            }
            self.nest(stretch, &mut placed)?;
        }
        placed.extend(misses.map(|miss| (miss.at, miss.step)));
        Ok(placed)
    }

    fn nest(&mut self, stretch: Stretch, placed: &mut Vec<Placed>) -> Result<(), ShelfClash> {
        let mut tasks = vec![Task::Open(stretch)];
        while let Some(task) = tasks.pop() {
            let stretch = match task {
                Task::Open(stretch) => stretch,
                Task::Close(id) => {
                    let item = &self.held[id as usize];
                    if item.take != NEVER {
                        placed.push((item.take_from, item.take));
                    }
                    continue;
                }
            };
            let id = self.outermost(stretch)?;
            let item = &self.held[id as usize];
            placed.push((item.put_from, item.put));
            tasks.push(Task::Close(id));
            let own = Stretch { from: self.bound(item.put_to), to: self.bound(item.take_from) };
            self.layers.lower(own.from, own.to);
            let parts = self.split(stretch, own);
            tasks.extend(parts.into_iter().rev().map(Task::Open));
        }
        Ok(())
    }

    /// Finds a value that can be pushed before and popped after all other values in `segment`.
    fn outermost(&mut self, stretch: Stretch) -> Result<u32, ShelfClash> {
        let (from, to) = (self.bounds[stretch.from], self.bounds[stretch.to]);
        let first = self.held.partition_point(|item| item.put_to < from);
        let last = self.held.partition_point(|item| item.put_to < to);
        for (tree, bound) in [(&mut self.early, from), (&mut self.late, u64::MAX - to)] {
            while let Some(id) = tree.take_below(first, last, bound) {
                self.marks[id as usize] += 1;
                if self.marks[id as usize] == 2 {
                    self.ready.insert(id);
                }
            }
        }
        match self.ready.range(first as u32..last as u32).next().copied() {
            Some(id) => {
                self.ready.remove(&id);
                self.marks[id as usize] = 3;
                Ok(id)
            }
            None => Err(self.tangled(first, last, to)),
        }
    }

    /// Builds the conflict for a segment that has no outermost value. The conflict is a chain of
    /// values whose held intervals cover the segment without a gap.
    fn tangled(&self, first: usize, last: usize, to: u64) -> ShelfClash {
        let inner: Vec<Item> =
            (first..last).filter(|&id| self.marks[id] < 3).map(|id| self.held[id]).collect();
        let mut chain = vec![inner[0]];
        chain.extend(cover(&inner, inner[0].take_from, to - 1));
        let steps: Vec<u32> = chain.iter().flat_map(Item::steps).collect();
        clash(Pattern::Disorder, steps)
    }

    /// Splits `segment` at the gaps that appear when the value held during `removed` is taken out.
    fn split(&mut self, stretch: Stretch, own: Stretch) -> Vec<Stretch> {
        let mut parts = Vec::new();
        let mut from = stretch.from;
        while let Some(gap) = self.layers.take_empty(own.from, own.to) {
            if gap > from {
                parts.push(Stretch { from, to: gap });
            }
            from = gap + 1;
        }
        if from < stretch.to {
            parts.push(Stretch { from, to: stretch.to });
        }
        parts
    }
}

/// Returns the number of values held between each pair of adjacent bounds.
fn counts(held: &[Item], bounds: &[u64]) -> Vec<u32> {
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
