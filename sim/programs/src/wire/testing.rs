//! Runs a sample conversation through the decoders, for the test of each protocol.

use super::{Call, ConnectionDecoder, Detail, Event, Output, Payload, Side};

/// The bytes that one side sends before the other continues.
pub(super) type Turn<'a> = (Side, &'a [u8]);

/// Returns one line for each event of a connection. Asserts that splitting or truncating `turns`
/// does not change the events, and that no corrupted byte causes a panic. `opening` comes first and
/// is never split, because a protocol is recognised by its first segment.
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
    whole.lines().skip(1).map(str::to_string).collect()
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
