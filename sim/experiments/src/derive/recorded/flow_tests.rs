//! Tests that recordings, scripts and descriptions supply candidates to one trial.

use super::tests::parse;
use crate::derive::mock::{Handler, Request, Setting, Tried};
use crate::derive::trial_tests::{list, reject, with_body};
use serde_json::{Value, json};
use squall_config::programs::plain_text;

fn shop(state: &mut Value, Request { route, body, .. }: &Request<'_>) -> (u16, Value) {
    let exists = |table: &str, id: &Value| !state[table][plain_text(id)].is_null();
    let has_product = exists("products", &body["items"][0]["product_id"]);
    let table = match route {
        ["POST", "login"] => return (200, json!({ "token": "live-token", "ro": 7_007 })),
        ["POST", "profiles"] if body["ki"] == 7_007 => "profiles",
        ["POST", table @ ("products" | "stores" | "hooks")] if body["old"].is_null() => table,
        ["POST", "orders"] if has_product => "orders",
        ["POST", "stock"] if has_product && exists("stores", &body["store_id"]) => "stock",
        ["POST", "events"] => {
            let hooks = list(state, "hooks");
            let hooks = hooks.as_array().unwrap().iter();
            state["calls"] = hooks.filter(|hook| hook["topic"] == body["topic"]).count().into();
            "events"
        }
        ["PUT", "products", id] | ["POST", "products", id, "sell"]
            if exists("products", &json!(id)) =>
        {
            let (product, next) = (&mut state["products"][id], body["state"].as_str());
            match (product["state"].as_str(), next) {
                (None, Some("ready")) | (Some("ready"), Some("live")) | (Some("live"), None) => {}
                _ => return (409, Value::Null),
            }
            product["state"] = next.into();
            return (204, Value::Null);
        }
        _ => return reject("no"),
    };
    let id = state["last"].as_u64().unwrap_or(5_000) + 10;
    state["last"] = id.into();
    state[table][id.to_string()] = json!({ "topic": body["topic"] });
    (201, json!({ "id": id }))
}

/// Tries the requests in `lines` as those of `file`, and a description if `paths` is not empty.
fn run(file: &str, lines: &str, paths: &str) -> Tried {
    let mut recording = parse(lines);
    recording.iter_mut().for_each(|exchange| exchange.source = format!("web:80={file}"));
    let mut config = json!({ "programs": { "db": { "command": ["db"] } } });
    if paths.is_empty() {
        config["api"] = json!([]);
    }
    Setting { recording, config, ..Setting::new(paths, shop) }.run()
}

const PRODUCT: &str = r#"POST /products | {} | 201 {"id": 3}"#;
const LOGIN: &str =
    r#"POST /login | {"user": "ann", "password": "hunter2"} | 200 {"token": "ann-token", "ro": 4}"#;

#[test]
fn recorded_requests_use_what_described_endpoints_create() {
    let lines = r#"
        POST /orders | {"items": [{"product_id": 77}]} | 201
        POST /stock | {"items": [{"product_id": 78}], "store_id": 9} | 201
        PUT /products/79 | {"state": "ready"} | 204"#;
    let tried = run("it.har", lines, " /products: { post: {} }\n /stores: { post: {} }");
    assert!(tried.report.starts_with("5 of 5"), "{}", tried.report);
    assert_eq!(tried.source("post-orders", "product_id"), "post-products/id");
    assert_eq!(tried.source("post-stock", "store_id"), "post-stores/id");
    assert_eq!(tried.source("put-products-79", "product"), "post-products/id");
}

#[test]
fn described_endpoints_use_recorded_creations_and_the_account() {
    let paths = format!(
        " /profiles: {{ post: {} }}\n /products/{{id}}: {{ put: {} }}",
        with_body("profile", "ki: {type: integer}"),
        with_body("set", "state: {enum: [ready]}"),
    );
    let tried = run("it.har", &format!("{LOGIN}\n{PRODUCT}"), &paths);
    assert_eq!(tried.source("set", "id"), "post-products/id");
    assert_eq!(tried.source("profile", "ki"), "login/ro");
}

#[test]
fn recorded_write_gets_the_states_of_its_recording_or_description() {
    let ready = r#"PUT /products/3 | {"state": "ready"} | 204"#;
    let set = with_body("put-products-id", "state: {enum: [live, ready]}");
    for (second, paths) in [
        (ready.replace("ready", "live"), String::new()),
        (ready.to_string(), format!(" /products/{{id}}: {{ put: {set} }}")),
    ] {
        let lines = [PRODUCT, ready, &second, "POST /products/3/sell | | 204"].join("\n");
        let Tried { operations, .. } = run("it.har", &lines, &paths);
        assert_eq!(operations["put-products-id-live"].setup, ["put-products-id"]);
        assert_eq!(operations["post-products-sell"].setup, ["put-products-id-live"]);
    }
}

