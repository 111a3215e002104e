//! Checks linearizability of priority queues, where each take returns the greatest value present.
//!
//! A value only blocks smaller values. Values are therefore scheduled in descending order, each so
//! that it is present for the shortest time, which is optimal for all smaller values. A repeated
//! value may have several such schedules, each best for different smaller values. A linearization
//! may use any of them, but a conflict may rely only on the intervals in which values are
//! definitely present.

use super::ops::{OpsByValue, PutShortage, TimedOp, select_required_puts};
use super::pairing::{PairingChoices, match_puts_with_takes};
use super::presence::definite_presence_intervals;
use super::{
    ConflictKind, ContainerConflict, ContainerResult, END_OF_TIME, ItemLifetime,
    find_covering_items, new_conflict,
};
use crate::checkers::linear::partition::NEVER;
use crate::hashing::sort_by_u64_key;
use std::collections::BTreeMap;

/// The intervals in which the queue is non-empty, as a map from start to end. The endpoints are
/// excluded, because an operation at that time can be ordered before the put or after the take.
#[derive(Default)]
pub(super) struct OccupiedIntervals(BTreeMap<u64, u64>);

impl OccupiedIntervals {
    /// Returns the earliest time at or after `at` when the queue is empty.
    pub(super) fn next_free_time(&self, at: u64) -> u64 {
        self.0.range(..at).next_back().map_or(at, |(_, &end)| end.max(at))
    }

    /// Returns the latest time at or before `at` when the queue is empty.
    fn previous_free_time(&self, at: u64) -> u64 {
        match self.0.range(..at).next_back() {
            Some((&begin, &end)) if end > at => begin,
            _ => at,
        }
    }

    fn insert_interval(&mut self, mut from: u64, mut to: u64) {
        while let Some((&begin, &end)) =
            self.0.range(..to).next_back().filter(|span| *span.1 > from)
        {
            self.0.remove(&begin);
            (from, to) = (from.min(begin), to.max(end));
        }
        self.0.insert(from, to);
    }

    /// Records in `choices` the takes whose whole interval is occupied.
    fn record_blocked_takes(&self, ops: &[TimedOp], choices: Option<&mut PairingChoices>) {
        if let Some(choices) = choices {
            let is_blocked = |op: &&TimedOp| self.next_free_time(op.from) > op.to;
            choices.blocked = ops.iter().filter(is_blocked).copied().collect();
        }
    }
}

/// The presence interval of each value, in descending value order, and the time of each empty take.
struct Schedule {
    items: Vec<ItemLifetime>,
    empty_takes: Vec<u64>,
}

/// Returns a linearization or a conflict. Without `choices`, only conflicts are detected and the
/// returned order is empty.
pub(super) fn linearize(
    ops: &OpsByValue<'_, '_>,
    choices: Option<&mut PairingChoices>,
) -> ContainerResult {
    let has_choices = choices.is_some();
    let schedule = ops.schedule_values(choices)?;
    Ok(if has_choices { ops.order_steps(&schedule) } else { Vec::new() })
}

impl OpsByValue<'_, '_> {
    /// Schedules every value according to `choices`. Without `choices`, uses the intervals in which
    /// each value is definitely present.
    fn schedule_values(
        &self,
        mut choices: Option<&mut PairingChoices>,
    ) -> Result<Schedule, ContainerConflict> {
        let mut occupied = OccupiedIntervals::default();
        let mut items: Vec<ItemLifetime> = Vec::with_capacity(self.len() / 2 + 1);
        self.try_for_each_value(|puts, takes| {
            let first = items.len();
            let added = match (puts, takes) {
                ([put], [] | [_]) => schedule_unique_value(put, takes.first(), &occupied)
                    .map(|item| items.extend(item)),
                _ => schedule_repeated_value(puts, takes, &occupied, choices.as_deref_mut())
                    .map(|several| items.extend(several)),
            };
            if let Err(shortage) = added {
                occupied.record_blocked_takes(takes, choices.as_deref_mut());
                return Err(self.shortage_conflict(&items, shortage));
            }
            for item in items[first..].iter().filter(|item| item.is_held()) {
                occupied.insert_interval(item.put_to, item.take_from);
            }
            Ok(())
        })?;
        let empty_takes: Vec<u64> = self
            .empty_takes
            .iter()
            .map(|empty_take| occupied.next_free_time(empty_take.from))
            .collect();
        let late =
            self.empty_takes.iter().zip(&empty_takes).find(|(empty_take, at)| **at > empty_take.to);
        if let Some((empty_take, _)) = late {
            occupied.record_blocked_takes(&self.empty_takes, choices);
            let blocked = vec![empty_take.step];
            return Err(self.blocking_conflict(
                &items,
                (empty_take.from, empty_take.to),
                blocked,
                ConflictKind::MissedValue,
            ));
        }
        Ok(Schedule { items, empty_takes })
    }

    /// Converts a schedule into a sequence of steps. At equal times, takes of values already
    /// present come first, greatest first. Next come simultaneous put-take pairs and empty takes,
    /// and then the remaining puts.
    fn order_steps(&self, schedule: &Schedule) -> Vec<u32> {
        let mut order: Vec<(u64, u8, usize, u32)> = Vec::with_capacity(self.partition.steps.len());
        for (index, item) in schedule.items.iter().enumerate() {
            let ItemLifetime { put, take, put_to, take_from, .. } = *item;
            if put_to == take_from {
                order.extend([(put_to, 1, 2 * index, put), (put_to, 1, 2 * index + 1, take)]);
            } else {
                order.push((put_to, 2, index, put));
                order.extend((take != NEVER).then_some((take_from, 0, index, take)));
            }
        }
        let empty_takes = self.empty_takes.iter().zip(&schedule.empty_takes);
        order.extend(empty_takes.map(|(empty_take, &at)| (at, 1, usize::MAX, empty_take.step)));
        order.sort_unstable();
        order.into_iter().map(|entry| entry.3).collect()
    }

