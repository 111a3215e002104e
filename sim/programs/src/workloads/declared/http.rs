//! Encodes declared operations as HTTP requests, and interprets the responses.

use super::DeclaredWorkload;
use super::call::{Args, Call, call_of, model_name, plain_text};
use crate::client::Outcome;
use crate::client::http::Response;
use crate::config::{Argument, Declaration, expand};
use crate::http1::{Decoder, Part};
use crate::redirect::{MAX_HOPS, Redirect};
use crate::workloads::model::{Answer, Operation, WorkloadModel};
use serde_json::{Value, json};
use squall::prelude::Request;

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

fn escape_xml(value: &Value) -> String {
    let entities =
        [('&', "&amp;"), ('<', "&lt;"), ('>', "&gt;"), ('"', "&quot;"), ('\'', "&apos;")];
    entities.into_iter().fold(plain_text(value), |text, (char, entity)| text.replace(char, entity))
}

/// Returns the function that escapes the arguments in a body of this type.
fn escape_for(content_type: &str) -> fn(&Value) -> String {
    match content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase() {
        name if name.contains("x-www-form-urlencoded") => percent_encode,
        name if name.contains("json") => escape_json,
        name if name.ends_with("/xml") || name.ends_with("+xml") => escape_xml,
        _ => plain_text,
    }
}

/// How far a declared request has been redirected.
#[derive(Default)]
pub(crate) struct Hop {
    count: u32,
    /// The target that replaces the declared one.
    target: Option<String>,
    /// Whether a `303` has turned the request into a `GET`. The original may have taken effect.
    pub(crate) is_see_other: bool,
}

impl DeclaredWorkload {
    /// If `received` redirects within the server, returns the next hop and its request. A `301` or
    /// `302` is followed only for a `GET`, because it does not say whether a write took effect.
    pub(crate) fn follow_redirect(
        &self,
        request: &Request<WorkloadModel>,
        received: &[u8],
        hop: &Hop,
        is_own_server: &dyn Fn(&str, u16) -> bool,
    ) -> Option<(Hop, Vec<u8>)> {
        let Declaration { http, succeeds, fails, absent, .. } =
            &self.declarations[&call_of(request).name];
        let Ok(Some(Part::Head(head))) = Decoder::for_responses().next(&mut &*received) else {
            return None;
        };
        let is_listed = [succeeds, fails, absent].iter().any(|it| it.contains(&head.status));
        if head.location.is_none() || is_listed || hop.count == MAX_HOPS || self.has_old_rules.get()
        {
            return None;
        }
        let args = self.journal.borrow_mut().record_of(request).args();
        let line = expand(http.as_ref()?, &mut |name| percent_encode(&args[name]));
        let (method, target) = line.split_once(' ')?;
        let redirect = Redirect::of(&head, hop.target.as_deref().unwrap_or(target))?;
        let is_see_other = hop.is_see_other || head.status == 303 && method != "GET";
        if !(redirect.keeps_method || is_see_other || method == "GET")
            || redirect.server.is_some_and(|(host, port)| !is_own_server(&host, port))
        {
            return None;
        }
        let next = Hop { count: hop.count + 1, target: Some(redirect.target), is_see_other };
        let bytes = self.encode_http(request, &args, &next);
        Some((next, bytes))
    }

    pub(super) fn encode_http(
        &self,
        request: &Request<WorkloadModel>,
        args: &Args,
        hop: &Hop,
    ) -> Vec<u8> {
        let declaration = &self.declarations[&call_of(request).name];
        let fill = |template: Option<&String>, escape: fn(&Value) -> String| {
            expand(template.map_or("", String::as_str), &mut |name| escape(&args[name]))
        };
        let line = fill(declaration.http.as_ref(), percent_encode);
        let (method, target) = line.split_once(' ').unwrap_or_default();
        let (method, template) =
            if hop.is_see_other { ("GET", None) } else { (method, declaration.body.as_ref()) };
        let mut text = format!("{method} {} HTTP/1.1\r\n", hop.target.as_deref().unwrap_or(target));
        if declaration.header("host").is_none() {
            text += "Host: localhost\r\n";
        }
        for (name, value) in &declaration.headers {
            let value = fill(Some(value), plain_text).replace(char::is_control, " ");
            text += &format!("{name}: {value}\r\n");
        }
        let content_type = declaration.header("content-type");
        let body = fill(template, content_type.map_or(escape_json, escape_for));
        if template.is_some() && content_type.is_none() {
            text += "Content-Type: application/json\r\n";
        }
        if template.is_some() || !text.starts_with("GET ") {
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
        self.journal.borrow_mut().record_of(request).rejection =
            (400..500).contains(&response.status).then_some(response.status);
        if declaration.fails.contains(&response.status) {
            return Outcome::Refused;
        }
        let is_absent = declaration.absent.contains(&response.status);
        if !is_absent
            && !declaration.succeeds.contains(&response.status)
            && !(200..300).contains(&response.status)
        {
            return Outcome::Unknown;
        }
        let needs_data =
            declaration.result.is_some() || call.model.as_ref().is_some_and(returns_data);
        let body = serde_json::from_slice::<Value>(&response.body);
        let text = || Value::from(String::from_utf8_lossy(&response.body).trim());
        let value = match &body {
            _ if is_absent => Some(Value::Null),
            Ok(body) => select(body, declaration.result.as_deref().unwrap_or_default()),
            Err(_) if needs_data || self.needs_field_of(&call.name) => None,
            Err(_) => Some(text()),
        };
        if !is_absent {
            self.match_pointers(&call.name, &body.unwrap_or_else(|_| text()), value.as_ref());
        }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_are_escaped_for_the_content_type() {
        for (content_type, expected) in [
            ("application/JSON", r#"a<b&\""#),
            ("Application/Atom+XML; charset=utf-8", "a&lt;b&amp;&quot;"),
            ("application/X-WWW-Form-URLEncoded", "a%3Cb%26%22"),
            ("text/plain; name=a.json", "a<b&\""),
        ] {
            assert_eq!(escape_for(content_type)(&json!("a<b&\"")), expected);
        }
    }
}
