//! A backend server with a worker pool, a bounded queue and cold starts.
//!
//! Invariant: no request waits in the queue while a worker is idle.

use super::BACKEND;
use super::config::{Backends, Config, Discovery, Update};
use super::message::{Attempt, Ended, Job, Message, Ticket, Timer};
use super::pages::PageOp;
use super::update::Stage;
use squall::prelude::*;
use std::collections::{BTreeSet, VecDeque};

/// A backend server that processes requests with a fixed number of workers.
#[derive(Debug)]
pub struct Backend {
    settings: Backends,
    service: LatencyTable,
    keys: bool,
    /// The time of the last restart, from which warm-up is measured. `None` on the first boot,
    /// which starts warm.
    booted: Option<LocalTime>,
    pub(super) restarts: u32,
    /// This node's index among the backends.
    pub(super) number: u64,
    pub(super) discovery: Option<Discovery>,
    pub(super) update: Option<Update>,
    pub(super) stage: Stage,
    /// Sequence number of the last status report to the registries. It increases across restarts.
    pub(super) told: u64,
    workers: Vec<Option<Place>>,
    queue: VecDeque<Place>,
    done: u64,
    /// Tags of the executed posts, used for deduplication when idempotency keys are enabled.
    known: BTreeSet<u64>,
    /// Tag of the post that the last handler executed, for monitors.
    pub(super) posted: Option<u64>,
}

/// A request that a backend has queued or is processing.
#[derive(Clone, Copy, Debug)]
struct Place {
    from: NodeId,
    ticket: Ticket,
    attempt: Attempt,
    job: Job,
    arrived: LocalTime,
}

impl Backend {
    pub(super) fn new(config: &Config, boot: &Boot) -> Backend {
        let settings = config.backend;
        let number = boot.members(BACKEND).iter().take_while(|other| **other != boot.id).count();
        Backend {
            settings,
            service: LatencyTable::new(&settings.service),
            keys: config.retry.idempotency_keys,
            booted: None,
            restarts: boot.restarts,
            number: number as u64,
            discovery: config.discovery,
            update: config.update,
            stage: Stage::Serving,
            told: u64::from(boot.restarts) << 32,
            workers: vec![None; settings.workers as usize],
            queue: VecDeque::new(),
            done: 0,
            known: BTreeSet::new(),
            posted: None,
        }
    }

    fn arrived(&mut self, cx: &mut Context<'_, Backend>, place: Place) {
        let answer = |ended| Message::Ended(place.ticket, place.attempt, ended);
        if self.refuses() {
            return cx.send(place.from, answer(Ended::Refused));
        }
        cx.sample("queue-length", self.queue.len() as u64);
        if self.settings.errors > Ratio::ZERO && cx.random().chance(self.settings.errors) {
            return cx.send(place.from, answer(Ended::Error));
        }
        match self.workers.iter().position(Option::is_none) {
            Some(worker) => self.begin(cx, worker, place),
            None if self.queue.len() < self.settings.queue as usize => self.queue.push_back(place),
            None => {
                cx.count("refused-busy", 1);
                cx.send(place.from, answer(Ended::Busy(self.settings.pushback)));
            }
        }
    }

    fn begin(&mut self, cx: &mut Context<'_, Backend>, worker: usize, place: Place) {
        cx.sample("waited", cx.now().since(place.arrived).as_nanos());
        let word = cx.random().word();
        let plain = Span::nanos(self.service.sample(word));
        let time = cx.work_time(plain + self.excess(plain, cx.now()));
        self.workers[worker] = Some(place);
        cx.set_timer(Timer::Worker(worker as u32), time);
    }

    /// Returns the extra service time while the backend is still warming up.
    fn excess(&self, plain: Span, now: LocalTime) -> Span {
        let Some(booted) = self.booted else { return Span::ZERO };
        let (up, whole) = (now.since(booted).as_nanos(), self.settings.warm_up.as_nanos());
        if up >= whole {
            return Span::ZERO;
        }
        let most = u128::from(plain.as_nanos()) * u128::from(self.settings.cold - 1);
        let left = most * u128::from(whole - up) / u128::from(whole);
        Span::nanos(u64::try_from(left).unwrap_or(u64::MAX))
    }

    fn finish(&mut self, cx: &mut Context<'_, Backend>, worker: usize) {
        let Some(place) = self.workers[worker].take() else { return };
        if let PageOp::Post { tag, .. } = place.job.operation
            && (!self.keys || self.known.insert(tag))
        {
            self.posted = Some(tag);
        }
        self.done += 1;
        cx.count("served", 1);
        cx.send(place.from, Message::Ended(place.ticket, place.attempt, Ended::Done));
        while let Some(next) = self.queue.pop_front() {
            let waited = cx.now().since(next.arrived);
            if next.job.left.is_some_and(|left| waited >= left) {
                cx.count("dropped-late", 1);
                cx.send(next.from, Message::Ended(next.ticket, next.attempt, Ended::Late));
                continue;
            }
            return self.begin(cx, worker, next);
        }
    }

    /// Returns true if all workers are idle.
    pub(super) fn is_idle(&self) -> bool {
        self.workers.iter().all(Option::is_none)
    }

    /// Resets the backend to a cold start. Returns the caller, ticket and attempt of each aborted
    /// request.
    pub(super) fn start_anew(
        &mut self,
        cx: &mut Context<'_, Backend>,
    ) -> Vec<(NodeId, Ticket, Attempt)> {
        self.known.clear();
        self.booted = Some(cx.now());
        let mut left: Vec<Place> = self.queue.drain(..).collect();
        for (worker, place) in self.workers.iter_mut().enumerate() {
            if let Some(place) = place.take() {
                cx.cancel_timer(Timer::Worker(worker as u32));
                left.push(place);
            }
        }
        left.into_iter().map(|place| (place.from, place.ticket, place.attempt)).collect()
    }
}

impl Node for Backend {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        self.booted = (self.restarts > 0).then(|| cx.now());
        self.boot(cx);
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        self.posted = None;
        match message {
            Message::Job(ticket, attempt, job) => {
                let arrived = cx.now();
                self.arrived(cx, Place { from, ticket, attempt, job, arrived });
            }
            Message::Cancel(ticket, attempt) => {
                self.queue.retain(|place| (place.ticket, place.attempt) != (ticket, attempt));
            }
            Message::Probe(number) if !self.refuses() => cx.send(from, Message::Alive(number)),
            Message::Probe(_)
            | Message::Ask(_)
            | Message::Tell(_)
            | Message::Ended(..)
            | Message::Alive(_)
            | Message::Registry(_) => {}
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        self.posted = None;
        match timer {
            Timer::Worker(worker) => {
                self.finish(cx, worker as usize);
                self.stop_if_idle(cx);
            }
            Timer::Stage => self.next_stage(cx),
            Timer::Heartbeat => self.beat(cx),
            _ => {}
        }
    }

    fn view(&self, view: &mut View) {
        view.field("working", self.workers.iter().flatten().count());
        view.field("queue", self.queue.len());
        view.field("done", self.done);
        if self.update.is_some() {
            view.field("stage", format!("{:?}", self.stage));
        }
    }
}
