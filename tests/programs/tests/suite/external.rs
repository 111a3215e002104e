//! Tests of the external client, of ordinary tests, and of the fault-free run that both rely on.

use crate::harness::{printed, run_ok};
use crate::health::{Run, SERVER};
use squall::prelude::Span;

tests![
    route_must_work_again_after_the_faults,
    outage_counts_only_if_it_lasts,
    availability_names_the_preceding_fault,
    failure_without_faults_is_no_violation,
    every_replica_must_recover,
    protocol_of_each_port_is_discovered,
    routes_that_never_succeed_are_reported,
    declared_requests_work_in_any_scenario,
    ordinary_test_may_fail_only_during_the_faults,
    job_may_exit_but_a_worker_may_not,
    chaos_spares_only_load_generators,
    old_address_is_unreachable_if_the_fault_says_so,
    invalid_requests_are_refused,
];

const CRASH: &str =
    "[[faults]]\nat = '3s'\nnodes = 'web1'\ncrash = { down = '2s', unsynced = 'keep' }";
/// A shell command that fails unless `GET /` on `web1` returns 200.
const GET: &str = "$S expect 200 get {ip.web1} exit 0";
const SERVE: &str = "exec $S listen serve 200";

/// A scenario whose `web` nodes run a script, where `$S` is the test server. Fields hold TOML text.
#[derive(Clone, Copy)]
struct Site<'a> {
    nodes: &'a str,
    start: &'a str,
    /// The keys of `[config.programs.web]`, optionally followed by more tables.
    keys: &'a str,
    checks: &'a str,
    faults: &'a str,
}

const SITE: Site<'static> = Site {
    nodes: "web = 1",
    start: "ready",
    keys: "ports = [80]",
    checks: "recovers_within = '8s'",
    faults: CRASH,
};

impl Site<'_> {
    fn scenario(self, script: &str) -> String {
        let Site { nodes, start, keys, checks, faults } = self;
        format!(
            "format = 1
            scenario = {{ protocol = 'programs', duration = '12s', calm = '6s' }}
            cluster = {{ nodes = {{ {nodes} }}, clients = 0 }}
            [checks]\n{checks}\n[config]\nstart = '{start}'
            [config.programs.web]\ncommand = ['sh', '-c', '''{script}''']\n{keys}\n{faults}"
        )
        .replace("$S", &SERVER)
    }

    fn run(self, test: &str, script: &str) -> Run {
        Run::of(&format!("external-{test}"), script, &self.scenario(script))
    }
}

/// Returns a script that runs `first` until its node is restarted, and then `later`.
fn until_restart(first: &str, later: &str) -> String {
    format!("test -e up || {{ touch up; {first}; }}; {later}")
}

fn route_must_work_again_after_the_faults() {
    let run = |steps| SITE.run("again", &until_restart(SERVE, &format!("exec $S {steps}")));
    for (steps, problem) in [
        ("listen serve 502", "has returned 502 X"),
        ("listen serve 404", "has returned 404 X"),
        ("listen", "has failed (no response within 10s)"),
        ("sleep 1", "has failed (connection refused)"),
    ] {
        let sentence = format!("`GET web/` {problem} since 3.0 s; the faults ended");
        run(steps).assert_violates("serves/outage", &sentence);
    }
    run("listen then flaky serve 200").assert_violates("serves/outage", " times (500 X)");
    // A route that only ever had a client error must give that response again.
    let run = |later| SITE.run("again", &until_restart("exec $S listen serve 404", later));
    run("exec $S listen serve 502").assert_violates("serves/outage", "has returned 502");
    run("exec $S listen serve 404").assert_passes(&["no-successful-requests: "]);
}

fn outage_counts_only_if_it_lasts() {
    let run = |checks, seconds: u32| {
        let later = format!("timeout {seconds} $S listen serve 503; {SERVE}");
        Site { checks, ..SITE }.run("lasts", &until_restart(SERVE, &later))
    };
    run("", 58).assert_passes(&[]);
    // The outage must reach into the second half of the tries, which begins 8 s after the limit.
    run("", 66).assert_passes(&[]);
    run("", 71).assert_violates("serves/outage", "`checks.recovers_within` is 1m");
    run("recovers_within = false", 999).assert_passes(&[]);
}

