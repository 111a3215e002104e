//! The messages of the `programs` protocol, with their kinds, sizes and text.

use super::Service;
use crate::preview::Labels;
use crate::workloads::WorkloadModel;
use squall::engine::class::{EventClass, Topic};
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
    /// A batch of TCP segments from one node to another. If the scenario sets `config.workload`,
    /// this variant also carries client requests and responses.
    Said(Said),
    /// A UDP datagram or an ICMP error.
    Packet(Bytes),
    /// A client's request.
    Ask(Request<Service>),
    /// The response to a client's request.
    Answer(Reply<Service>),
}

/// TCP segments that travel as one message, or a client request or response in a scenario that sets
/// `config.workload`.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Said(Content);

/// The payload of [`Message::Said`]. New kinds of messages go here, because adding a variant to the
/// public, exhaustive [`Message`] would break users.
#[derive(Clone, PartialEq, Eq, Hash)]
enum Content {
    Segments(Rc<[Packet]>, Labels),
    Ask(Request<WorkloadModel>),
    Answer(Reply<WorkloadModel>),
}

/// A UDP datagram or an ICMP error.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Bytes(Rc<[Packet]>);

impl Debug for Bytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        describe(&self.0, &Labels::default(), f)
    }
}

impl Message {
    pub(crate) fn from_packets(packets: Vec<Packet>, labels: Labels) -> Message {
        match packets.first() {
            Some(Packet::Tcp(_)) => Message::Said(Said(Content::Segments(packets.into(), labels))),
            _ => Message::Packet(Bytes(packets.into())),
        }
    }

    pub(crate) fn from_workload_request(request: Request<WorkloadModel>) -> Message {
        Message::Said(Said(Content::Ask(request)))
    }

    pub(crate) fn from_workload_reply(reply: Reply<WorkloadModel>) -> Message {
        Message::Said(Said(Content::Answer(reply)))
    }

    pub(super) fn workload_request(&self) -> Option<&Request<WorkloadModel>> {
        if let Message::Said(Said(Content::Ask(request))) = self { Some(request) } else { None }
    }

    pub(crate) fn into_workload_reply(self) -> Option<Reply<WorkloadModel>> {
        if let Message::Said(Said(Content::Answer(reply))) = self { Some(reply) } else { None }
    }

    /// Returns true if the message carries packets between programs, rather than a client's request
    /// or response.
    pub(super) fn has_packets(&self) -> bool {
        matches!(self, Message::Said(Said(Content::Segments(..))) | Message::Packet(_))
    }

    /// Returns the first TCP segment that has data, and its description.
    pub(crate) fn first_payload(&self) -> Option<(&Packet, String)> {
        let Message::Said(Said(Content::Segments(packets, labels))) = self else { return None };
        let (index, packet) = packets.iter().enumerate().find(|it| !it.1.payload().is_empty())?;
        Some((packet, labels.describe_decoded(index, packet)))
    }

    pub(crate) fn packets(&self) -> &[Packet] {
        match self {
            Message::Said(Said(Content::Segments(packets, _)))
            | Message::Packet(Bytes(packets)) => packets,
            Message::Said(_) | Message::Ask(_) | Message::Answer(_) => &[],
        }
    }

    pub(super) fn size(&self) -> u64 {
        let headers = match self {
            Message::Said(Said(Content::Segments(..))) => TCP_HEADERS,
            Message::Packet(_) => UDP_HEADERS,
            Message::Said(_) | Message::Ask(_) | Message::Answer(_) => return CLIENT_MESSAGE_SIZE,
        };
        self.packets().iter().map(|packet| headers + packet.payload().len() as u64).sum()
    }

    /// Returns the name of the declared operation that this message requests or acknowledges.
    pub(super) fn operation_name(&self) -> Option<&str> {
        match self {
            Message::Said(Said(Content::Ask(request))) => Some(&request.operation().call()?.name),
            Message::Said(Said(Content::Answer(reply))) => reply.answer()?.name(),
            _ => None,
        }
    }

    pub(crate) fn class(&self) -> EventClass {
        match self {
            Message::Said(Said(Content::Segments(packets, labels))) => classify(packets, labels),
            Message::Packet(Bytes(packets)) => classify(packets, &Labels::default()),
            Message::Said(_) | Message::Ask(_) | Message::Answer(_) => EventClass::default(),
        }
    }

    pub(super) fn kind(&self) -> &'static str {
        let packets = match self {
            Message::Said(Said(Content::Segments(packets, _))) => packets,
            Message::Packet(_) => return "packet",
            Message::Ask(_) | Message::Said(Said(Content::Ask(_))) => return "request",
            Message::Answer(_) | Message::Said(Said(Content::Answer(_))) => return "answer",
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
            Message::Said(Said(Content::Ask(request))) => request.fmt(f),
            Message::Said(Said(Content::Answer(reply))) => reply.fmt(f),
            Message::Said(Said(Content::Segments(packets, labels))) => describe(packets, labels, f),
            Message::Packet(bytes) => bytes.fmt(f),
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

fn classify(packets: &[Packet], labels: &Labels) -> EventClass {
    let class_of = |(index, packet)| match (packet, segment_kind(packet)) {
        (&Packet::PortUnreachable { .. }, _) => EventClass::default(),
        (_, Some(SegmentKind::Ack)) => Topic::Ack.into(),
        (_, Some(SegmentKind::Syn)) => Topic::Connect.into(),
        (_, Some(SegmentKind::SynAck | SegmentKind::Fin)) => Topic::Handshake.into(),
        (_, Some(SegmentKind::Reset)) => Topic::Reset.into(),
        _ => labels.class(index, packet),
    };
    packets.iter().enumerate().map(class_of).fold(Topic::Ack.into(), EventClass::followed_by)
}

/// Formats packets. ACKs are shown only if there is nothing else.
fn describe(packets: &[Packet], labels: &Labels, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let mut separator = "";
    for (index, packet) in packets.iter().enumerate() {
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
            _ => f.write_str(&labels.describe(index, packet))?,
        }
    }
    if separator.is_empty() { f.write_str("acknowledges") } else { Ok(()) }
}
