//! Symptoms, which classify failures before they are shrunk or explained.
//!
//! Invariant: run-specific numbers and participant names never affect a symptom. Baselines store
//! symptoms, so a symptom must not contain squall's own user-facing messages.

use crate::exec::panics::sources::is_squall_source;
use crate::text::{to_single_line, truncate_end};
use squall_engine::run::{Ending, Outcome};
use squall_engine::sim::Violation;
use std::fmt;

#[doc(hidden)]
pub use crate::compat::symptom::*;

/// Maximum number of characters of a message that are included in a cause.
const CAUSE_CHARS_MAX: usize = 120;

/// In the cause of a real program's crash, this text precedes the function name at the end.
const FUNCTION_SEPARATOR: &str = ", in function ";
/// In the cause of an experiment's failure, this text precedes the operations. Causes that release
/// 0.1.5 has stored end before it.
const OPERATIONS_SEPARATOR: &str = ", after ";
/// In the cause of an experiment's failure, this text precedes each further field that differs.
const FIELD_SEPARATOR: &str = ", also in ";

/// The cause of an experiment's failure: `FIELD, after OPERATIONS, also in FIELD`.
pub(crate) struct ExperimentCause<'a> {
    /// The cause without its further fields, which is all that release 0.1.6 has stored.
    pub(crate) head: &'a str,
    pub(crate) operations: &'a str,
    /// The operations stand for a difference in their statuses.
    pub(crate) fields: Vec<&'a str>,
}

impl ExperimentCause<'_> {
    pub(crate) fn parse(cause: &str) -> ExperimentCause<'_> {
        let mut parts = cause.split(FIELD_SEPARATOR);
        let head = parts.next().unwrap_or_default();
        let (first, operations) = head.rsplit_once(OPERATIONS_SEPARATOR).unwrap_or((head, head));
        ExperimentCause { head, operations, fields: [first].into_iter().chain(parts).collect() }
    }
}

/// The signature of a run without a verdict, such as one that hangs.
pub const UNDECIDED_SIGNATURE: &str = "undecided";

/// Maps a signature to the signature under which it is grouped. The linearizability checker has two
/// names for the same anomaly, depending on which of its algorithms finds it.
const MERGED_SIGNATURES: [(&str, &str); 1] =
    [("linearizable/two-values-at-once", "linearizable/no-order")];

