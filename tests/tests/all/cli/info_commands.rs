//! Tests of the informational commands: `list`, `describe`, `schema`, `completions`, `man` and
//! `bench kernel`.

use super::harness::{assert_snapshot, run_cli, run_squall};
use expect_test::expect_file;

#[test]
fn list_prints_scenarios_with_descriptions() {
    assert_snapshot("list", expect_file!["snapshots/list.txt"]);
    assert_snapshot("list office/bugs/*", expect_file!["snapshots/list-office-bugs-all.txt"]);
}

#[test]
fn describe_protocol_prints_manual_page() {
    assert_snapshot("describe office", expect_file!["snapshots/describe-office.txt"]);
}

#[test]
fn describe_scenario_includes_its_toml() {
    assert_snapshot(
        "describe office/bugs/stale",
        expect_file!["snapshots/describe-office-bugs-stale.txt"],
    );
}

#[test]
fn describe_lists_faults_models_and_checks() {
    let faults = run_squall("describe faults").out;
    for kind in squall_engine::scenario::fault::Fault::ALL_KINDS {
        assert!(faults.contains(&format!("[[faults]] {kind}\n")), "{faults}");
    }
    assert_snapshot("describe models", expect_file!["snapshots/describe-models.txt"]);
    assert!(faults.contains("[faults.when]\n") && faults.contains("    nth  "), "{faults}");
    let checks = run_squall("describe checks").out;
    assert!(checks.starts_with("[checks]\n") && !checks.contains("one-chief"), "{checks}");
    assert!(checks.contains("squall help guide checks"), "{checks}");
}

#[test]
fn schema_includes_protocol_config() {
    let schema = run_squall("schema office").out;
    assert!(schema.contains("\"endless\""), "{schema}");
    let any: serde_json::Value =
        serde_json::from_str(&run_squall("schema").out).expect("valid JSON");
    assert_eq!(any["title"], "A squall scenario");
}

#[test]
fn completions_and_man_page_list_commands() {
    let script = run_squall("completions bash").out;
    let page = run_squall("man").out;
    for command in ["list", "describe", "run", "check", "schema", "completions", "man"] {
        assert!(script.contains(command) && page.contains(command), "{command}");
    }
    assert!(run_squall("man run").out.contains("seeds"));
    assert!(run_squall("check --help").out.contains("strict-serializable"));
}

#[test]
fn every_builtin_scenario_can_be_listed_and_described() {
    let shipped = squall_scenarios::catalogue();
    let list = run_cli(&shipped, "list");
    assert_eq!((list.exit, list.err.as_str()), (0, ""));
    let names: Vec<&str> =
        list.out.lines().filter_map(|line| line.split_whitespace().next()).collect();
    for name in names
        .into_iter()
        .chain(["raft", "relay", "faults", "checks", "warnings", "models", "format"])
    {
        let output = run_cli(&shipped, &format!("describe {name}"));
        assert_eq!((output.exit, output.err.as_str()), (0, ""), "{name}");
        // Skip quoted program arguments, which cannot be wrapped.
        let wide = output.out.lines().filter(|line| !line.trim_start().starts_with('"'));
        let wide = wide.filter(|line| line.chars().count() > 104);
        assert_eq!(wide.collect::<Vec<_>>(), Vec::<&str>::new(), "{name}");
    }
}

#[test]
fn kernel_bench_reports_kernel_and_bare_loop_rates() {
    let shipped = squall_scenarios::catalogue();
    let output = run_cli(&shipped, "bench kernel pingpong --turns 1 --json");
    assert_eq!((output.exit, output.err.as_str()), (0, ""));
    let value: serde_json::Value = serde_json::from_str(&output.out).expect("a single JSON object");
    assert_eq!((&value["kind"], &value["workload"]), (&"kernel".into(), &"pingpong".into()));
    let rate = |key: &str| value[key].as_f64().unwrap_or_default();
    assert!(rate("deliveries_per_second") > 1000.0, "{value}");
    assert!(rate("bare_deliveries_per_second") > 1000.0, "{value}");
    let output = run_cli(&shipped, "bench kernel pong");
    let want = "squall: no workload named `pong`; the workloads are pingpong, flood-5, flood-100, \
         flood-1000, flood-10000, timers-1000\n";
    assert_eq!((output.exit, output.err.as_str()), (2, want));
}
