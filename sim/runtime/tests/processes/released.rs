//! The data directory and the messages of release 0.1.5, which later versions must keep reading.

use crate::pair::{Pair, free_addresses};
use crate::socket::{KEEPALIVE, Socket};
use std::{fs, path::Path};

pub(crate) fn data_directory_opens_whole(pair: &mut Pair) {
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/released/1c2b9be");
    fs::create_dir_all(pair.data.join("n1")).unwrap();
    fs::copy(released.join("runtime/n1/journal"), pair.data.join("n1/journal")).unwrap();
    pair.protocol = "raft";
    pair.addresses = free_addresses(1);
    let node = pair.start("node n1");
    // The first record has the keys 1 to 3, and each of the last three records has one more.
    for key in 1..=6 {
        let value = format!(r#"{{"value":{}}}"#, 11 * key);
        pair.expect(&format!(r#"call {{"read":{{"key":{key}}}}}"#), 0, &value);
    }
    assert!(node.announcement.starts_with("n1 listens on"));
    assert_eq!(node.kill(), Vec::<String>::new());
}

pub(crate) fn messages_keep_their_bytes(pair: &mut Pair) {
    const N1_GREETING: &[u8] = b"\x0erelay (n1, n2)\x00";
    const N2_GREETING: &[u8] = b"\x0erelay (n1, n2)\x01";
    const C6_GREETING: &[u8] = b"\x0erelay (n1, n2)\x85\x80\x80\x80\x08";
    // `Ask`, from process c6.9 with the number 3, for `Write(300)`.
    const REQUEST: &[u8] = b"\x00\x06\x09\x03\x01\xac\x02";
    // `Tell`, to c6, for the same process and number, with the status `Ok(Value(300))`.
    const REPLY: &[u8] = b"\x03\x85\x80\x80\x80\x08\x06\x09\x03\x00\x00\xac\x02";

    let n1 = pair.start("node n1");
    let mut as_n2 = Socket::connect(&pair.addresses[0]);
    as_n2.send(N2_GREETING);
    assert_eq!(as_n2.receive().unwrap(), N1_GREETING);
    n1.kill();

    pair.restart();
    let mut to_n1 = Socket::connect(&pair.addresses[0]);
    to_n1.send(C6_GREETING);
    let mut to_n2 = Socket::connect(&pair.addresses[1]);
    to_n2.send(C6_GREETING);
    assert_eq!(to_n1.receive().unwrap(), N1_GREETING);
    assert_eq!(to_n2.receive().unwrap(), N2_GREETING);
    to_n1.send(REQUEST);
    assert_eq!(to_n2.receive().unwrap(), REPLY);
    assert_eq!(to_n1.receive_header(), Some(KEEPALIVE));
}
