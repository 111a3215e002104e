//! Decodes the TCP streams that a node sends, to label HTTP and PostgreSQL segments in traces.
//!
//! These protocols are stateful, so each byte is decoded once, in order, when it is first sent.
//! Streams are decoded even when tracing is off, so that tracing does not change a message's text.

use super::bodies::Bodies;
use super::http2::Http2;
use super::postgres::Postgres;
use squall::engine::is_for_people;
use squall::sorted::VecMap;
use squall_tracer::ipc::{Packet, SegmentKind};
use std::collections::VecDeque;
use std::hash::{Hash, Hasher};
use std::net::SocketAddrV4;
use std::ops::Range;
use std::rc::Rc;

/// The maximum number of streams that are decoded for one node. The least recently used stream is
/// evicted.
pub(super) const MAX_STREAMS: usize = 1024;
/// How many recent labels a stream keeps, to describe retransmitted segments.
const MAX_RECENT_LABELS: usize = 64;
/// How many bytes at the start of a frame are decoded.
const MAX_FRAME_PREFIX: usize = 32 << 10;
/// How many frames of a segment are described.
const MAX_FRAMES: usize = 16;
/// The maximum length of a label, in characters.
const MAX_LABEL_CHARS: usize = 240;

/// Decodes one direction of a connection whose protocol consists of length-prefixed frames.
pub(super) trait Decoder {
    /// Returns the size of the frame that starts with `bytes`, or `None` if its header is
    /// incomplete.
    fn frame_size(&self, bytes: &[u8]) -> Option<usize>;

    /// Describes a frame. `frame` holds at most its first [`MAX_FRAME_PREFIX`] bytes.
    fn decode(&mut self, frame: &[u8]) -> Frame;

    /// Returns true if the stream cannot be decoded from `bytes` on, as when TLS begins.
    fn is_undecodable(&self, _bytes: &[u8]) -> bool {
        false
    }

    /// Moves the events of the decoded frames to `events`.
    fn take_events(&mut self, _ends: (SocketAddrV4, SocketAddrV4), _events: &mut Vec<StreamEvent>) {
    }
}

/// A step in the life of a request.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum RequestEvent {
    /// The request's method, or `gRPC`, and its target.
    Begin(String),
    /// A part of the request's body.
    Upload,
    /// A part of the response.
    Data,
    /// The end of the response, with its error if that may be the server's.
    End(Option<String>),
    Cancel,
}

/// A [`RequestEvent`] on an HTTP/2 stream.
pub(crate) struct StreamEvent {
    /// The source and the destination.
    pub(crate) ends: (SocketAddrV4, SocketAddrV4),
    pub(crate) stream: u32,
    pub(crate) is_from_client: bool,
    /// Whether the stream's status blames the server.
    pub(crate) has_failed: bool,
    pub(crate) event: RequestEvent,
}

/// The description of a frame.
pub(super) enum Frame {
    /// Application data, such as a query or an RPC.
    Content(String),
    /// A response by which a server says that it cannot serve a request.
    Failure(String),
    /// An error that may also be an ordinary result of the application.
    Rejection(String),
    /// A frame that is worth showing, but is neither a request nor a response.
    Notice(String),
    /// The name of a control frame. It is shown only if the segment carries no application data.
    Control(&'static str),
}

/// What a segment carries. Of several frames, the greatest decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Meaning {
    Control,
    Rejection,
    Failure,
    Data,
}

/// The description of a segment, and what it carries if its whole stream is decoded.
type Label = (Rc<str>, Option<Meaning>);

/// The descriptions of a message's packets, by packet index. `Eq` and `Hash` ignore the
/// descriptions, so that they do not affect the hash (digest) by which runs are compared.
#[derive(Clone, Default)]
pub(crate) struct Labels(Vec<(usize, Label)>);

impl Labels {
    /// Describes the payload of the message's packet at `index`.
    pub(crate) fn describe(&self, index: usize, packet: &Packet) -> String {
        match self.0.iter().find(|(labelled, _)| *labelled == index) {
            // Baselines store a hash of the plain text's first word, so that is not a decoded body.
            Some((_, (label, meaning))) if meaning.is_some() || is_for_people() => {
                label.to_string()
            }
            _ => super::describe(packet.payload()),
        }
    }

