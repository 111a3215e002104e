//! Parses key sequences in Vim-style notation. For example, `hh<Enter>` is `h` twice followed by
//! Enter.

use crate::keys::Key;

/// The keys that are written by name in angle brackets.
const NAMED: [(&str, Key); 15] = [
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
pub fn keys(text: &str) -> Result<Vec<Key>, String> {
    let mut keys = Vec::new();
    let mut rest = text;
    while let Some(letter) = rest.chars().next() {
        let Some((name, after)) = rest.strip_prefix('<').and_then(|rest| rest.split_once('>'))
        else {
            keys.push(Key::Char(letter));
            rest = &rest[letter.len_utf8()..];
            continue;
        };
        keys.push(named(name)?);
        rest = after;
    }
    Ok(keys)
}

fn named(name: &str) -> Result<Key, String> {
    let mut control = name.strip_prefix("C-").into_iter().flat_map(str::chars);
    if let (Some(letter), None) = (control.next(), control.next()) {
        return Ok(Key::Ctrl(letter));
    }
    let known = NAMED.iter().find(|(other, _)| other.eq_ignore_ascii_case(name));
    known.map(|(_, key)| *key).ok_or_else(|| {
        let names: Vec<&str> = NAMED.iter().map(|(name, _)| *name).collect();
        format!("no key named <{name}>; the keys are C-x and {}", names.join(" "))
    })
}

#[cfg(test)]
mod tests {
    use super::keys;
    use crate::keys::Key::{Char, Ctrl, Enter};

    #[test]
    fn keys_have_letters_and_names() {
        let read = keys("5j<enter><C-d><lt>é");
        assert_eq!(read, Ok(vec![Char('5'), Char('j'), Enter, Ctrl('d'), Char('<'), Char('é')]));
        assert_eq!(keys("a < b").map(|keys| keys.len()), Ok(5));
        assert!(keys("<F13>").is_err_and(|told| told.starts_with("no key named <F13>")));
    }
}
