//! Tests of assertions inside programs, log patterns and role names, with shell scripts.

use crate::harness::{compiled, printed, run_ok};
use serde_json::Value;

tests![
    false_always_is_violation_with_id_as_cause,
    records_survive_truncation_and_full_disk,
    records_are_read_from_path_that_scenario_names,
    records_are_read_wherever_a_program_sends_them,
    other_output_is_not_read_as_records,
    unread_records_cause_a_warning,
    sdk_that_is_stopped_during_its_start_causes_no_warning,
    fixture_is_no_assertion,
    buffered_records_arrive_at_once,
    coverage_instrumentation_is_no_sdk,
    old_go_sdk_causes_a_warning,
    records_in_own_file_survive_full_disk,
    reached_assertion_triggers_fault,
    unreached_assertions_are_missed_milestones,
    setup_complete_makes_program_ready,
    malformed_record_is_error_with_node_and_line,
    log_pattern_violates_logs,
    unused_properties_are_not_listed,
    omitted_property_warns_about_its_violation,
    fault_can_target_any_role_name,
];

/// The script can call `record ID TYPE HIT CONDITION`, and append its output to `$sdk`.
const PRELUDE: &str = r#"sdk=$ANTITHESIS_SDK_LOCAL_OUTPUT
record() {
  printf '{"antithesis_assert":{"id":"%s","assert_type":"%s","hit":%s,"condition":%s,' "$@"
  echo '"must_hit":true,"location":{"file":"shop.go","begin_line":7},"details":{"charges":2} } }'
}"#;

fn scenario(script: &str, rest: &str) -> String {
    format!(
        "format = 1
        scenario = {{ protocol = 'programs', duration = '10s' }}
        cluster = {{ nodes = 1, clients = 0 }}
        [config.programs.node]
        command = ['sh', '-c', '''{PRELUDE}\n{script}\nsleep 100''']
        {rest}"
    )
}

fn outcome(name: &str, script: &str, rest: &str) -> Value {
    run_ok(&format!("assertions-{name}"), 1, &scenario(script, rest))["outcome"].take()
}

fn progress<'o>(outcome: &'o Value, name: &str) -> Option<&'o Value> {
    let standings = outcome["standings"].as_array().expect("the outcome lists its properties");
    standings.iter().find(|status| status["name"] == name).map(|status| &status["progress"])
}

fn has_warning(outcome: &Value, reason: &str) -> bool {
    let mut warnings = outcome["oversights"].as_array().into_iter().flatten();
    warnings.any(|warning| warning["reason"] == reason)
}

