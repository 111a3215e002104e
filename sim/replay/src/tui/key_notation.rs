//! Parses key sequences in Vim-style notation. For example, `hh<Enter>` is `h` twice followed by
//! Enter.

use crate::tui::keys::Key;

/// The keys that are written by name in angle brackets.
const NAMED_KEYS: [(&str, Key); 15] = [
    ("Esc", Key::Escape),
    ("Enter", Key::Enter),
    ("Tab", Key::Tab),
    ("S-Tab", Key::BackTab),
    ("Up", Key::Up),
    ("Down", Key::Down),
    ("Left", Key::Left),
    ("Right", Key::Right),
    ("PgUp", Key::PageUp),
    ("PgDn", Key::PageDown),
    ("Home", Key::Home),
    ("End", Key::End),
    ("Backspace", Key::Backspace),
    ("Space", Key::Char(' ')),
    ("lt", Key::Char('<')),
];

/// Parses a key sequence such as `5j<Enter>`. `<C-d>` stands for Ctrl-d.
///
/// # Errors
/// Returns an error if a name between `<` and `>` is not a known key.
pub fn parse_keys(text: &str) -> Result<Vec<Key>, String> {
    let mut keys = Vec::new();
    let mut rest = text;
    while let Some(ch) = rest.chars().next() {
        let Some((name, after)) = rest.strip_prefix('<').and_then(|rest| rest.split_once('>'))
        else {
            keys.push(Key::Char(ch));
            rest = &rest[ch.len_utf8()..];
            continue;
        };
        keys.push(parse_key_name(name)?);
        rest = after;
    }
    Ok(keys)
}

fn parse_key_name(name: &str) -> Result<Key, String> {
    let mut control = name.strip_prefix("C-").into_iter().flat_map(str::chars);
    if let (Some(ch), None) = (control.next(), control.next()) {
        return Ok(Key::Ctrl(ch));
    }
    let known = NAMED_KEYS.iter().find(|(other, _)| other.eq_ignore_ascii_case(name));
    known.map(|(_, key)| *key).ok_or_else(|| {
        let names: Vec<&str> = NAMED_KEYS.iter().map(|(name, _)| *name).collect();
        format!("no key named <{name}>; the keys are C-x and {}", names.join(" "))
    })
}

#[cfg(test)]
mod tests {
    use super::parse_keys;
    use crate::tui::keys::Key::{Char, Ctrl, Enter};

    #[test]
    fn parses_characters_and_named_keys() {
        let parsed = parse_keys("5j<enter><C-d><lt>é");
        assert_eq!(parsed, Ok(vec![Char('5'), Char('j'), Enter, Ctrl('d'), Char('<'), Char('é')]));
        assert_eq!(parse_keys("a < b").map(|keys| keys.len()), Ok(5));
        assert!(parse_keys("<F13>").is_err_and(|error| error.starts_with("no key named <F13>")));
    }
}
