//! Checks the integers of a configuration against the `minimum` and `maximum` in its JSON schema.

use super::schema::{integer_bound, schema_alternatives};
use super::tree::PathSegment;
use serde_json::Value;

/// An error for a configuration integer that is outside its allowed range.
#[derive(Debug, PartialEq)]
pub(crate) struct OutOfRange {
    /// The path from the `[config]` table to the integer.
    pub(crate) steps: Vec<PathSegment>,
    /// The error message, which includes the dotted key.
    pub(crate) message: String,
}

/// Returns an error for the first integer in `config` that is outside its range in `schema`.
/// Missing keys are ignored.
pub(crate) fn check_ranges(schema: &Value, config: &Value) -> Result<(), OutOfRange> {
    check_value(schema, schema, config, &mut Vec::new())
}

fn check_value(
    root: &Value,
    schema: &Value,
    value: &Value,
    path: &mut Vec<PathSegment>,
) -> Result<(), OutOfRange> {
    for alternative in schema_alternatives(root, schema) {
        let mut children = Vec::new();
        match value {
            Value::Number(number) => check_integer(alternative, number.as_i128(), path)?,
            Value::Array(items) => {
                for (index, item) in items.iter().enumerate() {
                    children.push((PathSegment::Index(index), alternative.get("items"), item));
                }
            }
            Value::Object(table) => {
                for (key, item) in table {
                    let property = alternative.get("properties").and_then(|keys| keys.get(key));
                    let schema = property.or(alternative.get("additionalProperties"));
                    children.push((PathSegment::from(key.as_str()), schema, item));
                }
            }
            Value::Null | Value::Bool(_) | Value::String(_) => {}
        }
        for (step, schema, item) in children {
            let Some(schema) = schema else { continue };
            path.push(step);
            check_value(root, schema, item, path)?;
            path.pop();
        }
    }
    Ok(())
}

fn check_integer(
    schema: &Value,
    value: Option<i128>,
    path: &[PathSegment],
) -> Result<(), OutOfRange> {
    let Some(value) = value else { return Ok(()) };
    let limit = match (integer_bound(schema, "minimum"), integer_bound(schema, "maximum")) {
        (Some(min), _) if value < min => format!("at least {min}"),
        (_, Some(max)) if value > max => format!("at most {max}"),
        _ => return Ok(()),
    };
    let keys = path.iter().filter_map(|step| match step {
        PathSegment::Key(key) => Some(key.as_str()),
        PathSegment::Index(_) => None,
    });
    let key = keys.collect::<Vec<_>>().join(".");
    let message = format!("`{key}` must be {limit}, not {value}");
    Err(OutOfRange { steps: path.to_vec(), message })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[derive(schemars::JsonSchema)]
    #[expect(dead_code, reason = "only the schema is used")]
    struct Config {
        #[schemars(range(min = 2, max = 10))]
        size: Option<u32>,
        #[schemars(inner(range(max = 5)))]
        weights: Vec<u32>,
        nested: Option<Box<Config>>,
    }

    fn range_error_message(config: &Value) -> Option<String> {
        let schema = schemars::schema_for!(Config).to_value();
        check_ranges(&schema, config).err().map(|error| error.message)
    }

    #[test]
    fn ranges_are_inclusive() {
        assert_eq!(
            range_error_message(&json!({ "size": 10, "weights": [0, 5], "nested": { "size": 2 } })),
            None
        );
    }

    #[test]
    fn range_check_covers_optional_values_lists_and_nested_tables() {
        let cases = [
            (json!({ "size": 1 }), "`size` must be at least 2, not 1"),
            (json!({ "weights": [1, 6] }), "`weights` must be at most 5, not 6"),
            (json!({ "nested": { "size": 11 } }), "`nested.size` must be at most 10, not 11"),
        ];
        for (config, expected) in cases {
            assert_eq!(range_error_message(&config).as_deref(), Some(expected));
        }
    }
}
