//! Tests `[config.operations]` on a small HTTP service with planted bugs, and on a client program.

pub(crate) mod api;
pub(crate) mod background;
pub(crate) mod comparisons;
pub(crate) mod descriptions;
pub(crate) mod errors;
pub(crate) mod findings;
pub(crate) mod learned;
pub(crate) mod long_trial;
pub(crate) mod observations;
pub(crate) mod outages;
pub(crate) mod recordings;
pub(crate) mod released;
pub(crate) mod scripts;
pub(crate) mod test_command;
pub(crate) mod verdicts;

use serde_json::{Value, json};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const CHARGES: &str = include_str!("charges.toml");
const LIKES: &str = "workload = 'counter'
    operations.like = { model = 'add', http = 'POST /likes' }
    operations.count = { model = 'read', http = 'GET /total', result = '/likes' }";
const ITEMS: &str = r#"
    operations.put = { model = 'write', http = 'PUT /items/{key}', body = '"{value}"' }
    operations.get = { model = 'read', http = 'GET /items/{key}', absent = [404] }
    operations.forbidden = { http = 'POST /forbidden', fails = [403] }
    [config.operations.compact]
    http = 'POST /compact'
    body = '{"note": "{note}", "level": {level}, "mode": "{mode}"}'
    args.note.size = '0B..2kB'
    args.level.range = '-5..1000'
    args.mode.choice = ['fast', 'a "full" one']"#;
const ORDERS: &str = r#"
    [config.operations]
    fetch = { http = 'GET /orders/{order}', args.order.result = 'create', absent = [404] }
    cancel = { http = 'DELETE /orders/{order}', args.order.result = 'create' }
    [config.operations.create]
    http = 'POST /orders'
    headers.Idempotency-Key = '{token}'
    body = '{"item": "{item}"}'
    args = { token = 'unique', item = 'key' }
    result = '/id'
    idempotent = true
    read_back = 'fetch'"#;
const ORDER_LIST: &str = r#"workload = 'set'
    operations.list = { model = 'read', http = 'GET /orders', result = '/orders/*/number' }
    [config.operations.create]
    model = 'add'
    http = 'POST /orders'
    headers.Idempotency-Key = '{value}'
    body = '{"number": {value}}'
    idempotent = true"#;

/// A directory with `shop.py` and the scenario `it.toml`.
struct Project(PathBuf);

impl Project {
    fn new(name: &str, scenario: &str) -> Project {
        let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("operations-{name}"));
        let _ = fs::remove_dir_all(&dir);
        fs::create_dir_all(&dir).expect("cannot create the scratch directory");
        fs::write(dir.join("it.toml"), scenario).expect("cannot write the scenario");
        fs::write(dir.join("shop.py"), include_str!("shop.py")).expect("cannot write the server");
        Project(dir)
    }

    /// Replaces the workload and the operations of [`CHARGES`].
    fn with_operations(name: &str, operations: &str) -> Project {
        let parts: Vec<&str> = CHARGES.split("\n\n").collect();
        let config = parts[1].replace("workload = \"counter\"\n", "");
        Project::new(name, &[parts[0], &config, operations, parts[4]].join("\n"))
    }

    /// Runs squall, checks its exit code and output, and returns the output. `BUG=` plants a bug.
    #[track_caller]
    fn expect(&self, arguments: &str, code: i32, texts: &[&str]) -> String {
        let arguments = arguments.replace(" BUG=", " --set config.programs.shop.environment.BUG=");
        let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
        let ran = command
            .args(arguments.split(' '))
            .current_dir(&self.0)
            .output()
            .expect("squall starts");
        let output = String::from_utf8_lossy(&[ran.stdout, ran.stderr].concat()).into_owned();
        assert_eq!(ran.status.code(), Some(code), "{arguments}: {output}");
        let unwrapped = output.split_whitespace().collect::<Vec<_>>().join(" ");
        for text in texts {
            assert!(unwrapped.contains(text), "{arguments}: no `{text}` in {output}");
        }
        output
    }
}

pub(crate) fn lost_update_is_found_and_the_fix_passes() {
    let project = Project::with_operations("likes", LIKES);
    project.expect("run it.toml --seed 1 BUG=lost-update", 1, &["linearizable", "like value=1"]);
    project.expect(
        "run it.toml --seeds 2 --set workload.mix={count=1} --set workload.operations=9",
        0,
        &["no-writes"],
    );
    project.expect("run it.toml --seeds 2", 0, &["crash"]);
}

