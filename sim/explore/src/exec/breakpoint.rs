//! Stops a run in the attached debugger at a given event.
//!
//! A breakpoint takes the place of the watchdog as the run's [`HandlerTracker`]. It therefore costs
//! other runs nothing, and no timeout expires while the process is stopped.

use crate::results::story::format_event_location;
use squall_engine::event::{Event, EventKind};
use squall_engine::handler_tracker::HandlerTracker;
use squall_engine::ids::{EventId, NodeId};
use squall_engine::plan::Plan;
use squall_engine::scenario::Roster;
use squall_engine::sorted::VecMap;
use squall_engine::subject::Subject;
use squall_engine::trace::{Reader, RunState};
use std::cell::RefCell;
use std::fmt;
use std::io::Write;
use std::rc::Rc;

/// A breakpoint at one event of one run. Pass it to
/// [`Executor::break_in_next_run`](crate::Executor::break_in_next_run), and attach it to that run
/// as a reader.
///
/// The process stops just before the event's handler. If the event runs no handler, the process
/// stops just after the event.
#[derive(Debug)]
pub struct Breakpoint(Rc<Tracker>);

#[derive(Debug)]
struct Tracker {
    event: EventId,
    roster: Roster,
    state: RefCell<State>,
}

#[derive(Debug, Default)]
struct State {
    last_event: EventId,
    /// Whether a debugger handled the stop, or `None` before the event is reached.
    was_handled: Option<bool>,
    /// The event of each node's most recent handler.
    latest_handlers: VecMap<NodeId, EventId>,
    /// The event of the handler that each event ran, or whose effect it performed.
    handlers: VecMap<EventId, EventId>,
}

/// The reason why a run did not stop at its [`Breakpoint`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum BreakpointError {
    /// No debugger is attached to the process.
    NoDebugger,
    /// The run ended at this earlier event.
    EndedAt(EventId),
}

impl fmt::Display for BreakpointError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            BreakpointError::NoDebugger => f.write_str(
                "no debugger is attached, so the run did not stop; start it under gdb: see \
                 `squall help guide debugging`",
            ),
            BreakpointError::EndedAt(last) => write!(
                f,
                "the run ends at {last}, so it did not stop; a seed and its shrunk repro number \
                 their events differently"
            ),
        }
    }
}

impl std::error::Error for BreakpointError {}

/// Parses an event number such as `14` or `#14`.
///
/// # Errors
/// Returns an error if the text is not a number, or is zero.
pub fn parse_event(text: &str) -> Result<EventId, String> {
    match text.strip_prefix('#').unwrap_or(text).parse() {
        Ok(number) if number > 0 => Ok(EventId(number)),
        _ => Err(format!("expected an event number from 1, such as 14, found `{text}`")),
    }
}

impl Breakpoint {
    /// Creates a breakpoint at `event` for a run of `plan`.
    #[must_use]
    pub fn new(event: EventId, subject: &dyn Subject, plan: &Plan) -> Breakpoint {
        let roster = Roster::new(&plan.cluster, &subject.facts().kinds);
        Breakpoint(Rc::new(Tracker { event, roster, state: RefCell::default() }))
    }

    pub(crate) fn tracker(&self) -> Rc<dyn HandlerTracker> {
        self.0.clone()
    }

    /// Checks, after the run, that it stopped in a debugger.
    ///
    /// # Errors
    /// Returns the reason why the run did not stop.
    pub fn finish(self) -> Result<(), BreakpointError> {
        let state = self.0.state.borrow();
        match state.was_handled {
            Some(true) => Ok(()),
            Some(false) => Err(BreakpointError::NoDebugger),
            None => Err(BreakpointError::EndedAt(state.last_event)),
        }
    }
}

impl State {
    fn stop(&mut self, message: &str) {
        // Write directly to stderr, because the test runner holds back `eprintln!` output until the
        // test ends.
        let _ = std::io::stderr().write_all(format!("squall: {message}\n").as_bytes());
        self.was_handled = Some(trap());
    }

    /// Describes an event that runs no handler, and names the handler that is responsible for it.
    fn describe_event(&self, event: &Event, run: &dyn RunState) -> String {
        let (id, location) = (event.id, format_event_location(event, run));
        let origin = match event.kind {
            EventKind::Effect | EventKind::Idle => {
                self.handlers.get(&id).map(|handler| ("it is a deferred effect of", handler))
            }
            EventKind::Lost { .. } | EventKind::Deliver { .. } => {
                self.handlers.get(&event.cause).map(|handler| ("the message was sent by", handler))
            }
            _ => None,
        };
        let hint = origin.map_or(String::new(), |(relation, handler)| {
            format!("; {relation} the handler for {handler}, so break at {} to see it", handler.0)
        });
        format!(
            "breakpoint after {id} ({location}: {})\nsquall: {id} runs no handler of a node{hint}",
            event.describe()
        )
    }
}

impl HandlerTracker for Tracker {
    fn begins(&self, node: NodeId, event: EventId) {
        let mut state = self.state.borrow_mut();
        if state.was_handled.is_some() {
            return;
        }
        state.latest_handlers.insert(node, event);
        state.handlers.insert(event, event);
        if event == self.event {
            let node = self.roster.name(node);
            state.stop(&format!("breakpoint before the handler of {node} for {event}"));
        }
    }

    fn ends(&self) {}
}

impl Reader for Breakpoint {
    fn event(&mut self, event: &Event, run: &dyn RunState) {
        let mut state = self.0.state.borrow_mut();
        if state.was_handled.is_some() {
            return;
        }
        state.last_event = event.id;
        if let (EventKind::Effect | EventKind::Idle, Some(node)) = (event.kind, event.place)
            && let Some(&handler) = state.latest_handlers.get(&node)
        {
            state.handlers.insert(event.id, handler);
        }
        if event.id == self.0.event {
            let message = state.describe_event(event, run);
            state.stop(&message);
        }
    }
}

/// Raises SIGTRAP and returns true if a debugger intercepted it. A debugger discards the signal
/// when it resumes the process, so the signal handler runs only if there is no debugger.
#[cfg(unix)]
#[expect(unsafe_code, reason = "std has no API for signals, and two calls do not justify a crate")]
fn trap() -> bool {
    use std::ffi::c_int;
    use std::sync::Mutex;
    use std::sync::atomic::{AtomicBool, Ordering};

    const SIGTRAP: c_int = 5;
    /// Serializes traps, because all threads share the signal handler.
    static TRAP: Mutex<()> = Mutex::new(());
    static WAS_DELIVERED: AtomicBool = AtomicBool::new(false);
    unsafe extern "C" {
        fn signal(number: c_int, handler: usize) -> usize;
        fn raise(number: c_int) -> c_int;
    }
    extern "C" fn on_trap(_: c_int) {
        WAS_DELIVERED.store(true, Ordering::SeqCst);
    }

    let _guard = crate::exec::threads::lock(&TRAP);
    WAS_DELIVERED.store(false, Ordering::SeqCst);
    // SAFETY: the handler only stores to an atomic, which is async-signal-safe. `raise` returns
    // after the handler has run, and the previous handler is then restored.
    unsafe {
        let previous = signal(SIGTRAP, on_trap as extern "C" fn(c_int) as usize);
        raise(SIGTRAP);
        signal(SIGTRAP, previous);
    }
    !WAS_DELIVERED.load(Ordering::SeqCst)
}

#[cfg(not(unix))]
fn trap() -> bool {
    false
}
