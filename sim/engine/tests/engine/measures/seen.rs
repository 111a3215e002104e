//! Tests of the validation of a scenario's `[measures]` table and of the resulting error messages.

use crate::scenario::check;

#[test]
fn a_rate_or_ratio_is_one_value() {
    check(
        "[measures]\nthroughput = { p99 = \"9/s\" }",
        "s.toml:8:16: `throughput` is one value, which `min` and `max` bound",
    );
    check(
        "[measures]\nretry-ratio = { max = \"9%\", by = \"node\" }",
        "s.toml:8:29: `retry-ratio` is one value, which `min` and `max` bound",
    );
    check(
        "[measures]\nlatency = { max = \"9s\", by = \"node\" }",
        "s.toml:8:25: `latency` is measured by clients, so it has no part for each node",
    );
    check("[measures]\nterms = { max = 9, by = \"node\" }", "fine");
    check(
        "[measures]\nterms = { max = 9, by = \"nodes\" }",
        "s.toml:8:25: `nodes` is not a value of `by`; did you mean `node`?",
    );
    check(
        "[measures]\nthroughput = { min = \"9ms\" }",
        r#"s.toml:8:22: `throughput` is measured in a rate such as "760/s", not `9ms`"#,
    );
    check(
        "[measures]\nthroughptu = { min = \"9/s\" }",
        "s.toml:8:1: raft has no measure `throughptu`; did you mean `throughput`?",
    );
}
