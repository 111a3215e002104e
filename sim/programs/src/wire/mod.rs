//! Decodes and encodes the protocols that programs speak.
//!
//! A protocol's [`Decoder`] turns the bytes of a connection into [`Event`]s. The labels of packets,
//! the table of requests and the steps of experiments are all made from those.

mod amqp;
mod decoder;
mod frames;
pub(crate) mod http1;
pub(crate) mod http2;
mod kafka;
pub(crate) mod messages;
mod mysql;
mod nats;
pub(crate) mod payload;
mod postgres;
pub(crate) mod resp;
pub(crate) mod sql;
#[cfg(test)]
pub(crate) mod testing;

pub(crate) use decoder::{Decoder, Description, Detail, Event, Output, Side, Undecodable};
pub(crate) use squall_experiments::Delivery;
pub(crate) use squall_experiments::traffic::{Call, Payload, Response, Status};

use crate::base::Rules;
use std::collections::VecDeque;

/// The first protocol that recognises a connection decodes it. HTTP/1 accepts any upper-case
/// letter as the first byte, so it comes last.
const PROTOCOLS: &[Protocol] =
    &[http2::PROTOCOL, postgres::PROTOCOL, mysql::PROTOCOL, resp::PROTOCOL, http1::PROTOCOL];

/// Only the steps of experiments use these decoders, since messages are no requests.
const BROKERS: &[Protocol] = &[nats::PROTOCOL, amqp::PROTOCOL];

/// The limit on the memory for a connection's calls whose responses have not ended, in bytes.
const MAX_PENDING_BYTES: usize = 64 << 20;
/// How many bytes are decoded between two checks of [`MAX_PENDING_BYTES`].
const MAX_FED_BYTES: usize = 256 << 10;

/// Returns a decoder if a connection's first bytes, from this side, are in the protocol.
type Detector = fn(Side, &[u8]) -> Option<Box<dyn Decoder>>;

struct Protocol {
    detect: Detector,
    labelling: Labelling,
    /// The first [`Rules::revision`] that decodes the protocol. Verdicts depend on which requests
    /// are decoded, so the plans of earlier revisions leave its connections undecoded.
    revision: u32,
}

/// Where the labels of a protocol's TCP segments come from. Baselines store a hash of a label's
/// first word, so the labels of a released protocol must not change.
enum Labelling {
    /// From the [`Description`]s of a decoder that sees only one direction of the connection.
    Decoder,
    /// From a function that sees a payload of any protocol, and describes it if it knows it.
    Segment(fn(&[u8]) -> Option<String>),
    /// Like `Segment`, but only in output for people, which no fingerprint depends on.
    SegmentForPeople(fn(&[u8]) -> Option<String>),
}

/// Why a client cannot take a response from the bytes that it has received.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ParseError {
    Incomplete,
    /// The response is invalid. The text describes the expected input.
    Malformed(&'static str),
}

/// Decodes a connection in the protocol that its first bytes show.
pub(crate) enum ConnectionDecoder {
    /// Neither side has sent anything yet. `revision` is the plan's [`Rules::revision`].
    Unknown {
        revision: u32,
    },
    Known(Box<dyn Decoder>, Backlog),
    /// TLS, or a protocol that squall does not decode.
    Undecoded,
    /// The connection no longer carries requests, as after a WebSocket handshake.
    Upgraded,
}

impl Default for ConnectionDecoder {
    fn default() -> ConnectionDecoder {
        ConnectionDecoder::Unknown { revision: Rules::REVISION }
    }
}

