//! Pooled vectors. The allocation of a dropped vector is reused by the same run, or by the next run
//! on the same thread, as in a sweep.
//!
//! Invariant: vectors are cleared before they are pooled, so no data leaks between runs.

use std::cell::RefCell;
use std::ops::{Deref, DerefMut};
use std::thread::LocalKey;

/// Maximum number of bytes that each thread pools per element type.
const POOL_BYTES_MAX: usize = 4 << 20;

/// A pool of unused vectors with the same element type.
pub(crate) struct Spare<T> {
    lists: Vec<Vec<T>>,
    /// The total capacity of `lists`, in elements.
    capacity: usize,
}

impl<T> Spare<T> {
    pub(crate) const NONE: Spare<T> = Spare { lists: Vec::new(), capacity: 0 };

    #[inline]
    fn take(&mut self) -> Vec<T> {
        let list = self.lists.pop().unwrap_or_default();
        self.capacity -= list.capacity();
        list
    }

    #[inline]
    fn recycle(&mut self, list: &mut Vec<T>) {
        if list.capacity() > 0 && self.capacity + list.capacity() <= POOL_BYTES_MAX / size_of::<T>()
        {
            list.clear();
            self.capacity += list.capacity();
            self.lists.push(std::mem::take(list));
        }
    }
}

/// An element type of [`PooledVec`]. Implement it with the `reusable!` macro.
pub(crate) trait Reusable: Sized + 'static {
    fn spare() -> &'static LocalKey<RefCell<Spare<Self>>>;
}

macro_rules! reusable {
    ($($element:ty),+) => {$(
        const _: () = {
            use std::cell::RefCell;
            use $crate::base::reused::{Reusable, Spare};

            thread_local!(static SPARE: RefCell<Spare<$element>> = const {
                RefCell::new(Spare::NONE)
            });

            impl Reusable for $element {
                #[inline]
                fn spare() -> &'static std::thread::LocalKey<RefCell<Spare<Self>>> {
                    &SPARE
                }
            }
        };
    )+};
}
pub(crate) use reusable;

reusable!(u8, u64);

/// A vector that reuses the allocation of a previously dropped one, if available.
#[derive(Debug)]
pub(crate) struct PooledVec<T: Reusable>(Vec<T>);

impl<T: Reusable> Default for PooledVec<T> {
    #[inline]
    fn default() -> PooledVec<T> {
        PooledVec(T::spare().try_with(|spare| spare.borrow_mut().take()).unwrap_or_default())
    }
}

impl<T: Reusable> Drop for PooledVec<T> {
    fn drop(&mut self) {
        // The pool may already be destroyed if the thread is exiting.
        let _ = T::spare().try_with(|spare| spare.borrow_mut().recycle(&mut self.0));
    }
}

impl<T: Reusable + Clone> From<&[T]> for PooledVec<T> {
    fn from(elements: &[T]) -> PooledVec<T> {
        let mut list = PooledVec::default();
        list.extend_from_slice(elements);
        list
    }
}

impl<T: Reusable + Clone> Clone for PooledVec<T> {
    fn clone(&self) -> PooledVec<T> {
        self.as_slice().into()
    }
}

impl<T: Reusable> Deref for PooledVec<T> {
    type Target = Vec<T>;

    #[inline]
    fn deref(&self) -> &Vec<T> {
        &self.0
    }
}

impl<T: Reusable> DerefMut for PooledVec<T> {
    #[inline]
    fn deref_mut(&mut self) -> &mut Vec<T> {
        &mut self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    reusable!(i8, i16);

    #[test]
    fn new_pooled_vec_is_empty_and_reuses_dropped_allocation() {
        drop(PooledVec::from(&[7i8; 1000][..]));
        let next = PooledVec::<i8>::default();
        assert_eq!((next.len(), next.capacity()), (0, 1000));
    }

    #[test]
    fn pool_size_is_bounded() {
        let half = vec![0i16; POOL_BYTES_MAX / 4];
        drop([(); 3].map(|()| PooledVec::from(&half[..])));
        let next = [(); 3].map(|()| PooledVec::<i16>::default());
        assert_eq!(next.map(|list| list.capacity()), [half.len(), half.len(), 0]);
    }
}
