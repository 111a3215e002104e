//! Timeouts that do not count the time during which a fault is active.

use squall::prelude::Span;

/// The minimum amount by which a deadline is extended, so that its timer does not fire in a tight
/// loop during a fault.
const MIN_EXTENSION: Span = Span::millis(100);

/// The readings of a node's clocks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Now {
    /// `CLOCK_MONOTONIC`, in nanoseconds.
    pub(crate) monotonic: u64,
    /// The total time during which faults have been active so far.
    pub(crate) fault_time: Span,
}

impl Now {
    /// Returns the monotonic time after `span`.
    pub(super) fn after(self, span: Span) -> u64 {
        self.monotonic.saturating_add(span.as_nanos())
    }
}

#[derive(Debug)]
pub(super) struct Deadline {
    pub(super) timeout: Span,
    /// The monotonic time at which the deadline either expires or is extended.
    pub(super) at: u64,
    /// The value of [`Now::fault_time`] when the deadline was created or last extended.
    fault_time: Span,
}

impl Deadline {
    pub(super) fn new(now: Now, timeout: Span) -> Deadline {
        Deadline { timeout, at: now.after(timeout), fault_time: now.fault_time }
    }

    /// Returns true if the deadline has expired. Time under faults does not count: a deadline that
    /// is reached is extended by any fault time that has accrued since it was last set.
    pub(super) fn poll_expired(&mut self, now: Now) -> bool {
        if now.monotonic < self.at {
            return false;
        }
        let earlier = std::mem::replace(&mut self.fault_time, now.fault_time);
        let extension = now.fault_time.saturating_sub(earlier);
        if extension > Span::ZERO {
            self.at = now.after(extension.max(MIN_EXTENSION));
        }
        extension == Span::ZERO
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_under_faults_extends_a_deadline() {
        let at = |seconds, faults| Now {
            monotonic: Span::secs(seconds).as_nanos(),
            fault_time: Span::secs(faults),
        };
        let mut deadline = Deadline::new(at(0, 1), Span::secs(5));
        assert!(!deadline.poll_expired(at(4, 1)));
        assert!(!deadline.poll_expired(at(5, 3)));
        assert!(!deadline.poll_expired(at(6, 3)));
        assert!(deadline.poll_expired(at(7, 3)));
    }
}
