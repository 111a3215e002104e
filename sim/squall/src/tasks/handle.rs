//! Defines `Handle`, through which an async task interacts with its node.
//!
//! Invariant: a task's effects are applied in order when the task next yields.

use super::backpressure::BlockedSend;
use super::endings::{self, Endings};
use super::inbox::Inbox;
use super::runtime::Sleep;
use super::waits::{Awaited, Waiting};
use super::{Message, SpawnedTask, TaskNode, channel};
use squall_engine::disk::{DiskAccess, DiskError, Ticket};
use squall_engine::ids::{LocalTime, NodeId};
use squall_engine::misuse::blame_protocol;
use squall_engine::node::{Context, Session};
use squall_engine::stream::{Stream, StreamKind};
use squall_engine::units::{Span, SpanRange};
use squall_engine::view::View;
use std::any::Any;
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::rc::{Rc, Weak};
use std::task::{Poll, Waker};

/// An effect that a task has queued, to be run with the context of the current handler.
pub(crate) type Command<M> = Box<dyn FnOnce(&mut Context<'_, TaskNode<M>>)>;
/// A predicate that returns true if a message is the response to a pending request.
type ResponseMatcher<M> = Box<dyn Fn(NodeId, &M) -> bool>;

/// State shared by all tasks of a node.
pub(crate) struct SharedState<M: Message> {
    id: NodeId,
    peers: Vec<NodeId>,
    pub(super) now: LocalTime,
    pub(super) stream: Stream,
    pub(super) view: View,
    pub(super) spawned: Vec<SpawnedTask>,
    pub(super) endings: Endings,
    pub(super) commands: VecDeque<Command<M>>,
    pub(super) blocked_sends: BTreeMap<NodeId, VecDeque<BlockedSend<M>>>,
    pub(super) inbox: Inbox<M>,
    inbox_wakers: Vec<Waker>,
    sessions: VecDeque<(NodeId, Session)>,
    session_wakers: Vec<Waker>,
    /// Requests that are waiting for a response, keyed by request id.
    pub(super) requests: BTreeMap<u64, (ResponseMatcher<M>, channel::OneshotSender<M>)>,
    /// The most recently assigned id. Requests and sleeps share this counter.
    pub(super) last_id: u64,
    pub(super) sleepers: BTreeMap<u64, Option<Waker>>,
    /// Whether the task that is being polled has begun to sleep for no time.
    pub(super) has_zero_sleep: bool,
    pub(super) syncs: Vec<(Ticket, channel::OneshotSender<Result<(), DiskError>>)>,
    /// A value that a task has just passed to `Handle::expose`. Monitors can read it after the
    /// current handler returns.
    pub(super) exposed: Option<Rc<dyn Any>>,
}

impl<M: Message> SharedState<M> {
    pub(super) fn new(cx: &mut Context<'_, TaskNode<M>>) -> SharedState<M> {
        // Tasks get their own random stream, so that they can generate random values without access
        // to the handler's context.
        let seed = cx.random().next_u64();
        SharedState {
            id: cx.id(),
            peers: cx.peers().collect(),
            now: cx.now(),
            stream: Stream::named(seed, StreamKind::Node, "tasks"),
            view: View::default(),
            spawned: Vec::new(),
            endings: Endings::default(),
            commands: VecDeque::new(),
            blocked_sends: BTreeMap::new(),
            inbox: Inbox::new(cx.now()),
            inbox_wakers: Vec::new(),
            sessions: VecDeque::new(),
            session_wakers: Vec::new(),
            requests: BTreeMap::new(),
            last_id: 0,
            sleepers: BTreeMap::new(),
            has_zero_sleep: false,
            syncs: Vec::new(),
            exposed: None,
        }
    }

    /// Delivers a message to the oldest pending request that matches it, or otherwise to the inbox.
    /// Returns the predicate of that request.
    pub(super) fn deliver_message(
        &mut self,
        from: NodeId,
        message: M,
    ) -> Option<ResponseMatcher<M>> {
        let found = self.requests.iter().find(|(_, (is_response, _))| is_response(from, &message));
        if let Some(request_id) = found.map(|(request_id, _)| *request_id)
            && let Some((is_response, sender)) = self.requests.remove(&request_id)
        {
            sender.send(message);
            return Some(is_response);
        }
        self.inbox.push(from, message, self.now);
        wake_all(&mut self.inbox_wakers);
        None
    }

    /// Wakes the task whose sleep timer has fired.
    pub(super) fn wake_sleeper(&mut self, alarm: u64) {
        if let Some(Some(sleeper)) = self.sleepers.remove(&alarm) {
            sleeper.wake();
        }
    }

    pub(super) fn complete_sync(&mut self, ticket: Ticket, result: Result<(), DiskError>) {
        if let Some(index) = self.syncs.iter().position(|(other, _)| *other == ticket) {
            self.syncs.remove(index).1.send(result);
        }
    }

    pub(super) fn session_event(&mut self, peer: NodeId, session_event: Session) {
        self.sessions.push_back((peer, session_event));
        wake_all(&mut self.session_wakers);
    }
}

fn wake_all(wakers: &mut Vec<Waker>) {
    for waker in wakers.drain(..) {
        waker.wake();
    }
}

/// The output of [`Handle::select`], which identifies the future that completed first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Either<A, B> {
    /// The output of the first future.
    Left(A),
    /// The output of the second future.
    Right(B),
}

