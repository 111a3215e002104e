//! Helpers for running protocol scenarios in tests.

use squall::Check;
use squall::engine::run::Outcome;
use squall::engine::sim::Progress;
use squall::prelude::Protocol;

/// Returns a `Check` for the scenario `name` of protocol `P`.
pub(crate) fn scenario<P: Protocol>(name: &str) -> Check {
    squall::check::<P>().scenario(&format!("../scenarios/{}/{name}.toml", P::NAME))
}

/// Returns the number of runs that reach `mark`.
pub(crate) fn count_runs_reaching(scenario: &Check, mark: &str) -> usize {
    let reached = |outcome: &Outcome| {
        let status = outcome.standings.iter().find(|status| status.name == mark);
        let status = status.unwrap_or_else(|| panic!("there is no mark {mark}"));
        matches!(status.progress, Progress::Reached(_))
    };
    scenario.clone().outcomes().filter(|(_, outcome)| reached(outcome)).count()
}

/// Returns each run's value of the counter named `measure`.
pub(crate) fn counts(scenario: &Check, measure: &str) -> Vec<u64> {
    let count = |(_, outcome): (u64, Outcome)| {
        let found = outcome.stats.measures.iter().find(|it| it.name == measure);
        found.unwrap_or_else(|| panic!("there is no measure {measure}")).count
    };
    scenario.clone().outcomes().map(count).collect()
}

/// Asserts that the planted-bug scenario `name` violates the property `violated` at `seed`. Also
/// asserts that the control seeds pass with the bug disabled.
#[track_caller]
pub(crate) fn assert_finds_bug<P: Protocol>(name: &str, seed: u64, violated: &str) {
    let scenario = scenario::<P>(&format!("bugs/{name}"));
    scenario.clone().seed(seed).finds(violated);
    scenario.set("config.bug=none").seeds(0..control_seeds()).holds();
}

/// `.ci/long controls` raises the number of seeds.
#[expect(clippy::disallowed_methods, reason = "configures the tests, not a run")]
fn control_seeds() -> u64 {
    std::env::var("SQUALL_CONTROL_SEEDS").map_or(5, |count| count.parse().expect("a number"))
}
