//! Decodes the TCP streams that a node sends, to label HTTP and PostgreSQL segments in traces.
//!
//! These protocols are stateful, so each byte is decoded once, in order, when it is first sent.
//! Streams are decoded even when tracing is off, so that tracing does not change a message's text.

use super::bodies::Bodies;
use crate::wire::payload::{Preview, describe_readable};
use crate::wire::{self, Decoder, Description, Detail, Event, Output, Side};
use squall::RETRANSMITS;
use squall::engine::class::EventClass;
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
/// How many frames of a segment are described.
const MAX_FRAMES: usize = 16;
/// The maximum length of a label, in characters.
pub(crate) const MAX_LABEL_CHARS: usize = 240;

/// The description of a segment.
#[derive(Clone)]
struct Label {
    text: Rc<str>,
    class: EventClass,
    /// Whether the text comes from the decoder of the stream, as for HTTP/2 and PostgreSQL.
    is_framed: bool,
}

/// The descriptions of a message's packets, by packet index. `Eq` and `Hash` ignore the
/// descriptions, so that they do not affect the hash (digest) by which runs are compared.
#[derive(Clone, Default)]
pub(crate) struct Labels(Vec<(usize, Label)>);

impl Labels {
    /// Describes the payload of the message's packet at `index`.
    pub(crate) fn describe(&self, index: usize, packet: &Packet) -> String {
        match self.0.iter().find(|(labelled, _)| *labelled == index) {
            // Use an HTTP/1 body or a MySQL statement only in output for people. The plain form
            // must stay stable, because baselines store a hash of its first word.
            Some((_, label)) if label.is_framed || is_for_people() => label.text.to_string(),
            _ => super::describe(packet.payload()),
        }
    }

    /// Like [`Labels::describe`] in output for people, whether or not the run is being recorded.
    pub(crate) fn describe_decoded(&self, index: usize, packet: &Packet) -> String {
        let label = self.0.iter().find(|(labelled, _)| *labelled == index);
        label.map_or_else(|| super::describe(packet.payload()), |(_, label)| label.text.to_string())
    }

    /// Classifies the payload of the message's packet at `index`.
    pub(crate) fn class(&self, index: usize, packet: &Packet) -> EventClass {
        match self.0.iter().find(|(labelled, _)| *labelled == index) {
            Some((_, label)) => label.class,
            None => EventClass::of_payload(describe_readable(packet.payload()).is_some(), false),
        }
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
    /// The sequence number of the first unsent byte of every stream, decoded or not.
    sent: VecMap<(SocketAddrV4, SocketAddrV4), u64>,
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
                self.sent.remove(&ends);
            } else if !payload.is_empty() {
                let label = self.label_payload(ends, sequence, payload);
                let label = label.or_else(|| self.label_unframed(ends, sequence, payload));
                labels.extend(label.map(|label| (index, label)));
            }
        }
        Labels(labels)
    }

    fn label_unframed(
        &mut self,
        ends: (SocketAddrV4, SocketAddrV4),
        sequence: u64,
        payload: &[u8],
    ) -> Option<Label> {
        if self.sent.len() == MAX_STREAMS {
            self.sent.clear();
        }
        let label = self.bodies.label(ends, sequence, payload);
        let label = label.or_else(|| Preview::for_people(payload));
        let (sent, end) = (self.sent.entry(ends).or_default(), sequence + payload.len() as u64);
        if *sent < end {
            *sent = end;
            let Preview { text, is_readable } = label?;
            let class = EventClass::of_payload(is_readable, false);
            return Some(Label { text, class, is_framed: false });
        }
        let Preview { text, is_readable } = label.unwrap_or_else(|| Preview::of_payload(payload));
        let class = EventClass::of_payload(is_readable, true);
        Some(Label { text: format!("{RETRANSMITS}{text}").into(), class, is_framed: false })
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
        self.segments += 1;
        stream.last_used = self.segments;
        let label = stream.label(sequence, payload);
        if stream.is_undecodable {
            self.streams.remove(&ends);
        }
        label
    }
}

