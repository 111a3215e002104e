//! The queue of what is scheduled: a sorted list of what is near, a bucket wheel behind it when
//! the queue is crowded, and a heap for what fits into neither.
//!
//! The invariant: entries leave in exact order of (instant, sequence number). All of the list is
//! due before all of the wheel, so what leaves next is the first of the list or of the heap.

mod wheel;

use super::What;
use crate::ids::Time;
use crate::reused::{Reused, reusable};
use std::cmp::{Ordering, Reverse};
use std::collections::BinaryHeap;
use wheel::Wheel;

/// Something scheduled at `at`, after everything scheduled before it for that instant.
#[derive(Clone, Copy, Debug)]
pub(super) struct Entry {
    pub(super) at: Time,
    pub(super) sequence: u64,
    pub(super) what: What,
}

reusable!(Entry);

impl Entry {
    /// What entries are ordered by: one number is compared without a branch.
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

/// An entry joins the list only if fewer than this many leave before it: it moves them all.
const DEPTH: usize = 24;
/// The queue is faster without a wheel up to this many entries.
const CROWD: usize = 32;
/// The wheel is looked at anew after this many entries that did not join the list.
const LOOK: u32 = 1024;
/// The fewest and the most buckets of a wheel.
const BUCKETS: std::ops::RangeInclusive<usize> = 16..=256;

/// The entries that are near, in order, the next one last.
#[derive(Debug, Default)]
struct Near(Reused<Entry>);

impl Near {
    /// Takes an entry, unless too many leave before it.
    #[inline(always)]
    fn insert(&mut self, entry: Entry) -> bool {
        let before = |other: &Entry| other.key() < entry.key();
        let mut place = self.0.len();
        if !self.0.last().is_some_and(before) {
            self.0.push(entry);
            return true;
        }
        if place >= DEPTH && before(&self.0[place - DEPTH]) {
            return false;
        }
        self.0.push(entry);
        let list = self.0.as_mut_slice();
        while place > 0 && before(&list[place - 1]) {
            list[place] = list[place - 1];
            place -= 1;
        }
        list[place] = entry;
        true
    }
}

/// The queue.
#[derive(Debug)]
pub(super) struct Queue {
    near: Near,
    wheel: Wheel,
    heap: BinaryHeap<Reverse<Entry>>,
    /// Since the wheel was last looked at: entries that did not join the list, and the sum of how
    /// far ahead they were.
    pushes: u32,
    ahead: u64,
    /// How often the wheel was looked at since it was built.
    looks: u32,
}

impl Queue {
    pub(super) fn new() -> Queue {
        let (near, wheel, heap) = (Near::default(), Wheel::off(), BinaryHeap::new());
        Queue { near, wheel, heap, pushes: 0, ahead: 0, looks: 0 }
    }

    fn len(&self) -> usize {
        self.near.0.len() + self.wheel.len() + self.heap.len()
    }

    /// Schedules something; `now` is the instant of what left last.
    #[inline(always)]
    pub(super) fn push(&mut self, now: Time, at: Time, sequence: u64, what: What) {
        if at < self.wheel.start() && self.near.insert(Entry { at, sequence, what }) {
            return;
        }
        if !self.wheel.push(Entry { at, sequence, what }) {
            self.push_far(now, Entry { at, sequence, what });
        }
        self.pushes += 1;
        self.ahead = self.ahead.saturating_add(at.as_nanos() - now.as_nanos());
        if self.pushes >= LOOK {
            self.look(now);
        }
    }

    #[inline(never)]
    fn push_far(&mut self, now: Time, entry: Entry) {
        self.heap.push(Reverse(entry));
        self.wheel.follow(now);
    }

    /// The entry that [`Queue::next_at`] or [`Queue::bring_forward`] has found. It is read where it
    /// lies: a copy of what was just written in parts would wait for memory.
    #[inline(always)]
    pub(super) fn first(&self) -> &Entry {
        self.near.0.last().expect("an entry was found")
    }

    /// Lets the first entry leave.
    #[inline(always)]
    pub(super) fn pop(&mut self) {
        self.near.0.pop();
    }

    /// The instant of what is next, which is the first of the list from here on.
    #[inline(always)]
    pub(super) fn next_at(&mut self) -> Option<Time> {
        match self.near.0.last() {
            Some(near) if self.heap.peek().is_none_or(|far| near.key() <= far.0.key()) => {
                Some(near.at)
            }
            Some(_) | None => self.fetch(),
        }
    }

    /// Brings what is next into the list, from the wheel or the heap. Returns its instant.
    #[inline(never)]
    fn fetch(&mut self) -> Option<Time> {
        let Queue { near, wheel, heap, .. } = self;
        // A wheel that turned early would leave all that is scheduled until then to the heap.
        let early = heap.peek().is_some_and(|far| far.0.at < wheel.start());
        if near.0.is_empty() && wheel.len() > 0 && !early {
            wheel.turn(&mut near.0);
        }
        if let Some(&Reverse(far)) = heap.peek()
            && near.0.last().is_none_or(|near| far < *near)
        {
            heap.pop();
            near.0.push(far);
            wheel.follow(far.at);
        }
        near.0.last().map(|entry| entry.at)
    }

