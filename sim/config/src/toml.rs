//! Formats values for generated scenario files.

/// Quotes `text` as a TOML basic string.
pub fn quote(text: &str) -> String {
    // TOML has JSON's escapes, but also requires one for DEL.
    serde_json::Value::from(text).to_string().replace('\x7f', "\\u007f")
}

/// Formats `words` as a TOML array.
pub fn quote_all(words: &[String]) -> String {
    format!("[{}]", words.iter().map(|word| quote(word)).collect::<Vec<_>>().join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quote_escapes_control_characters_and_del() {
        assert_eq!(quote("a\"\\\n\x7f"), r#""a\"\\\n\u007f""#);
    }
}
