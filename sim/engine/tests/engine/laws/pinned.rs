//! Tests that a pinned plan, in which all fault times and targets are resolved, reproduces the
//! original run.

use super::fixed_seed_config;
use crate::script::{self, plan};
use proptest::prelude::*;
use squall_engine::digest::Digest;
use squall_engine::plan::Plan;
use squall_engine::run::{NullObserver, run};

/// A script whose faults use triggers, roles, random targets, chaining, waiting and equal start
/// times. Many of the faults are skipped.
const FAULT_SCRIPT: &str = r#"
    set scenario.calm=200ms
    set cluster.nodes=5
    set cluster.clients=2
    set network.loss=5%
    * start: role follower 1; set t 3ms; append f x
    * ask: append f z; sync; reply
    n1 timer t: set t 4ms; role leader 2; append f x; sync; all a; mark m1; work 1ms; send n2 b
    n2 timer t: set t 5ms; append g y; begin; send n1 c; mark m2
    * timer t: set t 7ms; append f x; append g y; all a
    * a: append g z; note read f
    * b: role leader 3; send n3 c
    * c: sync f; role follower 3
    * restart: role follower 4; set t 1ms; note read f
    fault { name = "a", at = "5ms..300ms", nodes = "random 2", crash = { down = "1ms..50ms" } }
    fault { name = "b", at = "10ms..300ms", for = "5ms..50ms", partition = "halves" }
    fault { name = "c", after = "b", nodes = "leader", for = "5ms", pause = {} }
    fault { name = "d", after = "c", delay = "1ms..9ms", for = "5ms..50ms", partition = "one-way" }
    fault { name = "e", when = { nodes = "n1", point = "after-sync", file = "f", nth = 7 },
    + nodes = "it", bind = "old", crash = { down = "10ms..20ms" } }
    fault { name = "f", when = { role = "leader", changed = true, nth = 4 }, nodes = "it",
    + for = "3ms", pause = {} }
    fault { name = "g", after = "e", nodes = ["$old", "random 1"], crash = { down = "1ms..9ms" } }
    fault { name = "h", when = { point = "before-send", message = "c", nth = 9 },
    + nodes = ["it", "random 1"], crash = { down = "1ms..99ms" } }
    fault { name = "i", at = "100ms", nodes = "leader", within = "50ms", crash = { down = "4ms" } }
    fault { name = "j", at = "100ms", nodes = "leader", crash = { down = "4ms" } }
    fault { name = "k", step = 120, nodes = "n3", crash = { down = "5ms..50ms" } }
    fault { name = "l", when = { event = "synced", nodes = "n2", nth = 5 },
    + for = "1ms", partition = { isolate = "leader" } }
    fault { name = "m", when = { point = "after-sync", nodes = "n2", nth = 3 }, nodes = "it",
    + crash = { down = "7ms" } }
    fault { name = "n", when = { event = "m1", nth = 11 }, for = "9ms",
    + partition = { groups = [["leader", "c1"], ["others"]], clients = "stay" } }
    fault { name = "o", when = { message = "a", nth = 40 }, nodes = "it",
    + clock = { drift = "-5%..5%", jump = "-1s..1s" } }
    fault { name = "p", at = "600ms..790ms", nodes = "random 1", crash = {} }
    fault { name = "q", at = "600ms..790ms", for = "100ms", nodes = "random 3", pause = {} }
"#;

/// Runs the plan and returns the digest and the pinned plan.
fn run_and_pin(plan: Plan) -> (Digest, Plan) {
    let (mut sim, _) = script::new_sim(plan.clone());
    let outcome = run(&mut sim, &mut NullObserver);
    (outcome.digest, plan.pinned(sim.pinned_faults().to_vec()))
}

fn check_pinning(plan: Plan) -> Result<usize, TestCaseError> {
    let (digest, pinned) = run_and_pin(plan);
    for fault in &pinned.faults {
        prop_assert!(fault.when.is_none() && fault.after.is_none() && fault.within.is_none());
        let selectors: Vec<&str> = fault.selectors().collect();
        prop_assert!(
            selectors.iter().all(|selector| selector.starts_with(['n', 'c'])),
            "{:?}",
            fault
        );
    }
    // The pinned plan must survive a JSON round trip, and pinning it again must not change the run.
    let text = serde_json::to_string(&pinned).expect("a plan is serializable");
    let parsed: Plan = serde_json::from_str(&text).expect("a serialized plan can be parsed");
    prop_assert_eq!(&parsed, &pinned);
    let (rerun_digest, repinned) = run_and_pin(parsed);
    prop_assert_eq!(rerun_digest, digest);
    prop_assert_eq!(repinned.faults.len(), pinned.faults.len());
    prop_assert_eq!(run_and_pin(repinned).0, digest);
    Ok(pinned.faults.len())
}

