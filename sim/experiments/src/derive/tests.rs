//! Tests the requests that descriptions give, without a server.

use super::links::Sources;
use super::producers::Producer;
use super::requests::{STYLES, Texts, Writer};
use crate::data::Reply;
use serde_json::json;
use squall_config::api::{Description, Endpoint, Protos, openapi};
use squall_config::programs::{Argument, expand, plain_text};
use squall_config::yaml::parse_as_json;
use std::collections::BTreeMap;

/// Returns the first request for an endpoint, or why there is none.
fn first_request(endpoint: &Endpoint) -> String {
    let fixed = BTreeMap::new();
    let writer = Writer::new(STYLES[0], Texts::Distinct, &fixed, &[]);
    let declaration = writer.write(endpoint);
    let template = format!("{} {}", declaration.line(), declaration.body.as_deref().unwrap_or("-"));
    let request = expand(&template, &mut |name| match &declaration.args[name] {
        Argument::Choice(values) => plain_text(&values[0]),
        Argument::Text(pattern) => pattern.clone(),
        other => panic!("{other:?} is not generated"),
    });
    endpoint.problem.clone().unwrap_or(request)
}

#[test]
fn bodies_come_from_examples_and_then_from_schemas() {
    for (schema, expected) in [
        ("{ properties: { a: { type: string }, b: {} }, example: { a: 7 } }", r#"{"a": "7"}"#),
        ("{ properties: { a: { readOnly: true }, b: { enum: [x, y] } } }", r#"{"b": "x"}"#),
        ("{ type: ['null', integer], exclusiveMinimum: 4, multipleOf: 2 }", "6"),
        ("{ type: integer, maximum: 0, exclusiveMaximum: true }", "-1"),
        ("{ anyOf: [{ type: 'null' }, { type: string, maxLength: 2 }] }", r#""ss""#),
        ("{ items: { type: string, format: uuid }, minItems: 2 }", r#"["{uuid}", "{uuid}"]"#),
        ("{ allOf: [$ref: '#/it', properties: { a: { const: 3 } }] }", r#"{"a": 3}"#),
        ("{ properties: { next: { $ref: '#/it' } } }", "{}"),
        ("{ properties: { next: { $ref: '#/it' } }, required: [next] }", "recursive or too deep"),
        ("{ oneOf: [type: object, properties: { a: { const: 3 } }] }", r#"{"a": 3}"#),
        ("{ $ref: '#/it' }", "refers to itself"),
        ("{ type: array, minItems: 1000000000 }", "too large"),
    ] {
        let body =
            "{ required: true, content: { application/json: { schema: { $ref: '#/it' } } } }";
        let text =
            format!("openapi: 3.1.0\nit: {schema}\npaths:\n /a:\n  post:\n   requestBody: {body}");
        let root = parse_as_json(&text, "it.yaml".as_ref()).unwrap();
        let request = first_request(&openapi::read(&root, &[]).unwrap().endpoints()[0]);
        assert!(request.ends_with(expected), "{schema}: {request}");
    }
}

#[test]
fn enums_and_new_names_in_paths_are_not_linked_first() {
    let samples =
        ["7", "8"].map(|name| Reply { body: json!({ "name": name }), ..Reply::default() });
    for (method, schema, is_linked) in [
        ("get", json!({ "type": "string" }), true),
        ("get", json!({ "enum": ["x"] }), false),
        ("post", json!({ "type": "string" }), false),
        ("post", json!({ "type": "integer" }), true),
    ] {
        let mut root = json!({ "openapi": "3.0.0", "paths": { "/a": { "post": {} } } });
        root["paths"]["/a/{name}"][method]["parameters"] =
            json!([{ "in": "path", "name": "name", "schema": schema }]);
        let (all, none) =
            (openapi::read(&root, &[]).unwrap().endpoints().to_vec(), BTreeMap::new());
        let producer = Producer::of_write(&all[0], &none, &samples);
        let (established, working) = (&BTreeMap::new(), &BTreeMap::new());
        let sources = Sources { producers: vec![&producer], established, working };
        let links = sources.propose_for_path(&all[1]);
        assert_eq!(links[0].contains_key("name"), is_linked, "{method} {schema}");
    }
}

#[test]
fn proto_file_needs_no_imports_for_its_options() {
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/src/derive").as_ref();
    let description = Description::read("tests.proto", directory, &[]).unwrap();
    let body = concat!(
        r#"{"count": 1, "size": "LARGE", "due": "2030-01-02T03:04:05Z", "#,
        r#""labels": {"key": "s{letters}"}}"#
    );
    let expected = [&format!("shop.Orders/Add {body}"), "streaming calls are not supported"];
    assert_eq!(Vec::from_iter(description.endpoints().iter().map(first_request)), expected);
    let inline = Protos::load(&["tests.proto".to_string()], directory).unwrap().to_inline();
    let protos = Protos::load(&[inline], "".as_ref()).unwrap();
    let bytes = protos.encode_request("shop.Orders/Add", r#"{"count": 300}"#).unwrap();
    assert_eq!(bytes, [0x08, 0xac, 0x02]);
    assert_eq!(protos.decode_response("shop.Orders/Add", &bytes).unwrap()["count"], 300);
}