fn availability_names_the_preceding_fault() {
    let run = SITE.run("available", SERVE);
    run.assert_passes(&[]);
    let availability = run.row("GET /").availability.expect("the route is external");
    assert!((780..=835).contains(&availability.per_mille()), "{availability:?}");
    let outage = availability.longest_outage.expect("the server was down");
    assert!((Span::secs(2)..Span::millis(2600)).contains(&outage.length), "{outage:?}");
    assert_eq!(outage.fault.as_deref(), Some("web crashed at 3.0 s"));
    let calm = Site { faults: "", ..SITE }.run("available", SERVE).row("GET /");
    assert_eq!(calm.availability.map(|it| it.per_mille()), Some(1000));
}

fn failure_without_faults_is_no_violation() {
    let run = |faults, change| {
        Site { faults, ..SITE }.run("control", &format!("exec $S listen then {change} serve 200"))
    };
    for faults in [CRASH, ""] {
        run(faults, "500").assert_passes(&["stops-succeeding: `GET web/` has returned 500"]);
        run(faults, "flaky").assert_passes(&[]);
    }
}

fn every_replica_must_recover() {
    let script = until_restart(SERVE, "exec $S listen serve 503");
    let run = |keys| Site { nodes: "web = 3", keys, ..SITE }.run("replicas", &script);
    run("ports = [80]").assert_violates("serves/outage", "`GET web1/` has returned 503");
    run("ports = [80]\nroles.any.since = 'elected'").assert_passes(&[]);
}

fn protocol_of_each_port_is_discovered() {
    for (first, later, route) in [
        ("grpc 00", "grpc 14", "`gRPC web/grpc.health.v1.Health/Check` has failed (gRPC UNAVAIL"),
        ("reply -ERR", "hang", "`connect web` has failed (no response"),
        ("sleep 15 serve 200", "serve 500", "`GET web/` has returned 500"),
    ] {
        let [first, later] = [first, later].map(|steps| format!("exec $S listen {steps}"));
        SITE.run("protocols", &until_restart(&first, &later))
            .assert_violates("serves/outage", route);
    }
    let keys = "ports = [80, 9229]\nready.command = ['true', 'curl \"localhost/orders\"||exit 1']";
    let script = until_restart(SERVE, "exec $S listen then drop-orders serve 200");
    Site { keys, ..SITE }.run("protocols", SERVE).assert_passes(&[]);
    Site { keys, ..SITE }.run("protocols", &script).assert_violates("serves/outage", "web/orders");
}

fn routes_that_never_succeed_are_reported() {
    for (steps, result) in [
        ("listen serve 502", "(502 X)"),
        ("listen serve 404", "(404 X); name one that does, as in --request 'GET web:80/PATH'"),
        ("sleep 1", "(connection refused)"),
    ] {
        let warning = format!("no-successful-requests: `GET web/` never succeeded {result}");
        SITE.run("never", &format!("exec $S {steps}")).assert_passes(&[&warning]);
    }
    Site { keys: "ports = [80, 82]", ..SITE }
        .run("never", &format!("$S peers serve 500 & {SERVE}"))
        .assert_passes(&["no-successful-requests: `GET web:82/` never succeeded (500 X)"]);
    Site { keys: "ports = [80, 82]", ..SITE }
        .run("never", &format!("$S peers hang & {SERVE}"))
        .assert_passes(&["idle-nodes: ", "unserved-route: `"]);
    Site { checks: "requests = ['GET web:82/a']", ..SITE }
        .run("never", &format!("$S peers serve 404 & {SERVE}"))
        .assert_passes(&["no-successful-requests: `GET web:82/a` never succeeded (404 X)"]);
}

fn declared_requests_work_in_any_scenario() {
    let checks = "recovers_within = '8s'\nrequests = ['POST web/orders {\"item\": 1}']";
    let site = Site { start: "boot", keys: "", checks, ..SITE };
    site.run("declared", SERVE).assert_passes(&[]);
    site.run("declared", &until_restart(SERVE, "exec $S listen then read-only serve 200"))
        .assert_violates("serves/outage", "`POST web/orders` has returned 500 X");
}

