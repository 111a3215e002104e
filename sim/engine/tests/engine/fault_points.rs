//! Tests of fault points that a protocol defines in its own code.

use crate::script::{plan, run_plan};

const SCRIPT: &str = "* start: set t 10ms
    * timer t: times 4 chance early; chance late; note x; set t 10ms
    set scenario.calm=200ms";

/// Returns how often each of the fault points `early` and `late` was reached and how often it
/// fired.
fn fault_point_counts(extra_script: &str, seed: u64) -> Vec<(u64, u64)> {
    let outcome = run_plan(plan(&format!("{SCRIPT}\n{extra_script}"), seed)).outcome;
    assert_eq!(outcome.chances.len(), 3);
    assert_eq!((outcome.chances[2].reached, outcome.chances[2].taken), (0, 0));
    outcome.chances[..2].iter().map(|chance| (chance.reached, chance.taken)).collect()
}

#[test]
fn fault_point_fires_only_when_enabled() {
    assert_eq!(fault_point_counts("", 1), [(1200, 0), (300, 0)]);
    let fault = |keys: &str| {
        format!(
            "fault {{ name = \"buggy\", at = \"100ms\", for = \"100ms\", nodes = \"n1\",
             + chance = {{ enabled = \"100%\", taken = \"100%\" {keys} }} }}"
        )
    };
    assert_eq!(fault_point_counts(&fault(""), 1), [(1200, 40), (300, 10)]);
    assert_eq!(fault_point_counts(&fault(", points = [\"late\"]"), 1), [(1200, 0), (300, 10)]);
}

#[test]
fn fault_points_are_enabled_per_seed_and_fire_randomly() {
    let fault = "fault { name = \"buggy\", at = \"0s\", nodes = \"all\", chance = {} }";
    let taken: Vec<u64> = (0..40).map(|seed| fault_point_counts(fault, seed)[0].1).collect();
    let enabled = taken.iter().filter(|taken| **taken > 0).count();
    assert!((3..20).contains(&enabled), "{taken:?}");
    assert!(taken.iter().all(|taken| *taken == 0 || (150..300).contains(taken)), "{taken:?}");
}

#[test]
fn fault_points_use_independent_random_streams() {
    let fault = |points: &str| {
        format!(
            "fault {{ name = \"buggy\", at = \"0s\", nodes = \"all\",
             + chance = {{ enabled = \"100%\", taken = \"30%\", points = [{points}] }} }}"
        )
    };
    for seed in 0..5 {
        let both = fault_point_counts(&fault("\"early\", \"late\""), seed);
        assert_eq!(fault_point_counts(&fault("\"late\""), seed)[1], both[1]);
        assert_eq!(fault_point_counts(&fault("\"early\""), seed)[0], both[0]);
    }
}

#[test]
fn chaos_enables_fault_points() {
    let chaos = "set chaos.chance={ every = \"100ms\", for = \"50ms..90ms\" }";
    let taken: u64 = (0..20).map(|seed| fault_point_counts(chaos, seed)[0].1).sum();
    assert!(taken > 100, "{taken}");
}
