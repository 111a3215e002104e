//! The clocks of a node or client: a monotonic clock that drifts, and a wall clock with an offset.
//!
//! Invariant: both clocks are integer functions of true time, and the monotonic clock never goes
//! backwards. [`Clock::due`] returns the earliest true time at which it reaches a given reading.

use crate::base::ids::{LocalTime, Time, WallTime};
use crate::base::stream::Stream;
use crate::base::units::Span;
use crate::config::scenario::tables::Clocks;

pub use crate::base::units::drift_limits::{MAX_DRIFT, MIN_DRIFT};

#[doc(hidden)]
pub use crate::compat::clock::*;

const BILLION: i64 = 1_000_000_000;

/// The wall-clock time at the start of a run, before any offset: 2025-01-01T00:00:00Z.
pub const WALL_EPOCH: WallTime = WallTime::from_nanos(1_735_689_600_000_000_000);

/// The monotonic clock and the wall clock of one node or client.
#[derive(Clone, Debug)]
#[repr(C)]
pub struct Clock {
    since: Time,
    reading: LocalTime,
    /// The sum of all active drifts, in parts per billion relative to true time.
    drift: i64,
    /// The highest monotonic reading that a handler may have observed. A handler can run ahead of
    /// true time, so this can be a future reading.
    max_observed: LocalTime,
    /// The offset of the wall clock from the monotonic clock, in nanoseconds.
    wall_offset: i64,
    strobes: Vec<(u32, Strobe)>,
}

/// A periodic back-and-forth jump of the wall clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Strobe {
    /// The time at which the strobe started.
    pub since: Time,
    /// The size of the jump, in nanoseconds.
    pub by: i64,
    /// The length of one cycle. The clock is offset during the first half of each cycle.
    pub period: Span,
}

impl Strobe {
    fn offset_at(&self, at: Time) -> i64 {
        let half = (self.period.as_nanos() / 2).max(1);
        let even = (at.since(self.since).as_nanos() / half).is_multiple_of(2);
        if even { self.by } else { 0 }
    }
}

impl Clock {
    /// Creates clocks that run `drift` parts per billion faster than true time. At the start of the
    /// run, the monotonic clock reads `reading` and the wall clock reads the epoch plus `offset`
    /// nanoseconds.
    #[must_use]
    pub fn new(reading: LocalTime, offset: i64, drift: i64) -> Clock {
        let epoch = WALL_EPOCH.as_nanos().wrapping_sub(reading.as_nanos()) as i64;
        let wall_offset = epoch.wrapping_add(offset);
        let (since, max_observed) = (Time::ZERO, LocalTime::ZERO);
        Clock { since, reading, drift, max_observed, wall_offset, strobes: Vec::new() }
    }

    /// Creates clocks with a random offset and drift from the ranges in `[clocks]`.
    pub(crate) fn sample(mut stream: Stream, clocks: &Clocks) -> Clock {
        // The monotonic clocks of different nodes are unrelated, so they start up to 1,000 s apart.
        let reading = LocalTime::from_nanos(stream.below(Span::secs(1000).as_nanos()));
        let offset = stream.offset(clocks.offset);
        let drift = stream.drift(clocks.drift);
        Clock::new(reading, offset, drift)
    }

    /// Returns the monotonic reading at true time `at`, which must not precede the last rate
    /// change.
    #[inline]
    #[must_use]
    pub fn now(&self, at: Time) -> LocalTime {
        (self.reading + self.local_elapsed(at)).max(self.max_observed)
    }

    /// Returns the local time that has elapsed since the last rate change.
    #[inline]
    fn local_elapsed(&self, at: Time) -> Span {
        let elapsed = at.since(self.since);
        let drift = self.rate() as i64 - BILLION;
        let ahead = drift.unsigned_abs();
        match drift {
            0 => elapsed,
            1.. => elapsed + mul_add_div(elapsed, ahead, BILLION as u64, 0),
            _ => elapsed.saturating_sub(mul_add_div(
                elapsed,
                ahead,
                BILLION as u64,
                BILLION as u64 - 1,
            )),
        }
    }

    /// Returns the number of local nanoseconds per true second.
    #[inline]
    fn rate(&self) -> u64 {
        (BILLION + self.drift.clamp(MIN_DRIFT, MAX_DRIFT)) as u64
    }

    /// Returns the wall-clock reading at true time `at`, which must not precede the last change to
    /// the clock.
    #[must_use]
    pub fn wall(&self, at: Time) -> WallTime {
        let strobes = self.strobes.iter().map(|(_, strobe)| strobe.offset_at(at));
        let offset = strobes.fold(self.wall_offset, i64::wrapping_add);
        WallTime::from_nanos(self.now(at).as_nanos().wrapping_add_signed(offset))
    }

