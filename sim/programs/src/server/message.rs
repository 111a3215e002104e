//! The messages of the `programs` protocol, with their kinds, sizes and text.

use super::Service;
use crate::preview;
use squall::prelude::*;
use squall_tracer::ipc::{Packet, SegmentKind};
use std::fmt::{self, Debug};
use std::rc::Rc;

/// The size of the IPv4 and TCP headers, in bytes.
const TCP_HEADERS: u64 = 40;
/// The size of the IPv4 and UDP headers, in bytes.
const UDP_HEADERS: u64 = 28;
/// The nominal size of a client's request or response, in bytes.
const CLIENT_MESSAGE_SIZE: u64 = 100;

/// A message between nodes, or between a node and a client.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Message {
    /// TCP segments that a node sent to another before all of its threads blocked.
    Said(Said),
    /// A UDP datagram or an ICMP error.
    Packet(Bytes),
    /// A client's request.
    Ask(Request<Service>),
    /// The response to a client's request.
    Answer(Reply<Service>),
}

/// TCP segments that travel as one message.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Said(Rc<[Packet]>);

/// A UDP datagram or an ICMP error.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Bytes(Rc<[Packet]>);

impl Debug for Bytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        describe(&self.0, f)
    }
}

impl Message {
    pub(super) fn from_packets(packets: Vec<Packet>) -> Message {
        match packets.first() {
            Some(Packet::Tcp(_)) => Message::Said(Said(packets.into())),
            _ => Message::Packet(Bytes(packets.into())),
        }
    }

    pub(super) fn packets(&self) -> &[Packet] {
        match self {
            Message::Said(Said(packets)) | Message::Packet(Bytes(packets)) => packets,
            Message::Ask(_) | Message::Answer(_) => &[],
        }
    }

    pub(super) fn size(&self) -> u64 {
        let headers = match self {
            Message::Said(_) => TCP_HEADERS,
            Message::Packet(_) => UDP_HEADERS,
            Message::Ask(_) | Message::Answer(_) => return CLIENT_MESSAGE_SIZE,
        };
        self.packets().iter().map(|packet| headers + packet.payload().len() as u64).sum()
    }

    pub(super) fn kind(&self) -> &'static str {
        let packets = match self {
            Message::Said(Said(packets)) => packets,
            Message::Packet(_) => return "packet",
            Message::Ask(_) => return "request",
            Message::Answer(_) => return "answer",
        };
        match packets.iter().filter_map(segment_kind).find(|kind| *kind != SegmentKind::Ack) {
            None => "ack",
            Some(SegmentKind::Syn) => "connect",
            Some(SegmentKind::SynAck) => "accept",
            Some(SegmentKind::Fin) => "close",
            Some(SegmentKind::Reset) => "reset",
            Some(_) => "data",
        }
    }
}

impl Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Message::Said(_) | Message::Packet(_) => describe(self.packets(), f),
            Message::Ask(request) => request.fmt(f),
            Message::Answer(reply) => reply.fmt(f),
        }
    }
}

fn segment_kind(packet: &Packet) -> Option<SegmentKind> {
    match packet {
        Packet::Tcp(segment) => Some(segment.kind()),
        _ => None,
    }
}

/// Formats packets. ACKs are shown only if there is nothing else.
fn describe(packets: &[Packet], f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let mut separator = "";
    for packet in packets {
        let kind = segment_kind(packet);
        if kind == Some(SegmentKind::Ack) {
            continue;
        }
        f.write_str(std::mem::replace(&mut separator, "; "))?;
        match (packet, kind) {
            (Packet::PortUnreachable { source, .. }, _) => {
                write!(f, "port {} is unreachable", source.port())?;
            }
            (_, Some(SegmentKind::Syn)) => {
                write!(f, "connects to port {}", packet.destination().port())?;
            }
            (_, Some(SegmentKind::SynAck)) => f.write_str("accepts")?,
            (_, Some(SegmentKind::Fin)) => f.write_str("closes")?,
            (_, Some(SegmentKind::Reset)) => f.write_str("resets")?,
            _ => f.write_str(&preview::describe(packet.payload()))?,
        }
    }
    if separator.is_empty() { f.write_str("acknowledges") } else { Ok(()) }
}
