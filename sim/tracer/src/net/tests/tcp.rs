//! TCP between two nodes.

use super::*;
use crate::ipc::Connection;
use crate::net::socket::{ERR, HUP, IN, OUT, RDHUP};
use crate::net::{MSS, SegmentKind};

/// One end of a connection that sends `data`, shuts down, and reads to the end of the stream.
struct Peer {
    id: SocketId,
    data: Vec<u8>,
    sent: usize,
    received: Vec<u8>,
    ended: bool,
}

impl Peer {
    fn new(id: SocketId, data: Vec<u8>) -> Peer {
        Peer { id, data, sent: 0, received: Vec::new(), ended: false }
    }

    /// Reads and writes only after readiness events, as with `EPOLLET`, so that a missing event
    /// stalls the transfer.
    fn react(&mut self, stack: &mut Stack, first: bool) {
        let edges = stack.take_events().iter().fold(0, |all, (_, bits)| all | bits);
        while (first || edges & OUT != 0) && self.sent < self.data.len() {
            match write(stack, self.id, &self.data[self.sent..]) {
                Err(NetError::WouldBlock) => break,
                result => self.sent += result.unwrap(),
            }
            if self.sent == self.data.len() {
                stack.shutdown(self.id, false, true).unwrap();
            }
        }
        while edges & IN != 0 && !self.ended {
            let bytes = match read(stack, self.id, 3000) {
                Err(NetError::WouldBlock) => break,
                result => result.unwrap(),
            };
            self.ended = bytes.is_empty();
            self.received.extend(bytes);
        }
    }
}

fn exchange_over_bad_link(seed: u64) -> Link {
    let max_in_flight = [1, 3, 1000][seed as usize % 3];
    let mut link = Link::with_settings(seed, TcpSettings { max_in_flight, ..Default::default() });
    (link.loss_percent, link.duplicate_percent, link.jitter) = (15, 15, 400 * MILLISECOND);
    let (client, server) = link.connect();
    if seed % 2 == 1 {
        configure(&mut link.client, client, |options| options.request_send_buffer(9000));
        configure(&mut link.client, client, |options| options.request_receive_buffer(1));
    }
    let mut client = Peer::new(client, link.random.bytes(1_200_000));
    let mut server =
        Peer::new(server, link.random.bytes(if seed % 4 == 1 { 1_100_000 } else { 9 }));
    client.react(&mut link.client, true);
    server.react(&mut link.server, true);
    while link.step(u64::MAX) {
        client.react(&mut link.client, false);
        server.react(&mut link.server, false);
    }
    assert!(client.ended && client.received == server.data, "seed {seed}");
    assert!(server.ended && server.received == client.data, "seed {seed}");
    link.client.close(client.id);
    link.server.close(server.id);
    link
}

#[test]
fn streams_survive_loss_reordering_and_duplication() {
    for seed in 0..60 {
        let link = exchange_over_bad_link(seed);
        assert!(
            link.client.sockets.iter().next().is_none()
                && link.server.sockets.iter().next().is_none()
        );
        for (_, message) in &link.log {
            assert!(message.iter().map(|packet| packet.payload().len()).sum::<usize>() <= 65536);
        }
    }
}

#[test]
fn the_seed_determines_all_packets() {
    assert!(exchange_over_bad_link(2).log == exchange_over_bad_link(2).log);
}

fn kinds(link: &Link) -> Vec<(u64, Vec<SegmentKind>)> {
    let kind = |packet: &Packet| match packet {
        Packet::Tcp(segment) => segment.kind(),
        other => panic!("unexpected {other:?}"),
    };
    let summarize = |(time, message): &(u64, Vec<Packet>)| {
        (time / MILLISECOND, message.iter().map(kind).collect())
    };
    link.log.iter().map(summarize).collect()
}

#[test]
fn writes_are_coalesced_and_acks_are_delayed_or_piggybacked() {
    use SegmentKind::{Ack, Data};
    let mut link = Link::new(0);
    let ((client, server), (other, _)) = (link.connect(), link.connect());
    configure(&mut link.server, server, |options| options.no_delay = true);
    for (id, bytes) in [(client, b"a"), (client, b"b"), (other, b"c")] {
        configure(&mut link.client, id, |options| options.no_delay = true);
        write(&mut link.client, id, bytes).unwrap();
    }
    link.run(10 * MILLISECOND);
    assert_eq!(read(&mut link.server, server, 9).unwrap(), b"ab");
    write(&mut link.server, server, b"d").unwrap();
    link.run(1000 * SECOND);
    assert_eq!(kinds(&link), [(6, vec![Data, Data]), (16, vec![Data, Ack]), (137, vec![Ack])]);
    assert_eq!((link.client.next_deadline(), link.server.next_deadline()), (None, None));
}

