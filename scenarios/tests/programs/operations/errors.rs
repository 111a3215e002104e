//! Tests the errors that no status shows: those inside a 200, exceptions and crashes.

use super::Project;
use std::fs;

const SCENARIO: &str = "format = 1
scenario = { protocol = 'programs', duration = '1s' }
cluster.nodes.shop = 1
checks.allow = ['partial-effect']
[config]
start = 'shared'
api = ['shop:8080=api.yaml']
operations = { add.read_back = '', rent.read_back = '' }
[config.programs.shop]
command = ['python3', '-S', 'shop.py']
ready.port = 8080
limits.memory = '60MB'
";
const DESCRIPTION: &str = "openapi: 3.0.0
paths:
  /service: { post: { operationId: service } }
  /lockers: { post: { operationId: add } }
  /lockers/{id}:
    parameters: &id [{ name: id, in: path, required: true, schema: { type: string } }]
    get: { operationId: show }
  /lockers/{id}/rent: { parameters: *id, post: { operationId: rent } }
";
const PAIRS: &str = "pairs it.toml --jobs 1 --stop-after 1";

fn project(name: &str) -> Project {
    let project = Project::new(name, SCENARIO);
    for (file, text) in [("shop.py", include_str!("lockers.py")), ("api.yaml", DESCRIPTION)] {
        fs::write(project.0.join(file), text).expect("cannot write the project");
    }
    project
}

pub(crate) fn error_inside_a_200_is_a_rejection() {
    let project = project("envelope");
    let texts = [
        "learned `config.success = { code = 0 }`",
        "3 of 4 operations",
        "status 200 with \"code\": 2",
    ];
    project.expect(&format!("{PAIRS} BUG=rents-twice"), 1, &texts);
    project.expect(&format!("{PAIRS} --out correct"), 0, &["5 pairs", "0 vacuous in all"]);
    project.expect(
        &format!("{PAIRS} --set config.success={{code={{a=1}}}}"),
        2,
        &["expected a number"],
    );
}

pub(crate) fn exception_of_a_race_is_a_failure_unless_it_is_allowed() {
    let project = project("exception");
    project.expect(
        &format!("{PAIRS} BUG=raises"),
        1,
        &["workload/panic", "the locker is taken", "`POST /lockers/", "and B got"],
    );
    project.expect("verify squall-out", 1, &["STILL FAILS"]);
    project.expect(
        &format!("{PAIRS} --out allowed --set checks.allow=['thread-panic'] BUG=raises"),
        0,
        &[],
    );
}

pub(crate) fn crash_in_the_trial_is_a_failure_with_its_request() {
    const RESTARTS: &str = "--set config.programs.shop.restart=always BUG=aborts";
    for (settings, code, text) in [
        ("BUG=leaks", 1, "runs/out-of-memory"),
        // With two ports, the search for the server sends the request first.
        (
            "--set config.api=['api.yaml'] --set config.programs.shop.ports=[81] BUG=aborts",
            1,
            "1 failure",
        ),
        ("BUG=aborts", 1, "The experiment sends `POST /service`"),
        (RESTARTS, 1, "workload/panic"),
        ("BUG=stops", 4, "no failure"),
    ] {
        let project = project("trial-crash");
        // This sweep stores the trial. The crashes of that are repeated even after the deadline.
        project.expect(&format!("sweep it.toml --seeds 1 --jobs 1 {settings}"), 0, &[]);
        project.expect(
            &format!("test it.toml --jobs 1 --for 1ns --verbose {settings}"),
            code,
            &[text, "POST /service", "3 of 4 operations"],
        );
    }
}
