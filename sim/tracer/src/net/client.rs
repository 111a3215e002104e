//! The connections of the simulator's clients. A client's end is a socket in the network stack of
//! the node that it connects to.

use super::socket::{Owner, Socket, State};
use super::{Protocol, SocketId, Stack};
use crate::ipc::{ClientAction, ClientEvent, ClientId};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};

#[derive(Clone, Debug, Default)]
pub(super) struct Clients {
    sockets: BTreeMap<ClientId, SocketId>,
    events: Vec<(ClientId, ClientEvent)>,
    /// For each client, the index of a `Data` event in `events`. Bytes that the client receives
    /// next are appended to that event.
    data_events: BTreeMap<ClientId, usize>,
    accepted: Vec<ClientId>,
}

impl Clients {
    pub(super) fn connected(&mut self, client: ClientId) {
        self.events.push((client, ClientEvent::Connected));
    }

    pub(super) fn dropped(&mut self, client: ClientId) {
        self.events.push((client, ClientEvent::Dropped));
    }

    fn received(&mut self, client: ClientId, bytes: Vec<u8>) {
        let index = *self.data_events.entry(client).or_insert(self.events.len());
        match self.events.get_mut(index) {
            Some((_, ClientEvent::Data(earlier))) => earlier.extend(bytes),
            _ => self.events.push((client, ClientEvent::Data(bytes))),
        }
    }

    /// Returns true if a server has sent too much without blocking, and so may never stop.
    fn has_overflowed(&self, client: ClientId) -> bool {
        let event = self.data_events.get(&client).map(|index| &self.events[*index].1);
        matches!(event, Some(ClientEvent::Data(bytes)) if bytes.len() > ClientEvent::DATA_MAX)
    }

    fn remove(&mut self, client: ClientId) {
        self.sockets.remove(&client);
        self.data_events.remove(&client);
    }
}

impl Stack {
    /// Performs a client's action. An action on a closed connection is ignored, because the client
    /// may not have received `Closed` yet.
    pub(crate) fn client(&mut self, client: ClientId, action: ClientAction) {
        match (action, self.clients.sockets.get(&client).copied()) {
            (ClientAction::Connect { from, port }, old) => {
                assert!(old.is_none(), "{client:?} is already connected");
                let to = if from.is_loopback() { from } else { self.address };
                self.connect_client(client, from, SocketAddrV4::new(to, port));
            }
            (ClientAction::Send(bytes), Some(id)) => self.write(id, &bytes),
            (action @ (ClientAction::Reset | ClientAction::Close), Some(id)) => {
                self.clients.remove(client);
                self.sockets[id].options.reset_on_close = matches!(action, ClientAction::Reset);
                self.orphan(id);
            }
            (_, None) => {}
        }
        self.deliver_loopback();
    }

    pub(crate) fn take_client_events(&mut self) -> Vec<(ClientId, ClientEvent)> {
        self.clients.data_events.clear();
        std::mem::take(&mut self.clients.events)
    }

    /// Records that a program has accepted a connection, which may be a client's.
    pub(super) fn record_accept(&mut self, id: SocketId) {
        let socket = &self.sockets[id];
        if let Some(&peer) = self.tuples.get(&(socket.remote(), socket.local))
            && let Owner::Client(client) = self.sockets[peer].owner
        {
            self.clients.accepted.push(client);
        }
    }

    pub(crate) fn take_accepted_clients(&mut self) -> Vec<ClientId> {
        std::mem::take(&mut self.clients.accepted)
    }

    fn connect_client(&mut self, client: ClientId, from: Ipv4Addr, server: SocketAddrV4) {
        assert!(self.is_in_stack(from), "the client address {from} is outside 10.1.0.0/16");
        let is_free = |stack: &Stack, port| {
            let local = SocketAddrV4::new(from, port);
            !stack.tuples.contains_key(&(local, server))
                && !stack.tuples.contains_key(&(server, local))
        };
        let Some(port) = self.ephemeral_port(Protocol::Tcp, is_free) else {
            return self.clients.events.push((client, ClientEvent::Closed));
        };
        let mut socket = Socket::new(Protocol::Tcp, false, Owner::Client(client));
        socket.local = SocketAddrV4::new(from, port);
        socket.options.no_delay = true;
        socket.options.receive_buffer = usize::MAX / 4;
        let id = self.sockets.insert(socket);
        self.clients.sockets.insert(client, id);
        self.start_handshake(id, server);
    }

    /// If the socket belongs to a client, reports its received bytes and closes it at the end of
    /// the stream. The close is immediate, because the server may be waiting for the client's FIN.
    pub(super) fn drain_client_socket(&mut self, id: SocketId) {
        let socket = &mut self.sockets[id];
        let Owner::Client(client) = socket.owner else { return };
        if socket.receiver.available() > 0 {
            let bytes = socket.receiver.peek(usize::MAX);
            socket.receiver.consume(bytes.len());
            self.clients.received(client, bytes);
        }
        let has_overflowed = self.clients.has_overflowed(client);
        socket.options.reset_on_close |= has_overflowed;
        if socket.receiver.finished || socket.state == State::Closed || has_overflowed {
            self.clients.remove(client);
            self.clients.events.push((client, ClientEvent::Closed));
            self.orphan(id);
        }
    }
}
