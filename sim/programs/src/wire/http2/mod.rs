//! Cleartext HTTP/2 (RFC 9113), and the gRPC calls in it.

pub(crate) mod frame;
mod protobuf;

use super::decoder::http_status;
use super::frames::{self, FrameDecoder};
use super::payload::{describe_readable, hex_dump};
use super::{Call, Description, Event, Labelling, Output, Protocol, Status};
use crate::base::text::shorten;
use frame::{
    CONTINUATION, DATA, END_HEADERS, END_STREAM, Frame, GOAWAY, HEADERS, PING, PREFACE,
    PUSH_PROMISE, RST_STREAM, SETTINGS, WINDOW_UPDATE,
};

pub(super) const PROTOCOL: Protocol =
    Protocol { detect: frames::detect::<Http2>, labelling: Labelling::Decoder, revision: 0 };

/// The limit for a header block, and for the HPACK table, in bytes.
const MAX_HEADER_BYTES: usize = 1 << 20;
/// The header fields that are read. One byte of a block can repeat a whole field, so keeping all
/// fields could exhaust memory.
const KEPT_FIELDS: [&str; 6] =
    [":method", ":path", ":status", "content-type", "grpc-message", "grpc-status"];
/// How many bytes of a field's value are kept.
const MAX_VALUE_BYTES: usize = 4 << 10;

/// The names of gRPC's status codes, in order from 0.
pub(crate) const GRPC_STATUSES: &str = "OK CANCELLED UNKNOWN INVALID_ARGUMENT DEADLINE_EXCEEDED \
    NOT_FOUND ALREADY_EXISTS PERMISSION_DENIED RESOURCE_EXHAUSTED FAILED_PRECONDITION ABORTED \
    OUT_OF_RANGE UNIMPLEMENTED INTERNAL UNAVAILABLE DATA_LOSS UNAUTHENTICATED";
/// The gRPC status codes that `google.rpc.Code` maps to a 5xx status of HTTP.
const SERVER_STATUSES: [u32; 6] = [2, 4, 12, 13, 14, 15];
/// The names of HTTP/2's error codes, in order from 0.
const ERRORS: &str = "NO_ERROR PROTOCOL_ERROR INTERNAL_ERROR FLOW_CONTROL_ERROR SETTINGS_TIMEOUT \
    STREAM_CLOSED FRAME_SIZE_ERROR REFUSED_STREAM CANCEL COMPRESSION_ERROR CONNECT_ERROR \
    ENHANCE_YOUR_CALM INADEQUATE_SECURITY HTTP_1_1_REQUIRED";

/// Decodes one direction of an HTTP/2 connection.
struct Http2 {
    expects_preface: bool,
    /// The HPACK decoder, or `None` once a header block has failed to decode. Later blocks may
    /// depend on table entries from the failed block.
    hpack: Option<loona_hpack::Decoder<'static>>,
    /// The start of a header block whose last fragment has not arrived yet.
    block: Vec<u8>,
    is_grpc: bool,
    is_client: bool,
}

struct Headers {
    /// The name and the first value of each of the [`KEPT_FIELDS`] in a header block.
    fields: Vec<(&'static str, String)>,
}

impl Headers {
    fn decode(hpack: &mut loona_hpack::Decoder<'_>, block: &[u8]) -> Option<Headers> {
        let mut fields: Vec<(&str, String)> = Vec::new();
        let result = hpack.decode_with_cb(block, |name, value| {
            if let Some(name) = KEPT_FIELDS.into_iter().find(|kept| kept.as_bytes() == &*name)
                && fields.iter().all(|(other, _)| *other != name)
            {
                let value = &value[..value.len().min(MAX_VALUE_BYTES)];
                fields.push((name, String::from_utf8_lossy(value).into_owned()));
            }
        });
        result.is_ok().then_some(Headers { fields })
    }

