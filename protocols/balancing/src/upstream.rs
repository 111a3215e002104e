//! A balancer's state for one backend: its load, recent results and availability.

use super::breaker::{Breaker, Trial};
use super::config::{Bug, Checks, Config};
use super::message::{Attempt, Ticket};
use super::policy::Candidate;
use super::policy::round_robin::WEIGHT_SCALE;
use squall::prelude::*;
use std::collections::VecDeque;

/// A balancer's state for one backend.
#[derive(Clone, Debug)]
pub(super) struct Upstream {
    pub(super) node: NodeId,
    weight: u32,
    /// Whether this is the balancer's only backend.
    is_only_backend: bool,
    presence: RegistrationStatus,
    /// Number of attempts in flight.
    pub(super) active: u32,
    /// Requests queued for this specific backend.
    pub(super) waiting: VecDeque<Ticket>,
    /// Number of consecutive failures. As in Nginx, `accessed` is the time of the last failure and
    /// `checked` is the time of the last failure or trial request.
    fails: u32,
    accessed: Option<LocalTime>,
    checked: Option<LocalTime>,
    pub(super) check: HealthCheckState,
    /// The time at which the backend last recovered, from which slow start is measured.
    recovered_at: Option<LocalTime>,
    /// The time at which the current ejection ends.
    ejected_until: Option<LocalTime>,
    /// The ejection time multiplier: incremented by each ejection, decremented by each interval
    /// without one.
    ejections: u32,
    /// Failed attempts since the last successful one.
    pub(super) consecutive_errors: u32,
    /// Numbers of successful and failed attempts since outlier detection last ran.
    pub(super) recent_results: [u32; 2],
    pub(super) breaker: Option<Breaker>,
    /// Total number of failed attempts on this backend.
    pub(super) total_failures: u64,
}

/// Whether a backend appears in the latest list from a registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RegistrationStatus {
    Listed,
    /// Removed from the list, but still used while its health checks pass.
    Kept,
    Gone,
}

/// The state of a backend's active health checks.
#[derive(Clone, Copy, Debug)]
pub(super) struct HealthCheckState {
    pub(super) up: bool,
    /// Number of consecutive check results that contradict `up`.
    streak: u32,
    /// Sequence number of the outstanding probe.
    pub(super) pending_probe: Option<u64>,
}

impl Upstream {
    pub(super) fn new(
        node: NodeId,
        weight: u32,
        is_only_backend: bool,
        config: &Config,
    ) -> Upstream {
        Upstream {
            node,
            weight,
            is_only_backend,
            presence: RegistrationStatus::Listed,
            active: 0,
            waiting: VecDeque::new(),
            fails: 0,
            accessed: None,
            checked: None,
            check: HealthCheckState { up: true, streak: 0, pending_probe: None },
            recovered_at: None,
            ejected_until: None,
            ejections: 0,
            consecutive_errors: 0,
            recent_results: [0; 2],
            breaker: config.breaker.map(Breaker::new),
            total_failures: 0,
        }
    }

    /// Returns the backend's state as input to the policy. In panic mode, its health status is
    /// ignored.
    pub(super) fn candidate(&self, config: &Config, now: LocalTime, panic: bool) -> Candidate {
        let usable = self.weight > 0
            && self.is_present()
            && (panic || self.is_healthy(config, now))
            && self.breaker_allows_request(config, now);
        Candidate { usable, weight: self.current_weight(config, now), load: self.load() }
    }

    pub(super) fn breaker_allows_request(&self, config: &Config, now: LocalTime) -> bool {
        let unlimited_trials = config.bug == Bug::HalfOpenLetsAllThrough;
        self.breaker.as_ref().is_none_or(|breaker| breaker.allows_request(now, unlimited_trials))
    }

    /// Returns the number of requests that are in flight to the backend or queued for it.
    pub(super) fn load(&self) -> u32 {
        self.active + self.waiting.len() as u32
    }

    /// Returns the number of trial requests in flight while the backend's breaker is half open.
    pub(super) fn trial_requests(&self) -> u32 {
        self.breaker.as_ref().map_or(0, Breaker::trial_requests)
    }

    /// Returns true if the backend passes its checks, is not ejected and is not excluded by
    /// `max_fails`.
    pub(super) fn is_healthy(&self, config: &Config, now: LocalTime) -> bool {
        self.check.up && self.ejected_until.is_none() && !self.is_failing(config, now)
    }

    /// Returns true unless service discovery has removed the backend.
    pub(super) fn is_present(&self) -> bool {
        self.presence != RegistrationStatus::Gone
    }

    /// Returns true if the backend is in the latest list from a registry.
    pub(super) fn is_listed(&self) -> bool {
        self.presence == RegistrationStatus::Listed
    }

    /// Records whether the backend is in the registry's list. With `keep_while_healthy`, an
    /// unlisted backend stays in use until its health checks fail.
    pub(super) fn set_listed(&mut self, listed: bool, keep_while_healthy: bool) {
        self.presence = match self.presence {
            _ if listed => RegistrationStatus::Listed,
            RegistrationStatus::Listed | RegistrationStatus::Kept
                if keep_while_healthy && self.check.up =>
            {
                RegistrationStatus::Kept
            }
            _ => RegistrationStatus::Gone,
        };
    }

