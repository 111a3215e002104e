//! One-line previews of network payloads and log output, for traces and messages.

mod bodies;
mod frames;
mod http1;
mod http2;
mod postgres;
mod protobuf;
mod streams;

pub(crate) use crate::base::text::{shorten, truncate, without_escapes};
pub(crate) use frames::Frames;
pub(crate) use http2::STATUSES as GRPC_STATUSES;
pub(crate) use squall::log_line::without_timestamp;
pub(crate) use streams::{Labels, Streams};

use crate::base::text::MAX_CHARS;
use serde_json::Value;
use squall::logs::{self, Level};
use std::rc::Rc;

/// The log target of the lines that programs print.
pub(crate) const OUTPUT_TARGET: &str = "stdio";
/// The log target for error responses to clients.
const CLIENT_ERROR_TARGET: &str = "client-error";

/// Logs an error response that a client received, and returns its description.
pub(crate) fn log_client_error(response: &[u8]) -> String {
    let description = describe_error(response);
    logs::record(Level::Info, CLIENT_ERROR_TARGET, &description);
    description
}

/// Describes an error response. The `id` field of a JSON response is omitted, so that equal errors
/// get equal descriptions.
fn describe_error(response: &[u8]) -> String {
    let Ok(Value::Object(mut object)) = serde_json::from_slice(response) else {
        return describe(response);
    };
    object.remove("id");
    match object.get("error") {
        Some(Value::String(error)) => shorten(error),
        _ => shorten(&Value::Object(object).to_string()),
    }
}

/// The description of a payload.
#[derive(Clone, Debug, PartialEq)]
struct Preview {
    text: Rc<str>,
    /// False if the text shows no content, but only a size, hex digits or a control frame's name.
    is_readable: bool,
}

impl Preview {
    fn readable(text: &str) -> Preview {
        Preview { text: text.into(), is_readable: true }
    }

    fn opaque(text: &str) -> Preview {
        Preview { text: text.into(), is_readable: false }
    }

    fn of_payload(bytes: &[u8]) -> Preview {
        decode(bytes).map_or_else(|| Preview::opaque(&hex_dump(bytes)), |it| Preview::readable(&it))
    }

    fn of_fragment(bytes: &[u8]) -> Preview {
        Preview::opaque(&format!("{} bytes of a longer message", bytes.len()))
    }
}

/// Describes a payload as RESP, HTTP or plain text, or else by its length and first bytes in hex.
pub(crate) fn describe(bytes: &[u8]) -> String {
    decode(bytes).unwrap_or_else(|| hex_dump(bytes))
}

/// Describes an HTTP response with enough of its body for a validation error.
pub(crate) fn describe_at_length(response: &[u8]) -> String {
    truncate(&without_escapes(&http1::describe(response).unwrap_or_default()), 3 * MAX_CHARS)
}

fn decode(bytes: &[u8]) -> Option<String> {
    let decoders = [describe_redis, http1::describe, http1::describe_gzip, describe_text];
    decoders.into_iter().find_map(|describe| describe(bytes)).map(|preview| shorten(&preview))
}

/// The elements of a RESP command or reply, without their length prefixes.
fn describe_redis(bytes: &[u8]) -> Option<String> {
    if !matches!(bytes.first()?, b'*' | b'$' | b'+' | b'-' | b':') || !bytes.ends_with(b"\r\n") {
        return None;
    }
    let text = std::str::from_utf8(&bytes[..bytes.len().min(1000)]).ok()?;
    let is_length = |line: &&str| {
        let length = line.strip_prefix(['*', '$']);
        length.is_some_and(|length| length.parse::<i64>().is_ok())
    };
    let words: Vec<&str> = text.split("\r\n").filter(|line| !is_length(line)).collect();
    let words = words.join(" ");
    Some(if words.trim().is_empty() { "nil".to_string() } else { words.trim().to_string() })
}

/// Returns the payload with its lines joined by ` / `, if it is printable text.
fn describe_text(bytes: &[u8]) -> Option<String> {
    let text = std::str::from_utf8(&bytes[..bytes.len().min(1000)]).ok()?;
    let plain =
        text.chars().all(|character| !character.is_control() || "\r\n\t".contains(character));
    let lines: Vec<&str> = text.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    (plain && !lines.is_empty()).then(|| lines.join(" / "))
}

fn hex_dump(bytes: &[u8]) -> String {
    let first: String = bytes.iter().take(12).map(|byte| format!("{byte:02x}")).collect();
    let more = if bytes.len() > 12 { "…" } else { "" };
    format!("{} bytes {first}{more}", bytes.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_protocols_are_described_as_text() {
        let long = "x".repeat(200);
        let cases: [(&[u8], &str); 9] = [
            (b"*3\r\n$3\r\nSET\r\n$1\r\nx\r\n$4\r\n7002\r\n", "SET x 7002"),
            (b"$-1\r\n", "nil"),
            (b"-READONLY You can't write\r\n", "-READONLY You can't write"),
            (b"POST /v3/kv/put HTTP/1.1\r\nContent-Length: 2\r\n\r\n{}", "POST /v3/kv/put {}"),
            (b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi", "200 OK hi"),
            (b"HTTP/1.0 404 no such route\r\n\r\n<!DOCTYPE html>", "404 no such route"),
            (b"hello\nworld\n", "hello / world"),
            (&[0, 1, 2, 255], "4 bytes 000102ff"),
            (long.as_bytes(), &format!("{}…", "x".repeat(100))),
        ];
        for (bytes, expected) in cases {
            assert_eq!(describe(bytes), expected);
        }
    }

    #[test]
    fn leading_timestamps_are_removed() {
        let cases = [
            ("2:M 01 Jan 2025 00:00:38.123 * Background saving", "Background saving"),
            ("2025-01-01 00:00:00.003 I | embed: name = etcd1", "I | embed: name = etcd1"),
            ("2025/01/01 00:00:18 [info] 3#3: closed", "[info] 3#3: closed"),
            ("2025-01-01T00:00:00.5Z INFO listens", "INFO listens"),
            ("{\"ts\":\"2025-01-01T00:00:00Z\", \"a\": 1}", ""),
            ("12:00:00", ""),
            ("panic: no such table", ""),
        ];
        for (line, expected) in cases {
            assert_eq!(without_timestamp(line), if expected.is_empty() { line } else { expected });
        }
    }
}
