//! Tests of each Maelstrom workload with small example programs. The correct programs must pass,
//! and the planted bugs must be found.

use crate::harness::{TRIAL, compiled, printed, run_ok};
use serde_json::Value;
use std::path::Path;
use std::sync::LazyLock;

tests![
    echo_and_unique_id_workloads_detect_planted_bugs,
    broadcast_and_set_workloads_detect_lost_elements,
    counter_workloads_detect_wrong_sums,
    lin_kv_and_kafka_workloads_detect_planted_bugs,
    transaction_workloads_detect_isolation_anomalies,
    invalid_maelstrom_message_is_reported_with_reason,
    set_workload_is_rejected_if_final_phase_is_too_short,
    one_at_a_time_option_limits_each_client_to_one_pending_request,
];

/// Builds a scenario that runs `command` with the given workload under random partitions.
fn scenario(command: &[&str], workload: &str) -> String {
    let command: Vec<String> = command.iter().map(|word| Value::from(*word).to_string()).collect();
    format!(
        "format = 1
        [scenario]
        protocol = 'maelstrom'
        duration = '27s'
        calm = '12s'
        [cluster]
        nodes = 3
        first = 0
        clients = 3
        [config]
        workload = '{workload}'
        command = [{}]
        [network]
        latency = {{ constant = '20ms' }}
        [chaos]
        partition = {{ every = '4s', for = '2s..4s' }}
        [workload]
        arrivals = {{ poisson = '15/s' }}
        timeout = '5s'",
        command.join(", ")
    )
}

/// Returns the path of a file in `tests/maelstrom`.
fn file(name: &str) -> String {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/maelstrom");
    dir.join(name).to_string_lossy().into_owned()
}

/// Compiles the C test program on first use and returns the path of the executable.
fn compiled_c_program() -> &'static str {
    static BUILT: LazyLock<String> = LazyLock::new(|| compiled("maelstrom/node.c"));
    &BUILT
}

/// Tests a workload with its Python, Rust and C implementations. Each correct version must pass and
/// give the same digest when rerun. Each buggy version must fail with the reason `bug`.
fn check_workload(workload: &str, in_python: &str, bug: &str) {
    for program in [&*file(in_python), env!("CARGO_BIN_EXE_squall-gossip"), compiled_c_program()] {
        let file = program.rsplit('/').next().unwrap_or_default();
        let name = format!("{workload}-{file}");
        let right = scenario(&[program, workload, "right"], workload);
        let report = run_ok(&name, 1, &right);
        assert_eq!(report["outcome"]["ending"], "passed", "{name}: {}", report["outcome"]);
        let history = report["history"].as_array().expect("the report has a history");
        assert!(history.iter().filter(|one| one["ended"] == "ok").count() > 100, "{name}");
        let again = run_ok(&name, 1, &right);
        assert_eq!(report["outcome"]["digest"], again["outcome"]["digest"], "{name}");
        let wrong = scenario(&[program, workload, "wrong"], workload);
        let finds = |seed| {
            let report = run_ok(&name, seed, &wrong);
            report["outcome"]["ending"]["violated"]["reason"] == bug
        };
        assert!((0..3).any(finds), "{name}: {bug} was not found");
    }
}

fn echo_and_unique_id_workloads_detect_planted_bugs() {
    check_workload("echo", "echo.py", "another-echo");
    check_workload("unique-ids", "unique_ids.py", "id-twice");
}

fn broadcast_and_set_workloads_detect_lost_elements() {
    check_workload("broadcast", "broadcast.py", "element-lost");
    check_workload("g-set", "g_set.py", "element-lost");
}

fn counter_workloads_detect_wrong_sums() {
    check_workload("g-counter", "counter.py", "wrong-sum");
    check_workload("pn-counter", "counter.py", "wrong-sum");
}

fn lin_kv_and_kafka_workloads_detect_planted_bugs() {
    check_workload("lin-kv", "lin_kv.py", "stale-read");
    check_workload("kafka", "kafka.py", "inconsistent-offsets");
}