    fn get(&self, name: &str) -> Option<String> {
        debug_assert!(KEPT_FIELDS.contains(&name), "{name} is not kept");
        self.fields.iter().find(|(other, _)| *other == name).map(|(_, value)| value.clone())
    }
}

impl FrameDecoder for Http2 {
    type Session = ();

    /// Recognises a client's preface and a server's initial `SETTINGS` frame.
    fn detect(first: &[u8]) -> Option<Http2> {
        let expects_preface = first.starts_with(PREFACE);
        let is_server = matches!(first, [0, 0, size, SETTINGS, 0, 0, 0, 0, 0, ..] if size % 6 == 0);
        (expects_preface || is_server).then(|| {
            let mut hpack = loona_hpack::Decoder::new();
            hpack.set_max_allowed_table_size(MAX_HEADER_BYTES);
            Http2 {
                expects_preface,
                hpack: Some(hpack),
                block: Vec::new(),
                is_grpc: false,
                is_client: expects_preface,
            }
        })
    }

    fn frame_size(&self, bytes: &[u8]) -> Option<usize> {
        if self.expects_preface { Some(PREFACE.len()) } else { Frame::size(bytes) }
    }

    fn decode(&mut self, bytes: &[u8], _: &mut (), out: &mut Output) {
        if std::mem::take(&mut self.expects_preface) {
            return out.describe(|| Description::Control("HTTP/2 preface"));
        }
        let frame = Frame::parse(bytes).expect("a frame's size includes its header");
        match frame.kind {
            DATA => self.decode_data(frame, out),
            HEADERS | PUSH_PROMISE | CONTINUATION => {
                let is_whole = Frame::size(bytes) == Some(bytes.len());
                let fragment = if is_whole { frame.content() } else { None };
                self.decode_fragment(frame, fragment, out);
                if frame.kind == HEADERS && !self.is_client && frame.has_flag(END_STREAM) {
                    out.push(Event::End(frame.stream));
                }
            }
            RST_STREAM => self.decode_reset(frame, out),
            GOAWAY => {
                out.describe(|| Description::Content(format!("GOAWAY {}", error_name(frame, 4))))
            }
            SETTINGS => out.describe(|| Description::Control("HTTP/2 SETTINGS")),
            PING => out.describe(|| Description::Control("HTTP/2 PING")),
            WINDOW_UPDATE => out.describe(|| Description::Control("HTTP/2 WINDOW_UPDATE")),
            _ => out.describe(|| Description::Control("HTTP/2 frame")),
        }
    }
}

impl Http2 {
    /// Adds a fragment to the current header block, and decodes the block once it is complete.
    /// `fragment` is `None` if the frame was malformed or truncated.
    fn decode_fragment(&mut self, frame: Frame<'_>, fragment: Option<&[u8]>, out: &mut Output) {
        match fragment {
            Some(bytes) if self.block.len() < MAX_HEADER_BYTES => self.block.extend(bytes),
            _ => self.hpack = None,
        }
        if !frame.has_flag(END_HEADERS) {
            return out.describe(|| Description::Control("HTTP/2 HEADERS"));
        }
        let block = std::mem::take(&mut self.block);
        if let Some(headers) = self.hpack.as_mut().and_then(|hpack| Headers::decode(hpack, &block))
        {
            self.decode_headers(frame.stream, &headers, out);
        } else {
            self.hpack = None;
            out.describe(|| describe_on_stream("undecodable headers", frame.stream));
        }
    }