    /// Returns what the packet at `index` carries, or `None` if its protocol is not decoded.
    pub(crate) fn meaning(&self, index: usize) -> Option<Meaning> {
        self.0.iter().find(|(labelled, _)| *labelled == index).and_then(|(_, label)| label.1)
    }
}

impl PartialEq for Labels {
    fn eq(&self, _: &Labels) -> bool {
        true
    }
}

impl Eq for Labels {}

impl Hash for Labels {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

/// The HTTP and PostgreSQL streams that one node sends, keyed by source and destination address.
#[derive(Default)]
pub(crate) struct Streams {
    streams: VecMap<(SocketAddrV4, SocketAddrV4), Stream>,
    segments: u64,
    bodies: Bodies,
    /// The events of the labelled packets, which the caller takes.
    pub(crate) events: Vec<StreamEvent>,
}

impl Streams {
    /// Returns the labels for `packets`. The caller must pass every packet that the node sends, in
    /// order.
    pub(crate) fn label(&mut self, packets: &[Packet]) -> Labels {
        let mut labels = Vec::new();
        for (index, packet) in packets.iter().enumerate() {
            let Packet::Tcp(segment) = packet else { continue };
            let ends = (packet.source(), packet.destination());
            let (sequence, payload) = (segment.sequence(), packet.payload());
            if matches!(segment.kind(), SegmentKind::Syn | SegmentKind::SynAck) {
                self.streams.remove(&ends);
                self.bodies.remove(ends);
            } else if !payload.is_empty() {
                let label = self.label_payload(ends, sequence, payload);
                let label =
                    label.or_else(|| Some((self.bodies.label(ends, sequence, payload)?, None)));
                labels.extend(label.map(|label| (index, label)));
            }
        }
        Labels(labels)
    }

    fn label_payload(
        &mut self,
        ends: (SocketAddrV4, SocketAddrV4),
        sequence: u64,
        payload: &[u8],
    ) -> Option<Label> {
        if sequence == 0 && !self.streams.contains_key(&ends) {
            let stream = Stream::detect(payload)?;
            if self.streams.len() == MAX_STREAMS {
                let idlest = *self.streams.iter().min_by_key(|(_, stream)| stream.last_used)?.0;
                self.streams.remove(&idlest);
            }
            self.streams.insert(ends, stream);
        }
        let stream = self.streams.get_mut(&ends)?;
        if sequence == stream.next
            && stream.buffer.is_empty()
            && stream.decoder.is_undecodable(payload)
        {
            self.streams.remove(&ends);
            return None;
        }
        self.segments += 1;
        stream.last_used = self.segments;
        let label = stream.label(sequence, payload);
        stream.decoder.take_events(ends, &mut self.events);
        label
    }
}

struct Stream {
    decoder: Box<dyn Decoder>,
    /// The sequence number of the first byte that has not been sent.
    next: u64,
    /// The start of a frame whose remaining bytes have not arrived yet.
    buffer: Vec<u8>,
    /// The number of upcoming bytes to discard. Only the first [`MAX_FRAME_PREFIX`] bytes of a
    /// frame are decoded, and the rest of the frame is skipped.
    skip: usize,
    recent: VecDeque<(Range<u64>, Rc<str>)>,
    last_used: u64,
}

impl Stream {
    fn detect(first: &[u8]) -> Option<Stream> {
        let decoder: Box<dyn Decoder> = match Http2::detect(first) {
            Some(http2) => Box::new(http2),
            None => Box::new(Postgres::detect(first)?),
        };
        let (buffer, recent) = (Vec::new(), VecDeque::new());
        Some(Stream { decoder, next: 0, buffer, skip: 0, recent, last_used: 0 })
    }

