//! Describes a payload in one line, without the state of its connection.

use super::{BROKERS, Labelling, PROTOCOLS, http1};
use crate::base::text::shorten;
use std::rc::Rc;

/// The description of a payload.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Preview {
    pub(crate) text: Rc<str>,
    /// False if the text shows no content, but only a size, hex digits or a control frame's name.
    pub(crate) is_readable: bool,
}

impl Preview {
    pub(crate) fn readable(text: &str) -> Preview {
        Preview { text: text.into(), is_readable: true }
    }

    pub(crate) fn opaque(text: &str) -> Preview {
        Preview { text: text.into(), is_readable: false }
    }

    pub(crate) fn of_payload(bytes: &[u8]) -> Preview {
        match describe_readable(bytes) {
            Some(text) => Preview::readable(&text),
            None => Preview::opaque(&hex_dump(bytes)),
        }
    }

    /// Describes a segment of a protocol that has [`Labelling::SegmentForPeople`].
    pub(crate) fn for_people(bytes: &[u8]) -> Option<Preview> {
        let text = PROTOCOLS.iter().chain(BROKERS).find_map(|protocol| match protocol.labelling {
            Labelling::SegmentForPeople(describe) => describe(bytes),
            Labelling::Decoder | Labelling::Segment(_) => None,
        });
        text.map(|text| Preview::readable(&text))
    }

    pub(crate) fn of_fragment(bytes: &[u8]) -> Preview {
        Preview::opaque(&format!("{} bytes of a longer message", bytes.len()))
    }
}

/// Describes a payload in its protocol or as text, or else by its length and first bytes in hex.
pub(crate) fn describe(bytes: &[u8]) -> String {
    describe_readable(bytes).unwrap_or_else(|| hex_dump(bytes))
}

/// Like [`describe`], but returns `None` instead of hex digits.
pub(crate) fn describe_readable(bytes: &[u8]) -> Option<String> {
    let in_protocol = PROTOCOLS.iter().find_map(|protocol| match protocol.labelling {
        Labelling::Segment(describe) => describe(bytes),
        Labelling::Decoder | Labelling::SegmentForPeople(_) => None,
    });
    let text = in_protocol.or_else(|| http1::describe_gzip(bytes)).or_else(|| describe_text(bytes));
    text.map(|text| shorten(&text))
}

/// Returns the payload with its lines joined by ` / `, if it is printable text.
fn describe_text(bytes: &[u8]) -> Option<String> {
    let text = std::str::from_utf8(&bytes[..bytes.len().min(1000)]).ok()?;
    let plain =
        text.chars().all(|character| !character.is_control() || "\r\n\t".contains(character));
    let lines: Vec<&str> = text.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    (plain && !lines.is_empty()).then(|| lines.join(" / "))
}

pub(super) fn hex_dump(bytes: &[u8]) -> String {
    let first: String = bytes.iter().take(12).map(|byte| format!("{byte:02x}")).collect();
    let more = if bytes.len() > 12 { "…" } else { "" };
    format!("{} bytes {first}{more}", bytes.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_protocols_are_described_as_text() {
        let long = "x".repeat(200);
        let cases: [(&[u8], &str); 9] = [
            (b"*3\r\n$3\r\nSET\r\n$1\r\nx\r\n$4\r\n7002\r\n", "SET x 7002"),
            (b"$-1\r\n", "nil"),
            (b"-READONLY You can't write\r\n", "-READONLY You can't write"),
            (b"POST /v3/kv/put HTTP/1.1\r\nContent-Length: 2\r\n\r\n{}", "POST /v3/kv/put {}"),
            (b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi", "200 OK hi"),
            (b"HTTP/1.0 404 no such route\r\n\r\n<!DOCTYPE html>", "404 no such route"),
            (b"hello\nworld\n", "hello / world"),
            (&[0, 1, 2, 255], "4 bytes 000102ff"),
            (long.as_bytes(), &format!("{}…", "x".repeat(100))),
        ];
        for (bytes, expected) in cases {
            assert_eq!(describe(bytes), expected);
        }
    }
}
