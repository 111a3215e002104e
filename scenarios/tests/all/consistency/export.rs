//! Checks that `export --format jepsen-edn | check -` reproduces the run's verdict, or that
//! `export` explains why the history cannot be exported.

use super::shell::Shell;
use super::{Scenario, text};
use serde_json::Value;
use squall::engine::scenario::tables::Consistency;

/// Protocols whose histories must be exportable. Without this list, an `export` that rejected every
/// history would pass.
const EXPRESSIBLE: [&str; 4] = ["raft", "openraft", "percolator", "two-phase-commit"];

/// Exports `input`, a trace or repro of `run`, and asserts that checking the exported history gives
/// the same verdict.
pub(super) fn check(shell: &Shell, scenario: &Scenario, input: &str, run: &Value) {
    let export = shell.paste(&format!("\"$SQUALL\" export '{input}' --format jepsen-edn >run.edn"));
    let property = run["violation"].get("property").map(text);
    let is_history =
        |property: &str| Consistency::named(property).is_some() || property == "isolation";
    let breaks_history = property.as_deref().is_some_and(is_history);
    if export.code == Some(2) {
        assert!(export.stderr.contains("cannot express"), "{export}");
        assert_eq!(shell.read("run.edn"), "", "{export}");
        let has_verdict = property.is_none() || breaks_history;
        let is_expressible = EXPRESSIBLE.contains(&scenario.protocol.as_str())
            || scenario.name == "programs/etcd"
            || scenario.name == "cassandra/stale-read";
        assert!(!(is_expressible && has_verdict && run["operations"]["ok"] != 0), "{export}");
        return;
    }
    let export = export.success();
    let checked = shell.paste("\"$SQUALL\" check - <run.edn");
    match property {
        None => assert_eq!(checked.code, Some(0), "{checked}"),
        Some(_) if breaks_history => assert_eq!(checked.code, Some(1), "{checked}"),
        Some(property) => {
            assert!(export.stderr.contains("does not show this violation"), "{export}");
            assert!(export.stderr.contains(&property), "{export}");
            assert!(matches!(checked.code, Some(0 | 1)), "{checked}");
        }
    }
}