fn transaction_workloads_detect_isolation_anomalies() {
    check_workload("txn-list-append", "txn.py", "incompatible-order");
    check_workload("txn-rw-register", "txn.py", "lost-update");
}

/// Returns the source of a Python program that responds to `init` and runs the code `then` for
/// every other message.
fn responder(then: &str) -> String {
    format!(
        "import json, sys
for line in sys.stdin:
    message = json.loads(line)
    body, name = message['body'], message['dest']
    reply = {{'in_reply_to': body['msg_id']}}
    def say(body, **rest):
        print(json.dumps({{'src': name, 'dest': 'c1', 'body': body}} | rest), flush=True)
    if body['type'] == 'init':
        say(reply | {{'type': 'init_ok'}})
        continue
    {then}"
    )
}

fn invalid_maelstrom_message_is_reported_with_reason() {
    let cases = [
        ("print('hello', flush=True)", "not-json", " printed is `hello`, which is no JSON"),
        ("print('[1]', flush=True)", "not-a-message", "is `[1]`, not an object such as {\"src\""),
        ("say(reply, dest=None)", "not-a-message", "has no `dest`, whom it is for"),
        (
            "say(reply, dest='n7')",
            "no-such-node",
            "is for `n7`, who does not exist; there are n0 to n2",
        ),
        ("say({'type': 'echo_ok'})", "answers-nothing", "without `in_reply_to`"),
        (
            "say(reply | {'type': 'echo'})",
            "wrong-shape",
            "`type` is \"echo\". It should look like {",
        ),
        (
            "say(reply | {'type': 'echo_ok'})",
            "wrong-shape",
            "`echo` is missing. It should look like",
        ),
        ("say({'type': 'read'}, dest='lin-kv')", "refused-by-service", "`key` is missing"),
        (
            "say({'type': 'ts'}, dest='seq-kv')",
            "refused-by-service",
            "it knows read, write, cas, not",
        ),
    ];
    for (index, (then, reason, sentence)) in cases.into_iter().enumerate() {
        let text = scenario(&["python3", "-c", &responder(then)], "echo");
        let report = run_ok(&format!("wrong-{index}"), 1, &text);
        let violated = &report["outcome"]["ending"]["violated"];
        assert_eq!(violated["property"], "messages", "{then}: {}", report["outcome"]);
        assert_eq!(violated["reason"], reason, "{violated}");
        let actual = violated["sentence"].as_str().unwrap_or_default();
        assert!(actual.contains(sentence), "{actual}");
    }
    let silent = run_ok("silent", 1, &scenario(&[TRIAL, "idle"], "echo"));
    let actual = &silent["outcome"]["ending"]["violated"]["sentence"];
    let expected = "did not answer `init` within 10s; it printed nothing";
    assert!(actual.as_str().is_some_and(|actual| actual.ends_with(expected)), "{actual}");
}

fn set_workload_is_rejected_if_final_phase_is_too_short() {
    let hasty = scenario(&[TRIAL, "idle"], "g-set").replace("calm = '12s'", "calm = '2s'");
    let output = printed("hasty", 1, &hasty);
    let expected = "`g-set` is judged by what is read 10s after the last fault";
    assert!(output.contains(expected), "{output}");
}

fn one_at_a_time_option_limits_each_client_to_one_pending_request() {
    // The program responds to `init` and ignores all other requests.
    let reply = r#"{"src":"n0","dest":"c0","body":{"type":"init_ok","in_reply_to":1}}"#;
    let text = scenario(&["sh", "-c", &format!("read init; echo '{reply}'; sleep 999")], "echo");
    let operations = |text: &str| {
        run_ok("in-flight", 1, text)["history"].as_array().expect("the report has a history").len()
    };
    assert!(operations(&text) > 150);
    // Each operation times out after 5 s, so three clients can start at most 18 operations in the
    // 27 s run.
    let limited = operations(&format!("{text}\none_at_a_time = true"));
    assert!((9..=18).contains(&limited), "{limited}");
}
