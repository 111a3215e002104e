//! Hides a scenario's credentials and the values that logins have captured in the texts of a run.
//!
//! Previews truncate and escape a value, and segments split it, so its parts are hidden too.

use super::annex::Annex;
use serde_json::Value;
use squall_engine::run::{Ending, Outcome};
use squall_engine::sim::ErrorCounts;
use squall_engine::sorted::{VecMap, VecSet};
use std::collections::BTreeSet;
use std::ops::Range;

const HIDDEN: &str = "(hidden)";
/// A part of a value is recognised if it has at least this many bytes.
const PART_LENGTH: usize = 12;
/// A shorter value is hidden only as a whole word, and only if it is no number.
const DISTINCT_LENGTH: usize = 8;
/// A shorter value cannot be distinguished from other text.
const WORD_LENGTH_MIN: usize = 4;

/// The values to hide.
#[derive(Debug, Default)]
pub struct CapturedValues {
    /// The short values, and all parts of the long ones, by length.
    patterns: VecMap<usize, BTreeSet<Vec<u8>>>,
    /// The truncated values that are shorter than a part.
    truncations: BTreeSet<String>,
    /// The values that are hidden only where [`is_value_at`] holds.
    words: VecSet<String>,
}

/// Returns false if the word at `range` is a part of a longer word, or names a route, a field, a
/// table or a column. Hiding it there would garble the text, and let a reader guess the secret.
#[must_use]
pub fn is_value_at(text: &str, range: Range<usize>) -> bool {
    let (before, after) = (&text[..range.start], &text[range.end..]);
    let joins = |character: char| character.is_ascii_alphanumeric() || "_-/".contains(character);
    let follows_escape = matches!(
        before.as_bytes(),
        [.., b'\\', b'n' | b'r' | b't' | b'0'] | [.., b'%', _, _] | [.., b'\\', b'x', _, _]
    );
    let is_in_name = before.ends_with(joins) && !follows_escape
        || after.starts_with(joins)
        || before.strip_suffix('.').is_some_and(|rest| rest.ends_with(char::is_alphabetic))
        || after.strip_prefix('.').is_some_and(|rest| rest.starts_with(char::is_alphabetic));
    let is_key = ["=", "\":", "\\\":", "':"].iter().any(|end| after.starts_with(end))
        || before.ends_with('`') && after.starts_with('`')
        || before.ends_with("table:");
    !(is_in_name || is_key || is_sql_identifier(before, after))
}

/// Returns true if a word between these texts is in a statement, but not in its literals or in the
/// list of parameters that follows it.
fn is_sql_identifier(before: &str, after: &str) -> bool {
    /// The most bytes on each side that are searched.
    const CONTEXT_MAX: usize = 2_000;
    const KEYWORDS: [(&str, &str); 4] =
        [("select ", " from "), ("update ", " set "), ("insert ", " into "), ("delete ", " from ")];
    let before = &before[before.floor_char_boundary(before.len().saturating_sub(CONTEXT_MAX))..];
    let after = &after[..after.floor_char_boundary(CONTEXT_MAX)];
    let (before, after) = (before.to_ascii_lowercase(), after.to_ascii_lowercase());
    KEYWORDS.iter().any(|(verb, clause)| {
        let Some(start) = before.rfind(verb) else { return false };
        let statement = &before[start..];
        // MySQL also takes a literal in double quotes.
        let is_operand = statement.trim_end_matches([' ', '"', '\\']).ends_with('=');
        (statement.contains(clause) || after.contains(clause))
            && statement.matches('\'').count().is_multiple_of(2)
            && !is_operand
            && !["[", "{", ". ", ": ", " values"].iter().any(|end| statement.contains(end))
    })
}

/// Returns the texts to which a preview can shorten a value, as far as they reveal much of it.
pub fn list_truncations(value: &str) -> impl Iterator<Item = String> {
    value.char_indices().skip(WORD_LENGTH_MIN + 1).map(|(end, _)| format!("{}…", &value[..end]))
}

impl CapturedValues {
    #[must_use]
    pub fn new(annex: &Annex) -> CapturedValues {
        let mut patterns: VecMap<usize, BTreeSet<Vec<u8>>> = VecMap::new();
        let mut truncations = BTreeSet::new();
        for value in annex.captured.iter().filter(|value| !annex.words.contains(*value)) {
            let is_number = value.bytes().all(|byte| byte.is_ascii_digit());
            if value.len() >= if is_number { DISTINCT_LENGTH } else { WORD_LENGTH_MIN } {
                let length = value.len().min(PART_LENGTH);
                let parts = value.as_bytes().windows(length).map(<[u8]>::to_vec);
                patterns.entry(length).or_default().extend(parts);
                truncations
                    .extend(list_truncations(&value[..value.floor_char_boundary(PART_LENGTH)]));
            }
        }
        let words = annex.words.iter().filter(|word| word.len() >= WORD_LENGTH_MIN);
        CapturedValues { patterns, truncations, words: words.cloned().collect() }
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.patterns.is_empty() && self.words.is_empty()
    }

    /// Returns true if `value` is hidden wherever it occurs, even inside a word or a route.
    #[must_use]
    pub fn is_distinctive(&self, value: &str) -> bool {
        value.len() >= DISTINCT_LENGTH && !self.words.iter().any(|word| word == value)
    }

