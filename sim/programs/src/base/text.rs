//! Shortens the text of programs for labels and messages.

use std::borrow::Cow;
use std::ops::RangeInclusive;

/// The maximum length of a shortened text, in characters.
pub(crate) const MAX_CHARS: usize = 100;

/// Removes terminal escape sequences from `text`, and truncates it to [`MAX_CHARS`].
pub(crate) fn shorten(text: &str) -> String {
    truncate(&without_escapes(text), MAX_CHARS)
}

/// Removes terminal escape sequences (ECMA-48), such as colours and window titles.
pub(crate) fn without_escapes(text: &str) -> Cow<'_, str> {
    if !text.contains('\x1b') {
        return Cow::Borrowed(text);
    }
    let mut parts = text.split('\x1b');
    let mut plain = parts.next().unwrap_or_default().to_string();
    for part in parts {
        plain += match part.as_bytes().first() {
            Some(b'[') => skip_escape_sequence(&part[1..], ' '..='?'),
            // A control string ends with BEL or with `ESC \`. In the second case, the terminator is
            // in the next `part`.
            Some(b']' | b'P' | b'X' | b'^' | b'_') => part.split_once('\x07').unwrap_or_default().1,
            _ => skip_escape_sequence(part, ' '..='/'),
        };
    }
    Cow::Owned(plain)
}

fn skip_escape_sequence(sequence: &str, parameters: RangeInclusive<char>) -> &str {
    let rest = sequence.trim_start_matches(|character| parameters.contains(&character));
    rest.strip_prefix(|character: char| character.is_ascii_graphic()).unwrap_or(rest)
}

/// Keeps the first `max_chars` characters, and appends `…` if there were more.
pub(crate) fn truncate(text: &str, max_chars: usize) -> String {
    match text.char_indices().nth(max_chars) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escape_sequences_are_removed_whole() {
        for (text, expected) in [
            ("\x1b[1;31mERROR\x1b[0m disk", "ERROR disk"),
            ("\x1b[38;5;196ma\x1b(B\x1b[m\x1b[2Kb", "ab"),
            ("\x1b]0;title\x07a", "a"),
            ("\x1b]8;;http://x\x1b\\link\x1b]8;;\x1b\\.", "link."),
            ("a\x1b[3", "a"),
            ("\x1bé [0m", "é [0m"),
        ] {
            assert_eq!(without_escapes(text), expected);
        }
    }
}
