//! Tests of threads, clocks, sockets, files and error reports, with `squall-trial` as the program.

use crate::harness::{TRIAL, count_processes_matching, printed, run_ok};
use serde_json::Value;
use std::fs;
use std::path::Path;
use std::process::Command;

tests![
    sleeping_threads_use_simulated_time,
    client_can_send_concurrent_requests,
    power_loss_drops_only_unsynced_writes,
    writes_fail_while_disk_is_full,
    program_failures_are_reported_in_one_line,
    flood_of_output_is_a_violation,
    network_loss_drops_datagrams,
    shuffled_thread_scheduling_exposes_data_race,
    program_output_can_trigger_fault,
    program_does_not_inherit_host_process_state,
    os_randomness_is_derived_from_seed,
    killed_run_leaves_no_processes,
    server_error_is_reported_if_all_requests_fail,
    script_path_is_relative_to_working_directory,
    unsupported_settings_are_rejected_before_run,
];

fn scenario(command: &str, rest: &str) -> String {
    format!(
        "format = 1
        [scenario]
        protocol = 'programs'
        duration = '20s'
        calm = '5s'
        [config]
        client = 'redis'
        [config.programs.node]
        command = ['TRIAL', {command}]
        {rest}"
    )
}

fn sleeping_threads_use_simulated_time() {
    let scenario = scenario("'sleep'", "[cluster]\nnodes = 1").replace("20s", "61m");
    let first = run_ok("sleep", 1, &scenario);
    assert_eq!(first["outcome"]["ending"], "passed", "{first}");
    let second = run_ok("sleep", 1, &scenario);
    assert_eq!(first["outcome"]["digest"], second["outcome"]["digest"]);
}

/// Each response must be matched to the right request.
fn client_can_send_concurrent_requests() {
    let rest = "[cluster]
        nodes = 1
        clients = 2
        [workload]
        arrivals = { even = '50/s' }";
    let text = scenario("'lines'", rest).replace("'redis'", "'lines'");
    let report = run_ok("lines", 1, &text);
    assert_eq!(report["outcome"]["ending"], "passed", "{}", report["outcome"]);
    let history = report["history"].as_array().expect("the report has a history");
    assert!(history.iter().filter(|one| one["ended"] == "ok").count() > 500);
}

/// Returns a scenario in which the server loses power while three clients are writing.
fn power_loss(synced: &str) -> String {
    let command = format!("'serve', '{synced}'");
    let rest = "ready = { port = 6379 }
        [cluster]
        nodes = 1
        clients = 3
        [workload]
        arrivals = { even = '50/s' }
        [[faults]]
        at = '8s'
        nodes = 'n1'
        crash = { down = '1s', unsynced = 'drop' }";
    scenario(&command, rest)
}

fn power_loss_drops_only_unsynced_writes() {
    let synced = run_ok("synced", 1, &power_loss("synced"));
    assert_eq!(synced["outcome"]["ending"], "passed", "{}", synced["outcome"]);
    let history = synced["history"].as_array().expect("the report has a history");
    assert!(history.iter().filter(|one| one["ended"] == "ok").count() > 500);
    let again = run_ok("synced", 1, &power_loss("synced"));
    assert_eq!(synced, again);
    let unsynced = run_ok("unsynced", 1, &power_loss("unsynced"));
    let violated = &unsynced["outcome"]["ending"]["violated"]["property"];
    assert_eq!(violated, "linearizable", "{}", unsynced["outcome"]);
}

fn writes_fail_while_disk_is_full() {
    let rest = "ready = { prints = 'recovered' }
        [cluster]
        nodes = 1
        [[faults]]
        at = '5s'
        for = '5s'
        nodes = 'n1'
        disk = { full = true }";
    let text = scenario("'fill'", rest).replace("20s", "40s");
    let report = run_ok("full", 1, &text);
    assert_eq!(report["outcome"]["ending"], "passed", "{}", report["outcome"]);
}

fn program_failures_are_reported_in_one_line() {
    let sentence = |name: &str, command: &str, rest: &str| {
        let output = run_ok(name, 1, &scenario(command, rest).replace("20s", "40s"));
        let violated = &output["outcome"]["ending"]["violated"];
        assert_eq!(violated["property"], "runs", "{output}");
        violated["sentence"].as_str().expect("a violation has a sentence").replace(TRIAL, "trial")
    };
    let failed = sentence("fail", "'fail'", "[cluster]\nnodes = 1");
    assert_eq!(failed, "trial on n1 ended with status 3; its last lines: no such table");
    let late = sentence("late", "'idle'", "ready = { port = 1 }\n[cluster]\nnodes = 1");
    let expected = "trial on n1 was not ready within 30s (it never listened on port 1, or any \
                    other); it printed nothing";
    assert_eq!(late, expected);
    let missing = scenario("'x'", "[cluster]\nnodes = 1").replace("TRIAL", "no-such-server");
    let output = printed("missing", 1, &missing);
    let dirs = "/usr/local/sbin, /usr/local/bin, /usr/sbin, /usr/bin, /sbin, /bin";
    let expected =
        format!("no-such-server is not installed: it is in none of {dirs}, nor on your PATH\n");
    assert_eq!(output, expected);
}

