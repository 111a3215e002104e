//! Tests of clock faults: their effect on clock readings and timers, and what is restored when a
//! fault ends.

use crate::script::{assert_transcript, run};
use expect_test::expect;

#[test]
fn clock_is_continuous_when_drift_changes() {
    assert_transcript(
        r#"* start: set t 100ms
           * timer t: note now; set t 100ms
           fault { name = "slow", at = "150ms", for = "200ms", nodes = "n1",
           + clock = { drift = "-50%" } }
           set cluster.nodes=2
           set scenario.duration=460ms"#,
        expect![[r#"
            100 n1 timer "t" · now 100ms
            100 n2 timer "t" · now 100ms
            150 + clock n1: drift -50% ("slow")
            200 n2 timer "t" · now 200ms
            250 n1 timer "t" · now 200ms
            300 n2 timer "t" · now 300ms
            350 - clock ends: n1 ("slow")
            400 n1 timer "t" · now 300ms
            400 n2 timer "t" · now 400ms
        "#]],
    );
}

#[test]
fn fast_clock_fires_timers_early() {
    assert_transcript(
        r#"n1 start: set t 100ms; set u 30ms
           n1 timer t: note now
           n1 timer u: note now; set u 1s
           fault { name = "fast", at = "40ms", nodes = "all", clock = { drift = "300%" } }
           set scenario.duration=320ms"#,
        expect![[r#"
            30 n1 timer "u" · now 30ms
            40 + clock n1, n2, n3: drift 300% ("fast")
            55 n1 timer "t" · now 100ms
            287.5 n1 timer "u" · now 1030ms
        "#]],
    );
}

#[test]
fn overlapping_drifts_are_summed_and_clamped() {
    assert_transcript(
        r#"n1 start: set t 100ms
           n1 timer t: note now
           fault { name = "a", at = "0s", for = "10ms", nodes = "n1", clock = { drift = "-90%" } }
           fault { name = "b", at = "0s", for = "20ms", nodes = "n1", clock = { drift = "-90%" } }
           fault { name = "c", at = "0s", for = "10ms", nodes = "n1", clock = { drift = "80%" } }"#,
        expect![[r#"
            0 + clock n1: drift -90% ("a")
            0 + clock n1: drift -90% ("b")
            0 + clock n1: drift 80% ("c")
            10 - clock ends: n1 ("a")
            10 - clock ends: n1 ("c")
            20 - clock ends: n1 ("b")
            118 n1 timer "t" · now 100ms
        "#]],
    );
}

#[test]
fn clock_stays_monotonic_when_slowed_during_handler() {
    // The handler's simulated work lets it read a time of 50 ms before the slowdown starts at 10
    // ms. To stay monotonic, the clock reports 50 ms until the slowed time catches up.
    assert_transcript(
        r#"n1 start: set t 5ms; set u 20ms; work 50ms; note now; send n1 a
           n1 timer t: note now
           n1 timer u: note now
           n1 a: note now; set v 10ms
           n1 timer v: note now
           fault { name = "slow", at = "10ms", nodes = "n1", clock = { drift = "-90%" } }"#,
        expect![[r#"
            10 + clock n1: drift -90% ("slow")
            50 n1 now 50ms
            50 n1 sends a to n1
            50 n1 timer "t" · now 50ms
            50 n1 timer "u" · now 50ms
            50 n1 gets a · now 50ms from n1
            510 n1 timer "v" · now 60ms
        "#]],
    );
}

#[test]
fn timer_set_after_work_uses_current_clock_rate() {
    assert_transcript(
        r#"n1 start: work 50ms; set t 10ms
           n1 timer t: note now
           fault { name = "slow", at = "10ms", nodes = "n1", clock = { drift = "-50%" } }"#,
        expect![[r#"
            10 + clock n1: drift -50% ("slow")
            50 n1 sets timer "t"
            110 n1 timer "t" · now 60ms
        "#]],
    );
    // Pausing the node during the handler has only one effect: the timer is set later.
    assert_transcript(
        r#"n1 start: work 50ms; set t 10ms
           n1 timer t: note now
           fault { name = "still", at = "5ms", for = "100ms", nodes = "n1", pause = {} }
           fault { name = "slow", at = "10ms", nodes = "n1", clock = { drift = "-50%" } }"#,
        expect![[r#"
            5 + pause n1 ("still")
            5 n1 is paused
            10 + clock n1: drift -50% ("slow")
            105 - pause ends: n1 ("still")
            105 n1 goes on
            150 n1 sets timer "t"
            170 n1 timer "t" · now 90ms
        "#]],
    );
}

#[test]
fn clock_drifts_while_node_is_paused_or_down() {
    assert_transcript(
        r#"n1 start: set t 50ms
           n1 timer t: note now
           n2 start: set t 10ms
           n2 restart: note wall
           fault { name = "still", at = "20ms", for = "60ms", nodes = "n1", pause = {} }
           fault { name = "down", at = "20ms", nodes = "n2", crash = { down = "60ms" } }
           fault { name = "fast", at = "30ms", for = "10ms", nodes = ["n1", "n2"],
           + clock = { drift = "100%" } }"#,
        expect![[r#"
            10 n2 timer "t"
            20 + pause n1 ("still")
            20 n1 is paused
            20 + crash n2 ("down")
            20 n2 crashes
            30 + clock n1, n2: drift 100% ("fast")
            40 - clock ends: n1, n2 ("fast")
            80 - pause ends: n1 ("still")
            80 n1 goes on
            80 - crash ends: n2 ("down")
            80 n1 timer "t" · now 90ms
            80 n2 restarts wall 90ms
        "#]],
    );
}

#[test]
fn clock_slowdown_does_not_delay_expired_timer() {
    assert_transcript(
        r#"n1 start: set t 10ms; work 40ms
           n1 timer t: note now; send n2 a
           fault { name = "slow", at = "20ms", nodes = "n1", clock = { drift = "-90%" } }"#,
        expect![[r#"
            20 + clock n1: drift -90% ("slow")
            40 n1 is idle
            40 n1 timer "t" · now 40ms
            41 n2 gets a from n1
        "#]],
    );
}

#[test]
fn wall_clock_jumps_do_not_affect_monotonic_clock() {
    assert_transcript(
        r#"n1 start: set t 10ms
           n1 timer t: note wall; note now; set t 10ms
           fault { name = "ahead", at = "15ms", for = "10ms", nodes = "n1",
           + clock = { offset = "30s" } }
           fault { name = "jump", at = "35ms", for = "1ms", nodes = "n1",
           + clock = { jump = "-20s" } }
           set scenario.duration=45ms"#,
        expect![[r#"
            10 n1 timer "t" · wall 10ms · now 10ms
            15 + clock n1: offset 30s ("ahead")
            20 n1 timer "t" · wall 30s · now 20ms
            25 - clock ends: n1 ("ahead")
            30 n1 timer "t" · wall 30ms · now 30ms
            35 + clock n1: jump -20s ("jump")
            36 - clock ends: n1 ("jump")
            40 n1 timer "t" · wall 0s · now 40ms
        "#]],
    );
}

#[test]
fn strobe_fault_shifts_wall_clock_for_half_of_each_period() {
    assert_transcript(
        r#"n1 start: set t 3ms
           n1 timer t: note wall; set t 5ms
           n2 start: work 16ms; note wall; work 5ms; note wall; work 5ms; note wall
           fault { name = "strobe", at = "5ms", for = "20ms", nodes = "all",
           + clock = { strobe = { by = "2s", period = "10ms" } } }
           set scenario.duration=29ms"#,
        expect![[r#"
            3 n1 timer "t" · wall 3ms
            5 + clock n1, n2, n3: strobe by 2s period 10ms ("strobe")
            8 n1 timer "t" · wall 2008ms
            13 n1 timer "t" · wall 13ms
            16 n2 wall 16ms
            18 n1 timer "t" · wall 2018ms
            21 n2 wall 21ms
            23 n1 timer "t" · wall 23ms
            25 - clock ends: n1, n2, n3 ("strobe")
            26 n2 wall 26ms
            28 n1 timer "t" · wall 28ms
        "#]],
    );
}

#[test]
fn clock_faults_end_with_fault_phase() {
    assert_transcript(
        r#"set scenario.calm=900ms
           n1 start: set t 90ms
           n1 timer t: note wall; set t 90ms
           fault { name = "all", at = "50ms", nodes = "all",
           + clock = { offset = "1s", drift = "-50%", strobe = { by = "9s", period = "1s" } } }
           set scenario.duration=300ms
           set scenario.calm=200ms"#,
        expect![[r#"
            50 + clock n1, n2, n3: drift -50%, offset 1s, strobe by 9s period 1s ("all")
            100 calm
            100 - clock ends: n1, n2, n3 ("all")
            115 n1 timer "t" · wall 90ms
            205 n1 timer "t" · wall 180ms
            295 n1 timer "t" · wall 270ms
        "#]],
    );
}

#[test]
fn clock_offset_is_sampled_per_node() {
    let result = run(r#"* start: set t 100ms
           * timer t: note wall
           fault { name = "all", at = "5ms", nodes = "all", clock = { offset = "-9s..9s" } }"#);
    let walls: Vec<&str> =
        result.transcript.lines().filter(|line| line.contains("timer")).collect();
    assert_eq!(walls.len(), 3, "{}", result.transcript);
    let wall = |line: &str| line.split("wall ").nth(1).map(String::from);
    assert!(wall(walls[0]) != wall(walls[1]) && wall(walls[1]) != wall(walls[2]), "{walls:?}");
}
