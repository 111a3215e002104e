//! UDP sockets.

use super::socket::{ERR, IN};
use super::{Datagram, NetError, Packet, Protocol, SocketId, Stack};
use std::net::{Ipv4Addr, SocketAddrV4};

const MAX_PAYLOAD: usize = 65_507;

/// The bytes that Linux charges to the receive buffer for each datagram, in addition to its
/// payload.
const OVERHEAD: usize = 768;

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

    /// Sends a datagram; this never blocks. `from` overrides the source address, as `IP_PKTINFO`
    /// does.
    pub(crate) fn send_datagram(
        &mut self,
        id: SocketId,
        payload: Vec<u8>,
        from: Option<Ipv4Addr>,
        to: Option<SocketAddrV4>,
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
        let (from, to) = self.route_socket(id, from.unwrap_or(*local.ip()), *peer.ip())?;
        if payload.len() > MAX_PAYLOAD {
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
        self.emit(Packet::Udp(Datagram { source, destination, payload }));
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
        let Some(id) = self.find_bound(Protocol::Udp, local, remote) else {
            self.emit(match self.name_server.answer(&datagram) {
                Some(answer) => Packet::Udp(answer),
                None => Packet::PortUnreachable { source: local, destination: remote },
            });
            return;
        };
        let socket = &mut self.sockets[id];
        if socket.datagram_bytes <= socket.options.receive_buffer {
            socket.datagram_bytes += datagram.payload.len() + OVERHEAD;
            socket.datagrams.push_back(datagram);
            self.notify(id, IN);
        }
    }

    pub(super) fn receive_port_unreachable(&mut self, local: SocketAddrV4, remote: SocketAddrV4) {
        if let Some(id) = self.find_bound(Protocol::Udp, local, remote)
            && self.sockets[id].peer.is_some()
        {
            self.sockets[id].error = Some(NetError::Refused);
            self.notify(id, ERR);
        }
    }
}
