//! Tests outages, clusters, and the check that new work settles.

use super::Project;
use super::test_command::{read_json, read_result};
use serde_json::{Value, json};
use squall::prelude::Span;
use std::fs;
use std::process::Command;

const COMMON: &str = "format = 1
    scenario = { protocol = 'programs', duration = '18s', calm = '2s' }
    config.start = 'shared'
    config.compare.outage = '40s'
    ";
const ORDERS: &str = "cluster.nodes = { api = 1, broker = 1, worker = 1 }
    config.programs.broker = { PROGRAM 'broker'], ready.port = 80 }
    config.programs.api = { PROGRAM 'api'], ready.port = 80, after = ['broker'] }
    config.programs.worker = { PROGRAM 'worker'], ready.prints = 'ready', after = ['broker'] }
    ";
const NOTES: &str = "cluster.nodes = { api = 1, other = 1 }
    config.programs.api = { PROGRAM 'member', 'other'], ready.port = 80 }
    config.programs.other = { PROGRAM 'member', 'api'], ready.port = 80 }
    ";
const OPERATIONS: &str = "config.client = 'http'
    config.asks = 'api'
    config.port = 80
    cluster.clients = 4
    workload.pace = '3s'
    config.operations.add = { http = 'POST /items' }
    config.operations.get = { http = 'GET /items/{id}', args.id.result = 'add/id', absent = [404] }
    ";
const REQUESTS: &str = "checks.requests = ['POST api/items']";
/// The orders are in memory, so faults at their steps would add findings.
const VOLATILE: &str = "--set config.operations.add.read_back=''";
const RESTART: &str =
    "faults = [{ at = '2s', nodes = 'broker', crash = { down = '14s', unsynced = 'keep' } }]";

fn project(name: &str, bug: &str, parts: &[&str]) -> Project {
    let program =
        format!("environment.BUG = '{bug}', command = ['/usr/bin/python3', '-S', 'relay.py',");
    let scenario = format!("{COMMON}{}", parts.concat().replace("PROGRAM", &program));
    let project = Project::new(&format!("{name}-{bug}"), &scenario);
    fs::write(project.0.join("relay.py"), include_str!("relay.py"))
        .expect("cannot write the server");
    project
}

/// Repeats a test until its `summary.json` is final. Returns the failures and then the warnings.
fn run_until(
    project: &Project,
    arguments: &str,
    is_final: &dyn Fn(&Value) -> bool,
) -> [Vec<Value>; 2] {
    for seconds in [4, 8, 16, 32, 64, 128] {
        let arguments = format!("test it.toml --jobs 1 --for {seconds}s {arguments}");
        let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
        let ran = command
            .args(arguments.split_whitespace())
            .current_dir(&project.0)
            .output()
            .expect("starts");
        assert!(matches!(ran.status.code(), Some(0 | 1 | 4)), "{ran:?}");
        let summary = read_json(project, "squall-out/summary.json");
        if is_final(&summary) {
            let findings = [&summary["groups"], &summary["test"]["warnings"]];
            return findings.map(|all| all.as_array().expect("a list").clone());
        }
    }
    panic!("the experiments never end: {}", read_result(project, "squall-out"));
}

/// Returns true if the outages of a pass have ended, and are confirmed.
fn has_ended_outages(summary: &Value, pass: &str) -> bool {
    let outages = &summary["test"]["coverage"][pass]["outages"];
    outages["done"] != 0
        && outages["done"] == outages["planned"]
        && summary["test"]["unconfirmed"] == json!([])
}

fn run_outages(project: &Project, arguments: &str) -> [Vec<Value>; 2] {
    run_until(project, arguments, &|summary| has_ended_outages(summary, "first_pass"))
}

/// Returns the repro of the finding that has a signature and all `texts`.
#[track_caller]
fn find(findings: &[Value], signature: &str, texts: &[&str]) -> String {
    let has_text =
        |finding: &Value, text| finding["sentence"].as_str().is_some_and(|all| all.contains(text));
    let found = findings.iter().find(|finding| {
        finding["signature"] == signature && texts.iter().all(|text| has_text(finding, *text))
    });
    let stem = found.and_then(|finding| finding["stem"].as_str());
    format!("squall-out/{}.json", stem.unwrap_or_else(|| panic!("no {signature} in {findings:#?}")))
}

fn read_impact(project: &Project) -> Value {
    read_result(project, "squall-out")["coverage"]["dependencies"]["broker"]["outage"].clone()
}

