//! Every shipped scenario is required to reach something, so that it cannot pass by doing nothing.

use squall::engine::scenario::{Document, Scenario};
use squall_scenarios::with_programs;

/// An upper bound does not count: an idle run keeps it.
fn has_requirement(scenario: &Scenario) -> bool {
    scenario.scenario.expect.is_some()
        || !scenario.checks.sometimes.is_empty()
        || scenario.measures.values().any(|bounds| !bounds.report && bounds.min.is_some())
}

#[test]
fn every_scenario_has_expect_or_sometimes_or_a_lower_bound() {
    let catalogue = with_programs();
    let mut without = Vec::new();
    for (name, text) in catalogue.scenarios() {
        let scenario = Document::parse(name, text).and_then(|document| document.scenario());
        if !has_requirement(&scenario.unwrap_or_else(|error| panic!("{error}"))) {
            without.push(name);
        }
    }
    assert_eq!(without, [""; 0]);
}
