//! Runs the destructors of a protocol so that their panics cannot abort the process.
//!
//! Rust aborts if a panic leaves a destructor while another panic is unwinding. A [`Teardown`]
//! therefore drops values one at a time, and raises the first panic only after the last of them.

use crate::base::ids::LocalTime;
use std::any::Any;
use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

thread_local! {
    static FOLLOWS_FAILURE: Cell<bool> = const { Cell::new(false) };
    static LOCAL_TIME: Cell<Option<LocalTime>> = const { Cell::new(None) };
}

/// Returns true while a destructor runs whose panic would be discarded, because an earlier failure
/// is being reported.
#[must_use]
pub fn follows_failure() -> bool {
    FOLLOWS_FAILURE.get()
}

/// Returns the time on the clock of the node that the kernel is dropping, if there is one.
#[must_use]
pub fn local_time() -> Option<LocalTime> {
    LOCAL_TIME.get()
}

/// A sequence of destructors, of which any may panic.
#[derive(Debug, Default)]
#[must_use = "`finish` raises the first panic"]
pub struct Teardown {
    has_failed: bool,
    panic: Option<Box<dyn Any + Send>>,
}

impl Teardown {
    /// Creates a teardown that discards all panics if `has_failed` is true.
    pub(crate) fn after_run(has_failed: bool) -> Teardown {
        Teardown { has_failed, panic: None }
    }

    /// Drops a value and catches any panic.
    pub fn drop_value<T>(&mut self, value: T) {
        self.catch(|| drop(value));
    }

    /// Calls `drop_node`, which drops a node whose clock shows `now`, and catches any panic.
    pub(crate) fn drop_node(&mut self, now: LocalTime, drop_node: impl FnOnce()) {
        let outer = LOCAL_TIME.replace(Some(now));
        self.catch(drop_node);
        LOCAL_TIME.set(outer);
    }

    fn catch(&mut self, destructor: impl FnOnce()) {
        let has_failed = self.has_failed || follows_failure() || std::thread::panicking();
        let outer = FOLLOWS_FAILURE.replace(has_failed);
        let result = catch_unwind(AssertUnwindSafe(destructor));
        FOLLOWS_FAILURE.set(outer);
        if let Err(panic) = result
            && !has_failed
        {
            (self.has_failed, self.panic) = (true, Some(panic));
        }
    }

    /// Returns the payload of the panic that [`Teardown::finish`] will raise.
    pub(crate) fn panic(&self) -> Option<&(dyn Any + Send)> {
        self.panic.as_deref()
    }

    /// Raises the first panic, unless it followed another failure.
    pub fn finish(self) {
        if let Some(panic) = self.panic {
            resume_unwind(panic);
        }
    }
}
