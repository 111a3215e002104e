//! A per-thread cache that lets a run skip the prefix that it shares with an earlier run.
//!
//! A subject of real programs keeps its tracers here between runs, with their recorded responses
//! and their snapshots. Runs outside a [`Scope`] always start from the beginning.

use std::any::Any;
use std::cell::{Cell, RefCell, RefMut};
use std::rc::Rc;

thread_local! {
    static CURRENT: RefCell<Option<PrefixCache>> = const { RefCell::new(None) };
}

/// State that one run saves for later runs. Clones share it, and dropping the last clone frees it.
#[derive(Clone, Debug, Default)]
pub struct PrefixCache(Rc<Contents>);

#[derive(Debug, Default)]
struct Contents {
    state: RefCell<Option<Box<dyn Any>>>,
    reuses: Cell<u64>,
}

/// Restores the thread's previous cache when it is dropped.
#[derive(Debug)]
#[must_use]
pub struct Scope(Option<PrefixCache>);

impl PrefixCache {
    /// Returns the cache that this thread's runs may use.
    #[must_use]
    pub fn current() -> Option<PrefixCache> {
        CURRENT.with_borrow(Clone::clone)
    }

    /// Makes this thread's runs use this cache.
    pub fn enter(&self) -> Scope {
        Scope(CURRENT.replace(Some(self.clone())))
    }

    /// Makes this thread's runs start from the beginning.
    pub fn bypass() -> Scope {
        Scope(CURRENT.take())
    }

    /// Returns the subject's state.
    #[must_use]
    pub fn state(&self) -> RefMut<'_, Option<Box<dyn Any>>> {
        self.0.state.borrow_mut()
    }

    /// Records that a run has reused a cached prefix.
    pub fn record_reuse(&self) {
        self.0.reuses.set(self.reuses() + 1);
    }

    /// Returns the number of runs that have not started from the beginning.
    #[must_use]
    pub fn reuses(&self) -> u64 {
        self.0.reuses.get()
    }
}

impl Drop for Scope {
    fn drop(&mut self) {
        CURRENT.replace(self.0.take());
    }
}

/// Calls `attempt`. If it used the cache and failed, calls it again without the cache.
pub(crate) fn confirm_failure<T, E>(
    mut attempt: impl FnMut() -> Result<(crate::FinishedRun, T), E>,
) -> Result<(crate::FinishedRun, T), E> {
    let reuses = || PrefixCache::current().map(|cache| cache.reuses());
    let (before, result) = (reuses(), attempt());
    if reuses() == before || result.as_ref().is_ok_and(|(run, _)| run.signature().is_none()) {
        return result;
    }
    let _scope = PrefixCache::bypass();
    attempt()
}
