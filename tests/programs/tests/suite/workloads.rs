//! Tests of `config.workload`, against a store with a planted bug for each workload.

use crate::harness::{compiled, printed, run_ok};
use serde_json::Value;
use std::sync::LazyLock;

tests![
    correct_store_passes_with_and_without_unknown_outcomes,
    planted_bugs_are_found,
    weaker_checks_find_lost_writes,
    run_without_reads_is_undecided,
    malformed_response_is_quoted_in_error,
    inapplicable_settings_are_rejected,
];

static STORE: LazyLock<String> = LazyLock::new(|| compiled("suite/workload_store.c"));

/// Each workload, with the property that its planted bug violates.
const WORKLOADS: [(&str, &str); 8] = [
    ("list-append", "isolation"),
    ("rw-register", "isolation"),
    ("bank", "workload"),
    ("queue", "linearizable"),
    ("log", "linearizable"),
    ("set", "linearizable"),
    ("counter", "linearizable"),
    ("unique-ids", "workload"),
];

fn scenario(workload: &str, behaviour: &str, rest: &str) -> String {
    format!(
        "format = 1
        scenario = {{ protocol = 'programs', duration = '2s', calm = '1s' }}
        cluster = {{ nodes = 1, clients = 2 }}
        workload.arrivals = {{ even = '40/s' }}
        config.workload = '{workload}'
        config.programs.node.command = ['{}', '{workload}', '{behaviour}']
        {rest}",
        *STORE
    )
}

/// Without real-time order, a lost write can look like one that took effect last.
fn strictest(workload: &str) -> &'static str {
    match workload {
        "list-append" | "rw-register" => "checks.isolation = 'strict-serializable'",
        _ => "",
    }
}

fn ending(name: &str, scenario: &str) -> Value {
    run_ok(name, 1, scenario)["outcome"]["ending"].clone()
}

fn correct_store_passes_with_and_without_unknown_outcomes() {
    for (workload, _) in WORKLOADS {
        for (behaviour, checks) in [("correct", ""), ("unsure", strictest(workload))] {
            let ending = ending("workload-correct", &scenario(workload, behaviour, checks));
            assert_eq!(ending, "passed", "{workload}, {behaviour}");
        }
    }
}

fn planted_bugs_are_found() {
    for (workload, property) in WORKLOADS {
        let ending = ending("workload-buggy", &scenario(workload, "buggy", strictest(workload)));
        assert_eq!(ending["violated"]["property"], property, "{workload}: {ending}");
    }
}

fn weaker_checks_find_lost_writes() {
    for (workload, consistency, property) in [
        ("queue", "none", "workload"),
        ("set", "convergent", "convergent"),
        ("counter", "convergent", "convergent"),
    ] {
        let checks = format!("checks.consistency = '{consistency}'");
        let unsure = ending("workload-weak", &scenario(workload, "unsure", &checks));
        assert_eq!(unsure, "passed", "{workload}");
        let buggy = ending("workload-weak", &scenario(workload, "buggy", &checks));
        assert_eq!(buggy["violated"]["property"], property, "{workload}: {buggy}");
    }
}

fn run_without_reads_is_undecided() {
    let checks = "checks = { final_reads = false, recovers_within = false }";
    let ending = ending("workload-unread", &scenario("bank", "write-only", checks));
    assert!(ending.to_string().contains("nothing was checked"), "{ending}");
    let rest = format!("{checks}\nworkload.mix = {{ read = 1, write = 9 }}");
    let ending = self::ending("workload-undrained", &scenario("queue", "correct", &rest));
    assert!(ending.to_string().contains("was not drained"), "{ending}");
}

fn malformed_response_is_quoted_in_error() {
    let error = printed("workload-malformed", 1, &scenario("list-append", "malformed", ""));
    assert!(error.contains(r#"with `{"id":1,"ok":false}`; expected `ok` to be"#), "{error}");
}

fn inapplicable_settings_are_rejected() {
    for (workload, setting, message) in [
        ("bank", "checks.isolation = 'serializable'", "not to `bank`"),
        ("queue", "checks.consistency = 'causal'", "does not apply to `queue`"),
        ("unique-ids", "workload.mix = { read = 1 }", "has no `read`"),
        ("set", "config.client = 'redis'", "needs `client = \"lines\"`"),
    ] {
        let error = printed("workload-invalid", 1, &scenario(workload, "correct", setting));
        assert!(error.contains(message), "{setting}: {error}");
    }
}