/// Which other experiments have run depends on the machine, so their failures do not count.
#[track_caller]
fn assert_outages_pass(failures: &[Value]) {
    let text = json!(failures).to_string();
    assert!(!text.contains("for 40s") && !text.contains("in reverse order"), "{failures:#?}");
}

pub(crate) fn worker_that_does_not_subscribe_again_is_stuck_until_it_is_fixed() {
    let project = project("outage", "deaf", &[ORDERS, OPERATIONS]);
    let [failures, _] = run_outages(&project, VOLATILE);
    let texts = [
        "`broker` was down for 40s",
        "has \"pending\" in `/status`",
        "`worker` no longer sends `PUT /orders/*` to `api`",
        "`worker` has reconnected",
        "remains 20m later",
    ];
    let repro = find(&failures, "workload/stuck", &texts);
    let broker = &read_result(&project, "squall-out")["coverage"]["dependencies"]["broker"];
    let outage =
        json!({ "failed": ["add"], "hung": [], "unsettled": [], "recovered_within": null });
    assert_eq!(*broker, json!({ "callers": ["api", "worker"], "outage": outage }));
    project.expect(&format!("run {repro} --trace outage.trace"), 1, &texts[..1]);
    let links = [texts[0], "* worker → api", "after: no open connection; sends no request"];
    project.expect("export outage.trace --format markdown", 0, &links);
    project.expect("replay outage.trace --headless --size 80x24", 0, &links);
    project.expect("report squall-out --quick", 0, &[]);
    let index = fs::read_to_string(project.0.join("squall-out/index.html")).expect("a report");
    assert!(index.contains(">not working after its return</text>"), "{index}");

    let edit = |old: &str, new: &str| {
        let source = include_str!("relay.py").replace(old, new);
        fs::write(project.0.join("relay.py"), source).expect("cannot write the server");
    };
    edit("{\"status\": orders[order]}", "{}");
    project.expect(&format!("verify {repro}"), 4, &["UNKNOWN", "missing-calls"]);
    edit("\"deaf\"", "\"fixed\"");
    project.expect(&format!("verify {repro}"), 0, &["FIXED"]);
}

pub(crate) fn late_recovery_warns_and_an_exit_advises_a_restart_policy() {
    let slow = project("outage", "slow", &[ORDERS, OPERATIONS]);
    let [failures, warnings] = run_outages(&slow, VOLATILE);
    assert_outages_pass(&failures);
    find(&warnings, "workload/slow-recovery", &["`broker` was down", "That ends within"]);
    let recovery = &read_impact(&slow)["recovered_within"];
    let time: Span = serde_json::from_value(recovery.clone()).expect("a time");
    assert!(time > Span::secs(360), "the worker sleeps for 400 s, but works after {time}");
    let [failures, _] = run_outages(&project("outage", "exits", &[ORDERS, OPERATIONS]), VOLATILE);
    find(&failures, "runs/ended", &["restart: on-failure", "`broker` was down"]);
    let spared = project("spared", "exits", &[ORDERS, OPERATIONS, "budget.spare = ['broker']"]);
    let [failures, _] = run_outages(&spared, VOLATILE);
    assert_outages_pass(&failures);
}

pub(crate) fn outages_without_operations_send_the_declared_requests() {
    let project = project("requests", "pool", &[ORDERS, REQUESTS]);
    let [failures, _] = run_outages(&project, "");
    find(&failures, "workload/still-fails", &["`POST /items` got status 503"]);
}

pub(crate) fn node_with_the_same_port_and_another_protocol_is_no_member() {
    let cache = "config.programs.cache = { PROGRAM 'cache'], ready.port = 80 }\n";
    let nodes = ORDERS.replace("worker = 1", "worker = 1, cache = 1");
    let project = project("other-protocol", "deaf", &[&nodes, cache, OPERATIONS]);
    let [failures, _] = run_outages(&project, VOLATILE);
    find(&failures, "workload/stuck", &["`broker` was down for 40s"]);
}

pub(crate) fn later_pass_moves_a_dependency_and_erases_its_data() {
    let project = project("later", "set-up-once", &[ORDERS, REQUESTS]);
    let [failures, warnings] =
        run_until(&project, "", &|summary| has_ended_outages(summary, "later_passes"));
    find(&failures, "workload/still-fails", &["`broker` restarted with a new address", "503"]);
    find(&warnings, "workload/empty-dependency", &["`broker` restarted without its data", "503"]);
    assert_outages_pass(&failures);
    assert!(!json!(failures).to_string().contains("without its data"), "{failures:#?}");
}

