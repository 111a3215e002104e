//! Two stacks, joined by a seeded link that can lose, reorder and duplicate messages.

mod arbitrary;
mod local;
mod tcp;
mod udp;

use super::{NetError, Options, Packet, Protocol, SECOND, SocketId, Stack, TcpSettings};
use crate::random::Random;
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};

const MILLISECOND: u64 = SECOND / 1000;
const CLIENT: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 1);
const SERVER: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(10, 0, 0, 2), 80);
const ANY: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 80);

struct Link {
    client: Stack,
    server: Stack,
    now: u64,
    random: Random,
    loss_percent: u64,
    duplicate_percent: u64,
    jitter: u64,
    /// The messages in transit, by arrival time and serial number.
    in_transit: BTreeMap<(u64, u64), Vec<Packet>>,
    /// Every message, with the time at which it was sent.
    log: Vec<(u64, Vec<Packet>)>,
}

impl Link {
    fn new(seed: u64) -> Link {
        Link::with_settings(seed, TcpSettings::default())
    }

    fn with_settings(seed: u64, settings: TcpSettings) -> Link {
        Link {
            client: Stack::new(CLIENT, settings, seed + 1000),
            server: Stack::new(*SERVER.ip(), settings, seed + 2000),
            now: 0,
            random: Random::new(seed),
            loss_percent: 0,
            duplicate_percent: 0,
            jitter: 0,
            in_transit: BTreeMap::new(),
            log: Vec::new(),
        }
    }

    fn flush(&mut self) {
        for message in [self.client.take_packets(), self.server.take_packets()].concat() {
            let copies = 1 + u64::from(self.random.below(100) < self.duplicate_percent);
            for _ in 0..copies {
                if self.random.below(100) >= self.loss_percent {
                    let arrival = self.now + MILLISECOND + self.random.below(self.jitter + 1);
                    let serial = self.log.len() as u64;
                    self.in_transit.insert((arrival, serial), message.clone());
                }
            }
            self.log.push((self.now, message));
        }
    }

    /// Runs the next event. Returns false if no event is due by the time `limit`.
    fn step(&mut self, limit: u64) -> bool {
        self.flush();
        let arrival = self.in_transit.keys().next().map(|&(time, _)| time);
        let times = [arrival, self.client.next_deadline(), self.server.next_deadline()];
        let Some(next) = times.into_iter().flatten().min().filter(|&time| time <= limit) else {
            return false;
        };
        self.set_time(next);
        if arrival == Some(next) {
            for packet in self.in_transit.pop_first().unwrap().1 {
                self.client.receive(packet.clone());
                self.server.receive(packet);
            }
        }
        true
    }

    fn set_time(&mut self, now: u64) {
        self.now = now;
        self.client.set_time(now);
        self.server.set_time(now);
    }

    fn run(&mut self, duration: u64) {
        let end = self.now + duration;
        while self.step(end) {}
        self.set_time(end);
    }

    /// Returns the time that passes until the client's socket fails, and its error.
    fn time_to_error(&mut self, id: SocketId) -> (u64, NetError) {
        let start = self.now;
        loop {
            if let Some(error) = self.client.take_error(id) {
                return (self.now - start, error);
            }
            assert!(self.step(start + 10_000 * SECOND), "the socket never failed");
        }
    }

    /// Returns the client's and the server's end of a new connection.
    fn connect(&mut self) -> (SocketId, SocketId) {
        let listener = listen(&mut self.server, 8);
        let client = dial(&mut self.client, SERVER);
        while self.server.readiness(listener) == 0 {
            assert!(self.step(u64::MAX), "the handshake stalled");
        }
        assert_eq!(self.client.connect(client, SERVER), Ok(()));
        let server = self.server.accept(listener).unwrap();
        self.server.close(listener);
        self.log.clear();
        (client, server)
    }
}

fn listen(stack: &mut Stack, backlog: usize) -> SocketId {
    let id = stack.open(Protocol::Tcp, false);
    configure(stack, id, |options| options.reuse_address = true);
    stack.bind(id, ANY).unwrap();
    stack.listen(id, backlog).unwrap();
    id
}

fn dial(stack: &mut Stack, to: SocketAddrV4) -> SocketId {
    let id = stack.open(Protocol::Tcp, false);
    assert_eq!(stack.connect(id, to), Err(NetError::InProgress));
    id
}

fn configure(stack: &mut Stack, id: SocketId, change: impl FnOnce(&mut Options)) {
    let mut options = stack.options(id).clone();
    change(&mut options);
    stack.set_options(id, options);
}

fn write(stack: &mut Stack, id: SocketId, bytes: &[u8]) -> Result<usize, NetError> {
    let count = stack.write_room(id)?.min(bytes.len());
    stack.write(id, &bytes[..count]);
    Ok(count)
}

fn read(stack: &mut Stack, id: SocketId, limit: usize) -> Result<Vec<u8>, NetError> {
    let bytes = stack.peek(id, limit)?;
    stack.consume(id, bytes.len());
    Ok(bytes)
}
