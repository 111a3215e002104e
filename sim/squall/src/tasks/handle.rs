//! What a task sees of its node, and how it acts.
//!
//! The invariant: effects take place in their order when the task next waits.

use super::runtime::Sleep;
use super::{Job, Message, TaskNode, channel};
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
use std::pin::pin;
use std::rc::{Rc, Weak};
use std::task::{Poll, Waker};

/// What a task wants done, with the context of the node's handler.
pub(crate) type Command<M> = Box<dyn FnOnce(&mut Context<'_, TaskNode<M>>)>;
/// Whether a message is the answer to a request.
type Answers<M> = Box<dyn Fn(NodeId, &M) -> bool>;

/// What the tasks of a node share.
pub(crate) struct State<M: Message> {
    id: NodeId,
    peers: Vec<NodeId>,
    pub(super) now: LocalTime,
    pub(super) stream: Stream,
    pub(super) view: View,
    pub(super) spawned: Vec<Job>,
    pub(super) commands: VecDeque<Command<M>>,
    inbox: VecDeque<(NodeId, M)>,
    readers: Vec<Waker>,
    sessions: VecDeque<(NodeId, Session)>,
    listeners: Vec<Waker>,
    /// The requests that wait for an answer, by number.
    requests: BTreeMap<u64, (Answers<M>, channel::OneshotSender<M>)>,
    /// Numbers requests and sleeps.
    pub(super) counted: u64,
    pub(super) sleepers: BTreeMap<u64, Option<Waker>>,
    pub(super) syncs: Vec<(Ticket, channel::OneshotSender<Result<(), DiskError>>)>,
    /// What monitors may see from now on.
    pub(super) exposed: Option<Rc<dyn Any>>,
}

impl<M: Message> State<M> {
    pub(super) fn new(cx: &mut Context<'_, TaskNode<M>>) -> State<M> {
        // The tasks have a stream of their own, so that they can draw outside of a handler too.
        let seed = cx.random().long();
        State {
            id: cx.id(),
            peers: cx.peers().collect(),
            now: cx.now(),
            stream: Stream::named(seed, StreamKind::Node, "tasks"),
            view: View::default(),
            spawned: Vec::new(),
            commands: VecDeque::new(),
            inbox: VecDeque::new(),
            readers: Vec::new(),
            sessions: VecDeque::new(),
            listeners: Vec::new(),
            requests: BTreeMap::new(),
            counted: 0,
            sleepers: BTreeMap::new(),
            syncs: Vec::new(),
            exposed: None,
        }
    }

    /// Hands a message to the oldest request that it answers, or puts it into the inbox.
    pub(super) fn arrive(&mut self, from: NodeId, message: M) {
        let found = self.requests.iter().find(|(_, (answers, _))| answers(from, &message));
        if let Some(number) = found.map(|(number, _)| *number)
            && let Some((_, sender)) = self.requests.remove(&number)
        {
            return sender.send(message);
        }
        self.inbox.push_back((from, message));
        wake_all(&mut self.readers);
    }

    /// A sleep is over.
    pub(super) fn ring(&mut self, alarm: u64) {
        if let Some(Some(sleeper)) = self.sleepers.remove(&alarm) {
            sleeper.wake();
        }
    }

    pub(super) fn synced(&mut self, ticket: Ticket, result: Result<(), DiskError>) {
        if let Some(index) = self.syncs.iter().position(|(other, _)| *other == ticket) {
            self.syncs.remove(index).1.send(result);
        }
    }

    pub(super) fn session(&mut self, peer: NodeId, session: Session) {
        self.sessions.push_back((peer, session));
        wake_all(&mut self.listeners);
    }
}

fn wake_all(waiting: &mut Vec<Waker>) {
    for waker in waiting.drain(..) {
        waker.wake();
    }
}

/// The one of two futures that was ready first: see [`Handle::select`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Either<A, B> {
    /// The first argument.
    Left(A),
    /// The second argument.
    Right(B),
}

/// The deadline of a request or timeout has passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Elapsed;

impl fmt::Display for Elapsed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the deadline has passed")
    }
}

impl std::error::Error for Elapsed {}