    /// Returns `text` with a marker in place of each value.
    #[must_use]
    pub fn hide(&self, text: &str) -> String {
        let bytes = text.as_bytes();
        let is_in_word = |index: usize| bytes.get(index).is_some_and(u8::is_ascii_alphanumeric);
        let mut is_hidden = vec![false; bytes.len()];
        for (&length, patterns) in self.patterns.iter() {
            for (start, window) in bytes.windows(length).enumerate() {
                let end = start + length;
                let is_word = !(start > 0 && is_in_word(start - 1) || is_in_word(end));
                if (is_word || length >= DISTINCT_LENGTH) && patterns.contains(window) {
                    is_hidden[start..end].fill(true);
                }
            }
        }
        for (end, ellipsis) in text.match_indices('…') {
            for start in end.saturating_sub(PART_LENGTH)..end {
                let part = text.get(start..end + ellipsis.len());
                if part.is_some_and(|part| self.truncations.contains(part)) {
                    is_hidden[start..end].fill(true);
                }
            }
        }
        for (start, word) in self.words.iter().flat_map(|word| text.match_indices(word.as_str())) {
            let range = start..start + word.len();
            if is_value_at(text, range.clone()) {
                is_hidden[range].fill(true);
            }
        }
        let mut shown = String::with_capacity(text.len());
        let mut was_hidden = false;
        for (index, character) in text.char_indices() {
            if !is_hidden[index] {
                shown.push(character);
            } else if !was_hidden {
                shown += HIDDEN;
            }
            was_hidden = is_hidden[index];
        }
        shown
    }

    /// Hides the values in all strings of `json`. Keys stay, since they may be the names of fields.
    pub fn hide_in_json(&self, json: &mut Value) {
        rewrite_strings(json, &|text| self.hide(text));
    }

    /// Hides the values in the messages and observations of a run, and removes its annex.
    pub fn hide_in_outcome(&self, outcome: &mut Outcome) {
        if self.is_empty() {
            return;
        }
        match &mut outcome.ending {
            Ending::Violated(violation) => violation.sentence = self.hide(&violation.sentence),
            Ending::Undecided(reason) | Ending::OutOfSteps(reason) => *reason = self.hide(reason),
            Ending::Passed => {}
        }
        for warning in &mut outcome.oversights {
            warning.sentence = self.hide(&warning.sentence);
        }
        let errors: ErrorCounts = outcome.stats.client_errors();
        let parts = outcome.stats.measures.iter_mut().flat_map(|measure| &mut measure.by);
        for (name, _) in parts.filter(|(name, _)| errors.iter().any(|(text, _)| text == name)) {
            *name = self.hide(name);
        }
        let mut observations = outcome.stats.observations();
        let mut json = serde_json::json!(observations);
        // Observations have values only within longer texts. A word alone is a name.
        rewrite_strings(&mut json, &|text| {
            let is_name = text.split('+').any(|name| self.words.iter().any(|word| word == name));
            if is_name { text.to_string() } else { self.hide(text) }
        });
        // The round trip fails only if a value equals the text of a duration.
        observations = serde_json::from_str(&json.to_string()).unwrap_or(observations);
        outcome.stats.set_observations(&observations);
    }
}

/// Replaces all strings of `json`, apart from its keys.
pub fn rewrite_strings(json: &mut Value, rewrite: &dyn Fn(&str) -> String) {
    match json {
        Value::String(text) => *text = rewrite(text),
        Value::Array(items) => items.iter_mut().for_each(|item| rewrite_strings(item, rewrite)),
        Value::Object(members) => {
            members.values_mut().for_each(|item| rewrite_strings(item, rewrite))
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_and_their_parts_are_hidden() {
        let values = ["eyJhbGciOiJIUzI1NiJ9.e30.signature", "0badf00d", "csrf7", "1001", "u1"];
        let captured = values.map(String::from).into();
        let values = CapturedValues::new(&Annex { captured, ..Annex::default() });
        for (text, expected) in [
            (r#"{"token":"eyJhbGciOiJIUzI1NiJ9.e30.signature"}"#, r#"{"token":"(hidden)"}"#),
            ("é eyJhbGciOiJIUzI1…", "é (hidden)…"),
            ("key = 'eyJhbGc…", "key = '(hidden)…"),
            ("… J9.e30.signature, ok", "… (hidden), ok"),
            ("GET /a?key=x%200badf00d&form=csrf7", "GET /a?key=x%20(hidden)&form=(hidden)"),
            ("csrf77 of u1 at 1001 ms", "csrf77 of u1 at 1001 ms"),
        ] {
            assert_eq!(values.hide(text), expected);
        }
    }

    #[test]
    fn word_is_hidden_as_a_value_but_not_as_a_name() {
        let words: VecSet<String> = ["admin".to_string()].into();
        let annex = Annex { captured: words.clone(), words, ..Annex::default() };
        for expected in [
            r#"`GET /admin/clicks` has "(hidden)" in `/admin`, after post-admin"#,
            "POST /login?admin=1&password=(hidden)",
            r#"{"admin": "(hidden)", "is_admin": ["(hidden)"]}"#,
            r#"SELECT admin, "admin" FROM admin WHERE a = '(hidden)' AND admin = $1 [(hidden)]"#,
            r#"insert into admin (id, admin) values (1, "(hidden)")"#,
            "the table `admin`, at admin.go:12",
            r"AUTH\r\n(hidden)\r\n ann:(hidden)@db a%3D(hidden)",
            "update failed for (hidden): wrong password (hidden).",
        ] {
            let text = expected.replace(HIDDEN, "admin");
            assert_eq!(CapturedValues::new(&annex).hide(&text), expected);
        }
    }
}
