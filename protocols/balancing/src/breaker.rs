//! A circuit breaker with closed, open and half-open states.
//!
//! Invariant: at most one request is in flight while the breaker is half open.

use super::config::Breaker as Settings;
use squall::prelude::*;

/// The state of one circuit breaker.
#[derive(Clone, Debug)]
pub(super) struct Breaker {
    settings: Settings,
    state: State,
    /// Start of the current counting window.
    since: LocalTime,
    requests: u32,
    failures: u32,
    /// Number of trial requests sent in the half-open state.
    trying: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Closed,
    /// Open until the given time.
    Open(LocalTime),
    HalfOpen,
}

impl Breaker {
    pub(super) fn new(settings: Settings) -> Breaker {
        Breaker {
            settings,
            state: State::Closed,
            since: LocalTime::ZERO,
            requests: 0,
            failures: 0,
            trying: 0,
        }
    }

    /// Returns true if a request may be sent. `unlimited_trials` removes the limit of one request
    /// in the half-open state.
    pub(super) fn lets_through(&self, now: LocalTime, all: bool) -> bool {
        match self.state {
            State::Closed => true,
            State::Open(until) => now >= until,
            State::HalfOpen => all || self.trying == 0,
        }
    }

    /// Records the start of a request, moving from open to half open if the sleep period has ended.
    pub(super) fn begun(&mut self, now: LocalTime) {
        if matches!(self.state, State::Open(until) if now >= until) {
            self.state = State::HalfOpen;
            self.trying = 0;
        }
        if self.state == State::HalfOpen {
            self.trying += 1;
        }
    }

    /// Records the result of a request. Returns true if the result opens the breaker.
    pub(super) fn ended(&mut self, now: LocalTime, well: bool) -> bool {
        match self.state {
            State::Closed => self.counted(now, well),
            State::HalfOpen if well => {
                self.close(now);
                false
            }
            State::HalfOpen => {
                self.state = State::Open(now + self.settings.sleep);
                true
            }
            // The request was sent before the breaker opened.
            State::Open(_) => false,
        }
    }

    fn counted(&mut self, now: LocalTime, well: bool) -> bool {
        if now.since(self.since) > self.settings.window {
            (self.since, self.requests, self.failures) = (now, 0, 0);
        }
        self.requests += 1;
        self.failures += u32::from(!well);
        let share = u64::from(self.failures) * 1_000_000 / u64::from(self.requests);
        let fails = share >= u64::from(self.settings.failure.as_ppm());
        let opens = self.requests >= self.settings.volume && fails;
        if opens {
            self.state = State::Open(now + self.settings.sleep);
        }
        opens
    }

    fn close(&mut self, now: LocalTime) {
        self.state = State::Closed;
        (self.since, self.requests, self.failures, self.trying) = (now, 0, 0, 0);
    }

    /// Returns the number of trial requests in flight, or 0 unless the breaker is half open.
    pub(super) fn trying(&self) -> u32 {
        if self.state == State::HalfOpen { self.trying } else { 0 }
    }
}
