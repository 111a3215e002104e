//! Fallback encoding for operations that match no model of `squall check`. Function names are taken
//! from the operations' JSON.

use serde_json::Value;
use squall_check::format::{Call, Datum, Outcome};
use squall_check::{Completion, History, Operation};

pub(super) fn encode_calls(history: &History<Value, Value>) -> Vec<Call> {
    history.operations.iter().map(encode_call).collect()
}

fn encode_call(operation: &Operation<Value, Value>) -> Call {
    let (function, key, value) = split_request(&operation.operation);
    let outcome = match operation.completion {
        Completion::Ok { at, answer: ref response } => {
            match (function.as_str(), encode_response(response, &value)) {
                ("cas", Datum::Bool(false)) => Outcome::Fail { at, value: value.clone() },
                (_, value) => Outcome::Ok { at, value },
            }
        }
        Completion::Failed { at } => Outcome::Fail { at, value: value.clone() },
        Completion::Unknown => Outcome::Unknown,
    };
    let Operation { process, invoked, .. } = *operation;
    Call { line: 0, process, invoked, function, key, value, outcome }
}

/// Splits a request such as `{"write": {"key": 0, "value": 5}}` into function name, key and
/// remaining arguments.
fn split_request(call: &Value) -> (String, Option<Datum>, Datum) {
    if let Some(name) = squall_engine::subject::declared_name(call) {
        return (name.to_string(), None, json_to_datum(&call["declared"]["args"]));
    }
    let (name, rest) = match call {
        Value::String(name) => return (name.clone(), None, Datum::Nil),
        Value::Object(fields) if fields.len() == 1 => {
            fields.iter().next().expect("there is one field")
        }
        other => return ("do".to_string(), None, json_to_datum(other)),
    };
    let Value::Object(fields) = rest else { return (name.clone(), None, json_to_datum(rest)) };
    let key = fields.get("key").map(json_to_datum);
    let mut rest: Vec<Datum> = fields
        .iter()
        .filter(|(name, _)| *name != "key")
        .map(|(_, value)| json_to_datum(value))
        .collect();
    let value = match rest.len() {
        0 => Datum::Nil,
        1 => rest.remove(0),
        _ => Datum::List(rest),
    };
    (name.clone(), key, value)
}

/// Encodes a response. As in Jepsen, a plain acknowledgement such as `written` repeats the
/// request's argument.
fn encode_response(response: &Value, argument: &Datum) -> Datum {
    match response {
        Value::String(_) => argument.clone(),
        Value::Object(fields) if fields.len() == 1 => {
            fields.values().next().map_or(Datum::Nil, json_to_datum)
        }
        other => json_to_datum(other),
    }
}

fn json_to_datum(value: &Value) -> Datum {
    match value {
        Value::Null => Datum::Nil,
        Value::Bool(flag) => Datum::Bool(*flag),
        Value::Number(number) => match number.as_i64() {
            Some(number) => Datum::Number(number),
            None => Datum::Text(number.to_string()),
        },
        Value::String(text) => Datum::Text(text.clone()),
        Value::Array(items) => Datum::List(items.iter().map(json_to_datum).collect()),
        Value::Object(fields) => {
            let pair = |(name, value): (&String, &Value)| {
                (Datum::Word(name.clone()), json_to_datum(value))
            };
            Datum::Map(fields.iter().map(pair).collect())
        }
    }
}
