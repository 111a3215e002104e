//! Runs slow work on other threads, so that the interface stays responsive.

use crate::{Recording, Runner};
use squall_explore::RunHandles;
use squall_explore::job::Job;
use squall_explore::log_filter;
use squall_explore::repro::Origin;
use squall_explore::sweep::{Finding, KnownFailures};
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

/// The worker's stack is as large as the main thread's, because it runs protocol code.
const STACK_SIZE: usize = 8 << 20;

/// The services that the command line provides to the replay. Errors are messages for the user.
pub trait Backend: Sync {
    /// Calls `work` with a runner for this recording, whose runs get `handles`.
    fn with_runner(
        &self,
        run: &Recording,
        origin: &Origin,
        handles: &RunHandles,
        work: &mut dyn FnMut(&mut dyn Runner),
    );

    /// Loads a repro's trace. If there is no usable trace, runs the repro.
    fn load(&self, repro: &Path, job: &Job) -> Result<LoadedRepro, String>;

    /// Adds `groups`, which may be empty, to a baseline file. Returns the file's entries.
    fn update_baseline(&self, path: &str, groups: &[Finding]) -> Result<KnownFailures, String>;

    /// Returns the flags that the user has given for runs, such as `--isolate`.
    fn run_flags(&self) -> Vec<String>;
}

/// The run of a repro.
#[derive(Debug)]
pub struct LoadedRepro {
    /// The recorded run.
    pub recording: Arc<Recording>,
    /// The plan's scenario and seed. `None` if this executable cannot run the plan.
    pub origin: Option<Origin>,
    /// The shell command that opens the run.
    pub command: String,
    /// The warnings that `command` would print.
    pub notes: Vec<String>,
}

type Work = Box<dyn FnOnce(&dyn Backend, &RunHandles) + Send>;

/// The thread that runs plans, one after the other.
#[derive(Clone, Debug)]
pub struct Worker(Sender<Work>);

impl Worker {
    /// Calls `show` with a worker, and then waits for its thread.
    ///
    /// # Panics
    /// Passes on a panic of that thread.
    #[expect(clippy::disallowed_methods, reason = "each run stays on one thread")]
    pub fn scope<T>(backend: &dyn Backend, show: impl FnOnce(Worker) -> T) -> T {
        let ((sender, queue), filter) = (channel::<Work>(), log_filter::active());
        let serve = move || {
            let handles = RunHandles::with_new_cache();
            log_filter::with_filter(filter, || {
                queue.iter().for_each(|work| work(backend, &handles))
            });
        };
        std::thread::scope(|scope| {
            let builder = std::thread::Builder::new().stack_size(STACK_SIZE);
            let thread = builder.spawn_scoped(scope, serve).expect("a thread can be started");
            let result = show(Worker(sender));
            thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            result
        })
    }

    pub(crate) fn submit<T: Send + 'static>(
        &self,
        work: impl FnOnce(&dyn Backend, &Job, &RunHandles) -> Result<T, String> + Send + 'static,
    ) -> Task<T> {
        let ((sender, result), job) = (channel(), Job::default());
        let task = Task { job: job.clone(), result };
        // Ignore a send error: if the thread has died, `Task::wait` reports it.
        let _ = self.0.send(Box::new(move |backend, handles| {
            let handles = handles.clone().with_job(Some(&job));
            let _ = job.run(|job| work(backend, job, &handles)).map(|done| sender.send(done));
        }));
        task
    }
}

/// Work on another thread. Dropping the task cancels it.
pub(crate) struct Task<T> {
    job: Job,
    result: Receiver<Result<T, String>>,
}

impl<T: Send + 'static> Task<T> {
    /// Starts work that runs no plan, and so need not wait for the [`Worker`].
    #[expect(clippy::disallowed_methods, reason = "the thread is not part of a run")]
    pub(crate) fn spawn(work: impl FnOnce(&Job) -> Result<T, String> + Send + 'static) -> Task<T> {
        let ((sender, result), job) = (channel(), Job::default());
        let task = Task { job: job.clone(), result };
        std::thread::spawn(move || drop(job.run(work).map(|done| sender.send(done))));
        task
    }

    /// Returns the result if it is ready within `timeout`.
    pub(crate) fn wait(&self, timeout: Duration) -> Option<Result<T, String>> {
        match self.result.recv_timeout(timeout) {
            Ok(result) => Some(result),
            Err(RecvTimeoutError::Timeout) => None,
            Err(RecvTimeoutError::Disconnected) => Some(Err("internal error; please quit".into())),
        }
    }

    pub(crate) fn describe(&self, label: &str) -> String {
        format!("{label} … {}", self.job.progress()).trim_end().to_string() + " · Esc stops"
    }
}

impl<T> Drop for Task<T> {
    fn drop(&mut self) {
        self.job.cancel();
    }
}
