//! Tests how the built-in HTTP client uses its connections, with `programs/http.c`.

use crate::harness::{compiled, printed};
use serde_json::Value;
use std::sync::LazyLock;

tests![
    every_request_to_a_correct_server_succeeds,
    response_without_an_end_is_no_success,
    second_response_to_a_request_is_a_violation,
];

static PROGRAM: LazyLock<String> = LazyLock::new(|| compiled("programs/http.c"));

const EMPTY: &str = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";

/// Sends five requests, and returns the report or the error.
fn run(name: &str, response: &str, connection: &str) -> String {
    let command = Value::from([&PROGRAM, response, connection]);
    let scenario = format!(
        "format = 1
        scenario = {{ protocol = 'programs', duration = '20s' }}
        cluster = {{ nodes = 1, clients = 1 }}
        workload = {{ operations = 5, mix = {{ read = 1 }} }}
        checks = {{ final_reads = false, recovers_within = false }}
        [config]
        client = 'http'
        start = 'ready'
        programs.node = {{ command = {command}, ready.port = 80 }}"
    );
    printed(name, 1, &scenario)
}

fn count_successes(name: &str, response: &str, connection: &str) -> usize {
    let output = run(name, response, connection);
    let report: Value = serde_json::from_str(&output).unwrap_or_else(|_| panic!("{output}"));
    let history = report["history"].as_array().expect("the report has a history");
    assert_eq!(history.len(), 5, "{output}");
    history.iter().filter(|operation| operation["ended"] == "ok").count()
}

fn every_request_to_a_correct_server_succeeds() {
    for (response, connection) in [
        ("HTTP/1.0 200 OK\r\n\r\nhello\r\n", "close"),
        ("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n", "close"),
        (&format!("HTTP/1.1 103 Early Hints\r\n\r\n{EMPTY}"), "keep"),
        (&format!("{EMPTY}HTTP/1.1 408 Request Timeout\r\nContent-Length: 0\r\n\r\n"), "close"),
    ] {
        assert_eq!(count_successes("http-correct", response, connection), 5, "{response}");
    }
}

fn response_without_an_end_is_no_success() {
    assert_eq!(count_successes("http-endless", "HTTP/1.1 200 OK\r\n\r\n", "keep"), 0);
    let truncated = "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhello";
    assert_eq!(count_successes("http-endless", truncated, "close"), 0);
}

fn second_response_to_a_request_is_a_violation() {
    let output = run("http-twice", &EMPTY.repeat(2), "keep");
    assert!(output.contains("malformed-response"), "{output}");
    assert!(output.contains("n1 sent `200 OK` after its response to `Read "), "{output}");
}
