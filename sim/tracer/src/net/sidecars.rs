//! Imitates a network namespace that several nodes share, and published ports, by translating
//! addresses.

use super::{Protocol, SocketId, Stack};
use serde::{Deserialize, Serialize};
use std::net::{Ipv4Addr, SocketAddrV4};

/// The nodes that share their ports and their loopback interface.
#[doc(hidden)]
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NetworkGroup {
    /// The addresses of the nodes.
    pub members: Vec<Ipv4Addr>,
    /// Each bound TCP port, with the address of the member that bound it most recently.
    pub tcp: Vec<SocketAddrV4>,
    /// Each bound UDP port, with the address of the member that bound it most recently.
    pub udp: Vec<SocketAddrV4>,
}

impl Stack {
    fn group_of(&self, address: Ipv4Addr) -> Option<&NetworkGroup> {
        let is_local = address.is_loopback() || address.is_unspecified();
        let address = if is_local { self.address } else { address };
        self.groups.iter().find(|group| group.members.contains(&address))
    }

    /// Returns true if `address` is another member of this node's group.
    pub(super) fn is_in_own_group(&self, address: Ipv4Addr) -> bool {
        address != self.address
            && self.group_of(self.address).is_some_and(|group| group.members.contains(&address))
    }

    fn is_unbound_on_loopback(&self, protocol: Protocol, to: SocketAddrV4) -> bool {
        protocol == Protocol::Tcp
            && (to.ip().is_loopback() || to.ip().is_unspecified())
            && self.bound_to(protocol, to.port()).next().is_none()
    }

    /// Returns true if `to` is a TCP port of the loopback interface that leads nowhere.
    pub(crate) fn is_closed_port(&self, id: SocketId, to: SocketAddrV4) -> bool {
        let protocol = self.sockets[id].protocol;
        self.is_unbound_on_loopback(protocol, self.forward(protocol, to))
    }

    /// Redirects a published port to its server, and a destination within a sidecar group to the
    /// member that has bound its port.
    pub(super) fn forward(&self, protocol: Protocol, to: SocketAddrV4) -> SocketAddrV4 {
        let to = match self.published.iter().find(|(port, _)| *port == to.port()) {
            Some((_, server)) if self.is_unbound_on_loopback(protocol, to) => *server,
            _ => to,
        };
        let Some(group) = self.group_of(*to.ip()) else { return to };
        let ports = if protocol == Protocol::Tcp { &group.tcp } else { &group.udp };
        let owner = ports.iter().find(|owner| owner.port() == to.port());
        owner.copied().filter(|it| *it.ip() != self.address || !to.ip().is_loopback()).unwrap_or(to)
    }

    /// Returns the address that a program sees for the peer of a connection.
    pub(crate) fn show_peer(&self, mut peer: SocketAddrV4) -> SocketAddrV4 {
        if self.is_in_own_group(*peer.ip()) {
            peer.set_ip(Ipv4Addr::LOCALHOST);
        }
        peer
    }
}
