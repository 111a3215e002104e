//! Finds the end of an HTTP/1 response in its TCP segments.

use super::exchange::{HEAD_BYTES_MAX, declared_size, head_of, header};
use crate::preview;
use squall::prelude::{Span, Time};

/// The rest of a longer response may be waiting for the client to read.
const UNBLOCKED_BYTES: u64 = 16 * 1024;
const LAST_CHUNK: &[u8] = b"\r\n0\r\n";
/// The parts of a `Content-Type` that announce a body without an end.
const STREAM_TYPES: [&str; 2] = ["event-stream", "mixed-replace"];
/// A body without a size that has new data after this long is a stream.
const STREAM_TIME: Span = Span::secs(60);

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Framing {
    /// The head is incomplete.
    #[default]
    Unknown,
    /// The size of the head and the body.
    Size(u64),
    Chunked,
    UntilClose,
}

#[derive(Clone, Default)]
pub(super) struct HttpResponse {
    /// Whether the request was a `HEAD`.
    ends_with_head: bool,
    /// Whether a `Content-Type` can announce a stream, and 408 can end a long poll.
    infers_streams: bool,
    pub(super) stream_time: Span,
    framing: Framing,
    /// The head until that is complete, and then the last bytes of a chunked body.
    buffer: Vec<u8>,
    size: u64,
    began: Option<Time>,
    /// The status, if the server has failed or has shed the request.
    pub(super) error: Option<String>,
    /// Whether the response has ended, or has turned out to be a stream.
    pub(super) is_complete: bool,
    pub(super) has_ended: bool,
    /// Whether the head announces a WebSocket or a body without an end.
    pub(super) is_event_stream: bool,
}

impl HttpResponse {
    pub(super) fn new(ends_with_head: bool, infers_streams: bool) -> HttpResponse {
        let stream_time = STREAM_TIME;
        HttpResponse { ends_with_head, infers_streams, stream_time, ..HttpResponse::default() }
    }

    pub(super) fn is_success(&self) -> bool {
        self.framing != Framing::Unknown && self.error.is_none()
    }

    pub(super) fn has_begun(&self) -> bool {
        self.size > 0
    }

    pub(super) fn may_be_blocked(&self) -> bool {
        self.size >= UNBLOCKED_BYTES
    }

    /// Adds the next bytes. `is_last` says whether the server closes the connection after them.
    pub(super) fn append(&mut self, bytes: &[u8], is_last: bool, now: Time) {
        self.has_ended |= is_last && self.framing == Framing::UntilClose;
        self.is_complete |= self.has_ended;
        if bytes.is_empty() || self.has_ended {
            return;
        }
        self.size += bytes.len() as u64;
        if matches!(self.framing, Framing::Unknown | Framing::Chunked) {
            self.buffer.extend_from_slice(bytes);
        }
        while self.framing == Framing::Unknown && self.parse_head() {}
        if self.framing == Framing::Unknown {
            return;
        }
        let is_stream = *self.began.get_or_insert(now) + self.stream_time <= now;
        self.has_ended = match self.framing {
            Framing::Size(size) => size <= self.size,
            Framing::Chunked => self.buffer.windows(LAST_CHUNK.len()).any(|it| it == LAST_CHUNK),
            Framing::UntilClose | Framing::Unknown => is_last,
        };
        self.is_complete |=
            self.has_ended || is_stream && !matches!(self.framing, Framing::Size(_));
        self.buffer.drain(..self.buffer.len().saturating_sub(LAST_CHUNK.len()));
    }

    /// Returns true if `buffer` has a whole head. Discards that of an interim response.
    fn parse_head(&mut self) -> bool {
        let head = head_of(&self.buffer);
        let status = head.get("HTTP/1.1 ".len()..).unwrap_or_default();
        let is_readable = head.bytes().zip(*b"HTTP/1.").all(|(actual, it)| actual == it)
            && head.len() < HEAD_BYTES_MAX
            && !head.contains("\n\n");
        if is_readable && head.len() == self.buffer.len() {
            return false;
        }
        if is_readable && status.starts_with('1') && !status.starts_with("101") {
            self.buffer.drain(..head.len() + 4);
            self.size = self.buffer.len() as u64;
            return true;
        }
        let is_error = |it: &&str| {
            it.starts_with('5')
                || it.starts_with("429")
                || !self.infers_streams && it.starts_with("408")
        };
        self.error = status.lines().next().filter(is_error).map(preview::shorten);
        let is_upgrade = status.starts_with("101");
        let has_body =
            is_readable && (is_upgrade || status.starts_with('2') && !status.starts_with("204"));
        let content_type = header(&head, "content-type").unwrap_or_default();
        if is_upgrade
            || self.infers_streams && STREAM_TYPES.iter().any(|part| content_type.contains(part))
        {
            (self.stream_time, self.is_event_stream) = (Span::ZERO, true);
        }
        self.framing = if !has_body || self.ends_with_head {
            Framing::Size(0)
        } else if let Some(size) = declared_size(&head) {
            Framing::Size(size)
        } else if header(&head, "transfer-encoding").is_some() {
            Framing::Chunked
        } else {
            Framing::UntilClose
        };
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_is_complete_at_its_last_byte() {
        let large = format!("200 OK\r\nContent-Length: 20000\r\n\r\n{}", "x".repeat(20_000));
        for rest in [
            &large,
            "200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n",
            "200 OK\r\nContent-Type: text/event-stream\r\n\r\n",
            "100 Continue\r\n\r\nHTTP/1.1 204 No Content\r\n\r\n",
        ] {
            let mut response = HttpResponse::new(false, true);
            for byte in format!("HTTP/1.1 {rest}").bytes() {
                assert!(!response.is_complete, "{rest}");
                response.append(&[byte], false, Time::ZERO);
            }
            assert!(response.is_complete && response.is_success(), "{rest}");
        }
    }

    #[test]
    fn body_without_a_size_must_end_or_continue() {
        let is_complete = |ends_with_head, is_last, now| {
            let mut response = HttpResponse::new(ends_with_head, true);
            response.append(b"HTTP/1.0 200 OK\r\n\r\n", false, Time::ZERO);
            response.append(b"x", is_last, now);
            response.is_complete
        };
        assert!(!is_complete(false, false, Time::ZERO));
        assert!(is_complete(true, false, Time::ZERO));
        assert!(is_complete(false, true, Time::ZERO));
        assert!(is_complete(false, false, Time::ZERO + STREAM_TIME));
    }
}