/// Returns the signature under which a violation is grouped, shrunk and fingerprinted.
#[doc(hidden)]
#[must_use]
pub fn group_signature(signature: &str) -> &str {
    MERGED_SIGNATURES.iter().find(|(own, _)| *own == signature).map_or(signature, |(_, to)| to)
}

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
    pub fn from_outcome(outcome: &Outcome, panicked_at: Option<&str>) -> Option<Symptom> {
        let symptom = Symptom::from_ending(&outcome.ending, panicked_at)?;
        Some(Symptom { cause: outcome.cause.clone().or(symptom.cause), ..symptom })
    }

    /// Like [`Symptom::from_outcome`], for a run without an [`Outcome::cause`]. The cause is
    /// derived from the panic message or from the message of the protocol's own checker.
    #[must_use]
    pub fn from_ending(ending: &Ending, panicked_at: Option<&str>) -> Option<Symptom> {
        let (signature, cause) = match ending {
            Ending::Passed => return None,
            Ending::Violated(violation) => {
                let location =
                    panicked_at.map(|location| format!(" at {location}")).unwrap_or_default();
                let cause =
                    panic_message(violation).map(|message| normalize_message(message) + &location);
                (group_signature(&violation.signature()).to_string(), cause)
            }
            Ending::Undecided(reason) => {
                (UNDECIDED_SIGNATURE.to_string(), Some(normalize_message(reason)))
            }
            Ending::OutOfSteps(reason) => {
                ("out of steps".to_string(), Some(normalize_message(reason)))
            }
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
fn normalize_message(message: &str) -> String {
    let first = message.trim().lines().next().unwrap_or_default();
    let mask_digits =
        |mask_digits: &str| match mask_digits.bytes().any(|byte| byte.is_ascii_digit()) {
            true => "…".to_string(),
            false => mask_digits.to_string(),
        };
    let tokens: Vec<String> = first.split_whitespace().map(mask_digits).collect();
    truncate_end(&to_single_line(&tokens.join(" ")), CAUSE_CHARS_MAX)
}

/// Strips the trailing line and column from a cause, so that it still matches after the code has
/// moved.
#[must_use]
pub fn strip_line_and_column(cause: &str) -> &str {
    let is_number = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let mut rest = cause;
    while let Some((before, _)) = rest.rsplit_once(':').filter(|(_, after)| is_number(after)) {
        rest = before;
    }
    rest
}

/// Returns true if two causes describe the same failure. Lines and columns are ignored. File names
/// are ignored if both are in squall, whose files move between versions. If `stored` names no
/// function, it matches a crash in any function, because older versions recorded none.
pub(crate) fn is_same_cause(stored: &str, current: &str) -> bool {
    fn message_raised_in_squall(cause: &str) -> Option<&str> {
        let (message, location) = cause.rsplit_once(" at ")?;
        is_squall_source(location).then_some(message)
    }
    let [stored, current] = [stored, current].map(|cause| ExperimentCause::parse(cause).head);
    let is_stored = |cause| strip_line_and_column(stored) == strip_line_and_column(cause);
    is_stored(current)
        || differs_only_in_project_path(stored, strip_line_and_column(current))
        || current.rsplit_once(FUNCTION_SEPARATOR).is_some_and(|(before, _)| is_stored(before))
        || current
            .rsplit_once(OPERATIONS_SEPARATOR)
            .is_some_and(|(field, operations)| !operations.contains(' ') && is_stored(field))
        || message_raised_in_squall(stored)
            .is_some_and(|message| message_raised_in_squall(current).unwrap_or(current) == message)
}

/// Returns true if the causes differ only in the project's path. Up to 0.1.3, programs saw the
/// project at its host path, so `stored` may quote that path.
fn differs_only_in_project_path(stored: &str, current: &str) -> bool {
    const PLACE: &str = "/squall-project";
    if stored.contains(PLACE) {
        return false;
    }
    let mut stored_words = strip_line_and_column(stored).split(' ').peekable();
    let mut has_path = false;
    for word in current.split(' ') {
        let Some(old) = stored_words.next() else { return false };
        let path =
            word.split_once(PLACE).map(|(before, after)| (before, after.trim_start_matches("-up")));
        has_path |= path.is_some();
        // Long causes are truncated, and the cut point depends on the length of the path.
        let is_truncated = |text: &str| text != "…" && text.ends_with('…');
        if has_path && (is_truncated(word) || (is_truncated(old) && stored_words.peek().is_none()))
        {
            return true;
        }
        let is_moved = |(before, after)| old.starts_with(before) && old.ends_with(after);
        if old != word && !path.is_some_and(|parts| old == "…" || is_moved(parts)) {
            return false;
        }
    }
    has_path && stored_words.next().is_none()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::FinishedRun;
    use crate::exec::watchdog::HangReport;
    use crate::sweep::example_plan;
    use squall_engine::handler_tracker::Callback;
    use squall_engine::ids::{EventId, Time};
    use std::time::Duration;

    fn assert_symptom(property: &str, message: &str, location: Option<&str>, want: &str) {
        let violation = Violation {
            property: property.to_string(),
            reason: "r".to_string(),
            sentence: message.to_string(),
            event: EventId(7),
            at: Time::ZERO,
            witnesses: Vec::new(),
        };
        let symptom = Symptom::from_ending(&Ending::Violated(violation), location);
        assert_eq!(symptom.map(|symptom| symptom.to_string()).as_deref(), Some(want));
    }

    #[test]
    fn panic_symptom_includes_message_and_location() {
        let at = Some("src/main.rs:4:9");
        let want = "panic/r: index … is full at src/main.rs:4:9";
        assert_symptom("panic", "a handler of n1 panicked: index 3 is full", at, want);
        assert_symptom("panic", "a handler of n2 panicked: index 5 is full\nleft: 7", at, want);
        assert_symptom("panic", "a monitor or model panicked: no", None, "panic/r: no");
        assert_symptom("linear", "c1 read 7: a stale value", at, "linear/r");
    }

    #[test]
    fn out_of_steps_symptom_includes_reason() {
        let symptom_text =
            |ending| Symptom::from_ending(&ending, None).map(|symptom| symptom.to_string());
        let events =
            symptom_text(Ending::OutOfSteps("500 events, the limit, were reached".to_string()));
        assert_eq!(events.as_deref(), Some("out of steps: … events, the limit, were reached"));
        let other =
            symptom_text(Ending::OutOfSteps("more than 9 messages were in flight".to_string()));
        assert_ne!(events, other);
        assert_eq!(symptom_text(Ending::Passed), None);
    }

    #[test]
    fn outcome_cause_takes_precedence_over_message() {
        let mut run =
            FinishedRun::from_ending(example_plan(), Ending::OutOfSteps("reworded".to_string()));
        run.report.outcome.cause = Some("status 2".to_string());
        let symptom = run.symptom().map(|symptom| symptom.to_string());
        assert_eq!(symptom.as_deref(), Some("out of steps: status 2"));
    }

    /// A run in a separate process reports a stuck handler as text. Baselines store that text, so
    /// its wording must not change.
    #[test]
    fn stuck_handler_cause_is_stable() {
        let stuck = HangReport {
            diagnosis: String::new(),
            run: "a/b, seed 1".to_string(),
            handler: Some(("n1".to_string(), EventId(5))),
            outside: Callback::View,
            patience: Duration::from_secs(10),
        };
        let want = "a/b, seed … the handler of … for … has not returned for … s";
        assert_eq!(normalize_message(&stuck.to_string()), want);
    }

    #[test]
    fn cause_still_matches_after_a_file_of_squall_moves() {
        let stored = "divide by zero at sim/engine/src/units/mod.rs";
        assert!(is_same_cause(stored, "divide by zero at sim/engine/src/base/units/mod.rs:7:5"));
        assert!(is_same_cause(stored, "divide by zero"));
        assert!(!is_same_cause(stored, "overflow at sim/engine/src/base/units/mod.rs:7:5"));
        assert!(!is_same_cause(stored, "divide by zero at src/lib.rs:7:5"));
        assert!(is_same_cause("full at src/a.rs", "full at src/a.rs:4:9"));
        assert!(!is_same_cause("full at src/a.rs", "full at src/b.rs:4:9"));
    }

    #[test]
    fn cause_with_the_host_path_of_the_project_still_matches() {
        let current = "cannot open '/squall-project/a.db': locked";
        for (stored, want) in [
            ("cannot open '/src/shop/a.db': locked", true),
            ("cannot open … locked", true),
            ("cannot open '/src/shop/a.db': lo…", true),
            ("cannot open '/src/shop/b.db': locked", false),
            ("cannot open '/src/shop/a.db': corrupt", false),
            ("cannot open '/src/shop/a.db': locked twice", false),
            ("cannot open '/squall-project/old/a.db': locked", false),
        ] {
            assert_eq!(is_same_cause(stored, current), want, "{stored}");
        }
        let above = normalize_message("no /squall-project-up-up/a.db");
        assert!(is_same_cause("no /src/a.db", &above));
    }

    #[test]
    fn line_and_column_are_stripped_from_cause() {
        assert_eq!(strip_line_and_column("full at src/main.rs:4:9"), "full at src/main.rs");
        assert_eq!(strip_line_and_column("full"), "full");
    }
}
