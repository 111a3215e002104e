//! Implements `--initial` by generating operations that establish the initial state.

use super::CheckError;
use crate::Process;
use crate::codec::is_delete;
use crate::format::{Call, Datum, Outcome, Recording};

/// Returns the writes that set registers to `initial`, which is either a map from keys to values or
/// a single value for all keys.
pub(super) fn setup_writes(initial: &Datum, recording: &Recording) -> Vec<Call> {
    let write = |key: Option<&Datum>, value: &Datum| Call {
        key: key.cloned(),
        ..setup_call("write", value.clone())
    };
    if let Datum::Map(pairs) = initial {
        return pairs.iter().map(|(key, value)| write(Some(key), value)).collect();
    }
    let mut keys: Vec<Option<&Datum>> =
        recording.calls.iter().map(|call| call.key.as_ref()).collect();
    keys.sort();
    keys.dedup();
    keys.into_iter().map(|key| write(key, initial)).collect()
}

/// Rewrites register values so that nil stands for the initial value, because the checkers for
/// weaker levels assume that registers start as nil. A nil in the file becomes an ordinary value.
pub(super) fn rebase_on_nil(initial: &Datum, recording: &mut Recording) -> Result<(), CheckError> {
    for call in &mut recording.calls {
        let initial = match initial {
            Datum::Map(pairs) => {
                pairs.iter().find(|pair| Some(&pair.0) == call.key.as_ref()).map(|pair| &pair.1)
            }
            _ => Some(initial),
        };
        let Some(initial) = initial else { continue };
        let rebase = |value: &mut Datum| {
            if value == initial {
                *value = Datum::Nil;
            } else if *value == Datum::Nil {
                *value = Datum::Text(String::from("absent"));
            }
        };
        if is_delete(call) {
            (call.function, call.value) = (String::from("write"), Datum::Nil);
        }
        match (call.function.as_str(), &mut call.value, &mut call.outcome) {
            ("append", ..) => return Err(unsupported_level_error()),
            ("cas", Datum::List(values), _) => values.iter_mut().for_each(rebase),
            ("read" | "get" | "r", _, Outcome::Ok { value, .. }) | (_, value, _) => rebase(value),
        }
    }
    Ok(())
}

pub(super) fn unsupported_level_error() -> CheckError {
    let problem = "--initial works with --level only for registers that are not appended to";
    CheckError::Option(String::from(problem))
}

/// Returns one `function` call per element of `initial`, or a single call if `initial` is not a
/// list.
pub(super) fn setup_additions(initial: &Datum, function: &str) -> Vec<Call> {
    let items = initial.list().unwrap_or(std::slice::from_ref(initial));
    items.iter().map(|item| setup_call(function, item.clone())).collect()
}

/// Returns a transaction that sets lists and registers to `initial`, a `{key value}` map.
pub(super) fn setup_transaction(initial: &Datum, has_lists: bool) -> Result<Call, CheckError> {
    let Datum::Map(pairs) = initial else {
        let problem =
            format!("--initial: expected a map such as {{x 1}} for transactions, found {initial}");
        return Err(CheckError::Option(problem));
    };
    let mut ops = Vec::new();
    for (key, value) in pairs {
        let op = |name: &str, value: &Datum| {
            Datum::List(vec![Datum::Text(name.to_owned()), key.clone(), value.clone()])
        };
        match value.list() {
            Some(items) if has_lists => ops.extend(items.iter().map(|item| op("append", item))),
            _ => ops.push(op("w", value)),
        }
    }
    let value = Datum::List(ops);
    let outcome = Outcome::Ok { at: 0, value: value.clone() };
    Ok(Call { outcome, ..setup_call("txn", value) })
}

fn setup_call(function: &str, value: Datum) -> Call {
    Call {
        line: 0,
        process: Process { client: u32::MAX, lane: 1 },
        invoked: 0,
        function: function.to_owned(),
        key: None,
        value,
        outcome: Outcome::Unknown,
    }
}