    /// Builds the conflict for takes that have no matching put: either `greater` values block them
    /// after the next put, or no put is available in time.
    fn shortage_conflict(
        &self,
        greater: &[ItemLifetime],
        shortage: PutShortage,
    ) -> ContainerConflict {
        let takes = shortage.takes.iter().map(|&take| TimedOp::new(self.partition, take));
        let last = takes.max_by_key(|take| take.to).expect("a shortage has at least one take");
        match shortage.next_put {
            Some(put) if put.from <= last.to => {
                let during = (last.from.max(put.from), last.to);
                self.blocking_conflict(
                    greater,
                    during,
                    vec![put.step, last.step],
                    ConflictKind::WrongOrder,
                )
            }
            _ => shortage.into_conflict(),
        }
    }

    /// Builds a conflict from the `blocked` steps and the steps of the items that occupy the queue
    /// throughout `from..=to`.
    fn blocking_conflict(
        &self,
        items: &[ItemLifetime],
        (from, to): (u64, u64),
        blocked: Vec<u32>,
        kind: ConflictKind,
    ) -> ContainerConflict {
        let overlaps = |item: &&ItemLifetime| item.put_to < to && from < item.take_from;
        let mut items: Vec<ItemLifetime> = items.iter().filter(overlaps).copied().collect();
        sort_by_u64_key(&mut items, &|item| item.put_to);
        // Undo any delay that a greater value imposed on a take, since the conflict may omit that
        // value.
        let begins = |step: u32| TimedOp::new(self.partition, step).from;
        for item in items.iter_mut().filter(|item| item.take != NEVER) {
            item.take_from = begins(item.take).max(begins(item.put));
        }
        let mut steps = blocked;
        steps.extend(find_covering_items(&items, from, to).iter().flat_map(ItemLifetime::steps));
        new_conflict(kind, steps)
    }
}

/// Schedules a value that was put once. Returns `None` if the put need not have taken effect.
fn schedule_unique_value(
    put: &TimedOp,
    take: Option<&TimedOp>,
    occupied: &OccupiedIntervals,
) -> Result<Option<ItemLifetime>, PutShortage> {
    let item = shortest_presence(put, take, occupied);
    match take.filter(|take| item.take_from > take.to) {
        Some(take) => Err(PutShortage::for_single_take(take, Some(put))),
        None => Ok(Some(item).filter(|item| item.put_to != END_OF_TIME)),
    }
}

/// Schedules a value that was put or taken more than once.
fn schedule_repeated_value(
    puts: &[TimedOp],
    takes: &[TimedOp],
    occupied: &OccupiedIntervals,
    choices: Option<&mut PairingChoices>,
) -> Result<Vec<ItemLifetime>, PutShortage> {
    let mut free = Vec::with_capacity(takes.len());
    for take in takes {
        let from = occupied.next_free_time(take.from);
        if from > take.to {
            return Err(PutShortage::for_single_take(take, puts.first()));
        }
        let to =
            if take.to == END_OF_TIME { END_OF_TIME } else { occupied.previous_free_time(take.to) };
        free.push(TimedOp { from, to, ..*take });
    }
    sort_by_u64_key(&mut free, &|take| take.to);
    let used = select_required_puts(puts, &free)?;
    Ok(match choices {
        None => definite_presence_intervals(puts, &free),
        Some(choices) => {
            let pairs = match_puts_with_takes(used, &free, occupied, choices);
            pairs
                .iter()
                .map(|(put, take)| shortest_presence(put, take.as_ref(), occupied))
                .collect()
        }
    })
}

/// Returns the interval in which a value is present if its put is as late and its take as early as
/// possible.
fn shortest_presence(
    put: &TimedOp,
    take: Option<&TimedOp>,
    occupied: &OccupiedIntervals,
) -> ItemLifetime {
    let taken = take.map_or(END_OF_TIME, |take| occupied.next_free_time(take.from.max(put.from)));
    ItemLifetime {
        put: put.step,
        take: take.filter(|_| taken != END_OF_TIME).map_or(NEVER, |take| take.step),
        put_from: put.from,
        put_to: put.to.min(taken),
        take_from: taken,
        take_to: take.map_or(END_OF_TIME, |take| take.to),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shared_endpoint_of_adjacent_intervals_stays_free() {
        let mut occupied = OccupiedIntervals::default();
        occupied.insert_interval(1, 5);
        occupied.insert_interval(5, 9);
        assert_eq!([1, 3, 5, 6, 9].map(|at| occupied.next_free_time(at)), [1, 5, 5, 9, 9]);
        assert_eq!([1, 3, 5, 6, 9].map(|at| occupied.previous_free_time(at)), [1, 1, 5, 5, 9]);
        occupied.insert_interval(4, 6);
        assert_eq!([1, 3, 5, 6, 9].map(|at| occupied.next_free_time(at)), [1, 9, 9, 9, 9]);
    }
}
