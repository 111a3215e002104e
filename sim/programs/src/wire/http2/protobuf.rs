//! Describes a Protocol Buffers message without its schema, by field numbers.

use crate::base::text::shorten;

/// The maximum depth to which nested messages are decoded.
const MAX_DEPTH: u32 = 4;
/// How many fields of a message are decoded.
const MAX_FIELDS: usize = 16;

/// Returns text such as `{1: "order-7", 2: 500}`, or `None` if `bytes` are not a message.
pub(super) fn describe(bytes: &[u8]) -> Option<String> {
    describe_message(bytes, MAX_DEPTH)
}

fn describe_message(mut bytes: &[u8], depth: u32) -> Option<String> {
    let mut fields = Vec::new();
    while !bytes.is_empty() {
        if fields.len() == MAX_FIELDS {
            fields.push("…".to_string());
            break;
        }
        let tag = read_varint(&mut bytes).filter(|tag| tag >> 3 > 0)?;
        let value = match tag & 7 {
            0 => read_varint(&mut bytes)?.cast_signed().to_string(),
            1 => format!("{:#x}", u64::from_le_bytes(*bytes.split_off(..8)?.first_chunk()?)),
            2 => {
                let size = usize::try_from(read_varint(&mut bytes)?).ok()?;
                describe_bytes(bytes.split_off(..size)?, depth)
            }
            5 => format!("{:#x}", u32::from_le_bytes(*bytes.split_off(..4)?.first_chunk()?)),
            _ => return None,
        };
        fields.push(format!("{}: {value}", tag >> 3));
    }
    Some(format!("{{{}}}", fields.join(", ")))
}

fn describe_bytes(bytes: &[u8], depth: u32) -> String {
    if let Ok(text) = std::str::from_utf8(bytes)
        && !text.contains(char::is_control)
    {
        return format!("\"{}\"", shorten(text));
    }
    let nested = depth.checked_sub(1).and_then(|depth| describe_message(bytes, depth));
    nested.unwrap_or_else(|| format!("{} bytes", bytes.len()))
}

fn read_varint(bytes: &mut &[u8]) -> Option<u64> {
    let mut value = 0;
    for shift in (0..64).step_by(7) {
        let byte = *bytes.split_off_first()?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(value);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_messages_are_decoded_and_truncated_ones_rejected() {
        let message = b"\x08\xac\x02\x12\x03\x0a\x01a";
        assert_eq!(describe(message).as_deref(), Some("{1: 300, 2: {1: \"a\"}}"));
        assert_eq!(describe(&message[..7]), None);
    }
}
