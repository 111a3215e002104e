//! The simulator's descriptions of network faults, and the events with which a node reports their
//! effects.

use super::sidecars::NetworkGroup;
use serde::{Deserialize, Serialize};
use std::net::{Ipv4Addr, SocketAddrV4};

/// What a fault does to a TCP connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ConnectionAction {
    /// Both ends receive an RST.
    #[default]
    Reset,
    /// The connection's segments are discarded from now on.
    Drop {
        /// Whether the segments sent to this node are discarded.
        inbound: bool,
        /// Whether the segments sent by this node are discarded.
        outbound: bool,
    },
    /// The node's response on an accepted connection is discarded, and both ends receive an RST.
    CutResponse,
}

/// A fault that affects some of a node's TCP connections.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ConnectionFault {
    /// Identifies the fault in [`NetworkEvent::Broken`].
    pub id: u32,
    /// What happens to the connections.
    pub action: ConnectionAction,
    /// The fault affects only connections whose peer has one of these addresses.
    pub peers: Vec<Ipv4Addr>,
    /// The port on which the connection was accepted, or `None` for any.
    pub port: Option<u16>,
    /// The maximum number of connections that the fault affects.
    pub count: u32,
    /// The seed for choosing among the connections.
    pub seed: u64,
}

/// A fault of a node's name server.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DnsFault {
    /// The probability that a query is answered with SERVFAIL, in parts per million.
    pub fail_ppm: u32,
    /// The shortest and the longest delay of an answer, in nanoseconds.
    pub delay: (u64, u64),
}

/// The names that a node can look up, and its active network faults.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NetworkRules {
    /// The name server's records, in the format of `/etc/hosts`.
    pub hosts: String,
    /// The faults of the name server.
    pub dns: Vec<DnsFault>,
    /// The pending `CutResponse` faults. Each acts when the node sends a matching response.
    pub cuts: Vec<ConnectionFault>,
    /// The nodes that share a network namespace.
    #[doc(hidden)]
    pub groups: Vec<NetworkGroup>,
    /// TCP ports of the loopback interface, each with the server that gets its connections.
    #[doc(hidden)]
    pub published: Vec<(u16, SocketAddrV4)>,
    /// Explicitly configured node addresses. They may lie outside 10.0.0.0/8, or inside the client
    /// range 10.1.0.0/16.
    pub fixed_addresses: Vec<Ipv4Addr>,
    /// The addresses for which ARP gets no answer.
    #[doc(hidden)]
    pub unreachable: Vec<Ipv4Addr>,
}

/// An effect of a network fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum NetworkEvent {
    /// A connection was reset, dropped or cut.
    Broken {
        /// The id of the fault, or `None` for the idle timeout.
        fault: Option<u32>,
        /// What happened to the connection.
        action: ConnectionAction,
        /// The address of the other end.
        peer: Ipv4Addr,
        /// The port on which the connection was accepted.
        port: u16,
        /// Whether this node opened the connection.
        outgoing: bool,
    },
    /// The name server received a query during one of its faults.
    Lookup {
        /// The name in the query.
        name: String,
        /// Whether the answer is SERVFAIL.
        fails: bool,
        /// How late the answer is, in nanoseconds.
        delay: u64,
    },
    /// A program asked for the IPv4 address of a name that does not exist.
    #[doc(hidden)]
    UnknownName(String),
    /// Data arrived on a dropped connection, and was discarded.
    #[doc(hidden)]
    Discarded,
}
