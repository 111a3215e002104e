//! Formats values for generated scenario files.

use serde_json::Value;

/// Quotes `text` as a TOML basic string.
pub fn quote(text: &str) -> String {
    // TOML has JSON's escapes, but also requires one for DEL.
    Value::from(text).to_string().replace('\x7f', "\\u007f")
}

/// Formats `words` as a TOML array.
pub fn quote_all(words: &[String]) -> String {
    format!("[{}]", words.iter().map(|word| quote(word)).collect::<Vec<_>>().join(", "))
}

pub fn format_key(name: &str) -> String {
    let is_bare = name.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
    if is_bare && !name.is_empty() { name.to_string() } else { quote(name) }
}

/// Formats JSON on one line. TOML has no null, so those are left out.
pub fn format_value(value: &Value) -> String {
    match value {
        Value::String(text)
            if text.contains('"') && !text.contains(|it: char| it == '\'' || it.is_control()) =>
        {
            format!("'{text}'")
        }
        Value::String(text) => quote(text),
        Value::Array(items) => format!(
            "[{}]",
            Vec::from_iter(items.iter().filter(|it| !it.is_null()).map(format_value)).join(", ")
        ),
        Value::Object(entries) => {
            let present = entries.iter().filter(|it| !it.1.is_null());
            let entries = present
                .map(|(key, value)| format!(" {} = {}", format_key(key), format_value(value)));
            format!("{{{} }}", Vec::from_iter(entries).join(","))
        }
        _ => value.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quote_escapes_control_characters_and_del() {
        assert_eq!(quote("a\"\\\n\x7f"), r#""a\"\\\n\u007f""#);
    }
}
