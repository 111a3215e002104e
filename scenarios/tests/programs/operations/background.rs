//! Tests the experiments that reach workers, dependencies, rows and locks.

use super::Project;
use super::comparisons::STOCK;
use std::fs;
use std::process::Command;

const PAIRS: &str = "sweep it.toml --strategy pairs --jobs 1";
const NO_PAIRS: &str = "--set config.compare.ignore=['*+*']";

/// Returns the shop of `faulty.py` with one write, and a read of all its numbers.
pub(super) fn faulty(name: &str, write: &str) -> Project {
    let scenario = STOCK.replace("stock.py", "faulty.py").replace("/article", "/numbers");
    let project = Project::new(name, &scenario.replace("/orders", write));
    fs::write(project.0.join("faulty.py"), include_str!("faulty.py")).expect("cannot write");
    project
}

pub(crate) fn job_of_a_killed_worker_is_stuck() {
    let texts = ["workload/stuck", "killed before `PUT /export/3`", "remains 2h later"];
    let project = faulty("stuck", "/numbers");
    project.expect(&format!("{PAIRS} {NO_PAIRS}"), 1, &texts[..1]);
    let failures = fs::read_dir(project.0.join("squall-out/failures")).expect("failures are kept");
    let read = |entry: fs::DirEntry| fs::read_to_string(entry.path()).unwrap_or_default();
    let repros = Vec::from_iter(failures.flatten().map(read));
    assert!(repros.iter().any(|repro| texts.iter().all(|text| repro.contains(text))), "{repros:?}");
}

pub(crate) fn faults_of_dependencies_and_clients_show_their_bugs() {
    for (write, code, texts) in [
        ("/pay", 1, ["workload/applied-twice", "shop1 got the response late"]),
        ("/mail", 0, ["partial-effect", "shop1 got status 503 for `POST /mail/1`"]),
        ("/book", 1, ["workload/still-fails", "A's client hung up"]),
    ] {
        let sweep = format!("{PAIRS} {NO_PAIRS} --stop-after 1");
        faulty("dependencies", write).expect(&sweep, code, &texts);
    }
}

pub(crate) fn denied_missing_call_fails_although_a_read_shows_it_too() {
    let sweep = format!("{PAIRS} {NO_PAIRS} --stop-after 1 --set checks.deny=['missing-calls']");
    let texts = ["workload/missing-calls", "`store` has accepted `POST /mail/*` 0 times"];
    faulty("missing-calls", "/mail").expect(&sweep, 1, &texts);
}

pub(crate) fn paused_replica_writes_after_the_other() {
    let project = super::comparisons::project("paused", STOCK);
    let sweep = format!("{PAIRS} --set cluster.nodes.shop=2 --set checks.deny=['partial-effect']");
    project.expect(&sweep, 1, &["workload/partial-effect", "shop1 was paused for 65s before `PUT"]);
}

pub(crate) fn rows_show_a_lost_update_that_no_read_does() {
    let project = faulty("rows", "/mail");
    // The store's reply has all numbers, but the shop's read has only the four that it knows.
    let racy = include_str!("faulty.py")
        .replace(
            r#"call("POST /mail/1")"#,
            r#"call(f"PUT /sent/{call('POST /mail/1')[1].get('sent', 0) + 1}")"#,
        )
        .replace(r#"| call("GET /")[1]"#, r#"| call("GET /")[1] | {"sent": 0}"#);
    fs::write(project.0.join("faulty.py"), racy).expect("cannot write the server");
    let sweep = format!("{PAIRS} --stop-after 1 --set checks.deny=['rows-differ']");
    let found = "the row `sent` of the table `numbers` has 1 in `value`";
    project.expect(&sweep, 1, &[found, "No read shows this"]);
}

pub(crate) fn stall_at_a_lock_shows_a_race_in_memory() {
    let scenario = STOCK.replace(", store = 1", "");
    let (scenario, _) = scenario.split_once("programs.shop").expect("the shop is a program");
    let program = "programs.shop = { command = ['./counter'], ready.port = 8080 }";
    let project = Project::new("stall", &format!("{scenario}{program}"));
    fs::write(project.0.join("counter.go"), include_str!("counter.go")).expect("cannot write");
    let mut build = Command::new("go");
    build.args(["build", "counter.go"]).env("CGO_ENABLED", "0").current_dir(&project.0);
    assert!(build.status().expect("go starts").success());
    let texts = ["no-serial-order", "A stalled between", "counter.go:25", "go build -race"];
    project.expect(&format!("{PAIRS} --stop-after 1"), 1, &texts);
}
