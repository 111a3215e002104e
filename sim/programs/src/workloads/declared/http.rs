//! Interprets the HTTP responses to declared operations.

use super::DeclaredWorkload;
use super::call::{Call, call_of, model_name};
use crate::client::Outcome;
use crate::client::http::Response;
use crate::config::Argument;
use crate::workloads::model::{Answer, Operation, WorkloadModel};
use serde_json::{Value, json};
use squall::prelude::Request;

impl DeclaredWorkload {
    /// Updates a call's record and its session. Returns false if a capture has found nothing.
    fn observe(&self, request: &Request<WorkloadModel>, response: &Response) -> bool {
        let (journal, status) = (&mut *self.journal.borrow_mut(), response.status);
        let (record, name) = (journal.record_of(request), &call_of(request).name);
        let (declaration, session) = (&self.declarations[name], record.session);
        let location = if self.rules.encodes_strictly() {
            response.location_id()
        } else {
            response.encoded_location_id()
        };
        record.status = status;
        record.error_in_body = self.codec.find_error_in_body(response);
        let has_error = record.error_in_body.is_some();
        record.location = location.or(record.location.take());
        record.etag = response.etag();
        record.retry_after = response.retry_after();
        // A try of recovery waits for its resource, which may not have appeared yet.
        let may_appear = record.call.is_final() && !self.is_scripted.get();
        if (matches!(status, 404 | 410) && !may_appear
            || declaration.line().starts_with("DELETE ")
                && declaration.accepts(status)
                && !has_error)
            && let Some(&target) = record.targets.first()
        {
            journal.records[target].is_gone = true;
        }
        if self.codec.session.is_none() {
            return true;
        }
        // An error in a body may stand for a 401, which must not fail the checks of recovery.
        if status == 401 || has_error && may_appear {
            self.log_out(session);
        }
        let captured = self.session(session).observe(declaration, response);
        if !declaration.capture.is_empty() || self.is_step(name) {
            self.record_login_values(session);
        }
        if !declaration.capture.is_empty() && declaration.accepts(status) && !has_error {
            self.match_captures(name, captured.as_ref().err(), &response.body);
        }
        captured.is_ok()
    }

    /// Returns true if any declared argument uses a field of the result of the operation `name`.
    fn needs_field_of(&self, name: &str) -> bool {
        let arguments = self.declarations.values().flat_map(|it| it.args.values());
        arguments
            .filter_map(Argument::source)
            .any(|(of, pointer)| of == name && !pointer.is_empty() && !pointer.starts_with("/{"))
    }

    /// Returns true if a page becomes its fields, and a redirect its target. Otherwise the result
    /// is the text of the response, which a model or a final check may expect.
    fn needs_web_result(&self, call: &Call) -> bool {
        let declaration = &self.declarations[&call.name];
        let is_selected = || declaration.result.is_some() || self.needs_field_of(&call.name);
        self.rules.reads_pages()
            && call.model.is_none()
            && (declaration.derived || self.is_scripted.get() || is_selected())
    }

    pub(super) fn decode_http(
        &self,
        request: &Request<WorkloadModel>,
        response: &Response,
    ) -> Outcome<Answer> {
        let call = call_of(request);
        let declaration = &self.declarations[&call.name];
        let (has_captures, status) = (self.observe(request, response), response.status);
        // The engine would repeat a final read without regard to `Retry-After`, and then give up.
        if self.is_postponed(self.journal.borrow_mut().record_of(request)) {
            return decode_value(call, "rate-limited; read again later".into(), false);
        }
        let is_absent = declaration.absent.contains(&status);
        if !(is_absent || self.codec.accepts(declaration, response) && has_captures) {
            let is_rejection =
                (400..500).contains(&status) || self.codec.find_error_in_body(response).is_some();
            let is_rejected = declaration.derived && call.model.is_none() && is_rejection;
            return if is_rejected || declaration.fails.contains(&status) {
                Outcome::Refused
            } else {
                Outcome::Unknown
            };
        }
        if declaration.lookup().is_some() {
            let args = self.journal.borrow_mut().record_of(request).args();
            let row = response.look_up(declaration, &args).filter(|_| !is_absent);
            return decode_value(call, row.unwrap_or_default(), true);
        }
        let needs_data =
            declaration.result.is_some() || call.model.as_ref().is_some_and(returns_data);
        let mut body = serde_json::from_slice::<Value>(&response.body);
        if body.is_err() && self.needs_web_result(call) {
            body = response.to_web_result().map_or(body, Ok);
        }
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
