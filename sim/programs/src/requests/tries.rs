//! Judges outages for the requests that squall sends. It compares a round of sequential
//! tries after the faults with such a round in the control.

use squall::prelude::{EventId, Span, Time};

/// The number of tries in a round.
pub(crate) const TRIES: usize = 32;
/// A half of a round ends early if a try fails this long after its start. Otherwise a server that
/// hangs would cost one timeout for each try.
const MAX_HALF: Span = Span::secs(30);

#[derive(Clone, Debug)]
pub(crate) struct Try {
    pub(crate) sent: Time,
    pub(crate) ended: Time,
    pub(crate) event: EventId,
    /// Why the try did not succeed.
    pub(crate) error: Option<String>,
}

/// The results of a complete round.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Round {
    /// For each half, how many tries succeeded and how many failed.
    successes: [usize; 2],
    failures: [usize; 2],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Comparison {
    /// The failure needs the faults, so it is a violation.
    Confirmed,
    AlsoWithoutFaults,
    /// The run and its control differ too little for a verdict.
    Inconclusive,
}

impl Round {
    /// Returns the round with which `tries` begin, or `None` if it is not complete.
    pub(crate) fn first_of(mut tries: &[Try]) -> Option<Round> {
        let mut round = Round::default();
        for half in 0..2 {
            let end = tries.first()?.sent + MAX_HALF;
            let is_last = |(index, it): (usize, &Try)| {
                index + 1 == TRIES / 2 || it.error.is_some() && end <= it.ended
            };
            let last = tries.iter().enumerate().position(is_last)?;
            round.count(half, tries.split_off(..=last)?);
        }
        Some(round)
    }

    /// Returns the round that consists of all `tries`, however many there are.
    pub(crate) fn of_all(tries: &[Try]) -> Round {
        let (mut round, (first, second)) = (Round::default(), tries.split_at(tries.len() / 2));
        round.count(0, first);
        round.count(1, second);
        round
    }

    fn count(&mut self, half: usize, tries: &[Try]) {
        self.successes[half] = tries.iter().filter(|it| it.error.is_none()).count();
        self.failures[half] = tries.len() - self.successes[half];
    }

    pub(crate) fn successes(self) -> usize {
        self.successes.iter().sum()
    }

    pub(crate) fn failures(self) -> usize {
        self.failures.iter().sum()
    }

    pub(crate) fn tries(self) -> usize {
        self.successes() + self.failures()
    }

    /// Returns true if some control would make this round a violation.
    pub(crate) fn is_suspicious(self) -> bool {
        !self.failures.contains(&0)
    }

    /// `is_reliable` is false if the request failed in the control outside its round. One round of
    /// a request that fails at random would too often have no failure.
    pub(crate) fn compare(self, control: Round, is_reliable: bool) -> Comparison {
        let always_succeeds = is_reliable && control.failures() == 0;
        if !self.is_suspicious() {
            Comparison::Inconclusive
        } else if control.successes[1] == 0 {
            Comparison::AlsoWithoutFaults
        } else if always_succeeds || control.successes[0] > 0 && self.successes() == 0 {
            Comparison::Confirmed
        } else {
            Comparison::Inconclusive
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Comparison::*;
    use super::*;

    /// Returns a try that takes `seconds` for each `+` (a success) and `-` (a failure).
    fn tries(results: &str, seconds: u64) -> Vec<Try> {
        let time = |index: u64| Time::ZERO + Span::secs(index * seconds);
        let to_try = |(index, result)| Try {
            sent: time(index),
            ended: time(index + 1),
            event: EventId::BEGINNING,
            error: (result == '-').then(String::new),
        };
        (0..).zip(results.chars()).map(to_try).collect()
    }

    #[test]
    fn only_a_clear_difference_from_the_control_is_a_violation() {
        for (own, control, expected) in [
            ("+-+-", "++++", Confirmed),
            ("----", "+--+", Confirmed),
            ("--++", "++++", Inconclusive),
            ("++--", "++++", Inconclusive),
            ("---+", "+-++", Inconclusive),
            ("----", "--++", Inconclusive),
            ("----", "++--", AlsoWithoutFaults),
            ("----", "", AlsoWithoutFaults),
        ] {
            let round = |results| Round::of_all(&tries(results, 1));
            assert_eq!(round(own).compare(round(control), true), expected, "{own} {control}");
            let is_confirmed = round(own).compare(round(control), false) == Confirmed;
            assert_eq!(is_confirmed, expected == Confirmed && own == "----", "{own} {control}");
        }
    }

    #[test]
    fn only_slow_failures_shorten_a_round() {
        let length = |result: &str, count, seconds| {
            Round::first_of(&tries(&result.repeat(count), seconds)).map(Round::tries)
        };
        assert_eq!(length("-", 31, 1), None);
        assert_eq!(length("-", 40, 1), Some(32));
        assert_eq!(length("+", 40, 10), Some(32));
        assert_eq!(length("-", 40, 10), Some(6));
    }
}
