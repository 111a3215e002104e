//! Decodes chunked and compressed HTTP/1 bodies that span several of a node's TCP segments.

use super::streams::MAX_STREAMS;
use crate::wire::http1::{self, Body};
use crate::wire::payload::Preview;
use squall::sorted::VecMap;
use std::collections::VecDeque;
use std::net::SocketAddrV4;

/// How many segment labels are kept per body, so that retransmissions can be described.
const MAX_RECENT_LABELS: usize = 16;

/// The source and the destination of a stream.
type Ends = (SocketAddrV4, SocketAddrV4);

/// The latest body of each stream, if that body needs decoding.
#[derive(Default)]
pub(super) struct Bodies(VecMap<Ends, OpenBody>);

struct OpenBody {
    body: Body,
    /// The sequence number of the first byte that has not been sent.
    next: u64,
    /// The latest labels, each with the sequence number of its segment.
    recent: VecDeque<(u64, Preview)>,
}

impl Bodies {
    pub(super) fn remove(&mut self, ends: Ends) {
        self.0.remove(&ends);
    }

    /// Describes a segment that continues a body. Returns `None` for any other segment.
    pub(super) fn label(&mut self, ends: Ends, sequence: u64, payload: &[u8]) -> Option<Preview> {
        let next = sequence + payload.len() as u64;
        if let Some(open) = self.0.get_mut(&ends) {
            if sequence < open.next {
                let earlier = open.recent.iter().find(|(start, _)| *start == sequence);
                return earlier.map(|(_, label)| label.clone());
            }
            if sequence == open.next && !http1::is_message(payload) {
                let label = open.body.describe_segment(payload);
                open.recent.truncate(MAX_RECENT_LABELS);
                open.recent.push_front((sequence, label.clone()));
                open.next = next;
                return Some(label);
            }
            self.remove(ends);
        }
        let body = Body::detect(payload)?;
        if self.0.len() == MAX_STREAMS {
            self.0.clear();
        }
        self.0.insert(ends, OpenBody { body, next, recent: VecDeque::new() });
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn body_ends_at_next_message_and_survives_retransmission() {
        let address: SocketAddrV4 = "10.0.0.1:80".parse().unwrap();
        let mut bodies = Bodies::default();
        let mut label =
            |sequence, payload: &[u8]| bodies.label((address, address), sequence, payload);
        let head = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";
        let start = head.len() as u64;
        assert_eq!(label(0, head), None);
        assert_eq!(label(start, b"2\r\nhi\r\n"), Some(Preview::readable("… hi")));
        assert_eq!(label(start, b"2\r\nhi\r\n"), Some(Preview::readable("… hi")));
        assert_eq!(label(start + 7, b"HTTP/1.1 200 OK\r\n\r\n"), None);
        assert_eq!(label(start + 26, b"plain"), None);
    }
}
