//! Binding, the loopback interface and the simulator's clients.

use super::*;
use crate::ipc::{ClientAction, ClientEvent, ClientId};
use crate::net::Device;
use crate::net::socket::{HUP, IN, OUT, RDHUP};

const LOOPBACK: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::LOCALHOST, 80);

fn stack() -> Stack {
    Link::new(0).server
}

#[test]
fn loopback_is_synchronous_and_has_back_pressure() {
    let mut stack = stack();
    let listener = listen(&mut stack, 1);
    let client = dial(&mut stack, LOOPBACK);
    assert_eq!(stack.pending_peer(listener), Ok(stack.status(client).local));
    let server = stack.accept(listener).unwrap();
    let bytes = vec![1; 3 << 20];
    assert_eq!(write(&mut stack, client, &bytes), Ok(1 << 20));
    assert_eq!(write(&mut stack, client, &bytes), Ok(1 << 20));
    assert_eq!(write(&mut stack, client, &bytes), Err(NetError::WouldBlock));
    assert_eq!((stack.take_packets(), stack.next_deadline()), (Vec::new(), None));
    stack.take_events();
    assert_eq!(read(&mut stack, server, usize::MAX).unwrap().len(), 1 << 20);
    assert!(stack.take_events().contains(&(client, OUT)));
    stack.shutdown(client, false, true).unwrap();
    assert_eq!(stack.readiness(server), IN | OUT | RDHUP);
    stack.shutdown(server, false, true).unwrap();
    assert_eq!(stack.readiness(client), IN | OUT | RDHUP | HUP);
    assert_eq!(stack.take_connections(), None);
}

#[test]
fn a_full_backlog_delays_connections_and_closing_the_listener_resets_them() {
    let mut stack = stack();
    let listener = listen(&mut stack, 1);
    let clients = [(); 3].map(|()| dial(&mut stack, LOOPBACK));
    assert_eq!(clients.map(|id| stack.readiness(id)), [OUT, OUT, 0]);
    stack.accept(listener).unwrap();
    stack.set_time(SECOND);
    assert_eq!(stack.readiness(clients[2]), OUT);
    stack.close(listener);
    let reset = Some(NetError::Reset);
    assert_eq!(clients.map(|id| stack.take_error(id)), [None, reset, reset]);
}

#[test]
fn bind_conflicts_follow_linux() {
    let second_bind = |ipv6, change: fn(&mut Options), listens: bool| {
        let mut stack = stack();
        let ids = [stack.open(Protocol::Tcp, ipv6), stack.open(Protocol::Tcp, false)];
        configure(&mut stack, ids[0], change);
        configure(&mut stack, ids[1], change);
        configure(&mut stack, ids[1], |options| options.v6_only = false);
        stack.bind(ids[0], ANY).unwrap();
        if listens {
            stack.listen(ids[0], 1).unwrap();
        }
        stack.bind(ids[1], SERVER)
    };
    let in_use = Err(NetError::AddressInUse);
    assert_eq!(second_bind(false, |_| (), false), in_use);
    assert_eq!(second_bind(true, |_| (), false), in_use);
    assert_eq!(second_bind(true, |options| options.v6_only = true, true), Ok(()));
    assert_eq!(second_bind(false, |options| options.reuse_address = true, false), Ok(()));
    assert_eq!(second_bind(false, |options| options.reuse_address = true, true), in_use);
    assert_eq!(second_bind(false, |options| options.reuse_port = true, true), Ok(()));
}

#[test]
fn an_orphan_whose_peer_never_closes_blocks_bind_for_a_minute() {
    let mut stack = stack();
    let listener = listen(&mut stack, 1);
    dial(&mut stack, LOOPBACK);
    let server = stack.accept(listener).unwrap();
    stack.close(listener);
    stack.close(server);
    let restarted = stack.open(Protocol::Tcp, false);
    stack.set_time(59 * SECOND);
    assert_eq!(stack.bind(restarted, ANY), Err(NetError::AddressInUse));
    stack.set_time(60 * SECOND);
    assert_eq!(stack.bind(restarted, ANY), Ok(()));
}

