//! Supports nodes written as async tasks, with an executor that polls the tasks inside the node's
//! handlers.
//!
//! Invariant: tasks run one at a time, only during a handler of their node, and only after being
//! woken. If several tasks are ready, the node's random stream chooses the next one.

pub mod channel;
mod handle;
pub mod runtime;

pub use handle::{Either, Elapsed, Handle};

use handle::{Command, SharedState};
use squall_engine::disk::{DiskError, Ticket};
use squall_engine::ids::NodeId;
use squall_engine::node::{Context, Node, Session};
use squall_engine::view::View;
use std::any::Any;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::{self, Debug};
use std::hash::Hash;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Wake, Waker};

/// The trait bounds for messages between task-based nodes. Every type that meets the bounds
/// implements this trait automatically.
pub trait Message: Clone + Debug + Hash + 'static {}

impl<M: Clone + Debug + Hash + 'static> Message for M {}

/// The timer type of a task-based node. Each value identifies one sleep.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Alarm(u64);

/// A spawned task, stored as a boxed future.
pub(crate) type BoxedTask = Pin<Box<dyn Future<Output = ()>>>;
/// A closure that creates the main task of a node.
type MainTaskFactory<M> = Box<dyn FnOnce(Handle<M>) -> BoxedTask>;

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
pub fn task_node<M: Message, F: Future<Output = ()> + 'static>(
    main_task: impl FnOnce(Handle<M>) -> F + 'static,
) -> TaskNode<M> {
    TaskNode { start: Some(Box::new(|handle| Box::pin(main_task(handle)))), executor: None }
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
    tasks: BTreeMap<u64, (BoxedTask, Waker)>,
    last_task_id: u64,
    ready: Arc<ReadyQueue>,
    state: Rc<RefCell<SharedState<M>>>,
    exposed: Option<Rc<dyn Any>>,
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
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        let mut ready = self.ready.lock();
        if !ready.contains(&self.task) {
            ready.push(self.task);
        }
    }
}

impl<M: Message> TaskExecutor<M> {
    /// Polls tasks until none is ready.
    fn run_until_idle(&mut self, cx: &mut Context<'_, TaskNode<M>>) {
        self.state.borrow_mut().now = cx.now();
        let _entered = runtime::EnterGuard::enter(self.state.clone());
        loop {
            self.register_spawned_tasks();
            let Some(task) = self.pop_ready_task() else { break };
            if let Some((job, waker)) = self.tasks.get_mut(&task)
                && job.as_mut().poll(&mut std::task::Context::from_waker(waker)).is_ready()
            {
                self.tasks.remove(&task);
            }
            self.run_queued_commands(cx);
        }
        if let Some(exposed) = self.state.borrow_mut().exposed.take() {
            self.exposed = Some(exposed);
        }
    }

    /// Registers newly spawned tasks and marks them as ready.
    fn register_spawned_tasks(&mut self) {
        for job in std::mem::take(&mut self.state.borrow_mut().spawned) {
            self.last_task_id += 1;
            let task_waker =
                Arc::new(TaskWaker { task: self.last_task_id, ready: self.ready.clone() });
            let waker = Waker::from(task_waker);
            waker.wake_by_ref();
            self.tasks.insert(self.last_task_id, (job, waker));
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
    /// Applies an event to the shared state and then polls the tasks that were woken.
    fn dispatch_event(
        &mut self,
        cx: &mut Context<'_, Self>,
        event: impl FnOnce(&mut SharedState<M>),
    ) {
        if let Some(executor) = &mut self.executor {
            event(&mut executor.state.borrow_mut());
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
        state.borrow_mut().spawned.push(main_task(Handle::new(&state)));
        let (tasks, ready) = (BTreeMap::new(), Arc::default());
        self.executor = Some(TaskExecutor { tasks, last_task_id: 0, ready, state, exposed: None });
        self.dispatch_event(cx, |_| {});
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

    fn view(&self, view: &mut View) {
        if let Some(executor) = &self.executor {
            view.clone_from(&executor.state.borrow().view);
        }
    }
}
