//! Supports Jepsen's `independent` workloads, which wrap every value as `[key value]` so that one
//! history covers many objects.

use crate::format::{Call, Datum, FormatError, Outcome, Recording};

/// Returns true if the values in `recording` are `[key value]` pairs.
///
/// The argument of a read decides: it is either nil or `[key nil]`. If there are no reads, every
/// argument must look like a pair.
pub(crate) fn has_keyed_values(recording: &Recording) -> bool {
    let mut is_read_by_key = false;
    for call in &recording.calls {
        match (&call.key, &call.value) {
            (Some(_), _) | (None, Datum::Nil) => return false,
            (None, Datum::List(pair)) if matches!(pair[..], [_, Datum::Nil]) => {
                is_read_by_key = true;
            }
            _ => {}
        }
    }
    is_read_by_key || !recording.calls.is_empty() && recording.calls.iter().all(looks_like_pair)
}

fn looks_like_pair(call: &Call) -> bool {
    match (call.function.as_str(), call.value.list()) {
        ("cas", Some([_, Datum::List(_)] | [_, _, _])) => true,
        ("cas", _) => false,
        (_, Some([key, _])) => key.list().is_none(),
        _ => false,
    }
}

/// Returns a copy of `call` with the key split off its value. A compare-and-set may be
/// `[key [from to]]` or `[key from to]`.
pub(crate) fn extract_key(call: &Call) -> Result<Call, FormatError> {
    let Some((key, value)) = split_key_value(&call.value, &call.function) else {
        let problem = format!("expected [key value], as in other entries, found {}", call.value);
        return Err(FormatError::in_field(call.line, "value", problem));
    };
    let outcome = match &call.outcome {
        Outcome::Ok { at, value: answer } => match split_key_value(answer, &call.function) {
            Some((result_key, value)) if result_key == key => Outcome::Ok { at: *at, value },
            _ => {
                let problem =
                    format!("expected a result that starts with the key {key}, found {answer}");
                return Err(FormatError::in_field(call.line, "value", problem));
            }
        },
        other => other.clone(),
    };
    Ok(Call { key: Some(key), value, outcome, ..call.clone() })
}

fn split_key_value(value: &Datum, function: &str) -> Option<(Datum, Datum)> {
    match value.list()? {
        [key, value] => Some((key.clone(), value.clone())),
        [key, swap @ ..] if function == "cas" && swap.len() == 2 => {
            Some((key.clone(), Datum::List(swap.to_vec())))
        }
        _ => None,
    }
}
