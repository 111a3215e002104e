//! One TCP connection for each pair of participants, which the one with the higher id opens.
//!
//! Sockets are written only in `flush`, except for the handshake of a connection that is refused.

mod admission;
mod wire;

use crate::server::{Event, Network, SEND_CAPACITY};
use crate::{address::Resolver, peers::Peers, warnings::Warnings, warnings::print_warning};
use mio::net::{TcpListener, TcpStream};
use mio::{Events, Interest, Poll, Token};
use squall_engine::ids::NodeId;
use std::collections::{BTreeMap, VecDeque};
use std::io::{self, ErrorKind, Read, Write};
use std::{net::SocketAddr, time::Duration, time::Instant};
use wire::Frame;

/// The limit on the queue of each node, and on the queues of all clients together.
const QUEUE_BYTES_MAX: usize = 64 << 20;
const READ_BYTES_MAX: usize = 64 << 10;
/// What one turn reads from all clients together, which bounds `Tcp::events`.
const CLIENT_READ_BYTES_MAX: usize = 4 << 20;
/// Each new connection is read in several turns before later ones can displace it.
const ACCEPTS_PER_TURN: usize = admission::GREETING_SLOTS / 4;
/// The interval between keepalives, and between attempts to connect.
const TICK: Duration = Duration::from_millis(250);
const SILENCE_MAX: Duration = Duration::from_secs(3);
/// How long a client that was idle waits for all nodes, before it uses those that have answered.
const CONFIRMATION_WAIT: Duration = Duration::from_millis(10);
const LISTENER: Token = Token(0);

struct Connection {
    socket: TcpStream,
    remote: SocketAddr,
    dialled: Option<NodeId>,
    /// The sender of the greeting, once that has arrived.
    peer: Option<NodeId>,
    /// The unsent bytes that precede all messages.
    handshake: VecDeque<u8>,
    is_readable: bool,
    /// Whether bytes have arrived since the client was last idle.
    is_confirmed: bool,
    /// The start of an incomplete frame.
    input: Vec<u8>,
    last_read: Instant,
}

/// The frames that wait for a peer's socket, or for the peer to connect.
struct Queue {
    bytes: VecDeque<u8>,
    messages: u32,
    since: Instant,
}

pub(crate) struct Tcp {
    id: NodeId,
    peers: Peers,
    /// Indexed by node.
    resolvers: Vec<Resolver>,
    poll: Poll,
    listener: Option<TcpListener>,
    has_backlog: bool,
    clients_max: usize,
    connections: BTreeMap<Token, Connection>,
    last_token: Token,
    queues: BTreeMap<NodeId, Queue>,
    /// An upper bound on the bytes in clients' queues. It is corrected when it exceeds the limit.
    client_queue_bytes: usize,
    events: VecDeque<Event>,
    /// The peers with a `Closed` in `events`. Messages to them belong to the broken session.
    broken: Vec<NodeId>,
    next_tick: Instant,
    warnings: Warnings,
}

fn is_transient(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::NotConnected)
}

fn write_from(socket: &mut TcpStream, bytes: &mut VecDeque<u8>) -> io::Result<()> {
    while !bytes.is_empty() {
        let count = socket.write(bytes.as_slices().0)?;
        bytes.drain(..count);
        // The limits count bytes, so a queue that never empties must give back its capacity.
        if !bytes.is_empty() && bytes.capacity() > 4 * bytes.len() {
            bytes.shrink_to(2 * bytes.len());
        }
    }
    Ok(())
}

impl Tcp {
    pub(crate) fn new(peers: &Peers, id: NodeId, listen: Option<SocketAddr>) -> io::Result<Tcp> {
        let (poll, mut listener) = (Poll::new()?, listen.map(TcpListener::bind).transpose()?);
        if let Some(listener) = &mut listener {
            poll.registry().register(listener, LISTENER, Interest::READABLE)?;
        }
        let mut tcp = Tcp {
            id,
            peers: peers.clone(),
            resolvers: peers.addresses.iter().cloned().map(Resolver::new).collect(),
            poll,
            listener,
            has_backlog: false,
            clients_max: admission::clients_max(peers.addresses.len()),
            connections: BTreeMap::new(),
            last_token: LISTENER,
            queues: BTreeMap::new(),
            client_queue_bytes: 0,
            events: VecDeque::new(),
            broken: Vec::new(),
            next_tick: Instant::now(),
            warnings: Warnings::default(),
        };
        for peer in peers.roster.nodes().filter(|peer| *peer != id) {
            tcp.address_or_warn(peer);
        }
        Ok(tcp)
    }

    fn is_connected(&self, peer: NodeId) -> bool {
        self.connections.values().any(|connection| connection.peer == Some(peer))
    }

    /// Whether a client can send a request to `peer`.
    pub(crate) fn is_ready(&self, peer: NodeId) -> bool {
        let mut connections = self.connections.values();
        connections.any(|connection| connection.peer == Some(peer) && connection.is_confirmed)
    }

