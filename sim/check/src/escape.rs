//! Escapes untrusted text so that it cannot break out of a terminal line or a quoted string.

use std::borrow::Cow;
use std::fmt::Write;

/// Escapes characters that would move the cursor, change colours or reverse the text direction in a
/// terminal. For example, ESC becomes `\u001b`.
pub(crate) fn escape_for_terminal(text: &str) -> Cow<'_, str> {
    if !text.contains(needs_escaping) {
        return Cow::Borrowed(text);
    }
    let mut safe = String::with_capacity(text.len() + 16);
    for ch in text.chars() {
        match ch {
            other if needs_escaping(other) => write_escape_sequence(&mut safe, other),
            other => safe.push(other),
        }
    }
    Cow::Owned(safe)
}

/// Formats `text` as a quoted EDN or JSON string.
pub(crate) fn quote_string(text: &str) -> String {
    let mut quoted = String::with_capacity(text.len() + 2);
    quoted.push('"');
    for ch in text.chars() {
        match ch {
            '"' => quoted += "\\\"",
            '\\' => quoted += "\\\\",
            other if needs_escaping(other) => write_escape_sequence(&mut quoted, other),
            other => quoted.push(other),
        }
    }
    quoted.push('"');
    quoted
}

/// Returns true for control characters and bidirectional formatting characters.
fn needs_escaping(ch: char) -> bool {
    ch.is_control()
        || matches!(ch, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}'
            | '\u{2066}'..='\u{2069}')
}

fn write_escape_sequence(text: &mut String, ch: char) {
    let _ = match ch {
        '\n' => write!(text, "\\n"),
        '\r' => write!(text, "\\r"),
        '\t' => write!(text, "\\t"),
        other => write!(text, "\\u{:04x}", u32::from(other)),
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_control_and_bidi_characters() {
        let text = "\u{202e}a \"b\"\n\u{7}";
        assert_eq!(escape_for_terminal(text), "\\u202ea \"b\"\\n\\u0007");
        assert_eq!(quote_string(text), "\"\\u202ea \\\"b\\\"\\n\\u0007\"");
        assert!(matches!(escape_for_terminal("größer"), Cow::Borrowed(_)));
    }
}
