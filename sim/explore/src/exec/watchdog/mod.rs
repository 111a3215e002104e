//! A watchdog that detects protocol code that never returns. It also records the current run in a
//! file, so that the run can be identified if the process is killed. Neither feature affects the
//! run.

#![expect(clippy::disallowed_methods, reason = "the watchdog has a thread of its own")]

pub mod cleanup;

use crate::exec::threads::lock;
use squall_engine::handler_tracker::{Callback, HandlerTracker};
use squall_engine::ids::{EventId, NodeId};
use std::fs::{self, File};
use std::io::{Seek, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

#[doc(hidden)]
pub use crate::compat::watchdog::*;

/// Default wall-clock limit for a single handler call.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);

/// How long to wait for a hang report to be written to stderr.
const PRINT_TIMEOUT: Duration = Duration::from_secs(5);

/// Sentinel meaning that no protocol code is running. It is set between runs, and also during
/// history checking, which has its own limit.
const IDLE: u64 = u64::MAX;
/// Values below this base are the index of the node whose handler is running. Values from the base
/// upwards identify other callbacks, in the order of [`Callback::ALL`].
const CALLBACK_BASE: u64 = u64::MAX - Callback::ALL.len() as u64;

/// A report of protocol code that did not return within the timeout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HangReport {
    /// The name of the run, as passed to [`Watchdog::begin_run`].
    pub run: String,
    /// The node and event of the stuck handler, or `None` if the stuck code is not a handler.
    pub handler: Option<(String, EventId)>,
    /// The stuck callback. Only meaningful if `handler` is `None`.
    pub outside: Callback,
    /// The timeout that was exceeded.
    pub patience: Duration,
    /// What a real program was doing, or an empty string.
    pub diagnosis: String,
}

impl std::fmt::Display for HangReport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let HangReport { run, handler, outside: callback, patience: timeout, diagnosis } = self;
        let culprit = match handler {
            Some((node, event)) => format!("the handler of {node} for {event}"),
            None => callback.to_string(),
        };
        write!(f, "{run}: {culprit} has not returned for {} s", timeout.as_secs_f32())?;
        diagnosis.lines().try_for_each(|line| write!(f, "\n  {line}"))
    }
}

/// Writes a line to stderr for a process that is about to exit. Returns even if stderr is closed,
/// or is a full pipe that nobody reads.
pub fn print_before_exit(line: String) {
    let (written, wait) = std::sync::mpsc::channel();
    let writer = std::thread::Builder::new().spawn(move || {
        let _ = writeln!(std::io::stderr(), "{line}");
        let _ = written.send(());
    });
    if writer.is_ok() {
        let _ = wait.recv_timeout(PRINT_TIMEOUT);
    }
}

/// Monitors a thread's runs from a background thread and reports hangs.
#[derive(Debug)]
pub struct Watchdog {
    shared: Arc<WatchdogState>,
    thread: Option<JoinHandle<()>>,
    current: Option<CurrentRunFile>,
    timeout: Duration,
}

#[derive(Debug, Default)]
struct WatchdogState {
    /// Number of handler calls and runs started so far.
    started: AtomicU64,
    event: AtomicU64,
    node: AtomicU64,
    run: Mutex<RunInfo>,
    shutdown: Condvar,
    diagnose: Mutex<Diagnose>,
}

/// Describes what the programs of the current run are doing.
#[derive(Default)]
struct Diagnose(Option<Box<dyn Fn() -> String + Send>>);

impl Diagnose {
    /// Returns the diagnosis, or "" if it panics: the watchdog must still end the process.
    fn describe(&self) -> String {
        let Some(diagnose) = &self.0 else { return String::new() };
        catch_unwind(AssertUnwindSafe(diagnose)).unwrap_or_default()
    }
}

impl std::fmt::Debug for Diagnose {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Diagnose").finish_non_exhaustive()
    }
}

