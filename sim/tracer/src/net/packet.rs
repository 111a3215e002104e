//! The packets that nodes exchange, and the parameters of TCP.

use serde::{Deserialize, Serialize};
use std::net::SocketAddrV4;

/// An IPv4 packet. The network may lose, delay, reorder or duplicate it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Packet {
    /// A TCP segment.
    Tcp(Segment),
    /// A UDP datagram.
    Udp(Datagram),
    /// The ICMP reply to a datagram for a closed port.
    PortUnreachable {
        /// The address of the closed port to which the datagram was sent.
        source: SocketAddrV4,
        /// The address from which the undeliverable datagram was sent.
        destination: SocketAddrV4,
    },
}

impl Packet {
    /// Returns the address of the sender.
    #[must_use]
    pub fn source(&self) -> SocketAddrV4 {
        match self {
            Packet::Tcp(Segment { source, .. })
            | Packet::Udp(Datagram { source, .. })
            | Packet::PortUnreachable { source, .. } => *source,
        }
    }

    /// Returns the address of the receiver.
    #[must_use]
    pub fn destination(&self) -> SocketAddrV4 {
        match self {
            Packet::Tcp(Segment { destination, .. })
            | Packet::Udp(Datagram { destination, .. })
            | Packet::PortUnreachable { destination, .. } => *destination,
        }
    }

    /// Returns the packet's application data.
    #[must_use]
    pub fn payload(&self) -> &[u8] {
        match self {
            Packet::Tcp(Segment { payload, .. }) | Packet::Udp(Datagram { payload, .. }) => payload,
            Packet::PortUnreachable { .. } => &[],
        }
    }
}

/// A TCP segment. Sequence numbers count the bytes of the stream from 0, and a FIN counts as one.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Segment {
    pub(super) source: SocketAddrV4,
    pub(super) destination: SocketAddrV4,
    pub(super) connection: ConnectionId,
    pub(super) kind: SegmentKind,
    pub(super) sequence: u64,
    pub(super) ack: u64,
    /// How long the sender of this segment delayed its ACK, in nanoseconds. The peer subtracts this
    /// time from its RTT sample.
    pub(super) ack_delay: u64,
    /// The first sequence number beyond the receive window.
    pub(super) window_end: u64,
    /// Whether this is a keepalive or window probe, which asks for an immediate ACK.
    pub(super) probe: bool,
    /// Whether the sender uses Nagle's algorithm. If so, it may hold data until it gets an ACK.
    pub(super) nagle: bool,
    #[serde(with = "serde_bytes")]
    pub(super) payload: Vec<u8>,
}

impl Segment {
    /// Returns the kind of the segment, such as SYN or FIN.
    #[must_use]
    pub fn kind(&self) -> SegmentKind {
        self.kind
    }

    /// Returns the offset of the payload in the stream.
    #[must_use]
    pub fn sequence(&self) -> u64 {
        self.sequence
    }

    /// Returns the RST that ends this segment's connection at its destination.
    #[doc(hidden)]
    #[must_use]
    pub fn to_reset(&self) -> Packet {
        Packet::Tcp(self.reply(SegmentKind::Reset).reply(SegmentKind::Reset))
    }

    /// Returns what a proxy sends instead of delivering this segment: `response` and a FIN, or an
    /// RST if there is no response.
    #[doc(hidden)]
    #[must_use]
    pub fn respond_as_proxy(&self, response: Option<&[u8]>) -> Vec<Packet> {
        let Some(payload) = response else {
            return vec![Packet::Tcp(self.reply(SegmentKind::Reset))];
        };
        let ack = self.sequence + self.payload.len() as u64;
        let data = Segment { ack, payload: payload.to_vec(), ..self.reply(SegmentKind::Data) };
        let sequence = data.sequence + payload.len() as u64;
        let fin = Segment { ack, sequence, ..self.reply(SegmentKind::Fin) };
        vec![Packet::Tcp(data), Packet::Tcp(fin)]
    }

    /// Creates a reply without payload to this segment, such as an RST. No socket is needed to send
    /// the reply.
    pub(super) fn reply(&self, kind: SegmentKind) -> Segment {
        Segment {
            source: self.destination,
            destination: self.source,
            connection: self.connection,
            kind,
            sequence: self.ack,
            ack: 0,
            ack_delay: 0,
            window_end: 0,
            probe: false,
            nagle: false,
            payload: Vec::new(),
        }
    }
}

/// Distinguishes successive connections between the same two ports, as initial sequence numbers do
/// in real TCP. Each end chooses one half of the id at random, so that duplicates of old segments
/// cannot affect a new connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct ConnectionId {
    pub(super) client: u32,
    /// The server's half of the connection id, which is 0 in a SYN.
    pub(super) server: u32,
}

/// The kind of a TCP segment, which corresponds to the flags in a real TCP header.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum SegmentKind {
    /// A SYN, which requests a connection.
    Syn,
    /// A SYN-ACK, which accepts a connection.
    SynAck,
    /// A segment that carries data.
    Data,
    /// A FIN, which ends the stream in one direction.
    Fin,
    /// An RST, which refuses or aborts a connection.
    Reset,
    /// A segment without data: a pure ACK, a window update or a probe.
    Ack,
}

/// A UDP datagram.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Datagram {
    pub(crate) source: SocketAddrV4,
    pub(crate) destination: SocketAddrV4,
    pub(crate) header: IpHeader,
    #[serde(with = "serde_bytes")]
    pub(crate) payload: Vec<u8>,
}

/// The fields of a datagram's IP header that its sender chooses and its receiver can read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct IpHeader {
    /// The TTL, or IPv6's hop limit.
    pub(crate) ttl: u8,
    /// The type of service, or IPv6's traffic class.
    pub(crate) tos: u8,
}

impl Default for IpHeader {
    fn default() -> IpHeader {
        IpHeader { ttl: 64, tos: 0 }
    }
}

/// The parameters of TCP. The default times are those of Linux.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TcpSettings {
    /// The minimum retransmission timeout, in nanoseconds.
    pub retransmit: u64,
    /// How long data may stay unacknowledged before the connection fails, in nanoseconds.
    pub timeout: u64,
    /// The maximum number of unacknowledged segments on one connection.
    pub max_in_flight: u32,
    /// The idle time in nanoseconds after which a connection is silently dropped.
    pub idle_timeout: Option<u64>,
}

impl Default for TcpSettings {
    fn default() -> TcpSettings {
        TcpSettings {
            retransmit: 200_000_000,
            timeout: 924_600_000_000,
            max_in_flight: 1000,
            idle_timeout: None,
        }
    }
}
