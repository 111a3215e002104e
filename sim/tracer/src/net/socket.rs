//! The state of one socket, and its readiness.

use super::packet::{ConnectionId, Datagram, Segment, SegmentKind};
use super::receiver::Receiver;
use super::sender::Sender;
use super::tcp_deferral::Deferral;
use super::{Device, NetError, SECOND, SocketId};
use crate::ipc::ClientId;
use std::collections::{BTreeMap, VecDeque};
use std::net::{Ipv4Addr, SocketAddrV4};

pub(super) const IN: u32 = 0x1;
pub(super) const OUT: u32 = 0x4;
pub(crate) const ERR: u32 = 0x8;
pub(super) const HUP: u32 = 0x10;
pub(crate) const RDHUP: u32 = 0x2000;
pub(super) const STATE_CHANGE: u32 = IN | OUT | ERR | HUP | RDHUP;

pub(super) const UNBOUND: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0);

/// The maximum socket buffer size (`net.core.rmem_max` and `wmem_max`), which is also the default
/// for UDP.
pub(crate) const BUFFER_MAX: usize = 212_992;
/// The largest requested buffer size that still fits into an `int` after it is doubled.
const FORCED_BUFFER_MAX: usize = i32::MAX as usize / 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Protocol {
    Tcp,
    Udp,
}

/// The options of a socket. An accepted socket inherits those of its listener. Times are in
/// nanoseconds.
#[derive(Clone, Debug)]
pub(crate) struct Options {
    pub(crate) reuse_address: bool,
    pub(crate) reuse_port: bool,
    pub(crate) v6_only: bool,
    /// The interface of `SO_BINDTODEVICE`.
    pub(crate) device: Option<Device>,
    pub(crate) keepalive: bool,
    pub(crate) keepalive_idle: u64,
    pub(crate) keepalive_interval: u64,
    pub(crate) keepalive_count: u32,
    pub(crate) syn_retries: u32,
    pub(crate) user_timeout: Option<u64>,
    /// Whether `SO_LINGER` is enabled with a time of zero, so that `close` sends an RST.
    pub(crate) reset_on_close: bool,
    /// How long `close` waits for the peer's ACK (`SO_LINGER` with a time above zero).
    pub(crate) linger: Option<u64>,
    pub(crate) no_delay: bool,
    pub(crate) cork: bool,
    /// `TCP_NOTSENT_LOWAT`: the limit on unsent bytes for a writable socket. 0 means no limit.
    pub(crate) unsent_low_water: usize,
    /// `IP_BIND_ADDRESS_NO_PORT`: whether `bind` leaves the choice of an ephemeral port for later.
    pub(crate) defers_port: bool,
    /// `TCP_DEFER_ACCEPT`: how long a connection without data stays out of the accept queue.
    pub(crate) accept_delay: u64,
    pub(crate) free_bind: bool,
    /// `IP_RECVERR`: whether a UDP socket gets ICMP errors even if it is not connected.
    pub(crate) receive_errors: bool,
    /// `IPV6_RECVERR`: like `receive_errors`, for datagrams to `::1`.
    pub(crate) receive_v6_errors: bool,
    pub(crate) send_buffer: usize,
    pub(crate) receive_buffer: usize,
    pub(crate) receive_low_water: usize,
    /// The values of the socket options that the network stack itself ignores, by level and option
    /// name.
    pub(crate) stored: BTreeMap<(i32, i32), Vec<u8>>,
}

impl Options {
    pub(crate) fn new(protocol: Protocol) -> Options {
        let buffer = if protocol == Protocol::Tcp { 1 << 20 } else { BUFFER_MAX };
        Options {
            reuse_address: false,
            reuse_port: false,
            v6_only: false,
            device: None,
            keepalive: false,
            keepalive_idle: 7200 * SECOND,
            keepalive_interval: 75 * SECOND,
            keepalive_count: 9,
            syn_retries: 6,
            user_timeout: None,
            reset_on_close: false,
            linger: None,
            no_delay: false,
            cork: false,
            unsent_low_water: 0,
            defers_port: false,
            accept_delay: 0,
            free_bind: false,
            receive_errors: false,
            receive_v6_errors: false,
            send_buffer: buffer,
            receive_buffer: buffer,
            receive_low_water: 1,
            stored: BTreeMap::new(),
        }
    }

    /// Sets `SO_SNDBUF`. As in Linux, the requested size is capped and then doubled.
    pub(crate) fn request_send_buffer(&mut self, size: usize) {
        self.force_send_buffer(size.min(BUFFER_MAX));
    }

