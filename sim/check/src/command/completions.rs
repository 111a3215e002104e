//! Rejects a completion whose value does not match its invocation. The checkers use only one of the
//! two values, so a mismatch would make them check a different history from the recorded one.

use crate::format::{Call, Datum, FormatError, Outcome};
use crate::internal::{CompletedCall, Transcript};

/// The operations whose completion repeats the argument, or only acknowledges it.
const REPEATING: [&str; 16] = [
    "write",
    "put",
    "set",
    "w",
    "append",
    "cas",
    "add",
    "remove",
    "broadcast",
    "enqueue",
    "push",
    "transfer",
    "acquire",
    "release",
    "lock",
    "unlock",
];

/// The texts that acknowledge an operation, in lower case.
const ACKNOWLEDGEMENTS: [&str; 7] = ["", "ok", "ack", "done", "success", "stored", "written"];

/// A completion value that differs from its argument is normally an error. If at least this many
/// differ, and they are most of an operation's completions, they are treated as results (such as
/// revisions or lengths) instead.
const OWN_RESULTS_MIN: usize = 3;

/// Checks the completions of a history without transactions. Returns a note for each operation
/// whose results are ignored. `is_keyed` means that values are `[key value]` pairs. `exempt` names
/// an operation whose results the model interprets.
pub(super) fn check_arguments(
    transcript: &Transcript,
    is_keyed: bool,
    exempt: &str,
) -> Result<Vec<String>, FormatError> {
    let mut counts = vec![(0, Vec::new()); REPEATING.len()];
    for completed in transcript.completions() {
        let CompletedCall { call, mut value, .. } = completed;
        let mut argument = &call.value;
        if let (true, Some([key, rest @ ..]), Some([other, result @ ..])) =
            (is_keyed, argument.list(), value.list())
        {
            if key != other && !result.is_empty() {
                return Err(mismatch_error(completed));
            }
            match (rest, result) {
                ([rest], [result]) => (argument, value) = (rest, result),
                ([_, _], [_, _]) => {}
                // The two entries use different notations for a compare-and-set.
                _ => continue,
            }
        }
        let position = REPEATING.iter().position(|name| *name == call.function && *name != exempt);
        let Some((total, differing)) = position.map(|position| &mut counts[position]) else {
            continue;
        };
        *total += 1;
        // The text of a `fail` or an `info` is usually its reason.
        let is_reason = value.text().is_some() && !matches!(call.outcome, Outcome::Ok { .. });
        if transcript.may_repeat_arguments
            && !is_reason
            && contradicts(&call.function, argument, value)
        {
            differing.push(completed);
        }
    }
    let mut notes = Vec::new();
    for (function, (total, differing)) in REPEATING.iter().zip(counts) {
        if differing.len() >= OWN_RESULTS_MIN && 2 * differing.len() > total {
            notes.push(format!(
                "the results of `{function}` are not its arguments, and are ignored"
            ));
        } else if let Some(first) = differing.first() {
            return Err(mismatch_error(*first));
        }
    }
    Ok(notes)
}

/// Returns true if `result` has the same type as `argument` but a conflicting value.
fn contradicts(function: &str, argument: &Datum, result: &Datum) -> bool {
    let is_lock = matches!(function, "acquire" | "lock");
    match (argument, result) {
        (Datum::Number(_), Datum::Number(_)) | (Datum::Word(_), Datum::Word(_)) => {
            argument != result
        }
        (Datum::Text(own), Datum::Text(text)) => {
            own != text && !ACKNOWLEDGEMENTS.iter().any(|word| word.eq_ignore_ascii_case(text))
        }
        // A completion may add a flag or a version to the argument.
        (Datum::List(own), Datum::List(items)) => !items.starts_with(own) && !items.is_empty(),
        // A lock returns its owner with a fencing token.
        (Datum::Number(_) | Datum::Text(_), Datum::List(items)) if is_lock => {
            items.first().is_some_and(|owner| owner != argument)
        }
        (Datum::Map(own), Datum::Map(pairs)) => {
            own.iter().any(|(key, value)| pairs.iter().any(|it| it.0 == *key && it.1 != *value))
        }
        _ => false,
    }
}

/// Checks that each completed transaction has the steps that were invoked. Only the results of
/// reads, and Kafka's offsets, may differ.
pub(super) fn check_steps(transcript: &Transcript) -> Result<(), FormatError> {
    let mut completions = transcript.completions();
    let wrong = completions.find(|completed| has_other_steps(completed.call, completed.value));
    wrong.map_or(Ok(()), |completed| Err(mismatch_error(completed)))
}

fn has_other_steps(call: &Call, completion: &Datum) -> bool {
    let (Some(invoked), Some(completed)) = (call.value.list(), completion.list()) else {
        return false;
    };
    let is_ok = matches!(call.outcome, Outcome::Ok { .. });
    if call.value.first_step().is_none() || !is_ok && completion.first_step().is_none() {
        return false;
    }
    // A transaction that did not commit may omit the steps that it never reached.
    if completed.len() > invoked.len() || is_ok && completed.len() < invoked.len() {
        return true;
    }
    // The order of the steps has no meaning if all of them are reads.
    if invoked.iter().all(|step| step_name(step) == Some("r")) {
        let is_missing = |step: &Datum| !completed.iter().any(|other| is_same_step(step, other));
        let is_extra = |step: &Datum| !invoked.iter().any(|own| is_same_step(own, step));
        return completed.iter().any(is_extra) || is_ok && invoked.iter().any(is_missing);
    }
    !invoked.iter().zip(completed).all(|(invoked, completed)| is_same_step(invoked, completed))
}

fn step_name(step: &Datum) -> Option<&str> {
    step.list()?.first()?.text()
}

fn is_same_step(invoked: &Datum, completed: &Datum) -> bool {
    let (Some([name, own @ ..]), Some([other, rest @ ..])) = (invoked.list(), completed.list())
    else {
        // Accept a malformed step here. The decoder rejects it and says what is wrong with it.
        return true;
    };
    if name != other {
        return false;
    }
    match (name.text(), own, rest) {
        (Some("poll"), ..) => true,
        (Some("send"), [key, value], [other_key, sent]) => {
            let has_offset = matches!(sent.list(), Some([_, sent]) if sent == value);
            key == other_key && (sent == value || has_offset)
        }
        (Some("r"), ..) | (_, [_] | [_, Datum::Nil], _) => own.first() == rest.first(),
        _ => own == rest,
    }
}

fn mismatch_error(CompletedCall { call, value, line }: CompletedCall<'_>) -> FormatError {
    let problem =
        format!("found {value}, but the invocation on line {} has {}", call.line, call.value);
    FormatError::in_field(line, "value", problem)
}
