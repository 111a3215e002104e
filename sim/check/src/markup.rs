//! Escapes untrusted text for terminals and for HTML, SVG and XML.

/// Returns true for characters that affect a terminal or the surrounding text: control characters
/// other than tab and newline, Unicode line and paragraph separators, and bidirectional formatting
/// characters.
#[must_use]
pub fn is_command(letter: char) -> bool {
    match letter {
        '\t' | '\n' => false,
        '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => {
            true
        }
        _ => letter.is_control(),
    }
}

/// Escapes `text` for use as element content or as a double-quoted attribute value. Unsafe
/// characters are replaced with spaces.
#[must_use]
pub fn escaped(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            _ if is_command(letter) => escaped.push(' '),
            _ => escaped.push(letter),
        }
    }
    escaped
}

#[test]
fn nothing_in_a_text_is_markup() {
    assert_eq!(escaped("<a b=\"c\">&\u{1b}\n"), "&lt;a b=&quot;c&quot;&gt;&amp; \n");
    assert_eq!(escaped("a\u{202e}b"), "a b");
}
