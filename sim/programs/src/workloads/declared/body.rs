//! Fills the template of a request's body, with the escaping that its content type needs.

use super::codec::{Invocation, escape_url};
use crate::config::{expand, plain_text};
use serde_json::Value;
use squall_config::api::{BINARY, DataUrl};

/// Formats a value as JSON, but omits a string's quotes, which the template supplies.
pub(super) fn escape_json(value: &Value) -> String {
    let text = value.to_string();
    if value.is_string() { text[1..text.len() - 1].to_string() } else { text }
}

pub(super) fn escape_xml(value: &Value) -> String {
    let entities =
        [('&', "&amp;"), ('<', "&lt;"), ('>', "&gt;"), ('"', "&quot;"), ('\'', "&apos;")];
    entities.into_iter().fold(plain_text(value), |text, (char, entity)| text.replace(char, entity))
}

fn to_media_type(content_type: &str) -> String {
    content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase()
}

/// Returns the function that escapes the arguments in a body of this type.
pub(super) fn escape_for(content_type: &str) -> fn(&Value) -> String {
    match to_media_type(content_type) {
        name if name.contains("x-www-form-urlencoded") => escape_url,
        name if name.contains("json") => escape_json,
        name if name.ends_with("/xml") || name.ends_with("+xml") => escape_xml,
        _ => plain_text,
    }
}

impl Invocation<'_> {
    /// Fills a body. A `data:` URL is replaced by its bytes if it is the content of a part with a
    /// `filename`, or the whole of a body that has its type or is `application/octet-stream`.
    pub(super) fn fill_body(self, template: &str, content_type: &str) -> Vec<u8> {
        let media_type = to_media_type(content_type);
        if media_type.starts_with("multipart/") {
            return template
                .split_inclusive("\r\n--")
                .flat_map(|own| self.fill_part(own))
                .collect();
        }
        let is_own_type = |url: &DataUrl<'_>| {
            media_type == BINARY || url.media_type.eq_ignore_ascii_case(&media_type)
        };
        if template.starts_with(['{', 'd'])
            && let Some(url) = DataUrl::parse(&self.fill(template, plain_text)).filter(is_own_type)
            && let Some(bytes) = url.decode()
        {
            return bytes;
        }
        self.fill_text(template, content_type).into_bytes()
    }

    /// Fills a part of a multipart body, up to the dashes of the next boundary.
    fn fill_part(self, template: &str) -> Vec<u8> {
        let Some((head, content)) = template.split_once("\r\n\r\n") else {
            return self.fill(template, plain_text).into_bytes();
        };
        let (content, end) = content.split_at(content.rfind("\r\n--").unwrap_or(content.len()));
        let head = self.fill(head, plain_text);
        let lower_head = head.to_ascii_lowercase();
        let content_type = lower_head.lines().find_map(|line| line.strip_prefix("content-type:"));
        let plain = self.fill(content, plain_text);
        let file = DataUrl::parse(&plain).filter(|_| lower_head.contains("filename="));
        let content = file.and_then(|url| url.decode()).unwrap_or_else(|| {
            self.fill_text(content, content_type.unwrap_or_default()).into_bytes()
        });
        [head.as_bytes(), b"\r\n\r\n", &content, end.as_bytes()].concat()
    }

    /// The JSON of a derived operation stays valid if a result has another type than its field.
    fn fill_text(self, template: &str, content_type: &str) -> String {
        let text = self.fill(template, escape_for(content_type));
        let is_json = to_media_type(content_type).contains("json");
        if self.declaration.derived && is_json && !is_valid_json(&text) {
            return self.fill_json(template);
        }
        text
    }

    /// Quotes a text that has no quotes in the template, and escapes any value that has them.
    fn fill_json(self, template: &str) -> String {
        // JSON escapes this character, so no valid template contains it.
        const MARK: char = '\0';
        let marked = expand(template, &mut |name| format!("{MARK}{name}{MARK}"));
        let (mut text, mut is_quoted) = (String::new(), false);
        for (index, piece) in marked.split(MARK).enumerate() {
            if index.is_multiple_of(2) {
                let quotes = piece.replace("\\\\", "").replace("\\\"", "").matches('"').count();
                is_quoted ^= !quotes.is_multiple_of(2);
                text += piece;
                continue;
            }
            let plain = self.value_of(piece).map(plain_text).unwrap_or_default();
            text += &if is_quoted {
                escape_json(&plain.into())
            } else if is_valid_json(&plain) {
                plain
            } else {
                Value::from(plain).to_string()
            };
        }
        text
    }
}

fn is_valid_json(text: &str) -> bool {
    text.parse::<Value>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Declaration;
    use serde_json::json;

    fn fill(template: &str, content_type: &str, value: Value) -> Vec<u8> {
        let declaration = &Declaration { derived: true, ..Declaration::default() };
        let args = &[("a".to_string(), value)].into_iter().collect();
        Invocation { declaration, args, session: None }.fill_body(template, content_type)
    }

    #[test]
    fn arguments_are_escaped_for_the_content_type() {
        for (content_type, expected) in [
            ("application/JSON", r#"a<b&\""#),
            ("Application/Atom+XML; charset=utf-8", "a&lt;b&amp;&quot;"),
            ("application/X-WWW-Form-URLEncoded", "a%3Cb%26%22"),
            ("text/plain; name=a.json", "a<b&\""),
        ] {
            assert_eq!(escape_for(content_type)(&Value::from("a<b&\"")), expected);
        }
    }

    #[test]
    fn derived_json_is_valid_for_arguments_of_any_type() {
        for (value, expected) in [
            (json!(7), json!({ "\"": [7], "b": "7" })),
            (json!("7"), json!({ "\"": [7], "b": "7" })),
            (json!("07"), json!({ "\"": ["07"], "b": "07" })),
            (json!("x\"y"), json!({ "\"": ["x\"y"], "b": "x\"y" })),
            (json!(""), json!({ "\"": [""], "b": "" })),
            (json!(["x"]), json!({ "\"": [["x"]], "b": "[\"x\"]" })),
        ] {
            let body = fill(r#"{"\"": [{a}, 0], "b": "{a}"}"#, "application/json", value);
            let mut body: Value = String::from_utf8(body).unwrap().parse().unwrap();
            body["\""].as_array_mut().unwrap().pop();
            assert_eq!(body, expected);
        }
    }

    #[test]
    fn data_urls_are_decoded_only_as_files() {
        let url = "data:image/png;base64,/wA=";
        assert_eq!(fill("{a}", "image/png", url.into()), [0xff, 0]);
        assert_eq!(fill("{a}", BINARY, url.into()), [0xff, 0]);
        assert_eq!(fill("{a}", "text/plain", url.into()), url.as_bytes());
        let template = "--x\r\nname=a\r\n\r\n{a}\r\n--x\r\nfilename=b\r\n\r\n{a}\r\n--x--\r\n";
        let start = format!("--x\r\nname=a\r\n\r\n{url}\r\n--x\r\nfilename=b\r\n\r\n");
        let expected = [start.as_bytes(), b"\xff\0\r\n--x--\r\n"].concat();
        assert_eq!(fill(template, "multipart/form-data; boundary=x", url.into()), expected);
    }
}