impl ConnectionDecoder {
    /// See [`Decoder::feed`]. Also fails if the pending calls exceed [`MAX_PENDING_BYTES`], which
    /// bounds the queues of the decoder and of its reader.
    pub(crate) fn feed(
        &mut self,
        side: Side,
        bytes: &[u8],
        out: &mut Output,
    ) -> Result<(), Undecodable> {
        match self {
            ConnectionDecoder::Unknown { .. } if side == Side::Client && is_client_hello(bytes) => {
                out.push(Event::Tls);
                Err(Undecodable)
            }
            &mut ConnectionDecoder::Unknown { revision } => {
                let brokers = if out.detail == Detail::Contents { BROKERS } else { &[] };
                let all = brokers.iter().chain(PROTOCOLS);
                let mut known = all.filter(|protocol| protocol.revision <= revision);
                let decoder = known.find_map(|protocol| (protocol.detect)(side, bytes));
                if decoder.is_none() && side == Side::Client && kafka::is_request(bytes) {
                    out.push(Event::Kafka);
                }
                *self = ConnectionDecoder::Known(decoder.ok_or(Undecodable)?, Backlog::default());
                self.feed(side, bytes, out)
            }
            ConnectionDecoder::Known(decoder, backlog) => {
                for piece in bytes.chunks(MAX_FED_BYTES) {
                    let earlier = out.events.len();
                    decoder.feed(side, piece, out)?;
                    backlog.update(&out.events[earlier..])?;
                }
                Ok(())
            }
            ConnectionDecoder::Undecoded => Err(Undecodable),
            ConnectionDecoder::Upgraded => Ok(()),
        }
    }

    /// See [`Decoder::ends_at_close`].
    pub(crate) fn ends_at_close(&self) -> bool {
        matches!(self, ConnectionDecoder::Known(decoder, _) if decoder.ends_at_close())
    }

    /// See [`Decoder::awaits_handshake`].
    pub(crate) fn awaits_handshake(&self) -> bool {
        matches!(self, ConnectionDecoder::Known(decoder, _) if decoder.awaits_handshake())
    }
}

/// Returns true if `bytes` begin a TLS handshake record that holds a `ClientHello`.
fn is_client_hello(bytes: &[u8]) -> bool {
    matches!(bytes, [0x16, 3, 0..=4, _, _, 1, ..] | [0x16, 3, 0..=4, _, _])
}

/// The sizes of the calls whose responses have not ended. On HTTP/2, whose responses end in any
/// order, the sum is an estimate.
#[derive(Default)]
pub(crate) struct Backlog {
    sizes: VecDeque<usize>,
    total: usize,
}

impl Backlog {
    fn update(&mut self, events: &[Event]) -> Result<(), Undecodable> {
        for event in events {
            match event {
                Event::Call { call, get, .. } => {
                    let size = call.size() + get.as_ref().map_or(0, Vec::len);
                    self.sizes.push_back(size);
                    self.total += size;
                }
                Event::End(_) | Event::Cancel(_) => {
                    self.total -= self.sizes.pop_front().unwrap_or(0);
                }
                _ => {}
            }
        }
        if self.total > MAX_PENDING_BYTES { Err(Undecodable) } else { Ok(()) }
    }
}

/// Returns the decoder that labels the direction that begins with `first`, and the side as which to
/// feed it. Returns `None` unless the protocol has [`Labelling::Decoder`].
pub(crate) fn detect_for_labels(first: &[u8]) -> Option<(Box<dyn Decoder>, Side)> {
    for protocol in PROTOCOLS {
        if !matches!(protocol.labelling, Labelling::Decoder) {
            continue;
        }
        for side in [Side::Client, Side::Server] {
            if let Some(decoder) = (protocol.detect)(side, first) {
                return Some((decoder, side));
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decoding_ends_when_too_much_is_pending() {
        let mut decoder = ConnectionDecoder::default();
        let mut feed = |side, bytes: &[u8]| {
            decoder.feed(side, bytes, &mut Output::new(Detail::Contents)).is_ok()
        };
        let statement = format!("\0SELECT '{}'\0\0\0", "x".repeat(1 << 20));
        assert!(feed(Side::Client, b"\0\0\0\x09\0\x03\0\0\0"));
        assert!(feed(Side::Server, b"R\0\0\0\x08\0\0\0\0Z\0\0\0\x05I"));
        assert!(feed(Side::Client, &testing::postgres_message(b'P', statement.as_bytes())));
        let execution = b"B\0\0\0\x0c\0\0\0\0\0\0\0\0S\0\0\0\x04";
        for _ in 0..100 {
            assert!(feed(Side::Client, execution) && feed(Side::Server, b"Z\0\0\0\x05I"));
        }
        assert_eq!((0..100).position(|_| !feed(Side::Client, execution)), Some(63));
    }
}
