//! Helpers for truncating, wrapping and quoting user-facing text.

use squall_check::markup::is_unsafe_in_line;

#[doc(hidden)]
pub use crate::compat::text::*;

/// Truncates a label to at most `width` characters, replacing its end with an ellipsis.
#[must_use]
pub fn truncate_end(text: &str, width: usize) -> String {
    truncate_keeping_suffix(text, width, 0)
}

/// Minimum width at which truncation keeps the end of a string as well as its start.
const MIDDLE_ELLIPSIS_MIN_WIDTH: usize = 40;

/// Truncates a message to at most `width` characters. If the width allows, the ellipsis goes in the
/// middle, because the end of a message is often the most informative part.
#[must_use]
pub fn truncate_middle(text: &str, width: usize) -> String {
    truncate_keeping_suffix(
        text,
        width,
        if width < MIDDLE_ELLIPSIS_MIN_WIDTH { 0 } else { width / 3 },
    )
}

/// Truncates `text` to at most `width` characters, keeping the last `end` characters.
fn truncate_keeping_suffix(text: &str, width: usize, end: usize) -> String {
    let length = text.chars().count();
    if length <= width {
        return text.to_string();
    }
    if width == 0 {
        return String::new();
    }
    let before: String = text.chars().take(width - 1 - end).collect();
    let after: String = text.chars().skip(length - end).collect();
    format!("{}…{}", before.trim_end(), after.trim_start())
}

/// Replaces line breaks and other control characters with spaces.
#[must_use]
pub fn to_single_line(text: &str) -> String {
    text.replace(is_unsafe_in_line, " ")
}

/// Wraps text at word boundaries into lines of at most `width` characters.
#[must_use]
pub fn wrap_words(text: &str, width: usize) -> Vec<String> {
    wrap_pieces(text.split_whitespace().map(str::to_string), width)
}

/// Joins items with commas and wraps between items into lines of at most `width` characters.
#[must_use]
pub fn wrap_list(items: &[String], width: usize) -> Vec<String> {
    let with_comma = |(index, item): (usize, &String)| match index + 1 == items.len() {
        true => item.clone(),
        false => format!("{item},"),
    };
    wrap_pieces(items.iter().enumerate().map(with_comma), width)
}

fn wrap_pieces(pieces: impl Iterator<Item = String>, width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for piece in pieces {
        match lines.last_mut() {
            Some(line) if line.chars().count() + 1 + piece.chars().count() <= width => {
                line.push(' ');
                line.push_str(&piece);
            }
            _ => lines.push(piece),
        }
    }
    lines
}

/// Quotes an argument for a POSIX shell, if necessary.
#[must_use]
pub fn shell_quote(argument: &str) -> String {
    let is_safe = |ch: char| ch.is_alphanumeric() || "-_./=:,+%@".contains(ch);
    if !argument.is_empty() && argument.chars().all(is_safe) {
        argument.to_string()
    } else {
        format!("'{}'", argument.replace('\'', r"'\''"))
    }
}

/// Quotes a path for a POSIX shell, prefixing `./` if the path would be parsed as an option.
#[must_use]
pub fn shell_quote_path(path: &str) -> String {
    if path.starts_with('-') { shell_quote(&format!("./{path}")) } else { shell_quote(path) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_text_is_truncated_or_wrapped() {
        assert_eq!(
            [truncate_end("a bcd", 5), truncate_end("a bcd", 3), truncate_end("a", 0)],
            ["a bcd", "a…", ""]
        );
        let long = "the first ten words of many ".repeat(3) + "and the last";
        assert_eq!(truncate_middle(&long, 40), "the first ten words of man…and the last");
        assert_eq!(wrap_words("one two  three", 7), ["one two", "three"]);
        let items = ["a b", "c", "d"].map(str::to_string);
        assert_eq!(wrap_list(&items, 6), ["a b,", "c, d"]);
        assert_eq!(to_single_line("a\nb\tc"), "a b c");
    }
}
