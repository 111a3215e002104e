//! The bytes on a connection. The format is released: nodes of different versions share a cluster.
//!
//! A frame is a 32-bit big-endian length and a payload. The first frame in each direction is a
//! greeting, which names the cluster and the sender. Two lengths stand for control frames.

use squall_engine::ids::NodeId;
use std::io::{self, ErrorKind};

pub(super) const HEADER_BYTES: usize = 4;
pub(super) const MESSAGE_BYTES_MAX: usize = 16 << 20;
const GREETING_BYTES_MAX: usize = 64 << 10;
pub(super) const KEEPALIVE: [u8; HEADER_BYTES] = [0xff; HEADER_BYTES];
/// The last frame of a dialler that reached the wrong node. Version 0.1.5 takes it for an oversized
/// frame, and also closes the connection.
pub(super) const MISDIALLED: [u8; HEADER_BYTES] = [0xff, 0xff, 0xff, 0xfe];

pub(super) enum Frame<'a> {
    Payload(&'a [u8]),
    Keepalive,
    Misdialled,
}

pub(super) fn frame(payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_be_bytes(), payload].concat()
}

pub(super) fn greeting(identity: &str, sender: NodeId) -> Vec<u8> {
    frame(&crate::encode(&(identity, sender)))
}

/// Returns the identity of the sender's cluster, and the sender.
pub(super) fn parse_greeting(payload: &[u8]) -> Option<(String, NodeId)> {
    crate::decode(payload)
}

/// Removes the first frame from `input`, if all of it has arrived.
pub(super) fn take_frame<'a>(
    input: &mut &'a [u8],
    has_greeted: bool,
) -> io::Result<Option<Frame<'a>>> {
    let Some((header, rest)) = input.split_first_chunk() else { return Ok(None) };
    let (frame, rest) = match *header {
        KEEPALIVE if has_greeted => (Frame::Keepalive, rest),
        MISDIALLED if has_greeted => (Frame::Misdialled, rest),
        _ => {
            let length = u32::from_be_bytes(*header) as usize;
            let length_max = if has_greeted { MESSAGE_BYTES_MAX } else { GREETING_BYTES_MAX };
            if length > length_max {
                return Err(ErrorKind::InvalidData.into());
            }
            let Some((payload, rest)) = rest.split_at_checked(length) else { return Ok(None) };
            (Frame::Payload(payload), rest)
        }
    };
    *input = rest;
    Ok(Some(frame))
}
