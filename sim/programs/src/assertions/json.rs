//! Repairs JSON that the Antithesis SDKs can write but `serde_json` rejects.

/// Values that are nested more deeply are replaced. `serde_json` accepts 127 levels.
const MAX_DEPTH: usize = 100;
const OMITTED: &str = r#""…""#;

/// Replaces unpaired surrogates with U+FFFD, and deeply nested values with a placeholder. Quotes
/// `NaN`, `Infinity` and the numbers that exceed an `f64`. Invalid JSON stays invalid.
pub(super) fn repair(mut text: &str) -> String {
    let (mut repaired, mut depth) = (String::with_capacity(text.len()), 0_usize);
    while !text.is_empty() {
        let token;
        (token, text) = text.split_at(token_length(text));
        let opens = matches!(token, "{" | "[");
        depth += usize::from(opens);
        if depth > MAX_DEPTH {
            if opens && depth == MAX_DEPTH + 1 {
                repaired += OMITTED;
            }
        } else if token.starts_with('"') {
            push_string(&mut repaired, token);
        } else if is_non_finite(token) {
            repaired.extend(["\"", token, "\""]);
        } else {
            repaired += token;
        }
        depth = depth.saturating_sub(matches!(token, "}" | "]").into());
    }
    repaired
}

/// Returns the length of the string, number, word or other character at the start of `text`.
fn token_length(text: &str) -> usize {
    if let Some(string) = text.strip_prefix('"') {
        let mut is_escaped = false;
        for (index, byte) in string.bytes().enumerate() {
            if byte == b'"' && !is_escaped {
                return index + 2;
            }
            is_escaped = byte == b'\\' && !is_escaped;
        }
        return text.len();
    }
    let is_in_word = |it: char| it.is_ascii_alphanumeric() || "+-.".contains(it);
    match text.find(|it| !is_in_word(it)) {
        Some(0) => text.ceil_char_boundary(1),
        end => end.unwrap_or(text.len()),
    }
}

fn is_non_finite(token: &str) -> bool {
    let magnitude = token.strip_prefix('-').unwrap_or(token);
    matches!(magnitude, "NaN" | "Infinity")
        || (magnitude.starts_with(|first: char| first.is_ascii_digit())
            && magnitude.parse().is_ok_and(f64::is_infinite))
}

fn push_string(repaired: &mut String, mut string: &str) {
    let code_unit = |text: &str| u16::from_str_radix(text.strip_prefix("\\u")?.get(..4)?, 16).ok();
    while let Some(start) = string.find('\\') {
        let (plain, escape) = string.split_at(start);
        let length = match (code_unit(escape), escape.get(6..).and_then(code_unit)) {
            (Some(0xd800..0xdc00), Some(0xdc00..0xe000)) => 12,
            (Some(0xd800..0xe000), _) => {
                repaired.extend([plain, "\u{fffd}"]);
                string = &escape[6..];
                continue;
            }
            _ => escape.ceil_char_boundary(2),
        };
        repaired.push_str(&string[..start + length]);
        string = &escape[length..];
    }
    repaired.push_str(string);
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn parse(text: &str) -> Option<Value> {
        serde_json::from_str(&repair(text)).ok()
    }

    #[test]
    fn only_unpaired_surrogates_are_replaced() {
        let text = r#"["\udcff", "a\ud83d\ude00", "\ud83d\ud83d\ude00", "\\udcff", "\"é\\"]"#;
        assert_eq!(parse(text), Some(json!(["\u{fffd}", "a😀", "\u{fffd}😀", "\\udcff", "\"é\\"])));
    }

    #[test]
    fn only_non_finite_numbers_become_strings() {
        let expected = json!(["NaN", "-Infinity", "1E+400", -1.5, "a NaN", null]);
        assert_eq!(parse(r#"[NaN,-Infinity,1E+400,-1.5,"a NaN",null]"#), Some(expected));
    }

    #[test]
    fn deep_values_are_cut_and_later_values_kept() {
        let text = format!(r#"[{}"]"{},7]"#, r#"{"a":"#.repeat(500), "}".repeat(500));
        assert_eq!(parse(&text).unwrap()[1], 7);
    }

    #[test]
    fn invalid_json_stays_invalid() {
        for text in
            ["oops", "[nan]", "[\"a", "\"\\", "\"\\é\"", "\"\\ud8", "]", "é", &"[".repeat(200)]
        {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
