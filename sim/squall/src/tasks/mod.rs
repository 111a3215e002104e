//! Supports nodes written as async tasks, with an executor that polls the tasks inside the node's
//! handlers.
//!
//! Invariant: tasks run one at a time, only during a handler of their node, and only after being
//! woken. If several tasks are ready, the node's random stream chooses the next one.

mod backpressure;
pub mod channel;
mod endings;
mod handle;
mod inbox;
mod report;
pub mod runtime;
mod shutdown;
mod spins;
mod threads;
mod waits;

pub use handle::{Either, Elapsed, Handle};

use handle::{Command, SharedState};
use spins::Spins;
use squall_engine::disk::{DiskError, Ticket};
use squall_engine::ids::NodeId;
use squall_engine::node::{Context, Node, Session, Waits};
use squall_engine::view::View;
use std::any::Any;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::{self, Debug};
use std::hash::Hash;
use std::panic::Location;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Wake, Waker};
use threads::HomeThread;
use waits::{Site, Wait};

/// The trait bounds for messages between task-based nodes. Every type that meets the bounds
/// implements this trait automatically.
pub trait Message: Clone + Debug + Hash + 'static {}

impl<M: Clone + Debug + Hash + 'static> Message for M {}

/// The timer type of a task-based node. Each value identifies one sleep.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Alarm(u64);

/// A task, and where it was spawned.
struct SpawnedTask {
    future: Pin<Box<dyn Future<Output = ()>>>,
    site: Site,
    is_main: bool,
}

/// A task that the executor has registered.
struct Task {
    spawned: SpawnedTask,
    waker: Waker,
    /// The data of `waker`. Its reference count shows whether a future has kept a clone.
    shared_waker: Arc<TaskWaker>,
    /// What the task was waiting for after its last poll.
    waits: Vec<Wait>,
    spins: Spins,
}

/// A closure that creates the main task of a node.
type MainTaskFactory<M> = Box<dyn FnOnce(Handle<M>) -> SpawnedTask>;

/// Creates a node that runs an async main task. A crash drops the main task and all tasks that it
/// spawned, and the next boot starts the main task again.
///
/// ```
/// use squall::prelude::*;
///
/// fn echo() -> squall::TaskNode<String> {
///     squall::task_node(|cx| async move {
///         loop {
///             let (from, message) = cx.recv().await;
///             cx.sleep(Span::millis(5)).await;
///             cx.send(from, message);
///         }
///     })
/// }
/// # drop(echo());
/// ```
#[track_caller]
pub fn task_node<M: Message, F: Future<Output = ()> + 'static>(
    main_task: impl FnOnce(Handle<M>) -> F + 'static,
) -> TaskNode<M> {
    let site = Location::caller();
    let start = move |cx| SpawnedTask { future: Box::pin(main_task(cx)), site, is_main: true };
    TaskNode { start: Some(Box::new(start)), executor: None }
}

/// A node implemented as async tasks. Created by [`task_node`].
pub struct TaskNode<M: Message> {
    start: Option<MainTaskFactory<M>>,
    executor: Option<TaskExecutor<M>>,
}

impl<M: Message> Debug for TaskNode<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let tasks = self.executor.as_ref().map(|executor| executor.tasks.len());
        f.debug_struct("TaskNode").field("tasks", &tasks).finish_non_exhaustive()
    }
}

impl<M: Message> TaskNode<M> {
    /// Returns the value that the node's tasks exposed with [`Handle::expose`], if it has type `T`.
    ///
    /// ```
    /// use squall::TaskNode;
    /// use std::{cell::Cell, rc::Rc};
    ///
    /// /// The number of jobs that a node has completed.
    /// struct Done(Cell<u64>);
    ///
    /// fn worker() -> TaskNode<u64> {
    ///     squall::task_node(|cx| async move {
    ///         let done = Rc::new(Done(Cell::new(0)));
    ///         cx.expose(done.clone());
    ///         while let (asker, job) = cx.recv().await {
    ///             done.0.update(|done| done + 1);
    ///             cx.send(asker, job * 2);
    ///         }
    ///     })
    /// }
    ///
    /// /// Reads the counter from a monitor.
    /// fn done(node: &TaskNode<u64>) -> u64 {
    ///     node.exposed::<Done>().map_or(0, |done| done.0.get())
    /// }
    /// # assert_eq!(done(&worker()), 0);
    /// ```
    #[must_use]
    pub fn exposed<T: 'static>(&self) -> Option<&T> {
        self.executor.as_ref()?.exposed.as_ref()?.downcast_ref()
    }
}

/// The executor that owns and polls the tasks of a running node.
struct TaskExecutor<M: Message> {
    tasks: BTreeMap<u64, Task>,
    last_task_id: u64,
    ready: Arc<ReadyQueue>,
    state: Rc<RefCell<SharedState<M>>>,
    exposed: Option<Rc<dyn Any>>,
    /// Whether the node has reported that no task is left to receive its messages.
    has_warned: bool,
}

/// The ids of the tasks that were woken and not yet polled, in wake order.
#[derive(Default)]
struct ReadyQueue(Mutex<Vec<u64>>);

impl ReadyQueue {
    fn lock(&self) -> MutexGuard<'_, Vec<u64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A waker that adds its task to the ready queue.
struct TaskWaker {
    task: u64,
    ready: Arc<ReadyQueue>,
    site: Site,
    home: HomeThread,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        self.home.warn_if_away(self.site);
        let mut ready = self.ready.lock();
        if !ready.contains(&self.task) {
            ready.push(self.task);
        }
    }
}

