//! Routing, binding and the choice of ports.

use super::socket::{Socket, State};
use super::{NetError, Protocol, SocketId, Stack};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::ops::RangeInclusive;

/// The range of ephemeral ports (`net.ipv4.ip_local_port_range`).
const EPHEMERAL: RangeInclusive<u16> = 32768..=60999;

/// Returns true for a multicast or broadcast address, which the network stack does not support.
pub(crate) fn is_group_address(address: Ipv4Addr) -> bool {
    address.is_multicast() || address.is_broadcast() || address.octets() == [10, 255, 255, 255]
}

fn addresses_overlap(socket: &Socket, address: Ipv4Addr, other: &Socket) -> bool {
    let other_address = *other.local.ip();
    if socket.options.v6_only || other.options.v6_only {
        let wildcards = address.is_unspecified() && other_address.is_unspecified();
        return socket.ipv6 && other.ipv6 && wildcards;
    }
    address.is_unspecified() || other_address.is_unspecified() || address == other_address
}

fn may_share_port(socket: &Socket, other: &Socket) -> bool {
    let (ours, theirs) = (&socket.options, &other.options);
    (ours.reuse_port && theirs.reuse_port)
        || (ours.reuse_address && theirs.reuse_address && other.state != State::Listen)
}

impl Stack {
    pub(crate) fn is_own(&self, address: Ipv4Addr) -> bool {
        address == self.address || address.is_loopback()
    }

    /// Returns true if the address belongs to this node or to a simulated client. The sockets of
    /// simulated clients are part of the node's network stack.
    pub(super) fn is_in_stack(&self, address: Ipv4Addr) -> bool {
        self.is_own(address) || matches!(address.octets(), [10, 1, _, _])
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
        if !(to.is_loopback() || to.octets()[0] == 10) || is_group_address(to) {
            return Err(NetError::NetworkUnreachable);
        }
        if from.is_unspecified() {
            return Ok((if to.is_loopback() { Ipv4Addr::LOCALHOST } else { self.address }, to));
        }
        if from.is_loopback() && !self.is_own(to) {
            return Err(NetError::Invalid);
        }
        Ok((from, to))
    }

    fn bound_to(&self, protocol: Protocol, port: u16) -> impl Iterator<Item = SocketId> {
        let range = (protocol, port, SocketId(0))..=(protocol, port, SocketId(u64::MAX));
        self.ports.range(range).map(|&(_, _, id)| id)
    }

    pub(super) fn has_port(&self, id: SocketId) -> bool {
        let socket = &self.sockets[id];
        self.ports.contains(&(socket.protocol, socket.local.port(), id))
    }

    pub(super) fn is_in_use(&self, id: SocketId, address: SocketAddrV4) -> bool {
        let socket = &self.sockets[id];
        self.bound_to(socket.protocol, address.port()).filter(|&other| other != id).any(|other| {
            let other = &self.sockets[other];
            addresses_overlap(socket, *address.ip(), other) && !may_share_port(socket, other)
        })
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
        if !address.ip().is_unspecified() && !self.is_own(*address.ip()) {
            return Err(NetError::AddressNotAvailable);
        }
        if self.has_port(id) || self.sockets[id].state != State::Closed {
            return Err(NetError::Invalid);
        }
        if address.port() != 0 && self.is_in_use(id, address) {
            return Err(NetError::AddressInUse);
        }
        self.reserve(id, address)?;
        self.sockets[id].requested = address;
        Ok(())
    }

    /// Binds a socket to an ephemeral port, unless it is already bound.
    pub(super) fn autobind(&mut self, id: SocketId) -> Result<(), NetError> {
        if self.has_port(id) { Ok(()) } else { self.reserve(id, self.sockets[id].requested) }
    }

    pub(super) fn reserve(&mut self, id: SocketId, mut at: SocketAddrV4) -> Result<(), NetError> {
        let protocol = self.sockets[id].protocol;
        if at.port() == 0 {
            at.set_port(self.ephemeral_port(protocol, |_, _| true).ok_or(NetError::AddressInUse)?);
        }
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
            if receives && !socket.options.v6_only && (exact || socket.local.ip().is_unspecified())
            {
                matches.push(((socket.peer.is_some(), exact, !socket.ipv6), id));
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
