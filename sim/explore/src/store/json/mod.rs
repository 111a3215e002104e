//! Pretty-prints JSON.
//!
//! Serde's serialization code is monomorphized for each formatter, and a plan contains many types.
//! To avoid compiling that code twice, values are serialized compactly and indented afterwards.

mod path;

pub(crate) use path::{InvalidValue, JsonPath};

use serde::Serialize;

/// Serializes a value, producing the same output as `serde_json::to_string_pretty`.
///
/// # Panics
/// Panics if the value cannot be represented in JSON, such as a map whose keys are lists.
pub fn pretty(value: &impl Serialize) -> String {
    indent_json(&serde_json::to_string(value).expect("the value is serializable as JSON"))
}

/// Adds line breaks and indentation to compact JSON.
fn indent_json(compact: &str) -> String {
    let mut text = String::with_capacity(compact.len() * 2);
    let (mut depth, mut in_string, mut escaped) = (0, false, false);
    let mut chars = compact.chars().peekable();
    while let Some(c) = chars.next() {
        if in_string {
            text.push(c);
            in_string = escaped || c != '"';
            escaped = c == '\\' && !escaped;
            continue;
        }
        match c {
            '{' | '[' => {
                text.push(c);
                if let Some(end) = chars.next_if(|next| matches!(next, '}' | ']')) {
                    text.push(end);
                } else {
                    depth += 1;
                    begin_line(&mut text, depth);
                }
            }
            '}' | ']' => {
                depth -= 1;
                begin_line(&mut text, depth);
                text.push(c);
            }
            ',' => {
                text.push(c);
                begin_line(&mut text, depth);
            }
            ':' => text.push_str(": "),
            _ => {
                text.push(c);
                in_string = c == '"';
            }
        }
    }
    text
}

fn begin_line(text: &mut String, depth: usize) {
    text.push('\n');
    text.extend(std::iter::repeat_n("  ", depth));
}

#[cfg(test)]
mod tests {
    use super::pretty;
    use serde_json::json;

    #[test]
    fn output_matches_serde_pretty_printer() {
        let value = json!({
            "empty": [[], {}, ""],
            "deep": [1, -2.5, {"a, b": [true, null]}],
            "quoted \" {": "\\ \"[1, 2]\": \n é \\\\\"",
        });
        assert_eq!(pretty(&value), serde_json::to_string_pretty(&value).unwrap());
    }
}
