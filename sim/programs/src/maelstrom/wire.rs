//! Parses Maelstrom's JSON messages and describes protocol errors.

use serde::Deserialize;
use serde_json::Value;
use std::borrow::Cow;

/// The top-level fields of a Maelstrom message.
#[derive(Deserialize)]
pub(super) struct Envelope<'l> {
    #[serde(borrow)]
    pub(super) dest: Cow<'l, str>,
    #[serde(borrow, rename = "src")]
    _src: Cow<'l, str>,
    #[serde(rename = "body")]
    _body: Body,
}

/// A message body. Deserializing it only checks that it is a JSON object.
#[derive(Deserialize)]
struct Body {}

/// A protocol error in a line that a node printed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ProtocolError {
    pub(super) reason: &'static str,
    pub(super) message: String,
}

/// An example of a valid message, for use in error messages.
const EXAMPLE: &str =
    r#"{"src":"n1","dest":"c1","body":{"type":"echo_ok","in_reply_to":1,"echo":"hi"}}"#;

impl<'l> Envelope<'l> {
    /// Parses the envelope of a line.
    ///
    /// # Errors
    /// The line is not a message.
    pub(super) fn parse(line: &'l str) -> Result<Envelope<'l>, ProtocolError> {
        serde_json::from_str(line).map_err(|_| ProtocolError::not_a_message(line))
    }

    /// Parses the body of the line.
    ///
    /// # Errors
    /// The line is not valid JSON.
    pub(super) fn body(&self, line: &str) -> Result<Value, ProtocolError> {
        let mut message: Value =
            serde_json::from_str(line).map_err(|_| ProtocolError::not_a_message(line))?;
        Ok(message["body"].take())
    }
}

impl ProtocolError {
    fn new(reason: &'static str, message: String) -> ProtocolError {
        ProtocolError { reason, message }
    }

    /// Explains why a line is not a message.
    fn not_a_message(line: &str) -> ProtocolError {
        let preview = crate::preview::shorten(line);
        let message: Value = match serde_json::from_str(line) {
            Ok(message @ Value::Object(_)) => message,
            Ok(_) => {
                let message = format!("is `{preview}`, not an object such as {EXAMPLE}.");
                return ProtocolError::new("not-a-message", message);
            }
            Err(error) => {
                let message = format!(
                    "is `{preview}`, which is no JSON ({error}). Standard output is for messages \
                     such as {EXAMPLE}; a log goes to standard error."
                );
                return ProtocolError::new("not-json", message);
            }
        };
        for (key, meaning) in [
            ("dest", "whom it is for, such as \"n1\" or \"c1\""),
            ("src", "who says it, such as \"n1\""),
        ] {
            match &message[key] {
                Value::String(_) => {}
                Value::Null => {
                    let message = format!("has no `{key}`, {meaning}: `{preview}`.");
                    return ProtocolError::new("not-a-message", message);
                }
                other => {
                    let message =
                        format!("has {other} as its `{key}`, not {meaning}: `{preview}`.");
                    return ProtocolError::new("not-a-message", message);
                }
            }
        }
        ProtocolError::new("not-a-message", format!("has no object as its `body`: `{preview}`."))
    }

    /// Returns the error for a message to an unknown destination.
    pub(super) fn unknown_destination(envelope: &Envelope<'_>, nodes: &[String]) -> ProtocolError {
        let node_range = match nodes {
            [first, .., last] => format!("{first} to {last}"),
            _ => nodes.join(""),
        };
        let services = super::service::Service::ALL.map(|(name, _)| name).join(", ");
        let message = format!(
            "is for `{}`, who does not exist; there are {node_range}, the clients, {services}.",
            envelope.dest
        );
        ProtocolError::new("no-such-node", message)
    }

    /// Returns the error for a message that is sent to a client without `in_reply_to`.
    pub(super) fn missing_in_reply_to(envelope: &Envelope<'_>, body: &Value) -> ProtocolError {
        let message = format!(
            "tells {} {body} without `in_reply_to`, the `msg_id` of the request that it answers.",
            envelope.dest
        );
        ProtocolError::new("answers-nothing", message)
    }

    /// Returns the error for a request that a built-in service does not support.
    pub(super) fn invalid_service_request(body: &Value, problem: &str) -> ProtocolError {
        ProtocolError::new("refused-by-service", format!("asks a service for {body}: {problem}."))
    }

    /// Returns the error for a response that does not match its request's schema.
    pub(super) fn wrong_shape(
        request: &Value,
        body: &Value,
        problem: &str,
        example: &Value,
    ) -> ProtocolError {
        let message = format!(
            "answers {request} with {body}: {problem}. It should look like {example}, with \
             `in_reply_to`."
        );
        ProtocolError::new("wrong-shape", message)
    }
}

/// The `type` of a message's body.
pub(super) fn kind(line: &str) -> String {
    #[derive(Deserialize)]
    struct Line<'l> {
        #[serde(borrow)]
        body: TypedBody<'l>,
    }
    #[derive(Deserialize)]
    struct TypedBody<'l> {
        #[serde(borrow, rename = "type")]
        kind: Cow<'l, str>,
    }
    serde_json::from_str::<Line<'_>>(line)
        .map_or_else(|_| "message".into(), |message| message.body.kind.into())
}

/// Formats a message for the trace: its type, then its other fields.
pub(super) fn summarize(line: &str) -> String {
    let message: Value = serde_json::from_str(line).unwrap_or_default();
    let Value::Object(fields) = &message["body"] else { return line.to_string() };
    let mut text = fields.get("type").and_then(Value::as_str).unwrap_or("message").to_string();
    for (key, value) in fields.iter().filter(|(key, _)| !["type", "msg_id"].contains(&key.as_str()))
    {
        text += &format!(" {key}={value}");
    }
    text
}
