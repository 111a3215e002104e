//! A slab allocator with reusable, indexed slots for values that are in flight.
//!
//! Invariant: memory use is bounded by the peak number of values stored at the same time. The most
//! recently freed slot is reused first.

use crate::base::prefetch::prefetch;
use std::mem::ManuallyDrop;

/// A vector of slots with a free list, giving each stored value a stable index.
///
/// Slots are dropped manually so that a value can be written directly into its slot. If assignment
/// had to drop the old contents, the compiler would build the new value on the stack first.
#[derive(Debug)]
pub(crate) struct Slab<T> {
    slots: Vec<ManuallyDrop<Slot<T>>>,
    free: u32,
    used: u32,
}

#[derive(Debug)]
enum Slot<T> {
    Used(T),
    Free { next: u32 },
}

const NONE: u32 = u32::MAX;

/// Returns the index of the slot to append. `used` includes the value that will occupy that slot.
fn new_slot_index(slots: usize, used: u32) -> u32 {
    debug_assert_eq!(slots + 1, used as usize, "a slab grows only when every slot is occupied");
    slots as u32
}

impl<T> Slab<T> {
    pub(crate) fn new() -> Slab<T> {
        Slab { slots: Vec::new(), free: NONE, used: 0 }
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
        let slot = &mut self.slots[at as usize];
        let Slot::Free { next } = **slot else {
            unreachable!("the free list contains only free slots")
        };
        self.free = next;
        *slot = ManuallyDrop::new(Slot::Used(value()));
        at
    }

    #[cold]
    fn grow(&mut self) {
        self.free = new_slot_index(self.slots.len(), self.used);
        self.slots.push(ManuallyDrop::new(Slot::Free { next: NONE }));
    }

    /// Returns the value in an occupied slot.
    #[inline]
    pub(crate) fn get(&self, at: u32) -> &T {
        match &*self.slots[at as usize] {
            Slot::Used(value) => value,
            Slot::Free { .. } => unreachable!("attempted to read a free slot"),
        }
    }

    /// Prefetches a slot into the CPU cache, if the index is in bounds.
    #[inline]
    pub(crate) fn prefetch(&self, at: u32) {
        if let Some(slot) = self.slots.get(at as usize) {
            prefetch(slot);
            // The slot may extend into the cache line where the next slot starts.
            prefetch(self.slots.get(at as usize + 1).unwrap_or(slot));
        }
    }

    /// Removes and returns the value in an occupied slot.
    #[inline(always)]
    pub(crate) fn remove(&mut self, at: u32) -> T {
        self.used -= 1;
        let free = ManuallyDrop::new(Slot::Free { next: self.free });
        self.free = at;
        match ManuallyDrop::into_inner(std::mem::replace(&mut self.slots[at as usize], free)) {
            Slot::Used(value) => value,
            Slot::Free { .. } => unreachable!("attempted to free a slot twice"),
        }
    }
}

impl<T> Drop for Slab<T> {
    fn drop(&mut self) {
        self.slots.drain(..).map(ManuallyDrop::into_inner).for_each(drop);
    }
}
