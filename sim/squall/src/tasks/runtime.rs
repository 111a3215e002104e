//! Async runtime functions for libraries: spawning, sleeping, the clock and random numbers. Each
//! function acts on the node whose task is currently running.
//!
//! Runtime-agnostic libraries expect these services as free functions that take no node handle.
//! Implement such a library's runtime interface with the functions in this module:
//!
//! ```
//! use squall::prelude::*;
//! use squall::runtime;
//!
//! /// Library code that depends only on the runtime functions.
//! async fn library() -> u64 {
//!     let before = runtime::now();
//!     let other = runtime::spawn(async { runtime::sleep(Span::millis(5)).await });
//!     other.await.expect("a task is only dropped with its node");
//!     (runtime::now() - before).as_nanos()
//! }
//!
//! fn node() -> squall::TaskNode<u64> {
//!     squall::task_node(|cx| async move {
//!         let (asker, _) = cx.recv().await;
//!         cx.send(asker, library().await);
//!     })
//! }
//! # drop(node());
//! ```

use super::endings::{self, TaskError};
use super::handle::SharedState;
use super::waits::{Awaited, Waiting};
use super::{Alarm, Elapsed, Message, SpawnedTask, channel};
use squall_engine::ids::LocalTime;
use squall_engine::misuse::blame_protocol;
use squall_engine::units::Span;
use std::cell::RefCell;
use std::pin::Pin;
use std::rc::{Rc, Weak};
use std::task::{Context, Poll, Waker};

thread_local! {
    /// The node whose task is currently running. It is set only while a handler runs, and while
    /// the node is being dropped.
    static CURRENT_NODE: RefCell<Option<Rc<dyn NodeRuntime>>> = const { RefCell::new(None) };
}

/// The node services that tasks can use without knowing the message type.
pub(super) trait NodeRuntime {
    fn now(&self) -> LocalTime;
    fn random_u64(&self) -> u64;
    fn spawn_task(&self, job: SpawnedTask);
    fn add_task_error(&self, error: Rc<TaskError>);
    fn set_alarm(&self, time: Span) -> u64;
    fn poll_alarm(&self, alarm: u64, waker: &Waker) -> Poll<()>;
    fn cancel_alarm(&self, alarm: u64);
}

impl<M: Message> NodeRuntime for RefCell<SharedState<M>> {
    fn now(&self) -> LocalTime {
        blame_protocol(|| self.borrow()).now
    }

    fn random_u64(&self) -> u64 {
        blame_protocol(|| self.borrow_mut()).stream.next_u64()
    }

    fn spawn_task(&self, job: SpawnedTask) {
        self.borrow_mut().spawned.push(job);
    }

    fn add_task_error(&self, error: Rc<TaskError>) {
        self.borrow_mut().endings.add_error(error);
    }

    fn set_alarm(&self, time: Span) -> u64 {
        let mut state = self.borrow_mut();
        state.last_id += 1;
        state.has_zero_sleep |= time == Span::ZERO;
        let alarm = state.last_id;
        state.sleepers.insert(alarm, None);
        state.commands.push_back(Box::new(move |cx| cx.set_timer(Alarm(alarm), time)));
        alarm
    }

    fn poll_alarm(&self, alarm: u64, task_waker: &Waker) -> Poll<()> {
        match self.borrow_mut().sleepers.get_mut(&alarm) {
            None => Poll::Ready(()),
            Some(waker) => {
                *waker = Some(task_waker.clone());
                Poll::Pending
            }
        }
    }

    fn cancel_alarm(&self, alarm: u64) {
        let mut state = self.borrow_mut();
        if state.sleepers.remove(&alarm).is_some() {
            state.commands.push_back(Box::new(move |cx| cx.cancel_timer(Alarm(alarm))));
        }
    }
}

/// Sets the current node for this thread, and restores the previous node when dropped.
pub(super) struct EnterGuard(Option<Rc<dyn NodeRuntime>>);

impl EnterGuard {
    pub(super) fn enter(node: Rc<dyn NodeRuntime>) -> EnterGuard {
        // A node that is stored in a thread-local variable may be dropped after `CURRENT_NODE`.
        EnterGuard(CURRENT_NODE.try_with(|current| current.replace(Some(node))).ok().flatten())
    }
}

impl Drop for EnterGuard {
    fn drop(&mut self) {
        let _ = CURRENT_NODE.try_with(|current| current.replace(self.0.take()));
    }
}

pub(super) fn current_node() -> Rc<dyn NodeRuntime> {
    let node = CURRENT_NODE.with_borrow(Clone::clone);
    blame_protocol(|| node.expect("squall::runtime works in the tasks of a node alone"))
}

/// Spawns a task on the current node. The returned receiver can be awaited for the task's result,
/// or dropped.
///
/// # Panics
/// Panics if called outside a node's task, like every function in this module.
#[track_caller]
pub fn spawn<T: 'static>(task: impl Future<Output = T> + 'static) -> channel::OneshotReceiver<T> {
    let (task, receiver) = endings::joinable(task);
    current_node().spawn_task(task);
    receiver
}

/// Returns the current time on the node's monotonic clock.
#[must_use]
pub fn now() -> LocalTime {
    current_node().now()
}

/// Returns a random number, for example to seed a library's own generator.
#[must_use]
pub fn random() -> u64 {
    current_node().random_u64()
}

/// Returns a future that completes after the given duration of simulated time.
#[track_caller]
pub fn sleep(time: Span) -> Sleep {
    Sleep::start(Rc::downgrade(&current_node()), time, Waiting::new(Awaited::Sleep))
}

/// Wraps a future so that it fails with [`Elapsed`] unless it completes within `time`.
#[track_caller]
pub fn timeout<F: Future>(time: Span, future: F) -> Timeout<F> {
    let sleep = Sleep::start(Rc::downgrade(&current_node()), time, Waiting::new(Awaited::Timeout));
    Timeout { future: Box::pin(future), sleep }
}

/// A future with a time limit. Created by [`timeout`].
#[derive(Debug)]
#[must_use = "futures do nothing unless you `.await` or poll them"]
pub struct Timeout<F> {
    future: Pin<Box<F>>,
    sleep: Sleep,
}

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, Elapsed>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        match self.future.as_mut().poll(cx) {
            Poll::Ready(done) => Poll::Ready(Ok(done)),
            Poll::Pending => Pin::new(&mut self.sleep).poll(cx).map(|()| Err(Elapsed)),
        }
    }
}

/// The future returned by [`sleep`]. Dropping the future cancels its timer.
#[must_use = "futures do nothing unless you `.await` or poll them"]
pub struct Sleep {
    node: Weak<dyn NodeRuntime>,
    alarm: u64,
    waiting: Waiting,
}

impl std::fmt::Debug for Sleep {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Sleep").field(&self.alarm).finish()
    }
}

impl Sleep {
    /// Creates the future and starts its timer immediately.
    pub(super) fn start(node: Weak<dyn NodeRuntime>, time: Span, waiting: Waiting) -> Sleep {
        let alarm = upgrade_node(&node).set_alarm(time);
        Sleep { node, alarm, waiting }
    }
}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let poll = upgrade_node(&self.node).poll_alarm(self.alarm, cx.waker());
        self.waiting.track(poll)
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        if let Some(node) = self.node.upgrade() {
            node.cancel_alarm(self.alarm);
        }
    }
}

fn upgrade_node<T: ?Sized>(node: &Weak<T>) -> Rc<T> {
    blame_protocol(|| node.upgrade().expect("tasks do not outlive their node"))
}
