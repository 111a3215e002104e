//! Writes HTTP/1.1 requests.

/// Encodes a request with `headers` in their order. If it has a body, even an empty one, its last
/// header is `Content-Length`.
pub(crate) fn encode_request(
    method: &str,
    target: &str,
    headers: &[(&str, &str)],
    body: Option<&str>,
) -> Vec<u8> {
    let mut text = format!("{method} {target} HTTP/1.1\r\n");
    for (name, value) in headers {
        text += &format!("{name}: {value}\r\n");
    }
    if let Some(body) = body {
        text += &format!("Content-Length: {}\r\n", body.len());
    }
    text += "\r\n";
    text += body.unwrap_or_default();
    text.into_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_request_with_a_body_has_a_length() {
        let encode = |body| encode_request("PUT", "/a", &[("Host", "x")], body);
        assert_eq!(encode(None), b"PUT /a HTTP/1.1\r\nHost: x\r\n\r\n");
        assert_eq!(encode(Some("")), b"PUT /a HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n");
        assert!(encode(Some("é")).ends_with("Content-Length: 2\r\n\r\né".as_bytes()));
    }
}
