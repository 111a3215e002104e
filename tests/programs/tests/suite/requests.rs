//! Tests of the request table and of `checks.responds_within`, with requests that hang, fail or
//! stop coming, and with correct long polls.

use crate::health::{Case, LISTENS, PAIR, Run, SERVER};
use squall::prelude::{Span, Time};

tests![
    table_counts_each_route_and_client,
    route_that_breaks_fails_only_when_declared,
    other_routes_and_ids_do_not_hide_a_hang,
    slow_and_flaky_routes_pass_within_their_limits,
    long_polls_can_be_declared,
    routes_between_services_count_only_if_named,
    drivers_repeat_until_their_routes_recover,
    only_a_get_is_repeated_after_the_run,
    driver_that_stops_early_shortens_the_default_recovery,
    replicas_are_judged_together,
    driver_beside_its_server_is_followed,
    clients_that_stop_show_in_the_table,
    load_that_tests_nothing_is_reported_once,
];

const DECLARED: &str = "[checks]\nresponds_within = '3s'";
const CRASH: &str =
    "[[faults]]\nat = '3s'\nnodes = 'node1'\ncrash = { down = '1s', unsynced = 'keep' }";

/// Servers that run a script, and a driver on a node of its own. In the driver's script, `$N` is
/// the first server's address.
#[derive(Clone, Copy)]
struct Load<'a> {
    servers: u32,
    server_keys: &'a str,
    driver_keys: &'a str,
    faults: &'a str,
    checks: &'a str,
}

const ONCE: Load<'static> =
    Load { servers: 1, server_keys: "", driver_keys: "", faults: "", checks: DECLARED };
const REPEATED: Load<'static> = Load { driver_keys: "every = '1s'", ..ONCE };

impl Load<'_> {
    fn run(self, test: &str, server: &str, driver: &str) -> Run {
        let Load { servers, server_keys, driver_keys, faults, checks } = self;
        let rest = format!(
            "ready.port = 80\n{server_keys}
            [config.programs.load]\nenvironment = {{ S = '{}', N = '{{ip.node1}}' }}
            [[config.drivers]]\nname = 'load'\non = 'load'
            command = ['sh', '-c', '''{driver}; exit 0''']\n{driver_keys}\n{faults}\n{checks}",
            *SERVER
        );
        let cluster = format!("nodes = {{ node = {servers}, load = 1 }}, clients = 0");
        Case { cluster: &cluster, rest: &rest }.run(test, server)
    }
}

fn changing(change: &str) -> String {
    format!("exec $S listen then {change} serve 200")
}

/// Returns the script of a server that works until it is restarted, and then runs `script`.
fn after_restart(script: &str) -> String {
    format!("test -e up || {{ touch up; exec $S listen serve 200; }}; {script}")
}

fn table_counts_each_route_and_client() {
    let driver = "for i in 1 2 3; do $S path /orders/$i?n=1 get $N post $N exit 0; done";
    let run = ONCE.run("table", "exec $S listen delay 1 then read-only serve 200", driver);
    run.assert_passes(&[]);
    let (get, post) = (run.row("GET /orders/*"), run.row("POST /orders/*"));
    assert_eq!((&*get.client, &*get.server, get.port, get.is_load), ("load1", "node1", 80, true));
    assert_eq!((get.sent, get.succeeded, post.sent, post.succeeded, post.failed), (3, 3, 3, 1, 2));
    assert_eq!(post.last_error.as_deref(), Some("500 X"));
    assert_eq!(get.latency_p50.map(|it| it.as_nanos() / 100_000_000), Some(10));
    assert_eq!(get.last_success.map(|it| it.as_nanos() / 1_000_000_000), Some(5));
    let client = Case { cluster: "nodes = 1, clients = 1", ..LISTENS };
    let flaky = client.run("table", &changing("flaky")).row("GET /");
    assert!(flaky.client == "c1" && flaky.failed > 20 && flaky.succeeded > 20, "{flaky:?}");
    for (server, client, counts) in [
        ("grpc 00", "call", (1, 0, 0, 0)),
        ("grpc 09", "call", (0, 1, 0, 0)),
        ("grpc 02", "call", (0, 0, 1, 0)),
        ("grpc 13", "call", (0, 0, 1, 0)),
        ("", "call", (0, 0, 0, 1)),
        ("serve 408", "get", (0, 1, 0, 0)),
        ("reply anything", "notify", (1, 0, 0, 0)),
        ("", "notify", (0, 0, 0, 1)),
    ] {
        let script = format!(
            "test {{index}} = 2 || exec $S listen {server}; exec $S sleep 1 {client} {{ip.n1}}"
        );
        let run = PAIR.run("table", &script);
        run.assert_passes(&[]);
        let row = run.row("");
        assert_eq!((row.succeeded, row.rejected, row.failed, row.open), counts, "{script}");
    }
}

