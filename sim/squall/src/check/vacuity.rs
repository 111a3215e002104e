//! Applies the vacuity rules to the runs of a test.

use super::environment;
use squall_check::markup::{format_count, format_number};
use squall_engine::plan::Intent;
use squall_engine::scenario::Waiver;
use squall_engine::subject::Planner;
use squall_explore::{Coverage, Gap};
use std::io::Write;

/// Returns an empty coverage record for a scenario. The vacuity rules named in `allowed` are
/// disabled.
pub(super) fn empty_coverage(planner: &Planner<'_>, allowed: &[String]) -> Coverage {
    let mut intent = Intent::from_planner(planner);
    intent.waivers.extend(allowed.iter().filter_map(|name| Waiver::from_name(name)));
    Coverage::from_intent(intent)
}

/// Checks the coverage gaps of a set of passing runs. Returns the gaps that fail the test, because
/// they make the runs vacuous or are denied. Prints the other gaps as warnings.
pub(super) fn check_vacuity(scenario: &str, coverage: &Coverage) -> Vec<Gap> {
    let gaps = coverage.gaps(true).into_iter().chain(coverage.warnings(true));
    let (failures, warnings): (Vec<Gap>, Vec<Gap>) = gaps.partition(Gap::is_failure);
    warnings.iter().for_each(|gap| warn(scenario, &gap.message()));
    failures
}

/// Describes what passing runs have exercised, such as
/// `20 runs passed; 4,000 operations succeeded, and 12 did not; faults: crash ×64`.
pub(super) fn describe_pass(coverage: &Coverage, unsuccessful: u64) -> String {
    let mut parts = vec![format!("{} passed", format_count(coverage.runs, "run"))];
    if let Some(count) = coverage.answered {
        let (successes, others) = (format_count(count, "operation"), format_number(unsuccessful));
        parts.push(format!("{successes} succeeded, and {others} did not"));
    }
    let describe = |(kind, count): (&String, &u64)| format!("{kind} ×{}", format_number(*count));
    let faults = Vec::from_iter(coverage.kinds.iter().map(describe));
    if !faults.is_empty() {
        parts.push(format!("faults: {}", faults.join(", ")));
    }
    parts.join("; ")
}

/// Writes directly to stderr, because the test runner discards `eprintln!` output when the test
/// passes.
pub(super) fn warn(scenario: &str, message: &str) {
    let test = environment::test_name().map(|name| format!("{name}: ")).unwrap_or_default();
    let line = format!("squall: warning: {test}{scenario}: {message}\n");
    let _ = std::io::stderr().write_all(line.as_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pass_names_its_operations_and_faults() {
        let kinds = [("crash".to_string(), 64)].into();
        let coverage = Coverage { runs: 20, answered: Some(4_000), kinds, ..Coverage::default() };
        let text = "20 runs passed; 4,000 operations succeeded, and 12 did not; faults: crash ×64";
        assert_eq!(describe_pass(&coverage, 12), text);
    }
}