fn flood_of_output_is_a_violation() {
    let output = run_ok("flood", 1, &scenario("'flood'", "[cluster]\nnodes = 1"));
    let violated = &output["outcome"]["ending"]["violated"];
    assert_eq!(violated["property"], "runs", "{output}");
    let expected = " on n1 prints more than 64 MiB or 4 million lines; its last lines: ";
    assert!(violated["sentence"].as_str().is_some_and(|it| it.contains(expected)), "{output}");
}

fn network_loss_drops_datagrams() {
    let rest = |loss: &str| {
        let ready = "ready = { prints = 'received' }\n[cluster]\nnodes = 2";
        format!("{ready}\n[network]\nloss = '{loss}'")
    };
    let text = |loss| scenario("'ping', '{peers}'", &rest(loss)).replace("20s", "40s");
    let delivered = run_ok("delivered", 1, &text("50%"));
    assert_eq!(delivered["outcome"]["ending"], "passed", "{}", delivered["outcome"]);
    let lost = run_ok("lost", 1, &text("100%"));
    let sentence = &lost["outcome"]["ending"]["violated"]["sentence"];
    let sentence = sentence.as_str().unwrap_or_default();
    assert!(sentence.contains("was not ready within 30s"), "{}", lost["outcome"]);
}

fn shuffled_thread_scheduling_exposes_data_race() {
    let text = scenario("'count'", "[cluster]\nnodes = 1");
    let shuffled = text.replace("client = 'redis'", "client = 'redis'\nthreads = 'shuffled'");
    let in_order = run_ok("in-order", 1, &text);
    assert_eq!(in_order["outcome"]["ending"], "passed", "{}", in_order["outcome"]);
    let outcome = |seed| run_ok("shuffled", seed, &shuffled)["outcome"].take();
    let outcomes: Vec<Value> = (1..=3).map(outcome).collect();
    let sentences = outcomes.iter().map(|it| &it["ending"]["violated"]["sentence"]);
    let lost = sentences.filter_map(Value::as_str).filter(|it| it.contains("counted "));
    assert_ne!(lost.count(), 0, "{outcomes:?}");
    assert_eq!(outcomes[0], outcome(1));
}

fn program_output_can_trigger_fault() {
    let rest = "ready = { port = 6379 }
        [cluster]
        nodes = 1
        [[faults]]
        when = { prints = 'istening' }
        nodes = 'it'
        crash = { down = '1s', unsynced = 'keep' }";
    let report = run_ok("prints", 1, &scenario("'serve', 'synced'", rest));
    let strikes = report["outcome"]["strikes"].as_array().expect("the outcome lists its faults");
    let [strike] = strikes.as_slice() else { panic!("{strikes:?}") };
    assert_eq!((&strike["whom"], &strike["at"]), (&"n1".into(), &0.into()));
}

fn program_does_not_inherit_host_process_state() {
    let text = scenario("'inherited'", "[cluster]\nnodes = 1");
    let here = run_ok("inherited", 1, &text);
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join("inherited.toml");
    let shell =
        "trap '' USR2; ulimit -Sn 1000; umask 077; exec 7</dev/null 8</dev/null; exec $0 $@";
    let mut elsewhere = Command::new("bash");
    elsewhere.args(["-c", shell, TRIAL, "run"]).arg(file).arg("1");
    let output = elsewhere.output().expect("bash is installed").stdout;
    let there: Value = serde_json::from_slice(&output).expect("the output is a report");
    assert_eq!(here["outcome"]["ending"], there["outcome"]["ending"]);
}

fn os_randomness_is_derived_from_seed() {
    let text = scenario("'draw'", "[cluster]\nnodes = 1");
    let sentence = |name: &str, text: &str| {
        let mut report = run_ok(name, 1, text);
        let sentence = report["outcome"]["ending"]["violated"]["sentence"].take();
        sentence.as_str().expect("the run fails").to_string()
    };
    let first = sentence("draw", &text);
    let words = first.split_once("its last lines: ").expect("the program printed a line").1;
    let words: Vec<&str> = words.split([' ', '/']).filter(|word| !word.is_empty()).collect();
    let is_identifier = |word: &&str| word.len() == 36 && word.as_bytes()[14] == b'4';
    assert_eq!(words.iter().filter(|word| is_identifier(word)).count(), 3, "{first}");
    assert_ne!(words[0], words[1]);
    assert_eq!(sentence("draw", &text), first);
    // The tracer may hide rdrand from CPUID, so the test decides whether the program executes it.
    if has_rdrand() {
        assert_only_rdrand_differs(&text, &words[..3]);
    }
}

fn has_rdrand() -> bool {
    let cpus = fs::read_to_string("/proc/cpuinfo").expect("/proc is mounted");
    cpus.split_whitespace().any(|flag| flag == "rdrand")
}

