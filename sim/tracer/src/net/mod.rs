//! The network stack of one node: TCP and UDP over IPv4 and `::1`, in virtual time and without I/O.
//!
//! Every message between nodes is an event of the simulator, which costs CPU time and appears in
//! reports. So the stack coalesces writes, delays ACKs, and bundles the segments for one host into
//! one message.

mod address;
mod client;
mod dns;
#[doc(hidden)]
pub mod embedded;
mod errno;
pub(crate) mod faults;
mod middlebox;
mod outbox;
mod packet;
mod proc;
mod receiver;
mod sender;
pub(crate) mod sidecars;
mod sink;
mod socket;
mod sockets;
mod stack;
mod tap;
mod tcp;
mod tcp_deferral;
mod tcp_input;
mod tcp_output;
mod tcp_timer;
#[cfg(test)]
mod tests;
mod udp;

pub(crate) use address::{Device, IPV6_LOOPBACK, is_group_address};
pub(crate) use dns::RESERVED_NAME_SERVER;
pub(crate) use errno::NetError;
pub(crate) use packet::IpHeader;
pub use packet::{Datagram, Packet, Segment, SegmentKind, TcpSettings};
pub use sink::HTTP_SINK;
pub(crate) use socket::{BUFFER_MAX, ERR, Options, Protocol, RDHUP};
pub(crate) use sockets::SocketId;
pub(crate) use stack::{Stack, Status};
pub use tap::{TapEnd, TapEvent};
pub(crate) use tcp_deferral::round_accept_delay;
pub(crate) use udp::Envelope;

/// One second, in nanoseconds.
pub(crate) const SECOND: u64 = 1_000_000_000;

/// The maximum segment size of Ethernet with TCP timestamps. Segments may be larger, as with
/// segmentation offload.
pub(crate) const MSS: usize = 1448;
