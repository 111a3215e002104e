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
        decode_with(received, outcome_of_status)
    }

    fn is_foreign(&self, response: &[u8]) -> bool {
        !response.starts_with(b"HTTP/1.")
    }

    fn decode_at_close(&self, received: &[u8], _: &Operation) -> Option<Outcome> {
        parse_close_delimited(received).as_ref().map(outcome_of_status)
    }

    fn keeps_connection(&self, response: &[u8]) -> bool {
        is_persistent(response)
    }
}

fn outcome_of_status(response: &Response) -> Outcome {
    match response.status {
        200..400 => Outcome::Done(Answer::Key(KvAnswer::Value(None))),
        _ => Outcome::Refused,
    }
}

pub(super) struct Response {
    pub(super) status: u16,
    pub(super) body: Vec<u8>,
    /// The length of the whole response in bytes, including headers and chunk framing.
    length: usize,
}

/// The status line and the headers of a response.
struct Head {
    status: u16,
    framing: Framing,
    is_persistent: bool,
    /// The offset of the body in the received bytes.
    end: usize,
}

/// How the end of a body is found (RFC 9112, section 6.3).
#[derive(PartialEq, Eq)]
enum Framing {
    Length(usize),
    Chunked,
    UntilClose,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum ParseError {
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

/// Parses `received` as a response whose body ended when the server closed the connection.
pub(super) fn parse_close_delimited(received: &[u8]) -> Option<Response> {
    let head = parse_final_head(received).ok()?;
    let body = received[head.end..].to_vec();
    let response = Response { status: head.status, body, length: received.len() };
    (head.framing == Framing::UntilClose).then_some(response)
}

/// Returns true if the connection stays open after `response` (RFC 9112, section 9.3).
pub(super) fn is_persistent(response: &[u8]) -> bool {
    parse_final_head(response).is_ok_and(|head| head.is_persistent)
}

pub(super) fn parse_response(received: &[u8]) -> Result<Response, ParseError> {
    let head = parse_final_head(received)?;
    let rest = &received[head.end..];
    let (body, length) = match head.framing {
        Framing::Chunked => parse_chunked(rest)?,
        Framing::Length(length) => {
            (rest.get(..length).ok_or(ParseError::Incomplete)?.to_vec(), length)
        }
        Framing::UntilClose => return Err(ParseError::Incomplete),
    };
    Ok(Response { status: head.status, body, length: head.end + length })
}

/// Parses the head of the first response that is not an interim one, such as `103 Early Hints`.
fn parse_final_head(received: &[u8]) -> Result<Head, ParseError> {
    let mut head = parse_head(received, 0)?;
    while matches!(head.status, 100 | 102..200) {
        head = parse_head(received, head.end)?;
    }
    Ok(head)
}

fn parse_head(received: &[u8], start: usize) -> Result<Head, ParseError> {
    let mut headers = allocate_header_slots(&received[start..]);
    let mut head = httparse::Response::new(&mut headers);
    let parsed = head.parse(&received[start..]);
    let expected = if head.code.is_some() { "HTTP headers" } else { "an HTTP status line" };
    let end = start + require_complete(parsed, expected)?;
    let status = head.code.expect("a complete response head has a status");
    let options = header_elements(head.headers, "connection");
    let has_option = |name: &str| options.iter().any(|option| option == name);
    let is_persistent =
        !has_option("close") && (head.version == Some(1) || has_option("keep-alive"));
    Ok(Head { status, framing: find_framing(status, head.headers)?, is_persistent, end })
}

fn find_framing(status: u16, headers: &[httparse::Header<'_>]) -> Result<Framing, ParseError> {
    if matches!(status, 100..200 | 204 | 304) {
        return Ok(Framing::Length(0));
    }
    if let Some(coding) = header_elements(headers, "transfer-encoding").last() {
        return Ok(if coding == "chunked" { Framing::Chunked } else { Framing::UntilClose });
    }
    let lengths = header_elements(headers, "content-length");
    let Some(first) = lengths.first() else { return Ok(Framing::UntilClose) };
    match first.parse() {
        Ok(length) if lengths.iter().all(|other| other == first) => Ok(Framing::Length(length)),
        _ => Err(ParseError::Malformed("one number as the Content-Length")),
    }
}

/// Returns the comma-separated elements of all headers with this name, in lower case.
fn header_elements(headers: &[httparse::Header<'_>], name: &str) -> Vec<String> {
    let mut elements = Vec::new();
    for header in headers.iter().filter(|header| header.name.eq_ignore_ascii_case(name)) {
        let value = String::from_utf8_lossy(header.value).to_ascii_lowercase();
        elements.extend(value.split(',').map(|element| element.trim().to_string()));
    }
    elements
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
    fn body_without_a_length_ends_with_the_connection() {
        let response = b"HTTP/1.0 200 OK\r\n\r\nhello";
        assert_eq!(parse_response(response).err(), Some(ParseError::Incomplete));
        assert_eq!(parse_close_delimited(response).map(|it| it.body), Some(b"hello".to_vec()));
        assert!(parse_close_delimited(b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhi").is_none());
        assert!(parse_close_delimited(b"HTTP/1.1 200 OK\r\n").is_none());
    }

    #[test]
    fn interim_responses_are_skipped_and_some_statuses_have_no_body() {
        for (text, status) in [
            ("HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n", 200),
            ("HTTP/1.1 204 No Content\r\n\r\n", 204),
            ("HTTP/1.1 304 Not Modified\r\nContent-Length: 7\r\n\r\n", 304),
        ] {
            let response = parse_response(text.as_bytes()).expect("the response is complete");
            assert_eq!((response.status, response.length), (status, text.len()));
        }
    }

    #[test]
    fn version_and_connection_header_decide_persistence() {
        for (head, expected) in [
            ("HTTP/1.1 200 OK", true),
            ("HTTP/1.1 200 OK\r\nConnection: TE, Close", false),
            ("HTTP/1.0 200 OK", false),
            ("HTTP/1.0 200 OK\r\nConnection: Keep-Alive", true),
        ] {
            assert_eq!(is_persistent(format!("{head}\r\n\r\n").as_bytes()), expected, "{head}");
        }
    }

    #[test]
    fn malformed_responses_say_what_was_expected() {
        for (text, expected) in [
            ("-ERR unknown command\r\n", "an HTTP status line"),
            ("HTTP/1.1 200 OK\r\nno colon\r\n\r\n", "HTTP headers"),
            ("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nxyz\r\n", "an HTTP chunk size"),
            ("HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\n", "one number as the Content-Length"),
            ("HTTP/1.1 200 OK\r\nContent-Length: 0, 1\r\n\r\n", "one number as the Content-Length"),
        ] {
            let decoded = decode_with(text.as_bytes(), |_| Outcome::Unknown);
            assert_eq!(decoded, Some((text.len(), Outcome::Malformed(expected))));
        }
    }
}
