//! Parses the JSON Lines records of the Antithesis SDKs.

use crate::preview;
use serde::Deserialize;
use serde_json::{Deserializer, Map, Value};
use std::fmt::Write;

const MAX_DETAILS_CHARS: usize = 1000;

/// An SDK record that squall uses. Other kinds of records are ignored.
#[derive(Debug)]
pub(super) enum Record {
    Assertion(Assertion),
    SetupComplete,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum AssertType {
    Always,
    Sometimes,
    Reachability,
}

#[derive(Debug, Deserialize)]
pub(super) struct Assertion {
    pub(super) id: String,
    /// True if the program executed the assertion, and false if the record only declares it.
    pub(super) hit: bool,
    assert_type: AssertType,
    must_hit: bool,
    condition: bool,
    #[serde(default)]
    message: String,
    location: Option<Location>,
    #[serde(default)]
    details: Value,
}

#[derive(Debug, Deserialize)]
struct Location {
    file: Option<String>,
    begin_line: Option<i64>,
}

impl Assertion {
    /// Returns true if the assertion must be reached in at least one run.
    pub(super) fn must_be_reached(&self) -> bool {
        self.must_hit || self.assert_type == AssertType::Sometimes
    }

    /// Returns true if the program executed the assertion and, for a `sometimes` assertion, its
    /// condition was true.
    pub(super) fn is_reached(&self) -> bool {
        self.hit && (self.condition || self.assert_type != AssertType::Sometimes)
    }

    /// Returns the reason code if the record violates the assertion.
    pub(super) fn violation(&self) -> Option<&'static str> {
        match self.assert_type {
            AssertType::Always if self.hit && !self.condition => Some("always"),
            AssertType::Reachability if self.hit && !self.must_hit => Some("unreachable"),
            _ => None,
        }
    }

    /// Describes a violation on the node `name`.
    pub(super) fn describe_violation(&self, name: &str) -> String {
        let message = if self.message.is_empty() { &self.id } else { &self.message };
        let verb = if self.assert_type == AssertType::Always { "is false" } else { "was reached" };
        let mut text = format!("{message:?} {verb} on {name}");
        if let Some(Location { file: Some(file), begin_line }) = &self.location
            && !file.is_empty()
        {
            let _ = write!(text, " at {}", file.escape_debug());
            if let Some(line @ 1..) = begin_line {
                let _ = write!(text, ":{line}");
            }
        }
        if !self.details.is_null() && !self.details.as_object().is_some_and(Map::is_empty) {
            let details = preview::truncate(&self.details.to_string(), MAX_DETAILS_CHARS);
            let _ = write!(text, ": {details}");
        }
        text
    }
}

/// Parses the records in one line. A line can hold any number of records, because the Rust SDK
/// writes a record and its newline separately, and another process can write in between.
pub(super) fn parse_line(line: &str) -> Result<Vec<Record>, String> {
    let mut records = Vec::new();
    for object in Deserializer::from_str(line).into_iter::<Map<String, Value>>() {
        let object = object.map_err(|_| "it is not a JSON object".to_string())?;
        for (key, value) in object {
            match key.as_str() {
                "antithesis_assert" => {
                    let assertion = Assertion::deserialize(value);
                    records.push(Record::Assertion(assertion.map_err(|error| error.to_string())?));
                }
                "antithesis_setup" if value["status"] == "complete" => {
                    records.push(Record::SetupComplete);
                }
                "antithesis_setup" => return Err("`status` must be \"complete\"".to_string()),
                // Ignore SDK versions, search hints and application-defined events.
                _ => {}
            }
        }
    }
    Ok(records)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn assertion(kind: &str, must_hit: bool, hit: bool, condition: bool) -> Assertion {
        let record = json!({
            "id": "x", "assert_type": kind, "must_hit": must_hit, "hit": hit, "condition": condition
        });
        Assertion::deserialize(record).unwrap()
    }

    #[test]
    fn only_false_always_and_hit_unreachable_are_violations() {
        assert_eq!(assertion("always", true, true, false).violation(), Some("always"));
        assert_eq!(assertion("always", false, true, false).violation(), Some("always"));
        assert_eq!(assertion("reachability", false, true, true).violation(), Some("unreachable"));
        assert_eq!(assertion("always", true, false, false).violation(), None);
        assert_eq!(assertion("reachability", false, false, false).violation(), None);
        assert_eq!(assertion("reachability", true, true, false).violation(), None);
        assert_eq!(assertion("sometimes", true, true, false).violation(), None);
    }

    #[test]
    fn line_has_any_number_of_objects() {
        let setup = r#"{"antithesis_setup":{"status":"complete"}}"#;
        assert_eq!(parse_line(&format!("{setup}{{\"event\":1}}{setup}\n")).unwrap().len(), 2);
        assert!(parse_line("\n").unwrap().is_empty());
        assert!(parse_line("[]").is_err());
        assert!(parse_line(r#"{"antithesis_assert":{"id":"x"}}"#).is_err());
    }
}