    /// What will leave soon, if nothing is scheduled before it: good for asking for memory ahead,
    /// and for nothing else.
    #[inline]
    pub(super) fn soon(&self) -> Option<What> {
        self.near.0.get(self.near.0.len().wrapping_sub(3)).map(|entry| entry.what)
    }

    /// Every entry, in order.
    pub(super) fn entries(&self) -> Vec<Entry> {
        let mut entries = self.near.0.to_vec();
        entries.extend(self.wheel.entries().chain(self.heap.iter().map(|far| far.0)));
        entries.sort();
        entries
    }

    /// Makes the entry with this sequence number the first, which has to leave before anything is
    /// scheduled. Returns its instant. Costs the whole queue.
    pub(super) fn bring_forward(&mut self, sequence: u64) -> Option<Time> {
        let mut entries = self.entries();
        let entry = entries.remove(entries.iter().position(|entry| entry.sequence == sequence)?);
        *self = Queue::new();
        self.near.0.extend(entries.into_iter().rev().chain([entry]));
        Some(entry.at)
    }

    /// Switches the wheel on or off, and builds it anew when its size no longer fits what is
    /// scheduled: a bucket for 64 entries, and a horizon of four times the mean distance.
    #[cold]
    fn look(&mut self, now: Time) {
        let ahead = self.ahead / u64::from(self.pushes);
        (self.pushes, self.ahead) = (0, 0);
        self.looks = self.looks.saturating_add(1);
        let (len, (buckets_now, shift_now)) = (self.len(), self.wheel.size());
        if len <= CROWD {
            return self.change_wheel(Wheel::off());
        }
        let buckets = (len / 64).next_power_of_two().clamp(*BUCKETS.start(), *BUCKETS.end());
        let width = (ahead.saturating_mul(4) / buckets as u64).max(1);
        let shift = width.ilog2().min(48);
        let fits = shift_now.abs_diff(shift) <= 1
            && buckets <= buckets_now * 2
            && buckets * 8 >= buckets_now;
        let rested = self.looks as usize * LOOK as usize >= len;
        if buckets_now == 0 || (!fits && rested) {
            self.change_wheel(Wheel::new(now, buckets, shift));
        }
    }

    fn change_wheel(&mut self, wheel: Wheel) {
        let old = std::mem::replace(&mut self.wheel, wheel);
        self.looks = 0;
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

    /// A queue beside what it has to behave like.
    struct Both {
        queue: Queue,
        reference: BTreeSet<(Time, u64)>,
        now: Time,
        sequence: u64,
    }

    impl Both {
        fn new(now: Time) -> Both {
            Both { queue: Queue::new(), reference: BTreeSet::new(), now, sequence: 0 }
        }

        fn push(&mut self, after: u64) {
            let at = Time::from_nanos(self.now.as_nanos().saturating_add(after));
            self.queue.push(self.now, at, self.sequence, What::Role { rule: self.sequence as u32 });
            self.reference.insert((at, self.sequence));
            self.sequence += 1;
        }

        /// Looks at what is next, and leaves it there.
        fn peek(&mut self) {
            let next = self.reference.first().map(|(at, _)| *at);
            assert_eq!(self.queue.next_at(), next);
        }

        fn pop(&mut self) {
            self.peek();
            let Some((at, sequence)) = self.reference.pop_first() else { return };
            let first = *self.queue.first();
            assert_eq!(
                (first.sequence, first.what),
                (sequence, What::Role { rule: sequence as u32 })
            );
            self.queue.pop();
            self.now = at;
        }
    }

    proptest! {
        #![proptest_config(crate::proptest_config(64))]
        /// Law 5 at its root: entries leave by instant, and at one instant as they were scheduled.
        /// In each phase they lie ahead by another spread, and the queue grows or runs empty.
        #[test]
        fn entries_leave_in_order_of_instant_and_sequence(
            phases in proptest::collection::vec((0u64..40, 2u64..9), 1..20),
            begin in prop_oneof![3 => Just(0), 1 => Just(u64::MAX - (1 << 30))],
            mut word in any::<u64>(),
        ) {
            let mut both = Both::new(Time::from_nanos(begin));
            for (spread, pushes) in phases {
                for _ in 0..3000 {
                    word = word.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(99);
                    match (word >> 50) % 12 {
                        11 => both.peek(),
                        step if step < pushes => both.push((word >> 8) % (1 << spread)),
                        _ => both.pop(),
                    }
                }
                let entries = both.queue.entries().into_iter().map(|it| (it.at, it.sequence));
                prop_assert!(entries.eq(both.reference.iter().copied()));
                prop_assert_eq!(both.queue.len(), both.reference.len());
            }
            (0..=both.reference.len()).for_each(|_| both.pop());
        }
    }

    #[test]
    fn the_list_stays_short_whatever_is_scheduled_for_one_instant() {
        let mut both = Both::new(Time::ZERO);
        (0..10_000).for_each(|_| both.push(0));
        assert!(both.queue.near.0.len() <= DEPTH, "the others belong into the heap");
    }
}
