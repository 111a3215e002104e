//! Computes how long CPU and disk work takes on a node that is slowed down.

use crate::base::ids::Time;
use crate::base::units::{FACTOR_ONE, Span, scale_span, unscale_span};

/// A node's CPU and disk slowdown factors, and the time at which they expire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Slowness {
    /// The CPU slowdown factor in thousandths (1000 is normal speed).
    pub cpu: u32,
    /// The disk slowdown factor in thousandths (1000 is normal speed).
    pub disk: u32,
    /// The latest time at which the slowdown ends.
    pub until: Time,
}

/// Returns the duration of work that starts at `begin` and takes `time` at full speed. `factor_of`
/// selects the CPU or disk factor of each slowdown.
pub(crate) fn slowed_duration(
    slowness: &[Slowness],
    factor_of: fn(&Slowness) -> u32,
    begin: Time,
    time: Span,
) -> Span {
    if slowness.is_empty() {
        return time;
    }
    let (mut now, mut remaining) = (begin, time);
    loop {
        let active = || slowness.iter().filter(|slow| slow.until > now);
        let factor = active().map(factor_of).max().unwrap_or(FACTOR_ONE);
        let done = now + scale_span(remaining, factor);
        match active().map(|slow| slow.until).min() {
            Some(until) if until < done => {
                remaining = remaining.saturating_sub(unscale_span(until.since(now), factor));
                now = until;
            }
            Some(_) | None => return done.since(begin),
        }
    }
}
