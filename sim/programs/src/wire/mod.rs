//! Decodes and encodes the protocols that programs speak.
//!
//! A protocol's [`Decoder`] turns the bytes of a connection into [`Event`]s. The labels of packets,
//! the table of requests and the steps of experiments are all made from those.

mod decoder;
mod frames;
pub(crate) mod http1;
pub(crate) mod http2;
pub(crate) mod payload;
mod postgres;
pub(crate) mod resp;
#[cfg(test)]
pub(crate) mod testing;

pub(crate) use decoder::{Decoder, Description, Detail, Event, Output, Side, Undecodable};
pub(crate) use squall_experiments::traffic::{Call, Payload, Response, Status};

/// The first protocol that recognises a connection decodes it. HTTP/1 accepts any upper-case
/// letter as the first byte, so it comes last.
const PROTOCOLS: &[Protocol] =
    &[http2::PROTOCOL, postgres::PROTOCOL, resp::PROTOCOL, http1::PROTOCOL];

/// Returns a decoder if a connection's first bytes, from this side, are in the protocol.
type Detector = fn(Side, &[u8]) -> Option<Box<dyn Decoder>>;

struct Protocol {
    detect: Detector,
    labelling: Labelling,
}

/// Where the labels of a protocol's TCP segments come from. Baselines store a hash of a label's
/// first word, so the labels of a released protocol must not change.
enum Labelling {
    /// From the [`Description`]s of a decoder that sees only one direction of the connection.
    Decoder,
    /// From a function that sees a payload of any protocol, and describes it if it knows it.
    Segment(fn(&[u8]) -> Option<String>),
}

/// Why a client cannot take a response from the bytes that it has received.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ParseError {
    Incomplete,
    /// The response is invalid. The text describes the expected input.
    Malformed(&'static str),
}

/// Decodes a connection in the protocol that its first bytes show.
#[derive(Default)]
pub(crate) enum ConnectionDecoder {
    /// Neither side has sent anything yet.
    #[default]
    Unknown,
    Known(Box<dyn Decoder>),
    /// TLS, or a protocol that squall does not decode.
    Undecoded,
    /// The connection no longer carries requests, as after a WebSocket handshake.
    Upgraded,
}

impl ConnectionDecoder {
    /// See [`Decoder::feed`].
    pub(crate) fn feed(
        &mut self,
        side: Side,
        bytes: &[u8],
        out: &mut Output,
    ) -> Result<(), Undecodable> {
        match self {
            ConnectionDecoder::Unknown => {
                let decoder = PROTOCOLS.iter().find_map(|protocol| (protocol.detect)(side, bytes));
                *self = ConnectionDecoder::Known(decoder.ok_or(Undecodable)?);
                self.feed(side, bytes, out)
            }
            ConnectionDecoder::Known(decoder) => decoder.feed(side, bytes, out),
            ConnectionDecoder::Undecoded => Err(Undecodable),
            ConnectionDecoder::Upgraded => Ok(()),
        }
    }

    /// See [`Decoder::ends_at_close`].
    pub(crate) fn ends_at_close(&self) -> bool {
        matches!(self, ConnectionDecoder::Known(decoder) if decoder.ends_at_close())
    }

    /// See [`Decoder::awaits_handshake`].
    pub(crate) fn awaits_handshake(&self) -> bool {
        matches!(self, ConnectionDecoder::Known(decoder) if decoder.awaits_handshake())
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
