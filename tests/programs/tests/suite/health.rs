//! Tests of servers that are dead or useless although a process is still running, and of correct
//! servers that look similar. `programs/server.c` builds a process tree from its arguments.

use crate::harness::{compiled, printed, run_ok};
use serde_json::Value;
use squall::engine::sim::{Observations, RouteStats, Stats};
use std::sync::LazyLock;

tests![
    death_of_a_daemon_ends_the_program,
    wrapper_names_the_signal_of_its_server,
    server_that_is_not_replaced_violates_runs,
    crashed_process_must_be_replaced_whatever_its_name,
    other_exits_without_a_port_warn_or_are_listed,
    server_that_dies_on_a_probe_violates_runs,
    declared_probe_must_pass_after_the_run,
    later_fault_does_not_hide_a_lost_server,
    periodic_job_is_no_crash_loop,
    exception_in_main_thread_is_a_panic,
    redirected_panics_and_memory_errors_are_seen,
    failing_node_is_named_in_each_decoded_protocol,
    standby_that_takes_over_is_not_idle,
    helpers_and_recycled_workers_may_exit,
    crashed_workers_are_counted,
    program_that_never_stays_up_violates_runs,
    exits_without_a_fault_are_counted,
    jobs_and_exits_during_faults_are_expected,
    surviving_a_panic_is_a_warning_or_a_violation,
    node_that_serves_nothing_is_named,
    loopback_listener_is_diagnosed,
    run_without_traffic_or_checks_is_reported,
    repeated_lines_are_listed_whatever_their_wording,
    servers_that_stop_accepting_violate_serves,
    one_server_that_stops_accepting_is_named,
    every_port_of_a_server_is_probed,
    server_that_no_client_asks_is_probed,
    stalls_do_not_use_up_default_timeouts,
    malformed_response_violates_runs_unless_the_client_is_wrong,
    probing_for_segmentation_offload_causes_no_warning,
];

pub(crate) static SERVER: LazyLock<String> = LazyLock::new(|| compiled("programs/server.c"));

/// A scenario whose nodes run a shell script, where `$S` is the test server. Fields hold TOML text.
#[derive(Clone, Copy)]
pub(crate) struct Case<'a> {
    pub(crate) cluster: &'a str,
    /// The keys of `[config.programs.node]`, optionally followed by more tables.
    pub(crate) rest: &'a str,
}

const PLAIN: Case<'static> = Case { cluster: "nodes = 1, clients = 0", rest: "" };
pub(crate) const LISTENS: Case<'static> = Case { rest: "ready.port = 80", ..PLAIN };
const WITH_CLIENTS: Case<'static> = Case { cluster: "nodes = 2, clients = 6", ..LISTENS };

pub(crate) const PAIR: Case<'static> = Case { cluster: "nodes = 2, clients = 0", rest: "" };

impl Case<'_> {
    fn scenario(self, script: &str) -> String {
        let Case { cluster, rest } = self;
        format!(
            "format = 1
            scenario = {{ protocol = 'programs', duration = '20s', calm = '8s' }}
            cluster = {{ {cluster} }}
            workload = {{ arrivals = {{ even = '6/s' }}, mix = {{ read = 1 }} }}
            [config]
            client = 'http'
            [config.programs.node]
            command = ['sh', '-c', '''{script}''']
            environment.S = '{}'
            {rest}",
            *SERVER
        )
    }

    pub(crate) fn run(self, test: &str, script: &str) -> Run {
        Run::of(&format!("health-{test}"), script, &self.scenario(script))
    }
}

pub(crate) struct Run {
    script: String,
    outcome: Value,
}

impl Run {
    /// Runs a scenario. Failed assertions quote `script`.
    pub(crate) fn of(name: &str, script: &str, scenario: &str) -> Run {
        Run { script: script.to_string(), outcome: run_ok(name, 1, scenario)["outcome"].take() }
    }