#[test]
fn a_listener_on_one_device_refuses_connections_to_the_other() {
    for (device, own, other) in
        [(Device::Loopback, LOOPBACK, SERVER), (Device::Ethernet, SERVER, LOOPBACK)]
    {
        let mut stack = stack();
        let listener = listen(&mut stack, 1);
        configure(&mut stack, listener, |options| options.device = Some(device));
        let clients = [dial(&mut stack, own), dial(&mut stack, other)];
        assert_eq!(clients.map(|id| stack.take_error(id)), [None, Some(NetError::Refused)]);
    }
}

#[test]
fn reuse_port_spreads_connections() {
    let mut stack = stack();
    let listeners = [(); 2].map(|()| {
        let id = stack.open(Protocol::Tcp, false);
        configure(&mut stack, id, |options| options.reuse_port = true);
        stack.bind(id, ANY).unwrap();
        stack.listen(id, 100).unwrap();
        id
    });
    for _ in 0..60 {
        dial(&mut stack, SERVER);
    }
    assert!(listeners.iter().all(|&id| stack.status(id).accept_queue > 15));
}

#[test]
fn foreign_addresses_are_rejected() {
    let mut stack = stack();
    let id = stack.open(Protocol::Tcp, false);
    assert_eq!(stack.bind(id, SocketAddrV4::new(CLIENT, 1)), Err(NetError::AddressNotAvailable));
    let outside = SocketAddrV4::new(Ipv4Addr::new(192, 0, 2, 1), 80);
    assert_eq!(stack.connect(id, outside), Err(NetError::NetworkUnreachable));
}

#[test]
fn a_client_sees_refusal_data_and_close() {
    let mut stack = stack();
    let connect = || ClientAction::Connect { from: Ipv4Addr::new(10, 1, 0, 1), port: 80 };
    let (refused, id) = (ClientId(1), ClientId(2));
    stack.client(refused, connect());
    stack.client(refused, ClientAction::Send(b"ignored".to_vec()));
    assert_eq!(stack.take_client_events(), [(refused, ClientEvent::Closed)]);
    let listener = listen(&mut stack, 1);
    assert_eq!(stack.take_listening(), [80]);
    stack.client(id, connect());
    stack.client(id, ClientAction::Send(b"ping".to_vec()));
    let server = stack.accept(listener).unwrap();
    assert_eq!(read(&mut stack, server, 9).unwrap(), b"ping");
    assert_eq!(stack.take_connections().unwrap().len(), 1);
    assert_eq!(stack.proc_table(true, false, &|_| 1).lines().count(), 3);
    for _ in 0..3 {
        assert_eq!(write(&mut stack, server, &vec![5; 1 << 20]), Ok(1 << 20));
    }
    stack.shutdown(server, false, true).unwrap();
    assert_eq!(read(&mut stack, server, 9), Ok(Vec::new()));
    let events = [ClientEvent::Connected, ClientEvent::Data(vec![5; 3 << 20]), ClientEvent::Closed];
    assert!(stack.take_client_events() == events.map(|event| (id, event)));
    assert_eq!(stack.sockets.iter().len(), 2);
}

#[test]
fn a_client_can_reset_its_connection() {
    let mut stack = stack();
    let listener = listen(&mut stack, 1);
    stack.client(ClientId(1), ClientAction::Connect { from: Ipv4Addr::new(10, 1, 0, 1), port: 80 });
    stack.client(ClientId(1), ClientAction::Reset);
    let server = stack.accept(listener).unwrap();
    assert_eq!(read(&mut stack, server, 1), Err(NetError::Reset));
    assert_eq!(stack.take_client_events(), [(ClientId(1), ClientEvent::Connected)]);
}

#[test]
fn proc_tables_have_the_format_of_linux() {
    let mut stack = stack();
    let id = stack.open(Protocol::Tcp, true);
    stack.bind(id, LOOPBACK).unwrap();
    stack.listen(id, 1).unwrap();
    assert_eq!(stack.proc_table(true, false, &|_| 42).lines().count(), 1);
    let table = stack.proc_table(true, true, &|_| 42);
    let fields: Vec<&str> = table.lines().nth(1).unwrap().split_whitespace().collect();
    let local = "0000000000000000FFFF00000100007F:0050";
    assert_eq!([fields[1], fields[3], fields[9]], [local, "0A", "42"]);
}
