//! Implements `--initial`, either by prepending setup operations or by renaming the initial value
//! to nil. A checker may order setup operations after other operations. So they are used only where
//! real-time order or the values read force them to come first.

use super::CheckError;
use crate::Process;
use crate::codec::is_delete;
use crate::format::{Call, Datum, Outcome, Recording};
use crate::internal::FixedMap;
use crate::txn::{Transactions, Txn, TxnOp, TxnOutcome, Versions};

/// The new name for the file's own nil values, on keys whose initial value is renamed to nil.
const ABSENT: &str = "absent";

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
            } else if is_empty(value) && !is_empty(initial) {
                *value = Datum::Text(String::from(ABSENT));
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

/// Returns true if a register with this value holds nothing.
fn is_empty(value: &Datum) -> bool {
    *value == Datum::Nil || value.text() == Some("")
}

/// Renames each key's initial value (from `setup`) to nil, because every isolation level orders nil
/// before all other versions. On those keys, the file's own nil values are renamed to `ABSENT`.
pub(super) fn rebase_registers(setup: &Txn, history: &mut Transactions, versions: &mut Versions) {
    let nil = history.values.iter().position(|name| name == "nil").unwrap_or_else(|| {
        history.values.push(String::from("nil"));
        history.values.len() - 1
    }) as u32;
    let absent = history.values.len() as u32;
    history.values.push(String::from(ABSENT));
    // The initial value of each key, and the number of committed transactions that write it again.
    let mut initial: FixedMap<u32, (u32, usize)> = FixedMap::default();
    for op in &setup.ops {
        if let TxnOp::Write { key, value } = *op {
            initial.insert(key, (value, 0));
        }
    }
    let rename = |value: u32, first: u32| match value {
        _ if value == first => nil,
        _ if value == nil => absent,
        _ => value,
    };
    for txn in &mut history.txns {
        for op in &mut txn.ops {
            let (TxnOp::Write { key, .. } | TxnOp::Read { key, .. }) = *op else { continue };
            let Some((first, rewrites)) = initial.get_mut(&key) else { continue };
            match op {
                TxnOp::Write { value, .. } => {
                    *rewrites +=
                        usize::from(value == first && txn.outcome == TxnOutcome::Committed);
                    *value = rename(*value, *first);
                }
                TxnOp::Read { value: Some(read), .. } => {
                    *read = Some(rename(read.unwrap_or(nil), *first)).filter(|it| *it != nil);
                }
                _ => {}
            }
        }
    }
    for (key, order) in versions {
        let Some(&(first, rewrites)) = initial.get(key) else { continue };
        // A version order may begin with the initial value, which no transaction wrote.
        let listed = order.iter().filter(|value| **value == first).count();
        if order.first() == Some(&first) && listed > rewrites {
            order.remove(0);
        }
        order.iter_mut().for_each(|value| *value = rename(*value, first));
    }
}

/// Requires every read of a list to start with the list's initial elements. If a read does not,
/// inserts an element that nobody appended into its result, so that the checker reports an anomaly.
pub(super) fn require_initial_elements(history: &mut Transactions) {
    let marker = history.values.len() as u32;
    history.values.push(String::from("a beginning other than the initial elements"));
    let mut initial: FixedMap<u32, Vec<u32>> = FixedMap::default();
    for op in &history.txns[0].ops {
        if let TxnOp::Append { key, value } = *op {
            initial.entry(key).or_default().push(value);
        }
    }
    for op in history.txns.iter_mut().flat_map(|txn| &mut txn.ops) {
        if let TxnOp::List { key, values: Some(values) } = op
            && initial.get(key).is_some_and(|first| !values.starts_with(first))
        {
            values.insert(0, marker);
        }
    }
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
            _ if !has_lists => ops.push(op("w", value)),
            Some(items) => ops.extend(items.iter().map(|item| op("append", item))),
            None if *value == Datum::Nil => {}
            None => ops.push(op("append", value)),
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