#[derive(Debug, Default)]
struct RunInfo {
    name: String,
    nodes: Vec<String>,
    /// Whether the watchdog is being dropped.
    is_shutting_down: bool,
}

impl Watchdog {
    /// Starts a watchdog that runs until dropped. If a handler runs longer than `timeout`,
    /// `on_hang` is called on the watchdog's thread. Because a thread cannot be killed, `on_hang`
    /// should exit the process.
    #[must_use]
    pub fn new(timeout: Duration, on_hang: impl Fn(HangReport) + Send + 'static) -> Watchdog {
        let mut watchdog = Watchdog::for_worker(timeout, on_hang);
        watchdog.current = Some(CurrentRunFile::new());
        watchdog
    }

    /// Like [`Watchdog::new`], but does not record the current run in a file, because the parent
    /// process already knows the run.
    #[must_use]
    pub fn for_worker(
        timeout: Duration,
        on_hang: impl Fn(HangReport) + Send + 'static,
    ) -> Watchdog {
        let shared =
            Arc::new(WatchdogState { node: AtomicU64::new(IDLE), ..WatchdogState::default() });
        let thread_state = shared.clone();
        let thread = std::thread::spawn(move || watch_for_hangs(&thread_state, timeout, on_hang));
        Watchdog { shared, thread: Some(thread), current: None, timeout }
    }

    /// Returns the wall-clock limit for a single handler call.
    #[must_use]
    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Records the current run in the file at `path` instead of a temporary file.
    #[must_use]
    pub fn with_seed_file(mut self, path: PathBuf) -> Watchdog {
        self.current = Some(CurrentRunFile::with_path(path));
        self
    }

    /// Starts watching a run, given its name (such as `raft/steady, seed 7`) and its node names.
    /// The returned tracker must be passed to the run.
    pub fn begin_run(&mut self, run: &str, nodes: Vec<String>) -> Rc<dyn HandlerTracker> {
        if let Some(file) = &mut self.current {
            file.write(run);
        }
        *lock(&self.shared.run) = RunInfo { name: run.to_string(), nodes, is_shutting_down: false };
        self.shared.started.fetch_add(1, Ordering::Relaxed);
        self.shared.node.store(encode_callback(Callback::Beginning), Ordering::Release);
        Rc::new(Heartbeat(self.shared.clone()))
    }

    /// Stops watching the current run.
    pub fn end_run(&mut self) {
        lock(&self.shared.diagnose).0 = None;
        self.shared.node.store(IDLE, Ordering::Release);
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        lock(&self.shared.run).is_shutting_down = true;
        self.shared.shutdown.notify_all();
        if let Some(thread) = self.thread.take() {
            // If the watchdog thread panicked, the panic has already been printed.
            let _ = thread.join();
        }
    }
}

/// Calls `on_hang` whenever the same handler or callback has been running for a full `timeout`.
fn watch_for_hangs(shared: &WatchdogState, timeout: Duration, on_hang: impl Fn(HangReport)) {
    let now = || (shared.started.load(Ordering::Acquire), shared.node.load(Ordering::Acquire));
    let mut run = lock(&shared.run);
    while !run.is_shutting_down {
        let before = now();
        run = match shared.shutdown.wait_timeout(run, timeout) {
            Ok((run, _)) => run,
            Err(_) => return,
        };
        let (started, node) = now();
        if !run.is_shutting_down && (started, node) == before && node != IDLE {
            let callback =
                node.checked_sub(CALLBACK_BASE).map(|index| Callback::ALL[index as usize]);
            let handler = callback.is_none().then(|| {
                let name = run.nodes.get(node as usize).cloned();
                let node = name.unwrap_or_else(|| NodeId::node(node as u32).to_string());
                (node, EventId(shared.event.load(Ordering::Acquire)))
            });
            let callback = callback.unwrap_or(Callback::Property);
            on_hang(HangReport {
                run: run.name.clone(),
                handler,
                outside: callback,
                patience: timeout,
                diagnosis: lock(&shared.diagnose).describe(),
            });
        }
    }
}

