//! Tests of fault triggers: which events fire them, exactly when the fault starts, and which node
//! the `it` target selects.

use crate::script::{assert_transcript, run};
use expect_test::expect;

/// A script in which n2 writes, syncs and sends in a single handler every 10 ms.
const WRITES: &str = "n2 start: set t 10ms
    n2 timer t: append f x; sync; send n1 a; mark m1; append g y; work 2ms; all b; set t 10ms
    n2 restart: note read f; note read g\n";

fn run_with_crash_trigger(when: &str) -> String {
    let fault = format!(
        "fault {{ name = \"die\", nodes = \"it\", when = {{ {when} }}, crash = {{ down = \"1ms\",\n\
         + unsynced = \"drop\" }} }}"
    );
    run(&format!("{WRITES}{fault}")).transcript
}

#[track_caller]
fn assert_transcript_until_restart(when: &str, want: expect_test::Expect) {
    let transcript = run_with_crash_trigger(when);
    let lines = transcript.lines().take_while(|line| !line.contains("restarts")).count();
    let prefix: Vec<&str> = transcript.lines().take(lines + 1).collect();
    want.assert_eq(&format!("{}\n", prefix.join("\n")));
}

#[test]
fn crash_before_sync_loses_write() {
    assert_transcript_until_restart(
        r#"point = "before-sync""#,
        expect![[r#"
            10 n2 timer "t"
            11 + crash n2 ("die")
            11 n2 crashes
            12 - crash ends: n2 ("die")
            12 n2 restarts none · none
        "#]],
    );
}

#[test]
fn crash_after_sync_keeps_write_but_prevents_send() {
    assert_transcript_until_restart(
        r#"point = "after-sync""#,
        expect![[r#"
            10 n2 timer "t"
            11 n2 synced
            11 + crash n2 ("die")
            11 n2 crashes
            12 - crash ends: n2 ("die")
            12 n2 restarts x · none
        "#]],
    );
}

#[test]
fn message_is_delivered_only_if_crash_follows_send() {
    assert_transcript_until_restart(
        r#"point = "before-send""#,
        expect![[r#"
            10 n2 timer "t"
            11 n2 synced
            11 + crash n2 ("die")
            11 n2 crashes
            12 - crash ends: n2 ("die")
            12 n2 restarts x · none
        "#]],
    );
    assert_transcript_until_restart(
        r#"point = "after-send""#,
        expect![[r#"
            10 n2 timer "t"
            11 n2 synced
            11 n2 sends a to n1
            11 + crash n2 ("die")
            11 n2 crashes
            12 n1 gets a from n2
            12 - crash ends: n2 ("die")
            12 n2 restarts x · none
        "#]],
    );
    assert_transcript_until_restart(
        r#"point = "after-send", message = "b""#,
        expect![[r#"
            10 n2 timer "t"
            11 n2 synced
            11 n2 sends a to n1
            11 n2 m1
            11 n2 writes
            12 n1 gets a from n2
            13 n2 sends b to all
            13 + crash n2 ("die")
            13 n2 crashes
            14 n1 gets b from n2
            14 n3 gets b from n2
            14 - crash ends: n2 ("die")
            14 n2 restarts x · none
        "#]],
    );
}

#[test]
fn nth_occurrence_trigger_counts_only_matching_events() {
    assert_transcript_until_restart(
        r#"nodes = "n2", point = "before-sync", nth = 3"#,
        expect![[r#"
            10 n2 timer "t"
            11 n2 synced
            11 n2 sends a to n1
            11 n2 m1
            11 n2 writes
            12 n1 gets a from n2
            13 n2 sends b to all
            13 n2 sets timer "t"
            14 n1 gets b from n2
            14 n3 gets b from n2
            23 n2 timer "t"
            24 n2 synced
            24 n2 sends a to n1
            24 n2 m1
            24 n2 writes
            25 n1 gets a from n2
            26 n2 sends b to all
            26 n2 sets timer "t"
            27 n1 gets b from n2
            27 n3 gets b from n2
            36 n2 timer "t"
            37 + crash n2 ("die")
            37 n2 crashes
            38 - crash ends: n2 ("die")
            38 n2 restarts xx · y
        "#]],
    );
    assert!(!run_with_crash_trigger(r#"nodes = "n1", point = "before-sync""#).contains("crashes"));
}

#[test]
fn file_filter_applies_to_syncs_but_not_sends() {
    // The first sync covers only `f`. The write to `g` becomes durable with the second sync.
    assert_transcript_until_restart(
        r#"point = "after-sync", file = "g""#,
        expect![[r#"
            10 n2 timer "t"
            11 n2 synced
            11 n2 sends a to n1
            11 n2 m1
            11 n2 writes
            12 n1 gets a from n2
            13 n2 sends b to all
            13 n2 sets timer "t"
            14 n1 gets b from n2
            14 n3 gets b from n2
            23 n2 timer "t"
            24 n2 synced
            24 + crash n2 ("die")
            24 n2 crashes
            25 - crash ends: n2 ("die")
            25 n2 restarts xx · y
        "#]],
    );
    let sends = [r#"point = "after-send", file = "g""#, r#"point = "after-send""#];
    assert_eq!(run_with_crash_trigger(sends[0]), run_with_crash_trigger(sends[1]));
}

#[test]
fn after_sync_trigger_fires_on_async_sync_completion() {
    assert_transcript(
        r#"set disk.sync=5ms
           n1 start: append f x; begin; append f y
           n1 synced: send n2 a
           n1 restart: note read f
           fault { name = "die", nodes = "it", when = { point = "after-sync", file = "f" },
           + crash = { down = "1ms", unsynced = "drop" } }"#,
        expect![[r#"
            5 n1 completes a sync
            5 + crash n1 ("die")
            5 n1 crashes
            6 - crash ends: n1 ("die")
            6 n1 restarts x
        "#]],
    );
}

#[test]
fn triggers_on_roles_fields_and_marks_fire_when_handler_returns() {
    let script = r#"n2 start: set t 10ms; role follower 1
        n2 timer t: role leader 2; mark m1; send n1 a; set u 5ms
        n2 timer u: role leader 3; send n1 b; set u 5ms"#;
    let hang = |when: &str| {
        let fault = format!(
            "fault {{ name = \"hang\", nodes = \"it\", when = {{ {when} }}, pause = {{}}, \
             for = \"1ms\" }}"
        );
        let transcript = run(&format!("{script}\n{fault}")).transcript;
        let injection = transcript.lines().find(|line| line.contains("+ pause"));
        injection.unwrap_or("never").to_string()
    };
    assert_eq!(hang(r#"role = "leader""#), "10 + pause n2 (\"hang\")");
    assert_eq!(hang(r#"role = "leader", nth = 2"#), "15 + pause n2 (\"hang\")");
    assert_eq!(hang(r#"role = "leader", changed = true, nth = 2"#), "never");
    assert_eq!(hang(r#"field = "term=3""#), "15 + pause n2 (\"hang\")");
    assert_eq!(hang(r#"field = "term", changed = true, nodes = "n2""#), "10 + pause n2 (\"hang\")");
    assert_eq!(hang(r#"event = "m1""#), "10 + pause n2 (\"hang\")");
    assert_eq!(hang(r#"event = "timer", nth = 3"#), "20 + pause n2 (\"hang\")");
    assert_eq!(hang(r#"nodes = "leader", event = "timer", nth = 2"#), "15 + pause n2 (\"hang\")");
    assert_eq!(hang(r#"message = "a""#), "11 + pause n1 (\"hang\")");
    assert_eq!(hang(r#"message = "b", point = "before-send""#), "15 + pause n2 (\"hang\")");
    assert_eq!(hang(r#"role = "leader", within = "9ms""#), "never");
    assert_eq!(hang(r#"role = "leader", within = "10ms""#), "10 + pause n2 (\"hang\")");
}

#[test]
fn triggered_fault_can_target_other_nodes() {
    assert_transcript(
        r#"n2 start: set t 10ms
           n2 timer t: mark m1; send n1 a
           fault { name = "others", nodes = ["n1", "n3"], when = { event = "m1" }, for = "5ms",
           + pause = {} }
           fault { name = "then", nodes = "n2", after = "others", for = "1ms", pause = {} }"#,
        expect![[r#"
            10 n2 timer "t" · m1
            10 + pause n1, n3 ("others")
            10 n1 is paused
            10 n3 is paused
            15 - pause ends: n1, n3 ("others")
            15 n1 goes on
            15 n3 goes on
            15 n1 gets a from n2
            15 + pause n2 ("then")
            15 n2 is paused
            16 - pause ends: n2 ("then")
            16 n2 goes on
        "#]],
    );
}

#[test]
fn pause_after_send_defers_remaining_effects() {
    assert_transcript(
        r#"n1 start: set t 10ms
           n1 timer t: send n2 a; send n2 b; set u 1ms
           fault { name = "hang", nodes = "it", when = { point = "after-send" }, for = "5ms",
           + pause = {} }"#,
        expect![[r#"
            10 n1 timer "t"
            10 + pause n1 ("hang")
            10 n1 is paused
            11 n2 gets a from n1
            15 - pause ends: n1 ("hang")
            15 n1 goes on
            15 n1 sends b to n2
            15 n1 sets timer "u"
            16 n2 gets b from n1
            16 n1 timer "u"
        "#]],
    );
}

#[test]
fn unfired_trigger_is_reported() {
    let result = run(r#"n1 start: set t 10ms
           fault { name = "a", nodes = "it", when = { role = "leader" }, crash = {} }
           fault { name = "b", nodes = "it", when = { event = "timer" }, crash = {} }"#);
    assert_eq!(result.outcome.unfired, ["a"]);
    assert!(result.transcript.contains("10 + crash n1 (\"b\")"), "{}", result.transcript);
}

#[test]
fn triggers_do_not_fire_in_final_phase() {
    let result = run(r#"set scenario.calm=500ms
           n1 start: set t 600ms
           n1 timer t: mark m1
           fault { name = "a", nodes = "it", when = { event = "m1" }, crash = {} }"#);
    assert_eq!(result.outcome.unfired, ["a"]);
    assert!(!result.transcript.contains("crash"), "{}", result.transcript);
}

#[test]
fn fault_delay_is_measured_from_trigger() {
    let fault = r#"fault { name = "die", nodes = "it", when = { point = "after-sync" },
        + delay = "5ms", crash = { down = "1ms" } }"#;
    let transcript = run(&format!("{WRITES}{fault}")).transcript;
    let begins = transcript.lines().find(|line| line.contains("+ crash"));
    assert_eq!(begins.map(str::trim), Some("16 + crash n2 (\"die\")"), "{transcript}");
}
