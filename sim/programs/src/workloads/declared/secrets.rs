//! The values that output must hide: a scenario's credentials, and what its logins receive.

use super::body::{escape_json, escape_xml};
use crate::config::{Config, percent_encode};
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::Value;
use squall::annex::Annex;
use squall::captured_values::{is_value_at, list_truncations, rewrite_strings};
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// A longer value is not taken for an ordinary word.
const WORD_LENGTH_MAX: usize = 16;
/// Encloses the number of a secret that has been taken out of a text. It is a noncharacter.
const MARK: char = '\u{fdd0}';

#[derive(Default)]
pub(crate) struct Secrets {
    /// Each value in all its encodings.
    texts: BTreeSet<String>,
    /// The values that may also be names.
    words: BTreeSet<String>,
    /// The path segments and names of the scenario's operations.
    names: BTreeSet<String>,
}

fn looks_like_word(value: &str) -> bool {
    let mut characters = value.chars();
    value.len() <= WORD_LENGTH_MAX
        && characters.next().is_some_and(|first| first.is_ascii_alphabetic())
        && characters.all(|character| character.is_ascii_lowercase() || character == '_')
}

/// Returns the password in the credentials of HTTP's `Basic` scheme.
fn decode_basic(credentials: &str) -> Option<String> {
    let text = String::from_utf8(BASE64_STANDARD.decode(credentials).ok()?).ok()?;
    Some(text.split_once(':')?.1.to_string())
}

impl Secrets {
    pub(crate) fn new(config: &Config) -> Secrets {
        let mut secrets = Secrets::default();
        for (name, operation) in &config.operations {
            let path = operation.line().split('?').next().unwrap_or_default();
            secrets.names.extend(path.split('/').chain([name.as_str()]).map(String::from));
        }
        // A segment with a digit may be the key itself.
        secrets.names.retain(|name| !name.contains(|character: char| character.is_ascii_digit()));
        let keys = config.list_keys();
        for value in keys.union(&config.list_passwords()) {
            secrets.add(value);
            secrets.add(&decode_basic(value).unwrap_or_default());
        }
        // Unlike a password, a key is often sent on in a path.
        secrets.words.retain(|word| !keys.contains(word) || secrets.names.contains(word));
        secrets
    }

    pub(super) fn add(&mut self, value: &str) {
        if value.is_empty() || !self.texts.insert(value.to_string()) {
            return;
        }
        if looks_like_word(value) || self.names.contains(value) {
            self.words.insert(value.to_string());
        }
        self.texts.extend([
            percent_encode(value),
            percent_encode(value).replace("%20", "+"),
            escape_json(&value.into()),
            escape_xml(&value.into()),
            // The literals of standard SQL and of MySQL.
            value.replace('\'', "''"),
            value.replace('\\', "\\\\").replace('\'', "\\'").replace('"', "\\\""),
        ]);
    }

    pub(crate) fn to_annex(&self) -> Annex {
        let mut annex = Annex::default();
        annex.captured = self.texts.iter().cloned().collect();
        annex.words = self.words.iter().cloned().collect();
        annex
    }

    /// Lists the texts that [`Secrets::take_out`] numbers, the longest first.
    fn list_numbered(&self) -> Vec<String> {
        let truncations = self.texts.iter().flat_map(|text| list_truncations(text));
        let mut texts = Vec::from_iter(self.texts.iter().cloned().chain(truncations));
        texts.push(MARK.to_string());
        texts.sort_by_key(|text| Reverse(text.len()));
        texts
    }

    /// Replaces each secret in the strings of `json` by a number, for a file that is shared.
    pub(crate) fn take_out(&self, json: &mut Value) {
        let numbered = self.list_numbered();
        rewrite_strings(json, &|text| {
            let (mut marked, mut start) = (String::new(), 0);
            while let Some(character) = text[start..].chars().next() {
                let is_here = |secret: &String| {
                    text[start..].starts_with(secret)
                        && (!self.words.contains(secret)
                            || is_value_at(text, start..start + secret.len()))
                };
                if let Some(number) = numbered.iter().position(is_here) {
                    marked += &format!("{MARK}{number}{MARK}");
                    start += numbered[number].len();
                } else {
                    marked.push(character);
                    start += character.len_utf8();
                }
            }
            marked
        });
    }

    pub(crate) fn are_taken_out(json: &Value) -> bool {
        json.to_string().contains(MARK)
    }

    /// Undoes [`Secrets::take_out`], given the same secrets.
    pub(crate) fn put_back(&self, json: &mut Value) {
        let numbered = self.list_numbered();
        rewrite_strings(json, &|marked| {
            let (mut text, mut pieces) = (String::new(), marked.split(MARK));
            while let Some(plain) = pieces.next() {
                let number = pieces.next().and_then(|number| number.parse::<usize>().ok());
                text += plain;
                text.extend(number.and_then(|number| numbered.get(number)).cloned());
            }
            text
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use squall::captured_values::CapturedValues;

    fn example() -> Secrets {
        let headers = json!({
            "Authorization": format!("Basic {}", BASE64_STANDARD.encode("ann:admin")),
            "X-Api-Key": "sesame",
            "X-Tenant": "acme",
        });
        let login = json!({ "http": "POST /login", "body": r#"{"password": "it's a&b"}"# });
        let session = json!({ "headers": headers, "login": ["login"] });
        let config = json!({ "session": session, "operations": { "login": login } });
        Secrets::new(&serde_json::from_value(config).unwrap())
    }

    #[test]
    fn keys_and_passwords_are_hidden_in_each_encoding() {
        let values = CapturedValues::new(&example().to_annex());
        for (text, expected) in [
            ("GET /admin/acme/sesame?p=it%27s+a%26b", "GET /admin/acme/(hidden)?p=(hidden)"),
            (r"IN ('it''s a&b', 'it\'s a&b') [admin]", "IN ('(hidden)', '(hidden)') [(hidden)]"),
        ] {
            assert_eq!(values.hide(text), expected);
        }
    }

    #[test]
    fn secrets_are_taken_out_and_put_back() {
        let original = json!(["admin", "GET /admin?p=it%27s%20a%26b", "é it's a…", "\u{fdd0}0"]);
        let mut stored = original.clone();
        example().take_out(&mut stored);
        let rest = stored.to_string().replace(char::is_numeric, "").replace(MARK, "");
        assert_eq!(rest, r#"["","GET /admin?p=","é ",""]"#);
        example().put_back(&mut stored);
        assert_eq!(stored, original);
    }
}
