//! Tests which field the trial takes for the mark of success.

use super::mock::{Handler, Request, Setting, Tried};
use serde_json::{Value, json};

const PATHS: &str = "
  /tickets: { post: { operationId: open } }
  /tickets/{id}:
    parameters: [{ name: id, in: path, required: true, schema: { type: integer } }]
    get: { operationId: show }
  /tickets/{id}/close:
    parameters: [{ name: id, in: path, required: true, schema: { type: integer } }]
    post: { operationId: close }
  /tickets/{id}/forward:
    parameters: [{ name: id, in: path, required: true, schema: { type: integer } }]
    post: { operationId: forward }
";

/// Returns the ticket, or the status that an ordinary API would send. `forward` is always denied.
fn handle(state: &mut Value, request: &Request<'_>) -> Result<Value, u16> {
    match *request.route {
        ["POST", "tickets"] => {
            let id = state.as_object().unwrap().len() + 100;
            state[id.to_string()] = json!({ "id": id, "status": "open" });
            Ok(state[id.to_string()].clone())
        }
        [_, "tickets", id, ..] if state[id].is_null() => Err(404),
        ["GET", "tickets", id] => Ok(state[id].clone()),
        ["POST", "tickets", id, "close"] => {
            state[id]["status"] = "closed".into();
            Ok(json!({}))
        }
        _ => Err(403),
    }
}

fn with_code(state: &mut Value, request: &Request<'_>) -> (u16, Value) {
    state["trace"] = (state["trace"].as_u64().unwrap_or(9_000) + 1).into();
    let (trace, result) = (state["trace"].clone(), handle(state, request));
    let (code, message) = (result.clone().err().unwrap_or(0), request.route[0]);
    (200, json!({ "code": code, "msg": message, "trace": trace, "data": result.ok() }))
}

fn list_working(tried: &Tried) -> Vec<&str> {
    tried.operations.keys().map(String::as_str).collect()
}

#[test]
fn error_inside_a_200_is_a_rejection() {
    let with_flag: Handler = |state, request| {
        let result = handle(state, request);
        let mut body = result.clone().unwrap_or_default();
        body["ok"] = result.is_ok().into();
        (200, body)
    };
    let with_error: Handler = |state, request| {
        (200, handle(state, request).unwrap_or_else(|code| json!({ "error": { "code": code } })))
    };
    for (handler, mark) in [
        (with_code as Handler, json!({ "code": 0 })),
        (with_flag, json!({ "ok": true })),
        (with_error, json!({ "error": [] })),
    ] {
        for is_interrupted in [false, true] {
            let tried = Setting { is_interrupted, ..Setting::new(PATHS, handler) }.run();
            assert_eq!(tried.success, mark, "{}", tried.report);
            assert_eq!(list_working(&tried), ["close", "open", "show"], "{mark}");
            assert!(tried.report.contains("learned `config.success = {"), "{}", tried.report);
        }
    }
}

#[test]
fn state_of_a_resource_is_no_mark() {
    let queues: Handler = |state, request| match handle(state, request) {
        Ok(body) => (200, body),
        Err(403) => (200, json!({ "status": "queued" })),
        Err(status) => (status, json!({ "status": "missing" })),
    };
    let has_default: Handler =
        |state, request| (200, handle(state, request).unwrap_or(json!({ "status": "unknown" })));
    let has_no_id: Handler = |state, request| match (handle(state, request), request.route[0]) {
        (Ok(ticket), "GET") => (200, json!({ "status": ticket["status"], "tags": [] })),
        (Ok(body), _) => (200, body),
        (Err(403), _) => (200, json!({ "status": "queued" })),
        (Err(status), _) => (status, Value::Null),
    };
    for handler in [queues, has_default, has_no_id] {
        let tried = Setting::new(PATHS, handler).run();
        assert_eq!((&tried.success, tried.operations.len()), (&Value::Null, 4), "{}", tried.report);
    }
}

#[test]
fn declared_mark_replaces_the_learned_one() {
    for mark in [json!({}), json!({ "code": [0, 403] })] {
        let tried =
            Setting { config: json!({ "success": mark }), ..Setting::new(PATHS, with_code) }.run();
        assert_eq!((&tried.success, tried.operations.len()), (&Value::Null, 4), "{mark}");
    }
}

#[test]
#[should_panic(expected = "`config.success` names `cod`")]
fn declared_field_that_no_response_has_is_an_error() {
    Setting { config: json!({ "success": { "cod": 0 } }), ..Setting::new(PATHS, with_code) }.run();
}

#[test]
fn field_that_differs_between_resources_is_no_mark() {
    let stamps: Handler = |state, request| match (handle(state, request), request.route) {
        (Ok(_), [_, _, id, ..]) => (200, json!({ "created": format!("at {id}"), "tags": [] })),
        (Ok(ticket), _) => (201, ticket),
        (Err(status), _) => (status, Value::Null),
    };
    assert_eq!(Setting::new(PATHS, stamps).run().success, Value::Null);
}