    /// Returns the earliest true time at which the monotonic clock reads at least `reading`. The
    /// result is never before the last rate change.
    #[inline]
    #[must_use]
    pub fn due(&self, reading: LocalTime) -> Time {
        if reading <= self.max_observed {
            return self.since;
        }
        let ahead = reading.since(self.reading);
        if self.drift == 0 {
            return self.since + ahead;
        }
        let rate = self.rate();
        self.since + mul_add_div(ahead, BILLION as u64, rate, rate - 1)
    }

    /// Increases the drift by `drift` parts per billion, starting at `at`.
    ///
    /// A handler can run ahead of true time, so it may already have read the clock at the later
    /// time `seen`. To avoid going backwards, the clock holds that reading until the new rate
    /// catches up with it.
    pub fn drift_by(&mut self, at: Time, drift: i64, seen: Option<Time>) {
        self.max_observed = self.max_observed.max(self.now(seen.unwrap_or(at)));
        self.reading = self.reading + self.local_elapsed(at);
        self.since = at;
        self.drift += drift;
    }

    /// Moves the wall clock forward by `nanos` nanoseconds, or backward if `nanos` is negative.
    pub fn jump(&mut self, nanos: i64) {
        self.wall_offset = self.wall_offset.wrapping_add(nanos);
    }

    /// Starts a wall-clock strobe with the given id.
    pub fn start_strobe(&mut self, id: u32, strobe: Strobe) {
        self.strobes.push((id, strobe));
    }

    /// Stops the strobe with the given id.
    pub fn stop_strobe(&mut self, id: u32) {
        self.strobes.retain(|(other, _)| *other != id);
    }
}

/// Computes `(span * multiplier + addend) / divisor`, using faster 64-bit arithmetic unless it
/// overflows.
#[inline]
fn mul_add_div(span: Span, multiplier: u64, divisor: u64, addend: u64) -> Span {
    let small =
        span.as_nanos().checked_mul(multiplier).and_then(|product| product.checked_add(addend));
    if let Some(product) = small {
        return Span::nanos(product / divisor);
    }
    let quotient = (u128::from(span.as_nanos()) * u128::from(multiplier) + u128::from(addend))
        / u128::from(divisor);
    Span::nanos(u64::try_from(quotient).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #![proptest_config(crate::proptest_config(512))]
        #[test]
        fn due_returns_first_time_at_which_clock_reaches_reading(
            start in 0u64..1 << 50,
            drift in MIN_DRIFT..=MAX_DRIFT,
            wait in 0u64..1 << 45,
        ) {
            let clock = Clock::new(LocalTime::from_nanos(start), 0, drift);
            let goal = LocalTime::from_nanos(start) + Span::nanos(wait);
            let due = clock.due(goal);
            prop_assert!(clock.now(due) >= goal);
            if due > Time::ZERO {
                prop_assert!(clock.now(Time::from_nanos(due.as_nanos() - 1)) < goal);
            }
        }

        #[test]
        fn clock_stays_monotonic_when_drift_changes(
            first in MIN_DRIFT..=MAX_DRIFT,
            second in MIN_DRIFT * 2..=MAX_DRIFT * 2,
            at in 0u64..1 << 45,
            seen in 0u64..1 << 40,
            later in 0u64..1 << 40,
        ) {
            let mut clock = Clock::new(LocalTime::ZERO, 0, first);
            let (at, seen) = (Time::from_nanos(at), Time::from_nanos(at + seen));
            let (before, shown) = (clock.now(at), clock.now(seen));
            let mut ahead = clock.clone();
            clock.drift_by(at, second, None);
            clock.jump(-1_000_000_000_000);
            prop_assert_eq!(clock.now(at), before);
            prop_assert!(clock.now(at + Span::nanos(later)) >= before);
            ahead.drift_by(at, second, Some(seen));
            let then = at + Span::nanos(later);
            prop_assert_eq!(ahead.now(then), clock.now(then).max(shown));
        }
    }

    #[test]
    fn jump_affects_only_wall_clock() {
        let mut clock = Clock::new(LocalTime::ZERO, 5, 0);
        assert_eq!(clock.wall(Time::ZERO).since(WALL_EPOCH), Span::nanos(5));
        clock.jump(-5);
        assert_eq!(clock.wall(Time::ZERO), WALL_EPOCH);
        assert_eq!(clock.now(Time::ZERO), LocalTime::ZERO);
    }
}
