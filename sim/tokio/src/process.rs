//! One boot of a node: a tokio runtime, which each handler runs until all its tasks wait.

use crate::current::{ProcessState, Stop};
use crate::disk;
use crate::machine::{Machine, State};
use crate::message::Packets;
use crate::system::{ON_PARK, PARKED};
use squall::engine::scenario::Waiver;
use squall::prelude::{Context, Node, NodeId, Span};
use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Poll, Wake, Waker};
use tokio::runtime::Runtime;
use tokio::task::LocalSet;

/// The monotonic clock when the node's own clock is 0, in nanoseconds. Code may subtract a long
/// duration from `Instant::now()`.
const UPTIME: u64 = 1_000_000_000_000_000;
/// The resolution of tokio's timers, in nanoseconds.
const TICK: u64 = 1_000_000;
/// How often a runtime may poll for I/O without waiting before a tick passes. This lets a timer end
/// a loop that only yields.
const BUSY_POLLS_PER_TICK: u32 = 256;

/// The types of a [`Handler`]. They do not depend on the model, so this module is compiled once.
pub(crate) enum Network {}

impl Node for Network {
    type Message = Packets;
    type Timer = Deadline;

    fn on_message(&mut self, _: &mut Handler<'_>, _: NodeId, _: Packets) {
        match *self {}
    }
}

pub(crate) type Handler<'a> = Context<'a, Network>;

/// A node's only timer: the earlier of tokio's next one and that of the network stack.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Deadline;

/// Returns the monotonic and the wall clock, in nanoseconds.
pub(crate) fn read_clocks(cx: &Handler<'_>) -> (u64, u64) {
    (to_monotonic(cx.now().as_nanos()), cx.wall_clock().as_nanos())
}

pub(crate) fn to_monotonic(local: u64) -> u64 {
    UPTIME + local
}

pub(crate) fn send_packets(state: &ProcessState, cx: &mut Handler<'_>) {
    let messages = state.machine.borrow_mut().take_messages();
    messages.into_iter().for_each(|(to, packets)| cx.send(to, packets));
}

pub(crate) struct Process {
    pub(crate) state: Rc<ProcessState>,
    /// `None` only while the process is dropped.
    tasks: Option<Tasks>,
    /// The monotonic time from which tokio counts its ticks.
    started: u64,
    /// The clocks at the end of the latest handler.
    clocks: (u64, u64),
    /// The monotonic time for which the timer is set.
    deadline: Option<u64>,
}

struct Tasks {
    local: LocalSet,
    runtime: Runtime,
}

/// Records that the `LocalSet` has work, and wakes the future that polls it.
struct LocalWaker {
    has_work: AtomicBool,
    root: Waker,
}

impl Wake for LocalWaker {
    fn wake(self: Arc<Self>) {
        self.has_work.store(true, Relaxed);
        self.root.wake_by_ref();
    }
}

impl Process {
    pub(crate) fn boot(machine: Rc<RefCell<Machine>>, cx: &mut Handler<'_>) -> Process {
        machine.borrow_mut().state = State::Running;
        machine.borrow_mut().stack.reboot(cx.random().next_u64());
        let state = Rc::new(ProcessState::new(machine, cx.random().next_u64()));
        let clocks = read_clocks(cx);
        let entered = state.enter(clocks.0, clocks.1);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.expect("the process can create an epoll instance for each node");
        let tasks = Some(Tasks { local: LocalSet::new(), runtime });
        drop(entered);
        Process { state, tasks, started: clocks.0, clocks, deadline: None }
    }

