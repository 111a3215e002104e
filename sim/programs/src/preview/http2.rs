//! Describes the frames of cleartext HTTP/2 (RFC 9113), and the gRPC calls in them.

use super::frames::{Decoder, Frame};
use super::protobuf;
use crate::requests::{Event, Status};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const HEADER_SIZE: usize = 9;
/// The limit for a header block, and for the HPACK table, in bytes.
const MAX_HEADER_BYTES: usize = 1 << 20;

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PUSH_PROMISE: u8 = 5;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
const CONTINUATION: u8 = 9;

const END_STREAM: u8 = 0x1;
const END_HEADERS: u8 = 0x4;
const PADDED: u8 = 0x8;
const PRIORITY: u8 = 0x20;

/// The names of gRPC's status codes, in order from 0.
pub(crate) const STATUSES: &str = "OK CANCELLED UNKNOWN INVALID_ARGUMENT DEADLINE_EXCEEDED \
    NOT_FOUND ALREADY_EXISTS PERMISSION_DENIED RESOURCE_EXHAUSTED FAILED_PRECONDITION ABORTED \
    OUT_OF_RANGE UNIMPLEMENTED INTERNAL UNAVAILABLE DATA_LOSS UNAUTHENTICATED";
/// The gRPC status codes that `google.rpc.Code` maps to a 5xx status of HTTP.
const SERVER_STATUSES: [u32; 6] = [2, 4, 12, 13, 14, 15];
/// The names of HTTP/2's error codes, in order from 0.
const ERRORS: &str = "NO_ERROR PROTOCOL_ERROR INTERNAL_ERROR FLOW_CONTROL_ERROR SETTINGS_TIMEOUT \
    STREAM_CLOSED FRAME_SIZE_ERROR REFUSED_STREAM CANCEL COMPRESSION_ERROR CONNECT_ERROR \
    ENHANCE_YOUR_CALM INADEQUATE_SECURITY HTTP_1_1_REQUIRED";

/// Decodes one direction of an HTTP/2 connection.
pub(super) struct Http2 {
    expects_preface: bool,
    /// The HPACK decoder, or `None` once a header block has failed to decode. Later blocks may
    /// depend on table entries from the failed block.
    hpack: Option<loona_hpack::Decoder<'static>>,
    /// The start of a header block whose last fragment has not arrived yet.
    block: Vec<u8>,
    is_grpc: bool,
    is_client: bool,
}

impl Http2 {
    /// Returns a decoder if a stream's first bytes are an HTTP/2 client preface or a server's
    /// initial `SETTINGS` frame.
    pub(super) fn detect(first: &[u8]) -> Option<Http2> {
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

    /// Adds a fragment to the current header block, and describes the block once it is complete.
    /// `fragment` is `None` if the frame was malformed or truncated.
    fn decode_headers(
        &mut self,
        stream: u32,
        flags: u8,
        fragment: Option<&[u8]>,
        events: &mut Vec<Event>,
    ) -> Frame {
        match fragment {
            Some(bytes) if self.block.len() < MAX_HEADER_BYTES => self.block.extend(bytes),
            _ => self.hpack = None,
        }
        if flags & END_HEADERS == 0 {
            return Frame::Control("HTTP/2 HEADERS");
        }
        let block = std::mem::take(&mut self.block);
        let Some(headers) = self.hpack.as_mut().and_then(|hpack| hpack.decode(&block).ok()) else {
            self.hpack = None;
            return Frame::Content(format!("undecodable headers (stream {stream})"));
        };
        let get = |name: &str| {
            let (_, value) = headers.iter().find(|(other, _)| other == name.as_bytes())?;
            Some(String::from_utf8_lossy(value).into_owned())
        };
        if let Some(content_type) = get("content-type") {
            self.is_grpc = content_type.starts_with("application/grpc");
        }
        let text = match (get("grpc-status"), get(":path"), get(":status")) {
            (Some(code), ..) => {
                let name = code.parse().map(|code| code_name(STATUSES, code)).unwrap_or(code);
                let message = percent_decode(&get("grpc-message").unwrap_or_default());
                format!("gRPC {name} {message}").trim_end().to_string()
            }
            (_, Some(path), _) if self.is_grpc => format!("gRPC {path}"),
            (_, Some(path), _) => format!("{} {path}", get(":method").unwrap_or_default()),
            (.., Some(status)) if !self.is_grpc || status != "200" => format!("HTTP/2 {status}"),
            _ => return Frame::Control("HTTP/2 HEADERS"),
        };
        let grpc_status = get("grpc-status").and_then(|code| code.parse().ok());
        events.push(match (grpc_status, get(":status").and_then(|code| code.parse().ok())) {
            _ if self.is_client => Event::begin(stream, text.clone()),
            (Some(code), _) if SERVER_STATUSES.contains(&code) => {
                Event::Status(stream, Status::Failed(super::shorten(&text)))
            }
            (Some(1..), _) => Event::Status(stream, Status::Rejected(super::shorten(&text))),
            (None, Some(code)) => Event::Status(stream, Status::of_http(code, &text)),
            _ => Event::Data(stream),
        });
        Frame::Content(format!("{text} (stream {stream})"))
    }

    fn decode_data(&self, data: &[u8]) -> Frame {
        if data.is_empty() {
            return Frame::Control("HTTP/2 DATA");
        }
        // An uncompressed gRPC message starts with a zero flag byte and a 4-byte length.
        let message = match data.split_first_chunk() {
            Some((&[0, a, b, c, d], rest)) if self.is_grpc => {
                rest.get(..u32::from_be_bytes([a, b, c, d]) as usize).and_then(protobuf::describe)
            }
            _ => None,
        };
        let text = message.map(|text| super::shorten(&text)).or_else(|| super::decode(data));
        text.map_or_else(|| Frame::Binary(super::hex_dump(data)), Frame::Content)
    }
}

impl Decoder for Http2 {
    fn frame_size(&self, bytes: &[u8]) -> Option<usize> {
        if self.expects_preface {
            return Some(PREFACE.len());
        }
        let &[a, b, c] = bytes.first_chunk()?;
        Some(HEADER_SIZE + u32::from_be_bytes([0, a, b, c]) as usize)
    }

