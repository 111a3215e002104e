//! Checks linearizability of priority queues, where each take returns the greatest value present.
//!
//! A value only blocks smaller values. Values are therefore scheduled in descending order, each so
//! that it is present for the shortest time, which is optimal for all smaller values. A repeated
//! value may have several such schedules, each best for different smaller values. A linearization
//! may use any of them, but a conflict may rely only on the intervals in which values are
//! definitely present.

use super::certain::certain;
use super::ops::{Lack, Op, Ops, supply};
use super::pairing::{Choices, pair};
use super::{END, Found, Item, Pattern, ShelfClash, clash, cover};
use crate::fixed::sort_by_number;
use crate::linear::part::NEVER;
use std::collections::BTreeMap;

/// The intervals in which the queue is non-empty, as a map from start to end. The endpoints are
/// excluded, because an operation at that time can be ordered before the put or after the take.
#[derive(Default)]
pub(super) struct Busy(BTreeMap<u64, u64>);

impl Busy {
    /// Returns the earliest time at or after `at` when the queue is empty.
    pub(super) fn free_from(&self, at: u64) -> u64 {
        self.0.range(..at).next_back().map_or(at, |(_, &end)| end.max(at))
    }

    /// Returns the latest time at or before `at` when the queue is empty.
    fn free_until(&self, at: u64) -> u64 {
        match self.0.range(..at).next_back() {
            Some((&begin, &end)) if end > at => begin,
            _ => at,
        }
    }

    fn add(&mut self, mut from: u64, mut to: u64) {
        while let Some((&begin, &end)) =
            self.0.range(..to).next_back().filter(|span| *span.1 > from)
        {
            self.0.remove(&begin);
            (from, to) = (from.min(begin), to.max(end));
        }
        self.0.insert(from, to);
    }

    /// Records in `choices` the takes whose whole interval is occupied.
    fn note_stuck(&self, ops: &[Op], choices: Option<&mut Choices>) {
        if let Some(choices) = choices {
            let is_stuck = |op: &&Op| self.free_from(op.from) > op.to;
            choices.stuck = ops.iter().filter(is_stuck).copied().collect();
        }
    }
}

/// The presence interval of each value, in descending value order, and the time of each empty take.
struct Placed {
    items: Vec<Item>,
    misses: Vec<u64>,
}

/// Returns a linearization or a conflict. Without `choices`, only conflicts are detected and the
/// returned order is empty.
pub(super) fn order(ops: &Ops<'_, '_>, choices: Option<&mut Choices>) -> Found {
    let is_chosen = choices.is_some();
    let placed = ops.place(choices)?;
    Ok(if is_chosen { ops.arrange(&placed) } else { Vec::new() })
}

impl Ops<'_, '_> {
    /// Schedules every value according to `choices`. Without `choices`, uses the intervals in which
    /// each value is definitely present.
    fn place(&self, mut choices: Option<&mut Choices>) -> Result<Placed, ShelfClash> {
        let mut busy = Busy::default();
        let mut items: Vec<Item> = Vec::with_capacity(self.len() / 2 + 1);
        self.each(|puts, takes| {
            let first = items.len();
            let added = match (puts, takes) {
                ([put], [] | [_]) => once(put, takes.first(), &busy).map(|item| items.extend(item)),
                _ => often(puts, takes, &busy, choices.as_deref_mut())
                    .map(|several| items.extend(several)),
            };
            if let Err(lack) = added {
                busy.note_stuck(takes, choices.as_deref_mut());
                return Err(self.lack(&items, lack));
            }
            for item in items[first..].iter().filter(|item| item.is_held()) {
                busy.add(item.put_to, item.take_from);
            }
            Ok(())
        })?;
        let misses: Vec<u64> = self.misses.iter().map(|miss| busy.free_from(miss.from)).collect();
        let late = self.misses.iter().zip(&misses).find(|(miss, at)| **at > miss.to);
        if let Some((miss, _)) = late {
            busy.note_stuck(&self.misses, choices);
            let own = vec![miss.step];
            return Err(self.blocked(&items, (miss.from, miss.to), own, Pattern::Missed));
        }
        Ok(Placed { items, misses })
    }