pub(crate) fn double_charge_is_found_and_the_fix_passes() {
    assert!(include_str!("../../../../sim/squall/guide/operations.md").contains(CHARGES));
    let project = Project::new("charges", CHARGES);
    project.expect("run it.toml --seed 1 BUG=ignores-key", 1, &["linearizable", "(sent twice)"]);
    // This bug needs a crash that waits for a sync.
    let shrink = "shrink it.toml --seed 1 BUG=key-after-charge --out small.json";
    project.expect(shrink, 0, &["SHRUNK linearizable", "1 fault is needed"]);
    let text = fs::read_to_string(project.0.join("small.json")).expect("the repro exists");
    assert!((1..=15).contains(&text.matches("\"declared\"").count()), "{text}");
    project.expect("run it.toml --seeds 2", 0, &["crash"]);
}

pub(crate) fn repeated_creation_is_found_in_a_list_and_by_its_result() {
    for (operations, text) in [(ORDER_LIST, "more than once"), (ORDERS, "when it was repeated")] {
        let project = Project::with_operations("repeated", operations);
        project.expect("run it.toml --seed 1 BUG=ignores-key", 1, &[text]);
        project.expect("run it.toml --seed 1", 0, &[]);
    }
}

/// The scenario is so short that operations complete only in the extra time added at its end.
pub(crate) fn verify_counts_operations_that_succeed_late() {
    let project = Project::with_operations("late", ORDERS);
    let short = "--set scenario.duration=1ms --set scenario.calm=0s --set chaos={}";
    project.expect(&format!("run it.toml --seed 1 {short} BUG=ignores-key --pin it.json"), 1, &[]);
    let path = project.0.join("it.json");
    let fixed = fs::read_to_string(&path).expect("the repro exists").replace("ignores-key", "");
    let mut repro: Value = serde_json::from_str(&fixed).expect("valid JSON");
    repro["variants"] = json!({ "family": "reseeded", "runs": 10, "failing": 10, "at_least": 0.5 });
    repro["origin"]["text"] = "".into();
    fs::write(path, repro.to_string()).expect("cannot write the repro");
    project.expect("verify it.json", 0, &["FIXED"]);
}

pub(crate) fn acknowledged_order_is_read_back_after_a_triggered_crash() {
    let fault = "
        [[faults]]
        when = { message = 'answer create', point = 'after-send', nth = 5 }
        nodes = 'shop1'
        crash = { down = '100ms', unsynced = 'drop' }";
    let operations = ORDERS.replace("idempotent = true", "") + fault;
    let project = Project::with_operations("read-back", &operations);
    let run = "run it.toml --seed 1 --set chaos={} --set workload.mix={create=5,cancel=1}";
    project.expect(&format!("{run} BUG=no-sync"), 1, &["fetch order=<create> found nothing"]);
    project.expect(run, 0, &["crash"]);
}

pub(crate) fn failure_shrinks_to_few_operations_with_simple_arguments() {
    let project = Project::with_operations("shrink", ITEMS);
    let settings = "--set chaos={} --set workload.operations=40 \
                    --set workload.mix={put=2,get=2,compact=2,forbidden=1}";
    project.expect(&format!("run it.toml --seed 1 {settings} BUG=compact --pin big.json"), 1, &[]);
    project.expect("shrink big.json --out small.json", 0, &[]);
    project.expect("run small.json", 1, &["compact level=0 mode=fast note=<1"]);
    let text = fs::read_to_string(project.0.join("small.json")).expect("the repro exists");
    assert!(text.matches("\"declared\"").count() <= 3, "{text}");
    project.expect("export small.json --format jepsen-edn", 0, &[":model :kv"]);

    let renamed = text.replace("\"name\": \"compact\"", "\"name\": \"vacuum\"");
    fs::write(project.0.join("small.json"), renamed).expect("cannot write the repro");
    project.expect("run small.json", 2, &["does not match `config.operations`"]);
}

pub(crate) fn open_settings_vary_and_failing_operations_are_listed() {
    let project = Project::with_operations("vary", ITEMS);
    let varied = |arguments: &str| {
        let arguments = format!("run it.toml --json --set workload.operations=20 {arguments}");
        let output = project.expect(&arguments, 0, &[]);
        let first = output.lines().next().unwrap_or_default();
        serde_json::from_str::<Value>(&output)
            .or_else(|_| serde_json::from_str(first))
            .expect("the output is JSON")["varied"]
            .take()
    };
    let (light, heavy) = (varied("--seed 1"), varied("--seed 7"));
    assert_eq!((&heavy["cluster.clients"], &heavy["chaos"]), (&"8".into(), &"{}".into()));
    assert!(light["chaos"].is_null() && light["workload.mix"] != heavy["workload.mix"], "{light}");
    let fixed = varied(
        "--seed 7 --set cluster.clients=1 --set workload.pace=50ms --set workload.mix={put=1}",
    );
    assert_eq!(fixed.as_object().expect("a table").keys().collect::<Vec<_>>(), ["workload.keys"]);
    let output = project.expect("sweep it.toml --seeds 3", 0, &["no `forbidden` succeeded"]);
    assert_eq!(output.matches("failing-operations").count(), 1, "{output}");
}