    /// Returns the run's warnings, except `no-packets`, which most of these tests cause.
    fn warnings(&self) -> Vec<String> {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_string();
        let warnings = self.outcome["oversights"].as_array().into_iter().flatten();
        let warnings = warnings.filter(|it| it["reason"] != "no-packets");
        warnings.map(|it| format!("{}: {}", text(&it["reason"]), text(&it["sentence"]))).collect()
    }

    fn observations(&self) -> Observations {
        let stats: Stats = serde_json::from_str(&self.outcome["stats"].to_string()).unwrap();
        stats.observations()
    }

    /// Returns the first row of the request table whose route begins with `route`.
    #[track_caller]
    pub(crate) fn row(&self, route: &str) -> RouteStats {
        let rows = self.observations().requests;
        let row = rows.iter().find(|row| row.route.starts_with(route));
        row.unwrap_or_else(|| panic!("{}: {rows:?}", self.script)).clone()
    }

    /// Asserts that the run passed without warnings and lists `count` server exits with `status`.
    #[track_caller]
    fn assert_lists_exits(&self, status: &str, count: u64) {
        self.assert_passes(&[]);
        let ended = self.observations().ended_processes;
        let own = ended.iter().find(|it| it.command.starts_with("programs") && it.status == status);
        assert_eq!(own.map(|it| it.count), Some(count), "{}: {ended:?}", self.script);
    }

    #[track_caller]
    pub(crate) fn assert_violates(&self, signature: &str, text: &str) {
        let violation = &self.outcome["ending"]["violated"];
        let field = |name: &str| violation[name].as_str().unwrap_or_default();
        let is_expected = format!("{}/{}", field("property"), field("reason")) == signature;
        let ending = &self.outcome["ending"];
        assert!(is_expected && field("sentence").contains(text), "{}: {ending}", self.script);
    }

    /// Asserts that the run passed with exactly one warning for each prefix in `expected`, and no
    /// other warning.
    #[track_caller]
    pub(crate) fn assert_passes(&self, expected: &[&str]) {
        assert_eq!(self.outcome["ending"], "passed", "{}", self.script);
        let warnings = self.warnings();
        let matches = warnings.iter().zip(expected).all(|(actual, it)| actual.starts_with(it));
        assert!(matches && warnings.len() == expected.len(), "{}: {warnings:#?}", self.script);
    }
}

fn death_of_a_daemon_ends_the_program() {
    for (case, steps, text) in [
        (LISTENS, "daemon listen sleep 2 abort", "sh on n1 was ended by SIGABRT"),
        (LISTENS, "daemon helper listen sleep 2 abort", "sh on n1 was ended by SIGABRT"),
        (LISTENS, "listen daemon daemon worker sleep 2 segv", "sh on n1 was ended by SIGSEGV"),
        (LISTENS, "helper daemon listen sleep 2 close exit 3", "sh on n1 ended with status 3"),
        (PLAIN, "daemon helper sleep 2 exit 3", "sh on n1 ended with status 3"),
        (PLAIN, "helper daemon sleep 2 abort", "sh on n1 was ended by SIGABRT"),
    ] {
        for script in [format!("exec $S {steps}"), format!("$S {steps}; sleep 1")] {
            let run = case.run("daemon", &script);
            run.assert_violates("runs/ended", text);
            assert_eq!(run.warnings(), [""; 0], "{script}");
        }
    }
}

fn wrapper_names_the_signal_of_its_server() {
    for (case, script, status) in [
        (LISTENS, "$S listen sleep 2 abort; exit $?", 134),
        (LISTENS, "$S listen sleep 2 abort & wait", 0),
        (PLAIN, "$S sleep 2 abort | cat", 0),
    ] {
        let run = case.run("wrapper", script);
        run.assert_violates("runs/ended", &format!("ended with status {status} after its process"));
        run.assert_violates("runs/ended", "was ended by SIGABRT");
        assert_eq!(run.warnings(), [""; 0], "{script}");
    }
}

