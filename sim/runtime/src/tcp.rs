//! One TCP connection for each pair of participants, which the one with the higher id opens.
//!
//! A frame is a 32-bit big-endian length and a payload. The first frame in each direction names the
//! cluster and the sender. Sockets are written only in `flush`.

use crate::peers::Peers;
use crate::server::{Event, Network, SEND_CAPACITY};
use mio::net::{TcpListener, TcpStream};
use mio::{Events, Interest, Poll, Token};
use squall_engine::ids::NodeId;
use std::collections::{BTreeMap, VecDeque};
use std::io::{self, ErrorKind, Read, Write};
use std::{net::SocketAddr, time::Duration, time::Instant};

const FRAME_BYTES_MAX: usize = 16 << 20;
const QUEUE_BYTES_MAX: usize = 64 << 20;
const CONNECTIONS_MAX: usize = 900;
/// A length that stands for a keepalive, without a payload.
const KEEPALIVE: [u8; 4] = [0xff; 4];
/// The interval between keepalives, and between attempts to connect.
const TICK: Duration = Duration::from_millis(250);
const SILENCE_MAX: Duration = Duration::from_secs(3);
const LISTENER: Token = Token(0);

struct Connection {
    socket: TcpStream,
    dialled: Option<NodeId>,
    /// The sender of the greeting, once that has arrived.
    peer: Option<NodeId>,
    unsent_greeting: VecDeque<u8>,
    is_readable: bool,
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
    poll: Poll,
    listener: Option<TcpListener>,
    connections: BTreeMap<Token, Connection>,
    last_token: Token,
    queues: BTreeMap<NodeId, Queue>,
    events: VecDeque<Event>,
    /// The peers with a `Closed` in `events`. Messages to them belong to the broken session.
    broken: Vec<NodeId>,
    next_tick: Instant,
}

fn frame(payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_be_bytes(), payload].concat()
}

fn is_transient(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::NotConnected)
}

fn write_from(socket: &mut TcpStream, bytes: &mut VecDeque<u8>) -> io::Result<()> {
    while !bytes.is_empty() {
        let count = socket.write(bytes.as_slices().0)?;
        bytes.drain(..count);
    }
    Ok(())
}

impl Tcp {
    pub(crate) fn new(peers: &Peers, id: NodeId, listen: Option<SocketAddr>) -> io::Result<Tcp> {
        let (poll, mut listener) = (Poll::new()?, listen.map(TcpListener::bind).transpose()?);
        if let Some(listener) = &mut listener {
            poll.registry().register(listener, LISTENER, Interest::READABLE)?;
        }
        Ok(Tcp {
            id,
            peers: peers.clone(),
            poll,
            listener,
            connections: BTreeMap::new(),
            last_token: LISTENER,
            queues: BTreeMap::new(),
            events: VecDeque::new(),
            broken: Vec::new(),
            next_tick: Instant::now(),
        })
    }

    pub(crate) fn is_connected(&self, peer: NodeId) -> bool {
        self.connections.values().any(|it| it.peer == Some(peer))
    }

    fn add(&mut self, mut socket: TcpStream, dialled: Option<NodeId>) {
        self.last_token.0 += 1;
        let interest = Interest::READABLE | Interest::WRITABLE;
        if socket.set_nodelay(true).is_ok()
            && self.poll.registry().register(&mut socket, self.last_token, interest).is_ok()
        {
            let connection = Connection {
                socket,
                dialled,
                unsent_greeting: frame(&crate::encode(&(&self.peers.identity, self.id))).into(),
                peer: None,
                is_readable: false,
                input: Vec::new(),
                last_read: Instant::now(),
            };
            self.connections.insert(self.last_token, connection);
        }
    }

    fn accept(&mut self) {
        while let Some(Ok((socket, _))) = self.listener.as_ref().map(TcpListener::accept) {
            if self.connections.len() < CONNECTIONS_MAX {
                self.add(socket, None);
            }
        }
    }

