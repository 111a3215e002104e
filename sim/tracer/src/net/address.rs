//! Routing, binding and the choice of ports.

use super::socket::{Socket, State};
use super::tcp_timer::has_timed_out_in_fin_wait;
use super::{NetError, Protocol, SocketId, Stack, dns};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::ops::RangeInclusive;

/// The range of ephemeral ports (`net.ipv4.ip_local_port_range`).
const EPHEMERAL: RangeInclusive<u16> = 32768..=60999;

/// The IPv4 address that represents `::1` inside the network stack. No IPv4 socket can use this
/// address, because it is the broadcast address of the loopback network.
pub(crate) const IPV6_LOOPBACK: Ipv4Addr = Ipv4Addr::new(127, 255, 255, 255);

/// Returns true for a multicast or broadcast address, which the network stack does not support.
pub(crate) fn is_group_address(address: Ipv4Addr) -> bool {
    address.is_multicast() || address.is_broadcast() || address.octets() == [10, 255, 255, 255]
}

/// A node's network interface. The discriminant is the interface index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Device {
    Loopback = 1,
    Ethernet = 2,
}

impl Device {
    /// Returns the interface whose network contains `address`.
    pub(crate) fn of(address: Ipv4Addr) -> Device {
        if address.is_loopback() { Device::Loopback } else { Device::Ethernet }
    }
}

/// The properties of a socket that decide whether another socket may bind the same port.
#[derive(Clone, Copy, Debug)]
pub(super) struct Binding {
    address: Ipv4Addr,
    device: Option<Device>,
    ipv6: bool,
    v6_only: bool,
    reuse_address: bool,
    reuse_port: bool,
    is_listening: bool,
}

impl Binding {
    pub(super) fn of(socket: &Socket) -> Binding {
        Binding {
            address: *socket.local.ip(),
            device: socket.options.device,
            ipv6: socket.ipv6,
            v6_only: socket.options.v6_only,
            reuse_address: socket.options.reuse_address,
            reuse_port: socket.options.reuse_port,
            is_listening: socket.state == State::Listen,
        }
    }

    fn overlaps(self, other: Binding) -> bool {
        let is_apart = self.device.zip(other.device).is_some_and(|(ours, theirs)| ours != theirs);
        let candidates = [self.address, other.address, IPV6_LOOPBACK];
        !is_apart && candidates.into_iter().any(|it| self.covers(it) && other.covers(it))
    }

    /// Returns true if the socket receives the packets for `address`.
    fn covers(self, address: Ipv4Addr) -> bool {
        let has_family = if address == IPV6_LOOPBACK { self.ipv6 } else { !self.v6_only };
        has_family && (self.address.is_unspecified() || self.address == address)
    }

    fn may_share_port(self, other: Binding) -> bool {
        (self.reuse_port && other.reuse_port)
            || (self.reuse_address && other.reuse_address && !other.is_listening)
    }
}

impl Stack {
    pub(crate) fn is_own(&self, address: Ipv4Addr) -> bool {
        address == self.address || address.is_loopback()
    }

    /// Returns true if the address belongs to this node, a simulated client or the HTTP sink. The
    /// sockets of all three are part of the node's network stack.
    pub(super) fn is_in_stack(&self, address: Ipv4Addr) -> bool {
        self.is_own(address)
            || self.is_sink(address)
            || matches!(address.octets(), [10, 1, _, _]) && !self.fixed_addresses.contains(&address)
    }

