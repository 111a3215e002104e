//! Issues the operations of an extended run, and retries each until it succeeds or times out.
//!
//! Each client has at most one operation in flight. A failed operation is retried by the next
//! client, because a client may be pinned to a node that is down.

use super::StepObserver;
use crate::api::decider::Decider;
use crate::api::host::Host;
use crate::api::protocol::Protocol;
use crate::base::ids::{EventId, Time};
use crate::base::units::Span;
use crate::sim::Sim;
use crate::sim::clients::{AnswerOf, OperationOf};
use std::collections::VecDeque;

/// A client's backoff after its first failure. It doubles with each consecutive failure, up to
/// [`BACKOFF_MAX`].
const BACKOFF_MIN: Span = Span::millis(50);
const BACKOFF_MAX: Span = Span::secs(1);

/// A set of operations that must all succeed.
pub(super) struct Batch<'a, P: Protocol> {
    /// Label added to the text of each operation's event.
    pub(super) label: &'static str,
    pub(super) tasks: usize,
    /// Builds an operation from the task index, the 1-based client number and the operation's index
    /// in the history.
    pub(super) operation: &'a dyn Fn(usize, u32, usize) -> OperationOf<P>,
    /// Returns true if a task that succeeded with the given result must be issued again.
    pub(super) should_repeat: &'a mut dyn FnMut(&AnswerOf<P>) -> bool,
    /// The batch's timeout. It restarts after each success, so the same value suits any number of
    /// tasks.
    pub(super) timeout: Span,
}

/// The result of a batch that timed out.
pub(super) struct BatchTimeout {
    /// The tasks that never succeeded, in ascending order.
    pub(super) tasks: Vec<usize>,
    /// The first operation that was issued after the last success.
    pub(super) witness: Option<EventId>,
    /// Whether the timeout is explained by nodes that are permanently down.
    pub(super) is_excused: bool,
}

#[derive(Clone, Copy)]
struct Worker {
    /// The client's current task, and the index of its operation in the history.
    busy: Option<(usize, usize)>,
    not_before: Time,
    backoff: Span,
}

/// Assigns tasks to clients in round-robin order.
struct ClientPool {
    pending: VecDeque<usize>,
    workers: Vec<Worker>,
    /// Index of the client to try first for the next task.
    next: usize,
}

impl ClientPool {
    fn new(tasks: usize, clients: usize) -> ClientPool {
        let idle = Worker { busy: None, not_before: Time::ZERO, backoff: BACKOFF_MIN };
        ClientPool { pending: (0..tasks).collect(), workers: vec![idle; clients], next: 0 }
    }

    /// Assigns the next pending task to an idle client and returns both. Returns `None` if there is
    /// no pending task or no idle client.
    fn assign(&mut self, now: Time, index: usize) -> Option<(u32, usize)> {
        let task = *self.pending.front()?;
        let count = self.workers.len();
        let client =
            (self.next..self.next + count).map(|client| client % count).find(|client| {
                let worker = &self.workers[*client];
                worker.busy.is_none() && worker.not_before <= now
            })?;
        self.pending.pop_front();
        self.workers[client].busy = Some((task, index));
        self.next = client + 1;
        Some((client as u32, task))
    }

    fn record_success(&mut self, client: usize) {
        self.workers[client].busy = None;
        self.workers[client].backoff = BACKOFF_MIN;
    }

    fn record_failure(&mut self, client: usize, now: Time) {
        let worker = &mut self.workers[client];
        self.pending.extend(worker.busy.take().map(|(task, _)| task));
        worker.not_before = now + worker.backoff;
        worker.backoff = (worker.backoff * 2).min(BACKOFF_MAX);
    }

    /// Returns the earliest time at which a currently idle client can take a pending task.
    fn next_assignment_time(&self) -> Option<Time> {
        self.pending.front()?;
        let idle = self.workers.iter().filter(|worker| worker.busy.is_none());
        idle.map(|worker| worker.not_before).min()
    }

    fn unfinished_tasks(&self) -> impl Iterator<Item = usize> {
        let busy = self.workers.iter().filter_map(|worker| Some(worker.busy?.0));
        busy.chain(self.pending.iter().copied())
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Waits for in-flight operations to finish, and abandons any that take longer than `limit`.
    pub(super) fn finish_operations(&mut self, limit: Span, observe: StepObserver<'_, Self>) {
        let deadline = self.core.now + limit;
        while self.outstanding() > 0 && self.can_continue() {
            if !self.step_or_wait(deadline, observe) {
                self.core.abandon_operations();
                observe(self);
            }
        }
    }

    /// Runs a batch. Returns `None` if every task succeeded or the run was stopped.
    pub(super) fn run_batch(
        &mut self,
        batch: Batch<'_, P>,
        observe: StepObserver<'_, Self>,
    ) -> Option<BatchTimeout> {
        let mut pool = ClientPool::new(batch.tasks, self.core.clients.count());
        let mut deadline = self.core.now + batch.timeout;
        let (mut witness, mut contacted_live_node) = (None, false);
        while self.can_continue() && pool.unfinished_tasks().next().is_some() {
            if self.core.now >= deadline {
                let mut tasks: Vec<usize> = pool.unfinished_tasks().collect();
                tasks.sort_unstable();
                self.core.abandon_operations();
                observe(self);
                let is_excused = self.core.has_lost_quorum() || !contacted_live_node;
                return Some(BatchTimeout { tasks, witness, is_excused });
            }
            let index = self.operations.history.operations.len();
            if let Some((client, task)) = pool.assign(self.core.now, index) {
                let operation = (batch.operation)(task, client + 1, index);
                let operation = self.host.adapt_final_operation(operation, client + 1, index);
                let event = self.issue_operation(client, 0, operation);
                self.core.annotate(event, batch.label);
                observe(self);
                witness.get_or_insert(event);
                let target = self.core.clients.last_contacted_node(client as usize);
                contacted_live_node |=
                    target.is_none_or(|node| !self.core.is_permanently_down(node));
                continue;
            }
            let until = pool.next_assignment_time().map_or(deadline, |at| at.min(deadline));
            self.step_or_wait(until, observe);
            for client in 0..pool.workers.len() {
                let Some((task, index)) = pool.workers[client].busy else { continue };
                if self.core.clients.is_busy(client) {
                    continue;
                }
                let Some(result) = self.operations.history.operations[index].answer() else {
                    self.core.clients.clear_preferred_node(client);
                    pool.record_failure(client, self.core.now);
                    continue;
                };
                pool.record_success(client);
                if (batch.should_repeat)(result) {
                    pool.pending.push_back(task);
                }
                (deadline, witness) = (self.core.now + batch.timeout, None);
            }
        }
        None
    }
}
