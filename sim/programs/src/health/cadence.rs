//! Decides whether a recurring activity has stopped, from the pauses that it has made before.

use squall::prelude::{Span, Time};

#[derive(Clone, Copy)]
pub(super) struct Cadence {
    pub(super) last: Time,
    longest_pause: Span,
}

impl Cadence {
    pub(super) fn new(start: Time) -> Cadence {
        Cadence { last: start, longest_pause: Span::ZERO }
    }

    pub(super) fn record(&mut self, now: Time) {
        let now = now.max(self.last);
        (self.last, self.longest_pause) = (now, self.longest_pause.max(now.since(self.last)));
    }

    /// Returns true if the current pause is at least `minimum`, and twice the longest earlier one.
    pub(super) fn has_stopped(self, now: Time, minimum: Span) -> bool {
        self.last + minimum.max(self.longest_pause * 2) <= now
    }
}