fn server_that_is_not_replaced_violates_runs() {
    for (case, script, text) in [
        (LISTENS, "$S listen sleep 2 abort & sleep 999", "was ended by SIGABRT"),
        (LISTENS, "$S listen daemon sleep 2 exit 1; sleep 999", "ended with status 1"),
        (LISTENS, "exec $S listen helper sleep 2 exit 0", "ended with status 0"),
        (PLAIN, "$S listen sleep 2 segv & sleep 999", "was ended by SIGSEGV"),
    ] {
        let text = format!("{text}, and none can take over port 80 within 30s");
        case.run("lost", script).assert_violates("runs/ended", &text);
    }
    for script in [
        "$S listen sleep 2 abort; while sleep 1; do :; done",
        "$S listen worker sleep 2 abort & sleep 999",
    ] {
        let text = "was ended by SIGABRT, and none took over port 80 within 30s";
        LISTENS.run("lost", script).assert_violates("runs/ended", text);
    }
}

fn crashed_process_must_be_replaced_whatever_its_name() {
    let always = Case { rest: "restart = 'always'", ..PLAIN };
    for (case, script) in [
        (PLAIN, "$S sleep 2 abort; sleep 999"),
        (PLAIN, "cp $S sync; ./sync sleep 2 segv; sleep 999"),
        (PLAIN, "cp $S sleep; ./sleep sleep 2 segv; while sleep 1; do :; done"),
        (PLAIN, "while sleep 1; do $S segv; done"),
        (PLAIN, "$S sleep 2 segv & $S sleep 2 segv; sleep 1; $S"),
        (LISTENS, "$S sleep 19 segv & exec $S listen"),
        (always, "$S sleep 2 abort; sleep 999"),
    ] {
        case.run("crashed", script).assert_violates("runs/ended", "is not replaced within 30s");
    }
    for script in ["$S sleep 2 segv; sleep 25; $S", "$S segv; sleep 1; $S exit 0; sleep 999"] {
        PLAIN.run("crashed", script).assert_passes(&["unexpected-exit: n1 had 1 unexpected exit"]);
    }
    let allowed = Case { rest: "[checks]\nallow = ['unexpected-exit']", ..PLAIN };
    allowed.run("crashed", "$S sleep 2 abort; sleep 999").assert_lists_exits("SIGABRT", 1);
}

fn other_exits_without_a_port_warn_or_are_listed() {
    let prints = Case { rest: "ready.prints = 'up'", ..PLAIN };
    for (case, script) in [
        (PLAIN, "$S listen sleep 2 exit 1 & while sleep 1; do :; done"),
        (prints, "$S print up sleep 2 exit 1; tail -f /dev/null"),
        (PLAIN, "exec $S daemon helper sleep 2 exit 0"),
        (PLAIN, "exec $S helper sleep 2 exit 0"),
        (PLAIN, "$S & $S sleep 2 exit 1; wait"),
        (PLAIN, "(sleep 2; exit 1); sleep 999"),
        (PLAIN, "exec $S daemon worker sleep 2 exit 0"),
    ] {
        let run = case.run("portless", script);
        run.assert_passes(&["ambiguous-exit: n1 ran `"]);
        assert!(run.warnings()[0].contains("set `ready.port`"));
    }
    for (script, status, count) in [
        ("$S exit 1; sleep 999", "status 1", 1),
        ("$S sleep 2 exit 0; sleep 999", "status 0", 1),
        ("exec $S respawn sleep 3 exit 1", "status 1", 6),
        ("exec $S helper exit 0", "status 0", 1),
        ("$S exit 1 & sleep 1; $S", "status 1", 1),
        ("$S & sleep 0.1; $S print a exit 0; $S print b exit 0; wait", "status 0", 2),
        ("$S peers & $S listen sleep 2 exit 0; wait", "status 0", 1),
        ("for i in $(seq 6); do $S sleep 1 exit 0; done; sleep 999", "status 0", 6),
    ] {
        PLAIN.run("portless", script).assert_lists_exits(status, count);
    }
    for script in [
        "exec $S daemon daemon helper",
        "$S exit 1; $S sleep 2 exit 0; $S",
        "$S & for i in $(seq 99); do sleep 1; $S path $i exit 0; done",
        "$S exit 0; exec $S",
        "($S exit 0; $S) & wait",
        "$S daemon; sleep 999",
        "exec $S respawn sleep 1 exit 0",
        "while true; do $S sleep 2 exit 0; sleep 5; done",
        "grep -q absent /etc/hosts; sleep 999",
    ] {
        PLAIN.run("portless", script).assert_passes(&[]);
    }
}

