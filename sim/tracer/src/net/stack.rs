//! The network stack's socket tables, its interface to the simulator, and the operations common to
//! TCP and UDP.

use super::client::Clients;
use super::dns::NameServer;
use super::faults::{NetworkEvent, NetworkRules};
use super::middlebox::Middlebox;
use super::outbox::Outbox;
use super::sidecars::NetworkGroup;
use super::socket::{Owner, Socket, State};
use super::sockets::Sockets;
use super::tap::Tap;
use super::tcp_output::DelayedAcks;
use super::tcp_timer::TimeWaits;
use super::{NetError, Options, Packet, Protocol, SocketId, TcpSettings};
use crate::ipc::{Connection, Settings};
use crate::random::Random;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem::take;
use std::net::{Ipv4Addr, SocketAddrV4};

/// The local and the remote address of a connection.
pub(super) type Tuple = (SocketAddrV4, SocketAddrV4);

/// A snapshot of a socket, for `getsockname`, `getsockopt` and `ioctl`. Times are in nanoseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Status {
    pub(crate) local: SocketAddrV4,
    /// The peer's address, or `None` if the socket is not connected.
    pub(crate) peer: Option<SocketAddrV4>,
    pub(crate) listening: bool,
    pub(crate) quick_ack: bool,
    /// Linux's number for the socket's state, such as `TCP_ESTABLISHED`.
    pub(crate) state: u8,
    /// The result of `FIONREAD`: the number of unread bytes for TCP, or the length of the next
    /// datagram for UDP.
    pub(crate) readable: usize,
    pub(crate) unacknowledged: usize,
    pub(crate) unsent: usize,
    pub(crate) backoff: u32,
    pub(crate) rto: u64,
    pub(crate) rtt: u64,
    pub(crate) rtt_variance: u64,
    pub(crate) congestion_window: u64,
    pub(crate) accept_queue: usize,
    pub(crate) backlog: usize,
}

#[derive(Clone, Debug)]
pub(crate) struct Stack {
    pub(super) address: Ipv4Addr,
    /// See [`NetworkRules::fixed_addresses`].
    pub(super) fixed_addresses: Vec<Ipv4Addr>,
    /// See [`NetworkRules::unreachable`].
    pub(super) unreachable: Vec<Ipv4Addr>,
    pub(super) groups: Vec<NetworkGroup>,
    /// See [`NetworkRules::published`].
    pub(super) published: Vec<(u16, SocketAddrV4)>,
    pub(super) settings: TcpSettings,
    pub(super) random: Random,
    seed: u64,
    pub(super) now: u64,
    pub(super) sockets: Sockets,
    /// The sockets that reserve a local port. Accepted sockets and closed (orphaned) sockets are
    /// not listed: their entries in `tuples` keep their ports in use.
    pub(super) ports: BTreeSet<(Protocol, u16, SocketId)>,
    pub(super) port_counter: u64,
    pub(super) tuples: BTreeMap<Tuple, SocketId>,
    pub(super) time_waits: TimeWaits,
    pub(super) timers: BTreeSet<(u64, SocketId)>,
    /// The sockets that may have data to transmit at the end of the simulator's current request.
    pub(super) pending_output: BTreeSet<SocketId>,
    pub(super) delayed_acks: DelayedAcks,
    pub(super) outbox: Outbox,
    /// Packets that await delivery within this stack. Every operation that queues a packet here
    /// delivers it before returning.
    loopback: VecDeque<Packet>,
    /// Packets for this stack that arrive at a later time, sorted by that time.
    late: VecDeque<(u64, Packet)>,
    /// See [`Boot::loopback_latency`](crate::ipc::Boot::loopback_latency).
    pub(crate) loopback_latency: u64,
    pub(super) middlebox: Middlebox,
    pub(super) fault_events: Vec<NetworkEvent>,
    pub(super) clients: Clients,
    pub(crate) tap: Tap,
    pub(super) name_server: NameServer,
    events: Vec<(SocketId, u32)>,
    pub(super) listening: Vec<u16>,
    connections: BTreeMap<SocketId, Connection>,
    connections_changed: bool,
    /// Whether any socket has ever had a linger time. If not, `close` skips the `SO_LINGER` check.
    pub(crate) uses_linger: bool,
}

