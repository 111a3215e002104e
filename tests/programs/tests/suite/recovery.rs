//! Tests the rule that a system must do after the faults what it does without them.

use crate::harness::{TRIAL, compiled, create_empty_dir};
use crate::health::SERVER;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::sync::LazyLock;

tests![
    operations_without_a_model_must_recover,
    one_broken_connection_in_a_pool_is_an_outage,
    reused_id_is_a_lost_write_unless_the_control_repeats_ids,
    responses_may_be_false_compressed_or_listed,
    pointer_that_never_matches_is_an_input_error,
    redirects_are_followed_and_streams_respond_with_their_headers,
    literal_path_is_judged_apart_from_its_route,
    stuck_links_warn_or_fail,
    restart_policy_is_a_fix_but_a_disabled_worker_is_not,
    bare_connection_succeeds_during_the_boot,
    pass_names_what_it_did_not_reach,
    boot_shows_its_logs_and_failed_requests,
    plan_of_an_earlier_release_keeps_its_rule,
];

static ROWS: LazyLock<String> = LazyLock::new(|| compiled("programs/rows.c"));

const OPERATIONS: &str = "cluster.clients = 1
    workload = { pace = '30ms', mix = { create = 1, fetch = 1 } }
    config.client = 'http'
    config.asks = 'back'
    [config.operations]
    create = { http = 'POST /rows', result = '/id', read_back = 'fetch' }
    fetch = { http = 'GET /rows/{row}', args.row.result = 'create', absent = [404] }";

/// A scenario in which `back` runs `rows.c` and crashes once, while `front` runs a script.
struct System {
    dir: PathBuf,
    front: &'static str,
    keys: String,
}

impl System {
    fn new(name: &str, keys: &str) -> System {
        let dir = create_empty_dir(&format!("recovery-{name}"));
        System { dir, front: "exec $S", keys: keys.to_string() }
    }

    fn with_request(name: &str, request: &str) -> System {
        System::new(name, &format!("cluster.clients = 0\nchecks.requests = ['{request}']"))
    }

    /// Runs the scenario. `arguments` are the mode of `back`, and then any options.
    #[track_caller]
    fn run(&self, arguments: &str, code: i32, expected: &str) -> String {
        let (mode, options) = arguments.split_once(' ').unwrap_or((arguments, ""));
        let System { front, keys, .. } = self;
        let scenario = format!(
            "format = 1
            scenario = {{ protocol = 'programs', duration = '6s', calm = '4s' }}
            cluster.nodes = {{ back = 1, front = 1 }}
            faults = [
                {{ at = '1s', nodes = 'back', crash.down = '700ms', crash.unsynced = 'keep' }},
            ]
            checks.recovers_within = '9s'
            config.start = 'ready'
            config.programs.back = {{ command = ['$R', '{mode}'], ready.port = 80 }}
            config.programs.front = {{ command = ['sh', '-c', '{front}'], after = ['back'] }}
            {keys}"
        );
        let scenario = scenario.replace("$R", &ROWS).replace("$S", &SERVER);
        fs::write(self.dir.join("it.toml"), scenario).expect("the directory is writable");
        self.squall(&format!("run it.toml --seed 1 {options}"), code, expected)
    }

    #[track_caller]
    fn assert_passes(&self, arguments: &str) -> String {
        self.run(&format!("{arguments} --deny-warnings"), 0, "passed")
    }

    #[track_caller]
    fn squall(&self, line: &str, code: i32, expected: &str) -> String {
        let output =
            Command::new(TRIAL).current_dir(&self.dir).args(line.split_whitespace()).output();
        let output = output.expect("squall-trial starts");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(output.status.code() == Some(code) && words.contains(expected), "{line}\n{text}");
        words
    }
}

