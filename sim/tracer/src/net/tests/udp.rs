//! UDP between two nodes.

use super::*;
use crate::net::Envelope;

fn to(destination: Option<SocketAddrV4>) -> Envelope {
    Envelope { to: destination, ..Envelope::default() }
}

fn sockets(link: &mut Link) -> (SocketId, SocketId) {
    let server = link.server.open(Protocol::Udp, false);
    link.server.bind(server, ANY).unwrap();
    (link.client.open(Protocol::Udp, false), server)
}

#[test]
fn each_datagram_is_a_message_and_a_full_buffer_drops_them() {
    let mut link = Link::new(0);
    let (client, server) = sockets(&mut link);
    configure(&mut link.server, server, |options| options.request_receive_buffer(2000));
    for index in 0..5 {
        link.client.send_datagram(client, vec![index; 1000], to(Some(SERVER))).unwrap();
    }
    link.run(SECOND);
    assert_eq!(link.log.len(), 5);
    let source = SocketAddrV4::new(CLIENT, link.client.status(client).local.port());
    for index in 0..3 {
        let datagram = link.server.read_datagram(server, false).unwrap().unwrap();
        assert_eq!((datagram.source, datagram.payload), (source, vec![index; 1000]));
    }
    assert_eq!(link.server.read_datagram(server, false), Err(NetError::WouldBlock));
}

#[test]
fn only_a_connected_socket_learns_of_a_closed_port() {
    let mut link = Link::new(0);
    let client = link.client.open(Protocol::Udp, false);
    link.client.send_datagram(client, vec![1], to(Some(SERVER))).unwrap();
    link.run(SECOND);
    assert_eq!(link.client.read_datagram(client, false), Err(NetError::WouldBlock));
    link.client.connect(client, SERVER).unwrap();
    link.client.send_datagram(client, vec![1], to(None)).unwrap();
    link.run(SECOND);
    assert_eq!(link.client.read_datagram(client, false), Err(NetError::Refused));
    assert_eq!(link.client.read_datagram(client, false), Err(NetError::WouldBlock));
}

#[test]
fn a_connected_socket_receives_only_from_its_peer() {
    let mut link = Link::new(0);
    let (client, server) = sockets(&mut link);
    link.server.connect(server, SocketAddrV4::new(CLIENT, 7)).unwrap();
    link.client.send_datagram(client, vec![1], to(Some(SERVER))).unwrap();
    link.run(SECOND);
    link.server.disconnect(server);
    link.client.send_datagram(client, vec![2], to(Some(SERVER))).unwrap();
    link.run(SECOND);
    assert_eq!(link.server.read_datagram(server, false).unwrap().unwrap().payload, [2]);
}

#[test]
fn sending_needs_a_destination_and_a_valid_size() {
    let mut link = Link::new(0);
    let (id, _) = sockets(&mut link);
    let mut send = |length, peer| link.client.send_datagram(id, vec![0; length], to(peer));
    assert_eq!(send(1, None), Err(NetError::DestinationRequired));
    assert_eq!(send(65_508, Some(SERVER)), Err(NetError::MessageSize));
    assert_eq!(send(65_507, Some(SERVER)), Ok(()));
}
