//! Describes the TCP segments of HTTP/1 requests and responses.

use super::{Parser, Part};
use crate::base::text::shorten;
use crate::wire::payload::Preview;
use flate2::read::{GzDecoder, ZlibDecoder};
use std::io::Read;

/// How many bytes at the start of a message or a body are decoded.
const MAX_PREFIX: usize = 4000;

/// The start of a chunked or compressed body, which is needed to decode the body's later segments.
pub(crate) struct Body {
    is_chunked: bool,
    is_compressed: bool,
    parser: Parser,
    /// The first bytes of the body, without chunk framing.
    raw: Vec<u8>,
}

impl Body {
    /// Returns the body of the message at the start of `bytes`, if it is chunked or compressed.
    pub(crate) fn detect(bytes: &[u8]) -> Option<Body> {
        parse(bytes).map(|(_, body)| body).filter(|body| body.is_chunked || body.is_compressed)
    }

    /// Appends a segment, and describes the text that it adds.
    pub(crate) fn describe_segment(&mut self, bytes: &[u8]) -> Preview {
        let known = self.decode().len();
        self.append(bytes);
        match to_words(self.decode().get(known..).unwrap_or_default()) {
            Some(text) => Preview::readable(&format!("… {}", shorten(&text))),
            None if self.is_chunked && bytes == b"0\r\n\r\n" => Preview::opaque("… end of body"),
            None => Preview::of_fragment(bytes),
        }
    }

    /// Decodes the next bytes, up to the end of the message or an error.
    fn append(&mut self, mut bytes: &[u8]) {
        loop {
            match self.parser.next(&mut bytes) {
                Ok(Some(Part::Head(head))) => {
                    (self.is_chunked, self.is_compressed) = (head.is_chunked, head.is_compressed);
                }
                Ok(Some(Part::Body(piece))) => {
                    self.raw.extend(piece.iter().take(MAX_PREFIX - self.raw.len()));
                }
                _ => return,
            }
        }
    }

    fn decode(&self) -> Vec<u8> {
        if self.is_compressed { decompress(&self.raw) } else { self.raw.clone() }
    }
}

/// Returns true if `bytes` begins a request or a response.
pub(crate) fn is_message(bytes: &[u8]) -> bool {
    parse(bytes).is_some()
}

/// Returns the start line of an HTTP message. A text body is appended on the same line.
pub(crate) fn describe(bytes: &[u8]) -> Option<String> {
    let (first, body) = parse(bytes)?;
    Some(match to_words(&body.decode()) {
        Some(text) => format!("{first} {text}"),
        None => first,
    })
}

/// Describes the start of a gzip stream of text, such as the body of an HTTP/2 response.
pub(crate) fn describe_gzip(bytes: &[u8]) -> Option<String> {
    let text = is_gzip(bytes).then(|| to_words(&decompress(bytes)))??;
    Some(format!("(gzip) {text}"))
}

/// Splits a message into its start line without the version, and its body.
fn parse(bytes: &[u8]) -> Option<(String, Body)> {
    let line_end = bytes.iter().take(MAX_PREFIX).position(|byte| *byte == b'\r')?;
    let first = std::str::from_utf8(&bytes[..line_end]).ok()?;
    let first = ["HTTP/1.1", "HTTP/1.0"]
        .into_iter()
        .find_map(|version| first.strip_prefix(version).or_else(|| first.strip_suffix(version)))?;
    let is_response = bytes.starts_with(b"HTTP/");
    let parser = if is_response { Parser::for_responses() } else { Parser::for_requests() };
    let mut body = Body { is_chunked: false, is_compressed: false, parser, raw: Vec::new() };
    body.append(bytes);
    Some((first.trim().to_string(), body))
}

/// Puts a body on one line. Omits HTML and binary bodies, which are unreadable in a preview.
fn to_words(body: &[u8]) -> Option<String> {
    let body = String::from_utf8_lossy(body);
    let is_plain =
        body.chars().all(|character| !character.is_control() || character.is_whitespace())
            && !body.trim_start().starts_with('<');
    let words: Vec<&str> = body.split_whitespace().collect();
    (is_plain && !words.is_empty()).then(|| words.join(" "))
}

fn is_gzip(bytes: &[u8]) -> bool {
    bytes.starts_with(&[0x1f, 0x8b])
}

/// Decompresses the start of a gzip or zlib stream, which may be truncated at any point.
fn decompress(bytes: &[u8]) -> Vec<u8> {
    let decoder: Box<dyn Read> = if is_gzip(bytes) {
        Box::new(GzDecoder::new(bytes))
    } else {
        Box::new(ZlibDecoder::new(bytes))
    };
    let mut body = Vec::new();
    // An incomplete stream ends with an error, after the bytes that could be decoded.
    let _ = decoder.take(MAX_PREFIX as u64).read_to_end(&mut body);
    body
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn body_is_decoded_and_on_one_line() {
        let chunked = "HTTP/1.1 503 Unavailable\r\ntransfer-encoding: Chunked\r\n\r\n";
        for (message, expected) in [
            (format!("{chunked}4\r\nno l\r\n6\r\neader\n\r\n0\r\nA: b\r\n\r\n"), "no leader"),
            (format!("{chunked}5d\r\nno lea"), "no lea"),
            (format!("{chunked}ffffffffffffffff\r\nno"), "no"),
            ("HTTP/1.1 503 Unavailable\r\n\r\n{\n  \"a\": 1\r\n}\n".to_string(), "{ \"a\": 1 }"),
        ] {
            assert_eq!(describe(message.as_bytes()), Some(format!("503 Unavailable {expected}")));
        }
        assert_eq!(describe(chunked.as_bytes()).as_deref(), Some("503 Unavailable"));
    }

    fn gzip(text: &str) -> Vec<u8> {
        let mut bytes = Vec::new();
        let mut encoder =
            flate2::read::GzEncoder::new(text.as_bytes(), flate2::Compression::fast());
        encoder.read_to_end(&mut bytes).unwrap();
        bytes
    }

    #[test]
    fn compressed_body_is_decoded() {
        let head = b"HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\n".as_slice();
        let body = gzip("no leader");
        let whole = [head, b"\r\n", &body].concat();
        assert_eq!(describe(&whole).as_deref(), Some("200 OK no leader"));
        let framing = format!("Transfer-Encoding: chunked\r\n\r\n{:x}\r\n", body.len());
        let truncated = [head, framing.as_bytes(), &body[..body.len() - 8]].concat();
        assert_eq!(describe(&truncated).as_deref(), Some("200 OK no leader"));
        assert_eq!(describe(&[head, b"\r\nnot gzip"].concat()).as_deref(), Some("200 OK"));
        assert_eq!(describe_gzip(&body).as_deref(), Some("(gzip) no leader"));
    }

    #[test]
    fn body_continues_in_later_segments() {
        let head = b"PUT /a HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n3\r\none\r\n";
        let mut body = Body::detect(head).unwrap();
        let segments: [&[u8]; 3] = [b"a\r\ntwo t", b"hree \r\n", b"0\r\n\r\n"];
        let texts = segments.map(|segment| body.describe_segment(segment).text.to_string());
        assert_eq!(texts, ["… two t", "… hree", "… end of body"]);
        let mut body = Body::detect(b"HTTP/1.0 200 OK\r\ncontent-encoding: gzip\r\n\r\n").unwrap();
        assert_eq!(body.describe_segment(&gzip("ok")), Preview::readable("… ok"));
        assert!(Body::detect(b"GET / HTTP/1.0\r\nAccept-Encoding: gzip\r\n\r\n").is_none());
    }
}
