//! The wheel: buckets of equal width over a horizon that moves on. A bucket is a list in the order
//! in which its entries came, and is sorted when its time comes.

use super::Entry;
use crate::ids::Time;
use crate::prefetch::prefetch;
use crate::reused::Reused;
use std::cmp::Reverse;

/// Up to this many entries of a slice of a bucket are sorted by insertion.
const FEW: u32 = 16;

/// The wheel.
#[derive(Debug)]
pub(super) struct Wheel {
    /// An empty bucket has no list, so that few lists go round and stay in the caches.
    buckets: Vec<Option<Reused<Entry>>>,
    /// Each bucket is 2^shift nanoseconds wide.
    shift: u32,
    /// Where its first bucket begins.
    start: Time,
    len: usize,
    /// Room to sort in.
    counts: Vec<u32>,
}

impl Wheel {
    /// A wheel that takes nothing.
    pub(super) fn off() -> Wheel {
        Wheel { buckets: Vec::new(), shift: 0, start: Time::MAX, len: 0, counts: Vec::new() }
    }

    /// An empty wheel with so many buckets, a power of two, each 2^shift nanoseconds wide.
    pub(super) fn new(now: Time, buckets: usize, shift: u32) -> Wheel {
        let mut wheel = Wheel { buckets: vec![None; buckets], shift, start: now, ..Wheel::off() };
        wheel.follow(now);
        wheel
    }

    #[inline]
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// How many buckets it has, and how wide they are: 2^shift nanoseconds.
    pub(super) fn size(&self) -> (usize, u32) {
        (self.buckets.len(), self.shift)
    }

    /// It holds nothing that is due before this instant, which never goes back.
    #[inline]
    pub(super) fn start(&self) -> Time {
        self.start
    }

    #[inline]
    fn bucket(&mut self, at: Time) -> &mut Option<Reused<Entry>> {
        let place = (at.as_nanos() >> self.shift) as usize & (self.buckets.len() - 1);
        &mut self.buckets[place]
    }

    /// Begins with the bucket after that of an instant.
    fn start_after(&mut self, at: Time) {
        self.start = Time::from_nanos((at.as_nanos() | ((1 << self.shift) - 1)).saturating_add(1));
    }

    /// Moves the horizon of an empty wheel on, which no entry does.
    pub(super) fn follow(&mut self, now: Time) {
        if self.len == 0 && self.start <= now {
            self.start_after(now);
        }
    }

    /// Takes an entry if it is within the horizon.
    #[inline(always)]
    pub(super) fn push(&mut self, entry: Entry) -> bool {
        let Some(ahead) = entry.at.as_nanos().checked_sub(self.start.as_nanos()) else {
            return false;
        };
        // No bucket begins after the end of time.
        if ahead >> self.shift >= self.buckets.len() as u64 || entry.at == Time::MAX {
            return false;
        }
        let bucket = self.bucket(entry.at).get_or_insert_with(list);
        bucket.push(entry);
        if let Some(soon) = bucket.spare_capacity_mut().get(2) {
            prefetch(soon);
        }
        self.len += 1;
        true
    }

    /// Empties the first bucket in use of a wheel that is not empty into an empty list, the next
    /// entry last.
    pub(super) fn turn(&mut self, sorted: &mut Vec<Entry>) {
        let bucket = loop {
            let bucket = self.bucket(self.start).take();
            self.start_after(self.start);
            if let Some(bucket) = bucket {
                break bucket;
            }
        };
        self.len -= bucket.len();
        sorted.extend_from_slice(&bucket);
        if self.spread(&bucket, sorted) > FEW {
            return sorted.sort_by_key(|entry| Reverse(entry.key()));
        }
        for mut place in 1..sorted.len() {
            while place > 0 && sorted[place - 1] < sorted[place] {
                sorted.swap(place - 1, place);
                place -= 1;
            }
        }
    }

    /// Puts a bucket nearly in order without comparing: a counting sort by slices of its time, the
    /// last first. Returns how many entries the fullest slice has.
    fn spread(&mut self, bucket: &[Entry], sorted: &mut [Entry]) -> u32 {
        let bits = (bucket.len().ilog2() + 2).min(self.shift);
        let shift = self.shift - bits;
        self.counts.clear();
        self.counts.resize(1 << bits, 0);
        let counts = self.counts.as_mut_slice();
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

    /// Every entry, in no particular order.
    pub(super) fn entries(&self) -> impl Iterator<Item = Entry> {
        self.buckets.iter().flatten().flat_map(|bucket| bucket.iter().copied())
    }
}

#[cold]
fn list() -> Reused<Entry> {
    Reused::default()
}
