//! Lets a user interface follow and cancel the work of another thread.

use super::threads::lock;
use std::cell::RefCell;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

thread_local! {
    static CURRENT: RefCell<Option<Arc<Job>>> = const { RefCell::new(None) };
}

/// The progress and the cancellation flag of one piece of work.
#[derive(Debug, Default)]
pub struct Job {
    is_cancelled: AtomicBool,
    progress: Mutex<String>,
}

impl Job {
    /// Runs `work` as this thread's job. Returns `None` if the job was cancelled, because its runs
    /// may then have been cut short.
    pub fn run<T>(self: Arc<Job>, work: impl FnOnce() -> T) -> Option<T> {
        let outer = CURRENT.replace(Some(self));
        let result = if is_cancelled() { None } else { Some(work()) };
        let was_cancelled = is_cancelled();
        CURRENT.set(outer);
        if was_cancelled { None } else { result }
    }

    /// Asks the job to stop. A run of real programs ends with an error at its next event.
    pub fn cancel(&self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
    }

    /// Returns the latest text that the job has passed to [`report_progress`].
    pub fn progress(&self) -> String {
        lock(&self.progress).clone()
    }
}

/// Returns true if this thread has a job.
#[must_use]
pub fn is_active() -> bool {
    CURRENT.with_borrow(Option::is_some)
}

/// Returns true if this thread has a job that should stop.
#[must_use]
pub fn is_cancelled() -> bool {
    CURRENT.with_borrow(|job| job.iter().any(|job| job.is_cancelled.load(Ordering::Relaxed)))
}

/// Sets the progress of this thread's job, if it has one.
pub fn report_progress(text: String) {
    if let Some(job) = CURRENT.with_borrow(Clone::clone) {
        *lock(&job.progress) = text;
    }
}
