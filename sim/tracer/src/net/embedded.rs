//! The network stack for a node that runs in the simulator's own process, as in `squall-tokio`.
//!
//! No method blocks: one that would returns [`io::ErrorKind::WouldBlock`]. Times are nanoseconds
//! on the node's monotonic clock.

use super::faults::{ConnectionFault, NetworkEvent};
use super::socket::{ERR, HUP, IN, OUT, Owner, State};
use super::tap::Tap;
use super::{Envelope, NetError, Options, Packet, Protocol, SegmentKind, SocketId, TcpSettings};
use std::io;
use std::mem::take;
use std::net::{Ipv4Addr, SocketAddrV4};

/// The backlog that tokio requests for a listener.
const BACKLOG: usize = 1024;

/// Identifies a socket of a [`Stack`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Socket(SocketId);

/// A socket on which a blocked operation may now succeed or fail.
#[derive(Clone, Copy, Debug)]
pub struct Event {
    pub socket: Socket,
    pub is_readable: bool,
    pub is_writable: bool,
}

/// The TCP and UDP sockets of one node.
#[derive(Debug)]
pub struct Stack(super::Stack);

impl From<NetError> for io::Error {
    fn from(error: NetError) -> io::Error {
        io::Error::from_raw_os_error(error as i32)
    }
}

impl Stack {
    #[must_use]
    pub fn new(address: Ipv4Addr, settings: TcpSettings) -> Stack {
        Stack(super::Stack::new(address, settings, 0))
    }

    /// Discards all sockets. Connections that a fault has dropped stay dropped.
    pub fn reboot(&mut self, seed: u64) {
        let (middlebox, stack) = (take(&mut self.0.middlebox), &mut self.0);
        *stack = super::Stack::new(stack.address, stack.settings, seed);
        stack.middlebox = middlebox;
    }

    /// Closes all sockets, because their process has ended. Unless `flushes` is set, a connection
    /// with unacknowledged data is reset, so that none of that data is sent any more.
    pub fn close_all(&mut self, flushes: bool) {
        let stack = &mut self.0;
        for id in Vec::from_iter(stack.sockets.iter().map(|(id, _)| id)) {
            let Some(socket) = stack.sockets.get(id) else { continue };
            let is_open = socket.owner == Owner::Program;
            if !flushes && socket.state == State::Open && socket.sender.is_busy() {
                stack.send_control(id, SegmentKind::Reset);
                stack.end_connection(id, Some(NetError::Reset));
            }
            if is_open {
                stack.close(id);
            }
        }
        stack.deliver_loopback();
    }

    /// Advances the clock, and fires the timers that are due.
    pub fn set_time(&mut self, now: u64) {
        self.0.set_time(now);
    }

    /// Returns the time of the next timer. Call [`Stack::take_packets`] first.
    #[must_use]
    pub fn next_deadline(&self) -> Option<u64> {
        self.0.next_deadline()
    }

    pub fn receive(&mut self, packet: Packet) {
        self.0.receive(packet);
    }

    /// Returns the messages for other nodes. All packets of a message have one destination.
    pub fn take_packets(&mut self) -> Vec<Vec<Packet>> {
        self.0.take_packets()
    }

    pub fn take_events(&mut self) -> impl Iterator<Item = Event> + use<> {
        self.0.take_events().into_iter().map(|(id, bits)| Event {
            socket: Socket(id),
            is_readable: bits & (IN | ERR | HUP) != 0,
            is_writable: bits & (OUT | ERR | HUP) != 0,
        })
    }

    pub fn break_connections(&mut self, fault: &ConnectionFault) {
        self.0.break_connections(fault);
    }

    /// Returns the faults that wait to replace a response by a reset.
    pub fn cuts(&mut self) -> &mut Vec<ConnectionFault> {
        &mut self.0.middlebox.cuts
    }

    pub fn take_fault_events(&mut self) -> Vec<NetworkEvent> {
        self.0.take_fault_events()
    }

    fn open(
        &mut self,
        protocol: Protocol,
        prepare: impl FnOnce(&mut super::Stack, SocketId) -> Result<(), NetError>,
    ) -> io::Result<Socket> {
        let id = self.0.open(protocol, false);
        prepare(&mut self.0, id).inspect_err(|_| self.0.close(id))?;
        Ok(Socket(id))
    }