pub(crate) fn final_check_reads_the_history() {
    let check = r#"
        [[config.final_checks]]
        name = 'audit'
        on = 'shop'
        history = true
        command = ['python3', '-c', """import json, sys
likes = [call for call in json.load(sys.stdin) if call['op'] == 'like']
assert any(call['start_ns'] > 3.5e9 for call in likes)
done = sum(call['status'] == 'ok' for call in likes)
stored = json.loads(open('log').readlines()[-1])['likes']
assert done <= stored <= len(likes), 'lost' + ' likes'"""]"#;
    let operations = format!("operations.like.http = 'POST /likes'{check}");
    let project = Project::with_operations("history", &operations);
    let run = "run it.toml --seed 1 --set chaos={}";
    project.expect(&format!("{run} BUG=lost-update"), 1, &["final-checks", "lost likes"]);
    project.expect(run, 0, &["final-checks"]);
}

pub(crate) fn wrong_requests_and_pointers_never_pass() {
    let project = Project::with_operations("wrong", LIKES);
    let run = "run it.toml --seed 1 --set chaos={} --set config.operations";
    project.expect(&format!("{run}.count.result=/missing"), 2, &["has `/missing`; one is {"]);
    project.expect(&format!("{run}.count.result=''"), 2, &["its `result` to be an integer"]);
    let project = Project::with_operations("wrong", "operations.only.http = 'POST /forbidden'");
    project.expect("run it.toml --seed 1", 1, &["no operation succeeded"]);
}

pub(crate) fn generated_client_passes_and_finds_a_bad_compaction() {
    let project = Project::new("client", "");
    project.expect("new --client python store", 0, &["store: 4 files"]);
    project.expect("new --client go store", 2, &["store already exists"]);
    let run = "run store/scenario.toml --seed 1 --set workload.mix={put=1,get=1,compact=1}";
    project.expect(run, 0, &["linearizable"]);
    let path = project.0.join("store/server.py");
    let server = fs::read_to_string(&path).expect("the server exists");
    fs::write(path, server.replace("max(revision)", "0")).expect("cannot write the server");
    project.expect(run, 1, &["compact revision=<put>"]);
}

pub(crate) fn client_declares_operations_in_its_source() {
    let project = Project::new("source", "");
    project.expect("new --client python store", 0, &[]);
    let path = project.0.join("store/client.py");
    let client = fs::read_to_string(&path).expect("the client exists");
    let run = "run store/scenario.toml --seed 1 --set config.operations={get={model='read'}} \
               --set config.operations_from=client.py --set workload.operations=20";
    project.expect(run, 2, &["client.py has no comment"]);
    for (declaration, code, texts) in [
        ("put = { model = 'write' }", 0, ["put =", "linearizable"]),
        ("put = { model = 'store' }", 2, ["client.py:2:", "no `store`"]),
        ("put.modle = 'write'", 2, ["client.py:2:", "`modle`"]),
        ("get = {}", 2, ["client.py:2:", "already declared"]),
    ] {
        let text = format!("\n# squall:operation {declaration}\n{client}");
        fs::write(&path, text).expect("cannot write the client");
        project.expect(run, code, &texts);
    }
}

/// Returns a project that mixes a built-in client's reads and writes with other operations.
fn with_built_in_client(client: &str, config: &str) -> Project {
    let scenario = format!(
        "format = 1
        scenario = {{ protocol = 'programs', duration = '1s', calm = '500ms' }}
        cluster.nodes = 1
        workload = {{ pace = '50ms', keys = 1 }}
        [config]
        start = 'ready'
        client = '{client}'
        operations.get.model = 'read'
        operations.put.model = 'write'
        {config}"
    );
    Project::new(client, &scenario)
}

pub(crate) fn commands_run_among_the_requests_of_the_redis_client() {
    let config = "programs.node.command = ['redis-server', '--protected-mode', 'no']
        programs.node.ready.port = 6379
        operations.scan.command = ['SCAN', '0']
        operations.drop = { command = ['DEL', '{name}'], args.name.result = 'scan/1/0' }
        operations.add = { model = 'add', command = ['SADD', 's', '{value}'] }
        operations.has = { model = 'contains', command = ['SISMEMBER', 's', '{value}'] }";
    let project = with_built_in_client("redis", config);
    let run = "run it.toml --seed 1 --set workload.mix={get=1,put=1,scan=1";
    project.expect(&format!("{run},add=1,has=1}}"), 0, &["linearizable"]);
    project.expect(&format!("{run},drop=1}}"), 1, &["linearizable", "drop name=<scan>"]);
    project.expect("run it.toml --set config.operations.scan={}", 2, &["`scan` needs `command`"]);
    project.expect("run it.toml --set config.operations.put.idempotent=true", 2, &["`command`"]);
}

