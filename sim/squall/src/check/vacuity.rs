//! Applies the rules against vacuous tests to the runs of a test.

use super::environment;
use squall_engine::plan::Intent;
use squall_engine::scenario::Waiver;
use squall_engine::subject::Planner;
use squall_explore::{Coverage, Gap};
use std::io::Write;

/// Empty coverage of a scenario, in which the rules among `allowed` are waived.
pub(super) fn coverage(planner: &Planner<'_>, allowed: &[String]) -> Coverage {
    let mut intent = Intent::of(planner);
    intent.waivers.extend(allowed.iter().filter_map(|name| Waiver::named(name)));
    Coverage::of(intent)
}

/// Prints the warnings about runs that all passed, and returns what makes them vacuous.
pub(super) fn judge(scenario: &str, coverage: &Coverage) -> Vec<Gap> {
    let (vacuous, warnings): (Vec<Gap>, Vec<Gap>) =
        coverage.gaps(true).into_iter().partition(|gap| gap.is_vacuous);
    let test = environment::test().map(|name| format!("{name}: ")).unwrap_or_default();
    for gap in warnings {
        // The test runner captures `eprintln!` and discards it when the test passes.
        let line = format!("squall: warning: {test}{scenario}: {}\n", gap.sentence());
        let _ = std::io::stderr().write_all(line.as_bytes());
    }
    vacuous
}
