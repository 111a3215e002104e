//! HTTP: whole answers, and a client that only asks whether there is one.

use super::Outcome;
use crate::service::{Answer, Operation};
use squall::prelude::{KvAnswer, KvOp};

/// An answer: its status, what it carries, and its length in all.
pub(super) struct Response {
    pub(super) status: u16,
    pub(super) body: Vec<u8>,
    pub(super) length: usize,
}

fn find(bytes: &[u8], what: &[u8]) -> Option<usize> {
    bytes.windows(what.len()).position(|window| window == what)
}

/// The first answer in `heard`, if it is whole.
pub(super) fn response(heard: &[u8]) -> Option<Response> {
    let head_end = find(heard, b"\r\n\r\n")? + 4;
    let head = String::from_utf8_lossy(&heard[..head_end]).to_ascii_lowercase();
    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok()).unwrap_or(0);
    let field = |name: &str| head.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
    if field("transfer-encoding:") == Some("chunked") {
        let (mut at, mut body) = (head_end, Vec::new());
        loop {
            let line = find(&heard[at..], b"\r\n")?;
            let size = std::str::from_utf8(&heard[at..at + line]).unwrap_or("0");
            let size = usize::from_str_radix(size.trim(), 16).unwrap_or(0);
            let start = at + line + 2;
            if size == 0 {
                // More fields may follow, up to an empty line.
                let end = match heard[start..].starts_with(b"\r\n") {
                    true => start + 2,
                    false => start + find(&heard[start..], b"\r\n\r\n")? + 4,
                };
                return Some(Response { status, body, length: end });
            }
            body.extend_from_slice(heard.get(start..start + size)?);
            at = start + size + 2;
            heard.get(..at)?;
        }
    }
    let length = field("content-length:").and_then(|length| length.parse().ok()).unwrap_or(0);
    let body = heard.get(head_end..head_end + length)?.to_vec();
    Some(Response { status, body, length: head_end + length })
}

/// A request with text, or without.
pub(super) fn text(method: &str, path: &str, body: &str) -> Vec<u8> {
    let length = body.len();
    format!("{method} {path} HTTP/1.1\r\nHost: x\r\nContent-Length: {length}\r\n\r\n{body}").into()
}

pub(super) fn request(operation: &Operation) -> Option<Vec<u8>> {
    let reads = matches!(operation, Operation::Key(KvOp::Read { .. }));
    reads.then(|| b"GET / HTTP/1.1\r\nHost: x\r\n\r\n".to_vec())
}

pub(super) fn answer(heard: &[u8], _: &Operation) -> Option<(usize, Outcome)> {
    let response = response(heard)?;
    let outcome = match response.status {
        0 => Outcome::Malformed("an HTTP status line"),
        200..400 => Outcome::Done(Answer::Key(KvAnswer::Value(None))),
        _ => Outcome::Refused,
    };
    Some((response.length, outcome))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_come_whole_or_in_pieces() {
        let whole = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhiHTTP";
        let first = response(whole).expect("it is whole");
        assert_eq!(
            (first.status, first.length, &first.body[..]),
            (200, whole.len() - 4, &b"hi"[..])
        );
        assert!(response(&whole[..39]).is_none());
        let pieces =
            b"HTTP/1.1 503 X\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n1\r\n!\r\n0\r\n\r\n";
        let first = response(pieces).expect("it is whole");
        assert_eq!((first.status, first.length, &first.body[..]), (503, pieces.len(), &b"hi!"[..]));
        assert!(response(&pieces[..pieces.len() - 2]).is_none());
        let fields = b"HTTP/1.1 503 X\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nA: b\r\n\r\nHTTP";
        let first = response(fields).expect("it is whole");
        assert_eq!(first.length, fields.len() - 4, "fields may follow the last piece");
    }
}