    /// Prepares a client for a call. Discards what has arrived since the last call, and so notices
    /// the connections that have closed. A host that lost power closes nothing, so after a pause
    /// a connection is ready only once the node has answered a keepalive.
    pub(crate) fn resume(&mut self, timeout: Duration) -> io::Result<()> {
        let started = Instant::now();
        let was_idle = started > self.next_tick + TICK;
        loop {
            self.wait(Duration::ZERO)?;
            while self.next_event().is_some() {}
            if !self.has_unread_input() || started.elapsed() >= timeout {
                break;
            }
        }
        if !was_idle {
            return Ok(());
        }
        self.tick();
        self.connections.values_mut().for_each(|connection| connection.is_confirmed = false);
        let deadline = Instant::now() + CONFIRMATION_WAIT.min(timeout);
        while Instant::now() < deadline
            && self.connections.values().any(|connection| !connection.is_confirmed)
        {
            self.flush();
            self.wait(deadline - Instant::now())?;
        }
        Ok(())
    }

    fn has_unread_input(&self) -> bool {
        self.connections.values().any(|connection| connection.is_readable)
    }

    /// Names a participant in a warning. A client's random id would defeat `Warnings`.
    fn name(&self, id: NodeId) -> String {
        if self.peers.contains(id) {
            self.peers.roster.name(id)
        } else if id == self.id {
            "this client".to_string()
        } else if id.is_client() {
            "a client".to_string()
        } else {
            "an unknown node".to_string()
        }
    }

    fn add(&mut self, mut socket: TcpStream, remote: SocketAddr, dialled: Option<NodeId>) {
        self.last_token.0 += 1;
        let interest = Interest::READABLE | Interest::WRITABLE;
        if socket.set_nodelay(true).is_ok()
            && self.poll.registry().register(&mut socket, self.last_token, interest).is_ok()
        {
            let mut handshake = VecDeque::new();
            if dialled.is_some() {
                handshake.extend(wire::greeting(&self.peers.identity, self.id));
            }
            let connection = Connection {
                socket,
                remote,
                dialled,
                peer: None,
                handshake,
                is_readable: false,
                is_confirmed: false,
                input: Vec::new(),
                last_read: Instant::now(),
            };
            self.connections.insert(self.last_token, connection);
        }
    }

    fn accept(&mut self) {
        for _ in 0..ACCEPTS_PER_TURN {
            let Some(Ok((socket, remote))) = self.listener.as_ref().map(TcpListener::accept) else {
                self.has_backlog = false;
                return;
            };
            self.free_greeting_slot();
            self.add(socket, remote, None);
        }
    }

    fn address_or_warn(&mut self, peer: NodeId) -> Option<SocketAddr> {
        let address = &self.resolvers[peer.index()].address;
        if let Err(error) = &address.resolved {
            let (text, name) = (&address.text, self.name(peer));
            self.warnings.warn(format!("cannot resolve {text}, the address of {name}: {error}"));
        }
        address.resolved.as_ref().ok().copied()
    }

    fn dial(&mut self, peer: NodeId) {
        self.resolvers[peer.index()].refresh();
        if let Some(remote) = self.address_or_warn(peer)
            && let Ok(socket) = TcpStream::connect(remote)
        {
            self.add(socket, remote, Some(peer));
        }
    }

    fn queue(&mut self, peer: NodeId) -> &mut Queue {
        let new = || Queue { bytes: VecDeque::new(), messages: 0, since: Instant::now() };
        self.queues.entry(peer).or_insert_with(new)
    }

    fn queue_keepalive(&mut self, peer: NodeId) {
        if !self.queues.contains_key(&peer) {
            self.queue(peer).bytes.extend(wire::KEEPALIVE);
        }
    }

    fn close(&mut self, peer: NodeId) {
        self.connections.retain(|_, it| it.peer != Some(peer));
        self.queues.remove(&peer);
        self.broken.push(peer);
        self.events.push_back(Event::Closed(peer));
    }

    /// Calls `action` for each connection, and closes those for which it fails.
    fn retain(&mut self, mut action: impl FnMut(&mut Tcp, &mut Connection) -> io::Result<()>) {
        for token in self.connections.keys().copied().collect::<Vec<_>>() {
            let Some(mut connection) = self.connections.remove(&token) else { continue };
            if action(self, &mut connection).err().is_none_or(|error| is_transient(&error)) {
                self.connections.insert(token, connection);
            } else if let Some(peer) = connection.peer {
                self.close(peer);
            }
        }
    }

