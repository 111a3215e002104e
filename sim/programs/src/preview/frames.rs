//! Splits one direction of an HTTP/2 or PostgreSQL connection into frames.

use super::http2::Http2;
use super::postgres::Postgres;
use crate::requests::{Event, is_transcribed};

/// How many bytes at the start of a frame are decoded.
const MAX_FRAME_PREFIX: usize = 32 << 10;

/// Decodes one direction of a connection whose protocol consists of length-prefixed frames.
pub(super) trait Decoder {
    /// Returns the size of the frame that starts with `bytes`, or `None` if its header is
    /// incomplete.
    fn frame_size(&self, bytes: &[u8]) -> Option<usize>;

    /// Describes a frame, and adds the request events that it contains to `events`. `frame` is
    /// truncated to [`MAX_FRAME_PREFIX`] bytes.
    fn decode(&mut self, frame: &[u8], events: &mut Vec<Event>) -> Frame;

    /// Like [`Decoder::decode`], without the description.
    fn track(&mut self, frame: &[u8], events: &mut Vec<Event>) {
        self.decode(frame, events);
    }

    /// Returns true if the stream cannot be decoded from `bytes` on, as when TLS begins.
    fn is_undecodable(&self, _bytes: &[u8]) -> bool {
        false
    }
}

/// The description of a frame.
pub(super) enum Frame {
    /// Application data, such as a query or an RPC, or an error.
    Content(String),
    /// A hex dump of application data.
    Binary(String),
    /// The name of a control frame. It is shown only if the segment carries no application data.
    Control(&'static str),
    /// Like [`Frame::Control`], for a change of the connection's state that is worth a row.
    Status(&'static str),
}

pub(crate) struct Frames {
    decoder: Box<dyn Decoder>,
    /// The start of a frame whose remaining bytes have not arrived yet.
    buffer: Vec<u8>,
    /// How many more bytes to discard, because the current frame exceeds [`MAX_FRAME_PREFIX`].
    skip: usize,
}

impl Frames {
    /// Returns a decoder if `first`, the first bytes of a stream, are in a known protocol.
    pub(crate) fn detect(first: &[u8]) -> Option<Frames> {
        let decoder: Box<dyn Decoder> = match Http2::detect(first) {
            Some(http2) => Box::new(http2),
            None => Box::new(Postgres::detect(first)?),
        };
        Some(Frames { decoder, buffer: Vec::new(), skip: 0 })
    }

    pub(super) fn is_undecodable(&self, next: &[u8]) -> bool {
        self.buffer.is_empty() && self.decoder.is_undecodable(next)
    }

    /// Adds the request events in `bytes` to `events`. Returns `None` if `bytes` cannot be decoded.
    pub(crate) fn track(&mut self, bytes: &[u8], events: &mut Vec<Event>) -> Option<()> {
        if self.is_undecodable(bytes) {
            return None;
        }
        self.split(bytes, &mut |decoder, frame| {
            let start = events.len();
            if !is_transcribed() {
                decoder.track(frame, events);
            } else if let Frame::Content(text) | Frame::Binary(text) = decoder.decode(frame, events)
            {
                events.insert(start, Event::Text(text));
            }
        });
        Some(())
    }

    /// Appends `bytes` to the stream, and passes each frame that is now complete to `visit`.
    pub(super) fn split(&mut self, bytes: &[u8], visit: &mut dyn FnMut(&mut dyn Decoder, &[u8])) {
        let skipped = self.skip.min(bytes.len());
        self.skip -= skipped;
        self.buffer.extend_from_slice(&bytes[skipped..]);
        let mut rest = &self.buffer[..];
        while let Some(size) = self.decoder.frame_size(rest)
            && let Some(frame) = rest.get(..size.min(MAX_FRAME_PREFIX))
        {
            visit(&mut *self.decoder, frame);
            self.skip = size.saturating_sub(rest.len());
            rest = &rest[size.min(rest.len())..];
        }
        self.buffer = rest.to_vec();
    }
}
