//! Cleanup actions that must run even if the process exits without unwinding, after a hang or a
//! signal.

use crate::exec::threads::lock;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

type Action = Box<dyn FnOnce() + Send>;

static ACTIONS: Mutex<BTreeMap<u64, Action>> = Mutex::new(BTreeMap::new());
static SIGNALS_HANDLED: AtomicBool = AtomicBool::new(false);

/// A guard that cancels its deferred action when dropped.
#[derive(Debug)]
#[must_use = "dropping the guard cancels the action"]
pub struct Guard(u64);

impl Drop for Guard {
    fn drop(&mut self) {
        lock(&ACTIONS).remove(&self.0);
    }
}

/// Registers an action to be executed by [`run`]. Dropping the returned guard cancels the action.
pub fn defer(action: impl FnOnce() + Send + 'static) -> Guard {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    let id = NEXT.fetch_add(1, Ordering::Relaxed);
    lock(&ACTIONS).insert(id, Box::new(action));
    Guard(id)
}

/// Runs the deferred actions, newest first. The caller must then exit the process. Any thread that
/// later calls [`defer`] or drops a [`Guard`] blocks forever. This stops the thread from reporting
/// a result for a run that the cleanup aborted.
pub fn run() {
    let mut actions = lock(&ACTIONS);
    while let Some((_, action)) = actions.pop_last() {
        action();
    }
    std::mem::forget(actions);
}

/// Sets whether the caller handles SIGINT and SIGTERM itself, as the replay does while it controls
/// the terminal. Otherwise the CLI exits on these signals.
pub fn set_signals_handled(handled: bool) {
    SIGNALS_HANDLED.store(handled, Ordering::Relaxed);
}

/// Returns the last value passed to [`set_signals_handled`].
#[must_use]
pub fn signals_handled() -> bool {
    SIGNALS_HANDLED.load(Ordering::Relaxed)
}