/// Encodes a callback as a value for the `node` field of the shared state.
fn encode_callback(callback: Callback) -> u64 {
    CALLBACK_BASE + callback as u64
}

struct Heartbeat(Arc<WatchdogState>);

impl HandlerTracker for Heartbeat {
    fn begins(&self, node: NodeId, event: EventId) {
        self.0.event.store(event.0, Ordering::Relaxed);
        // Only the run's thread writes this counter, so no atomic read-modify-write is needed.
        self.0.started.store(self.0.started.load(Ordering::Relaxed) + 1, Ordering::Relaxed);
        self.0.node.store(node.index() as u64, Ordering::Release);
    }

    fn ends(&self) {
        self.enters(Callback::Property);
    }

    fn enters(&self, callback: Callback) {
        self.0.node.store(encode_callback(callback), Ordering::Release);
    }

    fn makes_progress(&self) {
        self.0.started.fetch_add(1, Ordering::Relaxed);
    }

    fn checks_history(&self) {
        self.0.node.store(IDLE, Ordering::Release);
    }

    fn set_diagnosis(&self, diagnose: Box<dyn Fn() -> String + Send>) {
        lock(&self.0.diagnose).0 = Some(diagnose);
    }

    fn leaves(&self) {
        self.0.node.store(IDLE, Ordering::Release);
    }
}

/// A file that holds the name of the current run. It is removed on normal exit, so it only remains
/// after an abort or SIGKILL.
#[derive(Debug)]
struct CurrentRunFile {
    path: PathBuf,
    file: Option<File>,
    length: usize,
    _cleanup: Option<cleanup::Guard>,
}

impl CurrentRunFile {
    fn new() -> CurrentRunFile {
        // Use a counter, not the thread id: one thread may create the watchdogs of all workers.
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        let id = NEXT_ID.fetch_add(1, Ordering::Relaxed);
        let name = format!("squall-{}-{id}.seed", std::process::id());
        let path = std::env::temp_dir().join(name);
        let mut current = CurrentRunFile::with_path(path.clone());
        current._cleanup = Some(cleanup::defer(move || drop(fs::remove_file(path))));
        current
    }

    fn with_path(path: PathBuf) -> CurrentRunFile {
        CurrentRunFile { path, file: None, length: 0, _cleanup: None }
    }

    /// Overwrites the file with the name of the run. I/O errors are ignored.
    fn write(&mut self, run: &str) {
        if self.file.is_none() {
            self.file = File::create(&self.path).ok();
        }
        if let Some(file) = &mut self.file {
            let line = format!("{run:<width$}\n", width = self.length);
            self.length = run.chars().count();
            let _ = file.rewind().and_then(|()| file.write_all(line.as_bytes()));
        }
    }
}

impl Drop for CurrentRunFile {
    fn drop(&mut self) {
        if self.file.take().is_some() {
            let _ = fs::remove_file(&self.path);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::channel;

    #[test]
    fn watchdog_reports_hangs_in_callbacks_and_handlers() {
        let (sender, reports) = channel();
        let mut watchdog = Watchdog::for_worker(Duration::from_millis(5), move |report| {
            // Ignore the error: the receiver is dropped when the test ends.
            let _ = sender.send(report.to_string());
        });
        let tracker = watchdog.begin_run("p, seed 3", vec!["n1".to_string()]);
        let want = "p, seed 3: `properties` has not returned for 0.005 s";
        assert_eq!(reports.recv().as_deref(), Ok(want));
        tracker.begins(NodeId::node(0), EventId(7));
        let later_reports =
            std::iter::repeat_with(|| reports.recv().expect("the watchdog reports again"));
        let want = "p, seed 3: the handler of n1 for #7 has not returned for 0.005 s";
        assert!(later_reports.take(100).any(|report| report == want));
    }
}
