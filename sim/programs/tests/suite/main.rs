//! Tests that run this project's own test programs as nodes. They cover threads, clocks, sockets
//! and files.
//!
//! If the host does not allow Linux namespaces, tests that use `run_ok` fail. The other tests print
//! a notice and pass.

mod clients;
mod exits;
mod extension;
mod keep;
mod maelstrom;

use serde_json::Value;
use std::fs;
use std::path::Path;
use std::process::Command;

const TRIAL: &str = env!("CARGO_BIN_EXE_squall-trial");

/// Runs a scenario and returns its stdout, or `None` if the host cannot run programs.
fn printed(name: &str, seed: u64, scenario: &str) -> Option<String> {
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{name}.toml"));
    fs::write(&file, scenario.replace("TRIAL", TRIAL)).expect("the scratch folder is there");
    let ran = Command::new(TRIAL).arg("run").arg(&file).arg(seed.to_string()).output();
    let told = String::from_utf8(ran.expect("it runs").stdout).expect("it prints text");
    if told.contains("programs cannot run here") {
        eprintln!("not tested: {told}");
        return None;
    }
    Some(told)
}

fn ran(name: &str, seed: u64, scenario: &str) -> Option<Value> {
    let told = printed(name, seed, scenario)?;
    Some(serde_json::from_str(&told).unwrap_or_else(|_| panic!("{name}: {told}")))
}

/// Runs a scenario and returns its JSON report. Panics if the scenario could not be run.
fn run_ok(name: &str, seed: u64, scenario: &str) -> Value {
    ran(name, seed, scenario).expect("programs cannot run here: see `squall doctor`")
}

/// Compiles a C file in the `tests` directory and returns the path of the executable.
fn compiled(source: &str) -> String {
    let program = Path::new(env!("CARGO_TARGET_TMPDIR")).join(source.replace(['/', '.'], "-"));
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests").join(source);
    let built =
        Command::new("cc").args(["-w", "-pthread", "-o"]).arg(&program).arg(source).status();
    assert!(built.expect("whoever links Rust has a C compiler").success());
    program.to_string_lossy().into_owned()
}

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

#[test]
fn sleeping_threads_use_simulated_time() {
    let scenario = scenario("'sleep'", "[cluster]\nnodes = 1").replace("20s", "61m");
    let Some(first) = ran("sleep", 1, &scenario) else { return };
    assert_eq!(first["outcome"]["ending"], "passed", "{first}");
    let second = ran("sleep", 1, &scenario).expect("it ran before");
    assert_eq!(first["outcome"]["digest"], second["outcome"]["digest"]);
}

