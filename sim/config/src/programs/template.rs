//! The placeholders in the request of a declared operation.

use super::Declaration;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;

pub fn is_name(text: &str) -> bool {
    text.starts_with(|it: char| it.is_ascii_alphabetic())
        && text.chars().all(|it| it.is_ascii_alphanumeric() || "_-".contains(it))
}

/// Returns true for a token of RFC 9110, which can name a header or a cookie.
pub fn is_header_name(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte);
    !text.is_empty() && text.bytes().all(is_allowed)
}

/// Replaces each `{NAME}` with its value, and `{brace}` with `{`. Other braces are left alone.
pub fn expand(template: &str, value_of: &mut dyn FnMut(&str) -> String) -> String {
    let mut parts = template.split('{');
    let mut text = parts.next().unwrap_or_default().to_string();
    for part in parts {
        match part.split_once('}') {
            Some(("brace", rest)) => text.extend(["{", rest]),
            Some((name, rest)) if is_name(name) => text += &(value_of(name) + rest),
            _ => text.extend(["{", part]),
        }
    }
    text
}

/// Fills the pattern of an [`Argument::Text`](super::Argument::Text), so that it differs for each
/// number.
pub fn fill_text(pattern: &str, number: u64) -> String {
    expand(pattern, &mut |name| match name {
        "letters" => {
            (0..7).map(|place| char::from(b'a' + (number / 26_u64.pow(place) % 26) as u8)).collect()
        }
        "uuid" => format!("00000000-0000-4000-8000-{number:012x}"),
        _ => number.to_string(),
    })
}

/// Formats a value as JSON, but a string without its quotes.
pub fn plain_text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_string)
}

/// Returns true if `text` spells `value`. The numbers `1` and `1.0` are the same.
pub fn is_same_value(value: &Value, text: &str) -> bool {
    let is_float = value.is_f64() || text.contains('.');
    plain_text(value) == text || is_float && value.as_f64().is_some_and(|it| text.parse() == Ok(it))
}

/// Follows a JSON pointer in which the index of a list stands for each of its items.
pub fn select_in_any_item<'v>(value: &'v Value, pointer: &str) -> Vec<&'v Value> {
    let mut found = vec![value];
    for key in pointer.split('/').skip(1) {
        let step = format!("/{key}");
        for parent in std::mem::take(&mut found) {
            match parent {
                Value::Array(items) if key.parse::<usize>().is_ok() => found.extend(items),
                _ => found.extend(parent.pointer(&step)),
            }
        }
    }
    found
}

/// Encodes all but the unreserved characters of RFC 3986.
pub fn percent_encode(text: &str) -> String {
    const ENCODED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, ENCODED).to_string()
}

impl Declaration {
    /// Returns all placeholders, as pairs of (scenario key, placeholder name).
    pub fn placeholders(&self) -> Vec<(&'static str, String)> {
        let mut names = Vec::new();
        let headers = self.headers.values().map(|value| ("headers", Some(value)));
        let words = self.command.iter().map(|word| ("command", Some(word)));
        for (key, text) in
            headers.chain(words).chain([("http", self.http.as_ref()), ("body", self.body.as_ref())])
        {
            expand(text.map_or("", String::as_str), &mut |name| {
                names.push((key, name.to_string()));
                String::new()
            });
        }
        names.extend(self.lookup().map(|(_, key)| ("result", key.to_string())));
        names
    }

    /// Returns true if this operation's requests include `argument`. Always true for an operation
    /// without `http` or `command`, because a client program receives all arguments.
    pub fn sends(&self, argument: &str) -> bool {
        !self.has_request() || self.placeholders().iter().any(|(_, name)| name == argument)
    }

    pub fn has_request(&self) -> bool {
        self.http.is_some() || self.grpc.is_some() || !self.command.is_empty()
    }
}
