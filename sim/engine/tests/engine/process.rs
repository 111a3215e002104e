//! Tests of process faults: permanent crashes, disk wipes, restarts with a new configuration, and
//! slow nodes.

use crate::script::{assert_transcript, plan, run, run_plan};
use expect_test::expect;

#[test]
fn permanently_crashed_node_never_restarts() {
    assert_transcript(
        r#"set scenario.calm=500ms
           n2 start: set t 600ms
           n2 timer t: all a
           fault { name = "gone", at = "10ms", nodes = "n1", crash = { for_good = true } }
           fault { name = "late", at = "20ms", nodes = "n1", crash = { down = "5ms" } }
           fault { name = "still", at = "30ms", nodes = "n1", for = "5ms", pause = {} }
           fault { name = "wipe", at = "40ms", nodes = "n1", wipe = { down = "5ms" } }"#,
        expect![[r#"
            10 + crash n1 ("gone")
            10 n1 crashes
            20 + crash n1 ("late")
            25 - crash ends: n1 ("late")
            30 + pause n1 ("still")
            35 - pause ends: n1 ("still")
            40 + wipe n1
            45 - wipe ends: n1
            500 calm
            600 n2 timer "t"
            601 n1 a from n2 to n1 lost: recipient is down
            601 n3 gets a from n2
        "#]],
    );
}

#[test]
fn wipe_erases_disk_but_crash_preserves_it() {
    assert_transcript(
        r#"* start: append f old; sync
           * restart: note read f; note files
           fault { name = "wipe", at = "10ms", nodes = "n1", wipe = { down = "1ms" } }
           fault { name = "die", at = "10ms", nodes = "n2", crash = { down = "1ms" } }
           fault { name = "down", at = "20ms", nodes = "n3", crash = { down = "10ms" } }
           fault { name = "empty", at = "22ms", nodes = "n3", wipe = {} }
           set scenario.calm=960ms"#,
        expect![[r#"
            1 n1 synced
            1 n2 synced
            1 n3 synced
            10 + wipe n1
            10 n1 crashes
            10 + crash n2 ("die")
            10 n2 crashes
            11 - wipe ends: n1
            11 - crash ends: n2 ("die")
            11 n1 restarts none · []
            11 n2 restarts old · ["f"]
            20 + crash n3 ("down")
            20 n3 crashes
            22 + wipe n3 ("empty")
            30 - crash ends: n3 ("down")
            40 calm
            40 - wipe ends: n3 ("empty")
            40 n3 restarts none · []
        "#]],
    );
}

#[test]
fn all_nodes_can_crash_simultaneously() {
    assert_transcript(
        r#"* start: append f x
           * restart: note files
           fault { name = "power", at = "10ms", nodes = "all",
           + crash = { down = "5ms", unsynced = "drop" } }"#,
        expect![[r#"
            10 + crash n1, n2, n3 ("power")
            10 n1 crashes
            10 n2 crashes
            10 n3 crashes
            15 - crash ends: n1, n2, n3 ("power")
            15 n1 restarts []
            15 n2 restarts []
            15 n3 restarts []
        "#]],
    );
}

#[test]
fn rolling_restart_reconfigures_nodes_one_at_a_time() {
    assert_transcript(
        r#"* start: set t 100ms; append f x
           * restart: set t 100ms; note files
           * timer t: note old
           fault { name = "roll", at = "10ms", nodes = "all", restart = { down = "5ms",
           + gap = "20ms", config = { on = { "* timer t" = "note new" } } } }
           fault { name = "then", after = "roll", nodes = "n1", for = "1ms", pause = {} }
           fault { name = "again", at = "60ms", nodes = "n1", restart = { down = "1ms",
           + config = { on = { "n1 restart" = "note newest; set t 1ms" } } } }
           fault { name = "plain", at = "70ms", nodes = "n2", crash = { down = "1ms" } }"#,
        expect![[r#"
            10 + restart n1, n2, n3 ("roll")
            10 n1 crashes
            15 n1 restarts ["f"]
            30 n2 crashes
            35 n2 restarts ["f"]
            50 n3 crashes
            55 - restart ends: n1, n2, n3 ("roll")
            55 n3 restarts ["f"]
            55 + pause n1 ("then")
            55 n1 is paused
            56 - pause ends: n1 ("then")
            56 n1 goes on
            60 + restart n1 ("again")
            60 n1 crashes
            61 - restart ends: n1 ("again")
            61 n1 restarts newest
            62 n1 timer "t" · new
            70 + crash n2 ("plain")
            70 n2 crashes
            71 - crash ends: n2 ("plain")
            71 n2 restarts ["f"]
            155 n3 timer "t" · new
            171 n2 timer "t" · new
        "#]],
    );
}

#[test]
fn rolling_restart_skips_remaining_nodes_when_fault_phase_ends() {
    assert_transcript(
        r#"set scenario.calm=970ms
           * restart: note again
           fault { name = "roll", at = "10ms", nodes = "all", restart = { down = "15ms",
           + gap = "10ms" } }"#,
        expect![[r#"
            10 + restart n1, n2, n3 ("roll")
            10 n1 crashes
            20 n2 crashes
            25 n1 restarts again
            30 calm
            30 - restart ends: n1, n2, n3 ("roll")
            30 n2 restarts again
        "#]],
    );
}

#[test]
fn overlapping_slow_faults_apply_largest_factor() {
    assert_transcript(
        r#"* a: work 1ms; append f x; sync; send n3 done
           n3 start: set t 10ms
           n3 timer t: send n1 a; send n2 a; set t 50ms
           fault { name = "slow", at = "5ms", for = "60ms", nodes = "n1",
           + slow = { cpu = "20x", disk = "3x" } }
           fault { name = "half", at = "55ms", for = "8ms", nodes = "n1", slow = { cpu = "1.5x" } }
           set disk.sync=2ms
           set scenario.duration=120ms"#,
        expect![[r#"
            5 + slow n1: cpu 20x, disk 3x
            10 n3 timer "t"
            11 n1 gets a from n3
            11 n2 gets a from n3
            12 n2 writes
            14 n2 synced
            14 n2 sends done to n3
            15 n3 gets done from n2
            31 n1 writes
            37 n1 synced
            37 n1 sends done to n3
            38 n3 gets done from n1
            55 + slow n1: cpu 1.5x ("half")
            60 n3 timer "t"
            61 n1 gets a from n3
            61 n2 gets a from n3
            62 n2 writes
            63 - slow ends: n1 ("half")
            64 n2 synced
            64 n2 sends done to n3
            65 - slow ends: n1
            65 n3 gets done from n2
            65.8 n1 writes
            67.8 n1 synced
            67.8 n1 sends done to n3
            68.8 n3 gets done from n1
            110 n3 timer "t"
            111 n1 gets a from n3
            111 n2 gets a from n3
            112 n1 writes
            112 n2 writes
            114 n1 synced
            114 n1 sends done to n3
            114 n2 synced
            114 n2 sends done to n3
            115 n3 gets done from n1
            115 n3 gets done from n2
        "#]],
    );
}

#[test]
fn chaos_injects_wipe_restart_and_slow_faults() {
    let script = "set scenario.calm=200ms\nset budget.wiped=3
        set chaos.wipe={ every = \"50ms\", down = \"1ms..20ms\" }
        set chaos.restart={ every = \"50ms\", down = \"1ms..20ms\",
        + config = { on = { \"n1 restart\" = \"note new\" } } }
        set chaos.slow={ every = \"50ms\", for = \"1ms..90ms\", cpu = \"2x..9x\",
        + disk = \"1x..3x\" }
        n1 restart: note old; append f x";
    for kind in ["wipe", "restart", "slow"] {
        let counts = (0..5).map(|seed| {
            let outcome = run_plan(plan(script, seed)).outcome;
            let of_kind = |injection: &&_| {
                let injection: &squall_engine::sim::Injection = injection;
                injection.kind == kind && injection.skipped.is_none()
            };
            outcome.strikes.iter().filter(of_kind).count()
        });
        assert!(counts.sum::<usize>() > 30, "{kind}");
    }
    let transcripts =
        (0..9).map(|seed| run_plan(plan(script, seed)).transcript).collect::<String>();
    assert!(
        transcripts.contains("restarts new") && transcripts.contains("restarts old"),
        "{transcripts}"
    );
    assert!(!run(script).transcript.contains("violated"));
}
