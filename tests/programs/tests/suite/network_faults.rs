//! Tests of the faults `connection`, `address` and `dns`, and of `network.idle_timeout`.

use crate::harness::{compiled, create_empty_dir, run_ok};
use crate::probe::{PROBE, Probe};
use serde_json::Value;
use std::fs;
use std::sync::LazyLock;

tests![
    broken_connections_look_as_under_nftables,
    fault_that_matches_no_connection_has_no_effect,
    built_in_client_loses_one_request_and_reconnects,
    lookups_follow_addresses_and_faults,
    names_come_from_the_name_server_also_in_a_plan_without_the_fault,
];

static ECHO: LazyLock<String> = LazyLock::new(|| compiled("programs/middlebox.c"));

/// Returns the outcome, and the lines that the client and the server printed.
fn run_echo(name: &str, setting: &str) -> (Value, String) {
    let kept = create_empty_dir(&format!("{name}-kept"));
    let scenario = format!(
        "format = 1
        {setting}
        scenario = {{ protocol = 'programs', duration = '8s' }}
        cluster = {{ nodes = 2, clients = 0 }}
        config.keep = '{}'
        config.programs.node.command = ['{}', '{{name}}', '{{ip.n1}}']",
        kept.display(),
        *ECHO
    );
    let outcome = run_ok(name, 1, &scenario)["outcome"].take();
    let printed = |node| fs::read_to_string(kept.join("printed").join(node)).unwrap();
    (outcome, printed("n2") + &printed("n1"))
}

fn fault(keys: &str) -> String {
    format!("faults = [{{ at = '2s', nodes = 'n1', connection = {{ {keys} }} }}]")
}

/// `long/middlebox/check` checks the recorded file against Linux.
fn broken_connections_look_as_under_nftables() {
    let mut transcript = String::new();
    for (case, setting) in [
        ("none", String::new()),
        ("reset", fault("action = 'reset', port = 7000, peers = 'n2'")),
        ("drop", fault("action = 'drop'")),
        ("drop-inbound", fault("action = 'drop', direction = 'inbound'")),
        ("drop-outbound", fault("action = 'drop', direction = 'outbound'")),
        ("cut-response", fault("action = 'cut-response', count = 1")),
        ("idle", "network.idle_timeout = '1s'".to_string()),
    ] {
        transcript += &format!("== {case}\n{}", run_echo(&format!("middlebox-{case}"), &setting).1);
    }
    assert_eq!(transcript, include_str!("../../long/middlebox/recorded.txt"));
}

fn fault_that_matches_no_connection_has_no_effect() {
    let (outcome, output) = run_echo("middlebox-port", &fault("action = 'reset', port = 7001"));
    assert!(output.contains("client b: ok"), "{output}");
    assert_eq!(outcome["strikes"][0]["no_effect"], "no connection matches");
}

fn built_in_client_loses_one_request_and_reconnects() {
    let response = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";
    let command = Value::from([&compiled("programs/http.c"), response, "keep"]);
    for (action, lost) in [("reset", 0), ("drop", 1), ("cut-response", 1)] {
        let scenario = format!(
            "format = 1
            {}
            scenario = {{ protocol = 'programs', duration = '20s' }}
            cluster = {{ nodes = 1, clients = 1 }}
            checks = {{ final_reads = false, recovers_within = false }}
            [workload]
            operations = 6
            mix = {{ read = 1 }}
            pace = '700ms'
            timeout = '1s'
            [config]
            client = 'http'
            start = 'ready'
            programs.node = {{ command = {command}, ready.port = 80 }}",
            fault(&format!("action = '{action}', count = 1"))
        );
        let report = run_ok(&format!("client-{action}"), 1, &scenario);
        let history = report["history"].as_array().expect("the report has a history");
        let successes = history.iter().filter(|operation| operation["ended"] == "ok").count();
        assert_eq!((history.len(), successes), (6, 6 - lost), "{action}: {report}");
        assert_eq!(report["outcome"]["strikes"][0]["no_effect"], Value::Null, "{action}");
    }
}

/// `long/names/check` expects the same output from musl, Go and the JVM.
fn lookups_follow_addresses_and_faults() {
    let faults = include_str!("../../long/names/faults.txt");
    let probe = Probe { duration: "80s", cluster: "nodes = 2", faults, ..PROBE };
    let run = probe.run("lookups", &[&compiled("programs/lookup.c"), "{name}"]);
    assert_eq!(run.raw_output("n2"), include_str!("../../long/names/expected.txt"));
}

/// Pinning or shrinking can drop a plan's `dns` faults, which must not change how names resolve.
fn names_come_from_the_name_server_also_in_a_plan_without_the_fault() {
    let hosts = |config| {
        let probe = Probe { cluster: "nodes = 2", config, ..PROBE };
        probe.run("name-server", &["cat", "/etc/hosts"]).raw_output("n1")
    };
    assert!(hosts("").contains("n2"));
    let own = hosts("[chaos]\ndns = { every = '1000h', for = '1s', fail = '50%' }");
    assert!(own.contains("n1") && !own.contains("n2"), "{own}");
}
