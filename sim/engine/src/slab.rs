//! A slab allocator with reusable, indexed slots for values that are in flight.
//!
//! Invariant: memory use is bounded by the peak number of values stored at the same time. The most
//! recently freed slot is reused first.

use crate::prefetch::prefetch;
use std::mem::ManuallyDrop;

/// A vector of slots with a free list, giving each stored value a stable index.
///
/// Slots are dropped manually so that a value can be written directly into its slot. If assignment
/// had to drop the old contents, the compiler would build the new value on the stack first.
#[derive(Debug)]
pub(crate) struct Slab<T> {
    places: Vec<ManuallyDrop<Place<T>>>,
    free: u32,
    used: u32,
}

#[derive(Debug)]
enum Place<T> {
    Used(T),
    Free { next: u32 },
}

const NONE: u32 = u32::MAX;

impl<T> Slab<T> {
    pub(crate) fn new() -> Slab<T> {
        Slab { places: Vec::new(), free: NONE, used: 0 }
    }

    /// Returns the number of occupied slots.
    pub(crate) fn len(&self) -> u32 {
        self.used
    }

    /// Inserts a value and returns its index. `value` is called after the slot has been chosen.
    #[inline(always)]
    pub(crate) fn insert(&mut self, value: impl FnOnce() -> T) -> u32 {
        self.used += 1;
        if self.free == NONE {
            self.grow();
        }
        let at = self.free;
        let place = &mut self.places[at as usize];
        let Place::Free { next } = **place else { unreachable!("the free list contains only free slots") };
        self.free = next;
        *place = ManuallyDrop::new(Place::Used(value()));
        at
    }

    #[cold]
    fn grow(&mut self) {
        self.free = self.places.len() as u32;
        self.places.push(ManuallyDrop::new(Place::Free { next: NONE }));
    }

    /// Returns the value in an occupied slot.
    #[inline]
    pub(crate) fn get(&self, at: u32) -> &T {
        match &*self.places[at as usize] {
            Place::Used(value) => value,
            Place::Free { .. } => unreachable!("attempted to read a free slot"),
        }
    }

    /// Prefetches a slot into the CPU cache, if the index is in bounds.
    #[inline]
    pub(crate) fn prefetch(&self, at: u32) {
        if let Some(place) = self.places.get(at as usize) {
            prefetch(place);
            // The slot may extend into the cache line where the next slot starts.
            prefetch(self.places.get(at as usize + 1).unwrap_or(place));
        }
    }

    /// Removes and returns the value in an occupied slot.
    #[inline(always)]
    pub(crate) fn remove(&mut self, at: u32) -> T {
        self.used -= 1;
        let free = ManuallyDrop::new(Place::Free { next: self.free });
        self.free = at;
        match ManuallyDrop::into_inner(std::mem::replace(&mut self.places[at as usize], free)) {
            Place::Used(value) => value,
            Place::Free { .. } => unreachable!("attempted to free a slot twice"),
        }
    }
}

impl<T> Drop for Slab<T> {
    fn drop(&mut self) {
        self.places.drain(..).map(ManuallyDrop::into_inner).for_each(drop);
    }
}
