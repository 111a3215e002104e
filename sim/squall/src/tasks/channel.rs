//! Channels between the tasks of a node: bounded, unbounded, oneshot and watch.
//!
//! The channels behave like tokio's, but run on one thread and in simulated time.
//!
//! ```
//! use squall::channel;
//!
//! let (sender, mut receiver) = channel::bounded(2);
//! assert_eq!(sender.try_send("a"), Ok(()));
//! assert_eq!(sender.try_send("b"), Ok(()));
//! assert_eq!(sender.try_send("c"), Err("c")); // the channel is full
//! assert_eq!(receiver.try_recv(), Some("a"));
//! ```

#[doc(hidden)]
pub use crate::compat::channel::*;

use super::endings::TaskError;
use super::waits::{Awaited, Waiting};
use squall_engine::misuse::blame_protocol;
use std::cell::{Ref, RefCell};
use std::collections::VecDeque;
use std::fmt;
use std::future::poll_fn;
use std::panic::Location;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

/// The error returned when the other end of a channel has been dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Closed;

impl fmt::Display for Closed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the channel is closed")
    }
}

impl std::error::Error for Closed {}

/// State shared by the senders and the receiver of a channel.
#[derive(Debug)]
struct ChannelState<T> {
    values: VecDeque<T>,
    capacity: usize,
    senders: usize,
    has_receiver: bool,
    /// Set if the value is the `Err` that a task returned.
    task_error: Option<Rc<TaskError>>,
    wakers: Vec<Waker>,
}

impl<T> ChannelState<T> {
    fn wake_all(&mut self) {
        for waker in self.wakers.drain(..) {
            waker.wake();
        }
    }
}

/// The sending end of a channel.
#[derive(Debug)]
pub struct Sender<T>(Rc<RefCell<ChannelState<T>>>);

/// The receiving end of a channel.
#[derive(Debug)]
pub struct Receiver<T>(Rc<RefCell<ChannelState<T>>>);

/// Creates an unbounded channel. [`Sender::send`] must still be awaited; use [`Sender::try_send`]
/// to send without awaiting.
#[must_use]
pub fn unbounded<T>() -> (Sender<T>, Receiver<T>) {
    bounded(usize::MAX)
}

/// Creates a channel that buffers up to `capacity` values. Sending to a full channel waits until
/// there is space.
///
/// # Panics
/// Panics if `capacity` is 0.
#[must_use]
pub fn bounded<T>(capacity: usize) -> (Sender<T>, Receiver<T>) {
    blame_protocol(|| assert!(capacity > 0, "a channel holds at least one value"));
    let (values, wakers) = (VecDeque::new(), Vec::new());
    let state =
        ChannelState { values, capacity, senders: 1, has_receiver: true, task_error: None, wakers };
    let state = Rc::new(RefCell::new(state));
    (Sender(state.clone()), Receiver(state))
}

/// A sender that does not keep the channel open.
#[derive(Debug)]
pub struct WeakSender<T>(Rc<RefCell<ChannelState<T>>>);

impl<T> WeakSender<T> {
    /// Returns a [`Sender`], or `None` if all senders have been dropped.
    #[must_use]
    pub fn upgrade(&self) -> Option<Sender<T>> {
        let mut state = self.0.borrow_mut();
        if state.senders == 0 {
            return None;
        }
        state.senders += 1;
        Some(Sender(self.0.clone()))
    }
}

impl<T> Clone for WeakSender<T> {
    fn clone(&self) -> Self {
        WeakSender(self.0.clone())
    }
}

impl<T> Sender<T> {
    /// Returns a [`WeakSender`], which does not keep the channel open.
    #[must_use]
    pub fn downgrade(&self) -> WeakSender<T> {
        WeakSender(self.0.clone())
    }

    /// Sends a value, waiting until the channel has capacity.
    ///
    /// # Errors
    /// Returns an error if the receiver has been dropped.
    #[track_caller]
    pub fn send(&self, value: T) -> impl Future<Output = Result<(), Closed>> {
        let waiting = Waiting::new(Awaited::ChannelRoom);
        async move { self.run_send(waiting, value).await.map_err(|_| Closed) }
    }

    /// Sends a value like [`Sender::send`], but returns the value on failure.
    ///
    /// # Errors
    /// Returns the value as the error if the receiver has been dropped.
    #[track_caller]
    pub fn send_or_return(&self, value: T) -> impl Future<Output = Result<(), T>> {
        self.run_send(Waiting::new(Awaited::ChannelRoom), value)
    }

    async fn run_send(&self, mut waiting: Waiting, value: T) -> Result<(), T> {
        let mut value = Some(value);
        poll_fn(|cx| {
            let mut state = self.0.borrow_mut();
            if state.has_receiver && state.values.len() >= state.capacity {
                state.wakers.push(cx.waker().clone());
                return waiting.track(Poll::Pending);
            }
            let value = blame_protocol(|| value.take().expect("nobody polls what has ended"));
            if !state.has_receiver {
                return Poll::Ready(Err(value));
            }
            state.values.push_back(value);
            state.wake_all();
            Poll::Ready(Ok(()))
        })
        .await
    }