pub(crate) fn gateway_requests_run_among_those_of_the_etcd_client() {
    let config = r#"programs.node.ready = { port = 2379, http = '/health' }
        programs.node.command = ['etcd', '--listen-client-urls=http://{ip}:2379',
            '--advertise-client-urls=http://{ip}:2379']
        operations.drop = { http = 'POST /v3/kv/deleterange', body = '{"key": "eA=="}' }
        [config.operations.compact]
        http = 'POST /v3/kv/compaction'
        body = '{"revision": {revision}}'
        args.revision.result = 'put/header/revision'"#;
    let project = with_built_in_client("etcd", config);
    let run = "run it.toml --seed 1 --set workload.mix={get=1,put=1";
    project.expect(&format!("{run},compact=1}} --logs"), 0, &["finished scheduled compaction"]);
    project.expect(&format!("{run},drop=1}}"), 1, &["linearizable", "invokes drop"]);
}

pub(crate) fn bad_declaration_is_one_error_with_its_line() {
    let from_port = &CHARGES[CHARGES.find("port = ").expect("the scenario has a port")..];
    let no_port = (
        from_port.split_once("\n\n").expect("another table follows").0,
        "\nworkload = 'counter'\nprograms.shop = { command = ['true'], ports = [8080] }",
    );
    for (old, new, line, message) in [
        ("\"add\"", "'put'", 13, "no `put`; use one of read, add"),
        ("model = \"read\"", "", 13, "needs another operation with `model = \"read\"`"),
        ("POST /charges", "/charges", 14, "a method and a path"),
        ("{token}", "1", 14, "`{token}` must occur"),
        ("client = \"http\"", "", 14, "`http` needs `config.client"),
        ("Idempotency-Key", "Content-Length", 15, "cannot set the header"),
        ("{value}", "{amount}", 16, "`{amount}` is not an argument"),
        ("\"unique\"", "'uuid'", 17, "`uuid` is not a valid value"),
        ("\"unique\"", "{ range = '9..1' }", 17, "needs a range"),
        ("\"unique\"", "{ size = '1B..1GB' }", 17, "at most 16MB"),
        ("\"unique\"", "{ choice = [] }", 17, "at least one choice"),
        ("\"unique\"", "{ result = 'login' }", 17, "the name of another operation"),
        ("port = 8080\n", "\n", 14, "requests go to port 80, not to 8080"),
        (no_port.0, no_port.1, 14, "requests go to port 80, not to 8080"),
        ("token =", "value =", 17, "already an argument of the model"),
        ("model = \"add\"", "", 16, "`{value}` is not an argument"),
        ("result = \"/total\"", "args.account = 'key'", 23, "the model takes for one"),
        (
            "[chaos]",
            "[config.operations.pay]\nhttp = 'POST /'\nidempotent = true\n[chaos]",
            27,
            "a second effect",
        ),
        ("idempotent = true", "read_back = 'total'", 18, "neither `model`"),
        ("idempotent = true", "absent = [404]", 18, "only to reads"),
        ("idempotent = true", "command = ['PING']", 18, "`command` needs `config.client"),
        ("idempotent = true", "fails = [42]", 18, "42 is not a status"),
        ("\"/total\"", "'total'", 23, "a JSON pointer"),
        ("[chaos]", "[workload]\nmix.read = 1\n[chaos]", 26, "has no operation `read`"),
    ] {
        let project = Project::new("bad", &CHARGES.replace(old, new));
        project.expect("run it.toml", 2, &[&format!("it.toml:{line}:"), message]);
    }
}

pub(crate) fn events_say_why_a_request_did_not_reach_the_server() {
    let (calm, _) = CHARGES.split_once("[chaos]").expect("the scenario has chaos");
    let refusal = "port 8081 refuses the connection";
    Project::new("refused", calm).expect(
        "run it.toml --seed 1 --set config.port=8081",
        1,
        &[refusal],
    );
    let fault = "[[faults]]\nat = '1s'\nnodes = 'shop'\nconnection.action = 'drop'";
    let project = Project::new("dropped", &format!("{calm}{fault}"));
    project.expect("run it.toml --seed 1 --events", 0, &["lost: its connection was dropped"]);
}
