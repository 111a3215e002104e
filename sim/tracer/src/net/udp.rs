//! UDP sockets.

use super::socket::{ERR, IN};
use super::{
    Datagram, IPV6_LOOPBACK, IpHeader, NetError, Options, Packet, Protocol, SocketId, Stack,
};
use std::net::{Ipv4Addr, SocketAddrV4};

const MAX_PAYLOAD: usize = 65_507;

/// The bytes that Linux charges to the receive buffer for each datagram, in addition to its
/// payload.
const OVERHEAD: usize = 768;

/// The largest payload that fits into one Ethernet frame.
const MAX_UNFRAGMENTED: usize = 1472;
/// The number of payload bytes that Linux quotes in an ICMP error.
const QUOTED: usize = 520;
/// The maximum length of a socket's error queue.
const ERRORS_MAX: usize = 128;

/// How a datagram is sent.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Envelope {
    /// The source address, as `IP_PKTINFO` selects it.
    pub(crate) from: Option<Ipv4Addr>,
    /// The destination. Default: the socket's peer.
    pub(crate) to: Option<SocketAddrV4>,
    pub(crate) header: IpHeader,
    /// Whether a datagram that exceeds the MTU is an error (`IP_PMTUDISC_DO`).
    pub(crate) forbids_fragments: bool,
}

impl Stack {
    pub(super) fn connect_datagram(
        &mut self,
        id: SocketId,
        peer: SocketAddrV4,
    ) -> Result<(), NetError> {
        self.autobind(id)?;
        let (from, to) = self.route_socket(id, *self.sockets[id].local.ip(), *peer.ip())?;
        let socket = &mut self.sockets[id];
        socket.local.set_ip(from);
        socket.peer = Some(SocketAddrV4::new(to, peer.port()));
        Ok(())
    }

    /// Sends a datagram; this never blocks.
    pub(crate) fn send_datagram(
        &mut self,
        id: SocketId,
        payload: Vec<u8>,
        Envelope { from, to, header, forbids_fragments }: Envelope,
    ) -> Result<(), NetError> {
        self.autobind(id)?;
        if to.is_some_and(|to| to.port() == 0) {
            return Err(NetError::Invalid);
        }
        if from.is_some_and(|from| !self.is_own(from)) {
            return Err(NetError::NetworkUnreachable);
        }
        let local = self.sockets[id].local;
        let peer = to.or(self.sockets[id].peer).ok_or(NetError::DestinationRequired)?;
        let peer = self.forward(Protocol::Udp, peer);
        let (from, to) = self.route_socket(id, from.unwrap_or(*local.ip()), *peer.ip())?;
        let must_fit_frame = forbids_fragments && !self.is_own(to);
        if payload.len() > if must_fit_frame { MAX_UNFRAGMENTED } else { MAX_PAYLOAD } {
            return Err(NetError::MessageSize);
        }
        if let Some(error) = self.take_error(id) {
            return Err(error);
        }
        if self.sockets[id].write_shut {
            return Err(NetError::BrokenPipe);
        }
        let source = SocketAddrV4::new(from, local.port());
        let destination = SocketAddrV4::new(to, peer.port());
        let socket = &mut self.sockets[id];
        let Options { receive_errors, receive_v6_errors, .. } = socket.options;
        if to == IPV6_LOOPBACK && receive_v6_errors || to != IPV6_LOOPBACK && receive_errors {
            let payload = payload[..payload.len().min(QUOTED)].to_vec();
            socket.quotes.insert(destination, Datagram { source, destination, header, payload });
        }
        self.emit(Packet::Udp(Datagram { source, destination, header, payload }));
        self.deliver_loopback();
        Ok(())
    }

    /// Returns the next datagram, or `None` if there is none and reading is shut down.
    pub(crate) fn read_datagram(
        &mut self,
        id: SocketId,
        peek: bool,
    ) -> Result<Option<Datagram>, NetError> {
        let socket = &mut self.sockets[id];
        if let Some(error) = socket.error.take() {
            return Err(error);
        }
        let Some(datagram) = socket.datagrams.front() else {
            return if socket.read_shut { Ok(None) } else { Err(NetError::WouldBlock) };
        };
        if peek {
            return Ok(Some(datagram.clone()));
        }
        socket.datagram_bytes -= datagram.payload.len() + OVERHEAD;
        Ok(socket.datagrams.pop_front())
    }

    pub(super) fn receive_datagram(&mut self, datagram: Datagram) {
        let (local, remote) = (datagram.destination, datagram.source);
        if self.serve_name_query(&datagram) {
            return;
        }
        let Some(id) = self.find_bound(Protocol::Udp, local, remote) else {
            return self.emit(Packet::PortUnreachable { source: local, destination: remote });
        };
        let socket = &mut self.sockets[id];
        if socket.datagram_bytes <= socket.options.receive_buffer {
            socket.datagram_bytes += datagram.payload.len() + OVERHEAD;
            socket.datagrams.push_back(datagram);
            self.notify(id, IN);
        }
    }

    pub(super) fn receive_port_unreachable(&mut self, local: SocketAddrV4, remote: SocketAddrV4) {
        let Some(id) = self.find_bound(Protocol::Udp, local, remote) else { return };
        let socket = &mut self.sockets[id];
        let quote = socket.quotes.get(&remote);
        if quote.is_none() && socket.peer.is_none() {
            return;
        }
        if socket.error_queue.len() < ERRORS_MAX {
            socket.error_queue.extend(quote.cloned());
        }
        socket.error = Some(NetError::Refused);
        self.notify(id, ERR);
    }

    /// Removes the oldest undeliverable datagram from a socket's error queue.
    pub(crate) fn take_undeliverable(&mut self, id: SocketId) -> Option<Datagram> {
        let socket = &mut self.sockets[id];
        let datagram = socket.error_queue.pop_front()?;
        socket.error = socket.error_queue.front().map(|_| NetError::Refused);
        Some(datagram)
    }
}
