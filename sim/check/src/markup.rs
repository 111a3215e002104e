//! Escapes untrusted text for terminals and for HTML, SVG and XML.

#[doc(hidden)]
pub use crate::compat::markup::*;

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

#[test]
fn escapes_markup_and_control_characters() {
    assert_eq!(escape_markup("<a b=\"c\">&\u{1b}\n"), "&lt;a b=&quot;c&quot;&gt;&amp; \n");
    assert_eq!(escape_markup("a\u{202e}b"), "a b");
}
