//! A backend server with a worker pool, a bounded queue and cold starts.
//!
//! Invariant: no request waits in the queue while a worker is idle.

use super::BACKEND;
use super::config::{Backends, Config, Discovery, Update};
use super::message::{Attempt, AttemptOutcome, Job, Message, Ticket, Timer};
use super::pages::PageOp;
use super::rolling_update::Stage;
use squall::prelude::*;
use std::collections::{BTreeSet, VecDeque};

/// A backend server that processes requests with a fixed number of workers.
#[derive(Debug)]
pub struct Backend {
    settings: Backends,
    service: LatencyTable,
    idempotency_keys: bool,
    /// The time of the last restart, from which warm-up is measured. `None` on the first boot,
    /// which starts warm.
    restarted_at: Option<LocalTime>,
    pub(super) restarts: u32,
    /// This node's index among the backends.
    pub(super) index: u64,
    pub(super) discovery: Option<Discovery>,
    pub(super) update: Option<Update>,
    pub(super) stage: Stage,
    /// Sequence number of the last status report to the registries. It increases across restarts.
    pub(super) status_sequence: u64,
    workers: Vec<Option<Task>>,
    queue: VecDeque<Task>,
    done: u64,
    /// Tags of the executed posts, used for deduplication when idempotency keys are enabled.
    executed_posts: BTreeSet<u64>,
    /// Tag of the post that the last handler executed, for monitors.
    pub(super) last_post: Option<u64>,
    /// Tag of the post that was executed most recently, for the view.
    latest_post: Option<u64>,
}

/// A request that a backend has queued or is processing.
#[derive(Clone, Copy, Debug)]
struct Task {
    from: NodeId,
    ticket: Ticket,
    attempt: Attempt,
    job: Job,
    arrived: LocalTime,
}

impl Backend {
    pub(super) fn new(config: &Config, boot: &Boot) -> Backend {
        let settings = config.backend;
        let index = boot.members(BACKEND).iter().take_while(|other| **other != boot.id).count();
        Backend {
            settings,
            service: LatencyTable::new(&settings.service),
            idempotency_keys: config.retry.idempotency_keys,
            restarted_at: None,
            restarts: boot.restarts,
            index: index as u64,
            discovery: config.discovery,
            update: config.update,
            stage: Stage::Serving,
            status_sequence: u64::from(boot.restarts) << 32,
            workers: vec![None; settings.workers as usize],
            queue: VecDeque::new(),
            done: 0,
            executed_posts: BTreeSet::new(),
            last_post: None,
            latest_post: None,
        }
    }

    fn on_request(&mut self, cx: &mut Context<'_, Backend>, task: Task) {
        let response = |ended| Message::Ended(task.ticket, task.attempt, ended);
        if self.refuses_connections() {
            return cx.send(task.from, response(AttemptOutcome::Refused));
        }
        cx.sample("queue-length", self.queue.len() as u64);
        if self.settings.errors > Ratio::ZERO && cx.random().chance(self.settings.errors) {
            return cx.send(task.from, response(AttemptOutcome::Error));
        }
        match self.workers.iter().position(Option::is_none) {
            Some(worker) => self.start_task(cx, worker, task),
            None if self.queue.len() < self.settings.queue as usize => self.queue.push_back(task),
            None => {
                cx.count("refused-busy", 1);
                cx.send(task.from, response(AttemptOutcome::Busy(self.settings.pushback)));
            }
        }
    }

    fn start_task(&mut self, cx: &mut Context<'_, Backend>, worker: usize, task: Task) {
        cx.sample("waited", cx.now().since(task.arrived).as_nanos());
        let bits = cx.random().next_u32();
        let base_time = Span::nanos(self.service.sample(bits));
        let time = cx.work_time(base_time + self.cold_start_penalty(base_time, cx.now()));
        self.workers[worker] = Some(task);
        cx.set_timer(Timer::Worker(worker as u32), time);
    }

