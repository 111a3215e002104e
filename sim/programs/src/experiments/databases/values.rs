//! Converts stored values to JSON.

use serde_json::Value;
use squall_experiments::Row;

/// The size in bytes above which a value is replaced by its length and hash.
pub(super) const MAX_VALUE_SIZE: usize = 16 << 10;
pub(super) const HASH_DIGITS: usize = 16;

pub(super) fn summarize(bytes: &[u8]) -> Value {
    let hash = format!("{:x}", md5::compute(bytes));
    format!("{} bytes, hash {}", bytes.len(), &hash[..HASH_DIGITS]).into()
}

/// Text that holds a JSON object or array becomes that value.
pub(super) fn from_text(text: &str) -> Value {
    if text.len() > MAX_VALUE_SIZE {
        return summarize(text.as_bytes());
    }
    if text.trim_start().starts_with(['{', '['])
        && let Ok(nested) = serde_json::from_str(text)
    {
        return nested;
    }
    text.into()
}

/// Parses a JSON object that a server has made of a row.
pub(super) fn parse_row(object: &str, has_hex_values: bool) -> Option<Row> {
    let Ok(Value::Object(mut row)) = serde_json::from_str(object) else { return None };
    for value in row.values_mut() {
        let Value::String(text) = value else { continue };
        let bytes = if has_hex_values { decode_hex(text) } else { None };
        *value = bytes.map_or_else(|| from_text(text), |bytes| summarize(&bytes));
    }
    Some(row)
}

/// Decodes PostgreSQL's format of `bytea`.
fn decode_hex(text: &str) -> Option<Vec<u8>> {
    let digits = text.strip_prefix("\\x")?;
    let byte_at = |index| u8::from_str_radix(digits.get(index..index + 2)?, 16).ok();
    (0..digits.len()).step_by(2).map(byte_at).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn row_has_nested_json_and_short_binary_values() {
        let object = r#"{"a": " [1]", "b": "{oops", "c": "12", "d": "\\x616263", "e": "\\x6"}"#;
        let summary = "3 bytes, hash 900150983cd24fb0";
        let expected = json!({"a": [1], "b": "{oops", "c": "12", "d": summary, "e": "\\x6"});
        assert_eq!(parse_row(object, true).map(Value::Object), Some(expected));
        assert_eq!(parse_row(object, false).unwrap()["d"], "\\x616263");
        assert_eq!(parse_row("[]", true), None);
    }
}