proptest! {
    #![proptest_config(fixed_seed_config(15))]
    #[test]
    fn pinning_preserves_digest(seed in any::<u64>(), ties in any::<bool>()) {
        // A constant latency makes many events simultaneous.
        let latency = if ties { "1ms" } else { "500us..3ms" };
        let script = format!("{FAULT_SCRIPT}\nset network.latency={latency}");
        let injected = check_pinning(plan(&script, seed))?;
        prop_assert!(injected > 8, "only {} faults were injected", injected);
    }

    #[test]
    fn pinning_preserves_digest_with_until_and_message(seed in any::<u64>()) {
        let faults = "
            fault { name = 'r', when = { event = 'm1', nth = 11 }, nodes = 'it', message = 'a',
            + degrade.loss = '50%', until = { event = 'm1', nth = 3 } }
            fault { name = 's', after = 'r', nodes = 'random 1', crash = {},
            + until = { field = 'term>=3', changed = true } }
            fault { name = 't', when = { point = 'after-send', nth = 5 }, nodes = 'n4', pause = {},
            + until = { message = 'a', nth = 20 } }";
        check_pinning(plan(&format!("{FAULT_SCRIPT}{faults}"), seed))?;
    }

    #[test]
    fn removing_fault_does_not_change_triggered_faults(seed in any::<u64>()) {
        let script = r#"
            set scenario.calm=200ms
            set cluster.nodes=5
            * start: set t 3ms
            * restart: set t 3ms
            n1 timer t: set t 4ms; mark m1; append f x; send n2 x
            fault { name = "a", at = "5ms..300ms", nodes = ["n3", "random 1"],
            + crash = { down = "1ms..50ms" } }
            fault { name = "b", when = { event = "m1", nth = 30 }, nodes = "random 2",
            + crash = { down = "1ms..50ms" } }
            fault { name = "c", when = { point = "before-send" }, nodes = "n4",
            + crash = {} }
            fault { name = "d", when = { event = "m1", nth = 9 }, for = "1ms..9ms",
            + partition = "halves" }
        "#;
        let injections_without = |removed: &str| {
            let mut reduced = plan(script, seed);
            reduced.faults.retain(|fault| fault.name != removed);
            let (_, pinned) = run_and_pin(reduced);
            pinned.faults.into_iter().map(|fault| (fault.name.clone(), fault.nodes, fault.lasts))
                .filter(|(name, _, _)| name == "b" || name == "d").collect::<Vec<_>>()
        };
        prop_assert_eq!(injections_without("none").len(), 2);
        prop_assert_eq!(injections_without("c"), injections_without("none"));
        // The triggers fire on events at n1, so a crash of n1 would delay them. Compare the runs
        // only if fault `a` does not crash n1.
        let first = plan(script, seed);
        let crashes_n1 = run_and_pin(first).1.faults.iter().any(|fault| {
            fault.name == "a" && fault.selectors().any(|selector| selector == "n1")
        });
        if !crashes_n1 {
            prop_assert_eq!(injections_without("a"), injections_without("none"));
        }
    }
}

#[test]
fn pinned_fault_follows_the_messages_that_were_queued_at_its_time() {
    let script = r#"
        n1 start: set t 2ms
        n1 timer t: send n2 a; send n2 b
        fault { at = "1ms", nodes = "n2", pause = {} }
        fault { name = "held", at = "1ms", for = "9ms", nodes = "n2", hold = {} }
        fault { after = "held", nodes = "leader", pause = {} }
        fault { after = "held", nodes = "n2", crash = {} }
    "#;
    let (_, pinned) = run_and_pin(plan(script, 1));
    assert_eq!(pinned.faults.last().and_then(|crash| crash.after_step), Some(2));
    assert_eq!(check_pinning(plan(script, 1)).map_err(|error| error.to_string()), Ok(3));
}
