//! A watchdog that detects protocol code that never returns. It also records the current run in a
//! file, so that the run can be identified if the process is killed. Neither feature affects the
//! run.

#![expect(clippy::disallowed_methods, reason = "the watchdog has a thread of its own")]

pub mod cleanup;

use crate::threads::lock;
use squall_engine::ids::{EventId, NodeId};
use squall_engine::pulse::{Outside, Pulse};
use std::fs::{self, File};
use std::io::{Seek, Write};
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

/// Default wall-clock limit for a single handler call.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// Sentinel meaning that no protocol code is running: between runs, or during history checking,
/// which has its own limit.
const IDLE: u64 = u64::MAX;
/// Values below this base are the index of the node whose handler is running. Values from the base
/// upwards identify other callbacks, in the order of [`Outside::ALL`].
const OUTSIDE: u64 = u64::MAX - Outside::ALL.len() as u64;

/// A report of protocol code that did not return within the timeout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stuck {
    /// The name of the run, as passed to [`Watchdog::begin_run`].
    pub run: String,
    /// The node and event of the stuck handler, or `None` if the stuck code is not a handler.
    pub handler: Option<(String, EventId)>,
    /// The stuck callback. Only meaningful if `handler` is `None`.
    pub outside: Outside,
    /// The timeout that was exceeded.
    pub patience: Duration,
}

impl std::fmt::Display for Stuck {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Stuck { run, handler, outside, patience } = self;
        let whose = match handler {
            Some((node, event)) => format!("the handler of {node} for {event}"),
            None => outside.to_string(),
        };
        write!(f, "{run}: {whose} has not returned for {} s", patience.as_secs_f32())
    }
}

/// Monitors a thread's runs from a background thread and reports hangs.
#[derive(Debug)]
pub struct Watchdog {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
    current: Option<CurrentRun>,
    patience: Duration,
}

#[derive(Debug, Default)]
struct Shared {
    /// Number of handler calls and runs started so far.
    begun: AtomicU64,
    event: AtomicU64,
    node: AtomicU64,
    run: Mutex<Run>,
    over: Condvar,
}

#[derive(Debug, Default)]
struct Run {
    name: String,
    nodes: Vec<String>,
    /// Whether the watchdog is being dropped.
    over: bool,
}

impl Watchdog {
    /// Starts a watchdog that runs until dropped. If a handler runs longer than `timeout`,
    /// `on_hang` is called on the watchdog's thread. Because a thread cannot be killed, `on_hang`
    /// should exit the process.
    #[must_use]
    pub fn new(patience: Duration, stuck: impl Fn(Stuck) + Send + 'static) -> Watchdog {
        let mut watchdog = Watchdog::of_worker(patience, stuck);
        watchdog.current = Some(CurrentRun::new());
        watchdog
    }

    /// Like [`Watchdog::new`], but does not record the current run in a file, because the parent
    /// process already knows the run.
    #[must_use]
    pub fn of_worker(patience: Duration, stuck: impl Fn(Stuck) + Send + 'static) -> Watchdog {
        let shared = Arc::new(Shared { node: AtomicU64::new(IDLE), ..Shared::default() });
        let seen = shared.clone();
        let thread = std::thread::spawn(move || watch(&seen, patience, stuck));
        Watchdog { shared, thread: Some(thread), current: None, patience }
    }

    /// Returns the wall-clock limit for a single handler call.
    #[must_use]
    pub fn patience(&self) -> Duration {
        self.patience
    }

    /// Records the current run in the file at `path` instead of a temporary file.
    #[must_use]
    pub fn keeping(mut self, path: PathBuf) -> Watchdog {
        self.current = Some(CurrentRun::at(path));
        self
    }

    /// Starts watching a run, given its name (such as `raft/steady, seed 7`) and its node names.
    /// The returned tracker must be passed to the run.
    pub fn begin(&mut self, run: &str, nodes: Vec<String>) -> Rc<dyn Pulse> {
        if let Some(file) = &mut self.current {
            file.write(run);
        }
        *lock(&self.shared.run) = Run { name: run.to_string(), nodes, over: false };
        self.shared.begun.fetch_add(1, Ordering::Relaxed);
        self.shared.node.store(outside(Outside::Beginning), Ordering::Release);
        Rc::new(Beat(self.shared.clone()))
    }