struct Stream {
    decoder: Box<dyn Decoder>,
    side: Side,
    is_undecodable: bool,
    /// The sequence number of the first byte that has not been sent.
    next: u64,
    recent: VecDeque<(Range<u64>, Preview)>,
    last_used: u64,
}

impl Stream {
    fn detect(first: &[u8]) -> Option<Stream> {
        let (decoder, side) = wire::detect_for_labels(first)?;
        Some(Stream {
            decoder,
            side,
            is_undecodable: false,
            next: 0,
            recent: VecDeque::new(),
            last_used: 0,
        })
    }

    fn label(&mut self, sequence: u64, payload: &[u8]) -> Option<Label> {
        let repeated = usize::try_from(self.next.checked_sub(sequence)?).ok()?;
        let end = sequence + payload.len() as u64;
        if repeated < payload.len() {
            let label = self.decode(&payload[repeated..])?;
            if self.recent.len() == MAX_RECENT_LABELS {
                self.recent.pop_front();
            }
            self.recent.push_back((self.next..end, label.clone()));
            self.next = end;
            if repeated == 0 {
                let class = EventClass::of_payload(label.is_readable, false);
                return Some(Label { text: label.text, class, is_framed: true });
            }
        }
        let earlier = self.recent.iter().filter(|(old, _)| old.start < end && sequence < old.end);
        let is_readable = earlier.clone().next().is_some_and(|(_, label)| label.is_readable);
        let mut labels: Vec<String> = earlier.map(|(_, label)| label.text.to_string()).collect();
        if labels.is_empty() {
            labels.push(format!("{} bytes", payload.len()));
        }
        let label = format!("{RETRANSMITS}{}", labels.join(", "));
        let text = super::truncate(&label, MAX_LABEL_CHARS).into();
        Some(Label { text, class: EventClass::of_payload(is_readable, true), is_framed: true })
    }

    /// Appends `bytes` to the stream, and describes the frames that are now complete.
    /// The first frame that is described decides whether the result is readable.
    fn decode(&mut self, bytes: &[u8]) -> Option<Preview> {
        let mut out = Output::new(Detail::Descriptions);
        if self.decoder.feed(self.side, bytes, &mut out).is_err() {
            self.is_undecodable = true;
            return None;
        }
        let (mut content, mut control) = (Vec::new(), Vec::new());
        let (mut is_text, mut is_status) = (None, None);
        for event in out.events {
            let Event::Description(frame) = event else { continue };
            let is_readable = matches!(frame, Description::Content(_) | Description::Status(_));
            match frame {
                Description::Content(text) | Description::Binary(text)
                    if content.len() < MAX_FRAMES =>
                {
                    is_text.get_or_insert(is_readable);
                    content.push(text);
                }
                Description::Control(name) | Description::Status(name)
                    if !control.contains(&name) =>
                {
                    is_status.get_or_insert(is_readable);
                    control.push(name);
                }
                _ => {}
            }
        }
        let text = if content.is_empty() { control.join(", ") } else { content.join(", ") };
        if text.is_empty() {
            return Some(Preview::of_fragment(bytes));
        }
        let text = super::truncate(&text.replace(char::is_control, " "), MAX_LABEL_CHARS).into();
        Some(Preview { text, is_readable: is_text.or(is_status) == Some(true) })
    }
}

/// Returns the labels of consecutive segments of one stream.
#[cfg(test)]
pub(crate) fn label_segments(segments: &[&[u8]]) -> Vec<String> {
    let mut stream = Stream::detect(segments[0]).expect("a known protocol");
    let label = |payload: &&[u8]| stream.label(stream.next, payload).unwrap().text.to_string();
    segments.iter().map(label).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const STARTUP: &[u8] = b"\0\0\0\x09\0\x03\0\0\0";

    #[test]
    fn retransmission_repeats_label_and_keeps_state() {
        let mut stream = Stream::detect(STARTUP).unwrap();
        let mut label = |sequence, payload: &[u8]| stream.label(sequence, payload).unwrap().text;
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
