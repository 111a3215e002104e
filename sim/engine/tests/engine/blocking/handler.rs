//! Tests that a handler behaves like a blocking thread in simulated time.

use super::{assert_transcript, expect, filter_transcript, run};

#[test]
fn work_delays_subsequent_effects_of_handler() {
    assert_transcript(
        "n1 start: send n2 a; work 2ms; send n2 b; work 3ms; send n2 c",
        expect![[r#"
        1 n2 gets a from n1
        2 n1 sends b to n2
        3 n2 gets b from n1
        5 n1 sends c to n2
        6 n2 gets c from n1
    "#]],
    );
}

#[test]
fn blocking_sync_delays_subsequent_send() {
    assert_transcript(
        "set disk.sync=2ms
         n1 start: append f x; sync; send n2 a",
        expect![[r#"
            2 n1 synced
            2 n1 sends a to n2
            3 n2 gets a from n1
        "#]],
    );
}

#[test]
fn immediate_effects_apply_when_handler_returns() {
    // Immediate effects are part of the handler's event and do not get separate events.
    assert_transcript(
        "n1 start: mark m1; send n2 a; append f x; set t 1ms; send n3 b",
        expect![[r#"
        0 n1 starts m1
        1 n2 gets a from n1
        1 n1 timer "t"
        1 n3 gets b from n1
    "#]],
    );
}

#[test]
fn each_delayed_effect_gets_separate_event() {
    assert_transcript(
        "n1 start: work 1ms; mark m1; send n2 a; append f x; set t 4ms; cancel u; count 1",
        expect![[r#"
            1 n1 m1
            1 n1 sends a to n2
            1 n1 writes
            1 n1 sets timer "t"
            1 n1 cancels timer "u"
            1 n1 reports counted
            2 n2 gets a from n1
            5 n1 timer "t"
        "#]],
    );
}

#[test]
fn delayed_send_uses_link_state_at_send_time() {
    // The partition starts after the handler has run but before the second send, and ends before
    // the third send.
    assert_transcript(
        r#"n1 start: send n2 a; work 5ms; send n2 b; work 5ms; send n2 c
           fault { name = "cut", at = "2ms", for = "6ms", partition = { isolate = "n2" } }"#,
        expect![[r#"
            1 n2 gets a from n1
            2 + partition n2 | n1, n3 ("cut")
            5 n1 sends b to n2
            5 n1 b from n1 to n2 lost: cut off
            8 - partition ends: n2 | n1, n3 ("cut")
            10 n1 sends c to n2
            11 n2 gets c from n1
        "#]],
    );
}

#[test]
fn delayed_send_is_lost_if_receiver_has_crashed() {
    // n2 is up when the handler runs, but down when the message arrives.
    assert_transcript(
        r#"n1 start: work 5ms; send n2 b
           fault { name = "die", at = "2ms", nodes = "n2", crash = { down = "10ms" } }"#,
        expect![[r#"
            2 + crash n2 ("die")
            2 n2 crashes
            5 n1 sends b to n2
            6 n2 b from n1 to n2 lost: recipient is down
            12 - crash ends: n2 ("die")
            12 n2 restarts
        "#]],
    );
}

#[test]
fn crash_discards_pending_effects() {
    assert_transcript(
        r#"n1 start: append f a; work 5ms; append f b; send n2 x; set t 1ms; mark bad
           n1 restart: note read f
           fault { name = "die", at = "2ms", nodes = "n1",
           + crash = { down = "1ms", unsynced = "keep" } }"#,
        expect![[r#"
            2 + crash n1 ("die")
            2 n1 crashes
            3 - crash ends: n1 ("die")
            3 n1 restarts a
        "#]],
    );
}

#[test]
fn pause_delays_pending_effects() {
    assert_transcript(
        r#"n1 start: work 5ms; send n2 a; work 1ms; send n2 b
           fault { name = "hang", at = "2ms", for = "10ms", nodes = "n1", pause = {} }"#,
        expect![[r#"
            2 + pause n1 ("hang")
            2 n1 is paused
            12 - pause ends: n1 ("hang")
            12 n1 goes on
            15 n1 sends a to n2
            16 n1 sends b to n2
            16 n2 gets a from n1
            17 n2 gets b from n1
        "#]],
    );
}

#[test]
fn pause_extends_busy_period() {
    assert_transcript(
        r#"n1 start: work 5ms
           n2 start: send n1 a
           fault { name = "hang", at = "2ms", for = "10ms", nodes = "n1", pause = {} }"#,
        expect![[r#"
            2 + pause n1 ("hang")
            2 n1 is paused
            12 - pause ends: n1 ("hang")
            12 n1 goes on
            15 n1 is idle
            15 n1 gets a from n2
        "#]],
    );
}

#[test]
fn pause_delays_start_of_pending_timer() {
    assert_transcript(
        r#"n1 start: work 5ms; set t 3ms
           fault { name = "hang", at = "2ms", for = "100ms", nodes = "n1", pause = {} }"#,
        expect![[r#"
            2 + pause n1 ("hang")
            2 n1 is paused
            102 - pause ends: n1 ("hang")
            102 n1 goes on
            105 n1 sets timer "t"
            108 n1 timer "t"
        "#]],
    );
}

#[test]
fn now_and_wall_clock_include_handler_work_time() {
    assert_transcript(
        "n1 start: note now; note wall; work 2ms; note now; note wall",
        expect![[r#"
        0 n1 starts now 0s · wall 0s
        2 n1 now 2ms
        2 n1 wall 2ms
    "#]],
    );
}

#[test]
fn random_values_do_not_depend_on_work_time() {
    let with_work =
        filter_transcript("n1 start: work 2ms; note random; work 1ms; note random", "random");
    let count_values = |text: &str| {
        let tokens = text.split_whitespace().skip_while(|token| *token != "random");
        tokens.filter(|token| token.parse::<u32>().is_ok_and(|token| token > 1000)).count()
    };
    assert_eq!(count_values(&with_work.replace('\n', " ")), 2, "{with_work}");
    let mut values = with_work.lines().map(|line| line.split_whitespace().last().map(String::from));
    let without_work = run("n1 start: note random; note random").transcript;
    for value in [values.next(), values.next()].into_iter().flatten().flatten() {
        assert!(without_work.contains(&value), "{value} is not in {without_work}");
    }
}

#[test]
fn timer_starts_only_after_preceding_handler_work() {
    assert_transcript(
        "n1 start: set t 5ms; work 2ms; set u 5ms",
        expect![[r#"
        2 n1 sets timer "u"
        5 n1 timer "t"
        7 n1 timer "u"
    "#]],
    );
}

#[test]
fn busy_node_queues_inputs_in_arrival_order() {
    // The sync completes at 1 ms, a message arrives at 2 ms, and the timer expires at 3 ms.
    assert_transcript(
        "n1 start: append f x; begin; set t 3ms; work 5ms
         n2 start: work 1ms; send n1 a
         n1 synced: note first
         n1 a: note second
         n1 timer t: note third",
        expect![[r#"
            1 n2 sends a to n1
            5 n1 is idle
            5 n1 completes a sync first
            5 n1 gets a · second from n2
            5 n1 timer "t" · third
        "#]],
    );
}

#[test]
fn delivery_event_is_recorded_when_handler_starts() {
    assert_transcript(
        "n1 start: work 5ms
         n1 a: work 2ms
         n2 start: send n1 a; send n1 b",
        expect![[r#"
            5 n1 is idle
            5 n1 gets a from n2
            7 n1 is idle
            7 n1 gets b from n2
        "#]],
    );
}

#[test]
fn arrival_emits_event_only_if_message_is_dropped() {
    assert_transcript(
        "set limits.inbox=1
         n1 start: work 5ms
         n2 start: send n1 a; send n1 b",
        expect![[r#"
            1 n1 b from n2 to n1 lost: inbox is full
            5 n1 is idle
            5 n1 gets a from n2
        "#]],
    );
}

#[test]
fn full_inbox_drops_only_datagrams() {
    assert_transcript(
        "set limits.inbox=1
         n1 start: append f x; set t 2ms; begin; begin; work 5ms
         n2 start: send n1 a; send n1 b; work 3ms; send n1 c",
        expect![[r#"
            1 n1 b from n2 to n1 lost: inbox is full
            3 n2 sends c to n1
            4 n1 c from n2 to n1 lost: inbox is full
            5 n1 is idle
            5 n1 completes a sync
            5 n1 gets a from n2
            5 n1 timer "t"
            5 n1 completes a sync
        "#]],
    );
}

#[test]
fn inbox_slot_is_freed_when_handler_starts() {
    assert_transcript(
        "set limits.inbox=1
         n1 start: work 5ms
         n1 a: work 5ms
         n2 start: send n1 a; work 7ms; send n1 b; send n1 c",
        expect![[r#"
            5 n1 is idle
            5 n1 gets a from n2
            7 n2 sends b to n1
            7 n2 sends c to n1
            8 n1 c from n2 to n1 lost: inbox is full
            10 n1 is idle
            10 n1 gets b from n2
        "#]],
    );
}

#[test]
fn new_message_does_not_overtake_queued_message() {
    // Message `b` arrives at 5 ms, just as n1 becomes idle, but must still be handled after the
    // queued message `a`.
    assert_transcript(
        "n1 start: work 5ms
         n2 start: send n1 a; work 4ms; send n1 b",
        expect![[r#"
            4 n2 sends b to n1
            5 n1 is idle
            5 n1 gets a from n2
            5 n1 gets b from n2
        "#]],
    );
}

#[test]
fn work_without_effects_keeps_node_busy() {
    assert_transcript(
        "n1 start: set t 1ms
         n1 timer t: work 2ms
         n2 start: work 1ms; send n1 a",
        expect![[r#"
            1 n1 timer "t"
            1 n2 sends a to n1
            3 n1 is idle
            3 n1 gets a from n2
        "#]],
    );
}

#[test]
fn digest_of_run_with_notes_does_not_depend_on_observer() {
    let script = "n1 start: work 1ms; note here; work 1ms; send n2 a";
    let observed = run(script).outcome.digest;
    let unobserved = super::unobserved_digest(script);
    assert_eq!(observed, unobserved);
}

#[test]
fn cpu_slowdown_can_end_during_handler() {
    // The CPU slowdown ends 5 ms after the handler starts. By then, the handler has done 0.5 ms of
    // work.
    assert_transcript(
        r#"n1 start: set t 10ms
           n1 timer t: work 10ms; send n2 a; work 1ms; send n2 b
           fault { name = "slow", at = "5ms", for = "10ms", nodes = "n1",
           + slow = { cpu = "10x" } }"#,
        expect![[r#"
            5 + slow n1: cpu 10x
            10 n1 timer "t"
            15 - slow ends: n1
            24.5 n1 sends a to n2
            25.5 n1 sends b to n2
            25.5 n2 gets a from n1
            26.5 n2 gets b from n1
        "#]],
    );
}
