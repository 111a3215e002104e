//! Checks how commands report, allow and deny warnings, and how they show observations.

use super::fixture_protocol::{OfficeProtocol, QUIET};
use super::harness::{CliEnv, TempDir, run_cli, run_cli_with_env};
use expect_test::expect;
use serde_json::Value;
use squall_cli::Catalogue;
use squall_engine::ids::{EventId, Time};
use squall_engine::plan::Plan;
use squall_engine::scenario::schema::TableDoc;
use squall_engine::scenario::{Document, ProtocolInfo, Scenario, ScenarioError, Waiver};
use squall_engine::sim::{EndedProcess, Observations, ProtocolWarning, RepeatedLine, RouteStats};
use squall_engine::subject::{PlanError, ProtocolSubject, RunOptions, RunOutput, Subject};
use squall_engine::units::Span;

const OFFICE: &dyn Subject = &ProtocolSubject::<OfficeProtocol>::new();
const NO_CLIENTS: &str = "--set cluster.clients=0 --set workload={} --set checks={}";

/// Wraps `office`, and adds observations to each run. To add warnings too, set `scenario.about` to
/// a list of warning codes, one for each seed, separated by slashes.
struct Observed;

impl Subject for Observed {
    fn run_with(&self, plan: &Plan, options: RunOptions<'_>) -> Result<RunOutput, PlanError> {
        let mut output = OFFICE.run_with(plan, options)?;
        let outcome = &mut output.report.outcome;
        outcome.stats.set_observations(&observations());
        let code = plan.scenario.about.split('/').nth(plan.seed as usize);
        if let Some(code) = code.filter(|code| !code.contains(' ')) {
            let (reason, sentence) = (code.to_string(), "it\u{7}happened".to_string());
            let (event, at) = (EventId::BEGINNING, Time::ZERO);
            outcome.oversights.push(ProtocolWarning { reason, sentence, event, at, times: 1 });
        }
        Ok(output)
    }

    squall_engine::forward_to_run_with!();

    fn about(&self) -> &'static str {
        OFFICE.about()
    }

    fn page(&self) -> &'static str {
        OFFICE.page()
    }

    fn facts(&self) -> ProtocolInfo {
        OFFICE.facts()
    }

    fn typed(&self, document: &Document) -> Result<(Scenario, Value), ScenarioError> {
        OFFICE.typed(document)
    }

    fn check(&self, name: &str, plan: &Plan) -> Result<(), ScenarioError> {
        OFFICE.check(name, plan)
    }

    fn default_config(&self) -> Value {
        OFFICE.default_config()
    }

    fn schema(&self) -> Value {
        OFFICE.schema()
    }

    fn config_keys(&self) -> TableDoc {
        OFFICE.config_keys()
    }
}

fn observations() -> Observations {
    let last_at = Time::ZERO + Span::millis(1500);
    let route =
        |client: &str, route: &str, [succeeded, rejected, failed, open]: [u64; 4]| RouteStats {
            errors: Default::default(),
            client: client.to_string(),
            server: "api1".to_string(),
            port: 80,
            route: route.to_string(),
            is_load: client == "load1",
            sent: succeeded + rejected + failed + open,
            succeeded,
            rejected,
            failed,
            open,
            latency_p50: (succeeded > 0).then_some(Span::millis(2)),
            latency_max: (succeeded > 0).then_some(Span::millis(30)),
            last_success: (succeeded > 0).then_some(last_at),
            last_error: (failed > 0).then(|| "503\n<b>".to_string()),
            availability: None,
        };
    let mut requests =
        ["GET /a", "GET /b", "GET /c"].map(|it| route("load1", it, [9, 0, 0, 0])).to_vec();
    requests.push(route("load1", "GET /missing", [0, 4, 0, 0]));
    requests.push(route("load1", "POST /<b>", [1, 0, 2, 0]));
    requests.push(route("worker1", "GET /jobs", [5, 0, 0, 1]));
    let [node, command, status, line] =
        ["api1", "cat <b>", "SIGSEGV", "\u{1b}[1m<b>"].map(String::from);
    Observations {
        requests,
        repeated_lines: vec![RepeatedLine { node: node.clone(), line, count: 40, last_at }],
        ended_processes: vec![EndedProcess { node, command, status, count: 2, last_at }],
        ..Observations::default()
    }
}

fn catalogue() -> Catalogue {
    Catalogue::new().with_protocols([&Observed as &dyn Subject]).scenario("office/quiet", QUIET)
}

/// Returns the output of a command that must end with `exit`.
#[track_caller]
fn run(arguments: &str, exit: u8) -> String {
    let output = run_cli(&catalogue(), arguments);
    assert_eq!(output.exit, exit, "{arguments}: {}{}", output.out, output.err);
    output.out
}

