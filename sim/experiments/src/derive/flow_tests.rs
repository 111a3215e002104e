//! Tests that the trial reaches the main flow of a system, whatever its names are.

use super::mock::{Request, Setting, Tried};
use super::trial_tests::{create, list, reject, with_body};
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

/// The routes and the fields of [`shop`], with conventional names and with meaningless ones.
const NAMES: [[&str; 10]; 2] = [
    [
        "users",
        "products",
        "orders",
        "payments",
        "queues",
        "user_id",
        "product_id",
        "order_id",
        "count",
        "name",
    ],
    ["zig", "yon", "wex", "vam", "tul", "qa", "mo", "ki", "bu", "fe"],
];

/// Checks an order's user and then its product, with the same error. Each table has a counter that
/// starts at `FIRST`.
fn shop<const NAMING: usize, const FIRST: usize>(
    state: &mut Value,
    Request { route, body, .. }: &Request<'_>,
) -> (u16, Value) {
    let [users, products, orders, payments, queues, user, product, order, count, name] =
        NAMES[NAMING];
    let (table, references) = match **route {
        ["POST", table] if table == orders && body[count] == 0 => return reject("no"),
        ["POST", table] if table == orders => (table, vec![(users, user), (products, product)]),
        ["POST", table] if table == payments => (table, vec![(orders, order)]),
        ["POST", table] => (table, Vec::new()),
        ["POST", "x", key, "y"] => {
            let exists =
                list(state, queues).as_array().unwrap().iter().any(|queue| queue[name] == key);
            return (if exists { 204 } else { 404 }, Value::Null);
        }
        _ => return (404, Value::Null),
    };
    for (index, (table, field)) in references.into_iter().enumerate() {
        state["calls"] = (index + 1).into();
        if state[table][body[field].to_string()].is_null() {
            return reject("no");
        }
    }
    let id = FIRST + list(state, table).as_array().unwrap().len();
    state[table][id.to_string()] = json!({ name: body[name] });
    (201, if table == queues { Value::Null } else { json!({ ["id", "ro"][NAMING]: id }) })
}

fn check_shop<const NAMING: usize, const FIRST: usize>() {
    let [users, products, orders, payments, queues, user, product, order, count, name] =
        NAMES[NAMING];
    let mut paths = " /x/{z}/y: { post: { operationId: enqueue } }\n".to_string();
    let integer = |field| format!("{field}: {{type: integer}}");
    for (route, fields) in [
        (users, String::new()),
        (products, String::new()),
        (orders, [user, product, count].map(integer).join(", ")),
        (payments, integer(order)),
        (queues, format!("{name}: {{type: string}}")),
    ] {
        paths += &format!(" /{route}: {{ post: {} }}\n", with_body(route, &fields));
    }
    let tried = Setting::new(&paths, shop::<NAMING, FIRST>).run();
    assert!(tried.report.starts_with("6 of 6"), "{}", tried.report);
    for (route, field, source) in [
        (orders, user, users),
        (orders, product, products),
        (payments, order, orders),
        ("enqueue", "z", queues),
    ] {
        assert_eq!(tried.source(route, field).split('/').next(), Some(source), "{field}");
    }
    assert!(tried.operations[orders].args[count].source().is_none());
}

#[test]
fn renamed_routes_and_fields_get_the_same_links() {
    check_shop::<0, 5_000>();
    check_shop::<1, 5_000>();
}

#[test]
fn trial_that_skips_its_guesses_keeps_the_other_operations() {
    let [users, products, orders, _, _, user, product, ..] = NAMES[1];
    let links = format!("{user}: {{type: integer}}, {product}: {{type: integer}}");
    let mut paths = String::new();
    for (route, fields) in [(users, ""), (products, ""), (orders, &links)] {
        paths += &format!(" /{route}: {{ post: {} }}\n", with_body(route, fields));
    }
    let counts = [false, true].map(|skips_guesses| {
        Setting { skips_guesses, ..Setting::new(&paths, shop::<1, 5_000>) }.run().operations.len()
    });
    assert_eq!(counts, [3, 2]);
}

#[test]
fn constant_id_that_works_by_chance_is_linked() {
    check_shop::<1, 1>();
}