    fn queue(&mut self, peer: NodeId) -> &mut Queue {
        let new = || Queue { bytes: VecDeque::new(), messages: 0, since: Instant::now() };
        self.queues.entry(peer).or_insert_with(new)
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
        (connection.is_readable, connection.last_read) = (true, Instant::now());
        connection.input.extend_from_slice(&buffer[..count]);
        let mut used = 0;
        while let Some((header, rest)) = connection.input[used..].split_first_chunk() {
            if *header == KEEPALIVE && connection.peer.is_some() {
                used += header.len();
                continue;
            }
            let length = u32::from_be_bytes(*header) as usize;
            if length > if connection.peer.is_some() { FRAME_BYTES_MAX } else { buffer.len() } {
                return Err(ErrorKind::InvalidData.into());
            }
            let Some(payload) = rest.get(..length) else { break };
            used += header.len() + length;
            if let Some(peer) = connection.peer {
                self.events.push_back(Event::Message(peer, payload.to_vec()));
                continue;
            }
            let peer = self.identify(payload, connection.dialled).ok_or(ErrorKind::InvalidData)?;
            if self.is_connected(peer) {
                self.close(peer);
            }
            connection.peer = Some(peer);
        }
        connection.input.drain(..used);
        Ok(())
    }

    fn identify(&self, greeting: &[u8], dialled: Option<NodeId>) -> Option<NodeId> {
        let (identity, peer): (String, NodeId) = crate::decode(greeting)?;
        let may_dial =
            peer > self.id && (peer.is_client() || peer.index() < self.peers.addresses.len());
        (identity == self.peers.identity && dialled.map_or(may_dial, |it| it == peer))
            .then_some(peer)
    }

    fn tick(&mut self) {
        self.next_tick = Instant::now() + TICK;
        self.retain(|tcp, connection| {
            // A client is silent between its calls. If it is gone, a keepalive fails.
            let is_client = connection.peer.is_some_and(NodeId::is_client);
            if !is_client && connection.last_read.elapsed() > SILENCE_MAX {
                return Err(ErrorKind::TimedOut.into());
            }
            if let Some(peer) = connection.peer
                && !tcp.queues.contains_key(&peer)
            {
                tcp.queue(peer).bytes.extend(KEEPALIVE);
            }
            Ok(())
        });
        for peer in self.queues.keys().copied().collect::<Vec<_>>() {
            if self.queues[&peer].since.elapsed() > SILENCE_MAX && !self.is_connected(peer) {
                self.close(peer);
            }
        }
        for peer in self.peers.roster.nodes() {
            if peer < self.id
                && self.connections.values().all(|it| it.dialled != Some(peer))
                && let Ok(socket) = TcpStream::connect(self.peers.addresses[peer.index()])
            {
                self.add(socket, Some(peer));
            }
        }
        // After an error such as EMFILE, the listener reports no readiness for its backlog.
        self.accept();
    }
}

impl Network for Tcp {
    fn wait(&mut self, timeout: Duration) -> io::Result<()> {
        let mut timeout = timeout.min(self.next_tick - Instant::now());
        if !self.events.is_empty() || self.connections.values().any(|it| it.is_readable) {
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
                None => self.accept(),
            }
        }
        let mut buffer = [0; 1 << 16];
        self.retain(|tcp, connection| tcp.read(connection, &mut buffer));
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
        if length > FRAME_BYTES_MAX || queue.bytes.len() + length > QUEUE_BYTES_MAX {
            eprintln!("warning: no room for a message of {length} bytes; disconnecting {to}");
            return self.close(to);
        }
        queue.bytes.extend(frame(payload));
        queue.messages = queue.messages.saturating_add(1);
    }

    fn flush(&mut self) {
        self.retain(|tcp, connection| {
            write_from(&mut connection.socket, &mut connection.unsent_greeting)?;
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
        eprintln!("warning: cannot decode a message; disconnecting {peer}");
        self.events.retain(|event| !matches!(event, Event::Message(from, _) if *from == peer));
        self.close(peer);
    }

    fn rooms(&self) -> Vec<(NodeId, u32)> {
        let room = |queue: &Queue| SEND_CAPACITY.saturating_sub(queue.messages);
        let queued = self.queues.iter().map(|(peer, queue)| (*peer, room(queue)));
        queued.chain(self.broken.iter().map(|peer| (*peer, 0))).collect()
    }
}
