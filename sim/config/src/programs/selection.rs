//! Selects values that no plain JSON pointer can: those inside a URL, and the row that has a key.

use percent_encoding::percent_decode_str;
use serde_json::Value;

/// The key of the first segment of a path.
const FIRST_SEGMENT: &str = "path";

/// A segment of a path, or a parameter of a query.
pub struct UrlValue {
    /// The name of the parameter, or the segment before this one.
    pub key: String,
    pub text: String,
    /// The path before the segment. For a parameter, that is the whole path.
    pub prefix: String,
    pub is_segment: bool,
}

impl UrlValue {
    pub fn named(key: &str, text: &str) -> UrlValue {
        UrlValue { key: key.into(), text: text.into(), prefix: String::new(), is_segment: false }
    }
}

pub fn percent_decode(text: &str) -> String {
    if text.contains('%') {
        percent_decode_str(text).decode_utf8_lossy().into()
    } else {
        text.into()
    }
}

/// Decodes the pairs of a query or a form.
pub fn split_pairs(text: &str) -> Vec<(String, String)> {
    let decode = |text: &str| percent_decode(&text.replace('+', " "));
    let pairs = text.split('&').filter(|pair| !pair.is_empty());
    let pairs = pairs.map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    pairs.map(|(name, value)| (decode(name), decode(value))).collect()
}

/// Returns the path of a URL, which may be relative.
pub fn path_of_url(url: &str) -> &str {
    let path = url.split(['?', '#']).next().unwrap_or_default();
    match path.split_once("//").filter(|(scheme, _)| !scheme.contains('/')) {
        Some((_, rest)) => rest.find('/').map_or("/", |start| &rest[start..]),
        None => path,
    }
}

/// Lists the values in a URL. A segment after a number has no key, since that number is an id.
pub fn list_url_values(url: &str) -> Vec<UrlValue> {
    let (mut values, mut prefix, mut key) = (Vec::new(), String::new(), FIRST_SEGMENT.to_string());
    for segment in path_of_url(url).split('/').filter(|segment| !segment.is_empty()) {
        let text = percent_decode(segment);
        let key = std::mem::replace(&mut key, text.clone());
        if !key.bytes().all(|byte| byte.is_ascii_digit()) {
            values.push(UrlValue { key, text, prefix: prefix.clone(), is_segment: true });
        }
        prefix.extend(["/", segment]);
    }
    let (_, query) = url.split('#').next().and_then(|own| own.split_once('?')).unwrap_or_default();
    for (key, text) in split_pairs(query) {
        values.push(UrlValue { key, text, prefix: prefix.clone(), is_segment: false });
    }
    values
}

/// Follows a pointer whose last key selects one of the [`list_url_values`] of a text.
pub(super) fn select_in_url(value: &Value, pointer: &str) -> Option<Value> {
    let (parent, key) = pointer.rsplit_once('/')?;
    let url = super::follow_pointer(value, parent)?.as_str().filter(|url| url.contains(['/', '?']));
    list_url_values(url?).into_iter().find(|own| own.key == key).map(|own| own.text.into())
}

/// Returns true if `text` is `key`, or has it. A server may change the case, or trim a slash.
pub fn has_key(text: &str, key: &str, is_exact: bool) -> bool {
    let [text, key] = [text, key].map(|own| own.trim_matches(['/', ' ']).to_lowercase());
    !key.is_empty() && if is_exact { text == key } else { text.contains(&key) }
}

/// Returns the item of a list in which some text has `key`.
pub fn find_item<'v>(list: &'v Value, key: &str) -> Option<&'v Value> {
    fn contains(value: &Value, key: &str, is_exact: bool) -> bool {
        match value {
            Value::String(text) => has_key(text, key, is_exact),
            Value::Object(members) => members.values().any(|own| contains(own, key, is_exact)),
            _ => false,
        }
    }
    let find = |is_exact| list.as_array()?.iter().find(|item| contains(item, key, is_exact));
    find(true).or_else(|| find(false))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn pointer_continues_into_a_url() {
        let body = json!({ "next": "https://h/pages/a%20b/7/edit/?tab=x+y#top", "name": "pages" });
        for (pointer, expected) in [
            ("/next/path", Some("pages")),
            ("/next/pages", Some("a b")),
            ("/next/tab", Some("x y")),
            ("/next/7", None),
            ("/name/path", None),
        ] {
            assert_eq!(select_in_url(&body, pointer), expected.map(Value::from), "{pointer}");
        }
    }

    #[test]
    fn exact_key_precedes_one_inside_a_text() {
        let list = json!([{ "name": "/old-shop" }, { "data": { "name": "/Old" } }]);
        assert_eq!(find_item(&list, "/old/"), Some(&list[1]));
        assert_eq!(find_item(&list, "shop"), Some(&list[0]));
        assert_eq!(find_item(&list, ""), None);
    }
}
