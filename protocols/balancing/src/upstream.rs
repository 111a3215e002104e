//! A balancer's state for one backend: its load, recent results and availability.

use super::breaker::Breaker;
use super::config::{Bug, Checks, Config};
use super::message::{Attempt, Ticket};
use super::policy::Candidate;
use super::policy::round_robin::UNIT;
use squall::prelude::*;
use std::collections::VecDeque;

/// A balancer's state for one backend.
#[derive(Clone, Debug)]
pub(super) struct Upstream {
    pub(super) node: NodeId,
    weight: u32,
    /// Whether this is the balancer's only backend.
    only: bool,
    presence: Presence,
    /// Number of attempts in flight.
    pub(super) active: u32,
    /// Requests queued for this specific backend.
    pub(super) waiting: VecDeque<Ticket>,
    /// Number of consecutive failures. As in Nginx, `accessed` is the time of the last failure and
    /// `checked` is the time of the last failure or trial request.
    fails: u32,
    accessed: Option<LocalTime>,
    checked: Option<LocalTime>,
    pub(super) check: Check,
    /// The time at which the backend last recovered, from which slow start is measured.
    back_since: Option<LocalTime>,
    /// The time at which the current ejection ends.
    ejected: Option<LocalTime>,
    /// The ejection time multiplier: incremented by each ejection, decremented by each interval
    /// without one.
    ejections: u32,
    /// Failed attempts since the last successful one.
    pub(super) errors_in_a_row: u32,
    /// Numbers of successful and failed attempts since outlier detection last ran.
    pub(super) lately: [u32; 2],
    pub(super) breaker: Option<Breaker>,
    /// Total number of failed attempts on this backend.
    pub(super) failed: u64,
}

/// Whether a backend appears in the latest list from a registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Presence {
    Listed,
    /// Removed from the list, but still used while its health checks pass.
    Kept,
    Gone,
}

/// The state of a backend's active health checks.
#[derive(Clone, Copy, Debug)]
pub(super) struct Check {
    pub(super) up: bool,
    /// Number of consecutive check results that contradict `up`.
    streak: u32,
    /// Sequence number of the outstanding probe.
    pub(super) awaited: Option<u64>,
}

impl Upstream {
    pub(super) fn new(node: NodeId, weight: u32, only: bool, config: &Config) -> Upstream {
        Upstream {
            node,
            weight,
            only,
            presence: Presence::Listed,
            active: 0,
            waiting: VecDeque::new(),
            fails: 0,
            accessed: None,
            checked: None,
            check: Check { up: true, streak: 0, awaited: None },
            back_since: None,
            ejected: None,
            ejections: 0,
            errors_in_a_row: 0,
            lately: [0; 2],
            breaker: config.breaker.map(Breaker::new),
            failed: 0,
        }
    }

    /// Returns the backend's state as input to the policy. In panic mode, its health status is
    /// ignored.
    pub(super) fn candidate(&self, config: &Config, now: LocalTime, panic: bool) -> Candidate {
        let all_through = config.bug == Bug::HalfOpenLetsAllThrough;
        let breaker = self.breaker.as_ref();
        let usable = self.weight > 0
            && self.is_present()
            && (panic || self.is_healthy(config, now))
            && breaker.is_none_or(|breaker| breaker.lets_through(now, all_through));
        let load = self.active + self.waiting.len() as u32;
        Candidate { usable, weight: self.weight_now(config, now), load }
    }

    /// Returns true if the backend passes its checks, is not ejected and is not excluded by
    /// `max_fails`.
    pub(super) fn is_healthy(&self, config: &Config, now: LocalTime) -> bool {
        self.check.up && self.ejected.is_none() && !self.is_failing(config, now)
    }

    /// Returns true unless service discovery has removed the backend.
    pub(super) fn is_present(&self) -> bool {
        self.presence != Presence::Gone
    }

    /// Returns true if the backend is in the latest list from a registry.
    pub(super) fn is_listed(&self) -> bool {
        self.presence == Presence::Listed
    }

    /// Records whether the backend is in the registry's list. With `keep_while_healthy`, an
    /// unlisted backend stays in use until its health checks fail.
    pub(super) fn list(&mut self, listed: bool, stays: bool) {
        self.presence = match self.presence {
            _ if listed => Presence::Listed,
            Presence::Listed | Presence::Kept if stays && self.check.up => Presence::Kept,
            _ => Presence::Gone,
        };
    }