/// Each response must be matched to the right request.
#[test]
fn client_can_send_concurrent_requests() {
    let rest = "[cluster]
        nodes = 1
        clients = 2
        [workload]
        arrivals = { even = '50/s' }";
    let text = scenario("'lines'", rest).replace("'redis'", "'lines'");
    let Some(told) = ran("lines", 1, &text) else { return };
    assert_eq!(told["outcome"]["ending"], "passed", "{}", told["outcome"]);
    let answered = told["history"].as_array().expect("there are clients");
    assert!(answered.iter().filter(|one| one["ended"] == "ok").count() > 500);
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

#[test]
fn power_loss_drops_only_unsynced_writes() {
    let Some(synced) = ran("synced", 1, &power_loss("synced")) else { return };
    assert_eq!(synced["outcome"]["ending"], "passed", "{}", synced["outcome"]);
    let answered = synced["history"].as_array().expect("there are clients");
    assert!(answered.iter().filter(|one| one["ended"] == "ok").count() > 500);
    let again = ran("synced", 1, &power_loss("synced")).expect("it ran before");
    assert_eq!(synced, again);
    let unsynced = ran("unsynced", 1, &power_loss("unsynced")).expect("it ran before");
    let violated = &unsynced["outcome"]["ending"]["violated"]["property"];
    assert_eq!(violated, "linearizable", "{}", unsynced["outcome"]);
}

#[test]
fn writes_fail_while_disk_is_full() {
    let rest = "ready = { prints = 'goes on' }
        [cluster]
        nodes = 1
        [[faults]]
        at = '5s'
        for = '5s'
        nodes = 'n1'
        disk = { full = true }";
    let text = scenario("'fill'", rest).replace("20s", "40s");
    let Some(told) = ran("full", 1, &text) else { return };
    assert_eq!(told["outcome"]["ending"], "passed", "{}", told["outcome"]);
}

#[test]
fn program_failures_are_reported_in_one_line() {
    let sentence = |name: &str, command: &str, rest: &str| {
        let told = ran(name, 1, &scenario(command, rest).replace("20s", "40s"))?;
        let violated = &told["outcome"]["ending"]["violated"];
        assert_eq!(violated["property"], "runs", "{told}");
        Some(violated["sentence"].as_str()?.replace(TRIAL, "trial"))
    };
    let Some(failed) = sentence("fail", "'fail'", "[cluster]\nnodes = 1") else { return };
    assert_eq!(failed, "trial on n1 ended with status 3; its last lines: no such table");
    let late = sentence("late", "'idle'", "ready = { port = 1 }\n[cluster]\nnodes = 1");
    let wanted = "trial on n1 was not ready within 30s; it printed nothing";
    assert_eq!(late.as_deref(), Some(wanted));
    let nodes = "[cluster]\nnodes = 1";
    let flood = sentence("flood", "'flood'", nodes).expect("programs run here");
    assert!(flood.starts_with("trial on n1 prints more than 64 MiB; its last lines: "), "{flood}");
    let missing = scenario("'x'", "[cluster]\nnodes = 1").replace("TRIAL", "no-such-server");
    let told = printed("missing", 1, &missing).expect("programs run here");
    let folders = "/usr/local/sbin, /usr/local/bin, /usr/sbin, /usr/bin, /sbin, /bin";
    let wanted = format!("no-such-server is not installed: it is in none of {folders}\n");
    assert_eq!(told, wanted);
}

#[test]
fn network_loss_drops_datagrams() {
    let rest = |loss: &str| {
        let ready = "ready = { prints = 'got one' }\n[cluster]\nnodes = 2";
        format!("{ready}\n[network]\nloss = '{loss}'")
    };
    let text = |loss| scenario("'ping', '{peers}'", &rest(loss)).replace("20s", "40s");
    let Some(heard) = ran("heard", 1, &text("50%")) else { return };
    assert_eq!(heard["outcome"]["ending"], "passed", "{}", heard["outcome"]);
    let lost = ran("lost", 1, &text("100%")).expect("it ran before");
    let sentence = &lost["outcome"]["ending"]["violated"]["sentence"];
    let sentence = sentence.as_str().unwrap_or_default();
    assert!(sentence.contains("was not ready within 30s"), "{}", lost["outcome"]);
}

#[test]
fn shuffled_thread_scheduling_exposes_data_race() {
    let text = scenario("'count'", "[cluster]\nnodes = 1");
    let shuffled = text.replace("client = 'redis'", "client = 'redis'\nthreads = 'shuffled'");
    let Some(in_order) = ran("in-order", 1, &text) else { return };
    assert_eq!(in_order["outcome"]["ending"], "passed", "{}", in_order["outcome"]);
    let outcome = |seed| ran("shuffled", seed, &shuffled).expect("it ran before")["outcome"].take();
    let outcomes: Vec<Value> = (1..=3).map(outcome).collect();
    let sentences = outcomes.iter().map(|it| &it["ending"]["violated"]["sentence"]);
    let lost = sentences.filter_map(Value::as_str).filter(|it| it.contains("counted "));
    assert_ne!(lost.count(), 0, "{outcomes:?}");
    assert_eq!(outcomes[0], outcome(1));
}

#[test]
fn program_output_can_trigger_fault() {
    let rest = "ready = { port = 6379 }
        [cluster]
        nodes = 1
        [[faults]]
        when = { prints = 'istens' }
        nodes = 'it'
        crash = { down = '1s', unsynced = 'keep' }";
    let Some(told) = ran("prints", 1, &scenario("'serve', 'synced'", rest)) else { return };
    let strikes = told["outcome"]["strikes"].as_array().expect("there is a list");
    let [strike] = strikes.as_slice() else { panic!("{strikes:?}") };
    assert_eq!((&strike["whom"], &strike["at"]), (&"n1".into(), &0.into()));
}

#[test]
fn program_does_not_inherit_host_process_state() {
    let text = scenario("'inherited'", "[cluster]\nnodes = 1");
    let Some(here) = ran("inherited", 1, &text) else { return };
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join("inherited.toml");
    let shell =
        "trap '' USR2; ulimit -Sn 1000; umask 077; exec 7</dev/null 8</dev/null; exec $0 $@";
    let mut elsewhere = Command::new("bash");
    elsewhere.args(["-c", shell, TRIAL, "run"]).arg(file).arg("1");
    let told = elsewhere.output().expect("there is a shell").stdout;
    let there: Value = serde_json::from_slice(&told).expect("it tells what came of the run");
    assert_eq!(here["outcome"]["ending"], there["outcome"]["ending"]);
}

#[test]
fn os_randomness_is_derived_from_seed() {
    let text = scenario("'draw'", "[cluster]\nnodes = 1");
    let sentence = |name: &str, text: &str| {
        let mut told = ran(name, 1, text)?;
        let sentence = told["outcome"]["ending"]["violated"]["sentence"].take();
        Some(sentence.as_str().expect("it ends badly").to_string())
    };
    let Some(first) = sentence("draw", &text) else { return };
    let words = first.split_once("its last lines: ").expect("it has printed something").1;
    let words: Vec<&str> = words.split([' ', '/']).filter(|word| !word.is_empty()).collect();
    let is_identifier = |word: &&str| word.len() == 36 && word.as_bytes()[14] == b'4';
    assert_eq!(words.iter().filter(|word| is_identifier(word)).count(), 3, "{first}");
    assert_ne!(words[0], words[1]);
    assert_eq!(sentence("draw", &text).as_deref(), Some(&*first));
    // The CPU's hardware random numbers differ in every run. Use `keep` to save the program's
    // output and compare it.
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("kept");
    let keeps = format!("client = 'redis'\nkeep = '{}'", folder.display());
    let text = text.replace("'draw'", "'draw', 'by-processor'").replace("client = 'redis'", &keeps);
    let said = || {
        ran("draw-by-processor", 1, &text).expect("it ran before");
        let said = fs::read_to_string(folder.join("said.jsonl")).expect("it was kept");
        let chunks = said.lines().map(|line| {
            let chunk: Value = serde_json::from_str(line).expect("it is JSON");
            assert_eq!((&chunk["from"], &chunk["to"]), (&"n1".into(), &"its log".into()));
            chunk["said"].as_str().expect("it is text").to_string()
        });
        chunks.collect::<String>()
    };
    let (one, other) = (said(), said());
    assert_eq!(one.split_whitespace().take(3).collect::<Vec<_>>(), &words[..3]);
    #[cfg(target_arch = "x86_64")]
    assert!(one != other || !is_x86_feature_detected!("rdrand"), "{one}");
}

/// Counts the processes whose command line contains `text`.
fn count_processes_matching(text: &str) -> usize {
    let processes = fs::read_dir("/proc").expect("this is Linux").flatten();
    let command = |path: &Path| fs::read(path.join("cmdline")).unwrap_or_default();
    let marked = processes.filter(|process| {
        let line = String::from_utf8_lossy(&command(&process.path())).replace('\0', " ");
        line.contains(text)
    });
    marked.count()
}

#[test]
fn killed_run_leaves_no_processes() {
    let nodes = "[cluster]\nnodes = 1";
    if printed("probe", 1, &scenario("'sleep'", nodes)).is_none() {
        return;
    }
    let own = std::process::id();
    let text = scenario(&format!("'tick', 'trial-of-{own}'"), nodes).replace("20s", "9999h");
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join("killed.toml");
    fs::write(&file, text.replace("TRIAL", TRIAL)).expect("the scratch folder is there");
    let mut run = Command::new(TRIAL).arg("run").arg(&file).arg("1").spawn().expect("it runs");
    while count_processes_matching(&format!("trial-of-{own}")) == 0 {
        std::thread::yield_now();
    }
    run.kill().expect("it is still there");
    run.wait().expect("it was killed");
    while count_processes_matching(&format!("trial-of-{own}")) > 0 {
        std::thread::yield_now();
    }
}

#[test]
fn server_error_is_reported_if_all_requests_fail() {
    let rest = "ready = { port = 6379 }\n[cluster]\nnodes = 1\nclients = 1\n[workload]\n";
    let text = scenario("'serve', 'synced'", &format!("{rest}mix = {{ add = 1 }}"));
    let Some(told) = ran("refusing", 1, &text) else { return };
    let violated = &told["outcome"]["ending"]["violated"];
    assert_eq!(violated["property"], "serves", "{told}");
    assert_eq!(violated["sentence"], "no operation succeeded: n1 answers `-ERR what?`");
    // The run passes if the server supports at least one of the operations.
    let told = ran("refusing", 1, &text.replace("add = 1", "add = 1, write = 1"));
    assert_eq!(told.expect("it ran before")["outcome"]["ending"], "passed");
}

#[test]
fn script_path_is_relative_to_working_directory() {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("scripts");
    fs::create_dir_all(&folder).expect("the scratch folder is there");
    let says = |name: &str, text: &str| fs::write(folder.join(name), format!("echo {text}; exit"));
    says("here.sh", "from here").expect("it can be written");
    says("both.sh", "from here").expect("it can be written");
    let own = "files.'both.sh' = 'echo from the node; exit'\n[cluster]\nnodes = 1";
    for (script, wanted) in [("here.sh", "from here"), ("both.sh", "from the node")] {
        let text = scenario("'x'", own).replace("'TRIAL', 'x'", &format!("'bash', '{script}'"));
        fs::write(folder.join("script.toml"), text).expect("it can be written");
        let mut run = Command::new(TRIAL);
        let told = run.args(["run", "script.toml", "1"]).current_dir(&folder).output();
        let told = String::from_utf8(told.expect("it runs").stdout).expect("it prints text");
        let here = told.contains("programs cannot run here");
        assert!(here || told.contains(&format!("its last lines: {wanted}\"")), "{told}");
    }
}

#[test]
fn unsupported_settings_are_rejected_before_run() {
    let refused = |change: &str, rest: &str| {
        let text = scenario("'idle'", &format!("[cluster]\nnodes = 1\nclients = 1\n{rest}"));
        let told = printed("refused", 1, &text.replace("client = 'redis'", change));
        told.unwrap_or_default().trim_end().rsplit_once(".toml: ").map(|it| it.1.to_string())
    };
    let wanted = "`{ip.n7}` is the address of nobody in this cluster";
    let place = "environment = { PEER = '{ip.n7}' }";
    let text = scenario("'idle'", &format!("{place}\n[cluster]\nnodes = 1"));
    let told = printed("place", 1, &text);
    assert!(told.is_none_or(|told| told.contains(wanted)));
    let mix = "[workload]\nmix = { acquire = 1 }";
    let wanted = "the client `redis` cannot `acquire`; set `workload.mix` to some of read, write, \
                  cas, add, remove, contains";
    assert_eq!(refused("client = 'redis'", mix).as_deref(), Some(wanted));
    let wanted = "the client `http` cannot `write`; set `workload.mix` to some of read";
    assert_eq!(refused("client = 'http'", "").as_deref(), Some(wanted));
    let fault = |what: &str| format!("[[faults]]\nat = '1s'\nfor = '1s'\nnodes = 'n1'\n{what}");
    let wanted = "`slow.cpu` does nothing to programs: computing takes them no time";
    let slow = fault("slow = { cpu = '2x' }");
    assert_eq!(refused("client = 'redis'", &slow).as_deref(), Some(wanted));
    let wanted = "`disk.rot` cannot be done to programs; `full`, `sync_error`, `latency` and \
                  `stall` can";
    assert_eq!(refused("client = 'redis'", &fault("disk = { rot = 1 }")).as_deref(), Some(wanted));
}