    /// Stops watching the current run.
    pub fn end(&mut self) {
        self.shared.node.store(IDLE, Ordering::Release);
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        lock(&self.shared.run).over = true;
        self.shared.over.notify_all();
        if let Some(thread) = self.thread.take() {
            // If the watchdog thread panicked, the panic has already been printed.
            let _ = thread.join();
        }
    }
}

/// Calls `on_hang` whenever the same handler or callback has been running for a full `timeout`.
fn watch(shared: &Shared, patience: Duration, stuck: impl Fn(Stuck)) {
    let now = || (shared.begun.load(Ordering::Acquire), shared.node.load(Ordering::Acquire));
    let mut run = lock(&shared.run);
    while !run.over {
        let before = now();
        run = match shared.over.wait_timeout(run, patience) {
            Ok((run, _)) => run,
            Err(_) => return,
        };
        let (begun, node) = now();
        if !run.over && (begun, node) == before && node != IDLE {
            let outside = node.checked_sub(OUTSIDE).map(|code| Outside::ALL[code as usize]);
            let handler = outside.is_none().then(|| {
                let known = run.nodes.get(node as usize).cloned();
                let node = known.unwrap_or_else(|| NodeId::node(node as u32).to_string());
                (node, EventId(shared.event.load(Ordering::Acquire)))
            });
            let outside = outside.unwrap_or(Outside::Property);
            stuck(Stuck { run: run.name.clone(), handler, outside, patience });
        }
    }
}

/// Encodes a callback as a value for the `node` field of the shared state.
fn outside(code: Outside) -> u64 {
    OUTSIDE + code as u64
}

struct Beat(Arc<Shared>);

impl Pulse for Beat {
    fn begins(&self, node: NodeId, event: EventId) {
        self.0.event.store(event.0, Ordering::Relaxed);
        // Only the run's thread writes this counter, so no atomic read-modify-write is needed.
        self.0.begun.store(self.0.begun.load(Ordering::Relaxed) + 1, Ordering::Relaxed);
        self.0.node.store(node.index() as u64, Ordering::Release);
    }

    fn ends(&self) {
        self.enters(Outside::Property);
    }

    fn enters(&self, code: Outside) {
        self.0.node.store(outside(code), Ordering::Release);
    }

    fn checks_history(&self) {
        self.0.node.store(IDLE, Ordering::Release);
    }

    fn leaves(&self) {
        self.0.node.store(IDLE, Ordering::Release);
    }
}

/// A file that holds the name of the current run. It is removed on normal exit, so it only remains
/// after an abort or SIGKILL.
#[derive(Debug)]
struct CurrentRun {
    path: PathBuf,
    file: Option<File>,
    length: usize,
    _cleanup: Option<cleanup::Guard>,
}

impl CurrentRun {
    fn new() -> CurrentRun {
        let thread = format!("{:?}", std::thread::current().id());
        let thread: String = thread.chars().filter(char::is_ascii_digit).collect();
        let name = format!("squall-{}-{thread}.seed", std::process::id());
        let path = std::env::temp_dir().join(name);
        let mut current = CurrentRun::at(path.clone());
        current._cleanup = Some(cleanup::defer(move || drop(fs::remove_file(path))));
        current
    }

    fn at(path: PathBuf) -> CurrentRun {
        CurrentRun { path, file: None, length: 0, _cleanup: None }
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

impl Drop for CurrentRun {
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
    fn code_outside_handlers_is_watched_too() {
        let (sender, stuck) = channel();
        let mut watchdog = Watchdog::of_worker(Duration::from_millis(5), move |stuck| {
            // Ignore the error: the receiver is dropped when the test ends.
            let _ = sender.send(stuck.to_string());
        });
        let pulse = watchdog.begin("p, seed 3", vec!["n1".to_string()]);
        let want = "p, seed 3: `properties` has not returned for 0.005 s";
        assert_eq!(stuck.recv().as_deref(), Ok(want));
        pulse.begins(NodeId::node(0), EventId(7));
        let told = std::iter::repeat_with(|| stuck.recv().expect("the watchdog reports again"));
        let want = "p, seed 3: the handler of n1 for #7 has not returned for 0.005 s";
        assert!(told.take(100).any(|told| told == want));
    }
}
