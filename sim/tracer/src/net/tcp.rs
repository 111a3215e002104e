//! The operations that a program performs on a TCP socket.

use super::packet::{ConnectionId, SegmentKind};
use super::sender::Sender;
use super::socket::{ConnectPhase, Owner, STATE_CHANGE, Socket, State};
use super::{NetError, Protocol, SocketId, Stack, TapEnd, TapEvent};
use std::net::SocketAddrV4;

/// The maximum backlog of a listening socket (`net.core.somaxconn`).
const MAX_BACKLOG: usize = 4096;

impl Stack {
    pub(crate) fn listen(&mut self, id: SocketId, backlog: usize) -> Result<(), NetError> {
        let socket = &self.sockets[id];
        if socket.protocol != Protocol::Tcp {
            return Err(NetError::NotSupported);
        }
        if socket.phase != ConnectPhase::Unconnected {
            return Err(NetError::Invalid);
        }
        if socket.state != State::Listen {
            self.autobind(id)?;
            let local = self.sockets[id].local;
            if self.is_in_use(id, local) {
                return Err(NetError::AddressInUse);
            }
            self.sockets[id].state = State::Listen;
            if !self.sockets[id].options.v6_only {
                self.listening.push(local.port());
            }
        }
        self.sockets[id].backlog = backlog.min(MAX_BACKLOG);
        Ok(())
    }

    /// Returns the peer of the connection that [`Stack::accept`] would return.
    pub(crate) fn pending_peer(&self, id: SocketId) -> Result<SocketAddrV4, NetError> {
        let listener = &self.sockets[id];
        if listener.protocol != Protocol::Tcp {
            return Err(NetError::NotSupported);
        }
        if listener.state != State::Listen {
            return Err(NetError::Invalid);
        }
        let first = listener.accept_queue.front().ok_or(NetError::WouldBlock)?;
        Ok(self.sockets[*first].remote())
    }

    /// Removes the oldest connection from a listener's accept queue. The peer may already have
    /// reset that connection.
    pub(crate) fn accept(&mut self, id: SocketId) -> Result<SocketId, NetError> {
        let accepted = self.sockets[id].accept_queue.pop_front().ok_or(NetError::WouldBlock)?;
        self.sockets[accepted].owner = Owner::Program;
        self.record_accept(accepted);
        Ok(accepted)
    }

    pub(super) fn connect_stream(
        &mut self,
        id: SocketId,
        peer: SocketAddrV4,
    ) -> Result<(), NetError> {
        let socket = &mut self.sockets[id];
        match (socket.phase, socket.state) {
            (ConnectPhase::Connected, _) | (_, State::Listen) => Err(NetError::IsConnected),
            (ConnectPhase::Connecting, State::Open) => {
                socket.phase = ConnectPhase::Connected;
                Ok(())
            }
            (ConnectPhase::Connecting, State::Closed) => {
                let error = socket.error.take().unwrap_or(NetError::Aborted);
                self.disconnect_stream(id);
                Err(error)
            }
            (ConnectPhase::Connecting, _) => Err(NetError::Already),
            (ConnectPhase::Unconnected, _) => {
                let peer = self.choose_tuple(id, peer)?;
                self.start_handshake(id, peer);
                self.deliver_loopback();
                Err(NetError::InProgress)
            }
        }
    }

    /// Chooses the local address and port for an outgoing connection, and returns the peer's
    /// address after routing.
    fn choose_tuple(&mut self, id: SocketId, to: SocketAddrV4) -> Result<SocketAddrV4, NetError> {
        let (from, host) = self.route_socket(id, *self.sockets[id].requested.ip(), *to.ip())?;
        let peer = SocketAddrV4::new(host, to.port());
        let is_free = |stack: &Stack, port| {
            let local = SocketAddrV4::new(from, port);
            local != peer && !stack.tuples.contains_key(&(local, peer))
        };
        let port = if self.has_port(id) {
            Some(self.sockets[id].local.port()).filter(|&port| is_free(self, port))
        } else {
            self.ephemeral_port(Protocol::Tcp, is_free)
        };
        self.reserve(id, SocketAddrV4::new(from, port.ok_or(NetError::AddressNotAvailable)?))?;
        Ok(peer)
    }