fn route_that_breaks_fails_only_when_declared() {
    let driver =
        |timeout| format!("$S get $N exit 0; timeout {timeout} $S path /orders post $N exit 0");
    let undeclared = Load { checks: "", ..REPEATED };
    for (change, error) in [
        ("read-only", "500 X"),
        ("drop-orders", "connection closed"),
        ("mute-posts", "the client gave up"),
        ("cancel-orders", "the client gave up"),
    ] {
        let run = REPEATED.run("breaks", &changing(change), &driver(1));
        run.assert_violates(
            "serves/failing-route",
            "`POST /orders` on node:80 failed every request",
        );
        run.assert_violates("serves/failing-route", error);
        let run = undeclared.run("breaks", &changing(change), &driver(1));
        run.assert_passes(&["idle-nodes: node1:80 failed every `POST /orders`"]);
    }
    // The driver reads these responses to their end, which never comes.
    let driver =
        "$S path /orders post $N exit 0; sleep 5; timeout 9 $S follow path /orders post $N";
    for change in ["block", "chunk", "half", "time-out", "event", "stall"] {
        let run = ONCE.run("breaks", &changing(&format!("{change}-orders")), driver);
        run.assert_violates("serves/slow-route", "did not respond within 3s");
    }
    let run = REPEATED.run("breaks", &changing("close"), "$S post $N exit 0");
    run.assert_violates("serves/failing-route", "(connection refused)");
    let driver = "$S path /v1.S/Ping call $N exit 0; timeout 4 $S path /v1.S/Order call $N exit 0";
    let run = REPEATED.run("breaks", "exec $S listen then mute-calls grpc 00", driver);
    run.assert_violates("serves/slow-route", "`gRPC /v1.S/Order`");
}

fn other_routes_and_ids_do_not_hide_a_hang() {
    for (change, steps) in
        [("block-order-1", "path /orders/1"), ("mute-writes", "write path /orders/3")]
    {
        let driver =
            format!("timeout 4 $S {steps} post $N exit 0; $S path /orders/2 post $N exit 0");
        let run = REPEATED.run("some-hang", &changing(change), &driver);
        run.assert_violates("serves/slow-route", "`POST /orders/*`");
        // If a request hangs during recovery, the driver is run again although it exits with 0.
        let run = Load { faults: CRASH, ..REPEATED }.run("some-hang", &changing(change), &driver);
        run.assert_violates("serves/slow-route", "`checks.recovers_within` is 30s");
    }
}

fn slow_and_flaky_routes_pass_within_their_limits() {
    for change in ["none", "slow-orders", "flaky", "large-orders"] {
        let run = REPEATED.run("tolerated", &changing(change), "$S path /orders post $N exit 0");
        run.assert_passes(&[]);
        assert!(run.row("POST /orders").succeeded > 4, "{change}");
    }
    let not_found = after_restart("exec $S listen serve 404");
    Load { faults: CRASH, ..REPEATED }
        .run("tolerated", &not_found, "$S post $N exit 0")
        .assert_passes(&[]);
}

fn long_polls_can_be_declared() {
    let driver = "$S get $N exit 0; $S path /orders/7/next?watch get $N exit 0";
    for change in ["poll-orders", "time-out-orders"] {
        let run =
            |server_keys| Load { server_keys, ..REPEATED }.run("polls", &changing(change), driver);
        run("").assert_violates("serves/slow-route", "`GET /orders/*/next`");
        run("long_polls = ['/orders/*/next']").assert_passes(&[]);
    }
}

fn routes_between_services_count_only_if_named() {
    let run = |keys: &str, server: &str, steps: &str| {
        let script =
            format!("test {{index}} = 2 || exec $S listen {server}; exec $S sleep 1 {steps}");
        Case { rest: &format!("{keys}\n{DECLARED}"), ..PAIR }.run("named", &script)
    };
    let (server, posts) = ("then mute serve 200", "path /orders post {ip.n1} sleep 5 post {ip.n1}");
    for keys in ["", "routes = ['/users']"] {
        let run = run(keys, server, posts);
        run.assert_passes(if keys.is_empty() { &[] } else { &["recovery-unchecked: "] });
        assert_eq!(run.row("POST /orders").open, 1);
    }
    run("routes = ['/']", server, posts).assert_violates("serves/slow-route", "`POST /orders`");
    let redis = run("routes = ['SET']", "then mute reply +OK", "to {ip.n1} redis 9 SET a");
    redis.assert_violates("serves/slow-route", "`SET` on node:80");
}

