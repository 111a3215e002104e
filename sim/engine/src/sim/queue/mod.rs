//! The event queue: a sorted list for imminent entries, a timing wheel for later entries when the
//! queue is large, and a heap for entries that fit in neither.
//!
//! Invariant: entries are popped in strict (time, sequence number) order. Every entry in the list
//! is due before every entry in the wheel, so the next entry is at the head of either the list or
//! the heap.

mod wheel;

use super::Scheduled;
use crate::base::ids::Time;
use crate::base::reused::{PooledVec, reusable};
use std::cmp::{Ordering, Reverse};
use std::collections::BinaryHeap;
use wheel::Wheel;

/// An action scheduled for time `at`. Entries with the same time are ordered by sequence number.
#[derive(Clone, Copy, Debug)]
pub(super) struct Entry {
    pub(super) at: Time,
    pub(super) sequence: u64,
    pub(super) action: Scheduled,
}

reusable!(Entry);

impl Entry {
    /// Returns the sort key, packed into one integer so that comparison is branch-free.
    #[inline]
    fn key(&self) -> u128 {
        u128::from(self.at.as_nanos()) << 64 | u128::from(self.sequence)
    }
}

impl Ord for Entry {
    #[inline]
    fn cmp(&self, other: &Entry) -> Ordering {
        self.key().cmp(&other.key())
    }
}

impl PartialOrd for Entry {
    #[inline]
    fn partial_cmp(&self, other: &Entry) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Entry {
    fn eq(&self, other: &Entry) -> bool {
        self.key() == other.key()
    }
}

impl Eq for Entry {}

/// An entry is inserted into the sorted list only if fewer than this many entries are due before
/// it, because insertion shifts them all.
const MAX_INSERT_DEPTH: usize = 24;
/// Up to this queue length, the queue is faster without a timing wheel.
const WHEEL_THRESHOLD: usize = 32;
/// Number of pushes to the wheel or heap after which the wheel's size is re-evaluated.
const TUNE_INTERVAL: u32 = 1024;
/// The allowed range for the wheel's bucket count.
const BUCKETS: std::ops::RangeInclusive<usize> = 16..=256;

/// The imminent entries, sorted in descending order so that the next entry is last.
#[derive(Debug, Default)]
struct NearList(PooledVec<Entry>);

impl NearList {
    /// Inserts an entry, or returns false if too many entries are due before it.
    #[inline(always)]
    fn insert(&mut self, entry: Entry) -> bool {
        let before = |other: &Entry| other.key() < entry.key();
        let mut index = self.0.len();
        if !self.0.last().is_some_and(before) {
            self.0.push(entry);
            return true;
        }
        if index >= MAX_INSERT_DEPTH && before(&self.0[index - MAX_INSERT_DEPTH]) {
            return false;
        }
        self.0.push(entry);
        let list = self.0.as_mut_slice();
        while index > 0 && before(&list[index - 1]) {
            list[index] = list[index - 1];
            index -= 1;
        }
        list[index] = entry;
        true
    }
}

/// A priority queue of scheduled entries, ordered by time and then by sequence number.
#[derive(Debug)]
pub(super) struct Queue {
    near: NearList,
    wheel: Wheel,
    heap: BinaryHeap<Reverse<Entry>>,
    /// Number of pushes to the wheel or heap since the wheel was last tuned. The next field is the
    /// sum of their delays, in nanoseconds.
    pushes: u32,
    total_delay: u64,
    /// Number of tuning passes since the wheel was built.
    tunings: u32,
}

impl Queue {
    pub(super) fn new() -> Queue {
        let (near, wheel, heap) = (NearList::default(), Wheel::disabled(), BinaryHeap::new());
        Queue { near, wheel, heap, pushes: 0, total_delay: 0, tunings: 0 }
    }

    fn len(&self) -> usize {
        self.near.0.len() + self.wheel.len() + self.heap.len()
    }

    /// Schedules an action. `now` is the time of the last entry that was popped.
    #[inline(always)]
    pub(super) fn push(&mut self, now: Time, at: Time, sequence: u64, action: Scheduled) {
        if at < self.wheel.start() && self.near.insert(Entry { at, sequence, action }) {
            return;
        }
        if !self.wheel.push(Entry { at, sequence, action }) {
            self.push_to_heap(now, Entry { at, sequence, action });
        }
        self.pushes += 1;
        self.total_delay = self.total_delay.saturating_add(at.as_nanos() - now.as_nanos());
        if self.pushes >= TUNE_INTERVAL {
            self.tune_wheel(now);
        }
    }