    /// Sends a value without waiting.
    ///
    /// # Errors
    /// Returns the value as the error if the channel is full or the receiver has been dropped.
    pub fn try_send(&self, value: T) -> Result<(), T> {
        let mut state = self.0.borrow_mut();
        if !state.has_receiver || state.values.len() >= state.capacity {
            return Err(value);
        }
        state.values.push_back(value);
        state.wake_all();
        Ok(())
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        self.0.borrow_mut().senders += 1;
        Sender(self.0.clone())
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        let mut state = self.0.borrow_mut();
        state.senders -= 1;
        state.wake_all();
    }
}

impl<T> Receiver<T> {
    /// Receives the next value. Returns `None` if the channel is empty and all senders have been
    /// dropped.
    #[track_caller]
    pub fn recv(&mut self) -> impl Future<Output = Option<T>> {
        let mut waiting = Waiting::new(Awaited::ChannelValue);
        poll_fn(move |cx| waiting.track(self.poll_recv(cx)))
    }

    /// Receives a value without waiting. Returns `None` if the channel is empty.
    pub fn try_recv(&mut self) -> Option<T> {
        let mut state = self.0.borrow_mut();
        let value = state.values.pop_front();
        state.wake_all();
        value
    }
}

impl<T> Receiver<T> {
    /// Returns true if all senders have been dropped. The channel may still contain buffered
    /// values.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.0.borrow().senders == 0
    }

    /// Polls for the next value. Yields `None` once the channel is empty and closed.
    fn poll_recv(&mut self, cx: &mut Context<'_>) -> Poll<Option<T>> {
        let mut state = self.0.borrow_mut();
        match state.values.pop_front() {
            Some(value) => {
                if let Some(error) = &state.task_error {
                    error.is_joined.set(true);
                }
                state.wake_all();
                Poll::Ready(Some(value))
            }
            None if state.senders == 0 => Poll::Ready(None),
            None => {
                state.wakers.push(cx.waker().clone());
                Poll::Pending
            }
        }
    }
}

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        let mut state = self.0.borrow_mut();
        state.has_receiver = false;
        state.wake_all();
    }
}

/// Creates a channel that transfers a single value.
///
/// ```
/// use squall::channel;
///
/// let (sender, receiver) = channel::oneshot();
/// sender.send(7);
/// # let mut receiver = std::pin::pin!(receiver.recv());
/// # let mut waiting = std::task::Context::from_waker(std::task::Waker::noop());
/// # assert_eq!(receiver.as_mut().poll(&mut waiting), std::task::Poll::Ready(Some(7)));
/// // In a task: `let value = receiver.recv().await;`
/// ```
#[must_use]
#[track_caller]
pub fn oneshot<T>() -> (OneshotSender<T>, OneshotReceiver<T>) {
    oneshot_for(Awaited::Oneshot(Location::caller()))
}

/// Creates a oneshot channel whose receiver is reported as waiting for `awaited`.
pub(super) fn oneshot_for<T>(awaited: Awaited) -> (OneshotSender<T>, OneshotReceiver<T>) {
    let (sender, receiver) = bounded(1);
    (OneshotSender(sender), OneshotReceiver(receiver, Waiting::new(awaited)))
}

/// The sending end of a oneshot channel.
#[derive(Debug)]
pub struct OneshotSender<T>(Sender<T>);

impl<T> OneshotSender<T> {
    /// Sends the value, or discards it if the receiver has been dropped.
    pub fn send(self, value: T) {
        drop(self.0.try_send(value));
    }

    /// Sends the `Err` that a task returned. The channel holds `error` until it is dropped.
    pub(super) fn send_error(self, value: T, error: Rc<TaskError>) {
        self.0.0.borrow_mut().task_error = Some(error);
        self.send(value);
    }

    /// Sends the value and reports whether the receiver still exists.
    ///
    /// # Errors
    /// Returns the value as the error if the receiver has been dropped.
    pub fn try_send(self, value: T) -> Result<(), T> {
        self.0.try_send(value)
    }
}

/// The receiving end of a oneshot channel. It can be awaited directly as a future.
#[derive(Debug)]
pub struct OneshotReceiver<T>(Receiver<T>, Waiting);

impl<T> Future for OneshotReceiver<T> {
    type Output = Result<T, Closed>;

    // The caller is the `.await`.
    #[track_caller]
    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<T, Closed>> {
        self.1.move_to_caller();
        self.poll_recv(cx).map(|value| value.ok_or(Closed))
    }
}

impl<T> OneshotReceiver<T> {
    /// Waits for the value. Returns `None` if the sender was dropped without sending.
    #[track_caller]
    pub fn recv(mut self) -> impl Future<Output = Option<T>> {
        self.1.move_to_caller();
        async move { poll_fn(|cx| self.poll_recv(cx)).await }
    }

