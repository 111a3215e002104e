//! Checks that no built-in scenario can pass vacuously. Each scenario must have a requirement that
//! fails if nothing happens during the run.

use squall::engine::scenario::{Document, Scenario};
use squall_scenarios::with_programs;

/// Returns true if the scenario would fail a run in which nothing happens. Requirements that only
/// set an upper bound do not count, because such a run satisfies them.
fn rejects_idle_run(scenario: &Scenario) -> bool {
    scenario.scenario.expect.is_some()
        || !scenario.checks.sometimes.is_empty()
        || scenario.measures.values().any(|bounds| !bounds.report && bounds.min.is_some())
}

#[test]
fn no_scenario_can_pass_vacuously() {
    let catalogue = with_programs();
    let mut vacuous = Vec::new();
    for (name, text) in catalogue.scenarios() {
        let scenario = Document::parse(name, text).and_then(|document| document.scenario());
        if !rejects_idle_run(&scenario.unwrap_or_else(|error| panic!("{error}"))) {
            vacuous.push(name);
        }
    }
    assert_eq!(vacuous, [""; 0]);
}
