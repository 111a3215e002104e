//! Encodes declared operations as HTTP requests, and interprets the responses.

use super::DeclaredWorkload;
use super::call::{Args, Call, call_of, model_name, plain_text};
use crate::client::Outcome;
use crate::client::http::Response;
use crate::config::{Argument, Declaration};
use crate::workloads::model::{Answer, Operation, WorkloadModel};
use serde_json::{Value, json};
use squall::prelude::Request;

pub(super) fn is_name(text: &str) -> bool {
    text.starts_with(|it: char| it.is_ascii_alphabetic())
        && text.chars().all(|it| it.is_ascii_alphanumeric() || "_-".contains(it))
}

/// Replaces each `{NAME}` with its value, and `{brace}` with `{`. Other braces are left alone.
pub(super) fn expand(template: &str, value_of: &mut dyn FnMut(&str) -> String) -> String {
    let mut parts = template.split('{');
    let mut text = parts.next().unwrap_or_default().to_string();
    for part in parts {
        match part.split_once('}') {
            Some(("brace", rest)) => text.extend(["{", rest]),
            Some((name, rest)) if is_name(name) => text += &(value_of(name) + rest),
            _ => text.extend(["{", part]),
        }
    }
    text
}

fn percent_encode(value: &Value) -> String {
    let mut text = String::new();
    for byte in plain_text(value).bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            text.push(byte.into());
        } else {
            text += &format!("%{byte:02X}");
        }
    }
    text
}

/// Formats a value as JSON, but omits a string's quotes, which the template supplies.
fn escape_json(value: &Value) -> String {
    let text = value.to_string();
    if value.is_string() { text[1..text.len() - 1].to_string() } else { text }
}

impl Declaration {
    /// Returns all placeholders, as pairs of (scenario key, placeholder name).
    pub(super) fn placeholders(&self) -> Vec<(&'static str, String)> {
        let mut names = Vec::new();
        let headers = self.headers.values().map(|value| ("headers", Some(value)));
        let words = self.command.iter().map(|word| ("command", Some(word)));
        for (key, text) in
            headers.chain(words).chain([("http", self.http.as_ref()), ("body", self.body.as_ref())])
        {
            expand(text.map_or("", String::as_str), &mut |name| {
                names.push((key, name.to_string()));
                String::new()
            });
        }
        names
    }

    /// Returns true if this operation's requests include `argument`. Always true for an operation
    /// without `http` or `command`, because a client program receives all arguments.
    pub(super) fn sends(&self, argument: &str) -> bool {
        !self.has_request() || self.placeholders().iter().any(|(_, name)| name == argument)
    }

    pub(super) fn has_request(&self) -> bool {
        self.http.is_some() || !self.command.is_empty()
    }

    fn header(&self, name: &str) -> Option<&str> {
        Some(self.headers.iter().find(|(other, _)| other.eq_ignore_ascii_case(name))?.1)
    }
}

impl DeclaredWorkload {
    pub(super) fn encode_http(&self, request: &Request<WorkloadModel>, args: &Args) -> Vec<u8> {
        let declaration = &self.declarations[&call_of(request).name];
        let fill = |template: Option<&String>, escape: fn(&Value) -> String| {
            expand(template.map_or("", String::as_str), &mut |name| escape(&args[name]))
        };
        let mut text = fill(declaration.http.as_ref(), percent_encode) + " HTTP/1.1\r\n";
        if declaration.header("host").is_none() {
            text += "Host: localhost\r\n";
        }
        for (name, value) in &declaration.headers {
            let value = fill(Some(value), plain_text).replace(char::is_control, " ");
            text += &format!("{name}: {value}\r\n");
        }
        let content_type = declaration.header("content-type");
        let escape = match content_type {
            Some(name) if name.contains("x-www-form-urlencoded") => percent_encode,
            Some(name) if !name.contains("json") => plain_text,
            _ => escape_json,
        };
        let body = fill(declaration.body.as_ref(), escape);
        if declaration.body.is_some() && content_type.is_none() {
            text += "Content-Type: application/json\r\n";
        }
        if declaration.body.is_some() || !text.starts_with("GET ") {
            text += &format!("Content-Length: {}\r\n", body.len());
        }
        format!("{text}\r\n{body}").into_bytes()
    }

    /// Returns true if any declared argument uses a field of the result of the operation `name`.
    fn needs_field_of(&self, name: &str) -> bool {
        let arguments = self.declarations.values().flat_map(|it| it.args.values());
        arguments
            .filter_map(Argument::source)
            .any(|(of, pointer)| of == name && !pointer.is_empty())
    }

    pub(super) fn decode_http(
        &self,
        request: &Request<WorkloadModel>,
        response: &Response,
    ) -> Outcome<Answer> {
        let call = call_of(request);
        let declaration = &self.declarations[&call.name];
        if declaration.fails.contains(&response.status) {
            return Outcome::Refused;
        }
        let is_absent = declaration.absent.contains(&response.status);
        if !is_absent && !(200..300).contains(&response.status) {
            return Outcome::Unknown;
        }
        let needs_data =
            declaration.result.is_some() || call.model.as_ref().is_some_and(returns_data);
        let value = match serde_json::from_slice(&response.body) {
            _ if is_absent => Some(Value::Null),
            Ok(body) => select(&body, declaration.result.as_deref().unwrap_or_default()),
            Err(_) if needs_data || self.needs_field_of(&call.name) => None,
            Err(_) => Some(String::from_utf8_lossy(&response.body).trim().into()),
        };
        value.map_or(Outcome::Unknown, |it| decode_value(call, it, declaration.result.is_some()))
    }
}

/// Decodes `value` for the call's model. `is_selected` is true if the `result` setting picked it.
pub(super) fn decode_value(call: &Call, value: Value, is_selected: bool) -> Outcome<Answer> {
    let ok = match &call.model {
        None => Value::Null,
        Some(model) if value.is_null() && !model.writes() => empty_result(model),
        Some(model) if !is_selected && !returns_data(model) => (value != false).into(),
        Some(Operation::Ids(_)) => value.clone(),
        Some(_) => parse_numbers(&value),
    };
    call.decode(value, &ok).map_or_else(Outcome::Malformed, Outcome::Done)
}

/// Returns true if the model needs data from the response, and not just a successful status.
fn returns_data(model: &Operation) -> bool {
    matches!(model_name(model).as_str(), "read" | "dequeue" | "append" | "generate" | "txn")
}

/// Returns the result of a read that has found nothing.
fn empty_result(model: &Operation) -> Value {
    match model {
        Operation::Counter(_) => json!(0),
        Operation::Set(_) | Operation::Log(_) | Operation::Bank(_) => json!([]),
        Operation::Service(crate::server::Operation::Set(_)) => json!(false),
        _ => Value::Null,
    }
}

/// Follows a JSON pointer, where `*` selects every item of a list. Null counts as an empty list,
/// because Go encodes empty lists that way.
fn select(value: &Value, pointer: &str) -> Option<Value> {
    let Some((list, rest)) = pointer.split_once("/*") else {
        return value.pointer(pointer).cloned();
    };
    match value.pointer(list)? {
        Value::Null => Some(json!([])),
        list => list.as_array()?.iter().map(|item| select(item, rest)).collect(),
    }
}

/// Converts strings of digits to integers, because many services store values as text.
fn parse_numbers(value: &Value) -> Value {
    match value {
        Value::String(text) => text.parse::<i64>().map_or_else(|_| value.clone(), Value::from),
        Value::Array(items) => items.iter().map(parse_numbers).collect(),
        _ => value.clone(),
    }
}
