//! The worker, which repeatedly acquires the lock, reads, computes, writes and releases the lock.
//!
//! Before writing, the worker checks on its monotonic clock that the lock has not expired. It
//! cannot detect a pause between that check and the write.

use super::{Algorithm, Config, Message, RESOURCE, STORE, Timer, Token, Value};
use squall::prelude::*;
use squall::sorted::VecMap;

/// To allow for clock drift, a worker treats its lock as expiring `ttl / DRIFT_DIVISOR` early
/// (redis.io, "The Redlock algorithm").
const DRIFT_DIVISOR: u64 = 100;
/// Additional safety margin for the limited precision of Redis's clock.
const CLOCK_PRECISION: Span = Span::millis(2);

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
    started_at: LocalTime,
    /// Each store's response: a token if it granted the lock, or `None` if it refused.
    responses: VecMap<NodeId, Option<Token>>,
    /// Expiry time of the lock, or `None` until the lock is acquired.
    expires_at: Option<LocalTime>,
}

impl Worker {
    pub(super) fn new(config: &Config) -> Worker {
        Worker { config: config.clone(), attempt: None }
    }

    /// Returns true if the worker believes that it holds the lock.
    fn holds_lock(&self) -> bool {
        self.attempt.as_ref().is_some_and(|attempt| attempt.expires_at.is_some())
    }

    fn lock_stores<'a>(&self, cx: &'a Context<'_, Worker>) -> &'a [NodeId] {
        let stores = cx.members(STORE);
        match self.config.algorithm {
            Algorithm::Lease => &stores[..stores.len().min(1)],
            Algorithm::Redlock => stores,
        }
    }

    fn resource_node(cx: &Context<'_, Worker>) -> Option<NodeId> {
        cx.members(RESOURCE).first().copied()
    }

    fn begin_attempt(&mut self, cx: &mut Context<'_, Worker>) {
        let value = Value(cx.random().next_u64());
        let (started_at, responses) = (cx.now(), VecMap::new());
        self.attempt = Some(Attempt { value, started_at, responses, expires_at: None });
        for store in self.lock_stores(cx).to_vec() {
            cx.send(store, Message::Acquire(value, self.config.ttl));
        }
        cx.set_timer(Timer::Patience, self.config.patience);
    }

    /// Releases the lock at every store and schedules the next attempt.
    fn end_attempt(&mut self, cx: &mut Context<'_, Worker>) {
        cx.cancel_timer(Timer::Patience);
        if let Some(attempt) = self.attempt.take() {
            for store in self.lock_stores(cx).to_vec() {
                cx.send(store, Message::Release(attempt.value));
            }
        }
        let pause = cx.random_span(self.config.pause);
        cx.set_timer(Timer::Try, pause);
    }

    /// Handles a store's response. The lock is acquired if a majority grants it before it expires.
    fn on_store_response(
        &mut self,
        cx: &mut Context<'_, Worker>,
        from: NodeId,
        token: Option<Token>,
    ) {
        let store_count = self.lock_stores(cx).len();
        let (now, ttl) = (cx.now(), self.config.ttl);
        let Some(attempt) = &mut self.attempt else { return };
        if attempt.expires_at.is_some() {
            return;
        }
        attempt.responses.insert(from, token);
        let granted = attempt.responses.values().flatten().count();
        let drift = ttl / DRIFT_DIVISOR + CLOCK_PRECISION;
        let expires_at = attempt.started_at + ttl.saturating_sub(drift);
        if granted * 2 > store_count && now < expires_at {
            attempt.expires_at = Some(expires_at);
            let token = attempt.responses.values().flatten().max().copied();
            let value = attempt.value;
            cx.mark("acquired");
            // Wait for the resource to respond until the lock expires.
            cx.set_timer(Timer::Patience, expires_at.since(now));
            if let Some(resource) = Self::resource_node(cx) {
                cx.send(resource, Message::Read(value, self.fencing_token(token)));
            }
        } else if attempt.responses.len() == store_count {
            cx.mark("not-acquired");
            self.end_attempt(cx);
        }
    }

    /// Returns the token to attach to resource requests, or `None` if fencing is disabled.
    fn fencing_token(&self, token: Option<Token>) -> Option<Token> {
        if self.config.fencing { token } else { None }
    }

    /// Handles the resource's read response. If the lock is still valid, computes and sends the
    /// write.
    fn on_read_response(&mut self, cx: &mut Context<'_, Worker>, base: super::Version) {
        let Some(attempt) = &self.attempt else { return };
        let token = self.fencing_token(attempt.responses.values().flatten().max().copied());
        let value = attempt.value;
        if attempt.expires_at.is_none_or(|expires_at| cx.now() >= expires_at) {
            cx.mark("too-late");
            return self.end_attempt(cx);
        }
        let work = cx.random_span(self.config.work);
        cx.work(work);
        if let Some(resource) = Self::resource_node(cx) {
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
        let current = self.attempt.as_ref().map(|attempt| attempt.value);
        match message {
            Message::Granted(value, token) if current == Some(value) => {
                self.on_store_response(cx, from, Some(token));
            }
            Message::Refused(value) if current == Some(value) => {
                self.on_store_response(cx, from, None)
            }
            Message::Contents(value, base) if current == Some(value) => {
                self.on_read_response(cx, base)
            }
            Message::Written(value, accepted) if current == Some(value) => {
                if accepted {
                    cx.mark("written");
                }
                let started_at =
                    self.attempt.as_ref().map_or(cx.now(), |attempt| attempt.started_at);
                let held = cx.now().since(started_at);
                cx.sample("held-for", held.as_nanos());
                self.end_attempt(cx);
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
            Timer::Try => self.begin_attempt(cx),
            Timer::Patience => {
                cx.mark(if self.holds_lock() { "too-late" } else { "not-acquired" });
                self.end_attempt(cx);
            }
        }
    }

    fn view(&self, view: &mut View) {
        if self.holds_lock() {
            view.role("holder");
        }
        if let Some(expires_at) = self.attempt.as_ref().and_then(|attempt| attempt.expires_at) {
            view.field("until", expires_at);
        }
    }
}