    fn decode(&mut self, frame: &[u8], events: &mut Vec<Event>) -> Frame {
        if std::mem::take(&mut self.expects_preface) {
            return Frame::Control("HTTP/2 preface");
        }
        let is_whole = self.frame_size(frame) == Some(frame.len());
        let (kind, flags, payload) = (frame[3], frame[4], &frame[HEADER_SIZE..]);
        let stream = read_u32(frame, 5) & !(1 << 31);
        let error = |offset| code_name(ERRORS, read_u32(payload, offset));
        let frame = match kind {
            DATA => self.decode_data(without_padding(payload, flags).unwrap_or_default()),
            HEADERS | PUSH_PROMISE | CONTINUATION => {
                let start = match kind {
                    HEADERS if flags & PRIORITY != 0 => 5,
                    PUSH_PROMISE => 4,
                    _ => 0,
                };
                let fragment = without_padding(payload, flags).and_then(|rest| rest.get(start..));
                self.decode_headers(stream, flags, fragment.filter(|_| is_whole), events)
            }
            RST_STREAM => Frame::Content(format!("RST_STREAM {} (stream {stream})", error(0))),
            GOAWAY => Frame::Content(format!("GOAWAY {}", error(4))),
            SETTINGS => Frame::Control("HTTP/2 SETTINGS"),
            PING => Frame::Control("HTTP/2 PING"),
            WINDOW_UPDATE => Frame::Control("HTTP/2 WINDOW_UPDATE"),
            _ => Frame::Control("HTTP/2 frame"),
        };
        match kind {
            RST_STREAM if self.is_client => events.push(Event::Cancel(stream)),
            RST_STREAM => {
                let status = Status::Failed(format!("RST_STREAM {}", error(0)));
                events.extend([Event::Status(stream, status), Event::End(stream)]);
            }
            DATA if self.is_client => events.push(Event::Upload(stream)),
            DATA | HEADERS if !self.is_client && flags & END_STREAM != 0 => {
                events.push(Event::End(stream));
            }
            DATA => events.push(Event::Data(stream)),
            _ => {}
        }
        frame
    }

    fn track(&mut self, frame: &[u8], events: &mut Vec<Event>) {
        // Skip the payload of a `DATA` frame. Only the costly description would need it.
        self.decode(if frame[3] == DATA { &frame[..HEADER_SIZE] } else { frame }, events);
    }
}

fn without_padding(payload: &[u8], flags: u8) -> Option<&[u8]> {
    if flags & PADDED == 0 {
        return Some(payload);
    }
    let (padding, rest) = payload.split_first()?;
    rest.get(..rest.len().checked_sub(usize::from(*padding))?)
}

fn read_u32(bytes: &[u8], offset: usize) -> u32 {
    let chunk = bytes.get(offset..).and_then(<[u8]>::first_chunk);
    chunk.map_or(u32::MAX, |chunk| u32::from_be_bytes(*chunk))
}

fn code_name(names: &str, code: u32) -> String {
    names.split(' ').nth(code as usize).map_or_else(|| code.to_string(), str::to_string)
}

fn percent_decode(text: &str) -> String {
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
    use super::super::streams::label_segments;
    use super::*;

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
}
