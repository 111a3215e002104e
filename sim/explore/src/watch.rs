//! A watchdog for code that never returns, and a file that names the current run, for a process
//! that is killed in the middle of it. Neither influences the run.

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

/// How long a handler may run on this machine, unless the user sets another limit.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// Nothing of the protocol is running: between two runs, and while a history is checked, which
/// has a limit of its own.
const IDLE: u64 = u64::MAX;
/// What is less is a node whose handler is running. From here on it is code outside the handlers,
/// in the order of [`Outside::ALL`].
const OUTSIDE: u64 = u64::MAX - Outside::ALL.len() as u64;

/// Code that has not returned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stuck {
    /// The run, as [`Watchdog::begin`] names it.
    pub run: String,
    /// The node whose handler it is, and the event that it handles; absent: it is outside handlers.
    pub handler: Option<(String, EventId)>,
    /// Which code it is if it is no handler.
    pub outside: Outside,
    /// The limit that it has exceeded.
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

/// Watches the runs of one thread from another.
#[derive(Debug)]
pub struct Watchdog {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
    current: Option<CurrentRun>,
    patience: Duration,
}

#[derive(Debug, Default)]
struct Shared {
    /// How many handlers and runs have started.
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
    /// Watches until it is dropped. When a handler runs longer than `patience`, `stuck` is called
    /// on another thread; since a thread cannot be stopped, it should end the process.
    #[must_use]
    pub fn new(patience: Duration, stuck: impl Fn(Stuck) + Send + 'static) -> Watchdog {
        let mut watchdog = Watchdog::of_worker(patience, stuck);
        watchdog.current = Some(CurrentRun::new());
        watchdog
    }

    /// As [`Watchdog::new`], without a file that names the current run: the process that started
    /// this one knows it.
    #[must_use]
    pub fn of_worker(patience: Duration, stuck: impl Fn(Stuck) + Send + 'static) -> Watchdog {
        let shared = Arc::new(Shared { node: AtomicU64::new(IDLE), ..Shared::default() });
        let seen = shared.clone();
        let thread = std::thread::spawn(move || watch(&seen, patience, stuck));
        Watchdog { shared, thread: Some(thread), current: None, patience }
    }

    /// How long a handler may run.
    #[must_use]
    pub fn patience(&self) -> Duration {
        self.patience
    }

    /// Names the current run in this file, rather than in one among the temporary files.
    #[must_use]
    pub fn keeping(mut self, path: PathBuf) -> Watchdog {
        self.current = Some(CurrentRun::at(path));
        self
    }

    /// A run begins: its name, such as `raft/steady, seed 7`, and the names of its nodes. The run
    /// has to be given the pulse that is returned.
    pub fn begin(&mut self, run: &str, nodes: Vec<String>) -> Rc<dyn Pulse> {
        if let Some(file) = &mut self.current {
            file.write(run);
        }
        *lock(&self.shared.run) = Run { name: run.to_string(), nodes, over: false };
        self.shared.begun.fetch_add(1, Ordering::Relaxed);
        self.shared.node.store(outside(Outside::Beginning), Ordering::Release);
        Rc::new(Beat(self.shared.clone()))
    }

    /// The run is over.
    pub fn end(&mut self) {
        self.shared.node.store(IDLE, Ordering::Release);
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        lock(&self.shared.run).over = true;
        self.shared.over.notify_all();
        if let Some(thread) = self.thread.take() {
            // If it panicked, that has been printed.
            let _ = thread.join();
        }
    }
}

/// Finds code that is running now and has not returned after `patience`.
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

/// What stands for this code in the place of a node.
fn outside(code: Outside) -> u64 {
    OUTSIDE + code as u64
}

struct Beat(Arc<Shared>);

impl Pulse for Beat {
    fn begins(&self, node: NodeId, event: EventId) {
        self.0.event.store(event.0, Ordering::Relaxed);
        // Only the thread of the run counts, so this needs no locked instruction.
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

/// A file that names the current run. It is removed when all runs are over, so it is left only by a
/// process that aborted or got SIGKILL.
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

    /// Overwrites the name. If the file cannot be written, there is none.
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
            // Whoever wants the first no longer hears the next.
            let _ = sender.send(stuck.to_string());
        });
        let pulse = watchdog.begin("p, seed 3", vec!["n1".to_string()]);
        let want = "p, seed 3: `properties` has not returned for 0.005 s";
        assert_eq!(stuck.recv().as_deref(), Ok(want));
        pulse.begins(NodeId::node(0), EventId(7));
        let told = std::iter::repeat_with(|| stuck.recv().expect("it is told again"));
        let want = "p, seed 3: the handler of n1 for #7 has not returned for 0.005 s";
        assert!(told.take(100).any(|told| told == want));
    }
}