#[track_caller]
fn assert_once(text: &str, part: &str) {
    assert_eq!(text.matches(part).count(), 1, "{part}: {text}");
}

fn last_object(output: &str) -> Value {
    serde_json::from_str(output.lines().last().expect("there is output")).expect("it is JSON")
}

#[test]
fn every_code_is_described_and_accepted() {
    let (page, schema) = (run("describe warnings", 0), run("schema office", 0));
    for code in Waiver::ALL.iter().map(|code| code.name()) {
        assert!(page.contains(code) && schema.contains(code), "{code}");
        for key in ["allow", "deny"] {
            run(&format!("run office/quiet --set checks.{key}=['{code}']"), 0);
        }
    }
}

#[test]
fn warning_is_one_line_with_its_code_and_count() {
    let dir = TempDir::new("warning-lines");
    for command in ["run", &format!("sweep --out {}", dir.path().display())] {
        let codes = "--set scenario.about=idle-nodes/own-code/idle-nodes";
        let text = run(&format!("{command} office/quiet --seeds 4 {codes}"), 0);
        assert_once(&text, "  warning     idle-nodes in 2 of 4 runs: it happened (seed 0)\n");
        assert_once(&text, "  warning     own-code in 1 of 4 runs: it happened (seed 1)\n");
        assert_once(&text, "describe warnings");
    }
}

#[test]
fn denied_warning_fails_unless_it_is_allowed() {
    let dir = TempDir::new("denied");
    let sweep = format!("sweep --seeds 2 --out {}", dir.path().display());
    let unused = "--set faults=[{at='9ms',nodes='n2',crash={down='9ms'}}] \
                  --set chaos.wipe={every='100ms',down='10ms'}";
    for (setting, code) in
        [("--set scenario.about=idle-nodes", "idle-nodes"), (unused, "unused-faults")]
    {
        for command in ["run --seed 0", "run --seeds 2", &sweep] {
            let command = format!("{command} office/quiet {setting}");
            run(&format!("{command} --set checks.deny=['thread-panic']"), 0);
            assert_once(
                &run(&format!("{command} --deny-warnings"), 1),
                "failed by a denied warning",
            );
            let json = run(&format!("{command} --set checks.deny=['{code}'] --json"), 1);
            assert_eq!(last_object(&json)["exit"], 1);
            run(
                &format!("{command} --deny-warnings --set checks.allow=['{code}','idle-clients']"),
                0,
            );
        }
    }
}

#[test]
fn denial_reaches_repros_shards_and_expected_violations() {
    let dir = TempDir::new("denied-files");
    let (path, scenario) = (dir.path().display(), "office/quiet --set scenario.about=own-code");
    run(&format!("run {scenario} --seed 0 --pin {path}/a.json"), 0);
    run(&format!("run {path}/a.json --deny-warnings"), 1);
    run(&format!("run {path}/a.json {path}/a.json --deny-warnings"), 1);
    for (shard, exit) in [(1, 1), (2, 0)] {
        let part = format!("--seeds 4 --shard {shard}/2 --out {path}/{shard}");
        run(&format!("sweep {scenario} {part} --deny-warnings"), exit);
    }
    run(&format!("merge {path}/1 {path}/2 --out {path}/all"), 1);
    let junit = std::fs::read_to_string(format!("{path}/all/junit.xml")).expect("it was written");
    assert!(junit.contains("<failure") && junit.contains("own-code in 1 of 4 runs"), "{junit}");
    let expected = "--set config.bug=stale --set scenario.expect.violated=linearizable --seeds 5";
    run(&format!("run {scenario} {expected}"), 0);
    run(&format!("run {scenario} {expected} --deny-warnings"), 1);
}

#[test]
fn runs_are_vacuous_only_if_all_tested_nothing() {
    let command = "run office/quiet --set checks={} --set scenario.about";
    for code in ["no-packets", "no-successful-requests", "no-finished-drivers"] {
        for (seeds, exit, line) in [
            ("--seed 0", 0, format!("warning     {code}: it happened\n")),
            ("--seeds 2", 1, format!("vacuous     {code} in 2 runs: it happened (seed 0)\n")),
            ("--seeds 3", 0, format!("warning     {code} in 2 of 3 runs: it happened (seed 0)\n")),
        ] {
            let text = run(&format!("{command}={code}/{code} {seeds}"), exit);
            assert_once(&text, &line);
            assert_once(&text, "it happened");
        }
    }
    let mixed = format!("{command}=no-successful-requests/no-finished-drivers --seeds 2");
    assert_once(&run(&mixed, 1), "it happened");
    run(&format!("{mixed} --set checks.allow=['no-finished-drivers']"), 0);
}