#[test]
fn recorded_write_takes_the_value_of_a_described_sibling() {
    let paths = format!(" /hooks: {{ post: {} }}", with_body("hook", "topic: {type: string}"));
    let tried = run("it.har", r#"POST /events | {"topic": "news"} | 201"#, &paths);
    assert_eq!(tried.source("post-events", "topic"), "hook/{topic}");
}

#[test]
fn described_request_replaces_a_recorded_one_that_fails() {
    let lines = r#"
        POST /products | {"old": true} | 201 {"id": 3}
        PUT /products/3 | {"state": "ready"} | 204"#;
    let tried = run("it.har", lines, " /products: { post: { operationId: add } }");
    assert!(tried.report.contains("tried as described: add"), "{}", tried.report);
    assert_eq!(tried.source("put-products-id", "product"), "add/id");
}

#[test]
fn stale_ids_and_tokens_of_a_script_are_replaced() {
    for id in ["42", ":id", "PRODUCT_ID", "null", "550e8400-e29b-41d4-a716-446655440000"] {
        let edit =
            format!(r#"PUT /products/{id} Authorization:Bearer <it> | {{"state": "ready"}}"#);
        let tried = run("flow.sh", &format!("{LOGIN}\n{PRODUCT}\n{edit} | 401"), "");
        assert_eq!(tried.source("put-products-id", "product"), "post-products/id", "{id}");
        assert_eq!(tried.session["headers"]["Authorization"], "Bearer {login-authorization}");
    }
}

/// Each table counts from 1. An id that was once missing stays missing, as in a negative cache.
fn mall(state: &mut Value, Request { route, body, .. }: &Request<'_>) -> (u16, Value) {
    let (table, parent) = match route {
        ["POST", "product", "create"] => ("products", None),
        ["POST", "order", "create"] => ("orders", Some(("products", &body["pid"]))),
        ["POST", "pay", "create"] => ("payments", Some(("orders", &body["oid"]))),
        _ => return (404, Value::Null),
    };
    if let Some((parents, id)) = parent {
        let key = format!("{parents}/{id}");
        if state[parents][plain_text(id)].is_null() || state["missing"][&key] == true {
            state["missing"][key] = true.into();
            return reject("no");
        }
    }
    let id = list(state, table).as_array().unwrap().len() + 1;
    state[table][id.to_string()] = json!({});
    (200, json!({ "id": id }))
}

fn run_script(lines: &str, handler: Handler) -> Tried {
    let mut recording = parse(lines);
    recording.iter_mut().for_each(|exchange| exchange.source = "web:80=flow.sh".to_string());
    Setting { recording, config: json!({ "api": [] }), ..Setting::new("", handler) }.run()
}

#[test]
fn equal_ids_are_linked_although_the_service_caches_missing_ones() {
    let lines = r#"
        POST /product/create | {} | 200 {"id": 1}
        POST /order/create | {"pid": 1} | 200 {"id": 1}
        POST /pay/create | {"oid": 1} | 200 {"id": 1}"#;
    let tried = run_script(lines, mall);
    assert_eq!(tried.source("post-order-create", "pid"), "post-product-create/id");
    assert_eq!(tried.source("post-pay-create", "oid"), "post-order-create/id");
}

#[test]
fn write_that_needs_the_leftovers_of_a_failed_search_gets_a_setup() {
    fn serve(state: &mut Value, Request { route, .. }: &Request<'_>) -> (u16, Value) {
        let ["POST", step] = route else { return (404, Value::Null) };
        let is_allowed = match *step {
            "order" => !state["stock"].is_null(),
            // The trial's first pass sends these in the recorded order, and its check does not.
            "audit" => state["first"] == "stock",
            _ => true,
        };
        if state["first"].is_null() {
            state["first"] = (*step).into();
        }
        state[step] = true.into();
        if is_allowed { (204, Value::Null) } else { reject("no") }
    }
    let tried = run_script("POST /stock | | 204\nPOST /order | | 204\nPOST /audit | | 204", serve);
    assert_eq!(tried.operations["post-order"].setup, ["post-stock"]);
}

#[test]
fn report_names_the_requests_that_failed_in_a_script() {
    let Tried { report, .. } = run("flow.sh", "POST /stores | {} | 503", "");
    assert!(report.contains("failed while the script ran: POST /stores (503)"), "{report}");
}

#[test]
fn fixed_key_of_a_script_belongs_to_the_session() {
    let tried = run("flow.sh", "POST /products X-Api-Key:sesame | {} | 201", "");
    assert_eq!(tried.session["headers"]["X-Api-Key"], "{credential}");
    assert_eq!(tried.session["secrets"]["credential"], "sesame");
}

#[test]
fn script_keeps_the_token_of_each_account() {
    let lines = [
        &LOGIN.replace("ann", "admin"),
        "POST /products Authorization:Bearer admin-token | {} | 201",
        LOGIN,
        "POST /stores Authorization:Bearer ann-token | {} | 201",
    ];
    let tried = run("flow.sh", &lines.join("\n"), "");
    assert_eq!(tried.source("post-products", "Authorization"), "post-login/token");
    assert!(tried.operations["post-stores"].args.is_empty());
}

#[test]
fn report_of_a_script_does_not_suggest_a_script() {
    let Tried { report, .. } = run("flow.sh", "POST /orders | {} | 400", "");
    assert!(report.contains("to exclude") && !report.contains("curl"), "{report}");
}

#[test]
fn report_counts_static_files_and_preflights() {
    let lines = format!("GET /app.js | | 200\nHEAD / | | 200\nOPTIONS / | | 204\n{PRODUCT}");
    let Tried { report, .. } = run("it.har", &lines, "");
    assert!(report.starts_with("1 of 1") && report.contains("and OPTIONS (3)"), "{report}");
}
