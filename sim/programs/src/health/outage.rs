//! The requests that an endpoint has failed since its last success.

use super::cadence::Cadence;
use super::service::{RESOLUTION, RESPONSE_TIME};
use super::{Moment, Timeline};
use squall::prelude::*;

/// Failures are an outage only if they last this long without a fault.
const MIN_LENGTH: Span = Span::secs(1);
/// Fewer errors in a row may be chance.
const MIN_ERRORS: usize = 5;
/// Clients that wait for a timeout send fewer requests than those that get errors.
pub(super) const MIN_UNANSWERED: usize = 3;

#[derive(Default)]
pub(super) struct Outage {
    /// The requests and the errors, at most one in each [`RESOLUTION`].
    moments: Vec<Moment>,
    pub(super) last_error: Option<String>,
    /// The node's role at the latest request or error.
    pub(super) role: &'static str,
    /// The latest of the requests that is an HTTP `GET`, which a probe can safely repeat.
    pub(super) last_get: Option<Vec<u8>>,
}

impl Outage {
    pub(super) fn record(&mut self, role: &'static str) {
        let moment = Moment::now();
        self.role = role;
        if self.moments.last().is_none_or(|last| last.at + RESOLUTION <= moment.at) {
            self.moments.push(moment);
        }
    }

    pub(super) fn record_error(&mut self, role: &'static str, error: &str) {
        self.record(role);
        self.last_error = Some(error.replace(['\r', '\n'], " "));
    }

    pub(super) fn count(&self) -> usize {
        self.moments.len()
    }

    /// Returns true if the failures had stopped coming at their recent rate by `end`.
    pub(super) fn has_ended(&self, end: Time) -> bool {
        let recent = &self.moments[self.moments.len().saturating_sub(MIN_ERRORS)..];
        let mut cadence = Cadence::new(recent.first().map_or(Time::ZERO, |it| it.at));
        recent.iter().for_each(|it| cadence.record(it.at));
        cadence.has_stopped(end, RESPONSE_TIME)
    }

    pub(super) fn first(&self) -> Option<Moment> {
        self.moments.first().copied()
    }

    /// Returns the first and the last failure that no fault explains, if there are enough.
    pub(super) fn unexplained(&self, timeline: &Timeline) -> Option<(Moment, Moment)> {
        self.failures(&|at, due| due <= timeline.end && !timeline.is_disturbed(at, due))
    }

    /// Like [`Outage::unexplained`], for the failures under faults too, if those faults have ended.
    pub(super) fn without_recovery(&self, timeline: &Timeline) -> Option<(Moment, Moment)> {
        let has_calm = timeline.quiet_since() < timeline.end;
        self.failures(&|_, due| has_calm && due <= timeline.end)
    }

    /// Returns the request with which a probe can tell whether the outage has ended.
    pub(super) fn request_to_repeat(&self) -> Option<Vec<u8>> {
        self.failures(&|_, _| true)?;
        self.last_get.clone()
    }

    /// `counts` selects failures by the time of the request and the time when its response was due.
    fn failures(&self, counts: &dyn Fn(Time, Time) -> bool) -> Option<(Moment, Moment)> {
        let (wait, needed) = match self.last_error {
            Some(_) => (Span::ZERO, MIN_ERRORS),
            None => (RESPONSE_TIME, MIN_UNANSWERED),
        };
        let failures: Vec<&Moment> =
            self.moments.iter().filter(|it| counts(it.at, it.at + wait)).collect();
        let (first, last) = (**failures.first()?, **failures.last()?);
        (failures.len() >= needed && first.at + MIN_LENGTH <= last.at).then_some((first, last))
    }
}
