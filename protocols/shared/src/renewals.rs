//! Tracks the unanswered renewals of a lease or session.

use squall::prelude::*;

/// The renewals that an owner has sent since its last answer. An owner repeats a renewal until it
/// is answered, so on a slow link the answer belongs to an earlier attempt.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Renewals {
    /// The request number and send time of each attempt, oldest first.
    attempts: Vec<(u64, LocalTime)>,
}

impl Renewals {
    /// Records that the renewal with the request number `number` was sent at `now`.
    pub fn record(&mut self, number: u64, now: LocalTime) {
        self.attempts.push((number, now));
    }

    /// Returns the number of unanswered attempts.
    #[must_use]
    pub fn unanswered(&self) -> usize {
        self.attempts.len()
    }

    /// If `number` is an unanswered attempt, forgets all attempts and returns its send time.
    pub fn complete(&mut self, number: u64) -> Option<LocalTime> {
        let (_, sent) = *self.attempts.iter().find(|(attempt, _)| *attempt == number)?;
        self.attempts.clear();
        Some(sent)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answer_to_earlier_attempt_completes_the_renewal() {
        let mut renewals = Renewals::default();
        let first = LocalTime::ZERO + Span::secs(1);
        renewals.record(4, first);
        renewals.record(6, first + Span::secs(1));
        assert_eq!((renewals.complete(5), renewals.unanswered()), (None, 2));
        assert_eq!(renewals.complete(4), Some(first));
        assert_eq!(renewals.complete(6), None);
    }
}
