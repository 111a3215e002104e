//! Shows the contents of a call and of its response in one line each.

use crate::data::traffic::{Call, Payload, Response, Status};
use crate::data::{Step, shorten};
#[cfg(feature = "api")]
use squall_config::api::Protos;
use squall_config::programs::Config;

/// Decodes nothing. The command line of a Rust protocol runs no programs and reads no descriptors.
#[cfg(not(feature = "api"))]
#[derive(Default)]
struct Protos;

#[cfg(not(feature = "api"))]
impl Protos {
    fn load(_entries: &[String], _directory: &std::path::Path) -> Result<Protos, String> {
        Ok(Protos)
    }

    fn decode_request(&self, _method: &str, _message: &[u8]) -> Option<serde_json::Value> {
        None
    }

    fn decode_response(&self, _method: &str, _message: &[u8]) -> Option<serde_json::Value> {
        None
    }
}

pub(super) struct Contents {
    protos: Protos,
}

/// Returns a payload as one line, or its size if it is no text.
fn to_line(payload: &Payload) -> String {
    let text = String::from_utf8_lossy(&payload.bytes);
    let line = shorten(&Vec::from_iter(text.split_whitespace()).join(" "));
    if line.contains(|character: char| character.is_control() || character == '\u{fffd}') {
        return format!("({} bytes)", payload.bytes.len());
    }
    line
}

/// Returns the values of a reply of Redis, without the lines that only give lengths.
fn describe_resp(payload: &Payload) -> String {
    let text = String::from_utf8_lossy(&payload.bytes);
    let mut values = Vec::new();
    for line in text.split_terminator("\r\n") {
        match line.split_at_checked(1) {
            Some(("$" | "*", "-1") | ("_", "")) => values.push("nil"),
            Some(("$" | "*" | "%", length)) if length.parse::<u32>().is_ok() => {}
            Some(("+" | ":", value)) => values.push(value),
            _ => values.push(line),
        }
    }
    to_line(&Payload::new(values.join(" ").as_bytes()))
}

/// Returns the first message of a gRPC body, unless it is compressed or truncated.
fn find_message(body: &Payload) -> Option<&[u8]> {
    let (&[0, length @ ..], rest) = body.bytes.split_first_chunk::<5>()? else { return None };
    rest.get(..u32::from_be_bytes(length) as usize)
}

impl Contents {
    pub(super) fn new(config: &Config) -> Contents {
        // A plan has its descriptors inline, and has been validated.
        Contents { protos: Protos::load(&config.protos, "".as_ref()).unwrap_or_default() }
    }

    fn decode_request(&self, call: &Call) -> Option<String> {
        let method = call.target.strip_prefix('/')?;
        let message = self.protos.decode_request(method, find_message(&call.body)?)?;
        Some(format!("{method} {}", shorten(&message.to_string())))
    }

    fn decode_response(&self, call: &Call, response: &Response) -> Option<String> {
        let method = call.target.strip_prefix('/')?;
        let message = self.protos.decode_response(method, find_message(&response.body)?)?;
        Some(shorten(&message.to_string()))
    }

    pub(super) fn describe_call(&self, step: &Step) -> String {
        let text = match &step.call {
            Some(call) if call.protocol == "grpc" => self.decode_request(call),
            Some(call) if call.is_http() => {
                Some(format!("{} {}", call.route(), to_line(&call.body)))
            }
            _ => step.syscall.as_ref().map(|name| format!("file operation {name}")),
        };
        text.map_or_else(|| step.text.clone(), |text| text.trim_end().to_string())
    }

    /// Returns an empty text for a step that needs no response.
    pub(super) fn describe_response(&self, step: &Step) -> String {
        let Some(call) = &step.call else { return String::new() };
        let Some(response) = &step.response else { return "no response".to_string() };
        let text = match (&response.status, &*call.protocol) {
            (_, "http1" | "http2") => format!("{} {}", response.code, to_line(&response.body)),
            (Status::Rejected(error) | Status::Failed(error), _) => shorten(error),
            (Status::Succeeded, "grpc") => {
                self.decode_response(call, response).unwrap_or("OK".into())
            }
            (Status::Succeeded, "redis") => describe_resp(&response.body),
            (Status::Succeeded, _) if step.changes_no_row() => "no row changes".to_string(),
            (Status::Succeeded, _) => response.code.clone(),
        };
        text.trim().to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_of_redis_show_only_their_values() {
        let replies = ["$-1\r\n", "+OK\r\n", "*2\r\n$2\r\nhi\r\n:7\r\n", "$1\r\n\u{1}\r\n"];
        let texts = replies.map(|reply| describe_resp(&Payload::new(reply.as_bytes())));
        assert_eq!(texts, ["nil", "OK", "hi 7", "(1 bytes)"]);
    }
}
