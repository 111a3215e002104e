//! The JSON Lines protocol of client programs. Each operation is a line on stdin, such as
//! `{"id":7,"op":"write","key":"x","value":1001}`. Each response is a line on stdout, such as
//! `{"id":7,"ok":null}`. A response has `"fail"` instead of `"ok"` if the operation had no effect,
//! and `"unknown"` if it may have had one.

use super::{Answer, Message, Operation, Service, Shared};
use crate::client::Outcome;
use serde_json::{Map, Value, json};
use squall::models::{LockAnswer, LockOp, SetAnswer, SetOp};
use squall::prelude::{KvAnswer, KvOp, Model, Reply, Request};

/// A model whose operations can be sent to client programs.
pub(crate) trait LineModel: Model + Sized {
    fn request(id: u64, operation: &Self::Operation) -> String;

    /// Decodes the `ok` field of a response. The error describes the expected value.
    fn decode(operation: &Self::Operation, ok: &Value) -> Result<Self::Answer, &'static str>;

    /// Maps the outcome of one attempt to the outcome that is reported to the client.
    fn end_attempt(
        _: &Shared,
        _: &Request<Self>,
        outcome: Outcome<Self::Answer>,
    ) -> Outcome<Self::Answer> {
        outcome
    }

    /// Returns the message that carries a reply to its client.
    fn message(reply: Reply<Self>) -> Message;
}

impl LineModel for Service {
    fn request(id: u64, operation: &Operation) -> String {
        encode_request(id, operation).to_string()
    }

    fn decode(operation: &Operation, ok: &Value) -> Result<Answer, &'static str> {
        parse_answer(operation, ok)
    }

    fn message(reply: Reply<Service>) -> Message {
        Message::Answer(reply)
    }
}

pub(crate) fn encode_request(id: u64, operation: &Operation) -> Value {
    match *operation {
        Operation::Key(KvOp::Read { key }) => {
            json!({ "id": id, "op": "read", "key": key.to_string() })
        }
        Operation::Key(KvOp::Write { key, value }) => {
            json!({ "id": id, "op": "write", "key": key.to_string(), "value": value })
        }
        Operation::Key(KvOp::Cas { key, expected, new }) => {
            let key = key.to_string();
            json!({ "id": id, "op": "cas", "key": key, "expected": expected, "value": new })
        }
        Operation::Set(SetOp::Add(element)) => json!({ "id": id, "op": "add", "value": element }),
        Operation::Set(SetOp::Remove(element)) => {
            json!({ "id": id, "op": "remove", "value": element })
        }
        Operation::Set(SetOp::Contains(element)) => {
            json!({ "id": id, "op": "contains", "value": element })
        }
        Operation::Lock(LockOp::Acquire(owner)) => {
            json!({ "id": id, "op": "acquire", "owner": owner })
        }
        Operation::Lock(LockOp::Release(owner)) => {
            json!({ "id": id, "op": "release", "owner": owner })
        }
    }
}