    fn poll_recv(&mut self, cx: &mut Context<'_>) -> Poll<Option<T>> {
        self.1.track(self.0.poll_recv(cx))
    }
}

/// State shared by the senders and receivers of a watch channel.
#[derive(Debug)]
struct WatchState<T> {
    value: T,
    version: u64,
    senders: usize,
    wakers: Vec<Waker>,
}

impl<T> WatchState<T> {
    fn wake_all(&mut self) {
        for waker in self.wakers.drain(..) {
            waker.wake();
        }
    }
}

/// Creates a watch channel, in which any number of receivers observe the most recently sent value.
///
/// ```
/// use squall::channel;
///
/// let (sender, receiver) = channel::watch("starting");
/// sender.send("ready");
/// assert_eq!(receiver.latest(), "ready");
/// ```
#[must_use]
pub fn watch<T>(value: T) -> (WatchSender<T>, WatchReceiver<T>) {
    let state = WatchState { value, version: 0, senders: 1, wakers: Vec::new() };
    let state = Rc::new(RefCell::new(state));
    (WatchSender(state.clone()), WatchReceiver { state, seen_version: 0 })
}

/// The sending end of a watch channel.
#[derive(Debug)]
pub struct WatchSender<T>(Rc<RefCell<WatchState<T>>>);

impl<T> WatchSender<T> {
    /// Replaces the current value and notifies the receivers.
    pub fn send(&self, value: T) {
        self.send_if(|current| {
            *current = value;
            true
        });
    }

    /// Modifies the value in place and notifies the receivers only if `change` returns true.
    /// Returns the result of `change`.
    pub fn send_if(&self, change: impl FnOnce(&mut T) -> bool) -> bool {
        let mut state = self.0.borrow_mut();
        let is_modified = change(&mut state.value);
        if is_modified {
            state.version += 1;
            state.wake_all();
        }
        is_modified
    }

    /// Borrows the latest value. Do not hold the borrow across an `.await`.
    #[must_use]
    pub fn borrow(&self) -> Ref<'_, T> {
        Ref::map(self.0.borrow(), |state| &state.value)
    }

    /// Creates a receiver for which the current value is already marked as seen.
    #[must_use]
    pub fn subscribe(&self) -> WatchReceiver<T> {
        WatchReceiver { state: self.0.clone(), seen_version: self.0.borrow().version }
    }
}

impl<T> Clone for WatchSender<T> {
    fn clone(&self) -> Self {
        self.0.borrow_mut().senders += 1;
        WatchSender(self.0.clone())
    }
}

impl<T> Drop for WatchSender<T> {
    fn drop(&mut self) {
        let mut state = self.0.borrow_mut();
        state.senders -= 1;
        state.wake_all();
    }
}

/// The receiving end of a watch channel.
#[derive(Debug)]
pub struct WatchReceiver<T> {
    state: Rc<RefCell<WatchState<T>>>,
    seen_version: u64,
}

impl<T> Clone for WatchReceiver<T> {
    fn clone(&self) -> Self {
        WatchReceiver { state: self.state.clone(), seen_version: self.seen_version }
    }
}

impl<T> WatchReceiver<T> {
    /// Borrows the latest value. Do not hold the borrow across an `.await`.
    #[must_use]
    pub fn borrow(&self) -> Ref<'_, T> {
        Ref::map(self.state.borrow(), |state| &state.value)
    }

    /// Borrows the latest value and marks it as seen.
    #[must_use]
    pub fn borrow_and_update(&mut self) -> Ref<'_, T> {
        self.seen_version = self.state.borrow().version;
        self.borrow()
    }

    /// Waits for a value that this receiver has not seen yet, and marks that value as seen.
    ///
    /// # Errors
    /// Returns an error if there is no unseen value and all senders have been dropped.
    #[track_caller]
    pub fn wait_for_update(&mut self) -> impl Future<Output = Result<(), Closed>> {
        self.run_wait(Waiting::new(Awaited::WatchUpdate))
    }

    async fn run_wait(&mut self, mut waiting: Waiting) -> Result<(), Closed> {
        poll_fn(|cx| {
            let mut state = self.state.borrow_mut();
            if state.version > self.seen_version {
                self.seen_version = state.version;
                return Poll::Ready(Ok(()));
            }
            if state.senders == 0 {
                return Poll::Ready(Err(Closed));
            }
            state.wakers.push(cx.waker().clone());
            waiting.track(Poll::Pending)
        })
        .await
    }
}

impl<T: Clone> WatchReceiver<T> {
    /// Returns a clone of the latest value.
    #[must_use]
    pub fn latest(&self) -> T {
        self.borrow().clone()
    }

    /// Waits for a value that this receiver has not seen yet. Returns `None` if there is no such
    /// value and all senders have been dropped.
    #[track_caller]
    pub fn changed(&mut self) -> impl Future<Output = Option<T>> {
        let waiting = Waiting::new(Awaited::WatchUpdate);
        async move { self.run_wait(waiting).await.ok().map(|()| self.latest()) }
    }
}
