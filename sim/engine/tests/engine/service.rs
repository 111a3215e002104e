//! Tests of the checks that also apply while faults are active: `served_within` and role counts.

use crate::script::{self, Script};
use expect_test::{Expect, expect};
use squall_engine::scenario::Document;
use squall_engine::subject::{Planner, ProtocolSubject};

/// Runs a script and compares its violation message, or "passed", with `want`.
#[track_caller]
fn assert_verdict(script: &str, want: Expect) {
    let transcript = script::run(script).transcript;
    let last = transcript.lines().last().filter(|line| line.starts_with("violated"));
    let verdict = last.unwrap_or("passed").replace(": ", ":\n").replace(", ", ",\n");
    want.assert_eq(&format!("{verdict}\n"));
}

#[test]
fn availability_check_fails_only_when_outage_exceeds_limit() {
    let script = |lasts: &str, timeout: &str| {
        format!(
            "set cluster.clients=2\nset checks.served_within=100ms\nset workload.timeout={timeout}
             * ask: reply
             fault {{ name = \"cut\", at = \"300ms\", for = \"{lasts}\", nodes = \"all\",
             + pause = {{}} }}"
        )
    };
    assert_verdict(
        &script("90ms", "20ms"),
        expect![[r#"
        passed
    "#]],
    );
    assert_verdict(
        &script("200ms", "20ms"),
        expect![[r#"
            violated service/unserved at #929:
            no client got a response from 300.000 ms to 400.000 ms (100ms):
            their earlier operations were abandoned
        "#]],
    );
    assert_verdict(
        &script("200ms", "1s"),
        expect![[r#"
            violated service/unserved at #909:
            no client got a response from 300.000 ms to 400.000 ms (100ms):
            the Write 151001 of c1,
            called at 300.000 ms,
            has waited longest
        "#]],
    );
}

#[test]
fn availability_check_ignores_idle_periods() {
    assert_verdict(
        "set cluster.clients=1\nset checks.served_within=50ms\nset workload.timeout=20ms
         set workload.arrivals={ even = \"5/s\" }\nn1 start: set t 1ms",
        expect![[r#"
            passed
        "#]],
    );
}

#[test]
fn role_count_out_of_bounds_fails_after_grace_period() {
    let roles = |bounds: &str, script: &str| {
        format!("set checks.roles={{ leader = {{ {bounds}, for = \"100ms\" }} }}\n{script}")
    };
    let handover = |step_down_at: &str| {
        format!(
            "n1 start: role leader 1; set t {step_down_at}\nn1 timer t: role follower 1
             n2 start: set t 300ms\nn2 timer t: role leader 1"
        )
    };
    assert_verdict(
        &roles("max = 1", &handover("500ms")),
        expect![[r#"
            violated roles/count at #4:
            the role `leader` should be held by at most 1,
            but has been out of bounds for 100ms since 300.000 ms:
            n1,
            n2 hold it
        "#]],
    );
    assert_verdict(
        &roles("max = 1", &handover("390ms")),
        expect![[r#"
        passed
    "#]],
    );
    assert_verdict(
        &roles("min = 1, max = 1", "n1 start: set t 50ms\nn1 timer t: role leader 1"),
        expect![[r#"
            passed
        "#]],
    );
    let crash = r#"n1 start: role leader 1
        fault { name = "die", at = "300ms", nodes = "n1", crash = { down = "200ms" } }"#;
    assert_verdict(
        &roles("min = 1", crash),
        expect![[r#"
            violated roles/nobody at #5:
            the role `leader` should be held by at least 1,
            but has been out of bounds for 100ms since 300.000 ms:
            no node holds it
        "#]],
    );
}

#[test]
fn invalid_service_and_role_checks_are_rejected() {
    let validate = |checks: &str| {
        let text = format!("[cluster]\nnodes = 3\n[checks]\n{checks}");
        let document = Document::parse_in_test("s.toml", &text, "script").expect("it is TOML");
        let planner = Planner::new(const { &ProtocolSubject::<Script>::new() }, document);
        planner.err().map_or("fine".to_string(), |error| error.to_string())
    };
    expect!["s.toml:4:17: there are no clients to serve"]
        .assert_eq(&validate("served_within = \"1s\""));
    expect!["s.toml:4:7: script has no role `leadr`; did you mean `leader`?"]
        .assert_eq(&validate("roles.leadr = { max = 1 }"));
    expect!["s.toml:4:7: `leader` has neither `min` nor `max`"]
        .assert_eq(&validate("roles.leader = {}"));
    expect!["s.toml:4:24: `min` (2) is greater than `max` (1)"]
        .assert_eq(&validate("roles.leader = { min = 2, max = 1 }"));
    expect!["s.toml:4:18: `min` needs `for`: when the run begins no node has a role"]
        .assert_eq(&validate("roles.leader = { min = 1 }"));
    expect!["fine"].assert_eq(&validate("roles.leader = { min = 1, for = \"1 s\" }"));
}
