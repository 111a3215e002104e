//! Tells code that has no [`Context`](crate::node::Context), such as a logger, which node is
//! running, and at what time and event.
//!
//! Invariant: a position is set only while the code of one participant runs inside a `RunScope`.

use crate::api::logs::LogBuffer;
use crate::base::ids::{EventId, NodeId, Time};
use crate::config::scenario::roster::Roster;
use std::cell::{Cell, RefCell};
use std::fmt;
use std::rc::Rc;

/// The node, time and event of the code that is running. Returned by [`current`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Current {
    /// The node whose code is running, or the client in `ask` and `answer`.
    pub node: NodeId,
    /// The node's name in the scenario, such as `n2` or `coordinator1`.
    pub name: String,
    /// True simulated time, including the time that the handler has spent so far. Clock faults do
    /// not affect it.
    pub time: Time,
    /// The event that the code is handling. It is `#0` in a [`Harness`](crate::harness::Harness),
    /// which has no events.
    pub event: EventId,
}

impl fmt::Display for Current {
    /// Formats the event, the time in milliseconds and the name, such as `#412 820.050 n2`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{} {} {}", self.event, self.time, self.name))
    }
}

/// Returns the node, time and event of the code that is running on this thread, or `None` if that
/// code belongs to no node or client: in a monitor, in `view`, or outside a run. Never panics.
///
/// This function is for diagnostics only. A real node does not know the true time or the event, so
/// a protocol must not act on them.
#[must_use]
pub fn current() -> Option<Current> {
    let Position { node, time, event } = position()?;
    let name = active_run()?.roster.name(node);
    Some(Current { node, name, time, event })
}

/// A [`Current`] without the name, which is expensive to build.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Position {
    pub(crate) node: NodeId,
    pub(crate) time: Time,
    pub(crate) event: EventId,
}

/// The part of a run that code without a context can reach.
#[derive(Debug)]
pub(crate) struct RunContext {
    pub(crate) roster: Rc<Roster>,
    /// The log records of the current step, or `None` if no reader wants them.
    pub(crate) logs: RefCell<Option<LogBuffer>>,
}

impl RunContext {
    pub(crate) fn new(roster: &Roster) -> Rc<RunContext> {
        Rc::new(RunContext { roster: Rc::new(roster.clone()), logs: RefCell::new(None) })
    }
}

/// The fields of a [`Position`], in separate cells so that each update is a plain store.
struct PositionCells {
    node: Cell<Option<NodeId>>,
    time: Cell<Time>,
    event: Cell<EventId>,
}

thread_local! {
    /// Has no destructor, so it needs no initialization check and outlives other thread-locals.
    static POSITION: PositionCells = const {
        PositionCells {
            node: Cell::new(None),
            time: Cell::new(Time::ZERO),
            event: Cell::new(EventId::BEGINNING),
        }
    };
    static ACTIVE_RUN: RefCell<Option<Rc<RunContext>>> = const { RefCell::new(None) };
}

/// Notes that the code of `node` is about to run.
#[inline(always)]
pub(crate) fn enter(node: NodeId, time: Time, event: EventId) {
    POSITION.with(|cells| {
        cells.node.set(Some(node));
        cells.time.set(time);
        cells.event.set(event);
    });
}

/// Notes that the running handler has reached `time`.
#[inline(always)]
pub(crate) fn advance_to(time: Time) {
    POSITION.with(|cells| cells.time.set(time));
}

/// Notes that a participant's code has returned.
#[inline(always)]
pub(crate) fn leave() {
    POSITION.with(|cells| cells.node.set(None));
}

pub(crate) fn position() -> Option<Position> {
    POSITION.with(|cells| {
        Some(Position { node: cells.node.get()?, time: cells.time.get(), event: cells.event.get() })
    })
}

pub(crate) fn active_run() -> Option<Rc<RunContext>> {
    ACTIVE_RUN.try_with(|run| run.borrow().clone()).ok().flatten()
}

fn replace_active_run(run: Option<Rc<RunContext>>) -> Option<Rc<RunContext>> {
    ACTIVE_RUN.try_with(|active| active.replace(run)).ok().flatten()
}

/// Makes a run the active one of this thread. Dropping the scope restores the previous state, so
/// runs can nest, and a handler that panics leaves no position behind.
pub(crate) struct RunScope {
    outer_run: Option<Rc<RunContext>>,
    outer_position: Option<Position>,
}

impl RunScope {
    pub(crate) fn enter(run: &Rc<RunContext>) -> RunScope {
        let outer_position = position();
        leave();
        RunScope { outer_run: replace_active_run(Some(run.clone())), outer_position }
    }
}

impl Drop for RunScope {
    fn drop(&mut self) {
        replace_active_run(self.outer_run.take());
        match self.outer_position {
            Some(Position { node, time, event }) => enter(node, time, event),
            None => leave(),
        }
    }
}