    /// Returns the backend's weight in hundredths, reduced during slow start.
    fn current_weight(&self, config: &Config, now: LocalTime) -> i64 {
        let full = i64::from(self.weight) * WEIGHT_SCALE;
        let Some(since) = self.recovered_at else { return full };
        if config.bug == Bug::NoSlowStart {
            return full;
        }
        let (elapsed, ramp_up) = (now.since(since).as_nanos(), config.slow_start.as_nanos());
        if elapsed >= ramp_up {
            return full;
        }
        let scaled = i128::from(full) * i128::from(elapsed) / i128::from(ramp_up);
        i64::try_from(scaled).unwrap_or(full).max(1)
    }

    /// Returns true if `max_fails` excludes the backend. A sole backend is never excluded (Nginx's
    /// `peers->single`).
    fn is_failing(&self, config: &Config, now: LocalTime) -> bool {
        let is_recent = self.checked.is_some_and(|at| now.since(at) <= config.fail_timeout);
        !self.is_only_backend && config.max_fails > 0 && self.fails >= config.max_fails && is_recent
    }

    /// Records the start of an attempt on this backend.
    pub(super) fn record_start(&mut self, config: &Config, now: LocalTime) {
        self.active += 1;
        if self.checked.is_none_or(|at| now.since(at) > config.fail_timeout) {
            self.checked = Some(now);
        }
    }

    /// Records the result of an attempt, and returns true if the result opens the breaker.
    /// `counts_as_failure` specifies whether the attempt counts towards `max_fails`.
    pub(super) fn record_result(
        &mut self,
        now: LocalTime,
        succeeded: bool,
        counts_as_failure: bool,
    ) -> bool {
        self.recent_results[usize::from(!succeeded)] += 1;
        self.total_failures += u64::from(!succeeded);
        self.consecutive_errors = if succeeded { 0 } else { self.consecutive_errors + 1 };
        if counts_as_failure {
            self.fails += 1;
            (self.accessed, self.checked) = (Some(now), Some(now));
        } else if self.accessed < self.checked {
            self.fails = 0;
        }
        self.breaker.as_mut().is_some_and(|breaker| breaker.record_result(now, succeeded))
    }

    /// Records the result of a health check. Returns the new state (true for up) if the state
    /// changed.
    pub(super) fn record_health_check(
        &mut self,
        checks: &Checks,
        bug: Bug,
        now: LocalTime,
        succeeded: bool,
    ) -> Option<bool> {
        self.check.pending_probe = None;
        if succeeded == self.check.up {
            self.check.streak = 0;
            return None;
        }
        self.check.streak += 1;
        let needed = match (bug, succeeded) {
            (Bug::NoHysteresis, _) => 1,
            (_, true) => checks.rise,
            (_, false) => checks.fall,
        };
        if self.check.streak < needed {
            return None;
        }
        (self.check.up, self.check.streak) = (succeeded, 0);
        if self.presence == RegistrationStatus::Kept {
            self.presence = RegistrationStatus::Gone;
        }
        self.recovered_at = succeeded.then_some(now);
        Some(succeeded)
    }

    /// Returns the delay until the next health check.
    pub(super) fn check_interval(&self, checks: &Checks) -> Span {
        match (self.check.streak, self.check.up) {
            (0, true) => checks.inter,
            (0, false) => checks.downinter,
            _ => checks.fastinter,
        }
    }

    /// Ejects the backend for a duration that grows with each ejection.
    pub(super) fn eject(&mut self, now: LocalTime, base: Span, max: Span) {
        self.ejections += 1;
        self.consecutive_errors = 0;
        let time = (base * u64::from(self.ejections)).min(max.max(base));
        self.ejected_until = Some(now + time);
    }

    /// Ends an expired ejection, or decrements the ejection count if the backend is not ejected.
    pub(super) fn decay_ejection(&mut self, now: LocalTime) {
        match self.ejected_until {
            Some(until) if until <= now => {
                self.ejected_until = None;
                self.recovered_at = Some(now);
            }
            Some(_) => {}
            None => self.ejections = self.ejections.saturating_sub(1),
        }
    }

    pub(super) fn is_ejected(&self) -> bool {
        self.ejected_until.is_some()
    }

    /// Returns true if the backend has weight 0 and therefore gets no new requests.
    pub(super) fn is_drained(&self) -> bool {
        self.weight == 0
    }

    /// Returns true if the backend is marked down, ejected or deregistered.
    pub(super) fn is_out_of_rotation(&self) -> bool {
        !self.check.up || self.is_ejected() || !self.is_present()
    }

    /// Returns true if the backend has `max_conns` requests in flight. A limit of 0 means
    /// unlimited.
    pub(super) fn is_full(&self, max_conns: u32) -> bool {
        max_conns > 0 && self.active >= max_conns
    }
}

/// An attempt that is awaiting a response from a backend.
#[derive(Clone, Copy, Debug)]
pub(super) struct InFlightAttempt {
    pub(super) attempt: Attempt,
    /// Index of the backend that the attempt was sent to.
    pub(super) backend: usize,
    /// Set if the attempt was sent through a half-open breaker.
    pub(super) trial: Option<Trial>,
}
