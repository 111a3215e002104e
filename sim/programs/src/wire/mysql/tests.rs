//! Transcripts of conversations in MySQL's protocol.

use super::handshake::Capabilities;
use super::packets::MAX_LENGTH;
use crate::wire::Side::{Client, Server};
use crate::wire::payload::{Preview, describe};
use crate::wire::testing::{self, Turn, mysql_greeting, mysql_login, mysql_packet as packet};
use crate::wire::{ConnectionDecoder, Detail, Event, Output, Side, Undecodable};

const OK: &[u8] = b"\0\0\0\x02\0\0\0";
const EOF: &[u8] = b"\xfe\0\0\x02\0";
/// The OK packet that replaces [`EOF`].
const OK_AS_EOF: &[u8] = b"\xfe\0\0\x02\0\0\0";
const DEFINITION: &[u8] = b"\x03def";

fn commands(payloads: &[&[u8]]) -> (Side, Vec<u8>) {
    (Client, payloads.iter().flat_map(|payload| packet(0, payload)).collect())
}

fn response(payloads: &[&[u8]]) -> (Side, Vec<u8>) {
    let packets = payloads.iter().zip(1..).map(|(payload, sequence)| packet(sequence, payload));
    (Server, Vec::from_iter(packets).concat())
}

/// Returns the events of `turns`, which follow a login with these capabilities.
fn transcribe(capabilities: u64, turns: &[(Side, Vec<u8>)]) -> Vec<String> {
    let turns: Vec<Turn<'_>> = turns.iter().map(|(side, bytes)| (*side, &bytes[..])).collect();
    let (greeting, login) = (mysql_greeting(), mysql_login(capabilities));
    let opening = [(Server, &greeting[..]), (Client, &login), (Server, &packet(2, OK))];
    testing::transcribe(&opening, &turns).split_off(2)
}

#[test]
fn authentication_is_one_call_without_credentials() {
    let lines = testing::transcribe(
        &[(Server, &mysql_greeting())],
        &[
            (Client, &mysql_login(0)),
            (Server, &packet(2, b"\xfemysql_clear_password\0")),
            (Client, &packet(3, b"secret\0")),
            (Server, &packet(4, b"\xff\x15\x04#28000denied")),
        ],
    );
    let expected = [
        "mysql STARTUP 'ann' 'shop'",
        r#"Code(0, "28000")"#,
        r#"Status(0, Failed("ERROR 1045 (28000) denied"))"#,
        "End(0)",
    ];
    assert_eq!(lines, expected);
}

#[test]
fn results_errors_and_transactions_are_decoded() {
    let turns = [
        commands(&[b"\x03begin; SELECT a"]),
        response(&[b"\0\0\0\x09\0\0\0", b"\x01", DEFINITION, EOF, b"\0", b"\xfe\0\0\x01\0"]),
        commands(&[b"\x03INSERT", b"\x03UPDATE", b"\x0e"]),
        response(&[b"\xff\xff\xff\x01", b"\xff\x26\x04#23000twice", b"\xff\xbd\x04#40001lock", OK]),
    ];
    let expected = [
        "mysql BEGIN `begin; SELECT a`",
        r#"Code(0, "OK 0")"#,
        r"Body \x00",
        r#"Code(0, "ROWS 1")"#,
        "InTransaction",
        "End(0)",
        "mysql INSERT `INSERT`",
        "mysql UPDATE `UPDATE`",
        "mysql PING",
        r#"Code(0, "23000")"#,
        r#"Status(0, Rejected("ERROR 1062 (23000) twice"))"#,
        "InTransaction",
        "End(0)",
        r#"Code(0, "40001")"#,
        r#"Status(0, Rejected("ERROR 1213 (40001) lock"))"#,
        "End(0)",
        "End(0)",
    ];
    assert_eq!(transcribe(0, &turns), expected);
}

#[test]
fn executions_reuse_types_and_close_has_no_response() {
    let execute = b"\x17\x07\0\0\0\0\x01\0\0\0".as_slice();
    let first = [execute, b"\0\x01\x01\0\xfe\0\xff\x02hi"].concat();
    let turns = [
        commands(&[b"\x16DO ?, ?"]),
        response(&[b"\0\x07\0\0\0\0\0\x02\0\0\0\0", DEFINITION, DEFINITION, EOF]),
        commands(&[&first, &[execute, b"\x01\0\x02ho"].concat()]),
        commands(&[b"\x18\x07\0\0\0\x01\0long", &[execute, b"\0\0\x05"].concat()]),
        commands(&[b"\x19\x07\0\0\0", execute]),
    ];
    let expected = [
        "mysql PREPARE `DO ?, ?`",
        "End(0)",
        "mysql DO `DO ?, ?` '-1' 'hi'",
        "mysql DO `DO ?, ?` NULL 'ho'",
        "notifies mysql SEND_LONG_DATA",
        "mysql DO `DO ?, ?` '5' 'long'",
        "notifies mysql CLOSE",
        "mysql EXECUTE",
    ];
    assert_eq!(transcribe(0, &turns), expected);
}

