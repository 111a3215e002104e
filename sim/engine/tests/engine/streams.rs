//! Tests of stream links, with one test for each documented guarantee about sessions.

use crate::script::{ScriptRun, digest_over_streams, plan, plan_for, run_over_streams};
use expect_test::expect;
use proptest::prelude::*;
use squall_engine::{plan::PlannedOperation, units::Span};

fn run_stream_script(script: &str) -> ScriptRun {
    run_over_streams(plan_for::<true>(script, 1))
}

#[track_caller]
fn assert_stream_transcript(script: &str, want: expect_test::Expect) {
    want.assert_eq(&run_stream_script(script).transcript);
}

#[test]
fn first_send_opens_session_and_notifies_both_ends() {
    assert_stream_transcript(
        "n1 start: send n2 a
         n1 up n2: note hello
         n2 a: send n1 b",
        expect![[r#"
            1 n2 session with n1 is up
            1 n2 gets a from n1
            2 n1 session with n2 is up · hello
            2 n1 gets b from n2
        "#]],
    );
}

#[test]
fn simultaneous_open_creates_one_session() {
    assert_stream_transcript(
        "n1 start: send n2 a
         n2 start: send n1 b",
        expect![[r#"
            1 n2 session with n1 is up
            1 n1 session with n2 is up
            1 n2 gets a from n1
            1 n1 gets b from n2
        "#]],
    );
}

/// Returns the messages that `node` received, in order.
fn received_messages(result: &ScriptRun, node: &str) -> Vec<String> {
    let gets = format!(" {node} gets ");
    let lines = result.transcript.lines().filter_map(|line| line.split_once(&gets));
    lines.map(|(_, token)| token.split(' ').next().unwrap_or_default().to_string()).collect()
}

#[test]
fn messages_arrive_in_order_in_both_directions() {
    let result = run_stream_script(
        "set network.latency=1ms..100ms
                   n1 start: send n2 a; send n2 b; send n2 c; send n2 d; send n2 e; send n2 f
                   n2 start: send n1 u; send n1 v; send n1 w; send n1 x; send n1 y; send n1 z",
    );
    assert_eq!(received_messages(&result, "n2").concat(), "abcdef");
    assert_eq!(received_messages(&result, "n1").concat(), "uvwxyz");
}

#[test]
fn lost_segment_is_retransmitted_and_blocks_later_messages() {
    assert_stream_transcript(
        r#"n1 start: send n2 a; work 10ms; send n2 b; work 10ms; send n2 c
           fault { name = "cut", at = "9ms", for = "2ms",
           + partition = { one_way = [["n1"], ["n2"]] } }"#,
        expect![[r#"
            1 n2 session with n1 is up
            1 n2 gets a from n1
            9 + partition n1 -x-> n2 ("cut")
            10 n1 sends b to n2
            11 - partition ends: n1 -x-> n2 ("cut")
            20 n1 sends c to n2
            20 n1 session with n2 is up
            210 n1 sends 2 to n2 again
            211 n2 gets b from n1
            211 n2 gets c from n1
        "#]],
    );
}

#[test]
fn retransmission_timeout_doubles() {
    assert_stream_transcript(
        r#"set scenario.duration=2s
           n1 start: send n2 a; work 10ms; send n2 b
           fault { name = "cut", at = "5ms", for = "1s", partition = { isolate = "n2" } }"#,
        expect![[r#"
            1 n2 session with n1 is up
            1 n2 gets a from n1
            5 + partition n2 | n1, n3 ("cut")
            10 n1 sends b to n2
            10 n1 session with n2 is up
            210 n1 sends 1 to n2 again
            610 n1 sends 1 to n2 again
            1005 - partition ends: n2 | n1, n3 ("cut")
            1410 n1 sends 1 to n2 again
            1411 n2 gets b from n1
        "#]],
    );
}

#[test]
fn session_times_out_on_unacknowledged_data() {
    assert_stream_transcript(
        r#"set network.stream.session_timeout=300ms
           n1 start: send n2 a; work 10ms; send n2 b
           fault { name = "cut", at = "5ms", partition = { isolate = "n2" } }"#,
        expect![[r#"
            1 n2 session with n1 is up
            1 n2 gets a from n1
            5 + partition n2 | n1, n3 ("cut")
            10 n1 sends b to n2
            10 n1 session with n2 is up
            210 n1 sends 1 to n2 again
            310 n1 session with n2 is down
        "#]],
    );
}

/// A script that leaves the session half-open: n1 times out at 310 ms, n2 does not notice, and the
/// partition heals at 400 ms.
const HALF_OPEN: &str = r#"set network.stream.session_timeout=300ms
    n1 start: send n2 a; work 10ms; send n2 b; set t 500ms
    fault { name = "cut", at = "5ms", for = "395ms", partition = { isolate = "n2" } }"#;

#[test]
fn each_end_times_out_independently() {
    assert_stream_transcript(
        r#"set network.stream.session_timeout=300ms
           n1 start: send n2 a; work 10ms; send n2 b
           n2 start: set t 200ms
           n2 timer t: send n1 x
           fault { name = "cut", at = "5ms", partition = { isolate = "n2" } }"#,
        expect![[r#"
            1 n2 session with n1 is up
            1 n2 gets a from n1
            5 + partition n2 | n1, n3 ("cut")
            10 n1 sends b to n2
            10 n1 session with n2 is up
            200 n2 timer "t"
            210 n1 sends 1 to n2 again
            310 n1 session with n2 is down
            400 n2 sends 1 to n1 again
            500 n2 session with n1 is down
        "#]],
    );
}

#[test]
fn new_session_closes_half_open_session() {
    assert_stream_transcript(
        &format!("{HALF_OPEN}\nn1 timer t: send n2 new"),
        expect![[r#"
            1 n2 session with n1 is up
            1 n2 gets a from n1
            5 + partition n2 | n1, n3 ("cut")
            10 n1 sends b to n2
            10 n1 sets timer "t"
            10 n1 session with n2 is up
            210 n1 sends 1 to n2 again
            310 n1 session with n2 is down
            400 - partition ends: n2 | n1, n3 ("cut")
            510 n1 timer "t"
            511 n2 session with n1 is down
            511 n2 session with n1 is up
            511 n2 gets new from n1
            512 n1 session with n2 is up
        "#]],
    );
}

#[test]
fn session_notification_distinguishes_reconnect_from_first_connect() {
    assert_stream_transcript(
        &format!("{HALF_OPEN}\nn1 timer t: send n2 new\n* back n1: note back\n* up n1: note new"),
        expect![[r#"
            1 n2 session with n1 is up · new
            1 n2 gets a from n1
            5 + partition n2 | n1, n3 ("cut")
            10 n1 sends b to n2
            10 n1 sets timer "t"
            10 n1 session with n2 is up
            210 n1 sends 1 to n2 again
            310 n1 session with n2 is down
            400 - partition ends: n2 | n1, n3 ("cut")
            510 n1 timer "t"
            511 n2 session with n1 is down
            511 n2 session with n1 is up · back
            511 n2 gets new from n1
            512 n1 session with n2 is up
        "#]],
    );
}

#[test]
fn send_on_half_open_session_triggers_reset() {
    let n2_sends =
        "n2 start: set t 500ms\nn2 timer t: send n1 old; send n1 older\nn2 down n1: send n1 new";
    assert_stream_transcript(
        &format!("{HALF_OPEN}\n{n2_sends}"),
        expect![[r#"
            1 n2 session with n1 is up
            1 n2 gets a from n1
            5 + partition n2 | n1, n3 ("cut")
            10 n1 sends b to n2
            10 n1 sets timer "t"
            10 n1 session with n2 is up
            210 n1 sends 1 to n2 again
            310 n1 session with n2 is down
            400 - partition ends: n2 | n1, n3 ("cut")
            500 n2 timer "t"
            502 n2 session with n1 is down
            503 n1 session with n2 is up
            503 n1 gets new from n2
            504 n2 session with n1 is up
            510 n1 timer "t"
        "#]],
    );
}

#[test]
fn idle_peer_stays_half_open() {
    let transcript = run_stream_script(HALF_OPEN).transcript;
    assert!(transcript.contains("n1 session with n2 is down"), "{transcript}");
    assert!(!transcript.contains("n2 session with n1 is down"), "{transcript}");
}

#[test]
fn crash_of_revision_0_discards_messages_in_flight() {
    // Message `a` is held until 100 ms. Meanwhile, n1 restarts and sends `b` in a new session.
    assert_stream_transcript(
        r#"n1 start: work 5ms; send n2 a
           n1 restart: work 5ms; send n2 b
           fault { name = "hold", at = "1ms", for = "99ms", hold = { from = "n1" } }
           fault { name = "die", at = "10ms", nodes = "n1", crash = { down = "1ms" },
           + revision = 0 }"#,
        expect![[r#"
            1 + hold n1 -> all
            5 n1 sends a to n2
            10 + crash n1 ("die")
            10 n1 crashes
            11 - crash ends: n1 ("die")
            11 n1 restarts
            16 n1 sends b to n2
            100 - hold ends: n1 -> all
            100 n2 session with n1 is up
            100 n2 gets b from n1
            101 n1 session with n2 is up
        "#]],
    );
}

#[test]
fn sends_after_disconnect_are_queued_in_new_session() {
    assert_stream_transcript(
        r#"set network.stream.session_timeout=300ms
           n1 start: send n2 a; work 10ms; send n2 b
           n1 down n2: send n2 c; send n2 d
           fault { name = "cut", at = "5ms", for = "400ms", partition = { isolate = "n2" } }"#,
        expect![[r#"
            1 n2 session with n1 is up
            1 n2 gets a from n1
            5 + partition n2 | n1, n3 ("cut")
            10 n1 sends b to n2
            10 n1 session with n2 is up
            210 n1 sends 1 to n2 again
            310 n1 session with n2 is down
            405 - partition ends: n2 | n1, n3 ("cut")
            510 n1 sends 2 to n2 again
            511 n2 session with n1 is down
            511 n2 session with n1 is up
            511 n2 gets c from n1
            511 n2 gets d from n1
            512 n1 session with n2 is up
        "#]],
    );
}

#[test]
fn send_buffer_overflow_closes_session() {
    assert_stream_transcript(
        r#"set network.stream.buffer=3
           n1 start: send n2 a; work 10ms; send n2 b; send n2 c; send n2 d; send n2 e; send n2 f
           n1 down n2: send n2 new
           fault { name = "cut", at = "5ms", for = "20ms", partition = { isolate = "n2" } }"#,
        expect![[r#"
            1 n2 session with n1 is up
            1 n2 gets a from n1
            5 + partition n2 | n1, n3 ("cut")
            10 n1 sends b to n2
            10 n1 sends c to n2
            10 n1 sends d to n2
            10 n1 sends e to n2
            10 n1 e from n1 to n2 lost: the send buffer is full
            10 n1 sends f to n2
            10 n1 f from n1 to n2 lost: the session is down
            10 n1 session with n2 is up
            10 n1 session with n2 is down
            25 - partition ends: n2 | n1, n3 ("cut")
            210 n1 sends 1 to n2 again
            211 n2 session with n1 is down
            211 n2 session with n1 is up
            211 n2 gets new from n1
            212 n1 session with n2 is up
        "#]],
    );
}

#[test]
fn send_before_disconnect_notification_uses_old_session() {
    assert_stream_transcript(
        r#"set network.stream={ session_timeout = "50ms", retransmit = "50ms" }
           n1 start: send n2 a; work 10ms; send n2 b; work 100ms; send n2 c
           n1 down n2: send n2 d
           fault { name = "cut", at = "5ms", for = "70ms", partition = { isolate = "n2" } }"#,
        expect![[r#"
            1 n2 session with n1 is up
            1 n2 gets a from n1
            5 + partition n2 | n1, n3 ("cut")
            10 n1 sends b to n2
            75 - partition ends: n2 | n1, n3 ("cut")
            110 n1 sends c to n2
            110 n1 c from n1 to n2 lost: the session is down
            110 n1 session with n2 is up
            110 n1 session with n2 is down
            111 n2 session with n1 is down
            111 n2 session with n1 is up
            111 n2 gets d from n1
            112 n1 session with n2 is up
        "#]],
    );
}

#[test]
fn send_to_restarted_peer_triggers_reset() {
    assert_stream_transcript(
        r#"n1 start: send n2 a; set t 50ms
           n1 timer t: send n2 b
           n1 down n2: send n2 c
           fault { name = "die", at = "10ms", nodes = "n2", crash = { down = "10ms" } }"#,
        expect![[r#"
            1 n2 session with n1 is up
            1 n2 gets a from n1
            2 n1 session with n2 is up
            10 + crash n2 ("die")
            10 n2 crashes
            20 - crash ends: n2 ("die")
            20 n2 restarts
            50 n1 timer "t"
            52 n1 session with n2 is down
            53 n2 session with n1 is up
            53 n2 gets c from n1
            54 n1 session with n2 is up
        "#]],
    );
}

#[test]
fn send_from_restarted_node_closes_old_session() {
    assert_stream_transcript(
        r#"n1 start: send n2 a
           n1 restart: send n2 b
           fault { name = "die", at = "10ms", nodes = "n1", crash = { down = "10ms" } }"#,
        expect![[r#"
            1 n2 session with n1 is up
            1 n2 gets a from n1
            2 n1 session with n2 is up
            10 + crash n1 ("die")
            10 n1 crashes
            20 - crash ends: n1 ("die")
            20 n1 restarts
            21 n2 session with n1 is down
            21 n2 session with n1 is up
            21 n2 gets b from n1
            22 n1 session with n2 is up
        "#]],
    );
}

#[test]
fn full_inbox_applies_backpressure_without_closing_session() {
    let result = run_stream_script(
        "set limits.inbox=2
                   set network.stream={ session_timeout = \"120ms\", retransmit = \"120ms\" }
                   n1 start: send n2 a; send n2 b; send n2 c; send n2 d; send n2 e; send n2 f
                   n2 a: work 100ms\nn2 b: work 100ms\nn2 c: work 100ms\nn2 d: work 100ms",
    );
    assert_eq!(received_messages(&result, "n2").concat(), "abcdef", "{}", result.transcript);
    assert!(!result.transcript.contains("down"), "{}", result.transcript);
    assert_eq!(result.outcome.stats.lost, 0);
}

#[test]
fn long_backpressure_does_not_time_out_session() {
    let result = run_stream_script(
        "set limits.inbox=1
                   set network.stream.session_timeout=120ms\nset network.stream.retransmit=20ms
                   n1 start: send n2 a; send n2 b; send n2 c; send n2 d
                   n2 a: work 700ms",
    );
    assert_eq!(received_messages(&result, "n2").concat(), "abcd", "{}", result.transcript);
    assert!(!result.transcript.contains("down"), "{}", result.transcript);
    assert!(result.transcript.contains("to n2 again"), "{}", result.transcript);
}

#[test]
fn clients_also_use_sessions() {
    let script = r#"set cluster.clients=1
        set workload.timeout=400ms
        set network.stream={ session_timeout = "150ms", retransmit = "150ms" }
        * ask: reply
        fault { name = "cut", at = "100ms", for = "300ms",
        + partition = { groups = [["n1"], ["c1"]] } }"#;
    let mut plan = plan(script, 1);
    let write_at = |at: u64| PlannedOperation {
        at: Some(Span::millis(at)),
        not_before: None,
        operation: serde_json::json!({ "write": at }),
    };
    plan.operations = Some(vec![vec![write_at(50), write_at(150), write_at(600)]]);
    expect![[r#"
        50 c1 invokes Write 50
        51 n1 session with c1 is up
        51 n1 gets ask Write 50 from c1
        52 c1 session with n1 is up
        52 c1 gets tell 1 from n1
        100 + partition n1 | c1 ("cut")
        150 c1 invokes Write 150
        300 c1 session with n1 is down
        400 - partition ends: n1 | c1 ("cut")
        550 c1 times out
        600 c1 invokes Write 600
        601 n1 session with c1 is down
        601 n1 session with c1 is up
        601 n1 gets ask Write 600 from c1
        602 c1 session with n1 is up
        602 c1 gets tell 3 from n1
    "#]]
    .assert_eq(&run_over_streams(plan).transcript);
}

#[test]
fn message_to_self_needs_no_session() {
    assert_stream_transcript(
        "n1 start: send n1 a",
        expect![[r#"
        0 n1 gets a from n1
    "#]],
    );
}

/// Returns a script in which n1 sends `count` messages (`w0`, `w1`, …) to n2 at 5 ms intervals, and
/// two more after a long idle period.
fn numbered_messages_script(count: u64, more: &str) -> String {
    let at = |number: u64| if number < count { 1 + number * 5 } else { 3_000 + number };
    let numbers = 0..count + 2;
    let timers = numbers.clone().map(|number| format!("set t{number} {}ms", at(number)));
    let start = timers.collect::<Vec<_>>().join("; ");
    let sends = numbers.map(|number| format!("n1 timer t{number}: send n2 w{number}\n"));
    format!(
        "n1 start: {start}\n{}set scenario.duration=4s
         set network.latency=1ms..30ms\n{more}",
        sends.collect::<String>()
    )
}

fn received_sequence_numbers(result: &ScriptRun) -> Vec<u64> {
    let tokens = received_messages(result, "n2");
    tokens.iter().map(|token| token[1..].parse().expect("a numbered message")).collect()
}

proptest! {
    #![proptest_config(crate::laws::fixed_seed_config(8))]

    #[test]
    fn live_session_delivers_exactly_once_in_order(seed: u64) {
        let network = "set network.loss=10%\nset network.duplication=20%\n\
                       set network.reordering=20%\nset network.corruption=5%\n\
                       set network.stream.retransmit=40ms\n\
                       set network.stream.session_timeout=60s\nset scenario.duration=60s";
        let result = run_over_streams(plan(&numbered_messages_script(60, network), seed));
        prop_assert_eq!(received_sequence_numbers(&result), (0..62).collect::<Vec<u64>>());
    }

    #[test]
    fn stream_run_is_deterministic_and_unaffected_by_observers(seed: u64) {
        let plan = plan(crate::laws::BUSY_SCRIPT, seed);
        let observed = run_over_streams(plan.clone()).outcome;
        prop_assert!(observed.events > 1_000, "the run has too few events");
        prop_assert_eq!(digest_over_streams(plan.clone()), observed.digest);
        prop_assert_eq!(digest_over_streams(plan), observed.digest);
    }

    #[test]
    fn interrupted_session_delivers_a_prefix_of_sent_messages(seed: u64) {
        let storm = r#"
            set network.loss=5%
            set network.stream.session_timeout=120ms
            set network.stream.retransmit=40ms
            set scenario.calm=2s
            fault { at = "20ms..300ms", for = "20ms..200ms", partition = "isolate-one" }
            fault { at = "20ms..300ms", for = "20ms..200ms", partition = "one-way" }
            fault { at = "20ms..300ms", for = "20ms..200ms", nodes = "random 1", pause = {} }
            fault { at = "100ms..400ms", nodes = "n2", crash = { down = "1ms..50ms" } }
            fault { at = "20ms..300ms", for = "20ms..100ms", nodes = "random 1", hold = {} }"#;
        let result = run_over_streams(plan(&numbered_messages_script(80, storm), seed));
        let numbers = received_sequence_numbers(&result);
        prop_assert!(numbers.is_sorted_by(|a, b| a < b), "duplicated or reordered: {:?}", numbers);
        // Within a single session, n2 receives consecutive sequence numbers.
        let mut last: Option<u64> = None;
        for line in result.transcript.lines() {
            let tokens: Vec<&str> = line.split(' ').collect();
            match tokens[1..] {
                ["n2", "session", ..] | ["n2", "crashes"] | ["n2", "restarts", ..] => last = None,
                ["n2", "gets", token, ..] => {
                    let number: u64 = token[1..].parse().expect("a numbered message");
                    if let Some(last) = last {
                        prop_assert_eq!(number, last + 1, "{}", result.transcript);
                    }
                    last = Some(number);
                }
                _ => {}
            }
        }
        prop_assert_eq!(numbers.last(), Some(&81), "streams must recover in the calm");
    }
}

/// Runs three exchanges between n1 and n2, at 0, 0.1 and 6 s. `setting` is added to the script.
fn run_exchanges(setting: &str) -> String {
    let script = format!(
        "set scenario.duration=10s
         {setting}
         n1 start: send n2 a; set second 100ms; set third 6s
         n1 timer second: send n2 b
         n1 timer third: send n2 c
         n2 a: send n1 x
         n2 b: send n1 y
         n2 c: send n1 z"
    );
    let result = run_stream_script(&script);
    ["n2", "n1"].map(|node| received_messages(&result, node).concat()).join(" ")
}

#[test]
fn connection_faults_break_one_session_and_the_next_one_works() {
    let run = |keys: &str| {
        run_exchanges(&format!(
            r#"fault {{ at = "50ms", nodes = "n2", connection = {{ {keys} }} }}"#
        ))
    };
    assert_eq!(run(r#"action = "drop""#), "ac xz");
    assert_eq!(run(r#"action = "drop", direction = "outbound""#), "abc xz");
    assert_eq!(run(r#"action = "cut-response", count = 1"#), "abc xz");
    assert_eq!(run(r#"action = "cut-response""#), "abc x");
    assert_eq!(run(r#"action = "drop", peers = "n2""#), "abc xyz");
}

#[test]
fn reset_ends_the_session_at_both_ends() {
    let script = r#"fault { at = "50ms", nodes = "n2", connection = { action = "reset" } }
                    n1 start: send n2 a"#;
    let transcript = run_stream_script(script).transcript;
    for line in ["50 n2 session with n1 is down", "51 n1 session with n2 is down"] {
        assert!(transcript.contains(line), "{transcript}");
    }
}

#[test]
#[should_panic(expected = "`idle_timeout` needs TCP connections or streams")]
fn datagram_protocol_rejects_the_idle_timeout() {
    plan("set network.idle_timeout=1s", 1);
}

#[test]
fn idle_session_is_dropped_silently() {
    assert_eq!(run_exchanges("set network.idle_timeout=1s"), "ab xy");
    assert_eq!(run_exchanges("set network.idle_timeout=7s"), "abc xyz");
}

#[test]
fn messages_in_flight_outlive_their_sender() {
    for kind in ["crash = {}", "wipe = {}", "restart = { down = '1s' }"] {
        let result = run_stream_script(&format!(
            "set network.latency=10ms..20ms
             n1 start: send n2 a; send n2 b; send n2 c
             fault {{ at = '5ms', nodes = 'n1', {kind} }}"
        ));
        assert_eq!(received_messages(&result, "n2").concat(), "abc", "{kind}");
    }
}

#[test]
fn message_of_a_crashed_sender_does_not_overtake_a_lost_one() {
    let result = run_stream_script(
        "set network.latency=10ms
         n1 start: work 2ms; send n2 a; work 2ms; send n2 b
         fault { at = '1ms', for = '2ms', partition = { isolate = 'n2' } }
         fault { at = '5ms', nodes = 'n1', crash = {} }",
    );
    assert!(result.transcript.contains("n1 sends b to n2"), "{}", result.transcript);
    assert_eq!(received_messages(&result, "n2").concat(), "");
}

#[test]
fn message_of_a_crashed_sender_is_not_delivered_in_a_later_session() {
    let result = run_stream_script(
        "n1 start: work 5ms; send n2 a
         n1 restart: work 5ms; send n2 b
         fault { at = '1ms', for = '6ms', lag = { from = 'n1', by = '100ms' } }
         fault { at = '10ms', nodes = 'n1', crash = { down = '1ms' } }",
    );
    assert_eq!(received_messages(&result, "n2").concat(), "b");
}
