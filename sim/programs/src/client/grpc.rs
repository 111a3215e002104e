//! Unary gRPC calls over HTTP/2 without TLS. Each call has a connection of its own.
//!
//! A response is converted to HTTP/1 with a JSON body, so that the keys of an operation mean the
//! same for both protocols.

use crate::wire::http2::GRPC_STATUSES;
use crate::wire::http2::frame::{
    self, CONTINUATION, DATA, END_HEADERS, END_STREAM, Frame, HEADERS, PREFACE, RST_STREAM,
    SETTINGS, WINDOW_UPDATE,
};
use serde_json::{Value, json};

/// The frame size and the flow-control window that every server accepts at first.
const FRAME_MAX: usize = 16_384;
const INITIAL_WINDOW: usize = 65_535;
/// The status of HTTP for each of gRPC's, as `google.rpc.Code` maps them.
const HTTP_STATUSES: [u16; 17] =
    [200, 499, 500, 400, 504, 404, 409, 403, 429, 400, 409, 400, 501, 500, 503, 500, 401];

pub(crate) fn encode(
    method: &str,
    metadata: &[(String, String)],
    message: &[u8],
) -> Result<Vec<u8>, String> {
    let host = metadata
        .iter()
        .find(|(name, _)| name.eq_ignore_ascii_case("host"))
        .map_or("localhost", |(_, value)| value);
    let fixed = [
        (":method", "POST"),
        (":scheme", "http"),
        (":path", &format!("/{method}")),
        (":authority", host),
        ("content-type", "application/grpc"),
        ("te", "trailers"),
    ];
    let mut headers = Vec::from(fixed.map(|(name, value)| (name.to_string(), value)));
    let own = metadata.iter().map(|(name, value)| (name.to_lowercase(), value.as_str()));
    headers.extend(own.filter(|(name, _)| name != "host" && name != "content-type"));
    let block = loona_hpack::Encoder::new()
        .encode(headers.iter().map(|(name, value)| (name.as_bytes(), value.as_bytes())));
    let data = [&[0][..], &(message.len() as u32).to_be_bytes(), message].concat();
    if data.len() > INITIAL_WINDOW || block.len() > FRAME_MAX {
        return Err("a gRPC request may have at most 65 kB, and its headers 16 kB".to_string());
    }
    let mut bytes = PREFACE.to_vec();
    // With windows of 1 GiB, the server never waits for an update.
    frame::write(&mut bytes, SETTINGS, 0, 0, &[0, 4, 0x40, 0, 0, 0]);
    frame::write(&mut bytes, WINDOW_UPDATE, 0, 0, &[0x40, 0, 0, 0]);
    frame::write(&mut bytes, HEADERS, END_HEADERS, 1, &block);
    let last = (data.len() - 1) / FRAME_MAX;
    for (index, chunk) in data.chunks(FRAME_MAX).enumerate() {
        frame::write(&mut bytes, DATA, if index == last { END_STREAM } else { 0 }, 1, chunk);
    }
    Ok(bytes)
}

#[derive(Default)]
struct Response {
    /// The headers, and then the trailers.
    headers: Vec<(String, String)>,
    data: Vec<u8>,
}

/// Returns `None` until the call's stream has ended.
fn parse(mut received: &[u8]) -> Option<Response> {
    let to_text = |bytes: &[u8]| String::from_utf8_lossy(bytes).replace(char::is_control, " ");
    let mut response = Response::default();
    let mut hpack = loona_hpack::Decoder::new();
    let mut block = Vec::new();
    let mut has_ended = false;
    while !has_ended || !block.is_empty() {
        let frame = Frame::take(&mut received)?;
        if matches!(frame.kind, DATA | HEADERS) {
            has_ended = frame.has_flag(END_STREAM);
        }
        match frame.kind {
            DATA => response.data.extend(frame.content()?),
            HEADERS | CONTINUATION => {
                block.extend(frame.content()?);
                if frame.has_flag(END_HEADERS) {
                    for (name, value) in hpack.decode(&std::mem::take(&mut block)).ok()? {
                        response.headers.push((to_text(&name), to_text(&value)));
                    }
                }
            }
            RST_STREAM => break,
            _ => {}
        }
    }
    Some(response)
}

/// Returns the response in `received` as HTTP/1, or `None` if it is incomplete.
pub(crate) fn to_http1(
    received: &[u8],
    decode: &dyn Fn(&[u8]) -> Option<Value>,
) -> Option<Vec<u8>> {
    const NO_GRPC: u16 = 502;
    let Response { headers, data } =
        if received.starts_with(b"HTTP/") { Response::default() } else { parse(received)? };
    let get = |name: &str| {
        headers.iter().rfind(|(other, _)| other == name).map(|(_, value)| value.as_str())
    };
    let code = get("grpc-status").and_then(|code| code.parse::<usize>().ok());
    let (status, reason, body) = match (code, data.get(5..).and_then(decode)) {
        (None, _) => (NO_GRPC, "no gRPC status", json!({})),
        (Some(0), None) => (500, "undecodable message", json!({})),
        (Some(0), Some(message)) => (200, "OK", message),
        (Some(code), _) => {
            let name = GRPC_STATUSES.split_whitespace().nth(code).unwrap_or("UNKNOWN");
            (
                *HTTP_STATUSES.get(code).unwrap_or(&500),
                name,
                json!(get("grpc-message").unwrap_or_default()),
            )
        }
    };
    let (mut text, body) =
        (format!("HTTP/1.1 {status} {reason}\r\nConnection: close\r\n"), body.to_string());
    for (name, value) in headers
        .iter()
        .filter(|(name, _)| crate::config::is_name(name) && !name.starts_with("content-"))
    {
        text += &format!("{name}: {value}\r\n");
    }
    Some(format!("{text}Content-Length: {}\r\n\r\n{body}", body.len()).into_bytes())
}
