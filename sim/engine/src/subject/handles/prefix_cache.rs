//! A cache that lets a run skip the prefix that it shares with an earlier run.
//!
//! A subject of real programs keeps its tracers here between runs, with their recorded responses
//! and their snapshots. Runs without a cache always start from the beginning.

use std::any::Any;
use std::cell::{Cell, RefCell, RefMut};
use std::rc::Rc;
use std::time::Duration;

/// State that one run saves for later runs. Clones share it, and dropping the last clone frees it.
#[derive(Clone, Debug, Default)]
pub struct PrefixCache(Rc<Contents>);

#[derive(Debug, Default)]
struct Contents {
    state: RefCell<Option<Box<dyn Any>>>,
    reuses: Cell<u64>,
    repeated_boots: RefCell<Vec<RepeatedBoot>>,
    /// The number of live [`Bypass`] guards.
    bypasses: Cell<u32>,
}

/// A boot that a run has repeated for lack of a snapshot.
#[derive(Debug)]
#[doc(hidden)]
pub struct RepeatedBoot {
    /// The node's name, or `None` for all nodes.
    pub node: Option<String>,
    pub obstacle: String,
    pub host_time: Duration,
}

/// While this guard exists, no run uses its cache.
#[derive(Debug)]
pub struct Bypass(Rc<Contents>);

impl PrefixCache {
    pub(super) fn bypass(&self) -> Bypass {
        self.0.bypasses.update(|count| count + 1);
        Bypass(self.0.clone())
    }

    /// Returns true if runs must start from the beginning for now.
    #[must_use]
    pub fn is_bypassed(&self) -> bool {
        self.0.bypasses.get() > 0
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

    /// Returns the repeated boots that no caller has removed yet.
    #[doc(hidden)]
    #[must_use]
    pub fn repeated_boots(&self) -> RefMut<'_, Vec<RepeatedBoot>> {
        self.0.repeated_boots.borrow_mut()
    }

    /// Returns the number of runs that have not started from the beginning.
    #[must_use]
    pub fn reuses(&self) -> u64 {
        self.0.reuses.get()
    }
}

impl Drop for Bypass {
    fn drop(&mut self) {
        self.0.bypasses.update(|count| count - 1);
    }
}
