//! Tests of a node's limits on clients, and of its warnings about peers.

use crate::pair::{NodeProcess, PROTOCOL_VARIABLE, Pair, free_addresses};
use crate::{relay::Packet, socket::Socket};
use squall::prelude::*;
use std::{io::Write, process::Command};

/// Connects to n1, and returns `None` if it refuses.
fn greet(pair: &Pair, sender: NodeId) -> Option<Socket> {
    let mut socket = Socket::connect(&pair.addresses[0]);
    socket.send(&postcard::to_stdvec(&("relay (n1, n2)", sender)).unwrap());
    socket.receive().map(|_| socket)
}

pub(crate) fn clients_and_silent_connections_cannot_lock_out_a_peer(pair: &mut Pair) {
    let node = pair.command("node n1");
    let mut limited = Command::new("sh");
    limited.args(["-c", r#"ulimit -n 80 && exec "$0" "$@""#]).arg(node.get_program());
    limited.args(node.get_args()).env(PROTOCOL_VARIABLE, pair.protocol);
    let n1 = NodeProcess::start(limited);
    let clients: Vec<_> = (0..100).map_while(|index| greet(pair, NodeId::client(index))).collect();
    assert_eq!(clients.len(), 14);
    n1.expect_warning("n1 refuses new clients: it has its limit of 14");
    let _silent: Vec<_> = (0..100).map(|_| Socket::connect(&pair.addresses[0])).collect();
    assert!(greet(pair, NodeId::node(1)).is_some());
    n1.kill();
}

pub(crate) fn incomplete_frames_of_all_clients_share_a_limit(pair: &mut Pair) {
    pair.restart();
    let mut clients = Vec::new();
    for (index, mebibytes) in [(0, 15), (1, 9), (2, 9)] {
        let mut client = greet(pair, NodeId::client(index)).unwrap();
        client.stream.write_all(&(16_u32 << 20).to_be_bytes()).unwrap();
        client.stream.write_all(&vec![0; mebibytes << 20]).unwrap();
        clients.push(client);
    }
    pair.nodes[0].expect_warning("clients' incomplete messages exceed 32 MiB");
    assert_eq!(clients[0].receive(), None);
    pair.expect("call read", 0, ":0}");
}

pub(crate) fn queues_of_all_clients_share_a_limit(pair: &mut Pair) {
    pair.restart();
    let mut clients = Vec::new();
    for index in 0..3 {
        let mut client = greet(pair, NodeId::client(index)).unwrap();
        let process = squall_check::Process::for_client(index + 1);
        let request = Request::<Register>::new(process, 1, RegisterOp::Write(9035));
        client.send(&postcard::to_stdvec(&Packet::Ask(request)).unwrap());
        clients.push(client);
    }
    pair.nodes[0].expect_warning("the messages queued for clients exceed 64 MiB");
    pair.expect("call read", 0, ":0}");
}

pub(crate) fn different_numbers_of_peers_are_reported_on_both_sides(pair: &mut Pair) {
    let addresses = free_addresses(3);
    pair.addresses = addresses[..2].to_vec();
    let n1 = pair.start("node n1");
    pair.addresses = addresses;
    let n2 = pair.start("node n2");
    n1.expect_warning("n1 has relay (n1, n2), but a node at 127.0.0.1 has relay (n1, n2, n3)");
    n2.expect_warning("n2 has relay (n1, n2, n3), but a node at 127.0.0.1 has relay (n1, n2)");
    n1.kill();
    n2.kill();
}

pub(crate) fn different_orders_of_peers_are_reported_on_both_sides(pair: &mut Pair) {
    pair.addresses = free_addresses(3);
    let n1 = pair.start("node n1");
    pair.addresses.swap(0, 1);
    let n3 = pair.start("node n3");
    n1.expect_warning("n3 at 127.0.0.1 has another node at the address of n1");
    let address = &pair.addresses[1];
    n3.expect_warning(&format!("n3 has n2 at {address}, but that is the address of n1"));
    n1.kill();
    n3.kill();
}

pub(crate) fn node_starts_although_a_peer_is_unresolvable(pair: &mut Pair) {
    // `getaddrinfo` rejects an empty label without a DNS query.
    pair.addresses[0] = "empty..label:7001".to_string();
    let n2 = pair.start("node n2");
    n2.expect_warning("cannot resolve empty..label:7001, the address of n1");
    n2.kill();
    pair.expect("node n1", 2, "n1 needs this address, or --listen");
    pair.addresses[0] = "no-port".to_string();
    pair.expect("node n2", 2, "`no-port` in --peers: expected HOST:PORT");
}