    /// Returns the source and destination addresses of a packet that a socket bound to `from` sends
    /// to `to`. Either argument may be `INADDR_ANY`.
    pub(crate) fn route(
        &self,
        from: Ipv4Addr,
        to: Ipv4Addr,
    ) -> Result<(Ipv4Addr, Ipv4Addr), NetError> {
        if to.is_unspecified() {
            let address = if from.is_unspecified() { Ipv4Addr::LOCALHOST } else { from };
            return Ok((address, address));
        }
        let is_routed =
            to.octets()[0] == 10 || self.fixed_addresses.contains(&to) || self.is_sink(to);
        if !(to.is_loopback() || is_routed) || is_group_address(to) {
            return Err(NetError::NetworkUnreachable);
        }
        if from == IPV6_LOOPBACK || to == IPV6_LOOPBACK {
            let is_ipv6 = to == IPV6_LOOPBACK && (from == to || from.is_unspecified());
            return if is_ipv6 { Ok((to, to)) } else { Err(NetError::NetworkUnreachable) };
        }
        if from.is_unspecified() || self.is_in_own_group(to) {
            return Ok((if to.is_loopback() { Ipv4Addr::LOCALHOST } else { self.address }, to));
        }
        // `IP_FREEBIND` lets a socket bind a foreign address, but not send from it.
        if !self.is_own(from) {
            return Err(NetError::NetworkUnreachable);
        }
        if from.is_loopback() && !self.is_own(to) {
            return Err(NetError::Invalid);
        }
        Ok((from, to))
    }

    pub(super) fn bound_to(&self, protocol: Protocol, port: u16) -> impl Iterator<Item = SocketId> {
        let range = (protocol, port, SocketId::MIN)..=(protocol, port, SocketId::MAX);
        self.ports.range(range).map(|&(_, _, id)| id)
    }

    pub(super) fn has_port(&self, id: SocketId) -> bool {
        let socket = &self.sockets[id];
        self.ports.contains(&(socket.protocol, socket.local.port(), id))
    }

    /// Returns the bindings of the node's connections that have this local port. This includes
    /// accepted, orphaned and TIME_WAIT connections, which `ports` does not list.
    fn connections_on(&self, protocol: Protocol, port: u16) -> Vec<Binding> {
        if protocol != Protocol::Tcp {
            return Vec::new();
        }
        let mut bindings: Vec<Binding> = self.time_waits.bindings(port).collect();
        for (_, &id) in self.tuples.iter().filter(|((local, _), _)| local.port() == port) {
            if !has_timed_out_in_fin_wait(&self.sockets[id], self.now) {
                bindings.push(Binding::of(&self.sockets[id]));
            }
        }
        bindings.retain(|binding| self.is_own(binding.address));
        bindings
    }

    pub(super) fn is_in_use(&self, id: SocketId, address: SocketAddrV4) -> bool {
        let socket = &self.sockets[id];
        let ours = Binding { address: *address.ip(), ..Binding::of(socket) };
        let bound = self.bound_to(socket.protocol, address.port()).filter(|&other| other != id);
        bound
            .map(|other| Binding::of(&self.sockets[other]))
            .chain(self.connections_on(socket.protocol, address.port()))
            .any(|other| ours.overlaps(other) && !ours.may_share_port(other))
    }

    /// Like [`Stack::route`], for a socket that `SO_BINDTODEVICE` may restrict to one interface.
    pub(super) fn route_socket(
        &self,
        id: SocketId,
        from: Ipv4Addr,
        to: Ipv4Addr,
    ) -> Result<(Ipv4Addr, Ipv4Addr), NetError> {
        let (from, to) = self.route(from, to)?;
        if self.sockets[id].options.device.is_some_and(|device| device != Device::of(to)) {
            return Err(NetError::NetworkUnreachable);
        }
        Ok((from, to))
    }

    /// Returns the next ephemeral port that no socket has reserved and for which `usable` returns
    /// true.
    pub(super) fn ephemeral_port(
        &mut self,
        protocol: Protocol,
        usable: impl Fn(&Stack, u16) -> bool,
    ) -> Option<u16> {
        for _ in EPHEMERAL {
            self.port_counter += 1;
            let port = EPHEMERAL.start() + (self.port_counter % EPHEMERAL.len() as u64) as u16;
            if self.bound_to(protocol, port).next().is_none() && usable(self, port) {
                return Some(port);
            }
        }
        None
    }