pub(crate) fn probe_that_stops_working_without_the_outage_has_an_unknown_recovery() {
    let project = project("outage", "closes", &[ORDERS, REQUESTS]);
    let [failures, _] = run_outages(&project, "--set config.compare.outage=150s");
    assert!(!json!(failures).to_string().contains("for 150s"), "{failures:#?}");
    let impact = read_impact(&project);
    assert_eq!(impact["unchecked"], json!(["POST-api-80-items"]), "{impact}");
    assert!(impact["recovered_within"].is_string(), "{impact}");
}

pub(crate) fn seed_ends_with_concurrent_writes_that_must_settle() {
    let run = "run it.toml --seed 1";
    let deaf = project("seed", "deaf", &[ORDERS, OPERATIONS, RESTART]);
    deaf.expect(run, 1, &["stuck", "has \"pending\" in `/status`"]);
    deaf.expect(&format!("{run} --set config.compare.outage=0s"), 0, &[]);
    let output = project("seed", "none", &[ORDERS, OPERATIONS, RESTART]).expect(run, 0, &[]);
    assert!(!output.contains("warning"), "{output}");
}

pub(crate) fn seed_that_recovers_late_warns_unless_the_limit_is_declared() {
    let derived = "config.operations.add = { derived = true,";
    let operations = OPERATIONS.replace("config.operations.add = {", derived);
    let run = "run it.toml --seed 1";
    let late = project("seed", "backs-off", &[ORDERS, &operations, RESTART]);
    late.expect(run, 0, &["slow-recovery", "ends within another 20m"]);
    late.expect(&format!("{run} --set checks.recovers_within=30s"), 1, &["serves"]);
    project("seed", "pool", &[ORDERS, &operations, RESTART]).expect(run, 1, &["serves"]);
}

pub(crate) fn members_must_agree_but_may_be_stale_or_lose_their_memory() {
    let volatile = project("cluster", "volatile", &[NOTES, OPERATIONS]);
    let [failures, warnings] = run_outages(&volatile, "");
    assert_outages_pass(&failures);
    find(&warnings, "workload/stale-read", &["was cut off from"]);
    find(&warnings, "workload/unreplicated-write", &[]);
    let notes = read_result(&volatile, "squall-out")["notes"].to_string();
    assert!(!notes.contains("is not checked"), "{notes}");
    assert!(notes.contains("`api+other` is a cluster: all members show a write in get"), "{notes}");
    let [failures, _] = run_outages(&project("cluster", "no-repair", &[NOTES, OPERATIONS]), "");
    find(&failures, "workload/replicas-differ", &["status 404", "on other1", "remains 20m later"]);
}

pub(crate) fn leader_may_change_but_some_member_must_accept_writes() {
    let [failures, _] = run_outages(&project("cluster", "one-leader", &[NOTES, OPERATIONS]), "");
    assert_outages_pass(&failures);
    let [failures, _] = run_outages(&project("cluster", "no-successor", &[NOTES, OPERATIONS]), "");
    find(&failures, "workload/still-fails", &["0 of 2 members accept it, against 1"]);
}

pub(crate) fn cluster_is_recognised_by_a_write_that_sends_only_constants() {
    let (settings, _) = OPERATIONS.split_once("config.operations").expect("has operations");
    let constants = "config.operations.list.http = 'GET /items'
        config.operations.add = { http = 'POST /items/{name}', args.name.choice = ['tea'] }";
    let project = project("constants", "one-leader", &[NOTES, settings, constants]);
    let [failures, _] = run_outages(&project, "");
    assert_outages_pass(&failures);
    let notes = read_result(&project, "squall-out")["notes"].to_string();
    assert!(notes.contains("is a cluster: all members show a write in list"), "{notes}");
}

pub(crate) fn race_uses_two_members() {
    let claim =
        "config.operations.claim = { http = 'PATCH /items/{id}', args.id.result = 'add/id' }";
    let project = project("claims", "none", &[NOTES, OPERATIONS, claim]);
    let text =
        "B got status 200. If B is sent after A has ended, the result is status 200 and status 409";
    let has_race = |summary: &Value| summary["test"]["warnings"].to_string().contains(text);
    let [_, warnings] = run_until(&project, "", &has_race);
    let repro = find(&warnings, "workload/unreplicated-write", &[text]);
    let repro = repro.replace("squall-out", "squall-out/warnings");
    let requests = &read_json(&project, &repro)["plan"]["config"]["experiment"]["requests"];
    assert!(requests.to_string().contains(r#""node":"other1""#), "{requests}");
}