fn drivers_repeat_until_their_routes_recover() {
    // The node restarts as the storm ends. After the storm, a driver is not normally run again.
    let faults = &CRASH.replace("'3s'", "'11s'");
    let run = |checks: &str, seconds: u32| {
        let server = format!("timeout {seconds} $S listen serve 503; exec $S listen serve 200");
        Load { faults, checks, ..REPEATED }.run(
            "recovery",
            &after_restart(&server),
            "$S post $N exit 0",
        )
    };
    let recovered = run(DECLARED, 20);
    recovered.assert_passes(&[]);
    assert!(recovered.row("POST /").last_success > Some(Time::ZERO + Span::secs(32)));
    run(DECLARED, 40).assert_violates("serves/failing-route", "(503 X)");
    run(&format!("{DECLARED}\nrecovers_within = '5s'"), 20)
        .assert_violates("serves/failing-route", "is 5s");
    run(&format!("{DECLARED}\nrecovers_within = '45s'"), 40).assert_passes(&[]);
}

fn only_a_get_is_repeated_after_the_run() {
    let run = |method: &str, restarted: &str| {
        let driver = format!("$S {method} $N exit 0");
        Load { faults: CRASH, ..ONCE }.run("repeated-get", &after_restart(restarted), &driver)
    };
    run("get", "exec $S listen serve 500")
        .assert_violates("serves/failing-route", "(500 X, when squall");
    run("get", "exec $S listen")
        .assert_violates("serves/failing-route", "(no response, when squall");
    run("get", "exec $S listen sleep 25 serve 200").assert_passes(&[]);
    let warning = "recovery-unchecked: `responds_within` has no verdict: `POST /` on node:80";
    run("post", &changing("abort")).assert_passes(&[warning]);
    run("get", &changing("abort")).assert_violates("runs/ended", "SIGABRT");
}

fn driver_that_stops_early_shortens_the_default_recovery() {
    let run = |checks: &str, count: u32| {
        let driver = format!("for i in $(seq {count}); do $S post $N exit 0; sleep 1; done");
        Load { faults: CRASH, checks, ..ONCE }.run(
            "early-stop",
            &after_restart("exec $S listen serve 503"),
            &driver,
        )
    };
    run(DECLARED, 12).assert_violates("serves/failing-route", "`checks.recovers_within` is 3s");
    run(DECLARED, 6).assert_passes(&["recovery-unchecked: "]);
    run(&format!("{DECLARED}\nrecovers_within = '20s'"), 12)
        .assert_passes(&["recovery-unchecked: ", "idle-nodes: "]);
}

fn replicas_are_judged_together() {
    let run = |server_keys| {
        let (server, driver) =
            (after_restart("exec $S listen serve 503"), "$S post $N post {ip.node2} exit 0");
        Load { servers: 2, faults: CRASH, server_keys, ..REPEATED }.run("replicas", &server, driver)
    };
    run("").assert_passes(&["idle-nodes: node1:80 failed every `POST /`"]);
    run("roles.any.since = 'elected'").assert_passes(&[]);
}

fn driver_beside_its_server_is_followed() {
    let rest = format!(
        "ready.port = 80\n[[config.drivers]]\nname = 'load'\non = 'n1'\nevery = '1s'
        command = ['{}', 'get', '127.0.0.1', 'exit', '0']\n{DECLARED}",
        *SERVER
    );
    let run = |change: &str| {
        Case { rest: &rest, ..LISTENS }
            .run("beside", &format!("exec $S loopback then {change} serve 200"))
    };
    run("none").assert_passes(&[]);
    run("500").assert_violates("serves/failing-route", "`GET /` on node:80");
}

fn clients_that_stop_show_in_the_table() {
    let script = "test {index} = 2 || exec $S listen reply +OK; sleep 1
        $S to {ip.n1} redis 99 RPUSH q & exec $S to {ip.n1} redis 6 LPOP q";
    let run = PAIR.run("consumer", script);
    run.assert_passes(&[]);
    let last_second = |route| run.row(route).last_success.map(|it| it.as_nanos() / 1_000_000_000);
    assert_eq!((last_second("LPOP"), last_second("RPUSH")), (Some(6), Some(19)));
}

fn load_that_tests_nothing_is_reported_once() {
    let run =
        |server: &str, driver| REPEATED.run("vacuous", &format!("exec $S listen {server}"), driver);
    for (server, driver, problem) in [
        ("serve 404", "$S post $N exit 0", "`POST /` (404 X)"),
        ("serve 500", "$S post $N exit 0", "`POST /` (500 X)"),
        ("serve 200", "$S post 127.0.0.1 exit 0", "connection refused"),
        ("serve 200", "true", "they sent no packet"),
    ] {
        let warning =
            format!("no-successful-requests: no request of the drivers succeeded: {problem}");
        run(server, driver).assert_passes(&[&warning]);
    }
    run("reply anything", "$S notify $N exit 0").assert_passes(&["recovery-unchecked: "]);
    let killed = Load { faults: &CRASH.replace("node1", "load1"), ..ONCE };
    killed
        .run("vacuous", &changing("none"), "$S post $N")
        .assert_passes(&["no-finished-drivers: "]);
}
