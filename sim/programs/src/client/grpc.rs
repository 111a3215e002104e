//! Unary gRPC calls over HTTP/2 without TLS. Each call has a connection of its own.
//!
//! A response is converted to HTTP/1 with a JSON body, so that the keys of an operation mean the
//! same for both protocols.

use serde_json::{Value, json};

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const WINDOW_UPDATE: u8 = 8;
const CONTINUATION: u8 = 9;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
const PADDED: u8 = 8;
const PRIORITY: u8 = 32;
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
        .find(|it| it.0.eq_ignore_ascii_case("host"))
        .map_or("localhost", |it| &it.1);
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
    headers.extend(own.filter(|it| it.0 != "host" && it.0 != "content-type"));
    let block = loona_hpack::Encoder::new()
        .encode(headers.iter().map(|it| (it.0.as_bytes(), it.1.as_bytes())));
    let data = [&[0][..], &(message.len() as u32).to_be_bytes(), message].concat();
    if data.len() > INITIAL_WINDOW || block.len() > FRAME_MAX {
        return Err("a gRPC request may have at most 65 kB, and its headers 16 kB".to_string());
    }
    let mut bytes = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    let mut add = |kind, flags, stream, payload: &[u8]| {
        bytes.extend(&(payload.len() as u32).to_be_bytes()[1..]);
        bytes.extend([kind, flags, 0, 0, 0, stream].iter().chain(payload));
    };
    // With windows of 1 GiB, the server never waits for an update.
    add(SETTINGS, 0, 0, &[0, 4, 0x40, 0, 0, 0]);
    add(WINDOW_UPDATE, 0, 0, &[0x40, 0, 0, 0]);
    add(HEADERS, END_HEADERS, 1, &block);
    let last = (data.len() - 1) / FRAME_MAX;
    for (index, chunk) in data.chunks(FRAME_MAX).enumerate() {
        add(DATA, if index == last { END_STREAM } else { 0 }, 1, chunk);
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
    let (mut response, mut decoder) = (Response::default(), loona_hpack::Decoder::new());
    let (mut block, mut has_ended) = (Vec::new(), false);
    while !has_ended || !block.is_empty() {
        let (&[high, middle, low, kind, flags, ..], rest) = received.split_first_chunk::<9>()?;
        let mut payload;
        (payload, received) =
            rest.split_at_checked(u32::from_be_bytes([0, high, middle, low]) as usize)?;
        if matches!(kind, DATA | HEADERS) {
            has_ended = flags & END_STREAM != 0;
            if flags & PADDED != 0 {
                payload = payload.get(1..payload.len().checked_sub((*payload.first()?).into())?)?;
            }
        }
        match kind {
            DATA => response.data.extend(payload),
            HEADERS | CONTINUATION => {
                block.extend(payload.get(if flags & PRIORITY != 0 { 5 } else { 0 }..)?);
                if flags & END_HEADERS != 0 {
                    let text = |bytes: Vec<u8>| {
                        String::from_utf8_lossy(&bytes).replace(char::is_control, " ")
                    };
                    let fields = decoder.decode(&std::mem::take(&mut block)).ok()?;
                    response.headers.extend(fields.into_iter().map(|it| (text(it.0), text(it.1))));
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
    let get = |name| headers.iter().rfind(|it| it.0 == name).map(|it| it.1.as_str());
    let code = get("grpc-status").and_then(|it| it.parse::<usize>().ok());
    let (status, reason, body) = match (code, data.get(5..).and_then(decode)) {
        (None, _) => (NO_GRPC, "no gRPC status", json!({})),
        (Some(0), None) => (500, "undecodable message", json!({})),
        (Some(0), Some(message)) => (200, "OK", message),
        (Some(code), _) => {
            let name =
                crate::preview::GRPC_STATUSES.split_whitespace().nth(code).unwrap_or("UNKNOWN");
            (
                *HTTP_STATUSES.get(code).unwrap_or(&500),
                name,
                json!(get("grpc-message").unwrap_or_default()),
            )
        }
    };
    let (mut text, body) =
        (format!("HTTP/1.1 {status} {reason}\r\nConnection: close\r\n"), body.to_string());
    for (name, value) in
        headers.iter().filter(|it| crate::config::is_name(&it.0) && !it.0.starts_with("content-"))
    {
        text += &format!("{name}: {value}\r\n");
    }
    Some(format!("{text}Content-Length: {}\r\n\r\n{body}", body.len()).into_bytes())
}
