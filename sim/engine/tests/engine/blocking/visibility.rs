//! Tests of which node state is visible to monitors, and when.

use super::run;
use expect_test::{Expect, expect};

#[track_caller]
fn assert_monitor_observations(script: &str, expected: Expect) {
    let observations: String =
        run(script).observations.iter().map(|line| format!("{line}\n")).collect();
    expected.assert_eq(&observations);
}

#[test]
fn monitors_observe_memory_only_when_node_is_idle() {
    // The handler sets `x` to 1 immediately, but monitors cannot observe the value until 2 ms.
    assert_monitor_observations(
        "set cluster.nodes=2
         n1 start: let 1; work 2ms
         n2 start: work 1ms",
        expect![[r#"
            1 n2 rests: busy 0 | written - durable -
            2 n1 rests: 1 0 | written - durable -
        "#]],
    );
}

#[test]
fn node_is_busy_until_last_effect_is_performed() {
    // The node already counts as busy when it records the first mark, even though the handler has
    // not queued a delayed effect yet.
    assert_monitor_observations(
        "set cluster.nodes=1
         n1 start: let 1; mark m1; send n1 a; mark m2
         n1 a: let 2; mark m3; work 1ms; mark m1",
        expect![[r#"
            0 n1 m1: busy | written - durable -
            0 n1 m2: busy | written - durable -
            0 n1 rests: 1 | written - durable -
            0 n1 m3: busy | written - durable -
            1 n1 m1: busy | written - durable -
            1 n1 rests: 2 | written - durable -
        "#]],
    );
}

#[test]
fn state_of_crashed_handler_is_never_observed() {
    assert_monitor_observations(
        r#"set cluster.nodes=1
           n1 start: let 1; set t 1ms
           n1 timer t: let 2; work 5ms
           n1 restart: work 1ms
           fault { name = "die", at = "3ms", nodes = "n1", crash = { down = "1ms" } }"#,
        expect![[r#"
            0 n1 rests: 1 | written - durable -
            3 n1 down: down | written - durable -
            5 n1 rests: 0 | written - durable -
        "#]],
    );
}

#[test]
fn monitors_observe_current_disk_state() {
    // Monitors do not observe a write until the simulated time at which it is performed. Once a
    // write is synced, they observe it as durable.
    assert_monitor_observations(
        "set cluster.nodes=2
         n1 start: append f a; mark m1; sync; mark m2; append f b; work 1ms; append f c
         n2 start: work 500us; mark m3",
        expect![[r#"
            0 n1 m1: busy busy | written a durable -
            0.5 n2 m3: busy busy | written a durable -
            0.5 n2 rests: busy 0 | written a durable -
            1 n1 m2: busy 0 | written a durable a
            2 n1 rests: 0 0 | written abc durable a
        "#]],
    );
}

#[test]
fn marks_and_claims_are_delayed_by_preceding_work() {
    assert_monitor_observations(
        "set cluster.nodes=1
         n1 start: work 1ms; mark m1; work 1ms; mark m2",
        expect![[r#"
            1 n1 m1: busy | written - durable -
            2 n1 m2: busy | written - durable -
            2 n1 rests: 0 | written - durable -
        "#]],
    );
    let result = run("n1 start: work 3ms; claim c1 true; claim c2 false; mark bad");
    let verdict = result.transcript.lines().last().unwrap_or_default();
    let want = "violated c2/claim at #4: n1 reported that the property does not hold at ";
    assert!(verdict.starts_with(want), "{verdict}");
    assert_eq!(result.outcome.simulated.as_nanos(), 3_000_000);
}

#[test]
fn crash_discards_pending_marks() {
    let script = r#"n1 start: work 1ms; mark m1; work 9ms; mark bad
                    fault { name = "die", at = "5ms", nodes = "n1", crash = {} }"#;
    assert!(!run(script).transcript.contains("violated"));
}