    fn decode_headers(&mut self, stream: u32, headers: &Headers, out: &mut Output) {
        if let Some(content_type) = headers.get("content-type") {
            self.is_grpc = content_type.starts_with("application/grpc");
        }
        let call = self.read_call(headers);
        let grpc_code = headers.get("grpc-status");
        let http_code = headers.get(":status");
        if let Some(code) = grpc_code.as_ref().or(http_code.as_ref()) {
            out.code(stream, || code.clone());
        }
        let text = match (&grpc_code, &call, &http_code) {
            (Some(code), ..) => describe_grpc_status(code, headers),
            (_, Some(call), _) => call.route(),
            (.., Some(code)) if !self.is_grpc || code != "200" => format!("HTTP/2 {code}"),
            _ => return out.describe(|| Description::Control("HTTP/2 HEADERS")),
        };
        out.describe(|| describe_on_stream(&text, stream));
        if self.is_client {
            if let Some(call) = call {
                out.call(stream, call);
            }
            return;
        }
        let grpc_code: Option<u32> = grpc_code.and_then(|code| code.parse().ok());
        let status = match (grpc_code, http_code.and_then(|code| code.parse().ok())) {
            (Some(code), _) if SERVER_STATUSES.contains(&code) => Status::Failed(shorten(&text)),
            (Some(1..), _) => Status::Rejected(shorten(&text)),
            (None, Some(code)) => http_status(code, &text),
            _ => return out.push(Event::Data(stream)),
        };
        out.push(Event::Status(stream, status));
    }

    fn read_call(&self, headers: &Headers) -> Option<Call> {
        let path = headers.get(":path")?;
        Some(if self.is_grpc {
            Call::new("grpc", "gRPC".to_string(), path)
        } else {
            Call::new("http2", headers.get(":method").unwrap_or_default(), path)
        })
    }

    fn decode_data(&self, frame: Frame<'_>, out: &mut Output) {
        let data = frame.content().unwrap_or_default();
        out.describe(|| self.describe_data(data));
        out.body(frame.stream, data);
        out.push(if self.is_client {
            Event::Upload(frame.stream)
        } else if frame.has_flag(END_STREAM) {
            Event::End(frame.stream)
        } else {
            Event::Data(frame.stream)
        });
    }

    fn describe_data(&self, data: &[u8]) -> Description {
        if data.is_empty() {
            return Description::Control("HTTP/2 DATA");
        }
        // An uncompressed gRPC message starts with a zero flag byte and a 4-byte length.
        let message = match data.split_first_chunk::<5>() {
            Some((&[0, length @ ..], rest)) if self.is_grpc => {
                rest.get(..u32::from_be_bytes(length) as usize).and_then(protobuf::describe)
            }
            _ => None,
        };
        let text = message.map(|text| shorten(&text)).or_else(|| describe_readable(data));
        text.map_or_else(|| Description::Binary(hex_dump(data)), Description::Content)
    }