    /// Reads one buffer at most, which bounds `events` and lets no peer starve the others.
    fn read(&mut self, connection: &mut Connection, buffer: &mut [u8]) -> io::Result<()> {
        if !std::mem::take(&mut connection.is_readable) {
            return Ok(());
        }
        let count = connection.socket.read(buffer)?;
        if count == 0 {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        connection.is_readable = true;
        connection.is_confirmed = true;
        connection.last_read = Instant::now();
        let mut input = std::mem::take(&mut connection.input);
        input.extend_from_slice(&buffer[..count]);
        let mut rest = &input[..];
        while let Some(frame) = wire::take_frame(&mut rest, connection.peer.is_some())? {
            self.receive(connection, frame)?;
        }
        // Copying the rest frees the capacity that a long frame needed.
        connection.input = if rest.len() < input.len() { rest.to_vec() } else { input };
        Ok(())
    }

    fn receive(&mut self, connection: &mut Connection, frame: Frame<'_>) -> io::Result<()> {
        match (frame, connection.peer) {
            (Frame::Payload(greeting), None) => self.admit(connection, greeting)?,
            (Frame::Payload(message), Some(peer)) => {
                self.events.push_back(Event::Message(peer, message.to_vec()));
            }
            // A client that was idle waits for this answer.
            (Frame::Keepalive, Some(peer)) if peer.is_client() => self.queue_keepalive(peer),
            (Frame::Misdialled, Some(peer)) => {
                self.warnings.warn(self.describe_misdial(connection, peer));
                return Err(ErrorKind::InvalidData.into());
            }
            (Frame::Keepalive | Frame::Misdialled, _) => {}
        }
        Ok(())
    }

    fn tick(&mut self) {
        self.next_tick = Instant::now() + TICK;
        self.retain(|tcp, connection| {
            // A client is silent between its calls. If it is gone, a keepalive fails.
            let is_client = connection.peer.is_some_and(NodeId::is_client);
            if !is_client && connection.last_read.elapsed() > SILENCE_MAX {
                return Err(ErrorKind::TimedOut.into());
            }
            if let Some(peer) = connection.peer {
                tcp.queue_keepalive(peer);
            }
            Ok(())
        });
        for peer in self.queues.keys().copied().collect::<Vec<_>>() {
            if self.queues[&peer].since.elapsed() > SILENCE_MAX && !self.is_connected(peer) {
                self.close(peer);
            }
        }
        for peer in self.peers.roster.nodes() {
            let mut connections = self.connections.values();
            if peer < self.id && connections.all(|connection| connection.dialled != Some(peer)) {
                self.dial(peer);
            }
        }
        // After an error such as EMFILE, the listener reports no readiness for its backlog.
        self.has_backlog = self.listener.is_some();
    }
}

impl Network for Tcp {
    fn wait(&mut self, timeout: Duration) -> io::Result<()> {
        let mut timeout = timeout.min(self.next_tick - Instant::now());
        if !self.events.is_empty() || self.has_backlog || self.has_unread_input() {
            timeout = Duration::ZERO;
        }
        let mut ready = Events::with_capacity(self.connections.len() + 1);
        match self.poll.poll(&mut ready, Some(timeout)) {
            Err(error) if error.kind() == ErrorKind::Interrupted => return Ok(()),
            result => result?,
        }
        for event in &ready {
            match self.connections.get_mut(&event.token()) {
                Some(connection) => connection.is_readable = true,
                None => self.has_backlog = true,
            }
        }
        let mut buffer = [0; READ_BYTES_MAX];
        let client_share =
            (CLIENT_READ_BYTES_MAX / self.connections.len().max(1)).min(buffer.len());
        self.retain(|tcp, connection| {
            let length = if connection.may_be_client() { client_share } else { buffer.len() };
            tcp.read(connection, &mut buffer[..length])
        });
        self.limit_client_input();
        if self.has_backlog {
            self.accept();
        }
        if Instant::now() >= self.next_tick {
            self.tick();
        }
        Ok(())
    }

    fn next_event(&mut self) -> Option<Event> {
        let event = self.events.pop_front()?;
        if matches!(event, Event::Closed(_)) {
            self.broken.remove(0);
        }
        Some(event)
    }

    fn send(&mut self, to: NodeId, payload: &[u8]) {
        if self.broken.contains(&to) {
            return;
        }
        let (queue, length) = (self.queue(to), payload.len());
        if length > wire::MESSAGE_BYTES_MAX || queue.bytes.len() + length > QUEUE_BYTES_MAX {
            print_warning(&format!("no room for a message of {length} bytes; disconnecting {to}"));
            return self.close(to);
        }
        queue.bytes.extend(wire::frame(payload));
        queue.messages = queue.messages.saturating_add(1);
        if to.is_client() {
            self.client_queue_bytes += wire::HEADER_BYTES + length;
            self.limit_client_queues();
        }
    }

    fn flush(&mut self) {
        self.retain(|tcp, connection| {
            write_from(&mut connection.socket, &mut connection.handshake)?;
            if let Some(peer) = connection.peer
                && let Some(queue) = tcp.queues.get_mut(&peer)
            {
                write_from(&mut connection.socket, &mut queue.bytes)?;
                tcp.queues.remove(&peer);
            }
            Ok(())
        });
    }

    fn reject(&mut self, peer: NodeId) {
        print_warning(&format!("cannot decode a message; disconnecting {peer}"));
        self.events.retain(|event| !matches!(event, Event::Message(from, _) if *from == peer));
        self.close(peer);
    }

    fn rooms(&self) -> Vec<(NodeId, u32)> {
        let room = |queue: &Queue| SEND_CAPACITY.saturating_sub(queue.messages);
        let queued = self.queues.iter().map(|(peer, queue)| (*peer, room(queue)));
        queued.chain(self.broken.iter().map(|peer| (*peer, 0))).collect()
    }
}
