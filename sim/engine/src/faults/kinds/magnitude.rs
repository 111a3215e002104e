//! Formats a fault's parameters, named by their scenario keys, as in `loss 30%`.

use serde_json::Value;

/// The keys for a fault's targets and duration. They are shown separately from its parameters.
const OTHER_KEYS: [&str; 4] = ["between", "from", "to", "down"];

/// Lists a fault's parameters, except those that are zero or unset. Returns `None` if none is left.
pub(super) fn describe_table(table: serde_json::Result<Value>) -> Option<String> {
    let Value::Object(table) = table.ok()? else { return None };
    let parameters = table.iter().filter(|(key, _)| !OTHER_KEYS.contains(&key.as_str()));
    join(parameters.filter_map(describe_entry), ", ")
}

fn describe_entry((key, value): (&String, &Value)) -> Option<String> {
    match value {
        Value::Bool(true) => Some(key.clone()),
        _ => Some(format!("{key} {}", describe_value(value)?)),
    }
}

fn describe_value(value: &Value) -> Option<String> {
    match value {
        Value::Null | Value::Bool(_) => None,
        Value::Number(number) => (number.as_u64() != Some(0)).then(|| number.to_string()),
        Value::String(text) => (text != "0%").then(|| text.clone()),
        Value::Array(items) => join(items.iter().filter_map(describe_value), " "),
        Value::Object(table) => join(table.iter().filter_map(describe_entry), " "),
    }
}

fn join(parts: impl Iterator<Item = String>, separator: &str) -> Option<String> {
    let parts: Vec<String> = parts.collect();
    (!parts.is_empty()).then(|| parts.join(separator))
}
