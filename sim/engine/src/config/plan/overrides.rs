//! Applies the `config` overrides of a restart fault to a plan's configuration.

use serde_json::Value;
use std::collections::BTreeMap;

/// Returns a copy of `config` with `overrides` applied. Nested tables are merged recursively, and
/// all other values are replaced.
#[must_use]
pub fn merge_config(config: &Value, overrides: &BTreeMap<String, Value>) -> Value {
    let mut merged = config.clone();
    overlay(&mut merged, &Value::from_iter(overrides.clone()));
    merged
}

fn overlay(base: &mut Value, top: &Value) {
    match (base, top) {
        (Value::Object(base), Value::Object(top)) => {
            for (key, value) in top {
                overlay(base.entry(key.clone()).or_insert(Value::Null), value);
            }
        }
        (base, top) => *base = top.clone(),
    }
}
