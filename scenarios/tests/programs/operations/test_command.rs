//! Tests `squall test`. How far a test gets depends on the machine, so no assertion does.

use super::Project;
use super::comparisons::{STOCK, project};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};
use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

const TEST: &str = "test it.toml --jobs 1";
/// A program that computes for ever, so that the tracer never answers its first request.
const ENDLESS: &str = "format = 1
    scenario = { protocol = 'programs', duration = '1s' }
    cluster.nodes.app = 1
    config.programs.app = { command = ['sh', '-c', 'while :; do :; done'], ready.port = 80 }";
const API: &str = "--api api.yaml";

pub(super) fn read_json(project: &Project, path: &str) -> Value {
    let text = fs::read_to_string(project.0.join(path)).expect("the file is written");
    text.parse().expect("the file is JSON")
}

pub(super) fn read_result(project: &Project, out: &str) -> Value {
    read_json(project, &format!("{out}/summary.json"))["test"].take()
}

fn endless_project(name: &str) -> Project {
    let project = Project::new(name, ENDLESS);
    let description = "swagger: '2.0'\npaths: { /items: { post: {} } }\n";
    fs::write(project.0.join("api.yaml"), description).expect("cannot write the description");
    project
}

/// Checks that the repro of `finding` in `directory` has the finding's cause.
fn assert_has_cause(project: &Project, directory: &str, finding: &Value) {
    let stem = finding["stem"].as_str().expect("a finding");
    let repro = read_json(project, &format!("{directory}/{stem}.json"));
    assert!(repro["cause"].is_string() && repro["cause"] == finding["cause"], "{finding}");
}

/// Repeats a test with more and more time, until no experiment remains.
fn run_to_end(project: &Project, arguments: &str, out: &str) {
    for seconds in [2, 2, 4, 8, 16, 32, 64, 128] {
        let arguments = format!("{TEST} {arguments} --out {out} --for {seconds}s");
        let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
        command
            .args(arguments.split_whitespace())
            .current_dir(&project.0)
            .output()
            .expect("starts");
        if !read_result(project, out)["notices"].to_string().contains("remaining-experiments") {
            return;
        }
    }
    panic!("the experiments never end: {}", read_result(project, out));
}

pub(crate) fn test_repeats_its_findings_and_has_a_baseline() {
    let project = project("test", STOCK);
    let undecided = "undecided: no failure in 0 of at least 3 experiments and 0 seeds; 0 of 2";
    project.expect(&format!("{TEST} --for 1ns"), 4, &[undecided]);
    project.expect(&format!("{TEST} --only /ordrs"), 2, &["did you mean `/orders`?"]);
    run_to_end(&project, "", "squall-out");
    let again = format!("{TEST} --for 1ns");
    let texts = ["2 of 2 operations work", "has 9 in `/stock`", "1 failure Lost update: POST"];
    let output = project.expect(&again, 1, &texts);
    assert!(!output.contains("article/stock: order+order"), "{output}");
    let output = project.expect(&format!("{again} --verbose"), 1, &["article/stock: order+order"]);
    let headline = read_result(&project, "squall-out")["headline"].take();
    let headline = headline.as_str().expect("the headline is a text");
    assert!(headline.starts_with("1 failure in ") && output.contains(headline), "{output}");
    let group = read_json(&project, "squall-out/summary.json")["groups"][0].take();
    assert_has_cause(&project, "squall-out", &group);
    // A test that runs out of time leaves no trace.
    let stem = group["stem"].as_str().expect("the stem is a text");
    _ = fs::remove_file(project.0.join(format!("squall-out/{stem}.trace")));
    project.expect("merge squall-out --out merged", 1, &[headline]);
    project.expect("report squall-out --quick", 0, &["it links 1 report"]);
    for file in ["junit.xml", "index.html"] {
        let text = fs::read_to_string(project.0.join("squall-out").join(file)).expect("a report");
        assert!(text.contains(headline), "{text}");
    }
    project.expect(&format!("{again} --baseline known.json --write-baseline"), 1, &[]);
    project.expect(&format!("{again} --baseline known.json"), 0, &["no new failure in"]);
    let baseline = project.0.join("known.json");
    let known = fs::read_to_string(&baseline).expect("the baseline is written");
    fs::write(&baseline, known.replace("order+order", "order+other")).expect("cannot write");
    project.expect(&format!("{again} --baseline known.json"), 1, &["1 failure in"]);
}

