//! A client for the JSON gateway of etcd 3. Reads are linearizable; compare-and-set is a
//! transaction.

use super::{Answer, BuiltInClient, Operation, Outcome, http};
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};
use squall::prelude::{KvAnswer, KvOp};

pub(super) struct Etcd;

impl BuiltInClient for Etcd {
    fn port(&self) -> u16 {
        2379
    }

    fn operations(&self) -> &'static [&'static str] {
        &["read", "write", "cas"]
    }

    fn encode(&self, operation: &Operation) -> Option<Vec<u8>> {
        let Operation::Key(operation) = operation else { return None };
        let key = BASE64_STANDARD.encode(operation.key().to_string());
        let number = |number: u64| BASE64_STANDARD.encode(number.to_string());
        let (path, body) = match *operation {
            KvOp::Read { .. } => ("range", json!({ "key": key })),
            KvOp::Write { value, .. } => ("put", json!({ "key": key, "value": number(value) })),
            KvOp::Cas { expected, new, .. } => {
                let compare = json!([{ "key": key, "target": "VALUE", "value": number(expected) }]);
                let put = json!([{ "requestPut": { "key": key, "value": number(new) } }]);
                ("txn", json!({ "compare": compare, "success": put }))
            }
        };
        Some(http::post(&format!("/v3/kv/{path}"), &body.to_string()))
    }

    fn decode(&self, received: &[u8], operation: &Operation) -> Option<(usize, Outcome)> {
        http::decode_with(received, |response| parse_outcome(response, operation))
    }

    fn is_foreign(&self, response: &[u8]) -> bool {
        let body = http::parse_response(response).map(|response| response.body);
        http::Http.is_foreign(response) || body.is_ok_and(|it| !it.trim_ascii().starts_with(b"{"))
    }

    fn decode_at_close(&self, received: &[u8], operation: &Operation) -> Option<Outcome> {
        let response = http::parse_close_delimited(received)?;
        // A crash can truncate a close-delimited body, so do not report it as malformed.
        let outcome = parse_outcome(&response, operation);
        (!matches!(outcome, Outcome::Malformed(_))).then_some(outcome)
    }

    fn keeps_connection(&self, response: &[u8]) -> bool {
        http::is_persistent(response)
    }
}

/// Parses the value of a key-value entry, which the gateway encodes in Base64.
fn parse_value(entry: &Value) -> Option<u64> {
    let bytes = BASE64_STANDARD.decode(entry["value"].as_str()?).ok()?;
    std::str::from_utf8(&bytes).ok()?.parse().ok()
}

fn parse_outcome(response: &http::Response, operation: &Operation) -> Outcome {
    let document: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    let is_read = matches!(operation, Operation::Key(KvOp::Read { .. }));
    match (operation, response.status) {
        (_, 200) if !document.is_object() => Outcome::Malformed("a JSON object"),
        (Operation::Key(KvOp::Read { .. }), 200) => match document["kvs"].get(0).map(parse_value) {
            None => Outcome::Done(Answer::Key(KvAnswer::Value(None))),
            Some(Some(value)) => Outcome::Done(Answer::Key(KvAnswer::Value(Some(value)))),
            Some(None) => Outcome::Malformed("a value that is a whole number from 0, in Base64"),
        },
        (Operation::Key(KvOp::Write { .. }), 200) => Outcome::Done(Answer::Key(KvAnswer::Written)),
        (Operation::Key(KvOp::Cas { .. }), 200) => {
            Outcome::Done(Answer::Key(KvAnswer::Swapped(document["succeeded"] == json!(true))))
        }
        // A failed read can be retried elsewhere, but a failed write may still take effect.
        _ if is_read => Outcome::RetryElsewhere,
        _ => Outcome::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use squall::prelude::Key;

    #[test]
    fn keys_and_values_are_in_base64() {
        let read = Operation::Key(KvOp::Read { key: Key(0) });
        let request = Etcd.encode(&read).expect("etcd supports reads");
        assert!(request.ends_with(br#"{"key":"eA=="}"#));
        let document = "{\"kvs\":[{\"key\":\"eA==\",\"value\":\"NzAwMg==\"}]}";
        let received =
            format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{document}", document.len());
        let value = Outcome::Done(Answer::Key(KvAnswer::Value(Some(7002))));
        assert_eq!(Etcd.decode(received.as_bytes(), &read), Some((received.len(), value)));
        for body in ["<html>", r#"{"kvs":[{"value":"eA=="}]}"#, r#"{"kvs":[{"value":7}]}"#] {
            let received =
                format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len());
            let outcome = Etcd.decode(received.as_bytes(), &read);
            assert!(matches!(outcome, Some((_, Outcome::Malformed(_)))), "{body}");
        }
    }
}
