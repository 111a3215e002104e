//! The JSON gateway of etcd 3: reads are linearizable, compare-and-set is a transaction.

use super::Outcome;
use super::http::{response, text};
use crate::service::{Answer, Operation};
use serde_json::{Value, json};
use squall::prelude::{KvAnswer, KvOp};

const LETTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

/// Base64, in which the gateway has keys and values.
fn encoded(text: &str) -> String {
    let group = |bytes: &[u8]| -> String {
        let word = (0..3).fold(0_u32, |word, k| word << 8 | u32::from(*bytes.get(k).unwrap_or(&0)));
        let letter = |k: usize| match k <= bytes.len() {
            true => LETTERS[(word >> (18 - 6 * k) & 63) as usize] as char,
            false => '=',
        };
        (0..4).map(letter).collect()
    };
    text.as_bytes().chunks(3).map(group).collect()
}

fn decoded(text: &str) -> Option<String> {
    let value = |letter: u8| LETTERS.iter().position(|known| *known == letter);
    let mut bytes = Vec::new();
    for group in text.trim_end_matches('=').as_bytes().chunks(4) {
        let word = group.iter().try_fold(0, |word, letter| Some(word << 6 | value(*letter)?))?;
        let word = word << (6 * (4 - group.len()));
        bytes.extend((0..group.len() - 1).map(|k| (word >> (16 - 8 * k)) as u8));
    }
    String::from_utf8(bytes).ok()
}

pub(super) fn request(operation: &Operation) -> Option<Vec<u8>> {
    let Operation::Key(operation) = operation else { return None };
    let key = encoded(&operation.key().to_string());
    let number = |number: u64| encoded(&number.to_string());
    let (path, body) = match *operation {
        KvOp::Read { .. } => ("range", json!({ "key": key })),
        KvOp::Write { value, .. } => ("put", json!({ "key": key, "value": number(value) })),
        KvOp::Cas { expected, new, .. } => {
            let compare = json!([{ "key": key, "target": "VALUE", "value": number(expected) }]);
            let put = json!([{ "requestPut": { "key": key, "value": number(new) } }]);
            ("txn", json!({ "compare": compare, "success": put }))
        }
    };
    Some(text("POST", &format!("/v3/kv/{path}"), &body.to_string()))
}

pub(super) fn answer(heard: &[u8], operation: &Operation) -> Option<(usize, Outcome)> {
    let response = response(heard)?;
    let told: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    let reads = matches!(operation, Operation::Key(KvOp::Read { .. }));
    let outcome = match (operation, response.status) {
        (_, 0) => Outcome::Malformed("an HTTP status line"),
        (_, 200) if !told.is_object() => Outcome::Malformed("a JSON object"),
        (Operation::Key(KvOp::Read { .. }), 200) => {
            let number = |entry: &Value| decoded(entry["value"].as_str()?)?.parse().ok();
            match told["kvs"].get(0).map(number) {
                None => Outcome::Done(Answer::Key(KvAnswer::Value(None))),
                Some(Some(value)) => Outcome::Done(Answer::Key(KvAnswer::Value(Some(value)))),
                Some(None) => {
                    Outcome::Malformed("a value that is a whole number from 0, in Base64")
                }
            }
        }
        (Operation::Key(KvOp::Write { .. }), 200) => Outcome::Done(Answer::Key(KvAnswer::Written)),
        (Operation::Key(KvOp::Cas { .. }), 200) => {
            Outcome::Done(Answer::Key(KvAnswer::Swapped(told["succeeded"] == json!(true))))
        }
        // A write that timed out may yet take effect.
        _ if reads => Outcome::Elsewhere,
        _ => Outcome::Unknown,
    };
    Some((response.length, outcome))
}

#[cfg(test)]
mod tests {
    use super::*;
    use squall::prelude::Key;

    #[test]
    fn keys_and_values_are_in_base64() {
        for text in ["", "x", "k4", "7002", "ab+/?"] {
            assert_eq!(decoded(&encoded(text)).as_deref(), Some(text));
        }
        assert_eq!(encoded("foo bar"), "Zm9vIGJhcg==");
        let read = Operation::Key(KvOp::Read { key: Key(0) });
        let told = "{\"kvs\":[{\"key\":\"eA==\",\"value\":\"NzAwMg==\"}]}";
        let heard = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{told}", told.len());
        let value = Outcome::Done(Answer::Key(KvAnswer::Value(Some(7002))));
        assert_eq!(answer(heard.as_bytes(), &read), Some((heard.len(), value)));
        for body in ["<html>", r#"{"kvs":[{"value":"eA=="}]}"#, r#"{"kvs":[{"value":7}]}"#] {
            let heard = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len());
            let outcome = answer(heard.as_bytes(), &read);
            assert!(matches!(outcome, Some((_, Outcome::Malformed(_)))), "{body}");
        }
    }
}
