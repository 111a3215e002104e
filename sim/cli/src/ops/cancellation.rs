//! Abandons runs of real programs at a deadline or an interrupt.

use squall_explore::job::Job;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Calls `work` with a job that is cancelled as soon as `is_due` returns true.
pub(crate) fn cancel_when<T>(
    is_due: &(dyn Fn() -> bool + Sync),
    work: impl FnOnce(&Job) -> T,
) -> T {
    let job = &Job::default();
    let poll = || {
        if is_due() {
            job.cancel();
        }
    };
    poll();
    std::thread::scope(|scope| {
        let (_working, done) = channel::<()>();
        scope.spawn(move || {
            while done.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                poll();
            }
        });
        work(job)
    })
}
