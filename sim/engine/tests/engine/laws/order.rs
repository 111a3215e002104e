//! Tests of law 5 in `ARCHITECTURE.md`: simultaneous events run in the order in which they were
//! scheduled.

use crate::script::assert_transcript;
use expect_test::expect;

#[test]
fn simultaneous_messages_arrive_in_send_order() {
    assert_transcript(
        "n1 start: send n3 a; send n3 b
         n2 start: send n3 c
         n3 start: send n3 own",
        expect![[r#"
            0 n3 gets own from n3
            1 n3 gets a from n1
            1 n3 gets b from n1
            1 n3 gets c from n2
        "#]],
    );
}

#[test]
fn simultaneous_timers_fire_in_scheduling_order() {
    assert_transcript(
        "n1 start: set t 2ms; set u 2ms; work 1ms; set v 1ms",
        expect![[r#"
        1 n1 sets timer "v"
        2 n1 timer "t"
        2 n1 timer "u"
        2 n1 timer "v"
    "#]],
    );
}

#[test]
fn requeued_timer_retains_its_sequence_number() {
    // Timer `t` is reset to the 10 ms deadline before `u` is set to the same deadline. So `t` must
    // fire first, even though its queue entry is reinserted after the entry of `u`.
    assert_transcript(
        "n1 start: set t 5ms; work 1ms; set t 9ms; work 1ms; set u 8ms",
        expect![[r#"
        1 n1 sets timer "t"
        2 n1 sets timer "u"
        10 n1 timer "t"
        10 n1 timer "u"
    "#]],
    );
}

#[test]
fn timer_reset_to_earlier_deadline_fires_once() {
    assert_transcript(
        "n1 start: set t 9ms; work 1ms; set t 2ms; set u 9ms",
        expect![[r#"
        1 n1 sets timer "t"
        1 n1 sets timer "u"
        3 n1 timer "t"
        10 n1 timer "u"
    "#]],
    );
}

#[test]
fn repeatedly_reset_timer_fires_once() {
    assert_transcript(
        "n1 start: set t 2ms; times 3 set t 4ms; cancel t; set t 3ms",
        expect![[r#"
        3 n1 timer "t"
    "#]],
    );
}

#[test]
fn expired_timer_can_be_cancelled_before_handler_runs() {
    assert_transcript(
        "n1 start: set t 2ms; work 5ms
         n1 a: cancel t
         n2 start: send n1 a",
        expect![[r#"
            5 n1 is idle
            5 n1 gets a from n2
        "#]],
    );
}

#[test]
fn timer_reset_after_expiry_fires_only_at_new_deadline() {
    assert_transcript(
        "n1 start: set t 2ms; work 5ms
         n1 a: set t 3ms
         n2 start: send n1 a",
        expect![[r#"
            5 n1 is idle
            5 n1 gets a from n2
            8 n1 timer "t"
        "#]],
    );
}

#[test]
fn reused_timer_slot_does_not_fire_cancelled_timer() {
    assert_transcript(
        "n1 start: set t 2ms; work 5ms
         n1 a: cancel t; set u 0s; set t 4ms
         n2 start: send n1 a",
        expect![[r#"
            5 n1 is idle
            5 n1 gets a from n2
            5 n1 timer "u"
            9 n1 timer "t"
        "#]],
    );
}