    /// Sets `SO_SNDBUFFORCE`, which `wmem_max` does not limit.
    pub(crate) fn force_send_buffer(&mut self, size: usize) {
        self.send_buffer = (size.min(FORCED_BUFFER_MAX) * 2).max(4608);
    }

    /// Sets `SO_RCVBUF`. As in Linux, the requested size is capped and then doubled.
    pub(crate) fn request_receive_buffer(&mut self, size: usize) {
        self.force_receive_buffer(size.min(BUFFER_MAX));
    }

    /// Sets `SO_RCVBUFFORCE`, which `rmem_max` does not limit.
    pub(crate) fn force_receive_buffer(&mut self, size: usize) {
        self.receive_buffer = (size.min(FORCED_BUFFER_MAX) * 2).max(2304);
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Owner {
    Program,
    /// The socket is a connection of this listener, and has not been accepted yet.
    Listener(SocketId),
    /// The program has closed the socket, but its connection has not finished closing.
    Orphan {
        since: u64,
    },
    Client(ClientId),
    /// The socket is the server's end of a connection to the HTTP sink.
    Sink,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// The TCP state CLOSED. A UDP socket is always in this state.
    Closed,
    Listen,
    SynSent,
    SynReceived,
    /// The TCP state ESTABLISHED or one of the closing states. The socket's [`Sender`] and
    /// [`Receiver`] determine which.
    Open,
}

/// The connection state that `connect` last reported to the program. It can lag behind the TCP
/// state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ConnectPhase {
    Unconnected,
    Connecting,
    Connected,
}

#[derive(Clone, Debug)]
pub(super) struct Socket {
    pub(super) protocol: Protocol,
    pub(super) ipv6: bool,
    pub(super) options: Options,
    pub(super) owner: Owner,
    pub(super) local: SocketAddrV4,
    /// The address that was passed to `bind`. A disconnect resets the socket's local address and
    /// port, except for the parts that `bind` specified.
    pub(super) requested: SocketAddrV4,
    pub(super) peer: Option<SocketAddrV4>,
    pub(super) error: Option<NetError>,
    pub(super) read_shut: bool,
    pub(super) write_shut: bool,
    /// The socket's key in the network stack's timer queue: the time of its next timer, if any.
    pub(super) deadline: Option<u64>,

    pub(super) state: State,
    pub(super) phase: ConnectPhase,
    pub(super) connection: ConnectionId,
    pub(super) outgoing: bool,
    /// Whether the peer is in the same network stack. If so, segments bypass the simulated network,
    /// which would delay or lose them.
    pub(super) loopback: bool,
    /// Whether a fault discards segments, so that even a loopback connection needs its timers.
    pub(super) loses_segments: bool,
    /// Whether data has arrived since the socket last sent data.
    pub(super) owes_response: bool,
    /// The time of the connection's latest segment. It is tracked only if there is an idle timeout.
    pub(super) last_segment: Option<u64>,
    pub(super) sender: Sender,
    pub(super) receiver: Receiver,
    pub(super) deferral: Deferral,
    /// Whether this socket sent its FIN before it received the peer's, and so passes through
    /// TIME_WAIT.
    pub(super) closed_first: bool,
    /// Whether the send buffer has been too full for writing. If so, `EPOLLOUT` must be signalled
    /// when the buffer drains.
    pub(super) was_unwritable: bool,
    pub(super) last_heard: u64,
    pub(super) keepalive_probes: u32,
    pub(super) last_keepalive: u64,

    pub(super) backlog: usize,
    pub(super) accept_queue: VecDeque<SocketId>,

    pub(super) datagrams: VecDeque<Datagram>,
    /// The number of bytes of the receive buffer that the queued datagrams occupy.
    pub(super) datagram_bytes: usize,
    /// With `IP_RECVERR`: the first bytes of the latest datagram sent to each destination. An ICMP
    /// error quotes these bytes.
    pub(super) quotes: BTreeMap<SocketAddrV4, Datagram>,
    /// The undeliverable datagrams that `MSG_ERRQUEUE` returns.
    pub(super) error_queue: VecDeque<Datagram>,
}

impl Socket {
    pub(super) fn new(protocol: Protocol, ipv6: bool, owner: Owner) -> Socket {
        Socket {
            protocol,
            ipv6,
            options: Options::new(protocol),
            owner,
            local: UNBOUND,
            requested: UNBOUND,
            peer: None,
            error: None,
            read_shut: false,
            write_shut: false,
            deadline: None,
            state: State::Closed,
            phase: ConnectPhase::Unconnected,
            connection: ConnectionId::default(),
            outgoing: false,
            loopback: false,
            loses_segments: false,
            owes_response: false,
            last_segment: None,
            sender: Sender::default(),
            receiver: Receiver::default(),
            deferral: Deferral::default(),
            closed_first: false,
            was_unwritable: false,
            last_heard: 0,
            keepalive_probes: 0,
            last_keepalive: 0,
            backlog: 0,
            accept_queue: VecDeque::new(),
            datagrams: VecDeque::new(),
            datagram_bytes: 0,
            quotes: BTreeMap::new(),
            error_queue: VecDeque::new(),
        }
    }