    fn label(&mut self, sequence: u64, payload: &[u8]) -> Option<Label> {
        let repeated = usize::try_from(self.next.checked_sub(sequence)?).ok()?;
        let end = sequence + payload.len() as u64;
        let mut meaning = Meaning::Control;
        if repeated < payload.len() {
            let label: Rc<str> = self.decode(&payload[repeated..], &mut meaning).into();
            if self.recent.len() == MAX_RECENT_LABELS {
                self.recent.pop_front();
            }
            self.recent.push_back((self.next..end, label.clone()));
            self.next = end;
            if repeated == 0 {
                return Some((label, Some(meaning)));
            }
        }
        let earlier = self.recent.iter().filter(|(old, _)| old.start < end && sequence < old.end);
        let mut labels: Vec<String> = earlier.map(|(_, label)| label.to_string()).collect();
        if labels.is_empty() {
            labels.push(format!("{} bytes", payload.len()));
        }
        let label = format!("retransmits {}", labels.join(", "));
        Some((super::truncate(&label, MAX_LABEL_CHARS).into(), Some(meaning)))
    }

    /// Appends `bytes` to the stream, and describes the frames that are now complete. Raises
    /// `meaning` to that of these frames.
    fn decode(&mut self, bytes: &[u8], meaning: &mut Meaning) -> String {
        let skipped = self.skip.min(bytes.len());
        self.skip -= skipped;
        self.buffer.extend_from_slice(&bytes[skipped..]);
        let (mut content, mut control) = (Vec::new(), Vec::new());
        let mut rest = &self.buffer[..];
        while let Some(size) = self.decoder.frame_size(rest)
            && let Some(frame) = rest.get(..size.min(MAX_FRAME_PREFIX))
        {
            let frame = self.decoder.decode(frame);
            *meaning = (*meaning).max(match frame {
                Frame::Content(_) => Meaning::Data,
                Frame::Failure(_) => Meaning::Failure,
                Frame::Rejection(_) => Meaning::Rejection,
                Frame::Notice(_) | Frame::Control(_) => Meaning::Control,
            });
            match frame {
                Frame::Content(text)
                | Frame::Failure(text)
                | Frame::Rejection(text)
                | Frame::Notice(text)
                    if content.len() < MAX_FRAMES =>
                {
                    content.push(text);
                }
                Frame::Control(name) if !control.contains(&name) => control.push(name),
                _ => {}
            }
            self.skip = size.saturating_sub(rest.len());
            rest = &rest[size.min(rest.len())..];
        }
        self.buffer = rest.to_vec();
        let text = if content.is_empty() { control.join(", ") } else { content.join(", ") };
        if text.is_empty() {
            return format!("{} bytes of a longer message", bytes.len());
        }
        super::truncate(&text.replace(char::is_control, " "), MAX_LABEL_CHARS)
    }
}

/// Returns the labels of consecutive segments of one stream.
#[cfg(test)]
pub(super) fn label_segments(segments: &[&[u8]]) -> Vec<String> {
    let mut stream = Stream::detect(segments[0]).expect("a known protocol");
    let label = |payload: &&[u8]| stream.label(stream.next, payload).unwrap().0.to_string();
    segments.iter().map(label).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const STARTUP: &[u8] = b"\0\0\0\x09\0\x03\0\0\0";

    #[test]
    fn retransmission_repeats_label_and_keeps_state() {
        let mut stream = Stream::detect(STARTUP).unwrap();
        let mut label = |sequence, payload: &[u8]| stream.label(sequence, payload).unwrap().0;
        label(0, STARTUP);
        assert_eq!(&*label(9, b"Q\0\0\0\x06a\0"), "a");
        assert_eq!(&*label(9, b"Q\0\0\0\x06a\0"), "retransmits a");
        assert_eq!(&*label(9, b"Q\0\0\0\x06a\0Q\0\0\0\x06b\0"), "retransmits a, b");
        assert_eq!(&*label(23, b"Q\0\0\0\x06c\0"), "c");
    }

    #[test]
    fn rest_of_long_frame_is_skipped() {
        let long = [b"Q\0\x01\0\x04".as_slice(), &vec![b'x'; 1 << 16], b"Q\0\0\0\x06a\0"].concat();
        let labels = label_segments(&[STARTUP, &long[..3], &long[3..40_000], &long[40_000..]]);
        assert_eq!(labels[1], "3 bytes of a longer message");
        assert!(labels[2].starts_with("xxx"));
        assert_eq!(labels[3], "a");
    }
}
