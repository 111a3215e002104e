//! Hides the values that logins have captured, such as tokens, in the texts of a run.
//!
//! Previews truncate and escape a value, and segments split it, so its parts are hidden too.

use serde_json::Value;
use squall_engine::run::{Ending, Outcome};
use squall_engine::sim::ErrorCounts;
use squall_engine::sorted::{VecMap, VecSet};
use std::collections::BTreeSet;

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
}

impl CapturedValues {
    #[must_use]
    pub fn new(values: &VecSet<String>) -> CapturedValues {
        let mut patterns: VecMap<usize, BTreeSet<Vec<u8>>> = VecMap::new();
        for value in values {
            let is_number = value.bytes().all(|byte| byte.is_ascii_digit());
            if value.len() >= if is_number { DISTINCT_LENGTH } else { WORD_LENGTH_MIN } {
                let length = value.len().min(PART_LENGTH);
                let parts = value.as_bytes().windows(length).map(<[u8]>::to_vec);
                patterns.entry(length).or_default().extend(parts);
            }
        }
        CapturedValues { patterns }
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.patterns.is_empty()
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
        match json {
            Value::String(text) => *text = self.hide(text),
            Value::Array(items) => items.iter_mut().for_each(|item| self.hide_in_json(item)),
            Value::Object(members) => members.values_mut().for_each(|item| self.hide_in_json(item)),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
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
        self.hide_in_json(&mut json);
        // The round trip fails only if a value equals the text of a duration.
        observations = serde_json::from_str(&json.to_string()).unwrap_or(observations);
        outcome.stats.set_observations(&observations);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_and_their_parts_are_hidden() {
        let values = ["eyJhbGciOiJIUzI1NiJ9.e30.signature", "0badf00d", "csrf7", "1001", "u1"];
        let values = CapturedValues::new(&values.map(String::from).into());
        for (text, expected) in [
            (r#"{"token":"eyJhbGciOiJIUzI1NiJ9.e30.signature"}"#, r#"{"token":"(hidden)"}"#),
            ("é eyJhbGciOiJIUzI1…", "é (hidden)…"),
            ("… J9.e30.signature, ok", "… (hidden), ok"),
            ("GET /a?key=x%200badf00d&form=csrf7", "GET /a?key=x%20(hidden)&form=(hidden)"),
            ("csrf77 of u1 at 1001 ms", "csrf77 of u1 at 1001 ms"),
        ] {
            assert_eq!(values.hide(text), expected);
        }
    }
}