impl Stack {
    pub(crate) fn new(address: Ipv4Addr, settings: TcpSettings, seed: u64) -> Stack {
        let mut random = Random::new(seed);
        Stack {
            address,
            fixed_addresses: Vec::new(),
            unreachable: Vec::new(),
            groups: Vec::new(),
            published: Vec::new(),
            // `retransmit` and `max_in_flight` must be at least 1. A zero timeout would make the
            // timer fire forever, and a zero limit would prevent all sending.
            settings: TcpSettings {
                retransmit: settings.retransmit.max(1),
                max_in_flight: settings.max_in_flight.max(1),
                ..settings
            },
            port_counter: random.below(1 << 32),
            random,
            seed,
            now: 0,
            sockets: Sockets::default(),
            ports: BTreeSet::new(),
            tuples: BTreeMap::new(),
            time_waits: TimeWaits::default(),
            timers: BTreeSet::new(),
            pending_output: BTreeSet::new(),
            delayed_acks: DelayedAcks::default(),
            outbox: Outbox::default(),
            loopback: VecDeque::new(),
            late: VecDeque::new(),
            loopback_latency: 0,
            middlebox: Middlebox::default(),
            fault_events: Vec::new(),
            clients: Clients::default(),
            tap: Tap::default(),
            name_server: NameServer::default(),
            events: Vec::new(),
            listening: Vec::new(),
            connections: BTreeMap::new(),
            connections_changed: false,
            uses_linger: false,
        }
    }

    /// Resets the stack, which discards all sockets. Connections that were dropped stay dropped.
    pub(crate) fn reboot(&mut self, address: Ipv4Addr, settings: &Settings, seed: u64) {
        let middlebox = take(&mut self.middlebox);
        *self = Stack { middlebox, ..Stack::new(address, settings.tcp, seed) };
        self.name_server.hosts.clone_from(&settings.hosts);
        self.name_server.shuffles_addresses = settings.shuffles_addresses;
    }

    /// Frees the ports of the connections in TIME_WAIT.
    pub(crate) fn forget_closed_connections(&mut self) {
        self.time_waits = TimeWaits::default();
    }

    pub(crate) fn set_rules(&mut self, rules: NetworkRules) {
        (self.name_server.hosts, self.name_server.faults) = (rules.hosts, rules.dns);
        self.middlebox.cuts = rules.cuts;
        self.fixed_addresses = rules.fixed_addresses;
        self.unreachable = rules.unreachable;
        self.groups = rules.groups;
        self.published = rules.published;
    }

    pub(crate) fn take_fault_events(&mut self) -> Vec<NetworkEvent> {
        take(&mut self.fault_events)
    }

    pub(crate) fn address(&self) -> Ipv4Addr {
        self.address
    }

    /// Hashes a peer's address with the seed, so that all packets of a flow get the same value.
    pub(super) fn flow_hash(&self, peer: SocketAddrV4) -> u32 {
        let flow = u64::from(peer.ip().to_bits()) << 16 | u64::from(peer.port());
        Random::new(self.seed ^ flow).next() as u32
    }

    /// Advances the monotonic clock, and fires the timers that are due.
    pub(crate) fn set_time(&mut self, now: u64) {
        self.now = self.now.max(now);
        self.time_waits.expire(self.now);
        let due = self.late.partition_point(|(time, _)| *time <= self.now);
        self.loopback.extend(self.late.drain(..due).map(|(_, packet)| packet));
        self.deliver_loopback();
        while let Some(&(deadline, id)) = self.timers.first()
            && deadline <= self.now
        {
            self.fire_timer(id);
            self.deliver_loopback();
        }
    }

