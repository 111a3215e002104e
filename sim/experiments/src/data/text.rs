//! Small functions on text that all layers share.

use squall_engine::digest::FixedHasher;
use std::hash::Hasher;

const TEXT_MAX: usize = 120;

pub(crate) fn hash(text: &str) -> u64 {
    let mut hasher = FixedHasher::new();
    hasher.write(text.as_bytes());
    hasher.finish()
}

pub(crate) fn shorten(text: &str) -> String {
    text.char_indices()
        .nth(TEXT_MAX)
        .map_or(text.to_string(), |(end, _)| format!("{}…", &text[..end]))
}

pub(crate) fn child_field(field: &str, key: &str) -> String {
    format!("{field}/{}", key.replace('~', "~0").replace('/', "~1"))
}
