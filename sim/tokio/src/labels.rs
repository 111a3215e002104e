//! Describes the packets that a node sends, for stories and the replay: HTTP/1 by its first line
//! and its body, HTTP/2 and gRPC by their frames, and anything else as text or bytes.

use squall::RETRANSMITS;
use squall::engine::class::{EventClass, Topic};
use squall_tracer::ipc::{Packet, SegmentKind};
use std::collections::BTreeMap;
use std::net::SocketAddrV4;

const TEXT_CHARS_MAX: usize = 120;
const HEX_BYTES_MAX: usize = 16;
/// How many labels a stream keeps, to describe retransmissions.
const RECENT_MAX: usize = 64;

const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const FRAME_HEADER: usize = 9;
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const GOAWAY: u8 = 7;
const CONTINUATION: u8 = 9;
const END_HEADERS: u8 = 0x4;
const PADDED: u8 = 0x8;
const PRIORITY: u8 = 0x20;

#[derive(Clone)]
pub(crate) struct Label {
    pub(crate) text: String,
    pub(crate) class: EventClass,
}

impl Label {
    fn new(text: impl Into<String>, topic: Topic) -> Label {
        Label { text: text.into(), class: topic.into() }
    }
}

/// The TCP streams that one node sends, by source and destination.
#[derive(Default)]
pub(crate) struct Labeller(BTreeMap<(SocketAddrV4, SocketAddrV4), Stream>);

#[derive(Default)]
struct Stream {
    /// The sequence number of the first byte that has not been sent.
    next: u64,
    /// The latest labels, by the sequence number of their first byte.
    recent: BTreeMap<u64, Label>,
    http2: Option<Http2>,
}

impl Labeller {
    /// Must get every packet that the node sends, in order.
    pub(crate) fn label(&mut self, packet: &Packet) -> Label {
        let ends = (packet.source(), packet.destination());
        let segment = match packet {
            Packet::Tcp(segment) => segment,
            Packet::Udp(_) => return Label::new(preview(packet.payload()), Topic::Other),
            _ => return Label::new(format!("port {} is closed", ends.0.port()), Topic::Reset),
        };
        if matches!(segment.kind(), SegmentKind::Syn | SegmentKind::SynAck) {
            self.0.remove(&ends);
        }
        match segment.kind() {
            SegmentKind::Syn => {
                Label::new(format!("connects to port {}", ends.1.port()), Topic::Connect)
            }
            SegmentKind::SynAck => Label::new("accepts", Topic::Handshake),
            SegmentKind::Fin => Label::new("closes", Topic::Handshake),
            SegmentKind::Reset => Label::new("resets", Topic::Reset),
            SegmentKind::Ack => Label::new("acknowledges", Topic::Ack),
            _ => self.0.entry(ends).or_default().label(segment.sequence(), packet.payload()),
        }
    }
}

impl Stream {
    fn label(&mut self, sequence: u64, payload: &[u8]) -> Label {
        let repeated = self.next.saturating_sub(sequence) as usize;
        if let Some(new) = payload.get(repeated..).filter(|new| !new.is_empty()) {
            let label = self.decode(new);
            self.recent.insert(self.next, label.clone());
            if self.recent.len() > RECENT_MAX {
                self.recent.pop_first();
            }
            self.next += new.len() as u64;
            if repeated == 0 {
                return label;
            }
        }
        let originals = self.recent.range(sequence..sequence + payload.len() as u64);
        let shown =
            originals.map(|(_, label)| label).filter(|label| label.class.topic != Topic::Ack);
        let texts = Vec::from_iter(shown.map(|label| label.text.as_str()));
        if texts.is_empty() {
            return Label::new(format!("{RETRANSMITS}{} bytes", payload.len()), Topic::Ack);
        }
        let text = format!("{RETRANSMITS}{}", texts.join(", "));
        Label { text, class: EventClass::of_payload(true, true) }
    }

    fn decode(&mut self, mut bytes: &[u8]) -> Label {
        if self.next == 0 {
            let has_preface = bytes.starts_with(HTTP2_PREFACE);
            bytes = bytes.strip_prefix(HTTP2_PREFACE).unwrap_or(bytes);
            // A server begins with a SETTINGS frame on stream 0.
            if has_preface || matches!(bytes, [0, 0, _, SETTINGS, 0, 0, 0, 0, 0, ..]) {
                self.http2 = Some(Http2::default());
            }
        }
        let Some(http2) = &mut self.http2 else {
            let text = describe_http1(bytes).unwrap_or_else(|| preview(bytes));
            return Label::new(text, Topic::Other);
        };
        let frames = http2.feed(bytes);
        if frames.is_empty() {
            return Label::new("HTTP/2 control frames", Topic::Ack);
        }
        Label::new(frames.join(", "), Topic::Other)
    }
}

#[derive(Default)]
struct Http2 {
    /// The bytes of an incomplete frame.
    buffer: Vec<u8>,
    /// The fragments of an incomplete header block.
    block: Vec<u8>,
    hpack: loona_hpack::Decoder<'static>,
}

impl Http2 {
    /// Describes the frames that `bytes` completes, other than those that only control the flow.
    fn feed(&mut self, bytes: &[u8]) -> Vec<String> {
        self.buffer.extend(bytes);
        let mut texts = Vec::new();
        while let Some(&[high, middle, low, kind, flags, ..]) = self.buffer.get(..FRAME_HEADER) {
            let end = FRAME_HEADER + u32::from_be_bytes([0, high, middle, low]) as usize;
            if self.buffer.len() < end {
                break;
            }
            let payload = Vec::from_iter(self.buffer.drain(..end).skip(FRAME_HEADER));
            texts.extend(self.describe_frame(kind, flags, &payload));
        }
        texts
    }