pub(crate) fn finding_is_printed_with_its_repro_while_the_test_runs_and_keeps_its_number() {
    let project = project("test-live", STOCK);
    project.expect("replay 1", 2, &["or the number of a finding after"]);
    let mut child = Command::new(env!("CARGO_BIN_EXE_squall"))
        .args(format!("{TEST} --for 1h").split_whitespace())
        .current_dir(&project.0)
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("squall starts");
    let output = BufReader::new(child.stdout.take().expect("a pipe"));
    let mut lines = output.lines().map(|line| line.expect("a line"));
    let title = lines.find(|line| !line.is_empty());
    let repro = lines.find(|line| line.ends_with(".json")).expect("a repro is named");
    let has_repro = project.0.join(repro.trim()).is_file();
    kill(Pid::from_raw(child.id() as i32), Signal::SIGINT).expect("squall is running");
    let summary = Vec::from_iter(lines).join("\n");
    child.wait().expect("squall ends");
    assert_eq!(title.as_deref(), Some("failure 1: Lost update [workload/no-serial-order]"));
    assert!(has_repro && summary.contains(" replay 1\n"), "{summary}");

    let tree = ["client → shop1: POST /orders", "shop1 → store1: GET /stock", "⇒ 200"];
    project.expect("replay 1 --headless --size 80x24", 0, &tree);
    project.expect("export 1 --format markdown", 0, &tree);
    project.expect("verify 1", 1, &["STILL FAILS"]);
    let repro = repro.trim();
    project.expect(&format!("run {repro} --trace {}", repro.replace(".json", ".trace")), 1, &[]);
    fs::write(project.0.join(repro), "{").expect("cannot write the file");
    project.expect("export 1 --format markdown", 0, &tree);
    project.expect("verify 1", 2, &[]);
    project.expect("replay 99", 2, &["has the findings 1 to"]);
    fs::write(project.0.join("1"), "{").expect("cannot write the file");
    project.expect("export 1 --format markdown", 2, &[]);
}

pub(crate) fn warning_of_a_shard_has_a_repro_after_the_merge() {
    let local = STOCK.replace("\"shop\"], ", "\"shop\"], environment.BUG = 'local', ");
    let project = project("test-shards", &local);
    let ignore = "--set config.compare.ignore=['*+*'] --set cluster.clients=1";
    for index in [1, 2] {
        run_to_end(&project, &format!("{ignore} --shard {index}/2"), &format!("part-{index}"));
    }
    let texts = ["no failure and 1 warning in 15 of 15 experiments", "workload/partial-effect"];
    project.expect("merge part-1 part-2", 0, &texts);
    let warning = read_result(&project, "squall-out")["warnings"][0].take();
    assert_has_cause(&project, "squall-out/warnings", &warning);
    project.expect("verify squall-out/warnings", 1, &["STILL FAILS"]);
}

pub(crate) fn test_without_a_successful_write_is_vacuous() {
    let operations = "operations.no = { http = 'POST /forbidden', fails = [403] }
        operations.count.http = 'GET /total'";
    let project = Project::with_operations("test-rejected", operations);
    run_to_end(&project, "", "squall-out");
    let result = read_result(&project, "squall-out");
    let headline = result["headline"].as_str().expect("the headline is a text");
    assert!(headline.starts_with("vacuous: ") && headline.ends_with("1 of 2 operations work"));
    assert!(result["notices"].to_string().contains("1 write never succeeded: no"), "{result}");
}

pub(crate) fn deadline_abandons_seeds_experiments_and_the_trial() {
    let project = endless_project("test-deadline");
    let test = format!("{TEST} --for 1s");
    project.expect(&test, 4, &["no failure in 0 seeds"]);
    let tried = read_json(&project, "squall-out/tried.json");
    assert_eq!(tried["scenarios"]["it.toml"]["seeds"]["next"], 0, "the next test repeats the seed");
    project.expect(&format!("{test} {API}"), 4, &["the test ended during the API trial"]);
    fs::write(project.0.join("it.toml"), STOCK).expect("cannot write the scenario");
    fs::write(project.0.join("stock.py"), "while True: pass").expect("cannot write the server");
    project.expect(&test, 4, &["no failure in 0 of"]);
    assert_eq!(read_json(&project, "squall-out/summary.json")["runs"], 0);
}

