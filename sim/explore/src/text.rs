//! Helpers for truncating, wrapping and quoting user-facing text.

use squall_check::markup::is_command;

/// Truncates a label to at most `width` characters, replacing its end with an ellipsis.
#[must_use]
pub fn cut(text: &str, width: usize) -> String {
    keeping(text, width, 0)
}

/// Minimum width at which truncation keeps the end of a string as well as its start.
const WIDE: usize = 40;

/// Truncates a message to at most `width` characters. If the width allows, the ellipsis goes in the
/// middle, because the end of a message is often the most informative part.
#[must_use]
pub fn shortened(text: &str, width: usize) -> String {
    keeping(text, width, if width < WIDE { 0 } else { width / 3 })
}

/// Truncates `text` to at most `width` characters, keeping the last `end` characters.
fn keeping(text: &str, width: usize, end: usize) -> String {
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
pub fn one_line(text: &str) -> String {
    text.replace(|letter: char| letter.is_control() || is_command(letter), " ")
}

/// Wraps text at word boundaries into lines of at most `width` characters.
#[must_use]
pub fn wrapped(text: &str, width: usize) -> Vec<String> {
    wrapped_pieces(text.split_whitespace().map(str::to_string), width)
}

/// Joins items with commas and wraps between items into lines of at most `width` characters.
#[must_use]
pub fn wrapped_list(items: &[String], width: usize) -> Vec<String> {
    let with_comma = |(index, item): (usize, &String)| match index + 1 == items.len() {
        true => item.clone(),
        false => format!("{item},"),
    };
    wrapped_pieces(items.iter().enumerate().map(with_comma), width)
}

fn wrapped_pieces(pieces: impl Iterator<Item = String>, width: usize) -> Vec<String> {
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
pub fn quoted(word: &str) -> String {
    let plain = |letter: char| letter.is_alphanumeric() || "-_./=:,+%@".contains(letter);
    if !word.is_empty() && word.chars().all(plain) {
        word.to_string()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}

/// Quotes a path for a POSIX shell, prefixing `./` if the path would be parsed as an option.
#[must_use]
pub fn quoted_path(path: &str) -> String {
    if path.starts_with('-') { quoted(&format!("./{path}")) } else { quoted(path) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_does_not_fit_is_cut_or_wrapped() {
        assert_eq!([cut("a bcd", 5), cut("a bcd", 3), cut("a", 0)], ["a bcd", "a…", ""]);
        let long = "the first ten words of many ".repeat(3) + "and the last";
        assert_eq!(shortened(&long, 40), "the first ten words of man…and the last");
        assert_eq!(wrapped("one two  three", 7), ["one two", "three"]);
        let items = ["a b", "c", "d"].map(str::to_string);
        assert_eq!(wrapped_list(&items, 6), ["a b,", "c, d"]);
        assert_eq!(one_line("a\nb\tc"), "a b c");
    }
}