    pub(super) fn remote(&self) -> SocketAddrV4 {
        self.peer.unwrap_or(UNBOUND)
    }

    /// Returns true for a loopback connection, unless a fault discards its segments.
    pub(super) fn is_reliable(&self) -> bool {
        self.loopback && !self.loses_segments
    }

    pub(super) fn is_connecting(&self) -> bool {
        matches!(self.state, State::SynSent | State::SynReceived)
    }

    pub(super) fn is_established(&self) -> bool {
        self.state == State::Open && !self.sender.closed && !self.receiver.finished
    }

    pub(super) fn room(&self) -> usize {
        let queued = self.sender.queued() + self.deferral.held();
        let free = self.options.send_buffer.saturating_sub(queued);
        match self.options.unsent_low_water {
            0 => free,
            limit if self.unsent() >= limit => 0,
            // Linux checks `TCP_NOTSENT_LOWAT` only before it starts a buffer of up to 64 KiB.
            limit => free.min(limit.max(1 << 16)),
        }
    }

    /// Returns the number of buffered bytes that are held back or do not fit into the send window.
    /// Linux would already have sent all other bytes.
    pub(super) fn unsent(&self) -> usize {
        self.sender.unsent() - self.sender.sendable(self.loopback) + self.deferral.held()
    }

    /// Returns true if at least a third of the send buffer is free, which is when Linux reports a
    /// TCP socket as writable.
    pub(super) fn is_writable(&self) -> bool {
        let (queued, limit) = (self.sender.queued(), self.options.unsent_low_water);
        self.options.send_buffer.saturating_sub(queued) >= queued / 2
            && (limit == 0 || self.unsent() * 2 < limit)
    }

    /// Returns the socket's current epoll events, following `tcp_poll` and `udp_poll` in Linux.
    pub(super) fn readiness(&self) -> u32 {
        let bits = |condition: bool, bits: u32| if condition { bits } else { 0 };
        if self.state == State::Listen {
            return bits(!self.accept_queue.is_empty(), IN);
        }
        let common = bits(self.error.is_some() || !self.error_queue.is_empty(), ERR)
            | bits(self.read_shut, IN | RDHUP)
            | bits(self.read_shut && self.write_shut, HUP);
        if self.protocol == Protocol::Udp {
            return common | OUT | bits(!self.datagrams.is_empty(), IN);
        }
        if self.is_connecting() {
            return common;
        }
        common
            | bits(self.state == State::Closed, HUP)
            | bits(self.receiver.available() >= self.low_water(), IN)
            | bits(self.write_shut || self.is_writable(), OUT)
    }

    /// Returns `SO_RCVLOWAT`, capped at half of the receive buffer so that the receive window
    /// always admits that many bytes.
    pub(super) fn low_water(&self) -> usize {
        self.options.receive_low_water.clamp(1, self.options.receive_buffer / 2)
    }

    /// Returns the number that `/proc/net/tcp` and `TCP_INFO` use for the socket's state.
    pub(super) fn linux_state(&self) -> u8 {
        match self.state {
            State::Closed if self.protocol == Protocol::Udp && self.peer.is_some() => 1,
            State::Closed => 7,
            State::Listen => 10,
            State::SynSent => 2,
            State::SynReceived => 3,
            State::Open => match (self.sender.closed, self.receiver.finished) {
                (false, false) => 1,                             // ESTABLISHED
                (true, false) if self.sender.is_finished() => 5, // FIN_WAIT2
                (true, false) => 4,                              // FIN_WAIT1
                (false, true) => 8,                              // CLOSE_WAIT
                (true, true) if self.closed_first => 11,         // CLOSING
                (true, true) => 9,                               // LAST_ACK
            },
        }
    }

    /// Creates an empty segment that acknowledges everything received and advertises the window.
    pub(super) fn segment(&mut self, kind: SegmentKind, now: u64) -> Segment {
        let (ack, window_end) = self.receiver.advertise(self.options.receive_buffer);
        self.deferral.ack_deadline = None;
        Segment {
            source: self.local,
            destination: self.remote(),
            connection: self.connection,
            kind,
            sequence: self.sender.next(),
            ack,
            ack_delay: now - self.receiver.last_arrival,
            window_end,
            probe: false,
            nagle: !self.options.no_delay,
            payload: Vec::new(),
        }
    }
}