    /// Returns the time of the stack's next timer. Call [`Stack::take_packets`] first, because it
    /// starts timers.
    pub(crate) fn next_deadline(&self) -> Option<u64> {
        let timer = self.timers.first().map(|&(deadline, _)| deadline);
        let packet = self.late.front().map(|(time, _)| *time);
        [timer, packet, self.delayed_acks.next_deadline()].into_iter().flatten().min()
    }

    pub(crate) fn receive(&mut self, packet: Packet) {
        if *packet.destination().ip() == self.address && self.admits(&packet) {
            self.loopback.push_back(packet);
            self.deliver_loopback();
        }
    }

    /// Delivers a packet within this stack after `delay`, but not before the next request.
    pub(super) fn deliver_later(&mut self, packet: Packet, delay: u64) {
        let arrival = self.now.saturating_add(delay);
        let index = self.late.partition_point(|(time, _)| *time <= arrival);
        self.late.insert(index, (arrival, packet));
    }

    pub(super) fn emit(&mut self, packet: Packet) {
        if !self.admits(&packet) {
            return;
        }
        let (from, to) = (*packet.source().ip(), *packet.destination().ip());
        if self.loopback_latency > 0 && self.is_own(from) && self.is_own(to) {
            self.deliver_later(packet, self.loopback_latency);
        } else if self.is_in_stack(to) {
            self.loopback.push_back(packet);
        } else {
            self.outbox.push(packet);
        }
    }

    pub(super) fn deliver_loopback(&mut self) {
        while let Some(packet) = self.loopback.pop_front() {
            match packet {
                Packet::Tcp(segment) => self.receive_segment(segment),
                Packet::Udp(datagram) => self.receive_datagram(datagram),
                Packet::PortUnreachable { source, destination } => {
                    self.receive_port_unreachable(destination, source);
                }
            }
        }
    }

    /// Transmits pending data and ACKs, and returns the messages for other nodes. Call this method
    /// once, at the end of each request from the simulator.
    pub(crate) fn take_packets(&mut self) -> Vec<Vec<Packet>> {
        for id in take(&mut self.pending_output) {
            self.transmit(id);
        }
        self.send_delayed_acks();
        debug_assert!(self.loopback.is_empty(), "a call has left loopback packets undelivered");
        self.outbox.take()
    }

    pub(super) fn notify(&mut self, id: SocketId, bits: u32) {
        if self.sockets[id].owner != Owner::Program {
            return;
        }
        match self.events.last_mut() {
            Some((last, merged)) if *last == id => *merged |= bits,
            _ => self.events.push((id, bits)),
        }
    }

    /// Returns the sockets' readiness events since the previous call, as epoll bits. An event may
    /// be spurious, so check [`Stack::readiness`] afterwards.
    pub(crate) fn take_events(&mut self) -> Vec<(SocketId, u32)> {
        take(&mut self.events)
    }

    pub(crate) fn readiness(&self, id: SocketId) -> u32 {
        self.sockets[id].readiness()
    }

    /// Returns the TCP ports that have begun to accept IPv4 connections since the previous call.
    pub(crate) fn take_listening(&mut self) -> Vec<u16> {
        take(&mut self.listening)
    }

    /// Returns the established connections with other nodes and clients, if they have changed.
    pub(crate) fn take_connections(&mut self) -> Option<Vec<Connection>> {
        if !take(&mut self.connections_changed) {
            return None;
        }
        let mut connections: Vec<Connection> = self.connections.values().copied().collect();
        connections.sort_unstable();
        Some(connections)
    }

    /// Updates the list of established connections. Call this method after every change to a
    /// connection's state.
    pub(super) fn track_connection(&mut self, id: SocketId) {
        let socket = &self.sockets[id];
        let is_unread = socket.receiver.is_unread();
        let connection = Connection { peer: socket.remote(), outgoing: socket.outgoing, is_unread };
        let external = !self.is_own(*connection.peer.ip()) && !self.is_sink(*connection.peer.ip());
        self.connections_changed |= if socket.is_established() && external {
            self.connections.insert(id, connection) != Some(connection)
        } else {
            self.connections.remove(&id).is_some()
        };
    }