fn server_that_dies_on_a_probe_violates_runs() {
    for (case, script) in [
        (LISTENS, "exec $S listen accept abort"),
        (PLAIN, "exec $S listen accept exit 0"),
        (LISTENS, "$S listen accept exit 1; while sleep 1; do :; done"),
    ] {
        case.run("dies", script).assert_violates("runs/ended", "while squall probed");
    }
    let restarts = Case { rest: "ready.port = 80\nrestart = 'always'", ..PLAIN };
    restarts.run("dies", "exec $S listen accept abort").assert_passes(&["unexpected-exit: n1"]);
}

fn declared_probe_must_pass_after_the_run() {
    let http = "ready = { port = 80, http = '/' }";
    for (rest, script, text) in [
        (http, "exec $S listen then 500 serve 200", "got status 500"),
        (http, "exec $S listen then mute serve 200", "got no HTTP response"),
        ("ready.command = ['test', '-e', 'ok']", "touch ok; sleep 5; rm ok; exec $S", "status 1"),
        ("ready.port = 80", "exec $S listen close", "refused new connections"),
    ] {
        Case { rest, ..PLAIN }.run("reprobed", script).assert_violates("runs/unhealthy", text);
        let rest = &format!("{rest}\nhealthcheck = false");
        Case { rest, ..PLAIN }.run("reprobed", script).assert_passes(&[]);
    }
    let recovers = "timeout 40 $S listen then 500 serve 200; exec $S listen serve 200";
    Case { rest: http, ..PLAIN }.run("reprobed", recovers).assert_passes(&[]);
}

fn later_fault_does_not_hide_a_lost_server() {
    let rest = "ready.port = 80
        [[faults]]\nat = '6s'\nnodes = 'n1'\ncrash = { down = '1s', unsynced = 'keep' }";
    let run = |rest_of_wrapper: &str| {
        let first = format!("touch up; $S listen sleep 2 exit 0; {rest_of_wrapper}");
        Case { rest, ..PLAIN }.run("hidden", &format!("test -e up && exec $S listen; {first}"))
    };
    run("sleep 999").assert_violates("runs/ended", "lost its server");
    run("while sleep 1; do :; done").assert_passes(&["unexpected-exit: n1 lost its server"]);
    run("sleep 1; $S listen").assert_passes(&[]);
}

fn periodic_job_is_no_crash_loop() {
    let case = Case { rest: "restart = 'always'\n[checks]\nallow = ['unexpected-exit']", ..PLAIN };
    case.run("job", "exit 0").assert_passes(&[]);
    case.run("job", "sleep 0.2").assert_passes(&[]);
    case.run("job", "exec $S listen exit 0").assert_violates("runs/crash-loop", "in a row");
}

/// The test imitates Python's built-in traceback printer, which writes the last line in pieces.
fn exception_in_main_thread_is_a_panic() {
    let script = |frame: &str, ending: &str| {
        format!("$S warn 'Traceback (most recent call last):' warn '  File a, in {frame}' {ending}")
    };
    let case = Case { rest: "fail_on = ['{panic}']", ..PLAIN };
    let pieces = "piece KeyError warn ': 1'";
    let run = case.run("main", &script("<module>", pieces));
    run.assert_violates("logs/panic", "Exception in the main thread: KeyError: 1");
    case.run("main", &script("<module>", "warn KeyError")).assert_passes(&[]);
    case.run("main", &script("__del__", pieces)).assert_passes(&[]);
    case.run("main", &script("<module>", &format!("{pieces} exit 1; exec $S"))).assert_passes(&[]);
}

