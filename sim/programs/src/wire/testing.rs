//! Runs a sample conversation through the decoders, for the test of each protocol.

use super::{Call, ConnectionDecoder, Detail, Event, Output, Payload, Side};
use squall::prelude::philox_hash;

/// How many randomly mutated copies of a sample are decoded.
const MUTATED_COPIES: u64 = 200;

/// The bytes that one side sends before the other continues.
pub(super) type Turn<'a> = (Side, &'a [u8]);

/// Returns one line for each event of a connection. Asserts that splitting or truncating `turns`
/// does not change the events, and that no corrupted byte or seeded mutation causes a panic.
/// `opening` comes first and is never split, because a protocol is recognised by its first segment.
pub(super) fn transcribe(opening: &[Turn<'_>], turns: &[Turn<'_>]) -> Vec<String> {
    let run = |turns: &[Turn<'_>], size| decode(opening, turns, size, Detail::Contents);
    let whole = run(turns, usize::MAX);
    for size in [1, 2, 7] {
        assert_eq!(run(turns, size), whole, "in segments of {size} bytes");
    }
    for (index, &(side, bytes)) in turns.iter().enumerate() {
        for offset in 0..bytes.len() {
            let truncated =
                run(&[&turns[..index], &[(side, &bytes[..offset])]].concat(), usize::MAX);
            assert!(whole.starts_with(&truncated), "truncated to {truncated}");
            for byte in [0, 0xff] {
                let mut corrupted = bytes.to_vec();
                corrupted[offset] = byte;
                let mut turns = turns.to_vec();
                turns[index] = (side, &corrupted);
                for detail in [Detail::Descriptions, Detail::Contents] {
                    decode(opening, &turns, usize::MAX, detail);
                }
            }
        }
    }
    if !turns.is_empty() {
        (0..MUTATED_COPIES).for_each(|seed| check_mutated(opening, turns, seed));
    }
    whole.lines().skip(1).map(str::to_string).collect()
}

/// Mutates `turns` in up to four places, and decodes them in segments of a random size.
fn check_mutated(opening: &[Turn<'_>], turns: &[Turn<'_>], seed: u64) {
    let mut draws = 0;
    let mut below = |bound: usize| {
        draws += 1;
        let [random, ..] = philox_hash([draws, 0, 0, 0], seed);
        random as usize % bound
    };
    let mut copies: Vec<Vec<u8>> = turns.iter().map(|(_, bytes)| bytes.to_vec()).collect();
    for _ in 0..=below(4) {
        let bytes = &mut copies[below(turns.len())];
        let start = below(bytes.len() + 1);
        let end = (start + 1 + below(8)).min(bytes.len());
        let replacement = match below(5) {
            0 => Vec::new(),
            1 => bytes[start..end].repeat(2),
            2 => vec![0xff; end - start],
            3 => (start..end).map(|_| below(256) as u8).collect(),
            _ => {
                bytes.truncate(start);
                continue;
            }
        };
        bytes.splice(start..end, replacement);
    }
    let mutated: Vec<Turn<'_>> =
        turns.iter().zip(&copies).map(|((side, _), bytes)| (*side, &bytes[..])).collect();
    let size = 1 + below(64);
    for detail in [Detail::Routes, Detail::Descriptions] {
        decode(opening, &mutated, size, detail);
    }
    let [split, whole] =
        [size, usize::MAX].map(|size| decode(opening, &mutated, size, Detail::Contents));
    // A decoder may notice an error sooner or later, depending on where a segment ends.
    assert!(split.starts_with(&whole) || whole.starts_with(&split), "seed {seed}:{split}\n{whole}");
}

/// Returns the events as text, each after a line break. Adjacent parts of a body are joined.
fn decode(opening: &[Turn<'_>], turns: &[Turn<'_>], size: usize, detail: Detail) -> String {
    let mut segments = opening.to_vec();
    for &(side, bytes) in turns {
        segments.extend(bytes.chunks(size).map(|segment| (side, segment)));
    }
    let mut decoder = ConnectionDecoder::default();
    let mut out = Output::new(detail);
    for (side, segment) in segments {
        if decoder.feed(side, segment, &mut out).is_err() {
            break;
        }
    }
    let mut text = String::new();
    let mut is_in_body = false;
    for event in &out.events {
        text += &match event {
            Event::Upload(_) | Event::Data(_) => continue,
            Event::Body(_, bytes) if is_in_body => bytes.escape_ascii().to_string(),
            Event::Body(_, bytes) => format!("\nBody {}", bytes.escape_ascii()),
            Event::Call { call, .. } => format!("\n{}", describe_call(call)),
            Event::Notification(call) => format!("\nnotifies {}", describe_call(call)),
            Event::Delivery(delivery) => {
                let suffix = if delivery.awaits_ack { ", awaits an ack" } else { "" };
                format!("\n{}{suffix}", super::messages::describe_delivery(delivery))
            }
            other => format!("\n{other:?}"),
        };
        is_in_body = matches!(event, Event::Body(..));
    }
    text
}

fn describe_call(call: &Call) -> String {
    let mut text: String =
        call.preceding.iter().map(|call| describe_call(call) + ", then ").collect();
    text += &format!("{} {}", call.protocol, call.route());
    if !call.statement.is_empty() {
        text += &format!(" `{}`", call.statement.escape_debug());
    }
    if !call.body.bytes.is_empty() {
        text += &format!(" with {}", call.body.bytes.escape_ascii());
    }
    for argument in &call.arguments {
        text += &match argument {
            Some(Payload { bytes, .. }) => format!(" '{}'", bytes.escape_ascii()),
            None => " NULL".to_string(),
        };
    }
    text
}

pub(crate) fn postgres_message(kind: u8, body: &[u8]) -> Vec<u8> {
    [&[kind], &(body.len() as u32 + 4).to_be_bytes()[..], body].concat()
}

pub(crate) fn mysql_packet(sequence: u8, payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_le_bytes()[..3], &[sequence], payload].concat()
}

/// Returns the greeting of a MariaDB server that has all capabilities.
pub(crate) fn mysql_greeting() -> Vec<u8> {
    let capabilities = b"\xfe\xff\x2d\x02\0\xff\xff\x15\0\0\0\0\0\0\xff\xff\xff\xff";
    mysql_packet(0, &[b"\x0a11.4.2\0\x01\0\0\0saltsalt\0".as_slice(), capabilities].concat())
}

/// Returns the login of `ann` to the database `shop`, with `capabilities` beyond the basic ones.
pub(crate) fn mysql_login(capabilities: u64) -> Vec<u8> {
    let flags = (capabilities | 0x8208).to_le_bytes();
    mysql_packet(1, &[&flags[..4], &[0; 24], &flags[4..], b"ann\0\x06secretshop\0"].concat())
}