/// The classification of a line that a client program printed.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Line<A = Answer> {
    Log,
    /// The response to the pending operation with this id.
    Response(u64, Outcome<A>),
    /// A response that matches no pending operation. The text describes the expected input.
    Unsolicited(&'static str),
    /// A line that has the id of a pending operation but is not a valid response. The line is an
    /// error, unless the same batch of output also has a valid response for that id.
    Ambiguous(u64, &'static str),
}

const RESULTS: [&str; 3] = ["ok", "fail", "unknown"];
const ONE_RESULT: &str = "exactly one of `ok`, `fail` and `unknown`";

/// Classifies a line that a client program printed. `pending` looks up an unanswered operation by
/// its id.
pub(crate) fn parse_line<M: LineModel>(
    line: &str,
    pending: impl Fn(u64) -> Option<M::Operation>,
) -> Line<M::Answer> {
    let Ok(Value::Object(fields)) = serde_json::from_str(line) else {
        return match find_id_in_invalid_json(line) {
            Some(id) if pending(id).is_some() => Line::Ambiguous(id, "one JSON object on a line"),
            _ => Line::Log,
        };
    };
    let results = RESULTS.iter().filter(|key| fields.contains_key(**key)).count();
    let is_log_record = fields.contains_key("level") || fields.contains_key("op");
    let id = fields.get("id");
    match id.and_then(whole_number).and_then(|id| Some((id, pending(id)?))) {
        Some((id, operation)) if results > 0 => {
            Line::Response(id, parse_outcome::<M>(&operation, &fields))
        }
        Some((id, _)) if !is_log_record => Line::Ambiguous(id, ONE_RESULT),
        None if results > 0 && !is_log_record && (id.is_some() || results == fields.len()) => {
            Line::Unsolicited("`id` to be the number of a request that has no response yet")
        }
        _ => Line::Log,
    }
}

/// Returns true if `text` is a truncated JSON object.
pub(crate) fn is_incomplete(text: &str) -> bool {
    text.starts_with('{') && serde_json::from_str::<Value>(text).is_err_and(|error| error.is_eof())
}

/// Extracts the request id from a line that resembles a response but is not JSON, such as a printed
/// Python `dict`.
fn find_id_in_invalid_json(line: &str) -> Option<u64> {
    if !line.trim_start().starts_with('{') {
        return None;
    }
    let words = line.split(|character: char| !character.is_alphanumeric() && character != '_');
    let mut words = words.filter(|word| !word.is_empty());
    if !words.clone().any(|word| RESULTS.contains(&word)) {
        return None;
    }
    words.find(|word| *word == "id")?;
    words.next()?.parse().ok()
}

/// Parses a non-negative integer. Also accepts `7.0`, since some languages print every number with
/// decimals.
pub(crate) fn whole_number(value: &Value) -> Option<u64> {
    value.as_u64().or_else(|| {
        let number = value.as_f64()?;
        (number.fract() == 0.0 && (0.0..9e15).contains(&number)).then_some(number as u64)
    })
}

fn parse_outcome<M: LineModel>(
    operation: &M::Operation,
    fields: &Map<String, Value>,
) -> Outcome<M::Answer> {
    // Some serializers print unused struct fields as null, so a non-null result field takes
    // precedence.
    let is_set = |key: &str| fields.get(key).is_some_and(|value| !value.is_null());
    let has = |key: &str| {
        is_set(key) || (fields.contains_key(key) && !RESULTS.iter().any(|key| is_set(key)))
    };
    match RESULTS.map(has) {
        [true, ..] if !is_set("fail") && !is_set("unknown") => {
            M::decode(operation, &fields["ok"]).map_or_else(Outcome::Malformed, Outcome::Done)
        }
        [false, true, false] if fields["fail"] != false => Outcome::Refused,
        [false, false, true] => Outcome::Unknown,
        _ => Outcome::Malformed(ONE_RESULT),
    }
}

/// Checks the `ok` field for an operation that returns no value. Only `false` is rejected.
pub(crate) fn check_acknowledgement(ok: &Value) -> Result<(), &'static str> {
    if *ok == false {
        return Err("`ok` to be null, or `fail` if the operation did not take effect");
    }
    Ok(())
}