    pub(super) fn start_handshake(&mut self, id: SocketId, peer: SocketAddrV4) {
        let loopback = self.is_in_stack(*peer.ip());
        let socket = &mut self.sockets[id];
        socket.peer = Some(peer);
        socket.loopback = loopback;
        socket.outgoing = true;
        socket.error = None;
        (socket.read_shut, socket.write_shut) = (false, false);
        socket.state = State::SynSent;
        socket.phase = ConnectPhase::Connecting;
        socket.connection = ConnectionId { client: self.random.next() as u32, server: 0 };
        self.tuples.insert((socket.local, peer), id);
        let job = if socket.owner == Owner::Program { self.tap.caller } else { None };
        self.tap.open(id, TapEvent::Opened { job, client: *socket.local.ip(), server: peer });
        self.send_handshake(id);
    }

    /// Aborts a TCP socket's connection or stops it from listening, so that it can be used for
    /// `connect` or `listen` again.
    pub(super) fn disconnect_stream(&mut self, id: SocketId) {
        match self.sockets[id].state {
            State::Closed => {}
            State::Listen => self.stop_listening(id),
            _ => self.abort(id, NetError::Reset),
        }
        self.release_implicit_port(id);
        let old = &mut self.sockets[id];
        *old = Socket {
            options: old.options.clone(),
            local: SocketAddrV4::new(*old.requested.ip(), old.local.port()),
            requested: old.requested,
            error: old.error,
            ..Socket::new(Protocol::Tcp, old.ipv6, old.owner)
        };
        self.notify(id, STATE_CHANGE);
        self.deliver_loopback();
    }

    /// Closes a listener, and resets its connections that have not been accepted.
    fn stop_listening(&mut self, id: SocketId) {
        self.sockets[id].state = State::Closed;
        self.sockets[id].accept_queue.clear();
        let children = self.sockets.iter().filter(|(_, s)| s.owner == Owner::Listener(id));
        for child in children.map(|(child, _)| child).collect::<Vec<_>>() {
            self.sockets[child].options.reset_on_close = true;
            self.orphan(child);
        }
    }

    /// Returns the free space in the send buffer, which is at least one byte, or the error that a
    /// write would get.
    pub(crate) fn write_room(&mut self, id: SocketId) -> Result<usize, NetError> {
        let socket = &mut self.sockets[id];
        if let Some(error) = socket.error.take() {
            return Err(error);
        }
        if socket.is_connecting() {
            return Err(NetError::WouldBlock);
        }
        if socket.state != State::Open || socket.write_shut {
            return Err(NetError::BrokenPipe);
        }
        if socket.room() == 0 {
            socket.was_unwritable = true;
            return Err(NetError::WouldBlock);
        }
        Ok(socket.room())
    }

    /// Appends bytes to the send buffer. For a program's socket, [`Stack::write_room`] must have
    /// reported enough space.
    pub(crate) fn write(&mut self, id: SocketId, bytes: &[u8]) {
        self.queue_bytes(id, bytes, false);
        self.deliver_loopback();
    }

    /// Like [`Stack::write`] with `MSG_MORE`, which corks the socket until the next write.
    pub(crate) fn write_more(&mut self, id: SocketId, bytes: &[u8]) {
        self.queue_bytes(id, bytes, true);
        self.deliver_loopback();
    }

    /// Returns up to `limit` received bytes without consuming them. The result is empty at the end
    /// of the stream.
    pub(crate) fn peek(&mut self, id: SocketId, limit: usize) -> Result<Vec<u8>, NetError> {
        let socket = &mut self.sockets[id];
        if socket.receiver.available() > 0 || socket.receiver.finished {
            return Ok(socket.receiver.peek(limit));
        }
        if let Some(error) = socket.error.take() {
            return Err(error);
        }
        match socket.state {
            State::Listen => Err(NetError::NotConnected),
            _ if socket.read_shut => Ok(Vec::new()),
            State::Closed => Err(NetError::NotConnected),
            _ => Err(NetError::WouldBlock),
        }
    }