fn operations_without_a_model_must_recover() {
    let system = System::new("operations", OPERATIONS);
    system.assert_passes("plain");
    system.run("/rows", 1, "`create` has failed 32 of 32 times (500");
    system.run("locked", 1, "`create` has failed 32 of 32 times (409");
    system.assert_passes("locked --set config.operations.create.fails=[409]");
    system.run("quota", 0, ", also without faults");
}

fn one_broken_connection_in_a_pool_is_an_outage() {
    let long_calm = "--set scenario.duration=12s --set scenario.calm=10s";
    for system in [System::new("pool", OPERATIONS), System::with_request("pool", "POST back/rows")]
    {
        system.run(&format!("pool {long_calm}"), 1, "has failed 2 of 32 times (503");
        system.assert_passes(&format!("flaky {long_calm}"));
    }
}

fn reused_id_is_a_lost_write_unless_the_control_repeats_ids() {
    let system = System::new("ids", OPERATIONS);
    system.run("lossy", 1, "`fetch` can read back only one of these acknowledged writes");
    system.assert_passes("upsert");
}

fn responses_may_be_false_compressed_or_listed() {
    let system = System::new("responses", OPERATIONS);
    for mode in ["plain", "gzip"] {
        system.assert_passes(&format!("{mode} --set config.operations.fetch.result=/paid"));
    }
    let posting = |path| {
        let keys = format!(
            "config.client = 'http'\nconfig.asks = 'back'\nconfig.operations.a.http = 'POST {path}'"
        );
        System::new("responses", &keys)
    };
    posting("/see-other").assert_passes("plain");
    posting("/there").run("plain", 1, "no operation succeeded");
    posting("/there").assert_passes("plain --set config.operations.a.succeeds=[302]");
}