#[test]
fn nagle_holds_a_second_small_write_until_the_delayed_ack() {
    let mut link = Link::new(0);
    let (client, server) = link.connect();
    let mut times = Vec::new();
    for _ in 0..2 {
        let start = link.now;
        write(&mut link.client, client, b"a").unwrap();
        write(&mut link.client, client, b"b").unwrap();
        while link.server.status(server).readable < 2 {
            assert!(link.step(u64::MAX));
        }
        times.push((link.now - start) / MILLISECOND);
        read(&mut link.server, server, 9).unwrap();
        write(&mut link.server, server, b"c").unwrap();
        link.run(5 * MILLISECOND);
    }
    // The server delays its ACKs only after it has answered a request.
    assert_eq!(times, [3, 43]);
}

#[test]
fn the_first_flight_is_ten_mss_and_is_sometimes_split() {
    let mut splits = 0;
    for seed in 0..100 {
        let mut link = Link::new(seed);
        let (client, _) = link.connect();
        write(&mut link.client, client, &[0; 100_000]).unwrap();
        let messages = link.client.take_packets();
        let lengths: Vec<usize> = messages.iter().map(|list| list[0].payload().len()).collect();
        assert_eq!((lengths.iter().sum::<usize>(), lengths[0] % MSS), (14_480, 0));
        splits += lengths.len() - 1;
    }
    assert!((12..40).contains(&splits), "{splits}");
}

#[test]
fn connect_times_out_after_seven_syns() {
    let mut link = Link::new(0);
    link.loss_percent = 100;
    let id = dial(&mut link.client, SERVER);
    assert_eq!(link.client.readiness(id), 0);
    assert_eq!(link.client.connect(id, SERVER), Err(NetError::Already));
    assert_eq!(link.time_to_error(id), (127 * SECOND, NetError::TimedOut));
    let times: Vec<u64> = link.log.iter().map(|(time, _)| time / SECOND).collect();
    assert_eq!(times, [0, 1, 3, 7, 15, 31, 63]);
}

#[test]
fn a_refused_socket_can_connect_again() {
    let mut link = Link::new(0);
    let id = dial(&mut link.client, SERVER);
    link.run(SECOND);
    assert_eq!(link.client.readiness(id), IN | OUT | ERR | HUP | RDHUP);
    assert_eq!(link.client.connect(id, SERVER), Err(NetError::Refused));
    assert_eq!(link.client.readiness(id), OUT | HUP);
    listen(&mut link.server, 1);
    assert_eq!(link.client.connect(id, SERVER), Err(NetError::InProgress));
    link.run(SECOND);
    assert_eq!(link.client.connect(id, SERVER), Ok(()));
    assert_eq!(link.client.connect(id, SERVER), Err(NetError::IsConnected));
}

#[test]
fn unacknowledged_data_times_out() {
    for (user_timeout, expected) in [(None, 924_600 * MILLISECOND), (Some(SECOND), SECOND)] {
        let mut link = Link::new(0);
        let (client, _) = link.connect();
        configure(&mut link.client, client, |options| options.user_timeout = user_timeout);
        link.loss_percent = 100;
        write(&mut link.client, client, b"x").unwrap();
        assert_eq!(link.time_to_error(client), (expected, NetError::TimedOut));
        assert_eq!(link.log.len(), if user_timeout.is_some() { 3 } else { 16 });
    }
}

#[test]
fn keepalive_detects_only_a_dead_peer() {
    let mut link = Link::new(0);
    let (client, _) = link.connect();
    configure(&mut link.client, client, |options| {
        (options.keepalive, options.keepalive_count) = (true, 3);
        (options.keepalive_idle, options.keepalive_interval) = (10 * SECOND, SECOND);
    });
    link.run(105 * SECOND);
    assert_eq!((link.client.readiness(client), link.log.len()), (OUT, 20));
    link.loss_percent = 100;
    let (elapsed, error) = link.time_to_error(client);
    assert_eq!((elapsed / SECOND, error), (8, NetError::TimedOut));
}

#[test]
fn a_closed_window_blocks_the_writer_and_reopens_despite_a_lost_update() {
    let mut link = Link::new(0);
    let (client, server) = link.connect();
    let mut total = 0;
    while let Ok(count) = write(&mut link.client, client, &[0; 500_000]) {
        total += count;
        link.run(1000 * SECOND);
    }
    assert_eq!((total, link.client.readiness(client)), (2 << 20, 0));
    assert_eq!(read(&mut link.server, server, total).unwrap().len(), 1 << 20);
    assert_eq!(link.server.take_packets().len(), 1);
    link.run(121 * SECOND);
    assert_eq!(link.client.readiness(client), OUT);
}