    pub(crate) fn has_program_sockets(&self) -> bool {
        self.sockets.iter().any(|(_, socket)| socket.owner == Owner::Program)
    }

    pub(crate) fn open(&mut self, protocol: Protocol, ipv6: bool) -> SocketId {
        self.sockets.insert(Socket::new(protocol, ipv6, Owner::Program))
    }

    /// Handles the `close` of a socket's last descriptor. A TCP connection remains until it has
    /// sent its data.
    pub(crate) fn close(&mut self, id: SocketId) {
        self.events.retain(|&(other, _)| other != id);
        self.orphan(id);
        self.deliver_loopback();
    }

    /// Returns true if a socket has been closed, but its data or FIN is still unacknowledged.
    pub(crate) fn is_flushing(&self, id: SocketId) -> bool {
        let socket = self.sockets.get(id);
        socket.is_some_and(|it| matches!(it.owner, Owner::Orphan { .. }) && it.sender.is_busy())
    }

    /// Connects a socket. For TCP, the first call starts the handshake and returns `InProgress`.
    /// Later calls return `Already` until the handshake ends, and then its result.
    pub(crate) fn connect(&mut self, id: SocketId, peer: SocketAddrV4) -> Result<(), NetError> {
        let peer = self.forward(self.sockets[id].protocol, peer);
        match self.sockets[id].protocol {
            Protocol::Tcp => self.connect_stream(id, peer),
            Protocol::Udp => self.connect_datagram(id, peer),
        }
    }

    /// Dissolves a socket's association with its peer, as `connect` with `AF_UNSPEC` does.
    pub(crate) fn disconnect(&mut self, id: SocketId) {
        if self.sockets[id].protocol == Protocol::Tcp {
            self.disconnect_stream(id);
        } else {
            self.release_implicit_port(id);
            let socket = &mut self.sockets[id];
            (socket.local, socket.peer) = (socket.requested, None);
        }
    }

    pub(crate) fn options(&self, id: SocketId) -> &Options {
        &self.sockets[id].options
    }

    pub(crate) fn set_options(&mut self, id: SocketId, options: Options) {
        let before = self.readiness(id);
        self.uses_linger |= options.linger.is_some();
        self.sockets[id].options = options;
        let gained = self.readiness(id) & !before;
        if gained != 0 {
            self.notify(id, gained);
        }
        self.schedule(id);
    }

    /// Returns and clears the pending error, as `SO_ERROR` does.
    pub(crate) fn take_error(&mut self, id: SocketId) -> Option<NetError> {
        self.sockets[id].error.take()
    }

    pub(crate) fn status(&self, id: SocketId) -> Status {
        let socket = &self.sockets[id];
        let connected = socket.protocol == Protocol::Udp || socket.state == State::Open;
        let datagram = socket.datagrams.front().map(|datagram| datagram.payload.len());
        let (rtt, rtt_variance) = socket.sender.rtt();
        Status {
            local: socket.local,
            peer: if connected { socket.peer.map(|peer| self.show_peer(peer)) } else { None },
            listening: socket.state == State::Listen,
            quick_ack: !socket.deferral.is_interactive,
            state: socket.linux_state(),
            readable: datagram.unwrap_or(socket.receiver.available()),
            unacknowledged: socket.sender.queued() + socket.deferral.held(),
            unsent: socket.unsent(),
            backoff: socket.sender.backoff,
            rto: socket.sender.rto(self.settings.retransmit),
            rtt,
            rtt_variance,
            congestion_window: socket.sender.congestion_window(),
            accept_queue: socket.accept_queue.len(),
            backlog: socket.backlog,
        }
    }
}
