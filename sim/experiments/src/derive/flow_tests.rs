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
fn constant_id_that_works_by_chance_is_linked() {
    check_shop::<1, 1>();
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
