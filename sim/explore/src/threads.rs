//! Helpers for running work on several host threads.

use crate::panics::{InternalError, catch_internal};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

/// Interval between progress callbacks on the calling thread.
const TICK: Duration = Duration::from_millis(100);

/// Spawns `threads` threads and calls `work` on each with the thread's index. The calling thread
/// calls `on_tick` ten times a second until all threads have finished.
#[expect(clippy::disallowed_methods, reason = "each run stays on one thread")]
pub(crate) fn on_each(threads: usize, work: &(dyn Fn(usize) + Sync), look: &mut dyn FnMut()) {
    let failed = OnceLock::new();
    std::thread::scope(|scope| {
        let (working, done) = channel::<()>();
        for thread in 0..threads {
            let (working, failed) = (working.clone(), &failed);
            scope.spawn(move || {
                keep_internal_error(failed, || work(thread));
                drop(working);
            });
        }
        drop(working);
        while done.recv_timeout(TICK) == Err(RecvTimeoutError::Timeout) {
            look();
        }
    });
    if let Some(error) = failed.into_inner() {
        error.raise();
    }
}

/// Runs `work` and stores the first internal error. Otherwise `thread::scope` would replace a
/// worker's panic with its own, losing the scenario and the seed.
fn keep_internal_error(failed: &OnceLock<InternalError>, work: impl FnOnce()) {
    if let Err(error) = catch_internal(work) {
        failed.get_or_init(|| error);
    }
}

/// Calls `work` for every index in `0..count` on up to `threads` threads, including the calling
/// thread, and returns the results in index order.
#[expect(clippy::disallowed_methods, reason = "each run stays on one thread")]
pub(crate) fn in_order<T: Send + Sync>(
    threads: usize,
    count: usize,
    work: &(dyn Fn(usize) -> T + Sync),
) -> Vec<T> {
    let next = AtomicUsize::new(0);
    let results: Vec<OnceLock<T>> = (0..count).map(|_| OnceLock::new()).collect();
    let failed = OnceLock::new();
    let take = || {
        while failed.get().is_none() {
            let index = next.fetch_add(1, Ordering::Relaxed);
            let Some(result) = results.get(index) else { return };
            keep_internal_error(&failed, || {
                result.get_or_init(|| work(index));
            });
        }
    };
    std::thread::scope(|scope| {
        for _ in 1..threads.min(count) {
            scope.spawn(take);
        }
        take();
    });
    if let Some(error) = failed.into_inner() {
        error.raise();
    }
    results.into_iter().filter_map(OnceLock::into_inner).collect()
}

/// Locks a mutex, ignoring poisoning. Use only for data that stays valid when a thread panics.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