    #[inline(never)]
    fn push_to_heap(&mut self, now: Time, entry: Entry) {
        self.heap.push(Reverse(entry));
        self.wheel.advance_if_empty(now);
    }

    /// Returns the entry selected by [`Queue::next_at`] or [`Queue::move_to_front`]. It is returned
    /// by reference, because copying an entry that was just written field by field would stall on
    /// memory.
    #[inline(always)]
    pub(super) fn first(&self) -> &Entry {
        self.near.0.last().expect("the next entry has been selected")
    }

    /// Removes the first entry.
    #[inline(always)]
    pub(super) fn pop(&mut self) {
        self.near.0.pop();
    }

    /// Returns the time of the next entry, and ensures that this entry is at the head of the list.
    #[inline(always)]
    pub(super) fn next_at(&mut self) -> Option<Time> {
        match self.near.0.last() {
            Some(near) if self.heap.peek().is_none_or(|far| near.key() <= far.0.key()) => {
                Some(near.at)
            }
            Some(_) | None => self.refill_near_list(),
        }
    }

    /// Moves the next entry from the wheel or the heap into the list, and returns its time.
    #[inline(never)]
    fn refill_near_list(&mut self) -> Option<Time> {
        let Queue { near, wheel, heap, .. } = self;
        // Avoid advancing the wheel too early. Any entry that is then scheduled before the wheel's
        // new start time would have to go into the heap.
        let early = heap.peek().is_some_and(|far| far.0.at < wheel.start());
        if near.0.is_empty() && wheel.len() > 0 && !early {
            wheel.drain_next_bucket(&mut near.0);
        }
        if let Some(&Reverse(far)) = heap.peek()
            && near.0.last().is_none_or(|near| far < *near)
        {
            heap.pop();
            near.0.push(far);
            wheel.advance_if_empty(far.at);
        }
        debug_assert!(
            wheel.len() == 0 || near.0.first().is_none_or(|latest| latest.at < wheel.start()),
            "an entry in the list is not due before the wheel starts"
        );
        near.0.last().map(|entry| entry.at)
    }

    /// Returns an action that is likely to be popped soon. The result is only a hint for
    /// prefetching.
    #[inline]
    pub(super) fn prefetch_hint(&self) -> Option<Scheduled> {
        self.near.0.get(self.near.0.len().wrapping_sub(3)).map(|entry| entry.action)
    }

    /// Returns all entries in execution order.
    pub(super) fn entries(&self) -> Vec<Entry> {
        let mut entries = self.near.0.to_vec();
        entries.extend(self.wheel.entries().chain(self.heap.iter().map(|far| far.0)));
        entries.sort();
        entries
    }

    /// Moves the entry with the given sequence number to the front and returns its time. The caller
    /// must pop that entry before pushing another. This rebuilds the whole queue.
    pub(super) fn move_to_front(&mut self, sequence: u64) -> Option<Time> {
        let mut entries = self.entries();
        let entry = entries.remove(entries.iter().position(|entry| entry.sequence == sequence)?);
        self.rebuild(entries);
        self.near.0.push(entry);
        Some(entry.at)
    }

    /// Replaces all entries by `entries`, which must be in execution order.
    pub(super) fn rebuild(&mut self, entries: Vec<Entry>) {
        debug_assert!(entries.is_sorted(), "the entries are not in execution order");
        *self = Queue::new();
        self.near.0.extend(entries.into_iter().rev());
    }

