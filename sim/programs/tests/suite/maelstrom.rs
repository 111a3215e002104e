//! Tests of each Maelstrom workload with small example programs. The correct programs must pass,
//! and the planted bugs must be found.

use super::{TRIAL, ran};
use serde_json::Value;
use std::path::Path;
use std::sync::LazyLock;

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
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/maelstrom");
    folder.join(name).to_string_lossy().into_owned()
}

/// Compiles the C test program on first use and returns the path of the executable.
fn compiled_c_program() -> &'static str {
    static BUILT: LazyLock<String> = LazyLock::new(|| super::compiled("maelstrom/node.c"));
    &BUILT
}

/// Tests a workload with its Python, Rust and C implementations. Each correct version must pass and
/// give the same digest when rerun. Each buggy version must fail with the reason `bug`.
fn judged(workload: &str, in_python: &str, bug: &str) {
    for program in [&*file(in_python), env!("CARGO_BIN_EXE_squall-gossip"), compiled_c_program()] {
        let file = program.rsplit('/').next().unwrap_or_default();
        let name = format!("{workload}-{file}");
        let right = scenario(&[program, workload, "right"], workload);
        let Some(told) = ran(&name, 1, &right) else { return };
        assert_eq!(told["outcome"]["ending"], "passed", "{name}: {}", told["outcome"]);
        let answered = told["history"].as_array().expect("there are clients");
        assert!(answered.iter().filter(|one| one["ended"] == "ok").count() > 100, "{name}");
        let again = ran(&name, 1, &right).expect("it ran before");
        assert_eq!(told["outcome"]["digest"], again["outcome"]["digest"], "{name}");
        let wrong = scenario(&[program, workload, "wrong"], workload);
        let finds = |seed| {
            let told = ran(&name, seed, &wrong).expect("it ran before");
            told["outcome"]["ending"]["violated"]["reason"] == bug
        };
        assert!((0..3).any(finds), "{name}: {bug} was not found");
    }
}

#[test]
fn echo_and_unique_id_workloads_detect_planted_bugs() {
    judged("echo", "echo.py", "another-echo");
    judged("unique-ids", "unique_ids.py", "id-twice");
}

#[test]
fn broadcast_and_set_workloads_detect_lost_elements() {
    judged("broadcast", "broadcast.py", "element-lost");
    judged("g-set", "g_set.py", "element-lost");
}

#[test]
fn counter_workloads_detect_wrong_sums() {
    judged("g-counter", "counter.py", "wrong-sum");
    judged("pn-counter", "counter.py", "wrong-sum");
}

#[test]
fn lin_kv_and_kafka_workloads_detect_planted_bugs() {
    judged("lin-kv", "lin_kv.py", "stale-read");
    judged("kafka", "kafka.py", "inconsistent-offsets");
}

#[test]
fn transaction_workloads_detect_isolation_anomalies() {
    judged("txn-list-append", "txn.py", "incompatible-order");
    judged("txn-rw-register", "txn.py", "lost-update");
}

/// Returns the source of a Python program that responds to `init` and runs the code `then` for
/// every other message.
fn answering(then: &str) -> String {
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

#[test]
fn invalid_maelstrom_message_is_reported_with_reason() {
    let told = [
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
    for (index, (then, reason, sentence)) in told.into_iter().enumerate() {
        let text = scenario(&["python3", "-c", &answering(then)], "echo");
        let Some(told) = ran(&format!("wrong-{index}"), 1, &text) else { return };
        let violated = &told["outcome"]["ending"]["violated"];
        assert_eq!(violated["property"], "messages", "{then}: {}", told["outcome"]);
        assert_eq!(violated["reason"], reason, "{violated}");
        let said = violated["sentence"].as_str().unwrap_or_default();
        assert!(said.contains(sentence), "{said}");
    }
    let Some(silent) = ran("silent", 1, &scenario(&[TRIAL, "idle"], "echo")) else { return };
    let said = &silent["outcome"]["ending"]["violated"]["sentence"];
    let wanted = "did not answer `init` within 10s; it printed nothing";
    assert!(said.as_str().is_some_and(|said| said.ends_with(wanted)), "{said}");
}

#[test]
fn set_workload_is_rejected_if_final_phase_is_too_short() {
    let hasty = scenario(&[TRIAL, "idle"], "g-set").replace("calm = '12s'", "calm = '2s'");
    let Some(told) = super::printed("hasty", 1, &hasty) else { return };
    let wanted = "`g-set` is judged by what is read 10s after the last fault";
    assert!(told.contains(wanted), "{told}");
}

#[test]
fn one_at_a_time_option_limits_each_client_to_one_pending_request() {
    // The program responds to `init` and ignores all other requests.
    let reply = r#"{"src":"n0","dest":"c0","body":{"type":"init_ok","in_reply_to":1}}"#;
    let text = scenario(&["sh", "-c", &format!("read init; echo '{reply}'; sleep 999")], "echo");
    let operations = |text: &str| {
        super::run_ok("in-flight", 1, text)["history"].as_array().expect("there are clients").len()
    };
    assert!(operations(&text) > 150);
    // Each operation times out after 5 s, so three clients can start at most 18 operations in the
    // 27 s run.
    let limited = operations(&format!("{text}\none_at_a_time = true"));
    assert!((9..=18).contains(&limited), "{limited}");
}
