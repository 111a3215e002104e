//! Validates a parsed repro and locates errors in its source text.

use super::{CHECKPOINT_DIGITS, Repro};
use crate::store::json::{InvalidValue, JsonPath};
use serde_json::Value;
use squall_engine::plan::PLAN_VERSION;
use squall_engine::scenario::{Position, ScenarioError};
use squall_engine::subject::Subject;

/// Maximum checkpoint interval of a digest trail. Far larger than any real run needs.
const TRAIL_INTERVAL_MAX: u64 = 1 << 40;

/// Validates the fields that do not depend on the protocol.
pub(super) fn check_fields(repro: &Repro) -> Result<(), InvalidValue> {
    let invalid = |key: &str, expected: &str, found: &str| {
        Err(InvalidValue::new(JsonPath::parse(key), expected, crate::text::truncate_end(found, 40)))
    };
    let is_hex = |text: &str| text.bytes().all(|byte| byte.is_ascii_hexdigit());
    if repro.plan.version != PLAN_VERSION {
        return invalid("plan.version", &PLAN_VERSION.to_string(), &repro.plan.version.to_string());
    }
    if let Some(digest) = &repro.digest
        && !(digest.len() == 16 && is_hex(digest))
    {
        return invalid("digest", "16 hexadecimal digits", &format!("`{digest}`"));
    }
    // The origin is empty if the plan was not generated from a scenario.
    let seed = &repro.origin.seed;
    if !seed.is_empty() && seed.parse::<u64>().is_err() {
        return invalid("origin.seed", "a seed in decimal", &format!("`{seed}`"));
    }
    let Some(trail) = &repro.trail else { return Ok(()) };
    if !(1..=TRAIL_INTERVAL_MAX).contains(&trail.every) {
        let expected = format!("1 to {TRAIL_INTERVAL_MAX}");
        return invalid("trail.every", &expected, &trail.every.to_string());
    }
    if !(trail.digests.len().is_multiple_of(CHECKPOINT_DIGITS) && is_hex(&trail.digests)) {
        let found = format!("`{}`", trail.digests);
        return invalid("trail.digests", "groups of four hexadecimal digits", &found);
    }
    Ok(())
}

impl Repro {
    /// Validates the plan against its protocol. `file` and `text` are the name and contents of the
    /// repro file.
    ///
    /// # Errors
    /// Returns an error, with its position in `text`, if the plan is invalid.
    pub fn check(
        &self,
        subject: &dyn Subject,
        file: &str,
        text: &str,
    ) -> Result<(), ScenarioError> {
        subject.check(file, &self.plan).map_err(|error| {
            let (line, column) = error_path(&error, text).locate(text);
            let narrow = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
            let position = Position { line: narrow(line), column: narrow(column) };
            ScenarioError { position: Some(position), ..error }
        })
    }
}

/// Returns the JSON path of the value that an error refers to. By convention, plan errors start
/// with `plan.KEY: `.
fn error_path(error: &ScenarioError, text: &str) -> JsonPath {
    let key = error.message.split_once(": ").map(|(key, _)| key);
    let path = JsonPath::parse(key.filter(|key| key.starts_with("plan.")).unwrap_or("plan"));
    if let [_, operations, client, nth] = path.segments()
        && operations == "operations"
        && let Some(index) = flat_operation_index(text, client, nth)
    {
        return JsonPath::parse("plan.operations").join(index).join("operation");
    }
    path
}

/// If the file stores all clients' operations in one list, returns the index in that list of the
/// client's `nth` operation.
fn flat_operation_index(text: &str, client: &str, nth: &str) -> Option<usize> {
    let name = format!("c{}", client.parse::<usize>().ok()? + 1);
    let repro: Value = serde_json::from_str(text).ok()?;
    let all = repro["plan"]["operations"].as_array()?.iter().enumerate();
    let mut own = all.filter(|(_, operation)| operation["client"] == name);
    own.nth(nth.parse().ok()?).map(|(index, _)| index)
}