fn ordinary_test_may_fail_only_during_the_faults() {
    let service = |script: &str| {
        format!("[config.programs.suite]\ntest = true\ncommand = ['sh', '-c', '{script}']")
    };
    let driver = format!(
        "[config.programs.suite]\n[[config.drivers]]\nname = 'suite'\non = 'suite'\ntest = true
        command = ['sh', '-c', '{GET}']"
    );
    let site = Site { nodes: "web = 1, suite = 1", ..SITE };
    for keys in [&service(GET), &driver] {
        let site = Site { keys, ..site };
        let slow = until_restart(SERVE, &format!("timeout 7 $S listen serve 503; {SERVE}"));
        let run = site.run("suite", &slow);
        run.assert_passes(&[]);
        assert!(run.row("GET /").failed > 1);
        for later in ["exec $S listen serve 503", "exec $S listen"] {
            site.run("suite", &until_restart(SERVE, later)).assert_violates(
                "drivers/not-recovered",
                "the test `suite` on suite1 passed before",
            );
        }
        let error = printed("external-suite", 1, &site.scenario("exec $S listen serve 500"));
        assert!(error.contains("before any fault, the test `suite`"), "{error}");
    }
    Site { keys: &service("mkdir once"), ..site }.run("suite", SERVE).assert_passes(&[
        "unreached-services: ",
        "fails-without-faults: when it is repeated, the test `suite`",
    ]);
}

fn job_may_exit_but_a_worker_may_not() {
    let run = |script: &str| {
        let keys = format!(
            "ports = [80]\n[config.programs.job]\nready = {{ settles = '1s', completes = true }}
            command = ['sh', '-c', '{script}; echo done; echo']"
        );
        Site { nodes: "web = 1, job = 1", keys: &keys, ..SITE }.run("job", SERVE)
    };
    for script in ["true", "sleep 2", "$S admin sleep 8 exit 0"] {
        run(script).assert_passes(&[]);
    }
    run(&format!("while {GET}; do sleep 1.5; done")).assert_violates(
        "runs/ended",
        "keeps running in the same run without faults; its last lines: done",
    );
    run("$S listen sleep 8 exit 0").assert_violates("runs/ended", "ended with status 0");
}

fn chaos_spares_only_load_generators() {
    for (script, test, is_spared) in [
        ("while sleep 1; do $S get {ip.web1} exit 0; done", false, true),
        ("true", true, true),
        ("$S sleep 1 listen get {ip.web1}", false, false),
        ("$S sleep 1 to {ip.web1} redis 99 LPOP q", false, false),
    ] {
        let keys = &format!(
            "[config.programs.job]\nready = {{ settles = '3s', completes = true }}\ntest = {test}
            command = ['sh', '-c', '{script}']"
        );
        let faults = "[chaos]\ncrash = { every = '400ms', down = '100ms' }";
        let site = Site { nodes: "web = 1, job = 1", keys, faults, checks: "", ..SITE };
        let report = run_ok("external-spared", 1, &site.scenario(SERVE));
        let strikes = report["outcome"]["strikes"].as_array().expect("the run has faults");
        assert!(strikes.iter().any(|it| it["whom"] == "web1"), "{strikes:?}");
        assert_eq!(strikes.iter().all(|it| it["whom"] != "job1"), is_spared, "{script}");
    }
}

/// On a veth pair, Linux fails a connection to an unused address with EHOSTUNREACH after 3.1 s.
fn old_address_is_unreachable_if_the_fault_says_so() {
    for (unreachable, timeout, error) in [
        (true, "3.2", "no route to host"),
        (true, "2.9", "the client gave up"),
        (false, "3.2", "the client gave up"),
    ] {
        let script = format!("sleep 5; timeout {timeout} $S get {{ip.web1}}; exec $S");
        let keys = &format!("[config.programs.user]\ncommand = ['sh', '-c', '{script}']");
        let faults =
            &format!("[[faults]]\nat = '1s'\nnodes = 'web1'\naddress.unreachable = {unreachable}");
        let site = Site { nodes: "web = 1, user = 1", keys, faults, checks: "", ..SITE };
        let row = site.run("unreachable", SERVE).row("(failed connections)");
        assert_eq!(row.last_error.as_deref(), Some(error), "{script}");
    }
}

fn invalid_requests_are_refused() {
    for (request, problem) in [
        ("GET", "expected `METHOD SERVICE:PORT/PATH BODY`"),
        ("GET web/ -u ann", "unknown option `-u`"),
        ("GET web:http/", "expected `METHOD"),
        ("GET localhost:81/", "`localhost` is neither a node nor one of web"),
        ("GET https://web/", "squall sends no TLS"),
    ] {
        let checks = &format!("requests = ['{request}']");
        let error = printed("external-invalid", 1, &Site { checks, ..SITE }.scenario(SERVE));
        assert!(error.contains(":5:") && error.contains(problem), "{error}");
    }
}