pub(crate) fn signal_ends_a_test_with_its_result() {
    for (signal, arguments, phase) in
        [(Signal::SIGINT, "", "test · it.toml"), (Signal::SIGTERM, API, "api: booting")]
    {
        let project = endless_project("test-signal");
        let mut child = Command::new(env!("CARGO_BIN_EXE_squall"))
            .args(format!("{TEST} {arguments}").split_whitespace())
            .current_dir(&project.0)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("squall starts");
        let mut lines = BufReader::new(child.stderr.take().expect("a pipe")).lines();
        assert!(lines.any(|line| line.expect("a line").starts_with(phase)));
        kill(Pid::from_raw(child.id() as i32), signal).expect("squall is running");
        let output = child.wait_with_output().expect("squall ends");
        assert_eq!(output.status.code(), Some(130), "{output:?}");
        assert!(output.stdout.starts_with(b"incomplete: no failure"), "{output:?}");
        assert_eq!(read_json(&project, "squall-out/summary.json")["state"], "interrupted");
        assert!(project.0.join("squall-out/junit.xml").is_file());
    }
}

pub(crate) fn stored_seed_is_repeated_after_the_deadline_but_not_shrunk_or_measured() {
    let project = Project::new("test-seed", &ENDLESS.replace("while :; do :; done", "exit 3"));
    let tried = r#"{"version": 1, "scenarios": {"it.toml": {"seeds": {"failures": {"a": 7}}}}}"#;
    fs::create_dir(project.0.join("squall-out")).expect("cannot create the directory");
    fs::write(project.0.join("squall-out/tried.json"), tried).expect("cannot write the history");
    let texts = ["1 failure", "seed 7", "no time to shrink 1 run", "verify --measure"];
    project.expect(&format!("{TEST} --for 1ns"), 1, &texts);
}

pub(crate) fn unconfirmed_violation_is_shown_unless_the_baseline_has_it() {
    let project = super::background::faulty("test-unconfirmed", "/numbers");
    let request = json!({ "operation": "order" });
    let at = json!({ "shape": { "shape": "PUT /export/*", "index": 1 } });
    let violation = json!({
        "experiment": {
            "setup": [], "requests": [request], "reads": ["article"],
            "schedule": { "fault": { "at": at, "cuts": "kill_before", "repeats": false } },
            "reconnects": true, "settles": true, "revision": 2,
        },
        "key": { "reason": "stuck", "cause": "article/export, after order" },
        "sentence": "The export is stuck.",
    });
    let experiments = json!({ "unconfirmed": { "1": violation } });
    let tried = json!({ "version": 1, "scenarios": { "it.toml": { "experiments": experiments } } });
    fs::create_dir(project.0.join("squall-out")).expect("cannot create");
    fs::write(project.0.join("squall-out/tried.json"), tried.to_string()).expect("cannot write");
    let texts =
        ["undecided: no failure and 1 unconfirmed violation", "[workload/stuck] The export"];
    project.expect(&format!("{TEST} --for 1ns"), 4, &texts);
    let cause = &violation["key"]["cause"];
    let known = json!({ "scenario": "it.toml", "signature": "workload/stuck", "cause": cause });
    let baseline = json!({ "version": 1, "kind": "baseline", "known": [known] });
    fs::write(project.0.join("known.json"), baseline.to_string()).expect("cannot write");
    project.expect(&format!("{TEST} --for 1ns --baseline known.json"), 4, &["no failure in 0 of"]);
}

pub(crate) fn error_leaves_no_earlier_pass() {
    let project = Project::new("test-error", "format = ");
    let junit = project.0.join("squall-out/junit.xml");
    let pass = || project.expect("sweep raft/steady --seeds 1 --jobs 1", 0, &[]);
    for command in ["sweep it.toml", "merge missing"] {
        pass();
        project.expect(command, 2, &[]);
        assert!(!junit.exists() && !project.0.join("squall-out/summary.json").exists());
    }
    pass();
    project.expect(TEST, 2, &[]);
    let report = fs::read_to_string(junit).expect("the error is reported");
    assert!(report.contains(r#"tests="1" failures="0" errors="1""#), "{report}");
    let summary = read_json(&project, "squall-out/summary.json");
    assert_eq!((&summary["exit"], &summary["runs"]), (&json!(2), &json!(0)));
    project.expect("merge squall-out --out merged", 2, &["its test has ended with an error"]);
}