fn assert_only_rdrand_differs(text: &str, identifiers: &[&str]) {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("kept");
    let keeps = format!("client = 'redis'\nkeep = '{}'", dir.display());
    let text = text.replace("'draw'", "'draw', 'rdrand'").replace("client = 'redis'", &keeps);
    let content = || {
        run_ok("draw-rdrand", 1, &text);
        fs::read_to_string(dir.join("printed/n1")).expect("the output was kept")
    };
    let (one, other) = (content(), content());
    assert_eq!(one.split_whitespace().take(3).collect::<Vec<_>>(), identifiers);
    assert_ne!(one, other);
}

fn killed_run_leaves_no_processes() {
    let nodes = "[cluster]\nnodes = 1";
    let own = std::process::id();
    let text = scenario(&format!("'tick', 'trial-of-{own}'"), nodes).replace("20s", "9999h");
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join("killed.toml");
    fs::write(&file, text.replace("TRIAL", TRIAL)).expect("the scratch directory is writable");
    let mut run =
        Command::new(TRIAL).arg("run").arg(&file).arg("1").spawn().expect("squall-trial starts");
    while count_processes_matching(&format!("trial-of-{own}")) == 0 {
        std::thread::yield_now();
    }
    run.kill().expect("the run is still alive");
    run.wait().expect("the child can be waited for");
    while count_processes_matching(&format!("trial-of-{own}")) > 0 {
        std::thread::yield_now();
    }
}

fn server_error_is_reported_if_all_requests_fail() {
    let rest = "ready = { port = 6379 }\n[cluster]\nnodes = 1\nclients = 1\n[workload]\n";
    let text = scenario("'serve', 'synced'", &format!("{rest}mix = {{ add = 1 }}"));
    let report = run_ok("refusing", 1, &text);
    let violated = &report["outcome"]["ending"]["violated"];
    assert_eq!(violated["property"], "serves", "{report}");
    assert_eq!(violated["sentence"], "no operation succeeded: n1 answers `-ERR unknown command`");
    // The run passes if the server supports at least one of the operations.
    let report = run_ok("refusing", 1, &text.replace("add = 1", "add = 1, write = 1"));
    assert_eq!(report["outcome"]["ending"], "passed");
}

fn script_path_is_relative_to_working_directory() {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("scripts");
    fs::create_dir_all(&dir).expect("the scratch directory is writable");
    let write_script =
        |name: &str, text: &str| fs::write(dir.join(name), format!("echo {text}; exit"));
    write_script("here.sh", "from here").expect("the file is writable");
    write_script("both.sh", "from here").expect("the file is writable");
    let own = "files.'both.sh' = 'echo from the node; exit'\n[cluster]\nnodes = 1";
    for (script, expected) in [("here.sh", "from here"), ("both.sh", "from the node")] {
        let text = scenario("'x'", own).replace("'TRIAL', 'x'", &format!("'bash', '{script}'"));
        fs::write(dir.join("script.toml"), text).expect("the file is writable");
        let mut run = Command::new(TRIAL);
        let output = run.args(["run", "script.toml", "1"]).current_dir(&dir).output();
        let output = String::from_utf8(output.expect("squall-trial starts").stdout)
            .expect("the output is UTF-8");
        assert!(output.contains(&format!("its last lines: {expected}\"")), "{output}");
    }
}

fn unsupported_settings_are_rejected_before_run() {
    let refused = |change: &str, rest: &str| {
        let text = scenario("'idle'", &format!("[cluster]\nnodes = 1\nclients = 1\n{rest}"));
        let output = printed("refused", 1, &text.replace("client = 'redis'", change));
        let located = output.trim_end().split_once(".toml:")?.1;
        located.split_once(": ").map(|it| it.1.to_string())
    };
    let expected = "`{ip.n7}` is the address of nobody in this cluster";
    let placeholder = "environment = { PEER = '{ip.n7}' }";
    let text = scenario("'idle'", &format!("{placeholder}\n[cluster]\nnodes = 1"));
    let output = printed("place", 1, &text);
    assert!(output.contains(expected), "{output}");
    let mix = "[workload]\nmix = { acquire = 1 }";
    let expected = "the client `redis` cannot `acquire`; set `workload.mix` to some of read, \
                    write, cas, add, remove, contains";
    assert_eq!(refused("client = 'redis'", mix).as_deref(), Some(expected));
    let expected = "the client `http` cannot `write`; set `workload.mix` to some of read";
    assert_eq!(refused("client = 'http'", "").as_deref(), Some(expected));
    let fault = |what: &str| format!("[[faults]]\nat = '1s'\nfor = '1s'\nnodes = 'n1'\n{what}");
    let expected = "`slow.cpu` does nothing to programs: computing takes them no time";
    let slow = fault("slow = { cpu = '2x' }");
    assert_eq!(refused("client = 'redis'", &slow).as_deref(), Some(expected));
    let expected = "`disk.rot` cannot be done to programs; the fault `damage` corrupts their files";
    assert_eq!(
        refused("client = 'redis'", &fault("disk = { rot = 1 }")).as_deref(),
        Some(expected)
    );
}
