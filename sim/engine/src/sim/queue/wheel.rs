//! A timing wheel: equal-width buckets that cover a moving time horizon. Each bucket holds its
//! entries in insertion order and is sorted only when it is drained.

use super::Entry;
use crate::base::ids::Time;
use crate::base::prefetch::prefetch;
use crate::base::reused::PooledVec;
use std::cmp::Reverse;

/// A bucket is finished with insertion sort if each of its time slices has at most this many
/// entries.
const INSERTION_SORT_MAX: u32 = 16;

/// A timing wheel of queue entries.
#[derive(Debug)]
pub(super) struct Wheel {
    /// An empty bucket is `None` and holds no allocation. The wheel therefore reuses a small number
    /// of vectors, which stay in the CPU cache.
    buckets: Vec<Option<PooledVec<Entry>>>,
    /// Each bucket is 2^shift nanoseconds wide.
    shift: u32,
    /// Start time of the first bucket.
    start: Time,
    len: usize,
    /// Scratch space for the counting sort.
    counts: Vec<u32>,
}

impl Wheel {
    /// Returns a wheel that rejects every entry.
    pub(super) fn disabled() -> Wheel {
        Wheel { buckets: Vec::new(), shift: 0, start: Time::MAX, len: 0, counts: Vec::new() }
    }

    /// Creates an empty wheel with buckets of 2^shift nanoseconds. `buckets` must be a power of
    /// two.
    pub(super) fn new(now: Time, buckets: usize, shift: u32) -> Wheel {
        debug_assert!(buckets.is_power_of_two(), "bucket indices are computed with a mask");
        let mut wheel =
            Wheel { buckets: vec![None; buckets], shift, start: now, ..Wheel::disabled() };
        wheel.advance_if_empty(now);
        wheel
    }

    #[inline]
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Returns the number of buckets and the base-2 logarithm of their width in nanoseconds.
    pub(super) fn size(&self) -> (usize, u32) {
        (self.buckets.len(), self.shift)
    }

    /// Returns a lower bound on the time of every entry in the wheel. The bound never decreases.
    #[inline]
    pub(super) fn start(&self) -> Time {
        self.start
    }

    #[inline]
    fn bucket(&mut self, at: Time) -> &mut Option<PooledVec<Entry>> {
        let index = (at.as_nanos() >> self.shift) as usize & (self.buckets.len() - 1);
        &mut self.buckets[index]
    }

    /// Moves the start of the wheel to the bucket after the one that contains `at`.
    fn start_after(&mut self, at: Time) {
        self.start = Time::from_nanos((at.as_nanos() | ((1 << self.shift) - 1)).saturating_add(1));
    }

    /// Advances an empty wheel past `now`. This is needed because the horizon otherwise moves only
    /// when a bucket is drained.
    pub(super) fn advance_if_empty(&mut self, now: Time) {
        if self.len == 0 && self.start <= now {
            self.start_after(now);
        }
    }

    /// Inserts an entry, or returns false if it is outside the horizon.
    #[inline(always)]
    pub(super) fn push(&mut self, entry: Entry) -> bool {
        let Some(ahead) = entry.at.as_nanos().checked_sub(self.start.as_nanos()) else {
            return false;
        };
        // No bucket can start after `Time::MAX`, so an entry at that time is rejected.
        if ahead >> self.shift >= self.buckets.len() as u64 || entry.at == Time::MAX {
            return false;
        }
        let bucket = self.bucket(entry.at).get_or_insert_with(new_bucket);
        bucket.push(entry);
        if let Some(next_slot) = bucket.spare_capacity_mut().get(2) {
            prefetch(next_slot);
        }
        self.len += 1;
        true
    }

    /// Drains the first non-empty bucket into `sorted`, in descending order. The wheel must not be
    /// empty, and `sorted` must be empty.
    pub(super) fn drain_next_bucket(&mut self, sorted: &mut Vec<Entry>) {
        debug_assert!(self.len > 0, "an empty wheel has no bucket to drain");
        debug_assert!(sorted.is_empty(), "the list still has entries");
        let (from, bucket) = loop {
            let from = self.start;
            self.start_after(from);
            if let Some(bucket) = self.bucket(from).take() {
                break (from, bucket);
            }
        };
        self.len -= bucket.len();
        sorted.extend_from_slice(&bucket);
        if self.counting_sort(&bucket, sorted) > INSERTION_SORT_MAX {
            sorted.sort_by_key(|entry| Reverse(entry.key()));
        } else {
            insertion_sort(sorted);
        }
        // Each entry is drained once, so these checks take constant time per entry.
        debug_assert!(sorted.iter().rev().is_sorted(), "the bucket is not in descending order");
        debug_assert!(
            sorted.iter().all(|entry| (from..self.start).contains(&entry.at)),
            "the bucket holds an entry from outside its time range"
        );
    }

    /// Approximately sorts a bucket in descending order with a counting sort on time slices.
    /// Returns the number of entries in the fullest slice.
    fn counting_sort(&mut self, bucket: &[Entry], sorted: &mut [Entry]) -> u32 {
        let bits = (bucket.len().ilog2() + 2).min(self.shift);
        let shift = self.shift - bits;
        if self.counts.len() < 1 << bits {
            self.counts = vec![0; 1 << bits];
        }
        let counts = &mut self.counts[..1 << bits];
        counts.fill(0);
        let slice = |entry: &Entry| (entry.at.as_nanos() >> shift) as usize & ((1 << bits) - 1);
        let mut most = 0;
        for entry in bucket {
            counts[slice(entry)] += 1;
            most = most.max(counts[slice(entry)]);
        }
        let mut end = bucket.len() as u32;
        for count in counts.iter_mut() {
            end -= std::mem::replace(count, end);
        }
        for entry in bucket {
            let end = &mut counts[slice(entry)];
            *end -= 1;
            sorted[*end as usize] = *entry;
        }
        most
    }

    /// Returns all entries in arbitrary order.
    pub(super) fn entries(&self) -> impl Iterator<Item = Entry> {
        self.buckets.iter().flatten().flat_map(|bucket| bucket.iter().copied())
    }
}

/// Sorts entries in descending order, quickly if they are almost sorted.
fn insertion_sort(entries: &mut [Entry]) {
    for mut index in 1..entries.len() {
        while index > 0 && entries[index - 1] < entries[index] {
            entries.swap(index - 1, index);
            index -= 1;
        }
    }
}

#[cold]
fn new_bucket() -> PooledVec<Entry> {
    PooledVec::default()
}
