//! Tests of laws 1 and 2 in `ARCHITECTURE.md`: a run is a pure function of its plan, and observing
//! a run does not change it.

use super::{busy_plan, fixed_seed_config, run_recorded, unobserved_digest};
use crate::script::{new_sim, plan};
use proptest::prelude::*;
use squall_engine::run::Ending;

proptest! {
    #![proptest_config(fixed_seed_config(6))]
    #[test]
    fn same_plan_gives_same_digest(seed in any::<u64>()) {
        prop_assert_eq!(unobserved_digest(busy_plan(seed)), unobserved_digest(busy_plan(seed)));
    }

    #[test]
    fn digest_is_independent_of_thread(seed in any::<u64>()) {
        let here = unobserved_digest(busy_plan(seed));
        #[allow(clippy::disallowed_methods, reason = "shows that threads do not affect a run")]
        let there = std::thread::spawn(move || {
            unobserved_digest(busy_plan(seed.wrapping_add(1)));
            unobserved_digest(busy_plan(seed))
        });
        prop_assert_eq!(there.join().ok(), Some(here));
    }

    #[test]
    fn interleaved_runs_do_not_affect_each_other(seed in any::<u64>()) {
        let expected = unobserved_digest(busy_plan(seed));
        let (mut first, _) = new_sim(busy_plan(seed));
        let (mut second, _) = new_sim(busy_plan(!seed));
        let end = first.plan().scenario.duration.as_nanos();
        let end = squall_engine::ids::Time::from_nanos(end);
        while !first.step_until(end).is_empty() {
            second.step();
        }
        prop_assert_eq!(first.digest(), expected);
    }

    #[test]
    fn json_round_trip_of_plan_preserves_digest(seed in any::<u64>()) {
        let plan = busy_plan(seed);
        let text = serde_json::to_string(&plan).expect("a plan is serializable");
        let parsed = serde_json::from_str(&text).expect("a serialized plan can be parsed");
        prop_assert_eq!(unobserved_digest(plan), unobserved_digest(parsed));
    }

    #[test]
    fn observers_and_checks_do_not_change_digest(seed in any::<u64>()) {
        let expected = unobserved_digest(busy_plan(seed));
        prop_assert_eq!(run_recorded(busy_plan(seed)).outcome.digest, expected);
        let mut without_invariants = busy_plan(seed);
        without_invariants.checks.always = Some(Vec::new());
        prop_assert_eq!(unobserved_digest(without_invariants), expected);
        let mut default_consistency = busy_plan(seed);
        default_consistency.checks.consistency = None;
        prop_assert_eq!(unobserved_digest(default_consistency), expected);
        let mut default_liveness = busy_plan(seed);
        default_liveness.checks.eventually = None;
        prop_assert_eq!(unobserved_digest(default_liveness), expected);
    }

    #[test]
    fn reading_views_does_not_change_digest(seed in any::<u64>()) {
        let expected = unobserved_digest(busy_plan(seed));
        let (mut inspected, _) = new_sim(busy_plan(seed));
        let end = squall_engine::ids::Time::ZERO + inspected.plan().scenario.duration;
        while !inspected.step_until(end).is_empty() {
            for node in 0..4 {
                let _ = inspected.view(squall_engine::ids::NodeId::node(node));
            }
            let _ = (inspected.pending(), inspected.property_statuses());
        }
        prop_assert_eq!(inspected.digest(), expected);
    }
}

#[test]
fn checked_and_unchecked_runs_match_until_violation() {
    let script = format!("{}\nn2 timer t: set t 7ms; all a; mark bad", super::BUSY_SCRIPT);
    let violated = run_recorded(plan(&script, 7)).outcome;
    assert!(matches!(violated.ending, Ending::Violated(_)), "{:?}", violated.ending);
    let mut without_invariants = plan(&script, 7);
    without_invariants.checks.always = Some(Vec::new());
    let (mut without_invariants, _) = new_sim(without_invariants);
    while without_invariants.last_event().0 < violated.events {
        without_invariants.step();
    }
    assert_eq!(
        (without_invariants.last_event().0, without_invariants.digest()),
        (violated.events, violated.digest)
    );
}

#[test]
fn busy_plan_is_nontrivial_and_depends_on_seed() {
    let outcome = run_recorded(busy_plan(1)).outcome;
    assert!(
        outcome.events > 1000 && outcome.stats.ok > 10 && outcome.stats.lost > 10,
        "{outcome:?}"
    );
    assert!(outcome.strikes.iter().any(|injection| injection.kind == "crash"));
    assert_ne!(outcome.digest, unobserved_digest(busy_plan(2)));
}