/// What a task sees of its node, and how it acts. Clone it for every task.
///
/// ```
/// use squall::prelude::*;
///
/// /// Asks a peer until it answers, a second each time.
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
pub struct Handle<M: Message>(Weak<RefCell<State<M>>>);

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
    pub(super) fn new(state: &Rc<RefCell<State<M>>>) -> Handle<M> {
        Handle(Rc::downgrade(state))
    }

    /// Borrows what all tasks of the node share.
    pub(super) fn with<R>(&self, look: impl FnOnce(&mut State<M>) -> R) -> R {
        let state = blame_protocol(|| self.0.upgrade().expect("tasks do not outlive their node"));
        // It is borrowed if a closure that the handle runs uses the handle.
        look(&mut blame_protocol(|| state.borrow_mut()))
    }

    /// The same, for a task that may be dropped together with its node.
    pub(super) fn if_alive(&self, look: impl FnOnce(&mut State<M>)) {
        if let Some(state) = self.0.upgrade() {
            look(&mut state.borrow_mut());
        }
    }

    /// This node.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.with(|state| state.id)
    }

    /// Every other node of the cluster as it was when the run began.
    #[must_use]
    pub fn peers(&self) -> Vec<NodeId> {
        self.with(|state| state.peers.clone())
    }

    /// The time of this node's monotonic clock.
    #[must_use]
    pub fn now(&self) -> LocalTime {
        self.with(|state| state.now)
    }

    /// Draws random numbers.
    pub fn random<R>(&self, draw: impl FnOnce(&mut Stream) -> R) -> R {
        self.with(|state| draw(&mut state.stream))
    }

    /// Draws a random span.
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

    /// Does what a handler could do with its context: marks, measures, notes, claims.
    pub fn with_context(&self, act: impl FnOnce(&mut Context<'_, TaskNode<M>>) + 'static) {
        self.with(|state| state.commands.push_back(Box::new(act)));
    }

    /// The former name of [`Handle::with_context`].
    #[doc(hidden)]
    pub fn tell(&self, act: impl FnOnce(&mut Context<'_, TaskNode<M>>) + 'static) {
        self.with_context(act);
    }

    /// The same as [`Handle::with_context`], and waits for the result.
    pub async fn ask<R: 'static>(
        &self,
        ask: impl FnOnce(&mut Context<'_, TaskNode<M>>) -> R + 'static,
    ) -> R {
        let (sender, receiver) = channel::oneshot();
        self.with_context(move |cx| sender.send(ask(cx)));
        receiver.recv().await.expect("what is asked is done before the task runs again")
    }

    /// Uses the disk, and waits for the result.
    pub async fn disk<R: 'static>(
        &self,
        using: impl for<'d> FnOnce(DiskAccess<'d>) -> R + 'static,
    ) -> R {
        self.ask(move |cx| using(cx.disk())).await
    }

    /// Waits until everything written before is durable. Other tasks go on meanwhile.
    ///
    /// # Errors
    /// If the disk failed.
    pub async fn sync(&self) -> Result<(), DiskError> {
        let (sender, receiver) = channel::oneshot();
        let tasks = self.clone();
        self.with_context(move |cx| {
            let ticket = cx.disk().begin_sync();
            tasks.with(|state| state.syncs.push((ticket, sender)));
        });
        receiver.await.expect("a sync that was begun ends, or the node is gone")
    }

    /// Sets what the node shows of itself from now on.
    pub fn show(&self, show: impl FnOnce(&mut View)) {
        let mut view = View::default();
        show(&mut view);
        self.with(|state| state.view = view);
    }

    /// Lets the protocol's monitors see this value: [`TaskNode::exposed`]. Tasks may go on changing
    /// what is in its cells.
    pub fn expose(&self, value: Rc<impl Any>) {
        self.with(|state| state.exposed = Some(value));
    }

    /// Starts another task. Its result can be waited for, or ignored.
    pub fn spawn<T: 'static>(
        &self,
        task: impl Future<Output = T> + 'static,
    ) -> channel::OneshotReceiver<T> {
        let (sender, receiver) = channel::oneshot();
        let job = async move { sender.send(task.await) };
        self.with(|state| state.spawned.push(Box::pin(job)));
        receiver
    }

    /// Receives the next message that does not answer a request.
    pub async fn recv(&self) -> (NodeId, M) {
        poll_fn(|waiting| {
            self.with(|state| match state.inbox.pop_front() {
                Some(arrived) => Poll::Ready(arrived),
                None => {
                    state.readers.push(waiting.waker().clone());
                    Poll::Pending
                }
            })
        })
        .await
    }

    /// Waits until a session with another participant is up or down, on streams.
    pub async fn session(&self) -> (NodeId, Session) {
        poll_fn(|waiting| {
            self.with(|state| match state.sessions.pop_front() {
                Some(told) => Poll::Ready(told),
                None => {
                    state.listeners.push(waiting.waker().clone());
                    Poll::Pending
                }
            })
        })
        .await
    }

    /// Sends a message and waits for the first one that `answers` it. [`Handle::recv`] does not
    /// return that one.
    ///
    /// # Errors
    /// If none came before the deadline.
    pub async fn request(
        &self,
        to: NodeId,
        message: M,
        deadline: Span,
        answers: impl Fn(NodeId, &M) -> bool + 'static,
    ) -> Result<M, Elapsed> {
        let (sender, receiver) = channel::oneshot();
        let number = self.with(|state| {
            state.counted += 1;
            state.requests.insert(state.counted, (Box::new(answers), sender));
            state.counted
        });
        let _waiting = Waiting { handle: self, number };
        self.send(to, message);
        let answer = self.timeout(deadline, receiver.recv()).await?;
        Ok(answer.expect("a request is removed only when nobody waits for it"))
    }

    /// Sleeps, in simulated time.
    pub async fn sleep(&self, time: Span) {
        Sleep::begin(self.0.clone(), time).await;
    }

    /// Waits for a future, but no longer than `time`.
    ///
    /// # Errors
    /// If it was not ready in time.
    pub async fn timeout<T>(
        &self,
        time: Span,
        what: impl Future<Output = T>,
    ) -> Result<T, Elapsed> {
        let (mut what, mut sleep) = (pin!(what), pin!(self.sleep(time)));
        poll_fn(|waiting| match what.as_mut().poll(waiting) {
            Poll::Ready(done) => Poll::Ready(Ok(done)),
            Poll::Pending => sleep.as_mut().poll(waiting).map(|()| Err(Elapsed)),
        })
        .await
    }

    /// Waits for the first of two futures. If both are ready, the seed decides.
    pub async fn select<A, B>(
        &self,
        left: impl Future<Output = A>,
        right: impl Future<Output = B>,
    ) -> Either<A, B> {
        let (mut left, mut right) = (pin!(left), pin!(right));
        poll_fn(|waiting| {
            let left_first = self.coin();
            if left_first && let Poll::Ready(done) = left.as_mut().poll(waiting) {
                return Poll::Ready(Either::Left(done));
            }
            if let Poll::Ready(done) = right.as_mut().poll(waiting) {
                return Poll::Ready(Either::Right(done));
            }
            match left_first {
                true => Poll::Pending,
                false => left.as_mut().poll(waiting).map(Either::Left),
            }
        })
        .await
    }

    /// Waits for two futures. The seed decides which one goes on first.
    pub async fn join<A, B>(
        &self,
        left: impl Future<Output = A>,
        right: impl Future<Output = B>,
    ) -> (A, B) {
        let (mut left, mut right) = (pin!(left), pin!(right));
        let (mut first, mut second) = (None, None);
        poll_fn(|waiting| {
            let left_first = self.coin();
            for turn in [left_first, !left_first] {
                if turn && first.is_none() {
                    first = ready(left.as_mut().poll(waiting));
                }
                if !turn && second.is_none() {
                    second = ready(right.as_mut().poll(waiting));
                }
            }
            match (first.take(), second.take()) {
                (Some(one), Some(other)) => Poll::Ready((one, other)),
                halves => {
                    (first, second) = halves;
                    Poll::Pending
                }
            }
        })
        .await
    }

    fn coin(&self) -> bool {
        self.random(|stream| stream.below(2) == 0)
    }
}

fn ready<T>(poll: Poll<T>) -> Option<T> {
    match poll {
        Poll::Ready(done) => Some(done),
        Poll::Pending => None,
    }
}

/// Removes a request when nobody waits for its answer any more.
struct Waiting<'a, M: Message> {
    handle: &'a Handle<M>,
    number: u64,
}

impl<M: Message> Drop for Waiting<'_, M> {
    fn drop(&mut self) {
        self.handle.if_alive(|state| drop(state.requests.remove(&self.number)));
    }
}