fn redirected_panics_and_memory_errors_are_seen() {
    for target in ["2>log", "2>&1 | cat"] {
        let script = format!("$S warn 'thread w panicked at a.rs:4:9: full' {target}");
        let warning = "thread-panic: n1 kept running after a panic: thread w";
        PLAIN.run("redirected", &script).assert_passes(&[warning]);
    }
    let script = "echo '==7==ERROR: AddressSanitizer: heap-use-after-free' >asan.$$; sleep 999";
    PLAIN.run("redirected", script).assert_violates("logs/panic", "AddressSanitizer");
}

fn failing_node_is_named_in_each_decoded_protocol() {
    let run = |server: &str, steps: &str| {
        let script = format!(
            "test {{index}} = 1 && exec $S {server}; while sleep 1; do $S {steps} exit 0; done"
        );
        PAIR.run("protocols", &script)
    };
    let redis = "to {ip.n1} redis 1 GET a";
    for (server, steps, route) in [
        ("listen reply -LOADING", redis, "`GET`"),
        ("listen grpc 14", "call {ip.n1}", "`gRPC /`"),
        ("listen serve 500", "post {ip.n1}", "`POST /`"),
        ("listen then 500 serve 200", "get {ip.n1}", "`GET /`"),
        ("sleep 1", "notify {ip.n1}", "connection"),
    ] {
        run(server, steps).assert_passes(&[&format!("idle-nodes: n1:80 failed every {route}")]);
    }
    run("listen reply -MOVED", redis).assert_passes(&[]);
    run("listen grpc 05", "call {ip.n1}").assert_passes(&[]);
    run("listen", "notify {ip.n1}").assert_passes(&[]);
    run("sleep 9 listen serve 200", "get {ip.n1}").assert_passes(&[]);
}

fn standby_that_takes_over_is_not_idle() {
    let script =
        "test {index} = 1 && exec $S print elected listen serve 200; exec $S listen serve 503";
    let rest = "roles.primary.since = 'elected'";
    Case { rest, ..WITH_CLIENTS }.run("standby", script).assert_passes(&[]);
    let rest = "roles.primary.since = 'elected'
        [[faults]]\nat = '4s'\nnodes = 'n1'\ncrash = { down = '1s', unsynced = 'keep' }";
    let script = "test {index} = 3 && while sleep 1; do $S get {ip.n1} get {ip.n2} exit 0; done
        test -e up && exec $S listen serve 503; touch up
        test {index} = 1 || timeout 5 $S listen serve 503; exec $S listen serve 200";
    Case { cluster: "nodes = 3, clients = 0", rest }.run("standby", script).assert_passes(&[]);
}

fn helpers_and_recycled_workers_may_exit() {
    for script in [
        "exec $S listen daemon daemon worker",
        "exec $S listen respawn sleep 1 exit 0",
        "exec $S respawn listen sleep 3 exit 0",
        "$S admin sleep 1 exit 0 & $S listen &",
        "$S listen & sleep 1; kill $!; sleep 2; exec $S listen",
        "$S listen sleep 3 exit 0 & sleep 1; $S listen &",
    ] {
        LISTENS.run("workers", script).assert_passes(&[]);
    }
}

fn crashed_workers_are_counted() {
    let counted = "unexpected-exit: n1 had 3 unexpected exits: the first time, it had a process";
    LISTENS.run("crashes", "exec $S listen respawn sleep 6 segv").assert_passes(&[counted]);
    let workers = |seconds: u32| {
        LISTENS.run("crashes", &format!("exec $S listen respawn sleep {seconds} exit 1"))
    };
    workers(3).assert_lists_exits("status 1", 6);
    let rest = "ready.port = 80\n[[faults]]\nat = '1s'\nfor = '1ms'\nnodes = 'n1'\npause = {}";
    let consumer = |status: u32| {
        let script = format!("$S sleep 3 exit {status} & exec $S listen");
        Case { rest, ..PLAIN }.run("consumer", &script)
    };
    consumer(1).assert_lists_exits("status 1", 1);
    consumer(0).assert_lists_exits("status 0", 1);
    let once = "unexpected-exit: n1 had 1 unexpected exit";
    LISTENS.run("crashes", "$S listen sleep 2 exit 1; sleep 1; $S listen").assert_passes(&[once]);
    LISTENS.run("crashes", "$S sleep 1 exit 1 & $S listen &").assert_lists_exits("status 1", 1);
}