    /// Returns the extra service time while the backend is still warming up.
    fn cold_start_penalty(&self, base_time: Span, now: LocalTime) -> Span {
        let Some(restarted_at) = self.restarted_at else { return Span::ZERO };
        let (uptime, warm_up) =
            (now.since(restarted_at).as_nanos(), self.settings.warm_up.as_nanos());
        if uptime >= warm_up {
            return Span::ZERO;
        }
        let max_penalty = u128::from(base_time.as_nanos()) * u128::from(self.settings.cold - 1);
        let penalty = max_penalty * u128::from(warm_up - uptime) / u128::from(warm_up);
        Span::nanos(u64::try_from(penalty).unwrap_or(u64::MAX))
    }

    fn finish_task(&mut self, cx: &mut Context<'_, Backend>, worker: usize) {
        let Some(task) = self.workers[worker].take() else { return };
        if let PageOp::Post { tag, .. } = task.job.operation
            && (!self.idempotency_keys || self.executed_posts.insert(tag))
        {
            (self.last_post, self.latest_post) = (Some(tag), Some(tag));
        }
        self.done += 1;
        cx.count("served", 1);
        cx.send(task.from, Message::Ended(task.ticket, task.attempt, AttemptOutcome::Done));
        while let Some(next) = self.queue.pop_front() {
            let waited = cx.now().since(next.arrived);
            if next.job.left.is_some_and(|left| waited >= left) {
                cx.count("dropped-late", 1);
                cx.send(next.from, Message::Ended(next.ticket, next.attempt, AttemptOutcome::Late));
                continue;
            }
            return self.start_task(cx, worker, next);
        }
    }

    /// Returns true if all workers are idle.
    pub(super) fn is_idle(&self) -> bool {
        self.workers.iter().all(Option::is_none)
    }

    /// Resets the backend to a cold start. Returns the caller, ticket and attempt of each aborted
    /// request.
    pub(super) fn restart_process(
        &mut self,
        cx: &mut Context<'_, Backend>,
    ) -> Vec<(NodeId, Ticket, Attempt)> {
        self.executed_posts.clear();
        self.restarted_at = Some(cx.now());
        let mut aborted: Vec<Task> = self.queue.drain(..).collect();
        for (worker, task) in self.workers.iter_mut().enumerate() {
            if let Some(task) = task.take() {
                cx.cancel_timer(Timer::Worker(worker as u32));
                aborted.push(task);
            }
        }
        aborted.into_iter().map(|task| (task.from, task.ticket, task.attempt)).collect()
    }
}

impl Node for Backend {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        self.restarted_at = (self.restarts > 0).then(|| cx.now());
        self.start_lifecycle(cx);
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        self.last_post = None;
        match message {
            Message::Job(ticket, attempt, job) => {
                let arrived = cx.now();
                self.on_request(cx, Task { from, ticket, attempt, job, arrived });
            }
            Message::Cancel(ticket, attempt) => {
                self.queue.retain(|task| (task.ticket, task.attempt) != (ticket, attempt));
            }
            Message::Probe(number) if !self.refuses_connections() => {
                cx.send(from, Message::Alive(number))
            }
            Message::Probe(_)
            | Message::Ask(_)
            | Message::Tell(_)
            | Message::Ended(..)
            | Message::Alive(_)
            | Message::Registry(_) => {}
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        self.last_post = None;
        match timer {
            Timer::Worker(worker) => {
                self.finish_task(cx, worker as usize);
                self.stop_if_idle(cx);
            }
            Timer::Stage => self.advance_stage(cx),
            Timer::Heartbeat => self.send_heartbeat(cx),
            _ => {}
        }
    }

    fn view(&self, view: &mut View) {
        view.field("working", self.workers.iter().flatten().count());
        view.field("queue", self.queue.len());
        view.field("done", self.done);
        if let Some(tag) = self.latest_post {
            view.field("post", tag);
        }
        if self.update.is_some() {
            view.field("stage", format!("{:?}", self.stage));
        }
    }
}