    /// Converts a schedule into a sequence of steps. At equal times, takes of values already
    /// present come first, greatest first. Next come simultaneous put-take pairs and empty takes,
    /// and then the remaining puts.
    fn arrange(&self, placed: &Placed) -> Vec<u32> {
        let mut order: Vec<(u64, u8, usize, u32)> = Vec::with_capacity(self.part.steps.len());
        for (place, item) in placed.items.iter().enumerate() {
            let Item { put, take, put_to, take_from, .. } = *item;
            if put_to == take_from {
                order.extend([(put_to, 1, 2 * place, put), (put_to, 1, 2 * place + 1, take)]);
            } else {
                order.push((put_to, 2, place, put));
                order.extend((take != NEVER).then_some((take_from, 0, place, take)));
            }
        }
        let misses = self.misses.iter().zip(&placed.misses);
        order.extend(misses.map(|(miss, &at)| (at, 1, usize::MAX, miss.step)));
        order.sort_unstable();
        order.into_iter().map(|place| place.3).collect()
    }

    /// Builds the conflict for takes that have no matching put: either `greater` values block them
    /// after the next put, or no put is available in time.
    fn lack(&self, greater: &[Item], lack: Lack) -> ShelfClash {
        let takes = lack.takes.iter().map(|&take| Op::new(self.part, take));
        let last = takes.max_by_key(|take| take.to).expect("a shortage has at least one take");
        match lack.next {
            Some(put) if put.from <= last.to => {
                let during = (last.from.max(put.from), last.to);
                self.blocked(greater, during, vec![put.step, last.step], Pattern::Disorder)
            }
            _ => lack.clash(),
        }
    }

    /// Builds a conflict from the `blocked` steps and the steps of the items that occupy the queue
    /// throughout `from..=to`.
    fn blocked(
        &self,
        items: &[Item],
        (from, to): (u64, u64),
        own: Vec<u32>,
        pattern: Pattern,
    ) -> ShelfClash {
        let near = |item: &&Item| item.put_to < to && from < item.take_from;
        let mut items: Vec<Item> = items.iter().filter(near).copied().collect();
        sort_by_number(&mut items, &|item| item.put_to);
        // Undo any delay that a greater value imposed on a take, since the conflict may omit that
        // value.
        let begins = |step: u32| Op::new(self.part, step).from;
        for item in items.iter_mut().filter(|item| item.take != NEVER) {
            item.take_from = begins(item.take).max(begins(item.put));
        }
        let mut steps = own;
        steps.extend(cover(&items, from, to).iter().flat_map(Item::steps));
        clash(pattern, steps)
    }
}

/// Schedules a value that was put once. Returns `None` if the put need not have taken effect.
fn once(put: &Op, take: Option<&Op>, busy: &Busy) -> Result<Option<Item>, Lack> {
    let item = stay(put, take, busy);
    match take.filter(|take| item.take_from > take.to) {
        Some(take) => Err(Lack::of(take, Some(put))),
        None => Ok(Some(item).filter(|item| item.put_to != END)),
    }
}

/// Schedules a value that was put or taken more than once.
fn often(
    puts: &[Op],
    takes: &[Op],
    busy: &Busy,
    choices: Option<&mut Choices>,
) -> Result<Vec<Item>, Lack> {
    let mut free = Vec::with_capacity(takes.len());
    for take in takes {
        let from = busy.free_from(take.from);
        if from > take.to {
            return Err(Lack::of(take, puts.first()));
        }
        let to = if take.to == END { END } else { busy.free_until(take.to) };
        free.push(Op { from, to, ..*take });
    }
    sort_by_number(&mut free, &|take| take.to);
    let used = supply(puts, &free)?;
    Ok(match choices {
        None => certain(puts, &free),
        Some(choices) => {
            let pairs = pair(used, &free, busy, choices);
            pairs.iter().map(|(put, take)| stay(put, take.as_ref(), busy)).collect()
        }
    })
}

/// Returns the interval in which a value is present if its put is as late and its take as early as
/// possible.
fn stay(put: &Op, take: Option<&Op>, busy: &Busy) -> Item {
    let taken = take.map_or(END, |take| busy.free_from(take.from.max(put.from)));
    Item {
        put: put.step,
        take: take.filter(|_| taken != END).map_or(NEVER, |take| take.step),
        put_from: put.from,
        put_to: put.to.min(taken),
        take_from: taken,
        take_to: take.map_or(END, |take| take.to),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spans_that_share_an_instant_leave_it_free() {
        let mut busy = Busy::default();
        busy.add(1, 5);
        busy.add(5, 9);
        assert_eq!([1, 3, 5, 6, 9].map(|at| busy.free_from(at)), [1, 5, 5, 9, 9]);
        assert_eq!([1, 3, 5, 6, 9].map(|at| busy.free_until(at)), [1, 1, 5, 5, 9]);
        busy.add(4, 6);
        assert_eq!([1, 3, 5, 6, 9].map(|at| busy.free_from(at)), [1, 9, 9, 9, 9]);
    }
}