fn program_that_never_stays_up_violates_runs() {
    for (rest, script) in [
        ("restart = 'always'", "exit 1"),
        ("restart = 'always'\nready.port = 80", "exec $S listen exit 0"),
        ("restart = 'on-failure'", "sleep 2; exit 1"),
        ("restart = 'on-failure'\nready.prints = 'up'", "sleep 12; echo up; exit 1"),
        ("restart = 'on-failure'\nready.port = 80", "$S listen sleep 2 abort & wait"),
        ("ready.port = 80", "while true; do $S listen sleep 2 exit 1; done"),
    ] {
        Case { rest, ..PLAIN }.run("loop", script).assert_violates("runs/crash-loop", "in a row");
    }
}

fn exits_without_a_fault_are_counted() {
    let case = Case { rest: "restart = 'always'", ..PLAIN };
    let thrice = "unexpected-exit: n1 had 3 unexpected exits: the first time, it ended with status";
    case.run("counted", "sleep 5; exit 0").assert_passes(&[thrice]);
    let settles = "echo >>starts; test $(wc -l <starts) -gt 3 || exit 1; sleep 999";
    case.run("counted", settles).assert_passes(&[thrice]);
    let quoted = "unexpected-exit: n1 had 1 unexpected exit: it ended with status 2; it printed: \
                  panic: no";
    case.run("counted", "sleep 15; echo panic: no; exit 2").assert_passes(&[quoted]);
    let stays_down = Case { rest: "restart = 'on-failure'\nready.port = 80", ..PLAIN };
    stays_down.run("counted", "$S listen sleep 2 exit 0").assert_passes(&["unexpected-exit"]);
}

fn jobs_and_exits_during_faults_are_expected() {
    let job = Case { rest: "restart = 'on-failure'", ..PLAIN };
    job.run("expected", "$S listen & sleep 1; kill $!").assert_passes(&[]);
    let rest = "restart = 'on-failure'\nfail_on = ['{panic}']
        [[faults]]\nat = '1s'\nfor = '8s'\nnodes = 'n1'\ndisk = { full = true }";
    let script = "while head -c 9999 /dev/zero >>data; do sleep 1; done
        echo \"thread 'main' panicked at a.rs:1:1: no space\"; exit 101";
    let run = Case { rest, ..PLAIN }.run("expected", script);
    run.assert_passes(&[]);
    let without_restart = Case { rest: rest.split_once('\n').unwrap_or_default().1, ..PLAIN };
    without_restart.run("expected", script).assert_violates("runs/ended", "no space");
}

fn surviving_a_panic_is_a_warning_or_a_violation() {
    let script = "sleep 1; echo \"thread 'w' panicked at a.rs:4:9:\"; echo queue 7 full; sleep 999";
    let quote = "n1 kept running after a panic: thread 'w' panicked at a.rs:4:9: queue 7 full";
    PLAIN.run("panic", script).assert_passes(&[&format!("thread-panic: {quote}")]);
    let run = Case { rest: "fail_on = ['{panic}']", ..PLAIN }.run("panic", script);
    run.assert_violates("logs/panic", quote);
    assert_eq!(run.outcome["cause"], "thread 'w' panicked at a.rs:…: queue … full");
}

