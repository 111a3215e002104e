//! Tests that the trial reaches the main flow of a system, whatever its names are.

use super::mock::{Request, Setting, Tried};
use super::trial_tests::create;
use serde_json::{Value, json};

#[test]
fn delayed_exit_is_blamed_on_its_cause() {
    fn serve(state: &mut Value, Request { route, .. }: &Request<'_>) -> (u16, Value) {
        match route {
            ["POST", "notes"] => return (201, create(state, "notes", json!({}))),
            ["PUT", "settings"] => state["exit_after"] = 500.into(),
            ["GET", "notes", id] if !state["notes"][id].is_null() => state["duration"] = 300.into(),
            _ => return (404, Value::Null),
        }
        (200, json!({}))
    }
    let paths = "
 /settings: { put: { operationId: save } }
 /notes: { post: { operationId: add } }
 /notes/{id}: { get: { operationId: get } }";
    let Tried { operations, report, .. } = Setting::new(paths, serve).run();
    assert_eq!(Vec::from_iter(operations.keys()), ["add", "get"]);
    assert!(report.contains("left out: save (PUT /settings): after it, web exits"), "{report}");
}
