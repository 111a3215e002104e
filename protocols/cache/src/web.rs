//! A web server, which reads through the cache, fills it on a miss and invalidates keys after
//! writing them.
//!
//! Invariant: a task waits for one response at a time, and its client gets one reply.

use super::{Config, Key, Lease, Message, Ticket, Timer};
use squall::prelude::*;
use squall::sorted::VecMap;

type Cx<'a, 'b> = &'a mut Context<'b, Web>;

/// A web server that handles client requests using the cache and the store.
#[derive(Debug)]
pub struct Web {
    wait: Span,
    resend: Span,
    deadline: Span,
    boot: u32,
    next_ticket: u64,
    tasks: VecMap<Ticket, Task>,
}

/// A client request that the web server is processing.
#[derive(Debug)]
struct Task {
    client: NodeId,
    request: Request<Kv>,
    key: Key,
    step: Step,
    /// Whether the client has already been sent a reply.
    replied: bool,
}

/// The response that a task is waiting for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Waiting for the cache lookup.
    Get,
    /// Waiting for another web server to fill the key.
    Wait,
    /// Waiting for the store's value, to fill the cache under this lease.
    Fill(Lease),
    /// Waiting for the store to acknowledge the write of this value.
    Write(u64),
    /// Waiting for the cache to acknowledge the invalidation.
    Delete,
}

impl Web {
    pub(super) fn new(config: &Config, boot: &Boot) -> Web {
        Web {
            wait: config.wait,
            resend: config.resend,
            deadline: config.deadline,
            boot: boot.restarts,
            next_ticket: 0,
            tasks: VecMap::new(),
        }
    }

    /// Returns the keys that are being loaded from the store, each with its lease.
    pub(super) fn keys_being_filled(&self) -> impl Iterator<Item = (Key, Lease)> {
        self.tasks.values().filter_map(|task| match task.step {
            Step::Fill(lease) => Some((task.key, lease)),
            Step::Get | Step::Wait | Step::Write(_) | Step::Delete => None,
        })
    }

    /// Returns the keys that are being written or invalidated.
    pub(super) fn keys_being_written(&self) -> impl Iterator<Item = Key> {
        let writes = |task: &&Task| matches!(task.step, Step::Write(_) | Step::Delete);
        self.tasks.values().filter(writes).map(|task| task.key)
    }

    fn on_request(&mut self, cx: Cx<'_, '_>, client: NodeId, request: Request<Kv>) {
        let ticket = Ticket { boot: self.boot, number: self.next_ticket };
        self.next_ticket += 1;
        let step = match *request.operation() {
            KvOp::Read { .. } => Step::Get,
            KvOp::Write { value, .. } => Step::Write(value),
            // The store does not support compare-and-set.
            KvOp::Cas { .. } => return cx.send(client, Message::Tell(request.failed())),
        };
        let key = request.operation().key();
        self.tasks.insert(ticket, Task { client, request, key, step, replied: false });
        cx.set_timer(Timer::Deadline(ticket), self.deadline);
        self.start_step(cx, ticket, step);
    }

    /// Moves a task to `step`, sends the step's request and sets the timer to resend it.
    fn start_step(&mut self, cx: Cx<'_, '_>, ticket: Ticket, step: Step) {
        let Some(task) = self.tasks.get_mut(&ticket) else { return };
        task.step = step;
        let (kind, message) = match step {
            Step::Get => ("cache", Message::Get(ticket, task.key)),
            Step::Delete => ("cache", Message::Delete(ticket, task.key)),
            Step::Fill(_) => ("store", Message::Load(ticket, task.key)),
            Step::Write(value) => ("store", Message::Write(ticket, task.key, value)),
            Step::Wait => {
                cx.mark("waited-for-a-fill");
                cx.cancel_timer(Timer::Resend(ticket));
                return cx.set_timer(Timer::Again(ticket), self.wait);
            }
        };
        let to = cx.members(kind)[0];
        cx.send(to, message);
        cx.set_timer(Timer::Resend(ticket), self.resend);
    }

