//! Tests of `STOP_TIMEOUT`, `CLOSES_CONNECTIONS` and background jobs.

use crate::script::{plan, run_over_streams, run_with_lifecycle};
use expect_test::{Expect, expect};
use proptest::prelude::*;

#[track_caller]
fn assert_transcript(script: &str, want: Expect) {
    want.assert_eq(&run_with_lifecycle(plan(script, 1)).transcript);
}

#[test]
fn restart_waits_for_exit_and_last_message_precedes_close() {
    assert_transcript(
        r#"n1 shutdown: send n2 draining; set t 20ms
           n1 timer t: send n2 bye; exit
           fault { name = "deploy", at = "10ms", nodes = "n1", restart = { down = "50ms" } }"#,
        expect![[r#"
            10 + restart n1 ("deploy")
            10 n1 timer Shutdown
            11 n2 session with n1 is up
            11 n2 gets draining from n1
            12 n1 session with n2 is up
            30 n1 timer "t" · halts: shut down
            30 n1 crashes
            31 n2 gets bye from n1
            31 n2 session with n1 is down
            80 - restart ends: n1 ("deploy")
            80 n1 restarts
        "#]],
    );
}

#[test]
fn node_that_does_not_exit_is_killed_after_the_timeout() {
    assert_transcript(
        r#"n1 shutdown: note ignored
           fault { name = "deploy", at = "10ms", nodes = "n1", restart = { down = "50ms" } }"#,
        expect![[r#"
            10 + restart n1 ("deploy")
            10 n1 timer Shutdown · ignored
            110 n1 timer StopTimeout · halts: killed, because it did not exit in time
            110 n1 crashes
            160 - restart ends: n1 ("deploy")
            160 n1 restarts
        "#]],
    );
}

#[test]
fn paused_node_shuts_down_when_it_resumes() {
    assert_transcript(
        r#"n1 shutdown: exit
           fault { name = "gc", at = "5ms", for = "20ms", nodes = "n1", pause = {} }
           fault { name = "deploy", at = "10ms", nodes = "n1", restart = { down = "50ms" } }"#,
        expect![[r#"
            5 + pause n1 ("gc")
            5 n1 is paused
            10 + restart n1 ("deploy")
            25 - pause ends: n1 ("gc")
            25 n1 goes on
            25 n1 timer Shutdown · halts: shut down
            25 n1 crashes
            75 - restart ends: n1 ("deploy")
            75 n1 restarts
        "#]],
    );
}

#[test]
fn paused_node_is_stopped_at_once_in_revision_0() {
    assert_transcript(
        r#"n1 shutdown: exit
           fault { name = "gc", at = "5ms", for = "20ms", nodes = "n1", pause = {} }
           fault { name = "deploy", at = "10ms", nodes = "n1", restart = { down = "50ms" },
           + revision = 0 }"#,
        expect![[r#"
            5 + pause n1 ("gc")
            5 n1 is paused
            10 + restart n1 ("deploy")
            10 n1 crashes
            25 - pause ends: n1 ("gc")
            60 - restart ends: n1 ("deploy")
            60 n1 restarts
        "#]],
    );
}

#[test]
fn second_restart_waits_for_the_same_shutdown() {
    assert_transcript(
        r#"n1 shutdown: set t 20ms
           n1 timer t: exit
           fault { name = "first", at = "10ms", nodes = "n1", restart = { down = "50ms" } }
           fault { name = "second", at = "15ms", nodes = "n1", restart = { down = "60ms" } }"#,
        expect![[r#"
            10 + restart n1 ("first")
            10 n1 timer Shutdown
            15 + restart n1 ("second")
            30 n1 timer "t" · halts: shut down
            30 n1 crashes
            80 - restart ends: n1 ("first")
            90 - restart ends: n1 ("second")
            90 n1 restarts
        "#]],
    );
}

#[test]
fn killed_process_closes_and_refuses_connections() {
    assert_transcript(
        r#"n2 start: send n1 a; set t 20ms
           n2 timer t: send n1 b
           fault { name = "kill", at = "10ms", nodes = "n1", crash = { down = "50ms",
           + unsynced = "keep" } }"#,
        expect![[r#"
            1 n1 session with n2 is up
            1 n1 gets a from n2
            2 n2 session with n1 is up
            10 + crash n1 ("kill")
            10 n1 crashes
            11 n2 session with n1 is down
            20 n2 timer "t"
            22 n2 session with n1 is down
            60 - crash ends: n1 ("kill")
            60 n1 restarts
        "#]],
    );
}

#[test]
fn power_loss_is_silent() {
    assert_transcript(
        r#"n2 start: send n1 a; set t 20ms
           n2 timer t: send n1 b
           fault { name = "power", at = "10ms", nodes = "n1", crash = { down = "50ms",
           + unsynced = "drop" } }"#,
        expect![[r#"
            1 n1 session with n2 is up
            1 n1 gets a from n2
            2 n2 session with n1 is up
            10 + crash n1 ("power")
            10 n1 crashes
            20 n2 timer "t"
            60 - crash ends: n1 ("power")
            60 n1 restarts
            220 n2 sends 1 to n1 again
            222 n2 session with n1 is down
        "#]],
    );
}

#[test]
fn close_is_retransmitted_after_a_partition() {
    assert_transcript(
        r#"n1 start: send n2 a
           n1 shutdown: send n2 bye; exit
           fault { name = "cut", at = "5ms", for = "20ms", partition = { isolate = "n1" } }
           fault { name = "deploy", at = "10ms", nodes = "n1", restart = { down = "50ms" } }"#,
        expect![[r#"
            1 n2 session with n1 is up
            1 n2 gets a from n1
            2 n1 session with n2 is up
            5 + partition n1 | n2, n3 ("cut")
            10 + restart n1 ("deploy")
            10 n1 timer Shutdown · halts: shut down
            10 n1 crashes
            25 - partition ends: n1 | n2, n3 ("cut")
            60 - restart ends: n1 ("deploy")
            60 n1 restarts
            211 n2 gets bye from n1
            211 n2 session with n1 is down
        "#]],
    );
}

#[test]
fn background_job_blocks_no_handler() {
    assert_transcript(
        r#"n1 start: job done 100ms; set renew 30ms"#,
        expect![[r#"
        30 n1 timer "renew"
        100 n1 timer "done"
    "#]],
    );
}

#[test]
fn protocol_that_does_not_opt_in_stops_silently() {
    let script = r#"n1 start: send n2 a
        n1 shutdown: note called
        fault { name = "deploy", at = "10ms", nodes = "n1", restart = { down = "50ms" } }"#;
    expect![[r#"
        1 n2 session with n1 is up
        1 n2 gets a from n1
        2 n1 session with n2 is up
        10 + restart n1 ("deploy")
        10 n1 crashes
        60 - restart ends: n1 ("deploy")
        60 n1 restarts
    "#]]
    .assert_eq(&run_over_streams(plan(script, 1)).transcript);
}

proptest! {
    #![proptest_config(crate::laws::fixed_seed_config(64))]
    #[test]
    fn peer_gets_every_message_once_and_in_order_before_the_close(seed in 0u64..1_000_000) {
        let script = r#"set network.latency=1ms..30ms
            set network.loss=20%
            set network.duplication=20%
            set network.stream.retransmit=1ms
            set network.stream.session_timeout=1h
            set scenario.duration=1h
            n1 start: send n2 a; send n2 b; work 9ms; send n2 c
            n1 shutdown: send n2 d; send n2 e; exit
            fault { name = "deploy", at = "10ms", nodes = "n1", restart = { down = "50ms" } }"#;
        let transcript = run_with_lifecycle(plan(script, seed)).transcript;
        let seen: Vec<&str> =
            transcript.lines().filter_map(|line| Some(line.split_once(" n2 ")?.1)).collect();
        let seen: Vec<&str> = seen.into_iter().filter(|it| it.contains(" n1")).collect();
        let gets = ["a", "b", "c", "d", "e"].map(|it| format!("gets {it} from n1")).join("; ");
        let want = format!("session with n1 is up; {gets}; session with n1 is down");
        prop_assert_eq!(seen.join("; "), want);
    }
}
