//! HTTP/1.1 framing, and a client that only checks the status of `GET /`.

use super::{BuiltInClient, Outcome};
use crate::server::{Answer, Operation};
use httparse::Status;
use squall::prelude::{KvAnswer, KvOp};

pub(super) struct Http;

impl BuiltInClient for Http {
    fn port(&self) -> u16 {
        80
    }

    fn operations(&self) -> &'static [&'static str] {
        &["read"]
    }

    fn encode(&self, operation: &Operation) -> Option<Vec<u8>> {
        let is_read = matches!(operation, Operation::Key(KvOp::Read { .. }));
        is_read.then(|| b"GET / HTTP/1.1\r\nHost: x\r\n\r\n".to_vec())
    }

    fn decode(&self, received: &[u8], _: &Operation) -> Option<(usize, Outcome)> {
        decode_with(received, |response| match response.status {
            200..400 => Outcome::Done(Answer::Key(KvAnswer::Value(None))),
            _ => Outcome::Refused,
        })
    }
}

pub(super) struct Response {
    pub(super) status: u16,
    pub(super) body: Vec<u8>,
    /// The length of the whole response in bytes, including headers and chunk framing.
    length: usize,
}

#[derive(Debug, PartialEq, Eq)]
enum ParseError {
    Incomplete,
    /// The response is invalid. The text describes the expected input.
    Malformed(&'static str),
}

pub(super) fn post(path: &str, body: &str) -> Vec<u8> {
    let length = body.len();
    format!("POST {path} HTTP/1.1\r\nHost: x\r\nContent-Length: {length}\r\n\r\n{body}").into()
}

/// Implements [`BuiltInClient::decode`] for a protocol on top of HTTP. A malformed response
/// consumes all of `received`, because its end cannot be found.
pub(super) fn decode_with(
    received: &[u8],
    interpret: impl FnOnce(&Response) -> Outcome,
) -> Option<(usize, Outcome)> {
    match parse_response(received) {
        Ok(response) => Some((response.length, interpret(&response))),
        Err(ParseError::Incomplete) => None,
        Err(ParseError::Malformed(expected)) => {
            Some((received.len(), Outcome::Malformed(expected)))
        }
    }
}

fn parse_response(received: &[u8]) -> Result<Response, ParseError> {
    let mut headers = allocate_header_slots(received);
    let mut head = httparse::Response::new(&mut headers);
    let parsed = head.parse(received);
    let expected = if head.code.is_some() { "HTTP headers" } else { "an HTTP status line" };
    let body_start = require_complete(parsed, expected)?;
    let status = head.code.expect("a complete response head has a status");
    let header = |name: &str| {
        let header = head.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name))?;
        std::str::from_utf8(header.value).ok()
    };
    let rest = &received[body_start..];
    let (body, length) =
        if header("transfer-encoding").is_some_and(|value| value.eq_ignore_ascii_case("chunked")) {
            parse_chunked(rest)?
        } else {
            let length = header("content-length").and_then(|value| value.parse().ok()).unwrap_or(0);
            (rest.get(..length).ok_or(ParseError::Incomplete)?.to_vec(), length)
        };
    Ok(Response { status, body, length: body_start + length })
}

/// Parses a chunked HTTP body. Returns the decoded bytes and the encoded length, including
/// trailers.
fn parse_chunked(received: &[u8]) -> Result<(Vec<u8>, usize), ParseError> {
    let mut rest = received;
    let mut body = Vec::new();
    loop {
        let (start, size) =
            require_complete(httparse::parse_chunk_size(rest), "an HTTP chunk size")?;
        rest = &rest[start..];
        if size == 0 {
            let mut slots = allocate_header_slots(rest);
            let (end, _) =
                require_complete(httparse::parse_headers(rest, &mut slots), "HTTP trailers")?;
            return Ok((body, received.len() - rest.len() + end));
        }
        let size = usize::try_from(size).unwrap_or(usize::MAX);
        let (chunk, after) = rest.split_at_checked(size).ok_or(ParseError::Incomplete)?;
        body.extend_from_slice(chunk);
        rest = after.get(b"\r\n".len()..).ok_or(ParseError::Incomplete)?;
    }
}

/// Allocates one header slot for each line of `received`, so that httparse never runs out of slots.
fn allocate_header_slots(received: &[u8]) -> Vec<httparse::Header<'_>> {
    vec![httparse::EMPTY_HEADER; received.split(|byte| *byte == b'\n').count()]
}

fn require_complete<T, E>(
    parsed: Result<Status<T>, E>,
    expected: &'static str,
) -> Result<T, ParseError> {
    match parsed {
        Ok(Status::Complete(value)) => Ok(value),
        Ok(Status::Partial) => Err(ParseError::Incomplete),
        Err(_) => Err(ParseError::Malformed(expected)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_end_by_content_length_or_last_chunk() {
        let sized = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhiHTTP";
        let first = parse_response(sized).expect("the response is complete");
        assert_eq!(
            (first.status, first.length, &first.body[..]),
            (200, sized.len() - 4, &b"hi"[..])
        );
        assert_eq!(parse_response(&sized[..39]).err(), Some(ParseError::Incomplete));
        let chunked =
            b"HTTP/1.1 503 X\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n1\r\n!\r\n0\r\n\r\n";
        let first = parse_response(chunked).expect("the response is complete");
        assert_eq!(
            (first.status, first.length, &first.body[..]),
            (503, chunked.len(), &b"hi!"[..])
        );
        for end in 0..chunked.len() {
            assert_eq!(parse_response(&chunked[..end]).err(), Some(ParseError::Incomplete));
        }
        let trailers = b"HTTP/1.1 503 X\r\nTransfer-Encoding: chunked\r\n\r\n0\r\nA: b\r\n\r\nHTTP";
        let first = parse_response(trailers).expect("the response is complete");
        assert_eq!(first.length, trailers.len() - 4, "trailers may follow the last chunk");
    }

    #[test]
    fn malformed_responses_say_what_was_expected() {
        for (text, expected) in [
            ("-ERR unknown command\r\n", "an HTTP status line"),
            ("HTTP/1.1 200 OK\r\nno colon\r\n\r\n", "HTTP headers"),
            ("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nxyz\r\n", "an HTTP chunk size"),
        ] {
            let decoded = decode_with(text.as_bytes(), |_| Outcome::Unknown);
            assert_eq!(decoded, Some((text.len(), Outcome::Malformed(expected))));
        }
    }
}