impl<M: Message> TaskExecutor<M> {
    /// Polls tasks until none is ready.
    fn run_until_idle(&mut self, cx: &mut Context<'_, TaskNode<M>>) {
        loop {
            // The first commands may come from a destructor or from `on_writable`.
            self.run_queued_commands(cx);
            self.register_spawned_tasks();
            let Some(task) = self.pop_ready_task() else { break };
            self.poll_task(task, cx);
        }
        let exposed = self.state.borrow_mut().exposed.take();
        if exposed.is_some() {
            self.exposed = exposed;
        }
        self.note_endings(cx);
    }

    fn poll_task(&mut self, id: u64, cx: &mut Context<'_, TaskNode<M>>) {
        let Some(Task { spawned, waker, waits, spins, .. }) = self.tasks.get_mut(&id) else {
            return;
        };
        let poll = || spawned.future.as_mut().poll(&mut std::task::Context::from_waker(waker));
        let is_pending = waits::record_waits(waits, poll).is_pending();
        let has_zero_sleep = std::mem::take(&mut self.state.borrow_mut().has_zero_sleep);
        if is_pending {
            let has_yielded = self.ready.lock().contains(&id);
            if has_yielded || has_zero_sleep {
                spins.count(cx.now(), has_yielded, spawned.site);
            }
            return;
        }
        if spawned.is_main {
            let endings = &mut self.state.borrow_mut().endings;
            endings.main = Some(spawned.site);
            cx.remark(endings.describe_main().unwrap_or_default());
        }
        self.tasks.remove(&id);
    }

    /// Registers newly spawned tasks and marks them as ready.
    fn register_spawned_tasks(&mut self) {
        for spawned in std::mem::take(&mut self.state.borrow_mut().spawned) {
            self.last_task_id += 1;
            let shared_waker = Arc::new(TaskWaker {
                task: self.last_task_id,
                ready: self.ready.clone(),
                site: spawned.site,
                home: HomeThread::current(),
            });
            let waker = Waker::from(shared_waker.clone());
            waker.wake_by_ref();
            self.tasks.insert(
                self.last_task_id,
                Task { spawned, waker, shared_waker, waits: Vec::new(), spins: Spins::default() },
            );
        }
    }

    /// Removes and returns a randomly chosen task from the ready queue.
    fn pop_ready_task(&self) -> Option<u64> {
        let mut ready = self.ready.lock();
        let index = match ready.len() {
            0 => return None,
            1 => 0,
            len => self.state.borrow_mut().stream.below(len as u64) as usize,
        };
        Some(ready.remove(index))
    }

    /// Applies the effects that the last polled task queued, in order.
    fn run_queued_commands(&mut self, cx: &mut Context<'_, TaskNode<M>>) {
        loop {
            let command: Option<Command<M>> = self.state.borrow_mut().commands.pop_front();
            let Some(command) = command else { return };
            command(cx);
            self.state.borrow_mut().now = cx.now();
        }
    }
}

impl<M: Message> TaskNode<M> {
    /// Applies an event to the shared state and then polls the tasks that were woken. The result of
    /// `event` is dropped when the state is no longer borrowed, so its destructor may use a handle.
    fn dispatch_event<R>(
        &mut self,
        cx: &mut Context<'_, Self>,
        event: impl FnOnce(&mut SharedState<M>) -> R,
    ) {
        if let Some(executor) = &mut self.executor {
            let _entered = runtime::EnterGuard::enter(executor.state.clone());
            let mut state = executor.state.borrow_mut();
            state.now = cx.now();
            let result = event(&mut state);
            drop(state);
            drop(result);
            executor.run_until_idle(cx);
        }
    }
}

impl<M: Message> Node for TaskNode<M> {
    type Message = M;
    type Timer = Alarm;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        let Some(main_task) = self.start.take() else { return };
        let state = Rc::new(RefCell::new(SharedState::new(cx)));
        self.executor = Some(TaskExecutor {
            tasks: BTreeMap::new(),
            last_task_id: 0,
            ready: Arc::default(),
            state: state.clone(),
            exposed: None,
            has_warned: false,
        });
        let entered = runtime::EnterGuard::enter(state.clone());
        let main_task = main_task(Handle::new(&state));
        drop(entered);
        self.dispatch_event(cx, |state| state.spawned.insert(0, main_task));
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: M) {
        self.dispatch_event(cx, |state| state.deliver_message(from, message));
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, Alarm(alarm): Alarm) {
        self.dispatch_event(cx, |state| state.wake_sleeper(alarm));
    }

    fn on_disk(
        &mut self,
        cx: &mut Context<'_, Self>,
        ticket: Ticket,
        result: Result<(), DiskError>,
    ) {
        self.dispatch_event(cx, |state| state.complete_sync(ticket, result));
    }

    fn on_session(&mut self, cx: &mut Context<'_, Self>, peer: NodeId, session: Session) {
        self.dispatch_event(cx, |state| state.session_event(peer, session));
    }

    fn on_writable(&mut self, cx: &mut Context<'_, Self>, peer: NodeId) {
        if let Some(executor) = &self.executor {
            Handle::new(&executor.state).queue_flush(peer);
        }
        self.dispatch_event(cx, |_| {});
    }

    fn describe_waits(&self, waits: &mut Waits) {
        if let Some(executor) = &self.executor {
            executor.describe_waits(waits);
        }
    }

    fn view(&self, view: &mut View) {
        if let Some(executor) = &self.executor {
            view.clone_from(&executor.state.borrow().view);
        }
    }
}
