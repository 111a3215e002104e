//! Tests what is read from descriptions. `squall-experiments` tests the requests made from that.

use super::{Description, openapi};
use serde_json::json;

#[test]
fn large_description_loads_with_its_links_and_servers() {
    let mut root = json!({ "openapi": "3.0.0", "servers": [{ "url": "https://example.com/v2/" }] });
    for number in 1000..1500 {
        let parameters = json!({ "id": "$response.body#/key" });
        let link = json!({ "operationId": format!("get {number}"), "parameters": parameters });
        root["paths"][format!("/r{number}")]["post"]["responses"]["201"]["links"]["it"] = link;
        root["paths"][format!("/r{number}/:id")]["get"]["operationId"] =
            format!("get {number}").into();
    }
    let Ok(Description::Http { endpoints, bases }) = openapi::read(&root, &[]) else {
        panic!("the description is valid");
    };
    assert_eq!((endpoints.len(), bases.join(",")), (1000, "/v2,".to_string()));
    assert_eq!((&*endpoints[1].name, &*endpoints[1].path), ("get-1000", "/r1000/{id}"));
    assert_eq!(endpoints[1].links, [("id".to_string(), "post-r1000/key".to_string())]);
}

#[test]
fn format_is_recognised_by_its_content() {
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/src/api").as_ref();
    let description = Description::read("tests-without-extension", directory, &[]).unwrap();
    assert_eq!(description.endpoints()[0].line(), "GET /items");
}
