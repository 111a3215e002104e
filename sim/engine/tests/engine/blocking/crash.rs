//! Tests of node crashes, restarts and pauses.

use super::{assert_transcript, expect};

#[test]
fn crash_discards_memory() {
    assert_transcript(
        r#"n1 start: let 5; note x
           n1 restart: note x
           fault { name = "die", at = "2ms", nodes = "n1", crash = { down = "1ms" } }"#,
        expect![[r#"
            0 n1 starts x 5
            2 + crash n1 ("die")
            2 n1 crashes
            3 - crash ends: n1 ("die")
            3 n1 restarts x 0
        "#]],
    );
}

#[test]
fn crash_cancels_timers() {
    assert_transcript(
        r#"n1 start: set t 5ms; set u 3ms
           n1 restart: set u 1ms
           fault { name = "die", at = "2ms", nodes = "n1", crash = { down = "1ms" } }"#,
        expect![[r#"
            2 + crash n1 ("die")
            2 n1 crashes
            3 - crash ends: n1 ("die")
            3 n1 restarts
            4 n1 timer "u"
        "#]],
    );
}

#[test]
fn crash_discards_inbox() {
    assert_transcript(
        r#"n1 start: work 5ms
           n2 start: send n1 a; send n1 b
           fault { name = "die", at = "2ms", nodes = "n1", crash = { down = "1ms" } }"#,
        expect![[r#"
            2 + crash n1 ("die")
            2 n1 crashes
            3 - crash ends: n1 ("die")
            3 n1 restarts
        "#]],
    );
}

#[test]
fn crash_applies_unsynced_write_policy() {
    let files = |unsynced: &str| {
        super::filter_transcript(
            &format!(
                r#"n1 start: append f a; sync; append f b; append f c
                   n1 restart: note read f
                   fault {{ name = "die", at = "2ms", nodes = "n1",
           + crash = {{ down = "1ms", unsynced = "{unsynced}" }} }}"#
            ),
            "restarts",
        )
    };
    assert_eq!(files("drop"), "3 n1 restarts a\n");
    assert_eq!(files("keep"), "3 n1 restarts abc\n");
    let chosen = files("random");
    assert!(["3 n1 restarts a\n", "3 n1 restarts ab\n", "3 n1 restarts abc\n"].contains(&&*chosen));
}

#[test]
fn crash_can_be_scheduled_at_given_step() {
    // Only sends and disk effects count as steps, and a broadcast counts as a single step. Timers
    // and marks do not count.
    assert_transcript(
        r#"n1 start: all a; set t 9ms; mark m1; append f x; send n2 c; send n2 d
           n1 restart: note read f
           fault { name = "die", step = 3, nodes = "n1",
           + crash = { down = "1ms", unsynced = "keep" } }"#,
        expect![[r#"
            0 n1 starts m1
            0 + crash n1 ("die")
            0 n1 crashes
            1 n2 gets a from n1
            1 n3 gets a from n1
            1 - crash ends: n1 ("die")
            1 n1 restarts x
        "#]],
    );
}

#[test]
fn crash_before_sync_step_loses_writes() {
    assert_transcript(
        r#"n1 start: append f x; sync; send n2 a
           n1 restart: note read f
           fault { name = "die", step = 2, nodes = "n1",
           + crash = { down = "1ms", unsynced = "drop" } }"#,
        expect![[r#"
            1 + crash n1 ("die")
            1 n1 crashes
            2 - crash ends: n1 ("die")
            2 n1 restarts none
        "#]],
    );
    assert_transcript(
        r#"n1 start: append f x; sync; send n2 a
           n1 restart: note read f
           fault { name = "die", step = 3, nodes = "n1",
           + crash = { down = "1ms", unsynced = "drop" } }"#,
        expect![[r#"
            1 n1 synced
            1 + crash n1 ("die")
            1 n1 crashes
            2 - crash ends: n1 ("die")
            2 n1 restarts x
        "#]],
    );
}

#[test]
fn crash_can_occur_between_simultaneous_effects() {
    assert_transcript(
        r#"n1 start: work 1ms; send n2 a; send n2 b
           fault { name = "die", step = 2, nodes = "n1", crash = {} }"#,
        expect![[r#"
            1 n1 sends a to n2
            1 + crash n1 ("die")
            1 n1 crashes
            2 n2 gets a from n1
        "#]],
    );
}

#[test]
fn step_count_survives_restart_and_excludes_dropped_effects() {
    // Steps 1 and 2 happen before the crash, and steps 3 and 4 after the restart.
    assert_transcript(
        r#"n1 start: send n2 a; send n2 b; send n2 never
           n1 restart: send n2 c; send n2 d; send n2 never
           fault { name = "die", step = 3, nodes = "n1", crash = { down = "1ms" } }
           fault { name = "die-2", step = 5, nodes = "n1", crash = {} }"#,
        expect![[r#"
            0 + crash n1 ("die")
            0 n1 crashes
            1 n2 gets a from n1
            1 n2 gets b from n1
            1 - crash ends: n1 ("die")
            1 n1 restarts
            1 + crash n1 ("die-2")
            1 n1 crashes
            2 n2 gets c from n1
            2 n2 gets d from n1
        "#]],
    );
}

#[test]
fn pause_can_be_scheduled_at_given_step() {
    assert_transcript(
        r#"n1 start: send n2 a; send n2 b; send n2 c
           fault { name = "hang", step = 2, for = "5ms", nodes = "n1", pause = {} }"#,
        expect![[r#"
            0 + pause n1 ("hang")
            0 n1 is paused
            1 n2 gets a from n1
            5 - pause ends: n1 ("hang")
            5 n1 goes on
            5 n1 sends b to n2
            5 n1 sends c to n2
            6 n2 gets b from n1
            6 n2 gets c from n1
        "#]],
    );
    assert_transcript(
        r#"n1 start: work 1ms; send n2 a; send n2 b; work 1ms; send n2 c
           fault { name = "hang", step = 2, for = "5ms", nodes = "n1", pause = {} }"#,
        expect![[r#"
            1 n1 sends a to n2
            1 + pause n1 ("hang")
            1 n1 is paused
            2 n2 gets a from n1
            6 - pause ends: n1 ("hang")
            6 n1 goes on
            6 n1 sends b to n2
            7 n1 sends c to n2
            7 n2 gets b from n1
            8 n2 gets c from n1
        "#]],
    );
}

#[test]
fn restart_boots_fresh_node_from_disk() {
    assert_transcript(
        r#"n1 start: let 7; slot 7; log 1; log 2; sync; log 3
           n1 restart: note x; note slot; note log; note files
           fault { name = "die", at = "5ms", nodes = "n1",
           + crash = { down = "1ms", unsynced = "drop" } }"#,
        expect![[r#"
            1 n1 synced
            1 n1 writes
            5 + crash n1 ("die")
            5 n1 crashes
            6 - crash ends: n1 ("die")
            6 n1 restarts x 0 · slot Some(7) · log [1, 2] · ["log", "slot.0"]
        "#]],
    );
}

#[test]
fn pause_preserves_memory() {
    assert_transcript(
        r#"n1 start: let 7; set t 5ms
           n1 timer t: note x
           fault { name = "hang", at = "2ms", for = "10ms", nodes = "n1", pause = {} }"#,
        expect![[r#"
            2 + pause n1 ("hang")
            2 n1 is paused
            12 - pause ends: n1 ("hang")
            12 n1 goes on
            12 n1 timer "t" · x 7
        "#]],
    );
}

#[test]
fn clock_advances_during_pause() {
    assert_transcript(
        r#"n1 start: set t 1ms
           n1 timer t: note now; set u 20ms
           n1 timer u: note now
           fault { name = "hang", at = "2ms", for = "50ms", nodes = "n1", pause = {} }"#,
        expect![[r#"
            1 n1 timer "t" · now 1ms
            2 + pause n1 ("hang")
            2 n1 is paused
            52 - pause ends: n1 ("hang")
            52 n1 goes on
            52 n1 timer "u" · now 52ms
        "#]],
    );
}

#[test]
fn overdue_timers_fire_on_resume() {
    assert_transcript(
        r#"n1 start: set t 5ms; set u 3ms; set v 30ms
           fault { name = "hang", at = "2ms", for = "10ms", nodes = "n1", pause = {} }"#,
        expect![[r#"
            2 + pause n1 ("hang")
            2 n1 is paused
            12 - pause ends: n1 ("hang")
            12 n1 goes on
            12 n1 timer "u"
            12 n1 timer "t"
            30 n1 timer "v"
        "#]],
    );
}

#[test]
fn inbox_overflows_during_pause() {
    assert_transcript(
        r#"set limits.inbox=2
           n2 start: work 2ms; send n1 a; send n1 b; send n1 c
           fault { name = "hang", at = "2ms", for = "10ms", nodes = "n1", pause = {} }"#,
        expect![[r#"
            2 + pause n1 ("hang")
            2 n1 is paused
            2 n2 sends a to n1
            2 n2 sends b to n1
            2 n2 sends c to n1
            3 n1 c from n2 to n1 lost: inbox is full
            12 - pause ends: n1 ("hang")
            12 n1 goes on
            12 n1 gets a from n2
            12 n1 gets b from n2
        "#]],
    );
}

#[test]
fn node_paused_before_boot_starts_on_resume() {
    assert_transcript(
        r#"n1 start: note now
           fault { name = "hang", at = "0s", for = "10ms", nodes = "n1", pause = {} }"#,
        expect![[r#"
            0 + pause n1 ("hang")
            0 n1 is paused
            10 - pause ends: n1 ("hang")
            10 n1 goes on
            10 n1 starts now 0s
        "#]],
    );
}

#[test]
fn crashing_paused_node_ends_its_pause() {
    assert_transcript(
        r#"n1 start: set t 5ms
           n1 restart: set t 1ms
           fault { name = "hang", at = "2ms", for = "50ms", nodes = "n1", pause = {} }
           fault { name = "die", at = "4ms", nodes = "n1", crash = { down = "4ms" } }"#,
        expect![[r#"
            2 + pause n1 ("hang")
            2 n1 is paused
            4 + crash n1 ("die")
            4 n1 crashes
            8 - crash ends: n1 ("die")
            8 n1 restarts
            9 n1 timer "t"
            52 - pause ends: n1 ("hang")
        "#]],
    );
}