    fn decode_reset(&self, frame: Frame<'_>, out: &mut Output) {
        let text = format!("RST_STREAM {}", error_name(frame, 0));
        out.describe(|| describe_on_stream(&text, frame.stream));
        if self.is_client {
            out.push(Event::Cancel(frame.stream));
        } else {
            out.push(Event::Status(frame.stream, Status::Failed(text)));
            out.push(Event::End(frame.stream));
        }
    }
}

fn describe_on_stream(text: &str, stream: u32) -> Description {
    Description::Content(format!("{text} (stream {stream})"))
}

fn describe_grpc_status(code: &str, headers: &Headers) -> String {
    let name =
        code.parse().map_or_else(|_| code.to_string(), |code| code_name(GRPC_STATUSES, code));
    let message = percent_decode(&headers.get("grpc-message").unwrap_or_default());
    format!("gRPC {name} {message}").trim_end().to_string()
}

/// Returns the name of the error code at `offset` in a frame's payload.
fn error_name(frame: Frame<'_>, offset: usize) -> String {
    let code = frame.payload.get(offset..).and_then(<[u8]>::first_chunk);
    code_name(ERRORS, code.map_or(u32::MAX, |code| u32::from_be_bytes(*code)))
}

fn code_name(names: &str, code: u32) -> String {
    names.split(' ').nth(code as usize).map_or_else(|| code.to_string(), str::to_string)
}

pub(crate) fn percent_decode(text: &str) -> String {
    let mut parts = text.split('%');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        match part.get(..2).and_then(|digits| u8::from_str_radix(digits, 16).ok()) {
            Some(byte) => bytes.extend([byte].into_iter().chain(part[2..].bytes())),
            None => bytes.extend([b'%'].into_iter().chain(part.bytes())),
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::preview::label_segments;
    use crate::wire::Side::{Client, Server};
    use crate::wire::testing::transcribe;

    fn frame(kind: u8, stream: u8, payload: &[u8]) -> Vec<u8> {
        [&[0, 0, payload.len() as u8, kind, END_HEADERS, 0, 0, 0, stream], payload].concat()
    }

    #[test]
    fn calls_show_method_from_dynamic_table() {
        let first = frame(HEADERS, 1, b"\x83\x44\x0b/Pay/Charge\x5f\x10application/grpc");
        let data = frame(DATA, 1, b"\0\0\0\0\x06\x0a\x02o1\x10\x07");
        let second = frame(HEADERS, 3, b"\x83\xbf\xbe");
        let cancel = frame(RST_STREAM, 3, b"\0\0\0\x08");
        let expected = [
            "HTTP/2 preface",
            "gRPC /Pay/Charge (stream 1), {1: \"o1\", 2: 7}",
            "gRPC /Pay/Charge (stream 3)",
            "RST_STREAM CANCEL (stream 3)",
        ];
        assert_eq!(label_segments(&[PREFACE, &[first, data].concat(), &second, &cancel]), expected);
    }

    #[test]
    fn trailers_show_status_until_headers_are_undecodable() {
        let trailers = frame(HEADERS, 1, b"\0\x0bgrpc-status\x0214\0\x0cgrpc-message\x05a%25b");
        let settings = [0, 0, 0, SETTINGS, 0, 0, 0, 0, 0];
        let labels =
            label_segments(&[&settings, &trailers, &frame(HEADERS, 1, b"\xff"), &trailers]);
        assert_eq!(labels[1], "gRPC UNAVAILABLE a%b (stream 1)");
        assert_eq!(labels[3], "undecodable headers (stream 1)");
    }

    #[test]
    fn repeated_field_is_kept_once() {
        // A `:path` of 16,511 bytes enters the dynamic table, and is then repeated.
        let mut block = [b"\x44\x7f\x80\x80\x01".as_slice(), &[b'/'; 16_511]].concat();
        block.extend([0xbe; 1000]);
        let mut hpack = loona_hpack::Decoder::new();
        hpack.set_max_table_size(MAX_HEADER_BYTES);
        let headers = Headers::decode(&mut hpack, &block).unwrap();
        assert_eq!(headers.fields, [(":path", "/".repeat(MAX_VALUE_BYTES))]);
    }

    #[test]
    fn grpc_call_and_trailers_are_decoded() {
        let mut request = frame(HEADERS, 1, b"\x83\x44\x0b/Pay/Charge\x5f\x10application/grpc");
        request.extend(frame(DATA, 1, b"order"));
        let mut response = frame(HEADERS, 1, b"\x88\x5f\x10application/grpc");
        frame::write(
            &mut response,
            HEADERS,
            END_HEADERS | END_STREAM,
            1,
            b"\0\x0bgrpc-status\x015",
        );
        let lines = transcribe(
            &[(Client, PREFACE), (Server, &[0, 0, 0, SETTINGS, 0, 0, 0, 0, 0])],
            &[
                (Client, &request),
                (Server, &response),
                (Client, &frame(RST_STREAM, 3, b"\0\0\0\x08")),
            ],
        );
        let expected = [
            "grpc gRPC /Pay/Charge",
            "Body order",
            r#"Code(1, "200")"#,
            r#"Code(1, "5")"#,
            r#"Status(1, Rejected("gRPC NOT_FOUND"))"#,
            "End(1)",
            "Cancel(3)",
        ];
        assert_eq!(lines, expected);
    }
}