    /// Enables or disables the wheel, and rebuilds it if its size no longer suits the load. The
    /// target is one bucket per 64 entries and a horizon of four times the mean delay.
    #[cold]
    fn tune_wheel(&mut self, now: Time) {
        let mean_delay = self.total_delay / u64::from(self.pushes);
        (self.pushes, self.total_delay) = (0, 0);
        self.tunings = self.tunings.saturating_add(1);
        let (len, (buckets_now, shift_now)) = (self.len(), self.wheel.size());
        if len <= WHEEL_THRESHOLD {
            return self.replace_wheel(Wheel::disabled());
        }
        let buckets = (len / 64).next_power_of_two().clamp(*BUCKETS.start(), *BUCKETS.end());
        let width = (mean_delay.saturating_mul(4) / buckets as u64).max(1);
        let shift = width.ilog2().min(48);
        let size_is_suitable = shift_now.abs_diff(shift) <= 1
            && buckets <= buckets_now * 2
            && buckets * 8 >= buckets_now;
        let rebuild_is_amortised = self.tunings as usize * TUNE_INTERVAL as usize >= len;
        if buckets_now == 0 || (!size_is_suitable && rebuild_is_amortised) {
            self.replace_wheel(Wheel::new(now, buckets, shift));
        }
    }

    fn replace_wheel(&mut self, wheel: Wheel) {
        debug_assert!(self.near.0.iter().rev().is_sorted(), "the list is not in descending order");
        debug_assert_eq!(self.wheel.entries().count(), self.wheel.len(), "the wheel miscounts");
        let old = std::mem::replace(&mut self.wheel, wheel);
        self.tunings = 0;
        for entry in self.near.0.drain(..).chain(old.entries()) {
            if !self.wheel.push(entry) {
                self.heap.push(Reverse(entry));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    /// A queue paired with a reference implementation, for differential testing.
    struct CheckedQueue {
        queue: Queue,
        reference: BTreeSet<(Time, u64)>,
        now: Time,
        sequence: u64,
    }

    impl CheckedQueue {
        fn new(now: Time) -> CheckedQueue {
            CheckedQueue { queue: Queue::new(), reference: BTreeSet::new(), now, sequence: 0 }
        }

        fn push(&mut self, after: u64) {
            let at = Time::from_nanos(self.now.as_nanos().saturating_add(after));
            self.queue.push(
                self.now,
                at,
                self.sequence,
                Scheduled::RoleCheck { rule: self.sequence as u32 },
            );
            self.reference.insert((at, self.sequence));
            self.sequence += 1;
        }

        /// Asserts that the queue and the reference agree on the time of the next entry.
        fn peek(&mut self) {
            let next = self.reference.first().map(|(at, _)| *at);
            assert_eq!(self.queue.next_at(), next);
        }

        fn pop(&mut self) {
            self.peek();
            let Some((at, sequence)) = self.reference.pop_first() else { return };
            let first = *self.queue.first();
            assert_eq!(
                (first.sequence, first.action),
                (sequence, Scheduled::RoleCheck { rule: sequence as u32 })
            );
            self.queue.pop();
            self.now = at;
        }
    }

    proptest! {
        #![proptest_config(crate::proptest_config(64))]
        /// Tests law 5 of ARCHITECTURE.md: entries are popped by time, and ties in scheduling
        /// order. Each phase uses a different range of delays, and either grows or drains the
        /// queue.
        #[test]
        fn entries_pop_in_time_then_sequence_order(
            phases in proptest::collection::vec((0u64..40, 2u64..9), 1..20),
            begin in prop_oneof![3 => Just(0), 1 => Just(u64::MAX - (1 << 30))],
            mut random in any::<u64>(),
        ) {
            let mut checked = CheckedQueue::new(Time::from_nanos(begin));
            for (spread, pushes) in phases {
                for _ in 0..3000 {
                    random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(99);
                    match (random >> 50) % 12 {
                        11 => checked.peek(),
                        step if step < pushes => checked.push((random >> 8) % (1 << spread)),
                        _ => checked.pop(),
                    }
                }
                let entries = checked.queue.entries().into_iter().map(|it| (it.at, it.sequence));
                prop_assert!(entries.eq(checked.reference.iter().copied()));
                prop_assert_eq!(checked.queue.len(), checked.reference.len());
            }
            (0..=checked.reference.len()).for_each(|_| checked.pop());
        }
    }

    #[test]
    fn sorted_list_stays_short_when_many_entries_are_due_at_once() {
        let mut checked = CheckedQueue::new(Time::ZERO);
        (0..10_000).for_each(|_| checked.push(0));
        assert!(
            checked.queue.near.0.len() <= MAX_INSERT_DEPTH,
            "the remaining entries belong in the heap"
        );
    }
}