fn node_that_serves_nothing_is_named() {
    let second = |steps: &str| {
        format!("test {{index}} = 1 && exec $S listen serve 200; echo standby; exec $S {steps}")
    };
    let idle = "idle-nodes: n2";
    WITH_CLIENTS.run("idle", &second("listen serve 503")).assert_passes(&[idle]);
    WITH_CLIENTS.run("idle", &second("listen")).assert_passes(&[idle]);
    WITH_CLIENTS.run("idle", &second("listen serve 200")).assert_passes(&[]);
    for rest in ["roles.standby.since = 'standby'", "[checks]\nallow = ['idle-nodes']"] {
        Case { rest, ..WITH_CLIENTS }.run("idle", &second("listen serve 503")).assert_passes(&[]);
    }
    let proxy = "test {index} = 3 && exec $S sleep 1 get {ip.n2} get {ip.n1}; ".to_string();
    let case = Case { cluster: "nodes = 3, clients = 0", ..PLAIN };
    let rows = case.run("idle", &(proxy + &second("listen serve 503"))).observations().requests;
    let failures: Vec<_> = rows.iter().map(|row| (row.server.as_str(), row.failed)).collect();
    assert_eq!(failures, [("n1", 0), ("n2", 1)]);
}

fn loopback_listener_is_diagnosed() {
    let problem = "fail because the server listens on loopback only, at 127.0.0.1:80";
    let run = WITH_CLIENTS.run("loopback", "exec $S loopback serve 200");
    run.assert_violates("serves/never-served", &format!("connections to n1, n2 {problem}"));
    let probed = Case { rest: "ready = { port = 80, http = '/' }", ..PLAIN };
    probed.run("loopback", "exec $S loopback serve 200").assert_violates("runs/not-ready", problem);
    let peers = Case { cluster: "nodes = 2, clients = 0", ..PLAIN };
    let run = peers.run("loopback", "exec $S loopback sleep 1 get {peers}");
    run.assert_passes(&[&format!("loopback-only: connections to n1, n2 {problem}")]);
    WITH_CLIENTS.run("loopback", "exec $S admin listen serve 200").assert_passes(&[]);
    WITH_CLIENTS
        .run("loopback", "exec $S loopback sleep 1 close listen serve 200")
        .assert_passes(&[]);
}

fn run_without_traffic_or_checks_is_reported() {
    let rest = "[[config.final_checks]]\nname = 'a'\non = 'n1'\ncommand = ['true']";
    for (case, script, is_vacuous) in [
        (PAIR, "sleep 999", true),
        (
            Case { rest: "ready = { port = 80, http = '/' }", ..PLAIN },
            "exec $S listen serve 200",
            true,
        ),
        (PAIR, "exec $S get {peers}", false),
        (PLAIN, "$S listen serve 200 & exec $S sleep 1 get 127.0.0.1", false),
        (Case { rest, ..PAIR }, "sleep 999", false),
        (Case { rest: "restart = 'on-failure'", ..PLAIN }, "sleep 1", false),
    ] {
        let run = case.run("silent", script);
        run.assert_passes(&[]);
        assert_eq!(run.outcome["oversights"][0]["reason"] == "no-packets", is_vacuous, "{script}");
    }
}

fn repeated_lines_are_listed_whatever_their_wording() {
    for line in ["waiting for jobs", "deadlock detected", "installing snapshot"] {
        let script = format!("echo up; for i in $(seq 99); do sleep 3; echo {line} $i; done");
        let run = PLAIN.run("repeats", &script);
        run.assert_passes(&[]);
        let lines = run.observations().repeated_lines;
        let lines: Vec<_> = lines.into_iter().map(|it| (it.line, it.count)).collect();
        assert_eq!(lines, [(format!("{line} 6"), 6)]);
    }
}

fn servers_that_stop_accepting_violate_serves() {
    let single = Case { cluster: "nodes = 1, clients = 1", ..LISTENS };
    for (change, text) in [
        ("close", "n1 refused new connections on port 80"),
        ("stop", "n1 listened on port 80, but accepted no connection"),
    ] {
        let script = format!("exec $S listen then {change} serve 200");
        single.run("accept", &script).assert_violates("serves/not-accepting", text);
        let unchecked = Case { rest: "[checks]\nrecovers_within = false", ..single };
        unchecked.run("accept", &script).assert_passes(&[&format!("idle-nodes: {text}")]);
    }
    single.run("accept", "exec $S listen serially").assert_passes(&[]);
}