    /// Removes bytes that [`Stack::peek`] has returned.
    pub(crate) fn consume(&mut self, id: SocketId, count: usize) {
        let socket = &mut self.sockets[id];
        let was_unread = socket.receiver.is_unread();
        socket.receiver.consume(count);
        if socket.state == State::Open
            && socket.receiver.needs_window_update(socket.options.receive_buffer)
        {
            self.request_ack(id, true);
            self.deliver_loopback();
        }
        if was_unread {
            self.track_connection(id);
        }
    }

    /// Handles `shutdown`. As in Linux, an unconnected socket is shut down even though the call
    /// fails with `ENOTCONN`.
    pub(crate) fn shutdown(
        &mut self,
        id: SocketId,
        read: bool,
        write: bool,
    ) -> Result<(), NetError> {
        let socket = &mut self.sockets[id];
        match socket.state {
            State::Listen if !read => return Ok(()),
            State::Listen | State::SynSent => {
                self.disconnect_stream(id);
                return Ok(());
            }
            State::Open => socket.phase = ConnectPhase::Connected,
            State::Closed | State::SynReceived => {}
        }
        let open = socket.state == State::Open;
        let connected = open || (socket.protocol == Protocol::Udp && socket.peer.is_some());
        socket.read_shut |= read;
        socket.write_shut |= write;
        if open && write {
            self.queue_fin(id);
        }
        self.notify(id, STATE_CHANGE);
        self.deliver_loopback();
        if connected { Ok(()) } else { Err(NetError::NotConnected) }
    }

    pub(super) fn queue_fin(&mut self, id: SocketId) {
        self.release_held_bytes(id);
        let socket = &mut self.sockets[id];
        if !socket.sender.closed {
            socket.sender.closed = true;
            socket.closed_first = !socket.receiver.finished;
            self.track_connection(id);
            self.request_output(id);
        }
    }

    /// Detaches a TCP or UDP socket from its owner and closes it. The socket is freed as soon as it
    /// has no connection.
    pub(super) fn orphan(&mut self, id: SocketId) {
        self.tap.end(id, TapEnd::ClientClosed);
        self.release_port(id);
        let socket = &mut self.sockets[id];
        socket.owner = Owner::Orphan { since: self.now };
        (socket.read_shut, socket.write_shut) = (true, true);
        let graceful = socket.receiver.available() == 0 && !socket.options.reset_on_close;
        match socket.state {
            State::Open if graceful => {
                self.queue_fin(id);
                self.schedule(id);
            }
            State::Listen => {
                self.stop_listening(id);
                self.sockets.remove(id);
            }
            State::Closed => self.sockets.remove(id),
            _ => self.abort(id, NetError::Reset),
        }
    }

    /// Ends a connection with an RST.
    pub(super) fn abort(&mut self, id: SocketId, error: NetError) {
        // Transmit pending data before the RST. Linux would already have sent that data when the
        // program wrote it.
        self.transmit(id);
        if self.sockets[id].state != State::SynSent {
            self.send_control(id, SegmentKind::Reset);
        }
        self.end_connection(id, Some(error));
    }

    /// Moves a connection to CLOSED. The socket is freed if it is orphaned or half-open; otherwise
    /// its received bytes stay readable.
    pub(super) fn end_connection(&mut self, id: SocketId, error: Option<NetError>) {
        self.tap.end(id, TapEnd::of_error(error));
        let socket = &mut self.sockets[id];
        let was_deferred = std::mem::take(&mut socket.deferral).deadline.is_some();
        let was_half_open = socket.state == State::SynReceived
            || was_deferred && matches!(socket.owner, Owner::Listener(_));
        socket.state = State::Closed;
        socket.error = error;
        (socket.read_shut, socket.write_shut) = (true, true);
        socket.sender = Sender::default();
        let (owner, peer) = (socket.owner, socket.remote());
        self.tuples.remove(&(socket.local, peer));
        self.pending_output.remove(&id);
        self.delayed_acks.cancel(*peer.ip(), id);
        self.release_implicit_port(id);
        self.schedule(id);
        self.track_connection(id);
        self.notify(id, STATE_CHANGE);
        if was_half_open || matches!(owner, Owner::Orphan { .. }) {
            self.sockets.remove(id);
        } else {
            self.drain_simulated_socket(id);
        }
    }
}
