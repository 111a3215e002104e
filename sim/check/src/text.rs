//! Escapes untrusted text so that it cannot break out of a terminal line or a quoted string.

use std::borrow::Cow;
use std::fmt::Write;

/// Escapes characters that would move the cursor, change colours or reverse the text direction in a
/// terminal. For example, ESC becomes `\u001b`.
pub(crate) fn printable(text: &str) -> Cow<'_, str> {
    if !text.contains(is_unsafe) {
        return Cow::Borrowed(text);
    }
    let mut safe = String::with_capacity(text.len() + 16);
    for letter in text.chars() {
        match letter {
            other if is_unsafe(other) => write_code(&mut safe, other),
            other => safe.push(other),
        }
    }
    Cow::Owned(safe)
}

/// Formats `text` as a quoted EDN or JSON string.
pub(crate) fn quoted(text: &str) -> String {
    let mut quoted = String::with_capacity(text.len() + 2);
    quoted.push('"');
    for letter in text.chars() {
        match letter {
            '"' => quoted += "\\\"",
            '\\' => quoted += "\\\\",
            other if is_unsafe(other) => write_code(&mut quoted, other),
            other => quoted.push(other),
        }
    }
    quoted.push('"');
    quoted
}

/// Returns true for control characters and bidirectional formatting characters.
fn is_unsafe(letter: char) -> bool {
    letter.is_control()
        || matches!(letter, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}'
            | '\u{2066}'..='\u{2069}')
}

fn write_code(text: &mut String, letter: char) {
    let _ = match letter {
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
    fn no_text_changes_what_is_around_it() {
        let text = "\u{202e}a \"b\"\n\u{7}";
        assert_eq!(printable(text), "\\u202ea \"b\"\\n\\u0007");
        assert_eq!(quoted(text), "\"\\u202ea \\\"b\\\"\\n\\u0007\"");
        assert!(matches!(printable("größer"), Cow::Borrowed(_)));
    }
}
