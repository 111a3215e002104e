//! Waits for a server's rate limit during the read-backs and the tries of recovery.

use super::attempts::Record;
use squall::prelude::{Span, Time};

const TOO_MANY_REQUESTS: u16 = 429;
const PAUSE_MIN: Span = Span::secs(1);
/// How long one request waits in all. This outlasts the common window of 15 minutes.
const WAIT_MAX: Span = Span::secs(20 * 60);

/// When the current request first got a 429.
#[derive(Default)]
pub(super) struct Backoff(Option<Time>);

impl Record {
    pub(super) fn is_rate_limited(&self) -> bool {
        self.status == TOO_MANY_REQUESTS
    }

    /// Returns the pause that the response asks for, unless that is too long to wait.
    pub(super) fn requested_pause(&self) -> Option<Span> {
        self.retry_after.filter(|pause| *pause <= WAIT_MAX)
    }
}

impl Backoff {
    /// Returns the pause before a rate-limited call is repeated, or `None` if it has waited enough.
    /// Without `Retry-After`, the pauses double.
    pub(super) fn next_pause(&mut self, record: &Record, now: Time) -> Option<Span> {
        let waited = now.since(*self.0.get_or_insert(now));
        let pause = record.retry_after.unwrap_or(waited).max(PAUSE_MIN);
        (waited + pause <= WAIT_MAX).then_some(pause)
    }

    pub(super) fn reset(&mut self) {
        self.0 = None;
    }
}
