//! Ends a tracer that is still busy after its run has been cancelled. A single request can take
//! long: a program may compute without blocking, or a node may have to repeat its boot.

use squall::job::Job;
use squall_tracer::TracerHandle;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

/// How often the job is polled, and how long a cancelled run may take to end by itself.
const INTERVAL: Duration = Duration::from_millis(250);

/// Watches a job until it is dropped.
pub(super) struct CancellationWatch {
    stop: Sender<()>,
    thread: Option<JoinHandle<()>>,
}

impl CancellationWatch {
    #[expect(clippy::disallowed_methods, reason = "the thread affects only cancelled runs")]
    pub(super) fn start(job: Job, tracer: TracerHandle) -> CancellationWatch {
        let (stop, stopped) = channel();
        let thread = std::thread::spawn(move || {
            let mut was_cancelled = false;
            while stopped.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                if was_cancelled {
                    return tracer.terminate();
                }
                was_cancelled = job.is_cancelled();
            }
        });
        CancellationWatch { stop, thread: Some(thread) }
    }
}

impl Drop for CancellationWatch {
    fn drop(&mut self) {
        _ = self.stop.send(());
        if let Some(thread) = self.thread.take() {
            _ = thread.join();
        }
    }
}
