//! Reads the conventions of recorded names and values. They suggest guesses, and select the
//! requests that are left out untested, such as a logout. No verdict depends on them.

use crate::derive::names::{id_stem, noun_of_path, simplify, to_snake_case};
use crate::derive::recorded::template::escape_braces;
use crate::derive::vocabulary::{
    ID_KEYS, NAME_ENDINGS, PASSWORD_PARTS, SELECTOR_KEYS, TOKEN_HEADER_PARTS, TOKEN_PARTS,
};

/// A number with more digits is unlikely to occur twice by chance.
const SHORT_DIGITS_MAX: usize = 7;
const GENERATED_LENGTH_MIN: usize = 6;
const TOKEN_LENGTH_MIN: usize = 8;
/// From this length on, a generated text keeps its length when it is made new.
const FIXED_LENGTH_MIN: usize = 12;
/// The length of `{letters}`.
const LETTERS: usize = 7;

/// Returns true if `name` contains one of `words`, whatever its case and its separators. This
/// suits media types, and credentials such as `csrfmiddlewaretoken`, which must never be missed.
pub(super) fn contains_any(name: &str, words: &str) -> bool {
    let name = simplify(name);
    words.split(' ').any(|word| name.contains(word))
}

/// Returns true if one of `words` is a whole word of `name`, or two of them, as in `sign_out`.
pub(super) fn mentions(name: &str, words: &str) -> bool {
    let name = to_snake_case(name);
    let parts = Vec::from_iter(name.split(|char: char| !char.is_ascii_alphabetic()));
    let mut phrases = parts.windows(1).chain(parts.windows(2)).map(<[_]>::concat);
    phrases.any(|phrase| is_one_of(&phrase, words))
}

pub(super) fn is_one_of(name: &str, words: &str) -> bool {
    let name = simplify(name);
    words.split(' ').any(|word| name == word)
}

pub(super) fn is_password(name: &str, text: &str) -> bool {
    let is_named = contains_any(name, PASSWORD_PARTS) || simplify(name) == "pass";
    is_named && text.len() > 1 && !is_flag(text)
}

pub(super) fn is_flag(text: &str) -> bool {
    matches!(text, "on" | "off" | "true" | "false" | "yes" | "no" | "null")
}

/// Returns true if a field or a header is named like a token, and has a value that may be one.
pub(super) fn is_token(name: &str, text: &str, is_header: bool) -> bool {
    let is_named =
        contains_any(name, TOKEN_PARTS) || is_header && contains_any(name, TOKEN_HEADER_PARTS);
    is_named && text.len() >= TOKEN_LENGTH_MIN && !text.contains(char::is_whitespace)
}

/// Returns true for a field that selects what a request does, where the path does not.
pub(super) fn is_selector(name: &str) -> bool {
    is_one_of(name, SELECTOR_KEYS)
}

pub(super) fn is_id_key(name: &str) -> bool {
    id_stem(name).is_some() || is_one_of(name, ID_KEYS)
}

/// Returns true for a field whose text often identifies its resource.
pub(super) fn is_name_key(name: &str) -> bool {
    let name = simplify(name);
    NAME_ENDINGS.split(' ').any(|end| name.ends_with(end))
}

pub(super) fn has_digit(text: &str) -> bool {
    text.bytes().any(|byte| byte.is_ascii_digit())
}

pub(super) fn is_short_number(text: &str) -> bool {
    (1..=SHORT_DIGITS_MAX).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit())
}

pub(super) fn is_uuid(text: &str) -> bool {
    let lengths = text.split('-').map(str::len);
    lengths.eq([8, 4, 4, 4, 12]) && text.bytes().all(|own| own == b'-' || own.is_ascii_hexdigit())
}

/// Returns true for a text that is no word, such as a random id or a timestamp.
pub(super) fn looks_generated(text: &str) -> bool {
    let capitals = text.bytes().skip(1).filter(u8::is_ascii_uppercase).count();
    let has_mixed_case = capitals > 2 && text.contains(char::is_lowercase) && !text.contains(' ');
    text.len() >= GENERATED_LENGTH_MIN && (has_digit(text) || has_mixed_case)
}

pub(super) fn is_url(text: &str) -> bool {
    let has_start = ["/", "http://", "https://"].iter().any(|start| text.starts_with(start));
    has_start && !text.contains(char::is_whitespace)
}

/// Returns the kind of resource that the end of a path names, apart from its ids.
pub(super) fn noun_of_prefix(path: &str) -> String {
    let words = path.split('/').filter(|segment| !has_digit(segment));
    noun_of_path(&Vec::from_iter(words).join("/"))
}

/// Returns true if two lists share a noun. `createtodo` shares that of `todo`.
pub(super) fn share_noun(one: &[String], other: &[String]) -> bool {
    let ends_with = |long: &String, short: &String| {
        long == short && !short.is_empty() || short.len() > 2 && long.ends_with(short.as_str())
    };
    one.iter().any(|one| other.iter().any(|other| ends_with(one, other) || ends_with(other, one)))
}

/// Splits a text where an addition keeps it valid: before the domain of an address, the extension
/// of a file, or a last slash.
pub(super) fn split_for_suffix(text: &str) -> (&str, &str) {
    let extension = text.rfind('.').filter(|dot| !text[*dot..].contains(['/', ' ']) && *dot > 0);
    let end = text.find('@').or(extension).unwrap_or(text.trim_end_matches('/').len());
    text.split_at(end)
}

/// Returns the pattern of new texts that resemble a recorded one.
pub(super) fn to_new_text(text: &str) -> String {
    if is_uuid(text) {
        return "{uuid}".to_string();
    }
    let is_id = text.bytes().all(|byte| byte.is_ascii_alphanumeric()) && looks_generated(text);
    if is_id && text.len() >= FIXED_LENGTH_MIN {
        return format!("{}{{letters}}", &text[..text.len() - LETTERS]);
    }
    let (start, end) = split_for_suffix(text);
    format!("{}{{letters}}{}", escape_braces(start), escape_braces(end))
}