#[test]
fn creation_loses_an_optional_id_that_stops_existing() {
    fn serve(state: &mut Value, Request { route, body, .. }: &Request<'_>) -> (u16, Value) {
        let is_segment_gone = list(state, "notes").as_array().unwrap().len() >= 2;
        match route {
            ["POST", "notes"] if is_segment_gone && !body["segment"].is_null() => {
                reject("no segment")
            }
            ["POST", "notes"] => (201, create(state, "notes", json!({}))),
            ["GET", "notes", id] if !state["notes"][id].is_null() => (200, json!({})),
            _ => (404, Value::Null),
        }
    }
    let add = with_body("add", "text: {type: string}, segment: {type: integer, example: 2}");
    let paths =
        format!(" /notes: {{ post: {add} }}\n /notes/{{id}}: {{ get: {{ operationId: get }} }}");
    let Tried { operations, report, .. } = Setting::new(&paths, serve).run();
    assert!(
        operations.contains_key("get") && !operations["add"].args.contains_key("segment"),
        "{report}"
    );
}

#[test]
fn bodies_that_the_description_gets_wrong_are_found() {
    fn serve(_: &mut Value, Request { route, body, .. }: &Request<'_>) -> (u16, Value) {
        let is_valid = match route[1] {
            "list" => body[0]["a"].is_string(),
            "empty" => *body == json!({}),
            "period" => body["b"].is_string() && body["b"].as_str() < body["a"].as_str(),
            _ => body["a"]["id"].is_string(),
        };
        if is_valid { (204, Value::Null) } else { reject("no") }
    }
    for (route, fields) in [
        ("list", "a: {type: string}"),
        ("empty", "a: {type: string}"),
        ("period", "a: &date {type: string, format: date-time}, b: *date"),
        ("nested", "a: {type: object}"),
    ] {
        let operation = with_body("add", fields).replace("properties", "required: [a], properties");
        let tried = Setting::new(&format!(" /{route}: {{ post: {operation} }}"), serve).run();
        assert!(tried.report.starts_with("1 of 1"), "{}", tried.report);
    }
}

#[test]
fn each_accepted_state_gets_an_operation_and_its_sequence() {
    fn serve(state: &mut Value, Request { route, body, .. }: &Request<'_>) -> (u16, Value) {
        let (id, next) = match route {
            ["POST", "orders"] => return (201, create(state, "orders", json!({ "state": "new" }))),
            ["PUT", "orders", id] => (*id, body["state"].as_str().unwrap_or_default()),
            ["POST", "orders", id, "rate"] => (*id, "rated"),
            _ => return (404, Value::Null),
        };
        match (state["orders"][id]["state"].as_str(), next) {
            (Some("new"), "paid")
            | (Some("paid"), "sent" | "void")
            | (Some("sent"), "done")
            | (Some("done"), "rated") => state["orders"][id]["state"] = next.into(),
            _ => return (409, Value::Null),
        }
        (204, Value::Null)
    }
    let paths = format!(
        " /orders: {{ post: {{ operationId: add }} }}\n /orders/{{id}}: {{ put: {} }}\n \
         /orders/{{id}}/rate: {{ post: {{ operationId: rate }} }}",
        with_body("set", "size: {enum: [s, m]}, state: {enum: [done, paid, sent, void, lost]}"),
    );
    let Tried { operations, .. } = Setting::new(&paths, serve).run();
    let setups =
        operations.iter().map(|(name, request)| format!("{name}:{}", request.setup.concat()));
    let expected = "add: rate:set-done set: set-done:set-sent set-sent:set set-void:set";
    assert_eq!(Vec::from_iter(setups).join(" "), expected);
    let config = json!({ "operations": { "set-void": { "skip": true } } });
    let skipped = Setting { config, ..Setting::new(&paths, serve) }.run();
    assert_eq!(skipped.operations.len(), operations.len() - 1);
}

