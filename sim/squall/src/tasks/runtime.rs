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

use super::handle::State;
use super::{Alarm, Elapsed, Job, Message, channel};
use squall_engine::ids::LocalTime;
use squall_engine::misuse::blame_protocol;
use squall_engine::units::Span;
use std::cell::RefCell;
use std::pin::Pin;
use std::rc::{Rc, Weak};
use std::task::{Context, Poll, Waker};

thread_local! {
    /// The node whose task is currently running. It is set only while a handler runs.
    static HOME: RefCell<Option<Rc<dyn Home>>> = const { RefCell::new(None) };
}

/// The node services that tasks can use without knowing the message type.
pub(super) trait Home {
    fn now(&self) -> LocalTime;
    fn draw(&self) -> u64;
    fn adopt(&self, job: Job);
    fn set_alarm(&self, time: Span) -> u64;
    fn wait_for(&self, alarm: u64, waiting: &Waker) -> Poll<()>;
    fn cancel_alarm(&self, alarm: u64);
}

impl<M: Message> Home for RefCell<State<M>> {
    fn now(&self) -> LocalTime {
        blame_protocol(|| self.borrow()).now
    }

    fn draw(&self) -> u64 {
        blame_protocol(|| self.borrow_mut()).stream.long()
    }

    fn adopt(&self, job: Job) {
        self.borrow_mut().spawned.push(job);
    }

    fn set_alarm(&self, time: Span) -> u64 {
        let mut state = self.borrow_mut();
        state.counted += 1;
        let alarm = state.counted;
        state.sleepers.insert(alarm, None);
        state.commands.push_back(Box::new(move |cx| cx.set_timer(Alarm(alarm), time)));
        alarm
    }

    fn wait_for(&self, alarm: u64, waiting: &Waker) -> Poll<()> {
        match self.borrow_mut().sleepers.get_mut(&alarm) {
            None => Poll::Ready(()),
            Some(waker) => {
                *waker = Some(waiting.clone());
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
pub(super) struct Entered(Option<Rc<dyn Home>>);

impl Entered {
    pub(super) fn into(home: Rc<dyn Home>) -> Entered {
        Entered(HOME.replace(Some(home)))
    }
}

impl Drop for Entered {
    fn drop(&mut self) {
        HOME.set(self.0.take());
    }
}

fn home() -> Rc<dyn Home> {
    let home = HOME.with_borrow(Clone::clone);
    blame_protocol(|| home.expect("squall::runtime can only be used from a node's task"))
}

/// Spawns a task on the current node. The returned receiver can be awaited for the task's result,
/// or dropped.
///
/// # Panics
/// Panics if called outside a node's task, like every function in this module.
pub fn spawn<T: 'static>(task: impl Future<Output = T> + 'static) -> channel::OneshotReceiver<T> {
    let (sender, receiver) = channel::oneshot();
    home().adopt(Box::pin(async move { sender.send(task.await) }));
    receiver
}

/// Returns the current time on the node's monotonic clock.
#[must_use]
pub fn now() -> LocalTime {
    home().now()
}

/// Returns a random number, for example to seed a library's own generator.
#[must_use]
pub fn random() -> u64 {
    home().draw()
}

/// Returns a future that completes after the given duration of simulated time.
pub fn sleep(time: Span) -> Sleep {
    Sleep::begin(Rc::downgrade(&home()), time)
}

/// Wraps a future so that it fails with [`Elapsed`] unless it completes within `time`.
pub fn timeout<F: Future>(time: Span, what: F) -> Timeout<F> {
    Timeout { what: Box::pin(what), sleep: sleep(time) }
}

/// A future with a time limit. Created by [`timeout`].
#[derive(Debug)]
#[must_use = "futures do nothing unless you `.await` or poll them"]
pub struct Timeout<F> {
    what: Pin<Box<F>>,
    sleep: Sleep,
}

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, Elapsed>;

    fn poll(mut self: Pin<&mut Self>, waiting: &mut Context<'_>) -> Poll<Self::Output> {
        match self.what.as_mut().poll(waiting) {
            Poll::Ready(done) => Poll::Ready(Ok(done)),
            Poll::Pending => Pin::new(&mut self.sleep).poll(waiting).map(|()| Err(Elapsed)),
        }
    }
}

/// The future returned by [`sleep`]. Dropping the future cancels its timer.
#[must_use = "futures do nothing unless you `.await` or poll them"]
pub struct Sleep {
    home: Weak<dyn Home>,
    alarm: u64,
}

impl std::fmt::Debug for Sleep {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Sleep").field(&self.alarm).finish()
    }
}

impl Sleep {
    /// Creates the future and starts its timer immediately.
    pub(super) fn begin(home: Weak<dyn Home>, time: Span) -> Sleep {
        let alarm = upgrade(&home).set_alarm(time);
        Sleep { home, alarm }
    }
}

impl Future for Sleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, waiting: &mut Context<'_>) -> Poll<()> {
        let home = upgrade(&self.home);
        home.wait_for(self.alarm, waiting.waker())
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        if let Some(home) = self.home.upgrade() {
            home.cancel_alarm(self.alarm);
        }
    }
}

fn upgrade<T: ?Sized>(home: &Weak<T>) -> Rc<T> {
    blame_protocol(|| home.upgrade().expect("tasks do not outlive their node"))
}
