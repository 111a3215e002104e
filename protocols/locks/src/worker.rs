//! The worker, which repeatedly acquires the lock, reads, computes, writes and releases the lock.
//!
//! Before writing, the worker checks on its monotonic clock that the lock has not expired. It
//! cannot detect a pause between that check and the write.

use super::{Algorithm, Config, Message, RESOURCE, STORE, Timer, Token, Value};
use squall::prelude::*;
use std::collections::BTreeMap;

/// To allow for clock drift, a worker treats its lock as expiring `ttl / DRIFT_DIVISOR` early
/// (redis.io, "The Redlock algorithm").
const DRIFT_PART: u64 = 100;
/// Additional safety margin for the limited precision of Redis's clock.
const CLOCK_GRAIN: Span = Span::millis(2);

/// A worker that updates the resource while holding the lock.
#[derive(Debug)]
pub struct Worker {
    config: Config,
    attempt: Option<Attempt>,
}

/// One attempt to acquire the lock and update the resource.
#[derive(Debug)]
struct Attempt {
    value: Value,
    began: LocalTime,
    /// Each store's response: a token if it granted the lock, or `None` if it refused.
    answers: BTreeMap<NodeId, Option<Token>>,
    /// Expiry time of the lock, or `None` until the lock is acquired.
    until: Option<LocalTime>,
}

impl Worker {
    pub(super) fn new(config: &Config) -> Worker {
        Worker { config: config.clone(), attempt: None }
    }

    /// Returns true if the worker believes that it holds the lock.
    fn holds(&self) -> bool {
        self.attempt.as_ref().is_some_and(|attempt| attempt.until.is_some())
    }

    fn stores<'a>(&self, cx: &'a Context<'_, Worker>) -> &'a [NodeId] {
        let stores = cx.members(STORE);
        match self.config.algorithm {
            Algorithm::Lease => &stores[..stores.len().min(1)],
            Algorithm::Redlock => stores,
        }
    }

    fn resource(cx: &Context<'_, Worker>) -> Option<NodeId> {
        cx.members(RESOURCE).first().copied()
    }

    fn begin(&mut self, cx: &mut Context<'_, Worker>) {
        let value = Value(cx.random().long());
        let (began, answers) = (cx.now(), BTreeMap::new());
        self.attempt = Some(Attempt { value, began, answers, until: None });
        for store in self.stores(cx).to_vec() {
            cx.send(store, Message::Acquire(value, self.config.ttl));
        }
        cx.set_timer(Timer::Patience, self.config.patience);
    }

    /// Releases the lock at every store and schedules the next attempt.
    fn end(&mut self, cx: &mut Context<'_, Worker>) {
        cx.cancel_timer(Timer::Patience);
        if let Some(attempt) = self.attempt.take() {
            for store in self.stores(cx).to_vec() {
                cx.send(store, Message::Release(attempt.value));
            }
        }
        let pause = cx.random_span(self.config.pause);
        cx.set_timer(Timer::Try, pause);
    }

    /// Handles a store's response. The lock is acquired if a majority grants it before it expires.
    fn on_answer(&mut self, cx: &mut Context<'_, Worker>, from: NodeId, token: Option<Token>) {
        let all = self.stores(cx).len();
        let (now, ttl) = (cx.now(), self.config.ttl);
        let Some(attempt) = &mut self.attempt else { return };
        if attempt.until.is_some() {
            return;
        }
        attempt.answers.insert(from, token);
        let granted = attempt.answers.values().flatten().count();
        let drift = ttl / DRIFT_PART + CLOCK_GRAIN;
        let until = attempt.began + ttl.saturating_sub(drift);
        if granted * 2 > all && now < until {
            attempt.until = Some(until);
            let token = attempt.answers.values().flatten().max().copied();
            let value = attempt.value;
            cx.mark("acquired");
            // Wait for the resource to respond until the lock expires.
            cx.set_timer(Timer::Patience, until.since(now));
            if let Some(resource) = Self::resource(cx) {
                cx.send(resource, Message::Read(value, self.fencing(token)));
            }
        } else if attempt.answers.len() == all {
            cx.mark("not-acquired");
            self.end(cx);
        }
    }

    /// Returns the token to attach to resource requests, or `None` if fencing is disabled.
    fn fencing(&self, token: Option<Token>) -> Option<Token> {
        if self.config.fencing { token } else { None }
    }

    /// Handles the resource's read response. If the lock is still valid, computes and sends the
    /// write.
    fn on_contents(&mut self, cx: &mut Context<'_, Worker>, base: super::Version) {
        let Some(attempt) = &self.attempt else { return };
        let token = self.fencing(attempt.answers.values().flatten().max().copied());
        let value = attempt.value;
        if attempt.until.is_none_or(|until| cx.now() >= until) {
            cx.mark("too-late");
            return self.end(cx);
        }
        let work = cx.random_span(self.config.work);
        cx.work(work);
        if let Some(resource) = Self::resource(cx) {
            cx.send(resource, Message::Write(value, token, base));
        }
    }
}

impl Node for Worker {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        let pause = cx.random_span(self.config.pause);
        cx.set_timer(Timer::Try, pause);
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        let own = self.attempt.as_ref().map(|attempt| attempt.value);
        match message {
            Message::Granted(value, token) if own == Some(value) => {
                self.on_answer(cx, from, Some(token));
            }
            Message::Refused(value) if own == Some(value) => self.on_answer(cx, from, None),
            Message::Contents(value, base) if own == Some(value) => self.on_contents(cx, base),
            Message::Written(value, taken) if own == Some(value) => {
                if taken {
                    cx.mark("written");
                }
                let began = self.attempt.as_ref().map_or(cx.now(), |attempt| attempt.began);
                let held = cx.now().since(began);
                cx.sample("held-for", held.as_nanos());
                self.end(cx);
            }
            Message::Granted(..)
            | Message::Refused(_)
            | Message::Contents(..)
            | Message::Written(..)
            | Message::Acquire(..)
            | Message::Release(_)
            | Message::Read(..)
            | Message::Write(..) => {}
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, timer: Timer) {
        match timer {
            Timer::Try => self.begin(cx),
            Timer::Patience => {
                cx.mark(if self.holds() { "too-late" } else { "not-acquired" });
                self.end(cx);
            }
        }
    }

    fn view(&self, view: &mut View) {
        if self.holds() {
            view.role("holder");
        }
        if let Some(until) = self.attempt.as_ref().and_then(|attempt| attempt.until) {
            view.field("until", until);
        }
    }
}
