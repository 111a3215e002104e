//! Symptoms, which classify failures before they are shrunk or explained.
//!
//! Invariant: run-specific numbers and participant names never affect a symptom. Baselines store
//! symptoms, so a symptom must not contain squall's own user-facing messages.

use crate::text::{cut, one_line};
use squall_engine::run::{Ending, Outcome};
use squall_engine::sim::Violation;
use std::fmt;

/// Maximum number of characters of a message that are included in a cause.
const LETTERS: usize = 120;

/// The signature and cause shared by all runs that fail in the same way.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Symptom {
    /// The violated property and its reason code, or `undecided` or `out of steps` if there was no
    /// verdict.
    pub signature: String,
    /// Additional detail: the panic message and location, or the limit that was reached.
    pub cause: Option<String>,
}

impl Symptom {
    /// Returns the symptom of a run, or `None` if it passed. `panicked_at` is the source location
    /// of the protocol's panic, if any.
    #[must_use]
    pub fn of_outcome(outcome: &Outcome, panicked_at: Option<&str>) -> Option<Symptom> {
        let symptom = Symptom::of(&outcome.ending, panicked_at)?;
        Some(Symptom { cause: outcome.cause.clone().or(symptom.cause), ..symptom })
    }

    /// Like [`Symptom::from_outcome`], for a run without an [`Outcome::cause`]. The cause is
    /// derived from the panic message or from the message of the protocol's own checker.
    #[must_use]
    pub fn of(ending: &Ending, panicked_at: Option<&str>) -> Option<Symptom> {
        let (signature, cause) = match ending {
            Ending::Passed => return None,
            Ending::Violated(violation) => {
                let place = panicked_at.map(|place| format!(" at {place}")).unwrap_or_default();
                let cause = panic_message(violation).map(|message| plain(message) + &place);
                (violation.signature(), cause)
            }
            Ending::Undecided(why) => ("undecided".to_string(), Some(plain(why))),
            Ending::OutOfSteps(why) => ("out of steps".to_string(), Some(plain(why))),
        };
        Some(Symptom { signature, cause })
    }
}

impl fmt::Display for Symptom {
    /// Formats the symptom, for example `panic/panicked: the queue is full at src/queue.rs:41:9`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.signature)?;
        self.cause.iter().try_for_each(|cause| write!(f, ": {cause}"))
    }
}

/// Returns the protocol's panic message if the violation is a panic. The violation's text has the
/// form `SOURCE: MESSAGE`.
pub(crate) fn panic_message(violation: &Violation) -> Option<&str> {
    let (_, message) = violation.sentence.split_once(": ").unwrap_or_default();
    (violation.property == "panic").then_some(message)
}

/// Returns the first line of a message, with every word that contains a digit replaced by `…`.
fn plain(message: &str) -> String {
    let first = message.trim().lines().next().unwrap_or_default();
    let word = |word: &str| match word.bytes().any(|byte| byte.is_ascii_digit()) {
        true => "…".to_string(),
        false => word.to_string(),
    };
    let words: Vec<String> = first.split_whitespace().map(word).collect();
    cut(&one_line(&words.join(" ")), LETTERS)
}

/// Strips the trailing line and column from a cause, so that it still matches after the code has
/// moved.
#[must_use]
pub fn lasting(cause: &str) -> &str {
    let number = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let mut rest = cause;
    while let Some((before, _)) = rest.rsplit_once(':').filter(|(_, after)| number(after)) {
        rest = before;
    }
    rest
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Ran;
    use crate::sweep::example_plan;
    use crate::watch::Stuck;
    use squall_engine::ids::{EventId, Time};
    use squall_engine::pulse::Outside;
    use std::time::Duration;

    fn check(property: &str, sentence: &str, place: Option<&str>, want: &str) {
        let violation = Violation {
            property: property.to_string(),
            reason: "r".to_string(),
            sentence: sentence.to_string(),
            event: EventId(7),
            at: Time::ZERO,
            witnesses: Vec::new(),
        };
        let symptom = Symptom::of(&Ending::Violated(violation), place);
        assert_eq!(symptom.map(|symptom| symptom.to_string()).as_deref(), Some(want));
    }

    #[test]
    fn panics_are_told_apart_by_words_and_place() {
        let at = Some("src/main.rs:4:9");
        let want = "panic/r: index … is full at src/main.rs:4:9";
        check("panic", "a handler of n1 panicked: index 3 is full", at, want);
        check("panic", "a handler of n2 panicked: index 5 is full\nleft: 7", at, want);
        check("panic", "a monitor or model panicked: no", None, "panic/r: no");
        check("linear", "c1 read 7: a stale value", at, "linear/r");
    }

    #[test]
    fn what_was_not_judged_is_told_apart_by_its_reason() {
        let of = |ending| Symptom::of(&ending, None).map(|symptom| symptom.to_string());
        let events = of(Ending::OutOfSteps("500 events, the limit, were reached".to_string()));
        assert_eq!(events.as_deref(), Some("out of steps: … events, the limit, were reached"));
        let other = of(Ending::OutOfSteps("more than 9 messages were in flight".to_string()));
        assert_ne!(events, other);
        assert_eq!(of(Ending::Passed), None);
    }

    #[test]
    fn the_cause_of_an_outcome_takes_precedence_over_its_sentence() {
        let mut ran = Ran::lost(example_plan(), Ending::OutOfSteps("reworded".to_string()));
        ran.report.outcome.cause = Some("status 2".to_string());
        let symptom = ran.symptom().map(|symptom| symptom.to_string());
        assert_eq!(symptom.as_deref(), Some("out of steps: status 2"));
    }

    /// An isolated run reports a stuck handler as text, so the wording is part of the baseline
    /// format.
    #[test]
    fn the_cause_of_a_stuck_handler_is_stable() {
        let stuck = Stuck {
            run: "a/b, seed 1".to_string(),
            handler: Some(("n1".to_string(), EventId(5))),
            outside: Outside::View,
            patience: Duration::from_secs(10),
        };
        let want = "a/b, seed … the handler of … for … has not returned for … s";
        assert_eq!(plain(&stuck.to_string()), want);
    }

    #[test]
    fn a_cause_lasts_when_lines_move() {
        assert_eq!(lasting("full at src/main.rs:4:9"), "full at src/main.rs");
        assert_eq!(lasting("full"), "full");
    }
}
