//! Parses the JSON Lines records of the Antithesis SDKs.

use super::json;
use crate::preview;
use serde::Deserialize;
use serde_json::{Deserializer, Map, Value};
use std::fmt::Write;

const MAX_DETAILS_CHARS: usize = 1000;
/// The id of the Go SDK's own assertion that cgo is enabled. squall ignores its failure, because
/// only the Antithesis platform needs cgo.
const CGO_NOTICE: &str = "Go application under test compiled with CGO enabled";
/// The file name that the Java SDK reports if the program has no assertion catalogue.
const PLACEHOLDER_FILE: &str = "file";
/// The first Go SDK version that reports an assertion even if its details cannot be encoded.
const RELIABLE_GO_SDK: [u32; 2] = [0, 9];
/// The prefix of every assertion record that the Python SDK writes.
const PYTHON_ASSERTION: &str = r#"{"antithesis_assert": {"condition": "#;

/// An SDK record that squall uses. Other kinds of records are ignored.
#[derive(Debug)]
pub(super) enum Record {
    Assertion(Assertion),
    SetupComplete,
    /// The version of a Go SDK that silently drops an assertion whose details cannot be encoded.
    OutdatedGoSdk(String),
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
    #[serde(default)]
    location: Value,
    #[serde(default)]
    details: Value,
}

/// Returns true if Python would treat `value` as true.
fn is_truthy(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(value) => *value,
        Value::Number(number) => number.as_f64() != Some(0.0),
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
    }
}

impl Assertion {
    /// Parses the value of `antithesis_assert`. The Python SDK writes its arguments unchanged,
    /// whatever their types.
    fn parse(mut value: Value, is_from_python: bool) -> Result<Assertion, String> {
        for (key, field) in value.as_object_mut().into_iter().flatten() {
            match key.as_str() {
                // Accept a string only from Python: a script may write `"false"` by mistake.
                "condition" if is_from_python || !field.is_string() => {
                    *field = is_truthy(field).into()
                }
                "hit" | "must_hit" if is_from_python => *field = is_truthy(field).into(),
                "message" if field.is_null() => *field = "".into(),
                "id" | "message" if !field.is_string() => *field = field.to_string().into(),
                _ => {}
            }
        }
        Assertion::deserialize(value).map_err(|error| error.to_string())
    }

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
        let line = self.location["begin_line"].as_u64().filter(|line| *line > 0);
        if let Some(file) = self.location["file"].as_str()
            && !file.is_empty()
            && (file, line) != (PLACEHOLDER_FILE, None)
        {
            let _ = write!(text, " at {}", file.escape_debug());
            if let Some(line) = line {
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

fn check_version(sdk: &Value) -> Option<Record> {
    let version = sdk["sdk_version"].as_str()?;
    let mut numbers = version.split('.').map(|number| number.parse::<u32>().ok());
    let is_outdated = [numbers.next()??, numbers.next()??] < RELIABLE_GO_SDK;
    (sdk["language"]["name"] == "Go" && is_outdated).then(|| Record::OutdatedGoSdk(version.into()))
}

/// Parses the records in one line. A line can hold any number of records, because the Rust SDK
/// writes a record and its newline separately, and another process can write in between.
pub(super) fn parse_line(line: &str) -> Result<Vec<Record>, String> {
    let mut records = Vec::new();
    for object in Deserializer::from_str(&json::repair(line)).into_iter::<Map<String, Value>>() {
        let object = object.map_err(|_| "it is not a JSON object".to_string())?;
        for (key, value) in object {
            match key.as_str() {
                "antithesis_assert" if value["id"] == CGO_NOTICE => {}
                "antithesis_assert" => {
                    let is_from_python = line.starts_with(PYTHON_ASSERTION);
                    records.push(Record::Assertion(Assertion::parse(value, is_from_python)?));
                }
                "antithesis_setup" if value["status"] == "complete" => {
                    records.push(Record::SetupComplete);
                }
                "antithesis_setup" => return Err("`status` must be \"complete\"".to_string()),
                "antithesis_sdk" => records.extend(check_version(&value)),
                // Ignore search hints and application-defined events.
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

    /// Parses an `always` assertion. Pass `" "` as `space` to get the Python SDK's format.
    fn parse_always(space: &str, condition: &str, rest: &str) -> Result<Assertion, String> {
        let line = format!(
            r#"{{"antithesis_assert":{space}{{"condition": {condition}, "must_hit": true,
            "hit": true, "assert_type": "always", {rest}}}}}"#
        );
        match parse_line(&line)?.pop() {
            Some(Record::Assertion(assertion)) => Ok(assertion),
            other => Err(format!("{other:?}")),
        }
    }

    #[test]
    fn conditions_have_pythons_truth_values() {
        let holds = |condition| parse_always(" ", condition, r#""id": 7"#).unwrap().condition;
        assert_eq!(["1", "-0.5", "NaN", "\"false\"", "[0]", r#"{"a":0}"#].map(holds), [true; 6]);
        assert_eq!(["0", "-0.0", "null", "\"\"", "[]", "{}"].map(holds), [false; 6]);
        assert!(parse_always("", "\"false\"", r#""id": "quoted by a script""#).is_err());
    }

    #[test]
    fn only_a_real_location_is_shown() {
        let describe = |location: &str| {
            let rest = format!(r#""id": "x", "location": {location}"#);
            parse_always("", "false", &rest).unwrap().describe_violation("n1")
        };
        assert_eq!(describe(r#"{"file":"file","begin_line":0}"#), r#""x" is false on n1"#);
        assert_eq!(
            describe(r#"{"file":"file","begin_line":3}"#),
            r#""x" is false on n1 at file:3"#
        );
        assert_eq!(describe(r#"{"file":null,"begin_line":"?"}"#), r#""x" is false on n1"#);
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