/// The error returned when a request or a future times out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Elapsed;

impl fmt::Display for Elapsed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the deadline has passed")
    }
}

impl std::error::Error for Elapsed {}

/// A task's handle to its node, used to send and receive messages, sleep, spawn tasks and access
/// the disk. Clone the handle for each task.
///
/// ```
/// use squall::prelude::*;
///
/// /// Retries a request until the peer responds, with a timeout of one second per attempt.
/// async fn ask(cx: &squall::Handle<String>, peer: NodeId) -> String {
///     loop {
///         let answered = move |from, _: &String| from == peer;
///         match cx.request(peer, "well?".to_string(), Span::secs(1), answered).await {
///             Ok(answer) => return answer,
///             Err(squall::Elapsed) => cx.with_context(|cx| cx.note("no answer yet")),
///         }
///     }
/// }
/// # let _ = ask;
/// ```
pub struct Handle<M: Message>(Weak<RefCell<SharedState<M>>>);

impl<M: Message> Clone for Handle<M> {
    fn clone(&self) -> Self {
        Handle(self.0.clone())
    }
}

impl<M: Message> fmt::Debug for Handle<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Handle").field(&self.id()).finish()
    }
}

impl<M: Message> Handle<M> {
    pub(super) fn new(state: &Rc<RefCell<SharedState<M>>>) -> Handle<M> {
        Handle(Rc::downgrade(state))
    }

    /// Calls a closure with mutable access to the node's shared state.
    pub(super) fn with_state<R>(&self, f: impl FnOnce(&mut SharedState<M>) -> R) -> R {
        let state = blame_protocol(|| self.0.upgrade().expect("tasks do not outlive their node"));
        // The state is already borrowed if the handle is used inside one of its own callbacks.
        f(&mut blame_protocol(|| state.borrow_mut()))
    }

    /// Calls a closure with the node's shared state, unless the node has been dropped. Intended for
    /// destructors.
    fn with_state_if_alive<R>(&self, f: impl FnOnce(&mut SharedState<M>) -> R) -> Option<R> {
        self.0.upgrade().map(|state| f(&mut state.borrow_mut()))
    }