/// The exit in the same event must not hide the assertion.
fn false_always_is_violation_with_id_as_cause() {
    let outcome = outcome("always", "sleep 2; record once always true false >>$sdk; exit 1", "");
    let violation = &outcome["ending"]["violated"];
    assert_eq!(violation["property"], "assertions", "{outcome}");
    assert_eq!(violation["sentence"], r#""once" is false on n1 at shop.go:7: {"charges":2}"#);
    assert_eq!(outcome["cause"], "once");
}

fn records_survive_truncation_and_full_disk() {
    let script = "sleep 2
        record first sometimes true true >$sdk
        record second sometimes true true | cat >$ANTITHESIS_OUTPUT_DIR/sdk.jsonl";
    let fault = "[[faults]]\nat = '1s'\nfor = '3s'\nnodes = 'n1'\ndisk = { full = true }";
    let outcome = outcome("full", script, fault);
    assert_eq!(outcome["ending"], "passed", "{outcome}");
    for id in ["first", "second"] {
        assert!(progress(&outcome, id).is_some_and(|it| it["reached"].is_number()), "{outcome}");
    }
    assert!(has_warning(&outcome, "no-assertion-catalog"), "{outcome}");
    let listed = self::outcome("listed", script, "[checks]\nsometimes = ['first']");
    assert!(!has_warning(&listed, "no-assertion-catalog"), "{listed}");
}

fn records_are_read_from_path_that_scenario_names() {
    let rest = "environment = { ANTITHESIS_SDK_LOCAL_OUTPUT = '/srv/records' }";
    let outcome = outcome("path", "record once always true false >>$sdk", rest);
    assert_eq!(outcome["cause"], "once", "{outcome}");
}

fn records_are_read_wherever_a_program_sends_them() {
    const VARIABLE: &str = "ANTITHESIS_SDK_LOCAL_OUTPUT";
    // The inner shell stands for a program with an SDK.
    let program =
        format!(r#"/bin/sh -c 'echo "$0" >>"${VARIABLE}"' "$(record once always true false)""#);
    let scripts = [
        format!("{VARIABLE}=/tmp/own {program}"),
        format!("{VARIABLE}=relative {program}"),
        format!("{VARIABLE}=/absent/directory/file {program}"),
        format!("{VARIABLE}=/etc/hosts {program}"),
        format!("{VARIABLE}=/dev/null {program}"),
        format!("{VARIABLE}=/dev/stdout {program} | wc -l"),
        format!("{VARIABLE}= {program}"),
        format!("unset {VARIABLE}; {program}"),
        format!("env -i {program}"),
        format!("export {VARIABLE}=log; echo started >log; record once always true false >>log"),
    ];
    for script in scripts {
        let outcome = outcome("anywhere", &script, "");
        assert_eq!(outcome["cause"], "once", "{script}: {outcome}");
    }
}

fn other_output_is_not_read_as_records() {
    let script = r#"export ANTITHESIS_SDK_LOCAL_OUTPUT=log
        record fine always true true >>log; echo not JSON >>log
        echo "would send $(record quoted always true false)" >>log
        record template always true false | sed s/false/true/ >>$sdk"#;
    let outcome = outcome("other-output", script, "");
    assert_eq!(outcome["ending"], "passed", "{outcome}");
    assert!(progress(&outcome, "fine").is_some_and(|it| it["reached"].is_number()), "{outcome}");
    assert!(!has_warning(&outcome, "unread-assertions"), "{outcome}");
}

fn unread_records_cause_a_warning() {
    // An SDK tries to load this library when it starts.
    let start = "true 2>/dev/null </usr/lib/libvoidstar.so";
    let scripts = [
        start,
        "export ANTITHESIS_SDK_LOCAL_OUTPUT=own; record once always true maybe >>own",
        "record once always true false | head -c 40 >>$sdk",
        "export ANTITHESIS_SDK_LOCAL_OUTPUT=/absent/file; true >>/absent/file",
    ];
    for script in scripts {
        let outcome = outcome("unread", script, "");
        assert!(has_warning(&outcome, "unread-assertions"), "{script}: {outcome}");
    }
    let outcome = outcome("unread", &format!("{start}; record fine always true true >>$sdk"), "");
    assert!(!has_warning(&outcome, "unread-assertions"), "{outcome}");
}

fn sdk_that_is_stopped_during_its_start_causes_no_warning() {
    let script = "true 2>/dev/null </usr/lib/libvoidstar.so; sleep 0.5
        record fine always true true >>$sdk";
    let fault = |at, kind| format!("[[faults]]\nat = '{at}'\nnodes = 'n1'\n{kind}\n");
    let stall = fault("100ms", "for = '5s'\nstall.syscall = 'disk'");
    for faults in [
        fault("100ms", "restart.down = '1s'"),
        stall + &fault("3s", "crash = { down = '3s', unsynced = 'keep' }"),
    ] {
        let outcome = outcome("starting", script, &faults);
        assert_eq!(outcome["ending"], "passed", "{outcome}");
        assert!(!has_warning(&outcome, "unread-assertions"), "{faults}: {outcome}");
    }
}

fn fixture_is_no_assertion() {
    let version = r#"echo '{"antithesis_sdk":{"sdk_version":"0.4.0"} }'"#;
    let script = format!("({version}; record template always true false) >fixture");
    for (rest, is_warned) in [("", true), ("[checks]\nallow = ['unread-assertions']", false)] {
        let outcome = outcome("fixture", &script, rest);
        assert_eq!(outcome["ending"], "passed", "{outcome}");
        assert_eq!(has_warning(&outcome, "unread-assertions"), is_warned, "{outcome}");
    }
}

fn buffered_records_arrive_at_once() {
    let program = compiled("programs/sdk.c");
    let run = |prefix: &str, steps: &str| {
        let script = format!(r#"{prefix} {program} {steps} "$(record once always true false)""#);
        outcome("buffered", &script, "")
    };
    for prefix in ["", "ANTITHESIS_SDK_LOCAL_OUTPUT=/tmp/own"] {
        assert_eq!(run(prefix, "start")["cause"], "once", "{prefix}");
    }
    for steps in ["start close", "start reuse", "start daemon close"] {
        assert_eq!(run("", steps)["cause"], "once", "{steps}");
    }
    for steps in ["unset start", "set own start"] {
        assert!(has_warning(&run("", steps), "unread-assertions"), "{steps}");
    }
}

fn coverage_instrumentation_is_no_sdk() {
    let script = format!("test -e /usr/lib/libvoidstar.so; {}", compiled("programs/coverage.c"));
    let outcome = outcome("coverage", &script, "");
    assert!(
        outcome["ending"] == "passed" && !has_warning(&outcome, "unread-assertions"),
        "{outcome}"
    );
}

fn old_go_sdk_causes_a_warning() {
    for (version, is_outdated) in [("0.8.0", true), ("0.9.0", false), ("0.10.1", false)] {
        let sdk = format!(r#"{{"language":{{"name":"Go"}},"sdk_version":"{version}"}}"#);
        let outcome = outcome("old", &format!(r#"echo '{{"antithesis_sdk":{sdk} }}' >>$sdk"#), "");
        assert_eq!(has_warning(&outcome, "outdated-sdk"), is_outdated, "{outcome}");
    }
}

fn records_in_own_file_survive_full_disk() {
    let fault = "[[faults]]\nat = '1s'\nfor = '3s'\nnodes = 'n1'\ndisk = { full = true }";
    let script = "export ANTITHESIS_SDK_LOCAL_OUTPUT=own
        sleep 2; record once always true true >>own || exit";
    let outcome = outcome("own-full", script, fault);
    assert_eq!(outcome["ending"], "passed", "{outcome}");
    assert!(progress(&outcome, "once").is_some_and(|it| it["reached"].is_number()), "{outcome}");
}

fn reached_assertion_triggers_fault() {
    let script = "sleep 1; record charged sometimes true false >>$sdk
        sleep 2; record charged sometimes true true >>$sdk";
    let fault = "[[faults]]
        when = { assertion = 'charged' }
        nodes = 'it'
        crash = { down = '1s', unsynced = 'drop' }";
    let outcome = outcome("trigger", script, fault);
    let at = outcome["strikes"][0]["at"].as_u64().unwrap_or_else(|| panic!("{outcome}"));
    assert!(at > 2_500_000_000, "{outcome}");
}

fn unreached_assertions_are_missed_milestones() {
    let script = "record declared always false false >>$sdk
        record untrue sometimes true false >>$sdk";
    let outcome = outcome("missed", script, "[checks]\nsometimes = ['listed']");
    assert_eq!(outcome["ending"], "passed", "{outcome}");
    for id in ["declared", "untrue", "listed"] {
        assert!(progress(&outcome, id).is_some_and(|it| it == "not_reached"), "{outcome}");
    }
    assert!(!has_warning(&outcome, "no-assertion-catalog"), "{outcome}");
}

fn setup_complete_makes_program_ready() {
    let ready = "ready = { setup_complete = true }";
    let script = r#"sleep 1; echo '{"antithesis_setup":{"status":"complete"} }' >>$sdk"#;
    assert_eq!(outcome("ready", script, ready)["ending"], "passed");
    assert_eq!(outcome("not-ready", "", ready)["ending"]["violated"]["reason"], "not-ready");
}

fn malformed_record_is_error_with_node_and_line() {
    let script = "record fine always true true >>$sdk; echo oops >>$sdk";
    let error = printed("assertions-malformed", 1, &scenario(script, ""));
    assert!(error.contains("n1: line 2 of sdk.jsonl is malformed"), "{error}");
}

fn log_pattern_violates_logs() {
    let outcome = outcome("logs", "echo WARNING: DATA RACE >&2", "fail_on = ['DATA RACE']");
    assert_eq!(outcome["ending"]["violated"]["property"], "logs", "{outcome}");
    assert_eq!(outcome["cause"], "DATA RACE");
}

fn unused_properties_are_not_listed() {
    let outcome = outcome("unused", "", "");
    assert_eq!((progress(&outcome, "assertions"), progress(&outcome, "logs")), (None, None));
}

fn omitted_property_warns_about_its_violation() {
    let script = "record once always true false >>$sdk";
    let outcome = outcome("omitted", script, "[checks]\nalways = ['runs']");
    assert_eq!(outcome["ending"], "passed", "{outcome}");
    assert!(has_warning(&outcome, "unchecked-violation"), "{outcome}");
}

fn fault_can_target_any_role_name() {
    let rest = "roles.cashier = { since = 'open' }
        [[faults]]
        at = '2s'
        nodes = 'cashier'
        crash = { down = '1s' }";
    let outcome = outcome("role", "echo open", rest);
    assert_eq!(outcome["strikes"][0]["whom"], "n1", "{outcome}");
}
