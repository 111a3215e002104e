//! Helpers for running work on several host threads.

use crate::RunHandles;
use crate::exec::panics::{InternalError, catch_internal};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

/// Interval between progress callbacks on the calling thread.
const TICK: Duration = Duration::from_millis(100);

/// Spawns `threads` threads and calls `work` on each with the thread's index. The calling thread
/// calls `on_tick` ten times a second until all threads have finished.
#[expect(clippy::disallowed_methods, reason = "each run stays on one thread")]
pub(crate) fn run_on_threads(
    threads: usize,
    work: &(dyn Fn(usize) + Sync),
    on_tick: &mut dyn FnMut(),
) {
    let first_error = OnceLock::new();
    std::thread::scope(|scope| {
        let (working, done) = channel::<()>();
        for thread in 0..threads {
            let (working, first_error) = (working.clone(), &first_error);
            scope.spawn(move || {
                capture_internal_error(first_error, || work(thread));
                drop(working);
            });
        }
        drop(working);
        while done.recv_timeout(TICK) == Err(RecvTimeoutError::Timeout) {
            on_tick();
        }
    });
    if let Some(error) = first_error.into_inner() {
        error.raise();
    }
}

/// Runs `work` and stores the first internal error. Otherwise `thread::scope` would replace a
/// worker's panic with its own, losing the scenario and the seed.
fn capture_internal_error(first_error: &OnceLock<InternalError>, work: impl FnOnce()) {
    if let Err(error) = catch_internal(work) {
        first_error.get_or_init(|| error);
    }
}

/// Calls `work` for every index in `0..count` on up to `threads` threads, including the calling
/// thread, and returns the results in index order.
pub(crate) fn parallel_map<T: Send + Sync>(
    threads: usize,
    count: usize,
    work: &(dyn Fn(usize) -> T + Sync),
) -> Vec<T> {
    parallel_map_with(threads, count, &RunHandles::default(), &|index, _| work(index))
}

/// Calls `work` once on each of `jobs` threads. The calling thread is one of them, and gets
/// `handles`.
pub fn run_jobs(jobs: usize, handles: &RunHandles, work: &(dyn Fn(&RunHandles) + Sync)) {
    parallel_map_with(jobs, jobs, handles, &|_, handles| work(handles));
}

/// Like [`parallel_map`], and passes `handles` to `work` on the calling thread. A prefix cache
/// cannot be shared between threads, so if there is one, each other thread gets only a new cache.
#[expect(clippy::disallowed_methods, reason = "each run stays on one thread")]
pub(crate) fn parallel_map_with<T: Send + Sync>(
    threads: usize,
    count: usize,
    handles: &RunHandles,
    work: &(dyn Fn(usize, &RunHandles) -> T + Sync),
) -> Vec<T> {
    let next = AtomicUsize::new(0);
    let results: Vec<OnceLock<T>> = (0..count).map(|_| OnceLock::new()).collect();
    let first_error = OnceLock::new();
    let drain_queue = |handles: &RunHandles| {
        while first_error.get().is_none() {
            let index = next.fetch_add(1, Ordering::Relaxed);
            let Some(result) = results.get(index) else { return };
            capture_internal_error(&first_error, || {
                result.get_or_init(|| work(index, handles));
            });
        }
    };
    let new_handles: fn() -> RunHandles = if handles.prefix_cache.is_some() {
        RunHandles::with_new_cache
    } else {
        RunHandles::default
    };
    let controls = &handles.controls;
    std::thread::scope(|scope| {
        for _ in 1..threads.min(count) {
            scope.spawn(|| drain_queue(&new_handles().with_controls(controls)));
        }
        drain_queue(handles);
    });
    if let Some(error) = first_error.into_inner() {
        error.raise();
    }
    results.into_iter().filter_map(OnceLock::into_inner).collect()
}

/// Locks a mutex, ignoring poisoning. Use only for data that stays valid when a thread panics.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