    /// Returns the id of this node.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.with_state(|state| state.id)
    }

    /// Returns the ids of all other nodes in the initial cluster.
    #[must_use]
    pub fn peers(&self) -> Vec<NodeId> {
        self.with_state(|state| state.peers.clone())
    }

    /// Returns the current time on this node's monotonic clock.
    #[must_use]
    pub fn now(&self) -> LocalTime {
        self.with_state(|state| state.now)
    }

    /// Calls a closure with the node's random stream and returns the closure's result.
    pub fn random<R>(&self, sample: impl FnOnce(&mut Stream) -> R) -> R {
        self.with_state(|state| sample(&mut state.stream))
    }

    /// Returns a random duration within `range`.
    #[must_use]
    pub fn random_span(&self, range: SpanRange) -> Span {
        self.random(|stream| stream.span(range))
    }

    /// Sends a message to a node or client.
    pub fn send(&self, to: NodeId, message: M) {
        self.with_context(move |cx| cx.send(to, message));
    }

    /// Sends a message to every other node.
    pub fn broadcast(&self, message: M) {
        self.with_context(move |cx| cx.broadcast(message));
    }

    /// Queues a closure to run with the handler's [`Context`], for example to record coverage
    /// marks, metrics, notes or claims.
    pub fn with_context(&self, action: impl FnOnce(&mut Context<'_, TaskNode<M>>) + 'static) {
        self.with_state(|state| state.commands.push_back(Box::new(action)));
    }

    /// Runs a closure like [`Handle::with_context`] and waits for its result.
    pub async fn query_context<R: 'static>(
        &self,
        query: impl FnOnce(&mut Context<'_, TaskNode<M>>) -> R + 'static,
    ) -> R {
        let (sender, receiver) = channel::oneshot();
        self.with_context(move |cx| sender.send(query(cx)));
        receiver.recv().await.expect("queued commands run before the task is polled again")
    }

    /// Runs a closure with access to the node's disk and waits for its result.
    pub async fn disk<R: 'static>(
        &self,
        access: impl for<'d> FnOnce(DiskAccess<'d>) -> R + 'static,
    ) -> R {
        self.query_context(move |cx| access(cx.disk())).await
    }

    /// Waits until all earlier writes are durable. Other tasks keep running during the sync.
    ///
    /// # Errors
    /// Returns an error if the disk fails.
    #[track_caller]
    pub fn sync(&self) -> impl Future<Output = Result<(), DiskError>> {
        self.run_sync(Waiting::new(Awaited::Sync))
    }

    async fn run_sync(&self, mut waiting: Waiting) -> Result<(), DiskError> {
        let (sender, mut receiver) = channel::oneshot();
        let handle = self.clone();
        self.with_context(move |cx| {
            let ticket = cx.disk().begin_sync();
            handle.with_state(|state| state.syncs.push((ticket, sender)));
        });
        let result = poll_fn(|cx| waiting.track(Pin::new(&mut receiver).poll(cx))).await;
        result.expect("a pending sync completes unless the node is dropped")
    }

    /// Replaces the node's view, which holds the fields that appear in traces.
    pub fn update_view(&self, update_view: impl FnOnce(&mut View)) {
        let mut view = View::default();
        update_view(&mut view);
        self.with_state(|state| state.view = view);
    }

    /// Makes a value available to the protocol's monitors through [`TaskNode::exposed`]. Tasks can
    /// keep updating the value through interior mutability.
    pub fn expose(&self, value: Rc<impl Any>) {
        drop(self.with_state(|state| state.exposed.replace(value)));
    }

    /// Spawns a new task on this node. The returned receiver can be awaited for the task's result,
    /// or dropped. If the result is an `Err` that no task receives, the trace notes that.
    #[track_caller]
    pub fn spawn<T: 'static>(
        &self,
        task: impl Future<Output = T> + 'static,
    ) -> channel::OneshotReceiver<T> {
        let (task, receiver) = endings::joinable(task);
        self.with_state(|state| state.spawned.push(task));
        receiver
    }

    /// Receives the next message that is not the response to a pending request.
    #[track_caller]
    pub fn recv(&self) -> impl Future<Output = (NodeId, M)> {
        let mut waiting = Waiting::new(Awaited::Message);
        poll_fn(move |cx| {
            waiting.track(self.with_state(|state| match state.inbox.pop(state.now) {
                Some(arrived) => Poll::Ready(arrived),
                None => {
                    state.inbox_wakers.push(cx.waker().clone());
                    Poll::Pending
                }
            }))
        })
    }

    /// Waits until a session with another node or client goes up or down. Sessions exist only on
    /// stream links.
    #[track_caller]
    pub fn session(&self) -> impl Future<Output = (NodeId, Session)> {
        let mut waiting = Waiting::new(Awaited::Session);
        poll_fn(move |cx| {
            waiting.track(self.with_state(|state| match state.sessions.pop_front() {
                Some(event) => Poll::Ready(event),
                None => {
                    state.session_wakers.push(cx.waker().clone());
                    Poll::Pending
                }
            }))
        })
    }

    /// Sends a message and waits for the first incoming message for which `is_response` returns
    /// true. The response is not delivered to [`Handle::recv`].
    ///
    /// # Errors
    /// Returns an error if no response arrives within `deadline`.
    #[track_caller]
    pub fn request(
        &self,
        to: NodeId,
        message: M,
        deadline: Span,
        is_response: impl Fn(NodeId, &M) -> bool + 'static,
    ) -> impl Future<Output = Result<M, Elapsed>> {
        self.run_request(Waiting::new(Awaited::Response(to)), to, message, deadline, is_response)
    }

    async fn run_request(
        &self,
        waiting: Waiting,
        to: NodeId,
        message: M,
        deadline: Span,
        is_response: impl Fn(NodeId, &M) -> bool + 'static,
    ) -> Result<M, Elapsed> {
        let (sender, receiver) = channel::oneshot();
        let request_id = self.with_state(|state| {
            state.last_id += 1;
            state.requests.insert(state.last_id, (Box::new(is_response), sender));
            state.last_id
        });
        let _guard = RequestGuard { handle: self, request_id };
        self.send(to, message);
        let response = self.run_timeout(waiting, deadline, receiver.recv()).await?;
        Ok(response.expect("a pending request stays registered while it is awaited"))
    }

    /// Sleeps for the given duration of simulated time.
    #[track_caller]
    pub fn sleep(&self, time: Span) -> impl Future<Output = ()> {
        self.run_sleep(Waiting::new(Awaited::Sleep), time)
    }

    async fn run_sleep(&self, waiting: Waiting, time: Span) {
        Sleep::start(self.0.clone(), time, waiting).await;
    }

    /// Waits at most `time` for a future to complete.
    ///
    /// # Errors
    /// Returns an error if the future does not complete in time.
    #[track_caller]
    pub fn timeout<T>(
        &self,
        time: Span,
        future: impl Future<Output = T>,
    ) -> impl Future<Output = Result<T, Elapsed>> {
        self.run_timeout(Waiting::new(Awaited::Timeout), time, future)
    }

    async fn run_timeout<T>(
        &self,
        waiting: Waiting,
        time: Span,
        future: impl Future<Output = T>,
    ) -> Result<T, Elapsed> {
        let (mut future, mut sleep) = (pin!(future), pin!(self.run_sleep(waiting, time)));
        poll_fn(|cx| match future.as_mut().poll(cx) {
            Poll::Ready(done) => Poll::Ready(Ok(done)),
            Poll::Pending => sleep.as_mut().poll(cx).map(|()| Err(Elapsed)),
        })
        .await
    }

    /// Waits until either of two futures completes. If both are ready, the seed determines the
    /// winner.
    #[track_caller]
    pub fn select<A, B>(
        &self,
        left: impl Future<Output = A>,
        right: impl Future<Output = B>,
    ) -> impl Future<Output = Either<A, B>> {
        self.run_select(Waiting::new(Awaited::Branches), left, right)
    }

    async fn run_select<A, B>(
        &self,
        mut waiting: Waiting,
        left: impl Future<Output = A>,
        right: impl Future<Output = B>,
    ) -> Either<A, B> {
        let (mut left, mut right) = (pin!(left), pin!(right));
        poll_fn(|cx| {
            let left_first = self.flip_coin();
            if left_first && let Poll::Ready(done) = left.as_mut().poll(cx) {
                return Poll::Ready(Either::Left(done));
            }
            if let Poll::Ready(done) = right.as_mut().poll(cx) {
                return Poll::Ready(Either::Right(done));
            }
            waiting.track(if left_first {
                Poll::Pending
            } else {
                left.as_mut().poll(cx).map(Either::Left)
            })
        })
        .await
    }

    /// Waits until both futures complete. The seed determines the order in which they are polled.
    #[track_caller]
    pub fn join<A, B>(
        &self,
        left: impl Future<Output = A>,
        right: impl Future<Output = B>,
    ) -> impl Future<Output = (A, B)> {
        self.run_join(Waiting::new(Awaited::Branches), left, right)
    }

    async fn run_join<A, B>(
        &self,
        mut waiting: Waiting,
        left: impl Future<Output = A>,
        right: impl Future<Output = B>,
    ) -> (A, B) {
        let (mut left, mut right) = (pin!(left), pin!(right));
        let (mut first, mut second) = (None, None);
        poll_fn(|cx| {
            let left_first = self.flip_coin();
            for poll_left in [left_first, !left_first] {
                if poll_left && first.is_none() {
                    first = ready_value(left.as_mut().poll(cx));
                }
                if !poll_left && second.is_none() {
                    second = ready_value(right.as_mut().poll(cx));
                }
            }
            match (first.take(), second.take()) {
                (Some(one), Some(other)) => Poll::Ready((one, other)),
                halves => {
                    (first, second) = halves;
                    waiting.track(Poll::Pending)
                }
            }
        })
        .await
    }

    fn flip_coin(&self) -> bool {
        self.random(|stream| stream.below(2) == 0)
    }
}

fn ready_value<T>(poll: Poll<T>) -> Option<T> {
    match poll {
        Poll::Ready(done) => Some(done),
        Poll::Pending => None,
    }
}

/// Unregisters a pending request when its future completes or is dropped.
struct RequestGuard<'a, M: Message> {
    handle: &'a Handle<M>,
    request_id: u64,
}

impl<M: Message> Drop for RequestGuard<'_, M> {
    fn drop(&mut self) {
        drop(self.handle.with_state_if_alive(|state| state.requests.remove(&self.request_id)));
    }
}