    /// Replies to the client, unless a reply was already sent. The task is not removed.
    fn reply_to_client(&mut self, cx: Cx<'_, '_>, ticket: Ticket, answer: KvAnswer) {
        let Some(task) = self.tasks.get_mut(&ticket) else { return };
        if !std::mem::replace(&mut task.replied, true) {
            cx.send(task.client, Message::Tell(task.request.reply(answer)));
        }
    }

    fn finish_task(&mut self, cx: Cx<'_, '_>, ticket: Ticket) {
        self.tasks.remove(&ticket);
        for timer in [Timer::Resend(ticket), Timer::Again(ticket), Timer::Deadline(ticket)] {
            cx.cancel_timer(timer);
        }
    }

    fn current_step(&self, ticket: Ticket) -> Option<(Step, Key)> {
        self.tasks.get(&ticket).map(|task| (task.step, task.key))
    }

    fn on_response(&mut self, cx: Cx<'_, '_>, message: Message) {
        match message {
            Message::Hit(ticket, value)
                if self.current_step(ticket).is_some_and(|(s, _)| s == Step::Get) =>
            {
                self.reply_to_client(cx, ticket, KvAnswer::Value(value));
                self.finish_task(cx, ticket);
            }
            Message::Miss(ticket, lease) => match (self.current_step(ticket), lease) {
                (Some((Step::Get | Step::Wait, _)), Some(lease)) => {
                    cx.count("fills", 1);
                    cx.cancel_timer(Timer::Again(ticket));
                    self.start_step(cx, ticket, Step::Fill(lease));
                }
                (Some((Step::Get, _)), None) => self.start_step(cx, ticket, Step::Wait),
                (Some(_) | None, _) => {}
            },
            Message::Loaded(ticket, value) => {
                if let Some((Step::Fill(lease), key)) = self.current_step(ticket) {
                    let cache = cx.members("cache")[0];
                    cx.send(cache, Message::Set(key, value, lease));
                    self.reply_to_client(cx, ticket, KvAnswer::Value(value));
                    self.finish_task(cx, ticket);
                }
            }
            Message::Written(ticket) => {
                if let Some((Step::Write(_), _)) = self.current_step(ticket) {
                    self.start_step(cx, ticket, Step::Delete);
                }
            }
            Message::Deleted(ticket) => {
                if let Some((Step::Delete, _)) = self.current_step(ticket) {
                    self.reply_to_client(cx, ticket, KvAnswer::Written);
                    self.finish_task(cx, ticket);
                }
            }
            Message::Hit(..)
            | Message::Ask(_)
            | Message::Tell(_)
            | Message::Get(..)
            | Message::Set(..)
            | Message::Delete(..)
            | Message::Load(..)
            | Message::Write(..) => {}
        }
    }

    /// Times out a client request. A write continues in the background, so that the stale value is
    /// still invalidated.
    fn on_deadline(&mut self, cx: Cx<'_, '_>, ticket: Ticket) {
        let Some(task) = self.tasks.get_mut(&ticket) else { return };
        cx.mark("gave-up");
        let is_read = matches!(task.step, Step::Get | Step::Wait | Step::Fill(_));
        let reply = if is_read { task.request.failed() } else { task.request.unknown() };
        task.replied = true;
        cx.send(task.client, Message::Tell(reply));
        if is_read {
            self.finish_task(cx, ticket);
        }
    }
}

impl Node for Web {
    type Message = Message;
    type Timer = Timer;

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        match message {
            Message::Ask(request) => self.on_request(cx, from, request),
            response => self.on_response(cx, response),
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        match timer {
            Timer::Resend(ticket) => {
                if let Some((step, _)) = self.current_step(ticket) {
                    self.start_step(cx, ticket, step);
                }
            }
            Timer::Again(ticket) => self.start_step(cx, ticket, Step::Get),
            Timer::Deadline(ticket) => self.on_deadline(cx, ticket),
        }
    }

    fn view(&self, view: &mut View) {
        view.field("tasks", self.tasks.len());
    }
}
