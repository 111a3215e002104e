//! Recognises the protocol of Kafka, so that a result can say that its messages are no steps.

/// The API keys with which a client begins: Produce, Fetch, ListOffsets, Metadata, FindCoordinator,
/// SaslHandshake and ApiVersions.
const FIRST_KEYS: [u8; 7] = [0, 1, 2, 3, 10, 17, 18];

/// Returns true if `bytes` are one request: its size, key, version, correlation id and client id.
pub(super) fn is_request(bytes: &[u8]) -> bool {
    let Some((size, request)) = bytes.split_first_chunk() else { return false };
    let [0, key, 0, _version, _, _, _, _, 0, length, rest @ ..] = request else { return false };
    u32::from_be_bytes(*size) as usize == request.len()
        && FIRST_KEYS.contains(key)
        && rest.get(..usize::from(*length)).is_some_and(|client_id| client_id.is_ascii())
}

#[cfg(test)]
mod tests {
    use crate::wire::Side::Client;
    use crate::wire::testing::transcribe;

    #[test]
    fn request_for_api_versions_is_recognised_only_with_its_size() {
        let request = b"\0\0\0\x0d\0\x12\0\0\0\0\0\x01\0\x03app";
        assert_eq!(transcribe(&[(Client, request)], &[]), ["Kafka"]);
        assert!(!super::is_request(&request[..16]));
    }
}
