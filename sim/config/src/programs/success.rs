//! `config.success`: how the body of a 2xx says that its request has failed.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;

/// The top-level fields of a response, each with the value or the values that mean success.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct SuccessMark(pub BTreeMap<String, Value>);

fn list_values(accepted: &Value) -> &[Value] {
    accepted.as_array().map_or(std::slice::from_ref(accepted), Vec::as_slice)
}

impl SuccessMark {
    /// Returns a field that has another value, as in `"code": 7`. An absent or null field has none.
    pub fn find_error(&self, body: &Value) -> Option<String> {
        let is_error = |(field, accepted): &(&String, &Value)| {
            !body[field].is_null() && !list_values(accepted).contains(&body[field])
        };
        let (field, _) = self.0.iter().find(is_error)?;
        Some(format!("{}: {}", Value::from(field.as_str()), body[field]))
    }

    /// Returns a field whose values are not all scalars.
    pub fn find_invalid_field(&self) -> Option<&str> {
        let is_nested = |value: &Value| value.is_array() || value.is_object();
        let (field, _) =
            self.0.iter().find(|(_, accepted)| list_values(accepted).iter().any(is_nested))?;
        Some(field)
    }
}