fn parse_answer(operation: &Operation, ok: &Value) -> Result<Answer, &'static str> {
    let boolean = || ok.as_bool().ok_or("`ok` to be true or false");
    Ok(match operation {
        Operation::Key(KvOp::Read { .. }) if ok.is_null() => Answer::Key(KvAnswer::Value(None)),
        Operation::Key(KvOp::Read { .. }) => {
            let value = whole_number(ok).ok_or("`ok` to be a whole number from 0, or null")?;
            Answer::Key(KvAnswer::Value(Some(value)))
        }
        Operation::Key(KvOp::Write { .. }) => {
            check_acknowledgement(ok)?;
            Answer::Key(KvAnswer::Written)
        }
        Operation::Set(SetOp::Add(_)) => {
            check_acknowledgement(ok)?;
            Answer::Set(SetAnswer::Done)
        }
        Operation::Key(KvOp::Cas { .. }) => Answer::Key(KvAnswer::Swapped(boolean()?)),
        Operation::Set(SetOp::Contains(_)) => Answer::Set(SetAnswer::Was(boolean()?)),
        Operation::Set(_) => Answer::Set(SetAnswer::Done),
        Operation::Lock(LockOp::Acquire(_)) => {
            Answer::Lock(if boolean()? { LockAnswer::Acquired(None) } else { LockAnswer::Refused })
        }
        Operation::Lock(LockOp::Release(_)) => {
            let released = ok.is_null() || boolean()?;
            Answer::Lock(if released { LockAnswer::Released } else { LockAnswer::NotHeld })
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use squall::prelude::Key;

    /// Parses a line while a read (id 1), a write (2) and a compare-and-set (3) are pending.
    fn parsed(line: &str) -> Line {
        let key = Key(0);
        parse_line::<Service>(line, |id| match id {
            1 => Some(Operation::Key(KvOp::Read { key })),
            2 => Some(Operation::Key(KvOp::Write { key, value: 5 })),
            3 => Some(Operation::Key(KvOp::Cas { key, expected: 5, new: 6 })),
            _ => None,
        })
    }

    #[test]
    fn well_formed_responses_are_parsed() {
        let done = |answer| Outcome::Done(Answer::Key(answer));
        for (line, id, outcome) in [
            (r#"{"id":1,"ok":7}"#, 1, done(KvAnswer::Value(Some(7)))),
            (r#"{"id":1.0,"ok":7.0,"fail":null}"#, 1, done(KvAnswer::Value(Some(7)))),
            (r#"{"id":1,"ok":null,"fail":null}"#, 1, done(KvAnswer::Value(None))),
            (r#"{"id":2,"op":"write","ok":"OK"}"#, 2, done(KvAnswer::Written)),
            (r#"{"id":3,"ok":false}"#, 3, done(KvAnswer::Swapped(false))),
            (r#"{"id":2,"ok":null,"fail":"no leader"}"#, 2, Outcome::Refused),
            (r#"{"id":2,"fail":null}"#, 2, Outcome::Refused),
            (r#"{"id":2,"ok":null,"unknown":"timeout"}"#, 2, Outcome::Unknown),
        ] {
            assert_eq!(parsed(line), Line::Response(id, outcome), "{line}");
        }
    }

    #[test]
    fn malformed_responses_are_recognized() {
        for line in [
            r#"{"id":1,"ok":"7"}"#,
            r#"{"id":1,"ok":-1}"#,
            r#"{"id":1,"ok":1.5}"#,
            r#"{"id":1,"ok":true}"#,
            r#"{"id":1,"ok":[7]}"#,
            r#"{"id":1,"ok":7,"fail":"no"}"#,
            r#"{"id":2,"ok":false}"#,
            r#"{"id":2,"fail":false}"#,
            r#"{"id":2,"fail":"no","unknown":"no"}"#,
            r#"{"id":3,"ok":0}"#,
            r#"{"id":3,"ok":null}"#,
        ] {
            assert!(matches!(parsed(line), Line::Response(_, Outcome::Malformed(_))), "{line}");
        }
        for line in [r#"{"id":"1","ok":7}"#, r#"{"id":9,"ok":7}"#, r#"{"ok":7}"#] {
            assert!(matches!(parsed(line), Line::Unsolicited(_)), "{line}");
        }
        for line in [r#"{"id":1,"value":7}"#, "{'id': 1, 'ok': None}", r#"{"id":1,"ok":NaN}"#] {
            assert!(matches!(parsed(line), Line::Ambiguous(1, _)), "{line}");
        }
    }

    #[test]
    fn log_lines_are_not_responses() {
        for line in [
            "[INFO] id 1 ok",
            r#"{"id":1,"op":"read","key":"x"}"#,
            r#"{"level":"info","id":1,"msg":"sent"}"#,
            r#"{"ok":true,"member":"n1"}"#,
        ] {
            assert_eq!(parsed(line), Line::Log, "{line}");
        }
    }
}