#[test]
fn mariadb_pipelines_an_execution_and_omits_cached_metadata() {
    let execute = [
        b"\x17\xff\xff\xff\xff\0\x01\0\0\0\0\x01\x05\0\x0c\0\x0b\0".as_slice(),
        &0.5_f64.to_le_bytes(),
        b"\x07\xe9\x07\x01\x02\x03\x04\x05\x08\x01\x01\0\0\0\x02\x03\x04",
    ];
    for (capability, eof, last) in
        [(0, &[EOF][..], EOF), (Capabilities::DEPRECATE_EOF, &[], OK_AS_EOF)]
    {
        let prepared = b"\0\x01\0\0\0\x01\0\x03\0\0\0\0".as_slice();
        let turns = [
            commands(&[b"\x16DO '?',?,?,?", &execute.concat()]),
            response(&[&[prepared][..], &[DEFINITION; 3], eof, &[DEFINITION], eof].concat()),
            response(&[&[b"\x01\0".as_slice()][..], eof, &[b"\0\x04", last]].concat()),
        ];
        let expected = [
            r"mysql DO `DO \'?\',?,?,?` '0.5' '2025-01-02 03:04:05' '-26:03:04'",
            "End(0)",
            r"Body \x00\x04",
            r#"Code(0, "ROWS 1")"#,
            "End(0)",
        ];
        assert_eq!(transcribe(capability | Capabilities::CACHE_METADATA, &turns)[1..], expected);
    }
}

#[test]
fn query_attributes_are_skipped() {
    let turns = [
        commands(&[b"\x03\0\x01DO 1", b"\x03\x01\x01\0\x01\xfe\0\x01a\x01bDO 2", b"\x16DO ?"]),
        commands(&[b"\x17\xff\xff\xff\xff\x08\x01\0\0\0\x02\0\x01\x01\x80\0\xfe\0\x01a\xff\x01b"]),
    ];
    let expected =
        ["mysql DO `DO 1`", "mysql DO `DO 2`", "mysql PREPARE `DO ?`", "mysql DO `DO ?` '255'"];
    assert_eq!(transcribe(Capabilities::QUERY_ATTRIBUTES, &turns), expected);
}

#[test]
fn cursor_and_uploaded_file_keep_the_order() {
    let turns = [
        commands(&[b"\x17\x01\0\0\0\x01\x01\0\0\0"]),
        response(&[b"\x01", DEFINITION, b"\xfe\0\0\x40\0"]),
        commands(&[b"\x03LOAD"]),
        response(&[b"\xfbfile"]),
        commands(&[b"\x03data", b""]),
        response(&[b"\0\x01\0\x02\0\0\0"]),
    ];
    let expected = ["mysql EXECUTE", "End(0)", "mysql LOAD `LOAD`", r#"Code(0, "OK 1")"#, "End(0)"];
    assert_eq!(transcribe(0, &turns), expected);
}

#[test]
fn packets_of_16_mib_are_joined() {
    let long = |first: &[u8]| [first, &vec![b' '; MAX_LENGTH - first.len()]].concat();
    let turns = [
        (Server, mysql_greeting()),
        (Client, mysql_login(0)),
        response(&[OK]),
        (Client, [packet(0, &long(b"\x03SELECT")), packet(1, b"\x0e")].concat()),
        response(&[b"\x01", DEFINITION, EOF, &long(b"\xfe"), b"", &long(b"\xfe"), EOF, EOF]),
    ];
    let mut decoder = ConnectionDecoder::default();
    let mut out = Output::new(Detail::Contents);
    for (side, bytes) in turns {
        decoder.feed(side, &bytes, &mut out).unwrap();
    }
    let [_, _, Event::Call { call, .. }, _, _, Event::Code(_, code), Event::End(_)] =
        &out.events[..]
    else {
        panic!("expected a login and a query with two rows")
    };
    assert_eq!((call.statement.len(), &**code), (MAX_LENGTH, "ROWS 2"));
}

#[test]
fn tls_and_compression_end_the_decoding() {
    let turns = [(Client, &mysql_login(Capabilities::SSL)[..]), (Client, &packet(0, b"\x0e"))];
    assert_eq!(testing::transcribe(&[(Server, &mysql_greeting())], &turns), ["Tls"]);
    assert_eq!(transcribe(Capabilities::COMPRESSION, &[commands(&[b"\x0e"])]), [""; 0]);
}

#[test]
fn stored_plans_and_plain_labels_do_not_change() {
    let mut decoder = ConnectionDecoder::Unknown { revision: 2 };
    let result = decoder.feed(Server, &mysql_greeting(), &mut Output::new(Detail::Routes));
    assert_eq!(result, Err(Undecodable));
    let query = packet(0, b"\x03DO 1");
    assert_eq!(describe(&query), "9 bytes 0500000003444f2031");
    assert_eq!(Preview::for_people(&query), Some(Preview::readable("DO 1")));
}
