//! Text formatting that all crates share: numbers, counted nouns, and escaping of untrusted text
//! for terminals, quoted strings and HTML.

use std::borrow::Cow;
use std::fmt::Write;
use std::sync::OnceLock;

#[doc(hidden)]
pub use crate::compat::markup::*;

/// Tells a `Debug` implementation whether its output is only for display to people. Any other
/// `Debug` output may affect a simulation, so its format must not change.
#[doc(hidden)]
pub static IS_FOR_PEOPLE: OnceLock<fn() -> bool> = OnceLock::new();

/// Formats an integer with thousands separators, such as `1,204,551`.
#[must_use]
pub fn format_number(value: u64) -> String {
    let digits = value.to_string();
    let mut grouped = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            grouped.push(',');
        }
        grouped.push(digit);
    }
    grouped
}

/// Formats a count with a singular or plural noun, such as `1 seed` or `1,204 events`.
#[must_use]
pub fn format_count(total: u64, noun: &str) -> String {
    match total {
        1 => format!("1 {noun}"),
        _ => format!("{} {}", format_number(total), pluralize(noun)),
    }
}

/// Formats a number of nodes of one kind, such as `3 redis nodes`. A kind is the user's word, so it
/// is not inflected.
#[must_use]
pub fn format_node_count(total: u64, kind: &str) -> String {
    match kind {
        "node" | "nodes" => format_count(total, "node"),
        _ => format_count(total, &format!("{kind} node")),
    }
}

fn pluralize(noun: &str) -> String {
    if let Some(stem) = noun.strip_suffix('y')
        && !stem.ends_with(['a', 'e', 'o', 'u'])
    {
        return format!("{stem}ies");
    }
    let needs_es = ["s", "x", "z", "ch", "sh"].iter().any(|end| noun.ends_with(end));
    format!("{noun}{}", if needs_es { "es" } else { "s" })
}

/// Returns true for characters that affect a terminal or the surrounding text: control characters
/// other than tab and newline, Unicode line and paragraph separators, and bidirectional formatting
/// characters.
#[must_use]
pub fn is_unsafe_char(ch: char) -> bool {
    match ch {
        '\t' | '\n' => false,
        '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => {
            true
        }
        _ => ch.is_control(),
    }
}

/// Returns true for characters that must not appear within a single line of output.
#[must_use]
pub fn is_unsafe_in_line(ch: char) -> bool {
    ch.is_control() || is_unsafe_char(ch)
}

/// Escapes `text` for use as element content or as a double-quoted attribute value. Unsafe
/// characters are replaced with spaces.
#[must_use]
pub fn escape_markup(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for ch in text.chars() {
        match ch {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            _ if is_unsafe_char(ch) => escaped.push(' '),
            _ => escaped.push(ch),
        }
    }
    escaped
}

/// Escapes characters that would move the cursor, change colours or reverse the text direction in a
/// terminal. For example, ESC becomes `\u001b`.
#[must_use]
pub fn escape_for_terminal(text: &str) -> Cow<'_, str> {
    if !text.contains(is_unsafe_in_line) {
        return Cow::Borrowed(text);
    }
    let mut safe = String::with_capacity(text.len() + 16);
    for ch in text.chars() {
        match ch {
            other if is_unsafe_in_line(other) => write_escape_sequence(&mut safe, other),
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
            other if is_unsafe_in_line(other) => write_escape_sequence(&mut quoted, other),
            other => quoted.push(other),
        }
    }
    quoted.push('"');
    quoted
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
    fn escapes_markup_and_control_characters() {
        assert_eq!(escape_markup("<a b=\"c\">&\u{1b}\n"), "&lt;a b=&quot;c&quot;&gt;&amp; \n");
        assert_eq!(escape_markup("a\u{202e}b"), "a b");
    }

    #[test]
    fn escapes_control_and_bidi_characters() {
        let text = "\u{202e}a \"b\"\n\u{7}";
        assert_eq!(escape_for_terminal(text), "\\u202ea \"b\"\\n\\u0007");
        assert_eq!(quote_string(text), "\"\\u202ea \\\"b\\\"\\n\\u0007\"");
        assert_eq!(escape_for_terminal("a\u{2028}b"), "a\\u2028b");
        assert!(matches!(escape_for_terminal("größer"), Cow::Borrowed(_)));
    }
}