#[test]
fn an_orphan_finishes_sending_and_is_freed() {
    let mut link = Link::new(0);
    let (client, server) = link.connect();
    write(&mut link.client, client, &[7; 200_000]).unwrap();
    link.client.close(client);
    link.run(SECOND);
    assert_eq!(link.server.readiness(server), IN | OUT | RDHUP);
    assert_eq!(read(&mut link.server, server, usize::MAX).unwrap(), [7; 200_000]);
    link.run(60 * SECOND);
    assert!(link.client.sockets.iter().next().is_none());
}

#[test]
fn writing_to_a_closed_peer_breaks_the_pipe() {
    let mut link = Link::new(0);
    let (client, server) = link.connect();
    link.server.close(server);
    link.run(SECOND);
    assert_eq!(write(&mut link.client, client, b"x"), Ok(1));
    link.run(SECOND);
    assert_eq!(read(&mut link.client, client, 1), Ok(Vec::new()));
    assert_eq!(write(&mut link.client, client, b"x"), Err(NetError::BrokenPipe));
}

#[test]
fn close_resets_with_unread_data_or_zero_linger() {
    for linger in [false, true] {
        let mut link = Link::new(0);
        let (client, server) = link.connect();
        if linger {
            configure(&mut link.server, server, |options| options.reset_on_close = true);
        } else {
            write(&mut link.client, client, b"unread").unwrap();
            link.run(SECOND);
        }
        write(&mut link.server, server, b"bye").unwrap();
        link.server.close(server);
        link.run(SECOND);
        assert_eq!(read(&mut link.client, client, 9).unwrap(), b"bye");
        assert_eq!(read(&mut link.client, client, 9), Err(NetError::Reset));
        assert_eq!(read(&mut link.client, client, 9), Ok(Vec::new()));
    }
}

#[test]
fn a_rebooted_server_resets_old_connections() {
    let mut link = Link::new(0);
    let (client, _) = link.connect();
    link.server = Stack::new(*SERVER.ip(), TcpSettings::default(), 9);
    write(&mut link.client, client, b"x").unwrap();
    assert_eq!(link.time_to_error(client), (2 * MILLISECOND, NetError::Reset));
}

#[test]
fn a_rebooted_client_can_reuse_a_live_tuple() {
    let mut link = Link::new(0);
    let (old, server) = link.connect();
    let local = link.client.status(old).local;
    listen(&mut link.server, 1);
    link.client = Stack::new(CLIENT, TcpSettings::default(), 9);
    let new = link.client.open(Protocol::Tcp, false);
    link.client.bind(new, local).unwrap();
    assert_eq!(link.client.connect(new, SERVER), Err(NetError::InProgress));
    link.run(10 * MILLISECOND);
    assert_eq!(link.client.connect(new, SERVER), Ok(()));
    assert_eq!(link.server.take_error(server), Some(NetError::Reset));
}

#[test]
fn old_duplicates_cannot_replay_a_connection() {
    let mut link = Link::new(0);
    let listener = listen(&mut link.server, 1);
    let client = dial(&mut link.client, SERVER);
    link.run(SECOND);
    write(&mut link.client, client, b"withdraw").unwrap();
    link.run(SECOND);
    let server = link.server.accept(listener).unwrap();
    link.server.close(server);
    for packet in link.log.iter().flat_map(|(_, message)| message.clone()) {
        link.server.receive(packet);
    }
    assert_eq!(link.server.accept(listener), Err(NetError::WouldBlock));
}

#[test]
fn time_wait_needs_no_timer_and_blocks_bind_for_a_minute() {
    let mut link = Link::new(0);
    let (client, server) = link.connect();
    let established = vec![Connection { peer: SERVER, outgoing: true, is_unread: false }];
    assert_eq!(link.client.take_connections(), Some(established));
    assert_eq!(link.client.take_connections(), None);
    link.server.close(server);
    link.run(SECOND);
    link.client.close(client);
    link.run(SECOND);
    assert_eq!(link.client.take_connections(), Some(Vec::new()));
    assert_eq!(link.server.next_deadline(), None);
    assert!(link.server.proc_table(true, false, &|_| 1).contains(" 06 "));
    let restarted = link.server.open(Protocol::Tcp, false);
    assert_eq!(link.server.bind(restarted, ANY), Err(NetError::AddressInUse));
    link.run(60 * SECOND);
    assert!(!link.server.proc_table(true, false, &|_| 1).contains(" 06 "));
    assert_eq!(link.server.bind(restarted, ANY), Ok(()));
}
