//! Tests of client programs: how faults apply to them, and how their responses are validated.

use crate::harness::{printed, run_ok};
use serde_json::Value;

tests![
    partitions_treat_client_programs_as_clients,
    client_program_reads_stale_values_from_isolated_server,
    random_faults_target_client_programs_only_if_listed_in_budget,
    requests_to_client_program_bypass_network_latency_and_loss,
    response_can_be_split_across_multiple_writes,
    malformed_response_is_quoted_in_error,
    malformed_response_after_valid_ones_is_a_violation,
];

/// Builds a scenario with two servers that do not replicate. Client program 1 connects to server 1,
/// and client program 2 to server 2.
fn scenario(rest: &str) -> String {
    format!(
        "format = 1
        [scenario]
        protocol = 'programs'
        duration = '4s'
        [cluster]
        nodes = {{ client = 2, server = 2 }}
        clients = 2
        [config]
        asks = 'client'
        [config.programs.server]
        command = ['TRIAL', 'serve', 'unsynced']
        [config.programs.client]
        command = ['TRIAL', 'client', 'server{{index}}:6379']
        [workload]
        arrivals = {{ even = '10/s' }}
        {rest}"
    )
}

const UNCHECKED: &str = "[checks]\nconsistency = 'none'";

fn successes(report: &Value, client: &str) -> usize {
    let history = report["history"].as_array().expect("the report has a history");
    let own = |one: &&Value| one["process"].as_str().is_some_and(|name| name.starts_with(client));
    history.iter().filter(own).filter(|one| one["ended"] == "ok").count()
}

fn targets(report: &Value) -> Vec<&str> {
    let strikes = report["outcome"]["strikes"].as_array().expect("the outcome lists its faults");
    strikes.iter().filter_map(|strike| strike["whom"].as_str()).collect()
}

fn partitions_treat_client_programs_as_clients() {
    for (partition, sides) in [
        ("isolate = 'server1'", "server1 | server2"),
        ("groups = [['server1'], ['others']]", "server1 | server2"),
        ("groups = [['server1', 'c1'], ['others']]", "client1, server1, c1 | server2"),
        ("isolate = 'client2'", "client2, c2 | server1, server2"),
        ("isolate = 'server'", "server1, server2 | client1, client2, c1, c2"),
        ("isolate = 'server1', clients = 'stay'", "client1, client2, server1, c1, c2 | server2"),
        ("isolate = 'server1', clients = 'follow'", "client1, server1, c1 | client2, server2, c2"),
    ] {
        let fault = format!("[[faults]]\nat = '1s'\nfor = '100ms'\npartition = {{ {partition} }}");
        let report = run_ok("sides", 1, &scenario(&format!("{UNCHECKED}\n{fault}")));
        assert_eq!(targets(&report), [sides], "{partition}");
    }
}

fn client_program_reads_stale_values_from_isolated_server() {
    let text = scenario("[[faults]]\nat = '0s'\nfor = '4s'\npartition = { isolate = 'server1' }");
    let report = run_ok("isolated", 1, &text);
    assert_eq!(report["outcome"]["ending"]["violated"]["property"], "linearizable");
    assert!(successes(&report, "c1") > 15);
    let as_nodes = text.replace("clients = 2", "clients = 2\nclient_kind = ''");
    let as_nodes = format!("{as_nodes}\n[checks]\nfinal_reads = false\nrecovers_within = false");
    assert_eq!(successes(&run_ok("isolated", 1, &as_nodes), "c1"), 0);
}

fn random_faults_target_client_programs_only_if_listed_in_budget() {
    let chaos = "[chaos]
        crash = { every = '300ms', down = '100ms' }
        clock = { every = '300ms', for = '100ms', offset = '1s' }
        partition = { every = '300ms', for = '100ms' }
        [[faults]]
        at = '0s'
        for = '1ms'
        nodes = 'all'
        pause = {}";
    let hit = |budget: &str| {
        let text = scenario(&format!("{UNCHECKED}\n{chaos}\n[budget]\n{budget}"));
        let report = run_ok("chaos", 1, &text);
        assert!(targets(&report).len() > 15, "{}", report["outcome"]);
        targets(&report).iter().any(|whom| whom.contains("client"))
    };
    assert!(!hit("down = 1\ncut = 1"));
    assert!(hit("down = { client = 1, server = 1 }\ncut = 1"));
}

/// Builds a scenario with one node that runs the shell code `script` for each request. The script
/// can read the request id from `$id`.
fn responder(script: &str, rest: &str) -> String {
    format!(
        r#"format = 1
        [scenario]
        protocol = 'programs'
        duration = '1s'
        [cluster]
        nodes = 1
        clients = 1
        [config.programs.node]
        command = ['sh', '-c', """id=0; while read line; do id=$((id + 1)); {script}; done"""]
        [workload]
        mix = {{ read = 1 }}
        {rest}"#
    )
}

fn requests_to_client_program_bypass_network_latency_and_loss() {
    let network = "[network]\nlatency = '2s'\nloss = '100%'";
    let text = responder(r#"printf '{"id":%d,"ok":null}\n' $id"#, network);
    let report = run_ok("hop", 1, &text);
    assert_eq!(report["outcome"]["ending"], "passed");
    // Requests have no network latency. Simulated time advances only through the pause of 1 ms to
    // 10 ms between operations.
    assert!((100..1000).contains(&successes(&report, "c1")));
}

fn response_can_be_split_across_multiple_writes() {
    let text = responder(r#"printf '{"id":%d,' $id; sleep 0.3; echo '"ok":null}'"#, "");
    assert!(successes(&run_ok("parts", 1, &text), "c1") >= 3);
}

fn malformed_response_is_quoted_in_error() {
    for (response, expected) in [
        (r#"{"id":1,"ok":"2001"}"#, "`ok` to be a whole number from 0, or null"),
        (r#"{"id":1,"value":1}"#, "exactly one of `ok`, `fail` and `unknown`"),
        (r#"{"id":1,"ok":None}"#, "one JSON object on a line"),
        (r#"{"id":"1","ok":1}"#, "`id` to be the number of a request that has no response yet"),
    ] {
        let text = responder(&format!("echo '{response}'"), "");
        let error = printed("malformed", 1, &text);
        assert!(error.contains("malformed, seed 1: n1 "), "{error}");
        assert!(error.ends_with(&format!("`{response}`; expected {expected}\n")), "{error}");
    }
}

fn malformed_response_after_valid_ones_is_a_violation() {
    let script = r#"v=null; test $id = 3 && v=None; printf '{"id":%d,"ok":%s}\n' $id $v"#;
    let report = run_ok("malformed-later", 1, &responder(script, ""));
    assert_eq!(report["outcome"]["ending"]["violated"]["reason"], "malformed-response");
}
