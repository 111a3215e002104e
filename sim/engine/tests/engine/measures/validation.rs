//! Tests of the validation of a scenario's `[measures]` table and of the resulting error messages.

use crate::scenario::assert_validation;

#[test]
fn invalid_measure_bounds_are_rejected() {
    assert_validation(
        "[measures]\nthroughput = { p99 = \"9/s\" }",
        "s.toml:8:16: `throughput` is a single value, so only `min` and `max` apply",
    );
    assert_validation(
        "[measures]\nretry-ratio = { max = \"9%\", by = \"node\" }",
        "s.toml:8:29: `retry-ratio` is a single value, so only `min` and `max` apply",
    );
    assert_validation(
        "[measures]\nlatency = { max = \"9s\", by = \"node\" }",
        "s.toml:8:25: `latency` is measured by clients, so it cannot be split by node",
    );
    assert_validation("[measures]\nterms = { max = 9, by = \"node\" }", "fine");
    assert_validation(
        "[measures]\nterms = { max = 9, by = \"nodes\" }",
        "s.toml:8:25: `nodes` is not a valid value for `by`; did you mean `node`?",
    );
    assert_validation(
        "[measures]\nthroughput = { min = \"9ms\" }",
        r#"s.toml:8:22: `throughput` is measured in a rate such as "760/s", not `9ms`"#,
    );
    assert_validation(
        "[measures]\nthroughptu = { min = \"9/s\" }",
        "s.toml:8:1: raft has no measure `throughptu`; did you mean `throughput`?",
    );
}
