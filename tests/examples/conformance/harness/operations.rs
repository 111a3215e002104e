//! Translates the operations of each protocol's client model into common ones.

use serde_json::Value;

/// What an operation does. The results are `None` unless it succeeded.
pub(super) enum Action {
    Write {
        key: u64,
        value: u64,
    },
    Read {
        key: u64,
        value: Option<u64>,
    },
    /// Adds a value to a log or a set.
    Append(u64),
    /// Reads all values of a log or a set.
    ReadAll(Option<Vec<u64>>),
    /// Fetches a list, of which only the size is known.
    List(usize),
    /// Has neither an effect nor a result of interest.
    Request,
}

/// JSON pointers to the key and the value of a write.
const WRITES: &[(&str, &str)] = &[
    ("/write/key", "/write/value"),
    ("/set/key", "/set/value"),
    ("/kv/write/key", "/kv/write/value"),
    ("/txn/then/1/put/name/data", "/txn/then/1/put/value"),
];

/// JSON pointers to the key of a read, and to the value in its result.
const READS: &[(&str, &[&str])] = &[
    ("/read/key", &["/value", "/Key/value"]),
    ("/get/key", &["/value"]),
    ("/kv/read/key", &["/result/kv/value"]),
    ("/txn/then/0/get/one/data", &["/result/txn/found/0/0/value"]),
];

const APPENDS: &[&str] = &["/log/append", "/set/add", "/0/send/value"];

/// Decodes an operation and its result, as a trace has them.
pub(super) fn decode(call: &Value, result: &Value) -> Option<Action> {
    let number = |pointer: &str| call.pointer(pointer)?.as_u64();
    for (key, value) in WRITES {
        if let (Some(key), Some(value)) = (number(key), number(value)) {
            return Some(Action::Write { key, value });
        }
    }
    for (key, values) in READS {
        if let Some(key) = number(key) {
            let value = values.iter().find_map(|pointer| result.pointer(pointer)?.as_u64());
            return Some(Action::Read { key, value });
        }
    }
    if let Some(value) = APPENDS.iter().find_map(|pointer| number(pointer)) {
        return Some(Action::Append(value));
    }
    if number("/log/read") == Some(0) || call["set"] == "read" {
        let values = result.pointer("/log/entries").or(result.pointer("/set/members"));
        let values = values.and_then(|values| serde_json::from_value(values.clone()).ok());
        return Some(Action::ReadAll(values));
    }
    number("/Get/tag").map(|_| Action::Request)
}