    pub(crate) fn bind(&mut self, id: SocketId, address: SocketAddrV4) -> Result<(), NetError> {
        let is_local = address.ip().is_unspecified() || self.is_own(*address.ip());
        if !is_local && !self.sockets[id].options.free_bind {
            return Err(NetError::AddressNotAvailable);
        }
        if self.has_port(id) || self.sockets[id].state != State::Closed {
            return Err(NetError::Invalid);
        }
        if address.port() != 0 && self.is_in_use(id, address) {
            return Err(NetError::AddressInUse);
        }
        if address.port() == 0 && self.sockets[id].options.defers_port {
            self.sockets[id].local = address;
        } else {
            self.reserve(id, address)?;
        }
        let socket = &mut self.sockets[id];
        socket.requested = address;
        socket.options.v6_only |= *address.ip() == IPV6_LOOPBACK;
        Ok(())
    }

    /// Binds a socket to an ephemeral port, unless it is already bound.
    pub(super) fn autobind(&mut self, id: SocketId) -> Result<(), NetError> {
        if self.has_port(id) { Ok(()) } else { self.reserve(id, self.sockets[id].requested) }
    }

    pub(super) fn reserve(&mut self, id: SocketId, mut at: SocketAddrV4) -> Result<(), NetError> {
        let protocol = self.sockets[id].protocol;
        if at.port() == 0 {
            let is_free = |stack: &Stack, port| stack.connections_on(protocol, port).is_empty();
            at.set_port(self.ephemeral_port(protocol, is_free).ok_or(NetError::AddressInUse)?);
        }
        self.name_server.is_replaced |=
            (protocol, at.port()) == (Protocol::Udp, dns::PORT) && *at.ip() != IPV6_LOOPBACK;
        self.sockets[id].local = at;
        self.ports.insert((protocol, at.port(), id));
        Ok(())
    }

    pub(super) fn release_port(&mut self, id: SocketId) {
        let socket = &self.sockets[id];
        self.ports.remove(&(socket.protocol, socket.local.port(), id));
    }

    pub(super) fn release_implicit_port(&mut self, id: SocketId) {
        if self.sockets[id].requested.port() == 0 {
            self.release_port(id);
        }
    }

    /// Finds the TCP listener or UDP socket that receives a packet. The most specific binding wins,
    /// and a tie goes to the newest socket. Within an `SO_REUSEPORT` group, a seeded hash of the
    /// sender's address breaks the tie instead.
    pub(super) fn find_bound(
        &mut self,
        protocol: Protocol,
        local: SocketAddrV4,
        remote: SocketAddrV4,
    ) -> Option<SocketId> {
        if !self.is_own(*local.ip()) {
            return None;
        }
        let mut matches = Vec::new();
        for id in self.bound_to(protocol, local.port()) {
            let socket = &self.sockets[id];
            let exact = socket.local.ip() == local.ip();
            let receives = match protocol {
                Protocol::Tcp => socket.state == State::Listen,
                Protocol::Udp => socket.peer.is_none_or(|peer| peer == remote),
            };
            let device = socket.options.device;
            let is_over_loopback =
                socket.local.ip().is_loopback() && self.is_in_own_group(*remote.ip());
            if receives
                && (Binding::of(socket).covers(*local.ip()) || is_over_loopback)
                && device.is_none_or(|device| device == Device::of(*local.ip()))
            {
                matches.push(((socket.peer.is_some(), exact, device.is_some(), !socket.ipv6), id));
            }
        }
        let (best, newest) = *matches.iter().max()?;
        matches.retain(|&(score, _)| score == best);
        if matches.len() == 1 || !self.sockets[newest].options.reuse_port {
            return Some(newest);
        }
        Some(matches[self.flow_hash(remote) as usize % matches.len()].1)
    }
}
