//! Tests of `Client` and of the command `call`.

use crate::pair::{Pair, TIMEOUT};
use crate::relay::{Packet, Relay};
use crate::socket::{KEEPALIVE, Socket};
use squall::prelude::*;
use squall_check::command::{CheckOptions, check_file};
use squall_runtime::Client;
use std::{fs::File, io::Write, net::TcpListener, thread, time::Duration};

/// Plays the only node of a cluster: accepts a client, and answers one request with 5.
fn serve_one_request(listener: &TcpListener) -> Socket {
    loop {
        let (stream, _) = listener.accept().unwrap();
        let mut socket = Socket::new(stream);
        if socket.receive().is_none() {
            continue;
        }
        socket.send(&postcard::to_stdvec(&("relay (n1)", NodeId::node(0))).unwrap());
        let Some(payload) = socket.receive() else { continue };
        let Ok(Packet::Ask(request)) = postcard::from_bytes(&payload) else { panic!() };
        let reply = Packet::Tell(NodeId::client(0), request.reply(RegisterAnswer::Value(5)));
        socket.send(&postcard::to_stdvec(&reply).unwrap());
        return socket;
    }
}

/// Reads the register while `serve` plays the node in another thread.
fn read_during(
    client: &mut Client<Relay>,
    serve: impl FnOnce() -> Socket + Send + 'static,
) -> Socket {
    let node = thread::spawn(serve);
    assert_eq!(client.call(RegisterOp::Read, TIMEOUT).unwrap(), RegisterAnswer::Value(5));
    node.join().unwrap()
}

pub(crate) fn idle_client_reconnects_before_it_sends(_: &mut Pair) {
    let listener = std::sync::Arc::new(TcpListener::bind("127.0.0.1:0").unwrap());
    let mut client = Client::<Relay>::new(&listener.local_addr().unwrap().to_string(), ()).unwrap();
    let serve = move || serve_one_request(&listener);

    // The end of the connection waits behind keepalives that the client has not read.
    let mut socket = read_during(&mut client, serve.clone());
    socket.stream.write_all(&KEEPALIVE.repeat(10)).unwrap();
    drop(socket);
    let mut socket = read_during(&mut client, serve.clone());

    // A host that lost power sends nothing more. Any pause at least this long makes a client idle.
    socket.stream.write_all(&KEEPALIVE).unwrap();
    thread::sleep(Duration::from_millis(600));
    read_during(&mut client, move || {
        for _ in 0..3 {
            assert!(socket.receive_header().is_none_or(|header| header == KEEPALIVE));
        }
        drop(socket);
        serve()
    });
}

pub(crate) fn exit_code_one_means_no_effect(pair: &mut Pair) {
    let unreachable = pair.command("call read --timeout 1ms").output().unwrap();
    assert_eq!(unreachable.status.code(), Some(1));
    pair.restart();
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let mut write = pair.command(r#"call {"write":3} --timeout 100s"#);
    assert_eq!(write.stdout(writer).output().unwrap().status.code(), Some(4));
    pair.expect("call read", 0, ":3}");
}

pub(crate) fn history_of_several_clients_reveals_a_lost_disk(pair: &mut Pair) {
    pair.protocol = "raft";
    pair.addresses.truncate(1);
    pair.restart();
    let path = pair.data.join("history.jsonl");
    let call = |pair: &Pair, operation: &str| {
        let mut command = pair.command(&format!("call {operation} --timeout 100s --history"));
        assert!(command.arg(&path).output().unwrap().status.success());
    };
    let check = || check_file(File::open(&path).unwrap(), &CheckOptions::default()).unwrap();
    call(pair, r#"{"write":{"key":0,"value":4}}"#);
    call(pair, r#"{"read":{"key":0}}"#);
    assert_eq!((check().said.exit_code(), check().answered), (0, 2));
    pair.kill();
    std::fs::remove_dir_all(pair.data.join("n1")).unwrap();
    pair.restart();
    call(pair, r#"{"read":{"key":0}}"#);
    assert_eq!(check().said.exit_code(), 1);
}
