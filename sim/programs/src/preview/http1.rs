//! Describes HTTP/1 requests and responses.

use httparse::Status;

/// How many bytes at the start of a message are decoded.
const MAX_PREFIX: usize = 2000;

/// Returns the start line of an HTTP message, and its body on the same line if that is text.
pub(super) fn describe(bytes: &[u8]) -> Option<String> {
    let bytes = &bytes[..bytes.len().min(MAX_PREFIX)];
    let head_end = bytes.windows(4).position(|window| window == b"\r\n\r\n");
    let (head, body) = bytes.split_at(head_end.map_or(bytes.len(), |end| end + 4));
    let head = String::from_utf8_lossy(head);
    let (first, headers) = head.split_once("\r\n")?;
    if !first.starts_with("HTTP/1.") && !first.ends_with("HTTP/1.1") {
        return None;
    }
    let first = first.trim_start_matches("HTTP/1.1 ").trim_start_matches("HTTP/1.0 ");
    let first = first.trim_end_matches(" HTTP/1.1").trim();
    let is_chunked = headers.to_ascii_lowercase().lines().any(|header| {
        header.starts_with("transfer-encoding:") && header.trim_end().ends_with("chunked")
    });
    let body = if is_chunked { join_chunks(body) } else { body.to_vec() };
    let body = String::from_utf8_lossy(&body);
    // Omit HTML and binary bodies, which are unreadable in a one-line preview.
    let is_plain = body.chars().all(|it| !it.is_control() || it.is_whitespace())
        && !body.trim_start().starts_with('<');
    let mut words = vec![first];
    if is_plain {
        words.extend(body.split_whitespace());
    }
    Some(words.join(" "))
}

/// Removes the framing of a chunked body, which may end anywhere.
fn join_chunks(mut rest: &[u8]) -> Vec<u8> {
    let mut body = Vec::new();
    while let Ok(Status::Complete((start, size @ 1..))) = httparse::parse_chunk_size(rest) {
        rest = &rest[start..];
        let size = usize::try_from(size).unwrap_or(usize::MAX).min(rest.len());
        body.extend_from_slice(&rest[..size]);
        rest = rest.get(size + b"\r\n".len()..).unwrap_or_default();
    }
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
}
