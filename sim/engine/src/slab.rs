//! Values in numbered places that are used again: what is in flight.
//!
//! The invariant: memory is what was in flight at once, at most; a freed place is the next used.

use crate::prefetch::prefetch;
use std::mem::ManuallyDrop;

/// A slab of values.
///
/// Its places are dropped by hand, so that a value is written once, where it stays: a place that
/// had to drop what it held before would let it be written to the stack first.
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

    /// How many places are used.
    pub(crate) fn len(&self) -> u32 {
        self.used
    }

    /// Puts a value into a place and says which. It is made when the place is found.
    #[inline(always)]
    pub(crate) fn insert(&mut self, value: impl FnOnce() -> T) -> u32 {
        self.used += 1;
        if self.free == NONE {
            self.grow();
        }
        let at = self.free;
        let place = &mut self.places[at as usize];
        let Place::Free { next } = **place else { unreachable!("the free list holds free places") };
        self.free = next;
        *place = ManuallyDrop::new(Place::Used(value()));
        at
    }

    #[cold]
    fn grow(&mut self) {
        self.free = self.places.len() as u32;
        self.places.push(ManuallyDrop::new(Place::Free { next: NONE }));
    }

    /// The value in a used place.
    #[inline]
    pub(crate) fn get(&self, at: u32) -> &T {
        match &*self.places[at as usize] {
            Place::Used(value) => value,
            Place::Free { .. } => unreachable!("a place is read before it is freed"),
        }
    }

    /// Asks for the memory of a place, if there is one.
    #[inline]
    pub(crate) fn prefetch(&self, at: u32) {
        if let Some(place) = self.places.get(at as usize) {
            prefetch(place);
            // It may end in the cache line in which the next begins.
            prefetch(self.places.get(at as usize + 1).unwrap_or(place));
        }
    }

    /// Takes the value out of a used place.
    #[inline(always)]
    pub(crate) fn remove(&mut self, at: u32) -> T {
        self.used -= 1;
        let free = ManuallyDrop::new(Place::Free { next: self.free });
        self.free = at;
        match ManuallyDrop::into_inner(std::mem::replace(&mut self.places[at as usize], free)) {
            Place::Used(value) => value,
            Place::Free { .. } => unreachable!("a place is freed once"),
        }
    }
}

impl<T> Drop for Slab<T> {
    fn drop(&mut self) {
        self.places.drain(..).map(ManuallyDrop::into_inner).for_each(drop);
    }
}
