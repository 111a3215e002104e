//! Checks that `export --format jepsen-edn | check -` reproduces the run's verdict, or that
//! `export` explains why the history cannot be exported.

use super::shell::Shell;
use super::{Scenario, json_string};
use serde_json::Value;
use squall::engine::scenario::tables::Consistency;

/// Protocols whose histories must be exportable. Without this list, the test would pass even if
/// `export` rejected every history.
const EXPRESSIBLE: [&str; 4] = ["raft", "openraft", "percolator", "two-phase-commit"];

/// Exports the history from `input`, which is a trace or repro file of `run`. Asserts that checking
/// the exported history gives the same verdict as `run`.
pub(super) fn assert_export_preserves_verdict(
    shell: &Shell,
    scenario: &Scenario,
    input: &str,
    run: &Value,
) {
    let export =
        shell.run_line(&format!("\"$SQUALL\" export '{input}' --format jepsen-edn >run.edn"));
    let property = run["violation"].get("property").map(json_string);
    let is_history =
        |property: &str| Consistency::from_name(property).is_some() || property == "isolation";
    let is_history_violation = property.as_deref().is_some_and(is_history);
    if export.code == Some(2) {
        assert!(export.stderr.contains("cannot express"), "{export}");
        assert_eq!(shell.read("run.edn"), "", "{export}");
        let has_verdict = property.is_none() || is_history_violation;
        let is_expressible = EXPRESSIBLE.contains(&scenario.protocol.as_str())
            || scenario.name == "programs/etcd"
            || scenario.name == "cassandra/stale-read";
        assert!(!(is_expressible && has_verdict && run["operations"]["ok"] != 0), "{export}");
        return;
    }
    let export = export.assert_success();
    let checked = shell.run_line("\"$SQUALL\" check - <run.edn");
    match property {
        None => assert_eq!(checked.code, Some(0), "{checked}"),
        Some(_) if is_history_violation => assert_eq!(checked.code, Some(1), "{checked}"),
        Some(property) => {
            assert!(export.stderr.contains("does not show this violation"), "{export}");
            assert!(export.stderr.contains(&property), "{export}");
            assert!(matches!(checked.code, Some(0 | 1)), "{checked}");
        }
    }
}
