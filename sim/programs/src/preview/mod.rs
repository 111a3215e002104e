//! One-line previews of network payloads and log output, for traces and messages.

mod bodies;
mod streams;

pub(crate) use crate::base::text::{shorten, truncate, without_escapes};
pub(crate) use crate::wire::payload::describe;
pub(crate) use squall::log_line::without_timestamp;
#[cfg(test)]
pub(crate) use streams::label_segments;
pub(crate) use streams::{Labels, MAX_LABEL_CHARS, Streams};

use crate::base::text::MAX_CHARS;
use crate::wire::http1;
use serde_json::Value;
use squall::logs::{self, Level};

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

/// Describes an HTTP response with enough of its body for a validation error.
pub(crate) fn describe_at_length(response: &[u8]) -> String {
    truncate(&without_escapes(&http1::describe(response).unwrap_or_default()), 3 * MAX_CHARS)
}

#[cfg(test)]
mod tests {
    use super::*;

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