fn one_server_that_stops_accepting_is_named() {
    let script = "test {index} = 1 && exec $S listen serve 200
        exec $S print demoted listen then close serve 200";
    WITH_CLIENTS.run("closed", script).assert_violates("runs/unhealthy", "n2 refused new");
    Case { rest: "", ..WITH_CLIENTS }.run("closed", script).assert_passes(&["idle-nodes: n2"]);
    for rest in ["roles.standby.since = 'demoted'", "[checks]\nallow = ['idle-nodes']"] {
        let rest = &format!("ready.port = 80\n{rest}");
        Case { rest, ..WITH_CLIENTS }.run("closed", script).assert_passes(&[]);
    }
    for case in [LISTENS, PLAIN] {
        case.run("closed", "exec $S listen hang").assert_passes(&["idle-nodes: n1 listened on"]);
        case.run("closed", "exec $S listen defer serve 200").assert_passes(&[]);
        case.run("closed", "exec $S listen close sleep 24 listen").assert_passes(&[]);
    }
}

fn every_port_of_a_server_is_probed() {
    for case in [LISTENS, PLAIN] {
        let run = case.run("ports", "exec $S peers listen serve 200");
        run.assert_passes(&["idle-nodes: n1 listened on port 82, but accepted no connection"]);
        case.run("ports", "exec $S peers close listen serve 200").assert_passes(&[]);
    }
}

/// The single client uses only one of the two nodes, so only a probe can find the other broken.
fn server_that_no_client_asks_is_probed() {
    let case = Case { cluster: "nodes = 2, clients = 1", ..LISTENS };
    for (change, text) in [("mute", "no response"), ("500", "500 X")] {
        let is_named = |index: u32| {
            let script = format!(
                "test {{index}} = {index} && exec $S listen then {change} serve 200
                exec $S listen serve 200"
            );
            let warning = format!("idle-nodes: n{index} failed a read on port 80 ({text})");
            case.run("unasked", &script).warnings().iter().any(|it| it.starts_with(&warning))
        };
        assert!(is_named(1) || is_named(2), "{change}");
    }
}

fn stalls_do_not_use_up_default_timeouts() {
    let rest = "ready.prints = 'up'
        limits = { stall = '50%', max_stall = '1s' }
        [[config.final_checks]]
        name = 'slow'
        on = 'n1'
        command = ['sh', '-c', 'seq 40 | xargs -n1']";
    let scenario = Case { rest, ..PLAIN }.scenario("seq 40 | xargs -n1; echo up; exec $S");
    let scenario = scenario.replace("client = 'http'", "start = 'ready'");
    assert_eq!(run_ok("health-stalled-start", 1, &scenario)["outcome"]["ending"], "passed");
    for cluster in ["nodes = 1, clients = 0", "nodes = 1, clients = 1"] {
        let rest = "ready.port = 80\nlimits = { stall = '50%', max_stall = '40ms' }";
        let run = Case { cluster, rest }
            .run("stalled-boot", "seq 400 | xargs -n1 true; exec $S listen serially");
        run.assert_passes(&["late-start: under `limits.stall`, n1 took"]);
    }
}

fn malformed_response_violates_runs_unless_the_client_is_wrong() {
    let run = WITH_CLIENTS.run("malformed", "exec $S listen then garbage serve 200");
    run.assert_violates("runs/malformed-response", "with `garbage`; expected an HTTP status line");
    let run = WITH_CLIENTS.run("malformed", "exec $S listen serve abc");
    run.assert_violates("runs/malformed-response", "expected an HTTP status line");
    let output = printed("health-mismatch", 1, &WITH_CLIENTS.scenario("exec $S listen reply +OK"));
    assert!(output.contains("seed 1: n") && output.ends_with("an HTTP status line\n"), "{output}");
}

fn probing_for_segmentation_offload_causes_no_warning() {
    PLAIN.run("gso", "exec $S gso").assert_passes(&[]);
}