#[test]
fn write_follows_the_sibling_that_gives_it_work() {
    fn serve(state: &mut Value, Request { route, body, .. }: &Request<'_>) -> (u16, Value) {
        let (kind, key) = match route {
            ["POST", "shelves", id, kind] => (*kind, json!(id)),
            ["POST", kind] => (*kind, body["topic"].clone()),
            _ => return (404, Value::Null),
        };
        let audience = match kind {
            "books" => "watchers",
            "events" => "hooks",
            _ => "nobody",
        };
        let rows = list(state, audience);
        let notices = rows.as_array().unwrap().iter().filter(|row| row["key"] == key).count();
        state["calls"] = (1 + notices).into();
        (201, json!({ "id": create(state, kind, json!({ "key": key }))["id"] }))
    }
    let mut paths = String::new();
    for (prefix, kind, fields) in [
        ("", "shelves", ""),
        ("/shelves/{id}", "books", ""),
        ("/shelves/{id}", "watchers", ""),
        ("", "events", "topic: {type: string}"),
        ("", "hooks", "topic: {type: string}"),
    ] {
        paths += &format!(" {prefix}/{kind}: {{ post: {} }}\n", with_body(kind, fields));
    }
    let config = json!({ "programs": { "db": { "command": ["db"] } } });
    let tried = Setting { config, ..Setting::new(&paths, serve) }.run();
    let setups = Vec::from_iter(tried.operations.values().map(|request| request.setup.concat()));
    assert_eq!(setups, ["watchers", "hooks", "", "", ""]);
    assert_eq!(tried.source("events", "topic"), "hooks/{topic}");
}

#[test]
fn only_server_is_not_probed_with_a_write_that_ends_it() {
    fn serve(state: &mut Value, request: &Request<'_>) -> (u16, Value) {
        if request.route == ["POST", "stop"] {
            state["exit_after"] = 0.into();
        }
        (204, Value::Null)
    }
    let tried = Setting::new(" /add: { post: {} }\n /stop: { post: {} }", serve).run();
    assert_eq!(Vec::from_iter(tried.operations.keys()), ["post-add"]);
}

#[test]
fn empty_id_that_reaches_the_list_is_no_success() {
    fn serve(_: &mut Value, Request { route, .. }: &Request<'_>) -> (u16, Value) {
        match route {
            ["GET", "logs"] | ["GET", "logs", ""] => (200, json!([])),
            _ => reject("'id' is invalid"),
        }
    }
    let paths = "
 /logs: { get: { operationId: list } }
 /logs/{id}:
   parameters: [{ name: id, in: path, required: true, schema: { type: string } }]
   get: { operationId: get }";
    assert_eq!(Vec::from_iter(Setting::new(paths, serve).run().operations.keys()), ["list"]);
}

#[test]
fn id_of_a_request_is_not_guessed_as_that_of_a_resource() {
    fn serve(state: &mut Value, Request { route, body, .. }: &Request<'_>) -> (u16, Value) {
        let trace = state["trace"].as_u64().unwrap_or(5_000) + 1;
        state["trace"] = trace.into();
        // Rows and requests get their ids from one sequence.
        match route {
            ["POST", "users"] => state["users"][trace.to_string()] = true.into(),
            ["POST", "orders"] if state["users"][body["ki"].to_string()] == true => {}
            ["GET", "ping"] => return (200, json!({ "requestId": trace })),
            _ => return reject("no"),
        }
        (200, json!({ "requestId": trace, "ro": trace }))
    }
    let order = with_body("order", "ki: {type: integer}");
    let paths = format!(
        " /ping: {{ get: {{}} }}\n /users: {{ post: {{}} }}\n /orders: {{ post: {order} }}"
    );
    assert_eq!(Setting::new(&paths, serve).run().source("order", "ki"), "post-users/ro");
}

#[test]
fn enum_of_a_nested_item_is_no_state() {
    fn serve(state: &mut Value, Request { route, .. }: &Request<'_>) -> (u16, Value) {
        match route {
            ["POST", "pages"] => (201, create(state, "pages", json!({}))),
            ["PUT", "pages", id] if !state["pages"][id].is_null() => {
                (200, state["pages"][id].take())
            }
            _ => (409, Value::Null),
        }
    }
    let block = "{type: object, properties: {kind: {enum: [text, quote]}}}";
    let save = with_body("save", &format!("blocks: {{type: array, items: {block}}}"));
    let paths = format!(" /pages: {{ post: {{}} }}\n /pages/{{id}}: {{ put: {save} }}");
    let Tried { operations, .. } = Setting::new(&paths, serve).run();
    assert_eq!(Vec::from_iter(operations.keys()), ["post-pages", "save"]);
}
