//! Lets a user interface follow and cancel the work of another thread.

use super::lock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

/// The progress and the cancellation flag of one piece of work. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Job {
    is_cancelled: Arc<AtomicBool>,
    progress: Arc<Mutex<String>>,
}

impl Job {
    /// Calls `work`. Returns `None` if the job was cancelled, because its runs may then have been
    /// cut short.
    pub fn run<T>(&self, work: impl FnOnce(&Job) -> T) -> Option<T> {
        let result = if self.is_cancelled() { None } else { Some(work(self)) };
        if self.is_cancelled() { None } else { result }
    }

    /// Asks the job to stop. A run of real programs ends with an error at its next event.
    pub fn cancel(&self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
    }

    /// Returns true if the job should stop.
    #[must_use]
    pub fn is_cancelled(&self) -> bool {
        self.is_cancelled.load(Ordering::Relaxed)
    }

    /// Returns the latest text that was passed to [`Job::report_progress`].
    #[must_use]
    pub fn progress(&self) -> String {
        lock(&self.progress).clone()
    }

    /// Sets the text that describes the job's progress.
    pub fn report_progress(&self, text: String) {
        *lock(&self.progress) = text;
    }
}
