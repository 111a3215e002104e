//! Formats scenario settings as TOML.

use serde_json::Value;

/// Formats `KEY=VALUE` assignments as the lines of a scenario file. A later assignment to a key
/// replaces an earlier one.
pub(super) fn format_as_toml(assignments: &[String]) -> Vec<String> {
    let mut entries: Vec<(&str, &str, &str)> = Vec::new();
    let mut comments = Vec::new();
    for (path, value) in assignments.iter().filter_map(|text| text.split_once('=')) {
        let (path, value) = (path.trim(), value.trim());
        let (table, key) = path.split_once('.').unwrap_or(("", path));
        // TOML cannot address an element of an array of tables.
        if table == "faults" || path.contains('[') || key.starts_with("phases.") {
            comments.push(format!("# {path} = {}", quote_bare_text(value)));
            continue;
        }
        entries.retain(|entry| (entry.0, entry.1) != (table, key));
        entries.push((table, key, value));
    }
    entries.sort_by_key(|entry| entry.0);
    let (mut lines, mut current_table) = (Vec::new(), "");
    for (table, key, value) in entries {
        if table != current_table {
            lines.push(format!("[{table}]"));
            current_table = table;
        }
        lines.push(format!("{key} = {}", quote_bare_text(value)));
    }
    lines.extend(comments);
    lines
}

/// Quotes a value that an assignment accepts without quotes, but TOML does not.
fn quote_bare_text(value: &str) -> String {
    let is_literal = serde_json::from_str::<Value>(&value.replace('_', ""))
        .is_ok_and(|parsed| parsed.is_number() || parsed.is_boolean());
    if is_literal || value.starts_with(['[', '{', '"', '\'']) {
        value.to_string()
    } else {
        Value::from(value).to_string()
    }
}

/// Formats a value as inline TOML. TOML has no null, so keys with a null value are omitted, and
/// null itself gives `None`.
pub(super) fn format_value(value: &Value) -> Option<String> {
    match value {
        Value::Null => None,
        Value::Array(items) => {
            let items: Vec<String> = items.iter().filter_map(format_value).collect();
            Some(format!("[{}]", items.join(", ")))
        }
        Value::Object(table) => {
            let entry = |(key, value): (&String, &Value)| {
                Some(format!("{} = {}", format_key(key), format_value(value)?))
            };
            let entries: Vec<String> = table.iter().filter_map(entry).collect();
            Some(format!("{{ {} }}", entries.join(", ")))
        }
        Value::Bool(_) | Value::Number(_) | Value::String(_) => Some(value.to_string()),
    }
}

fn format_key(key: &str) -> String {
    let is_bare = |ch: char| ch.is_ascii_alphanumeric() || "-_".contains(ch);
    if !key.is_empty() && key.chars().all(is_bare) {
        key.to_string()
    } else {
        Value::from(key).to_string()
    }
}