    /// Returns the backend's weight in hundredths, reduced during slow start.
    fn weight_now(&self, config: &Config, now: LocalTime) -> i64 {
        let full = i64::from(self.weight) * UNIT;
        let Some(since) = self.back_since else { return full };
        if config.bug == Bug::NoSlowStart {
            return full;
        }
        let (past, whole) = (now.since(since).as_nanos(), config.slow_start.as_nanos());
        if past >= whole {
            return full;
        }
        let part = i128::from(full) * i128::from(past) / i128::from(whole);
        i64::try_from(part).unwrap_or(full).max(1)
    }

    /// Returns true if `max_fails` excludes the backend. A sole backend is never excluded (Nginx's
    /// `peers->single`).
    fn is_failing(&self, config: &Config, now: LocalTime) -> bool {
        let lately = self.checked.is_some_and(|at| now.since(at) <= config.fail_timeout);
        !self.only && config.max_fails > 0 && self.fails >= config.max_fails && lately
    }

    /// Records the start of an attempt on this backend.
    pub(super) fn begun(&mut self, config: &Config, now: LocalTime) {
        self.active += 1;
        if self.checked.is_none_or(|at| now.since(at) > config.fail_timeout) {
            self.checked = Some(now);
        }
        if let Some(breaker) = &mut self.breaker {
            breaker.begun(now);
        }
    }

    /// Records the result of an attempt, and returns true if the result opens the breaker.
    /// `counts_as_failure` specifies whether the attempt counts towards `max_fails`.
    pub(super) fn ended(&mut self, now: LocalTime, well: bool, counts: bool) -> bool {
        self.lately[usize::from(!well)] += 1;
        self.failed += u64::from(!well);
        self.errors_in_a_row = if well { 0 } else { self.errors_in_a_row + 1 };
        if counts {
            self.fails += 1;
            (self.accessed, self.checked) = (Some(now), Some(now));
        } else if self.accessed < self.checked {
            self.fails = 0;
        }
        self.breaker.as_mut().is_some_and(|breaker| breaker.ended(now, well))
    }

    /// Records the result of a health check. Returns the new state (true for up) if the state
    /// changed.
    pub(super) fn checked(
        &mut self,
        checks: &Checks,
        bug: Bug,
        now: LocalTime,
        well: bool,
    ) -> Option<bool> {
        self.check.awaited = None;
        if well == self.check.up {
            self.check.streak = 0;
            return None;
        }
        self.check.streak += 1;
        let needed = match (bug, well) {
            (Bug::NoHysteresis, _) => 1,
            (_, true) => checks.rise,
            (_, false) => checks.fall,
        };
        if self.check.streak < needed {
            return None;
        }
        (self.check.up, self.check.streak) = (well, 0);
        if self.presence == Presence::Kept {
            self.presence = Presence::Gone;
        }
        self.back_since = well.then_some(now);
        Some(well)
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
    pub(super) fn eject(&mut self, now: LocalTime, base: Span, most: Span) {
        self.ejections += 1;
        self.errors_in_a_row = 0;
        let time = (base * u64::from(self.ejections)).min(most.max(base));
        self.ejected = Some(now + time);
    }

    /// Ends an expired ejection, or decrements the ejection count if the backend is not ejected.
    pub(super) fn forgive(&mut self, now: LocalTime) {
        match self.ejected {
            Some(until) if until <= now => {
                self.ejected = None;
                self.back_since = Some(now);
            }
            Some(_) => {}
            None => self.ejections = self.ejections.saturating_sub(1),
        }
    }

    pub(super) fn is_ejected(&self) -> bool {
        self.ejected.is_some()
    }

    /// Returns true if the backend has weight 0 and therefore gets no new requests.
    pub(super) fn is_drained(&self) -> bool {
        self.weight == 0
    }

    /// Returns true if the backend is marked down, ejected or deregistered.
    pub(super) fn is_out(&self) -> bool {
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
pub(super) struct UnderWay {
    pub(super) attempt: Attempt,
    /// Index of the backend that the attempt was sent to.
    pub(super) backend: usize,
}