    /// Calls `input`, and runs the tasks until all of them wait.
    ///
    /// # Errors
    /// Returns what the process did, if that cannot be simulated.
    pub(crate) fn run(
        &mut self,
        cx: &mut Handler<'_>,
        input: &mut dyn FnMut(&LocalSet),
    ) -> Result<(), &'static str> {
        let (state, (now, wall)) = (&self.state, read_clocks(cx));
        let tasks = self.tasks.as_mut().expect("the process is running");
        state.machine.borrow_mut().stack.set_time(now);
        let entered = state.enter(now, wall);
        let timeout = disk::lend_context(cx, || tasks.run_until_idle(state, input));
        drop(entered);
        self.clocks = read_clocks(cx);
        for path in state.real_files.take() {
            let text = format!(
                "opens the real file {path}, which faults do not affect; use \
                 `squall_tokio::with_disk`, or run the binary as a program"
            );
            cx.warn(Waiver::RealFile, &text);
        }
        match state.take_stop() {
            Some(Stop::Unwind(payload)) => resume_unwind(payload),
            Some(Stop::Refused(action)) => return Err(action),
            Some(Stop::Crashed) | None => {}
        }
        send_packets(state, cx);
        if let Some(note) = state.machine.borrow_mut().take_note() {
            cx.remark(note);
        }
        self.set_timer(cx, timeout);
        Ok(())
    }

    pub(crate) fn forget_timer(&mut self) {
        self.deadline = None;
    }

    /// `timeout` is the number of ticks after which tokio must run again.
    fn set_timer(&mut self, cx: &mut Handler<'_>, timeout: Option<u64>) {
        let now = self.clocks.0;
        let tick = now - (now - self.started) % TICK;
        let stack = self.state.machine.borrow().stack.next_deadline();
        let next = [timeout.map(|ticks| tick + ticks * TICK), stack].into_iter().flatten().min();
        // Waking too early is harmless, and cheaper than moving the timer after each packet.
        if let Some(next) = next.filter(|next| self.deadline.is_none_or(|set| *next < set)) {
            self.deadline = Some(next);
            cx.set_timer(Deadline, Span::nanos(next.saturating_sub(now)));
        }
    }
}

impl Tasks {
    /// Returns the number of ticks until tokio's next timer, if it has one.
    fn run_until_idle(
        &mut self,
        state: &ProcessState,
        input: &mut dyn FnMut(&LocalSet),
    ) -> Option<u64> {
        let (mut local_waker, mut busy_polls) = (None, 0);
        PARKED.set(None);
        let timeout = self.runtime.block_on(std::future::poll_fn(|task| {
            let waker = local_waker.get_or_insert_with(|| {
                ON_PARK.set(Some(task.waker().clone()));
                input(&self.local);
                state.wake_waiters();
                Arc::new(LocalWaker { has_work: AtomicBool::new(true), root: task.waker().clone() })
            });
            let (has_work, parked) = (waker.has_work.swap(false, Relaxed), PARKED.take());
            busy_polls += 1;
            if busy_polls > BUSY_POLLS_PER_TICK || state.is_stopped() {
                return Poll::Ready(Some(1));
            }
            if has_work {
                let waker = Waker::from(waker.clone());
                // The set is ready if it has no tasks, but a client's next operation adds one.
                let _ = Pin::new(&mut self.local).poll(&mut std::task::Context::from_waker(&waker));
            } else if let Some(timeout) = parked.filter(|timeout| *timeout != 0) {
                return Poll::Ready(u64::try_from(timeout).ok());
            }
            Poll::Pending
        }));
        ON_PARK.set(None);
        timeout
    }
}

impl Drop for Process {
    /// Drops the tasks of a stopped process, whose destructors then reach neither sockets nor disk.
    fn drop(&mut self) {
        self.state.stop(Stop::Crashed);
        let _entered = self.state.enter(self.clocks.0, self.clocks.1);
        let Some(Tasks { local, runtime }) = self.tasks.take() else { return };
        let context = runtime.enter();
        // A real crash runs no destructors, so their panics mean nothing.
        let _ = catch_unwind(AssertUnwindSafe(|| drop((local, self.state.states.take()))));
        drop(context);
        drop(runtime);
    }
}