    pub fn listen(&mut self, address: SocketAddrV4) -> io::Result<Socket> {
        self.open(Protocol::Tcp, |stack, id| {
            stack.sockets[id].options.reuse_address = true;
            stack.bind(id, address)?;
            stack.listen(id, BACKLOG)
        })
    }

    pub fn accept(&mut self, listener: Socket) -> io::Result<(Socket, SocketAddrV4)> {
        let peer = self.0.pending_peer(listener.0)?;
        Ok((Socket(self.0.accept(listener.0)?), peer))
    }

    pub fn open_stream(&mut self) -> Socket {
        Socket(self.0.open(Protocol::Tcp, false))
    }

    /// Begins to connect a socket, or returns the result of the attempt that has begun.
    pub fn connect(&mut self, socket: Socket, peer: SocketAddrV4) -> io::Result<()> {
        match self.0.connect(socket.0, peer) {
            Err(NetError::InProgress) => {
                // Nothing reads the tap, which would keep a copy of the connection's data.
                self.0.tap = Tap::default();
                // A loopback handshake has already ended.
                self.connect(socket, peer)
            }
            Err(NetError::Already) => Err(NetError::WouldBlock.into()),
            result => Ok(result?),
        }
    }

    /// Returns up to `limit` bytes, and none at the end of the stream.
    pub fn read(&mut self, socket: Socket, limit: usize, peeks: bool) -> io::Result<Vec<u8>> {
        let bytes = self.0.peek(socket.0, limit)?;
        if !peeks {
            self.0.consume(socket.0, bytes.len());
        }
        Ok(bytes)
    }

    /// Writes as much of `bytes` as the send buffer takes.
    pub fn write(&mut self, socket: Socket, bytes: &[u8]) -> io::Result<usize> {
        let count = self.0.write_room(socket.0)?.min(bytes.len());
        self.0.write(socket.0, &bytes[..count]);
        Ok(count)
    }

    /// Returns whether a read and a write would return at once. If a write would not, an [`Event`]
    /// follows when it would.
    pub fn readiness(&mut self, socket: Socket) -> Event {
        let bits = self.0.readiness(socket.0);
        let is_writable = bits & (OUT | ERR | HUP) != 0;
        self.0.sockets[socket.0].was_unwritable |= !is_writable;
        Event { socket, is_readable: bits & (IN | ERR | HUP) != 0, is_writable }
    }

    pub fn shut_down_writing(&mut self, socket: Socket) -> io::Result<()> {
        Ok(self.0.shutdown(socket.0, false, true)?)
    }

    pub fn bind_datagrams(&mut self, address: SocketAddrV4) -> io::Result<Socket> {
        self.open(Protocol::Udp, |stack, id| stack.bind(id, address))
    }

    /// Sends a datagram to `to`, or else to the socket's peer.
    pub fn send_to(
        &mut self,
        socket: Socket,
        bytes: &[u8],
        to: Option<SocketAddrV4>,
    ) -> io::Result<()> {
        let envelope = Envelope { to, ..Envelope::default() };
        Ok(self.0.send_datagram(socket.0, bytes.to_vec(), envelope)?)
    }

    pub fn receive_from(
        &mut self,
        socket: Socket,
        peeks: bool,
    ) -> io::Result<(Vec<u8>, SocketAddrV4)> {
        let datagram = self.0.read_datagram(socket.0, peeks)?.ok_or(NetError::NotConnected)?;
        Ok((datagram.payload, datagram.source))
    }

    pub fn close(&mut self, socket: Socket) {
        self.0.close(socket.0);
    }

    #[must_use]
    pub fn local_address(&self, socket: Socket) -> SocketAddrV4 {
        self.0.status(socket.0).local
    }

    pub fn peer_address(&self, socket: Socket) -> io::Result<SocketAddrV4> {
        Ok(self.0.status(socket.0).peer.ok_or(NetError::NotConnected)?)
    }

    #[must_use]
    pub fn no_delay(&self, socket: Socket) -> bool {
        self.0.options(socket.0).no_delay
    }

    pub fn set_no_delay(&mut self, socket: Socket, no_delay: bool) {
        let options = Options { no_delay, ..self.0.options(socket.0).clone() };
        self.0.set_options(socket.0, options);
    }

    /// Makes [`Stack::close`] send an RST, as `SO_LINGER` with a time of zero does.
    pub fn reset_on_close(&mut self, socket: Socket) {
        self.0.sockets[socket.0].options.reset_on_close = true;
    }
}