#[test]
fn summaries_show_requests_with_problems_first() {
    let rows = |arguments: &str, columns| {
        let env = CliEnv { columns, ..CliEnv::default() };
        let output = run_cli_with_env(&catalogue(), &format!("run office/quiet {arguments}"), &env);
        assert_eq!(output.out.contains("  operations"), !arguments.contains(NO_CLIENTS));
        let start = output.out.find("  requests").expect(&output.err);
        let end = output.out.rfind("<b>\n").expect("the repeated line is shown");
        // `expect!` removes the indentation that all lines share.
        format!("{}\n", output.out[start + 2..end + 4].replace("\n  ", "\n"))
    };
    let summaries = [
        rows(NO_CLIENTS, None),
        rows(NO_CLIENTS, Some(80)),
        rows(&format!("{NO_CLIENTS} --seeds 3"), None),
        rows("--set config.bug=stale", None),
    ];
    expect![[r#"
          requests    34 sent by drivers, 28 ok, 4 rejected, 2 failed, 0 open
                      client   server   route         ok  rejected  failed  open   p50    max  last ok  error
                      load1    api1:80  POST /<b>      1         -       2     -  2 ms  30 ms    1.5 s  503 <b>
                      worker1  api1:80  GET /jobs      5         -       -     1  2 ms  30 ms    1.5 s  -
                      load1    api1:80  GET /missing   0         4       -     -     -      -        -  -
                      load1    api1:80  GET /a         9         -       -     -  2 ms  30 ms    1.5 s  -
                      load1    api1:80  GET /b         9         -       -     -  2 ms  30 ms    1.5 s  -
                      1 more in --json
          ended       2 × api1: cat <b> (SIGSEGV)
          repeated    40 × api1:  [1m<b>

          requests    34 sent by drivers, 28 ok, 4 rejected, 2 failed, 0 open
                      client   server   route         ok  rejected  failed  open
                      load1    api1:80  POST /<b>      1         -       2     -
                      worker1  api1:80  GET /jobs      5         -       -     1
                      load1    api1:80  GET /missing   0         4       -     -
                      load1    api1:80  GET /a         9         -       -     -
                      load1    api1:80  GET /b         9         -       -     -
                      1 more in --json
          ended       2 × api1: cat <b> (SIGSEGV)
          repeated    40 × api1:  [1m<b>

          requests    102 sent by drivers, 84 ok, 12 rejected, 6 failed, 0 open
                      client   server   route         ok  rejected  failed  open    max  error
                      load1    api1:80  POST /<b>      3         -       6     -  30 ms  503 <b>
                      worker1  api1:80  GET /jobs     15         -       -     3  30 ms  -
                      load1    api1:80  GET /missing   0        12       -     -      -  -
                      load1    api1:80  GET /a        27         -       -     -  30 ms  -
                      load1    api1:80  GET /b        27         -       -     -  30 ms  -
                      1 more in --json
          ended       6 × api1: cat <b> (SIGSEGV)
          repeated    120 × api1:  [1m<b>

          requests    6 sent between services, 5 ok, 0 rejected, 0 failed, 1 open
                      client   server   route      ok  open   p50    max  last ok
                      worker1  api1:80  GET /jobs   5     1  2 ms  30 ms    1.5 s
          ended       2 × api1: cat <b> (SIGSEGV)
          repeated    40 × api1:  [1m<b>

    "#]].assert_eq(&summaries.concat());
}

#[test]
fn json_and_report_have_all_observations() {
    let dir = TempDir::new("observations");
    let path = dir.path().display();
    let single = last_object(&run(&format!("run office/quiet --json --trace {path}/a.trace"), 0));
    assert_eq!(single["requests"][5]["last_success_ns"], 1_500_000_000);
    assert_eq!(single["ended_processes"][0]["status"], "SIGSEGV");
    assert!(single["measures"].get("program observations").is_none());
    let summary = last_object(&run("run office/quiet --json --seeds 3", 0));
    assert_eq!(summary["repeated_lines"][0]["count"], 120);
    let sweep =
        last_object(&run(&format!("sweep office/quiet --json --seeds 3 --out {path}/s"), 0));
    assert_eq!(sweep["observations"]["office/quiet"]["requests"], summary["requests"]);
    run(&format!("report {path}/a.trace --html {path}/a.html"), 0);
    let page = std::fs::read_to_string(format!("{path}/a.html")).expect("the report was written");
    for cell in ["GET /c", "POST /&lt;b&gt;", "cat &lt;b&gt;", " [1m&lt;b&gt;"] {
        assert_once(&page, &format!("<td>{cell}</td>"));
    }
}
