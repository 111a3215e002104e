//! Parses `environment`, whose values can be strings, numbers or booleans.

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer};
use std::collections::BTreeMap;

/// The value of an environment variable.
#[derive(Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected a string, a number or a boolean")]
pub enum EnvironmentValue {
    Text(String),
    Boolean(bool),
    Integer(i64),
    Float(f64),
}

pub fn deserialize<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<BTreeMap<String, String>, D::Error> {
    let format = |value| match value {
        EnvironmentValue::Text(text) => text,
        EnvironmentValue::Boolean(value) => value.to_string(),
        EnvironmentValue::Integer(value) => value.to_string(),
        // `Debug` formats 1.0 as `1.0`, whereas `Display` would give `1`.
        EnvironmentValue::Float(value) => format!("{value:?}"),
    };
    let values = BTreeMap::<String, EnvironmentValue>::deserialize(deserializer)?;
    Ok(values.into_iter().map(|(name, value)| (name, format(value))).collect())
}
