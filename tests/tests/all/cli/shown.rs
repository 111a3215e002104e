//! Tests of the informational commands: `list`, `describe`, `schema`, `completions`, `man` and
//! `bench kernel`.

use super::desk::{check, say, squall};
use expect_test::expect_file;

#[test]
fn scenarios_are_listed_with_what_they_are_about() {
    check("list", expect_file!["snapshots/list.txt"]);
    check("list office/bugs/*", expect_file!["snapshots/list-office-bugs-all.txt"]);
}

#[test]
fn a_protocol_is_described_like_a_manual_page() {
    check("describe office", expect_file!["snapshots/describe-office.txt"]);
}

#[test]
fn a_scenario_is_described_with_its_text() {
    check("describe office/bugs/stale", expect_file!["snapshots/describe-office-bugs-stale.txt"]);
}

#[test]
fn faults_and_models_come_from_the_types() {
    let faults = squall("describe faults").out;
    for kind in squall_engine::scenario::fault::Fault::KINDS {
        assert!(faults.contains(&format!("[[faults]] {kind}\n")), "{faults}");
    }
    check("describe models", expect_file!["snapshots/describe-models.txt"]);
    let checks = squall("describe checks").out;
    assert!(checks.contains("one-chief (always)"), "{checks}");
}

#[test]
fn the_schema_is_that_of_the_protocol() {
    let schema = squall("schema office").out;
    assert!(schema.contains("\"endless\""), "{schema}");
    let any: serde_json::Value = serde_json::from_str(&squall("schema").out).expect("valid JSON");
    assert_eq!(any["title"], "A squall scenario");
}

#[test]
fn completions_and_manual_name_every_command() {
    let script = squall("completions bash").out;
    let page = squall("man").out;
    for command in ["list", "describe", "run", "check", "schema", "completions", "man"] {
        assert!(script.contains(command) && page.contains(command), "{command}");
    }
    assert!(squall("man run").out.contains("seeds"));
    assert!(squall("check --help").out.contains("strict-serializable"));
}

#[test]
fn everything_that_ships_can_be_listed_and_described() {
    let shipped = squall_scenarios::catalogue();
    let list = say(&shipped, "list");
    assert_eq!((list.exit, list.err.as_str()), (0, ""));
    let names: Vec<&str> =
        list.out.lines().filter_map(|line| line.split_whitespace().next()).collect();
    for name in names.into_iter().chain(["raft", "relay", "faults", "checks", "models", "format"]) {
        let said = say(&shipped, &format!("describe {name}"));
        assert_eq!((said.exit, said.err.as_str()), (0, ""), "{name}");
        // Skip quoted program arguments, which cannot be wrapped.
        let wide = said.out.lines().filter(|line| !line.trim_start().starts_with('"'));
        let wide = wide.filter(|line| line.chars().count() > 104);
        assert_eq!(wide.collect::<Vec<_>>(), Vec::<&str>::new(), "{name}");
    }
}

#[test]
fn the_kernel_is_measured_beside_a_bare_loop() {
    let shipped = squall_scenarios::catalogue();
    let said = say(&shipped, "bench kernel pingpong --turns 1 --json");
    assert_eq!((said.exit, said.err.as_str()), (0, ""));
    let value: serde_json::Value = serde_json::from_str(&said.out).expect("a single JSON object");
    assert_eq!((&value["kind"], &value["workload"]), (&"kernel".into(), &"pingpong".into()));
    let rate = |key: &str| value[key].as_f64().unwrap_or_default();
    assert!(rate("deliveries_per_second") > 1000.0, "{value}");
    assert!(rate("bare_deliveries_per_second") > 1000.0, "{value}");
    let said = say(&shipped, "bench kernel pong");
    let want = "squall: no workload is called `pong`; there are pingpong, flood-5, flood-100, \
                flood-1000, flood-10000, timers-1000\n";
    assert_eq!((said.exit, said.err.as_str()), (2, want));
}