fn pointer_that_never_matches_is_an_input_error() {
    let system = System::new("pointer", OPERATIONS);
    let run = |set, text| system.run(&format!("plain --set config.operations.{set}"), 2, text);
    run("create.result=/Id", r#"no response to `create` has `/Id`; one is {"id":1}"#);
    run("fetch.args.row.result=create/id", "config.operations.fetch.args.row: ");
}

fn redirects_are_followed_and_streams_respond_with_their_headers() {
    for (request, front, broken) in [
        ("GET back/here", "exec $S", "/here/"),
        ("GET front/there", "exec $R plain", "/here/"),
        ("GET back/events", "exec $S", "/events"),
    ] {
        let system = System { front, ..System::with_request("redirects", request) };
        system.assert_passes("plain");
        system.run(broken, 1, "has returned 500");
    }
    let text = System::with_request("redirects", "GET back/loop").run("plain", 0, "never GET back");
    assert!(text.contains("× too many redirects") && !text.contains('%'), "{text}");
}

fn literal_path_is_judged_apart_from_its_route() {
    let keys = "cluster.clients = 0\nchecks.responds_within = '1s'
        [[config.drivers]]\nname = 'load'\non = 'front'\nevery = '1s'
        command = ['sh', '-c',
            'for p in s3 ec2; do $S path /$p/a follow get {ip.back1} exit 0; done']";
    let system = System::new("literal", keys);
    system.run("/s3/a", 1, "`GET /s3/a` on back:80 failed every request");
    assert!(system.assert_passes("plain").contains("GET /*/a"));
}

fn stuck_links_warn_or_fail() {
    const DENY: &str = "plain --set checks.deny=['stuck-links']";
    let with = |front| System { front, ..System::with_request("links", "GET back/") };
    let dead = with("while $S expect 200 get {ip.back1} exit 0; do sleep 0.5; done; exec $S");
    dead.run("plain", 0, "stuck-links: `front` has had no connection to `back` since 0.5 s");
    dead.run(&format!("{DENY} --pin it.json"), 1, "VIOLATED: serves");
    dead.squall("shrink it.json --jobs 1 --out small.json", 0, "SHRUNK serves/stuck-link");
    dead.squall("verify small.json", 1, "STILL FAILS");

    let slow = with("while sleep 0.5; do $S expect 200 get {ip.back1} exit 0 || sleep 7; done");
    slow.run("plain", 0, "stuck-links: ");
    slow.run(DENY, 1, "failed by a denied warning");
    with("while sleep 0.5; do $S get {ip.back1} exit 0; done").assert_passes("plain");
    with("exec $S get {ip.back1}").assert_passes("plain");

    let drop = "plain --set faults=[{at='500ms',nodes='front',connection.action='drop'}] \
                --set checks.requests=[] --set checks.responds_within=1s";
    let server =
        format!("--set config.programs.back.command=['{}','listen','reply',':1']", *SERVER);
    let hung = with("exec $S to {ip.back1} redis 99 LPOP q");
    hung.run(
        &format!("{drop} {server}"),
        0,
        "`front` has waited for `back` to answer `LPOP` since",
    );
}

fn restart_policy_is_a_fix_but_a_disabled_worker_is_not() {
    const JOB: &str = "ready = { settles = '1s', completes = true }";
    let front = "while $S expect 200 get {ip.back1} exit 0; do sleep 0.5; done; exit 1";
    let system = System { front, ..System::with_request("edits", "GET back/") };
    system.run("plain", 1, "VIOLATED");
    let path = system.dir.join("it.toml");
    let text = fs::read_to_string(&path).expect("the scenario exists");
    let text = text.replace("after = ['back']", &format!("after = ['back'], {JOB}"));
    let edit = |old, new| fs::write(&path, text.replace(old, new)).expect("it is writable");
    edit(JOB, JOB);
    system.squall("run it.toml --seed 1 --pin it.json", 1, "VIOLATED");
    system.squall("verify --measure it.json", 0, "MEASURED");
    edit(JOB, "ready.settles = '1s', restart = 'always'");
    system.squall("verify it.json", 0, "FIXED");
    edit("while ", "sleep infinity; while ");
    system.squall("verify it.json", 4, "`front` sends nothing to `back` even without faults");
}

fn bare_connection_succeeds_during_the_boot() {
    let front = "exec $S listen reply no";
    let system = System { front, ..System::new("accept", "cluster.clients = 0") };
    system.run("plain --set config.programs.front.ports=[80]", 0, "100.0% connect front");
}

fn pass_names_what_it_did_not_reach() {
    let system = System { front: "exec $R plain", ..System::with_request("reach", "GET front/") };
    let text = system.run("plain", 0, "succeeded GET front/ unreached back requests");
    assert!(text.contains("no traffic reached back after the boot; add a request"), "{text}");
    let system =
        System { front: "exec $S listen reply no", ..System::new("reach", "cluster.clients = 0") };
    system.run("plain --set config.programs.front.ports=[80]", 0, "squall only opened connections");
}

fn boot_shows_its_logs_and_failed_requests() {
    let with = |front| System { front, ..System::with_request("boot", "GET back/") };
    let test = with("echo begins; exec $S path /rows/9 expect 200 follow get {ip.back1}");
    let options = "plain --logs --set config.programs.front.test=true";
    let text = test.run(options, 2, "`GET /rows/*` to back1:80 got 404");
    assert!(text.contains("[front] begins"), "{text}");
    let text =
        with("echo begins; sleep 2; echo continues; exec $S").run("plain --logs", 0, "boot ");
    assert_eq!(["begins", "continues"].map(|it| text.matches(it).count()), [1, 1], "{text}");
}

fn plan_of_an_earlier_release_keeps_its_rule() {
    let system = System::with_request("released", "POST back/rows");
    for (mode, code, expected) in [("locked", 0, "passed"), ("/rows", 1, "has returned 500")] {
        system.run(&format!("{mode} --once --pin it.json"), 1, "has returned");
        let path = system.dir.join("it.json");
        let text = fs::read_to_string(&path).expect("the repro exists");
        fs::write(path, text.replace("\"compares_recovery\": true,", "")).expect("it is writable");
        system.squall("run it.json --once --color never", code, expected);
    }
}