    fn describe_frame(&mut self, kind: u8, flags: u8, mut payload: &[u8]) -> Option<String> {
        if matches!(kind, DATA | HEADERS) && flags & PADDED != 0 {
            let (padding, rest) = payload.split_first()?;
            payload = &rest[..rest.len().checked_sub(usize::from(*padding))?];
        }
        if kind == HEADERS && flags & PRIORITY != 0 {
            payload = payload.get(5..)?;
        }
        match kind {
            DATA => Some(preview(strip_grpc_prefix(payload))).filter(|text| !text.is_empty()),
            HEADERS | CONTINUATION => {
                self.block.extend(payload);
                if flags & END_HEADERS == 0 { None } else { self.describe_headers() }
            }
            RST_STREAM => Some("resets a stream".to_string()),
            GOAWAY => Some("GOAWAY".to_string()),
            _ => None,
        }
    }

    fn describe_headers(&mut self) -> Option<String> {
        let headers = self.hpack.decode(&std::mem::take(&mut self.block)).ok()?;
        let get = |name: &str| {
            let (_, value) = headers.iter().find(|(key, _)| key == name.as_bytes())?;
            Some(preview(value))
        };
        let is_grpc =
            get("content-type").is_some_and(|value| value.starts_with("application/grpc"));
        if let Some(status) = get("grpc-status") {
            let message = get("grpc-message").map(|text| format!(" {}", text.replace("%20", " ")));
            return Some(format!("gRPC status {status}{}", message.unwrap_or_default()));
        }
        match get(":path") {
            Some(path) if is_grpc => Some(format!("gRPC {}", path.trim_start_matches('/'))),
            Some(path) => Some(format!("{} {path}", get(":method")?)),
            None => get(":status").filter(|_| !is_grpc),
        }
    }
}

fn strip_grpc_prefix(data: &[u8]) -> &[u8] {
    match data.split_first_chunk() {
        Some((&[0, a, b, c, d], rest))
            if u32::from_be_bytes([a, b, c, d]) as usize == rest.len() =>
        {
            rest
        }
        _ => data,
    }
}

/// Describes the start of a request or response, as in `PUT /value 7` or `200 OK 7`.
fn describe_http1(bytes: &[u8]) -> Option<String> {
    let end = bytes.windows(4).position(|window| window == b"\r\n\r\n")?;
    let line = std::str::from_utf8(&bytes[..end]).ok()?.lines().next()?;
    let line = ["HTTP/1.1", "HTTP/1.0"]
        .iter()
        .find_map(|version| line.strip_prefix(version).or(line.strip_suffix(version)))?;
    let text = format!("{} {}", preview(line.trim().as_bytes()), preview(&bytes[end + 4..]));
    Some(text.trim_end().to_string())
}

/// Formats a payload as one line of text, or as its first bytes.
fn preview(bytes: &[u8]) -> String {
    let is_text = |text: &&str| text.chars().all(|c| !c.is_control() || "\r\n\t".contains(c));
    let Some(text) = std::str::from_utf8(bytes).ok().filter(is_text) else {
        let hex =
            String::from_iter(bytes.iter().take(HEX_BYTES_MAX).map(|byte| format!("{byte:02x}")));
        let more = if bytes.len() > HEX_BYTES_MAX { "…" } else { "" };
        let unit = if bytes.len() == 1 { "byte" } else { "bytes" };
        return format!("{} {unit} {hex}{more}", bytes.len());
    };
    // The separator of an event's notes must not appear in its text.
    let mut line = Vec::from_iter(text.split_whitespace()).join(" ").replace('·', ".");
    if let Some((end, _)) = line.char_indices().nth(TEXT_CHARS_MAX) {
        line.replace_range(end.., "…");
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
        [&(payload.len() as u32).to_be_bytes()[1..], &[kind, flags, 0, 0, 0, 1], payload].concat()
    }

    #[test]
    fn grpc_call_is_described_wherever_its_segments_end() {
        let headers: [(&[u8], &[u8]); 2] =
            [(b":path", b"/kv.Store/Put"), (b"content-type", b"application/grpc")];
        let block = loona_hpack::Encoder::new().encode(headers);
        let call = [frame(HEADERS, END_HEADERS, &block), frame(DATA, 1, b"\0\0\0\0\x02\x08\x07")];
        let call = call.concat();
        for split in 1..call.len() {
            let mut stream = Stream::default();
            assert_eq!(stream.label(0, HTTP2_PREFACE).class.topic, Topic::Ack);
            let labels =
                [&call[..split], &call[split..]].map(|part| stream.label(stream.next, part));
            let shown = labels.iter().filter(|label| label.class.topic != Topic::Ack);
            let texts = Vec::from_iter(shown.map(|label| label.text.as_str()));
            assert_eq!(texts.join(", "), "gRPC kv.Store/Put, 2 bytes 0807");
        }
    }

    #[test]
    fn retransmission_repeats_the_label() {
        let (mut stream, request) = (Stream::default(), b"PUT /a HTTP/1.1\r\nhost: b\r\n\r\n7");
        assert_eq!(stream.label(0, request).text, "PUT /a 7");
        assert_eq!(stream.label(0, request).text, "retransmits PUT /a 7");
    }
}
