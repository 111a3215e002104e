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
    window_start: LocalTime,
    requests: u32,
    failures: u32,
    /// Number of trial requests sent in the half-open state.
    trial_requests: u32,
    /// Number of times that the breaker has become half open.
    trial_count: u32,
}

/// Identifies the half-open period in which a trial request was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Trial(u32);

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
            window_start: LocalTime::ZERO,
            requests: 0,
            failures: 0,
            trial_requests: 0,
            trial_count: 0,
        }
    }

    /// Returns true if a request may be sent. `unlimited_trials` removes the limit of one request
    /// in the half-open state.
    pub(super) fn allows_request(&self, now: LocalTime, unlimited_trials: bool) -> bool {
        match self.state {
            State::Closed => true,
            State::Open(until) => now >= until,
            State::HalfOpen => unlimited_trials || self.trial_requests == 0,
        }
    }

    /// Records the start of a request. An open breaker becomes half open if its sleep period has
    /// ended. Returns the current `Trial` if the breaker is half open.
    pub(super) fn record_start(&mut self, now: LocalTime) -> Option<Trial> {
        if matches!(self.state, State::Open(until) if now >= until) {
            self.state = State::HalfOpen;
            self.trial_requests = 0;
            self.trial_count += 1;
        }
        if self.state != State::HalfOpen {
            return None;
        }
        self.trial_requests += 1;
        Some(Trial(self.trial_count))
    }

    /// Records that a trial request was cancelled without a result, so that another may be sent.
    pub(super) fn cancel_trial(&mut self, trial: Trial) {
        if self.state == State::HalfOpen && trial == Trial(self.trial_count) {
            self.trial_requests -= 1;
        }
    }

    /// Records the result of a request. Returns true if the result opens the breaker.
    pub(super) fn record_result(&mut self, now: LocalTime, succeeded: bool) -> bool {
        match self.state {
            State::Closed => self.update_window(now, succeeded),
            State::HalfOpen if succeeded => {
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

    fn update_window(&mut self, now: LocalTime, succeeded: bool) -> bool {
        if now.since(self.window_start) > self.settings.window {
            (self.window_start, self.requests, self.failures) = (now, 0, 0);
        }
        self.requests += 1;
        self.failures += u32::from(!succeeded);
        let failure_ppm = u64::from(self.failures) * 1_000_000 / u64::from(self.requests);
        let over_threshold = failure_ppm >= u64::from(self.settings.failure.as_ppm());
        let opens = self.requests >= self.settings.volume && over_threshold;
        if opens {
            self.state = State::Open(now + self.settings.sleep);
        }
        opens
    }

    fn close(&mut self, now: LocalTime) {
        self.state = State::Closed;
        (self.window_start, self.requests, self.failures, self.trial_requests) = (now, 0, 0, 0);
    }

    /// Returns true if the breaker is open, as opposed to half open or closed.
    pub(super) fn is_open(&self) -> bool {
        matches!(self.state, State::Open(_))
    }

    /// Returns true unless the breaker is closed.
    pub(super) fn is_tripped(&self) -> bool {
        self.state != State::Closed
    }

    /// Describes the state for the balancer's view.
    pub(super) fn describe(&self) -> String {
        match self.state {
            State::Closed => "closed".to_string(),
            State::Open(_) => "open".to_string(),
            State::HalfOpen => format!("half open ({} in flight)", self.trial_requests),
        }
    }

    /// Returns the number of trial requests in flight, or 0 unless the breaker is half open.
    pub(super) fn trial_requests(&self) -> u32 {
        if self.state == State::HalfOpen { self.trial_requests } else { 0 }
    }
}
